# Runs the manual's examples for redis-rb: `clients.rb SETUP`. clients_test.ts has the setup.

require "json"
require "redis"

$stdout.sync = true
Redis.sadd_returns_boolean = false
SETUP = JSON.parse(ARGV.fetch(0))
stopping = false
trap("TERM") { stopping = true }

def connect(code)
  hosts, host, port, password, ca = SETUP.values_at("hosts", "host", "port", "password", "caFile")
  binding.eval(code)
end

# An application repeats what has failed. `recover` runs after each error.
def retried(name, recover = -> {})
  yield
rescue StandardError => error
  recover.call
  warn "#{name}: #{error.inspect}"
  sleep 0.1
  retry
end

threads = SETUP.fetch("examples").map do |example|
  Thread.new do
    name, mode, code = example.values_at("name", "mode", "code")
    client = nil
    # As the manual says, a client in cluster mode is replaced after an error.
    recover = -> { client = nil if mode == "cluster" }
    rounds = 0
    until stopping
      rounds += 1
      retried(name, recover) { (client ||= connect(code)).sadd(name, rounds) }
      print "round #{name}\n"
      sleep 0.5
    end
    counts = [retried(name, recover) { (client ||= connect(code)).scard(name) }]
    if mode == "sentinel"
      counts << retried(name) { connect(code.sub("sentinels:", "role: :slave, sentinels:")).scard(name) }
    end
    raise "#{counts} of #{rounds} writes are there" unless counts.all?(rounds)
    print "ok #{name}\n"
  rescue StandardError => error
    print "failed #{name}: #{error.inspect}\n"
  end
end
threads.each(&:join)
