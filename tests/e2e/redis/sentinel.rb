# Sidekiq in Sentinel mode, with the ports in SENTINELS. As a program, it adds jobs, and waits for them.

require "sidekiq"

sentinels = ENV.fetch("SENTINELS").split(",").map { |port| { host: "127.0.0.1", port: port.to_i } }
options = { url: "redis://mymaster", sentinels: sentinels, role: :master, password: ENV.fetch("KV_REDIS_PASSWORD") }
Sidekiq.configure_client { |config| config.redis = options }
Sidekiq.configure_server { |config| config.redis = options }

class Mark
  include Sidekiq::Worker

  def perform(n)
    Sidekiq.redis { |redis| redis.sadd("sidekiq", n) }
  end
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  stopping = false
  trap("TERM") { stopping = true }
  rounds = 0
  until stopping
    begin
      # Sidekiq loses a job whose BRPOP reply dies with a front end, so a round may have to add it again.
      Mark.perform_async(rounds)
      sleep 0.1
      next unless Sidekiq.redis { |redis| redis.sismember("sidekiq", rounds) }
      rounds += 1
      puts "round Sidekiq"
    rescue Redis::BaseError => error
      warn error.message
      sleep 0.1
    end
  end
  done = Sidekiq.redis { |redis| (0...rounds).all? { |n| redis.sismember("sidekiq", n) } }
  puts done ? "ok Sidekiq" : "failed Sidekiq: a finished job has lost its mark"
end
