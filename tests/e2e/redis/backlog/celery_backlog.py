"""Celery on the day of a backlog. It prints `step NAME` before each step. Its worker is paused by not running."""

import json
import os
import sys
import uuid

from celery import Celery, chord
from celery.contrib.testing.worker import start_worker
from redis import Redis

port, jobs, payload_bytes = map(int, sys.argv[1:])
url = f"redis://127.0.0.1:{port}/0"
app, redis = Celery("backlog", broker=url, backend=url), Redis(port=port)


@app.task(name="echo")
def echo(value):
    return value


def step(name):
    print("step", name, file=sys.__stdout__, flush=True)


# Celery has no call that adds in bulk, so the backlog has copies of one real message.
echo.apply_async(["job"], queue="backlog", countdown=1, ignore_result=True)
message = redis.rpop("backlog").decode()
task, tag = (json.loads(message)["properties"][name] for name in ("correlation_id", "delivery_tag"))
for _ in range(10):
    step("add in bulk")
    names = [str(uuid.uuid4()) for _ in range(jobs // 10)]
    redis.lpush("backlog", *(message.replace(task, name).replace(tag, name) for name in names))

step("stalled")
with app.connection() as connection:
    channel = connection.default_channel
    taken = [channel.basic_get("backlog") for _ in range(jobs // 100)]
    assert redis.llen("backlog") == jobs - len(taken)
    redis.zadd("unacked_index", {each.delivery_tag: 1 for each in taken})
    channel.qos.restore_visible(num=len(taken), interval=1)
    assert (redis.llen("backlog"), redis.hlen("unacked")) == (jobs, 0)

with start_worker(app, perform_ping_check=False, queues=["celery"], shutdown_timeout=60):
    step("a large payload and result")
    payload = os.urandom(payload_bytes // 2).hex()
    assert echo.delay(payload).get() == payload
    step("a chord")
    shares = [payload[i::20] for i in range(20)]
    assert chord(map(echo.s, shares))(echo.s()).get() == shares
    step("due at once")
    results = [echo.apply_async([i], countdown=2) for i in range(jobs // 200)]
    assert [result.get() for result in results] == list(range(jobs // 200))

step("drained")
with app.connection() as connection:
    assert (connection.default_channel.queue_purge("backlog"), redis.llen("backlog")) == (jobs, 0)
print("ok Celery", file=sys.__stdout__)
