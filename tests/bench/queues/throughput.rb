# As throughput.mjs, for Sidekiq, which loads this file with --require. Producers and workers share its process.

require "json"
require "sidekiq"

PRODUCERS = 5
# Producers wait while it is full.
BACKLOG = SizedQueue.new(80)
LATENCIES = Queue.new
# A run gives each producer its deadline, and gets the number of jobs that it has added. The threads outlive the run,
# because the CPU time of an ended thread is not counted.
DEADLINES = Queue.new
ADDED = Queue.new

def now_ms = Process.clock_gettime(Process::CLOCK_MONOTONIC, :float_millisecond)

class Nothing
  include Sidekiq::Worker

  def perform(_text, added_ms)
    BACKLOG.pop
    LATENCIES << now_ms - added_ms
  end
end

def produce(until_ms)
  (1..).find do
    BACKLOG << true
    Nothing.perform_async("x" * 100, now_ms)
    now_ms >= until_ms
  end
end

def measure(seconds)
  start_ms = now_ms
  PRODUCERS.times { DEADLINES << start_ms + seconds * 1000 }
  jobs = PRODUCERS.times.sum { ADDED.pop }
  latencies = Array.new(jobs) { LATENCIES.pop }.sort
  per_second = jobs * 1000 / (now_ms - start_ms)
  { operations: jobs, perSecond: per_second, p50Ms: latencies[jobs / 2], p99Ms: latencies[jobs * 99 / 100] }
end

def serve
  $stdin.each_line do |line|
    id, seconds = JSON.parse(line).values_at("id", "seconds")
    puts JSON.generate(id: id, result: measure(seconds))
  end
  exit!(0)
end

$stdout.sync = true
Thread.abort_on_exception = true
Redis.silence_deprecations = true if defined?(Redis.silence_deprecations)

Sidekiq.configure_server do |config|
  # It would log to standard output, which carries the replies.
  config.logger.level = Logger::FATAL
  config.error_handlers << proc do |error|
    warn error.message
    exit!(1)
  end
  config.on(:startup) do
    trap("TERM") { exit!(0) }
    PRODUCERS.times { Thread.new { loop { ADDED << produce(DEADLINES.pop) } } }
    Thread.new { serve }
  end
end
