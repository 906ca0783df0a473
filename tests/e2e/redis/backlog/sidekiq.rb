# Sidekiq on the day of a backlog, through the classes of its server. It prints `step NAME` before each step.

require "securerandom"
require "sidekiq"
require "sidekiq/api"
require "sidekiq/fetch"
require "sidekiq/scheduled"

port, jobs, payload_bytes = ARGV.map(&:to_i)
# After its default of 5 s, the client would send a command again that a busy machine is still running.
Sidekiq.redis = { url: "redis://127.0.0.1:#{port}", network_timeout: 300 }
Sidekiq.logger.level = :warn
$stdout.sync = true
queue = Sidekiq::Queue.new
fetch = Sidekiq::BasicFetch.new(queues: ["default"], strict: true)

def check(found, expected)
  raise "expected #{expected.inspect[0, 80]}, found #{found.inspect[0, 80]}" unless found == expected
end

def push(count, more = {})
  Sidekiq::Client.push_bulk({ "class" => "Job", "args" => Array.new(count) { |i| [i, "x" * 200] } }.merge(more))
end

puts "step a large payload, scheduled"
payload = SecureRandom.hex(payload_bytes / 2)
Sidekiq::Client.push("class" => "Job", "args" => [payload], "at" => 1)
Sidekiq::Scheduled::Enq.new.enqueue_jobs
check(Sidekiq.load_json(fetch.retrieve_work.job)["args"], [payload])

puts "step add in bulk"
push(jobs)

# The scheduler moves one job at a time, so only some are due.
puts "step due at once"
due = jobs / 100
push(jobs - due, "at" => Time.now.to_f + 86_400)
push(due, "at" => 1)
Sidekiq::Scheduled::Enq.new.enqueue_jobs
check([queue.size, Sidekiq::ScheduledSet.new.size], [jobs + due, jobs - due])

puts "step stalled"
taken = Sidekiq.redis { |redis| redis.call("RPOP", "queue:default", jobs / 5) }
fetch.bulk_requeue(taken.map { |job| Sidekiq::BasicFetch::UnitOfWork.new("queue:default", job) }, {})
check(queue.size, jobs + due)

puts "step trimmed"
Sidekiq.redis { |redis| redis.rename("schedule", "dead") }
Sidekiq::DeadSet.new.kill(taken.first, notify_failure: false)
check(Sidekiq::DeadSet.new.size, [jobs - due + 1, Sidekiq::DeadSet.max_jobs - 1].min)

puts "step drained"
check(Sidekiq.redis { |redis| redis.lrange("queue:default", 0, -1) }.uniq.size, jobs + due)
queue.clear
check(queue.size, 0)
puts "ok Sidekiq"
