# Jobs of Sidekiq. As a program, it adds jobs, waits for them, and prints what rounds.py does.

require "sidekiq"
require "sidekiq/api"

# A client must wait longer than `kv redis`, which the harness gives a minute. After its default of 5 s, Sidekiq would
# send a command again, and lose the job that the first attempt has popped.
Sidekiq.redis = { network_timeout: 120 }
# Its warnings would push the errors out of the output that a failed test prints.
Redis.silence_deprecations = true
Sidekiq.logger.level = :warn
LAST_JOBS_SECONDS = 150

class Echo
  include Sidekiq::Worker

  def perform(name)
    File.write(ENV.fetch("LEDGER"), "ran #{name}\n", mode: "a")
    Sidekiq.redis { |redis| redis.sadd("done", name) }
  end
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  stopping = false
  trap("TERM") { stopping = true }
  begin
    added = []
    (1..).each do |n|
      # The scheduler polls only every few seconds, so a round does not wait for its scheduled job.
      later, *names = (0..12).map { |i| "#{n}.#{i}" }
      Echo.perform_in(0.1, later)
      names.each { |name| Echo.perform_async(name) }
      added.push(later, *names)
      puts [later, *names].map { |name| "added #{name}" }
      sleep 0.02 until Sidekiq.redis { |redis| names.all? { |name| redis.sismember("done", name) } }
      puts "round Sidekiq"
      break if stopping
    end
    deadline = Time.now + LAST_JOBS_SECONDS
    until (missing = added - Sidekiq.redis { |redis| redis.smembers("done") }).empty?
      raise "these jobs have not run: #{missing}" if Time.now > deadline
      sleep 0.1
    end
    stats = Sidekiq::Stats.new
    left = [stats.enqueued, stats.scheduled_size, stats.retry_size, stats.failed]
    raise "jobs are left: #{left}" unless left.all?(&:zero?)
    puts "ok Sidekiq"
  rescue => error
    puts "failed Sidekiq: #{error.full_message.inspect}"
  end
end
