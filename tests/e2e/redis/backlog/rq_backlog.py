"""RQ on the day of a backlog. It prints `step NAME` before each step."""

import os
import sys

from redis import Redis
from rq import Queue, SimpleWorker
from rq.scheduler import RQScheduler
from rq.suspension import resume, suspend

port, jobs, payload_bytes = map(int, sys.argv[1:])
redis = Redis(port=port)
queue = Queue(connection=redis)


def step(name):
    print("step", name, flush=True)


def work(count):
    SimpleWorker([queue], connection=redis).work(burst=True, max_jobs=count, logging_level="WARNING")


def move_to(registry, count):
    """As workers or enqueue_at would have, long ago."""
    redis.zadd(registry.key, dict.fromkeys(redis.lpop(queue.key, count), 1))


step("a large payload and result")
payload = os.urandom(payload_bytes)
large = queue.enqueue("copy.copy", payload, description="large")
work(1)
assert large.result == payload

for _ in range(10):
    step("add in bulk")
    queue.enqueue_many([Queue.prepare_data("copy.copy", [i]) for i in range(jobs // 10)])

step("due at once")
move_to(queue.scheduled_job_registry, jobs // 5)
scheduler = RQScheduler([queue], connection=redis, logging_level="WARNING")
scheduler.prepare_registries([queue.name])
while queue.scheduled_job_registry.count > 0:
    step("due at once")
    scheduler.enqueue_scheduled_jobs()
assert len(set(queue.job_ids)) == queue.count == jobs

step("stalled")
move_to(queue.started_job_registry, jobs // 20)
queue.started_job_registry.cleanup()
assert queue.failed_job_registry.count == jobs // 20
left = jobs - jobs // 20

step("paused")
suspend(redis)
work(10)
resume(redis)
work(10)
assert queue.count == left - 10

step("trimmed")
redis.zadd(queue.finished_job_registry.key, {name: 1 if i % 10 == 0 else 2**40 for i, name in enumerate(queue.job_ids)})
queue.finished_job_registry.cleanup()
assert redis.zcount(queue.finished_job_registry.key, 0, 1) == 0
assert redis.zcount(queue.finished_job_registry.key, 2**40, 2**40) == (left - 10) // 10 * 9

step("drained")
assert (queue.empty(), queue.count) == (left - 10, 0)
print("ok RQ")
