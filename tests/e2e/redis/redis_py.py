"""Uses redis-py as an application does: `redis_py.py PORT`."""

import sys
import time

import redis

from rounds import run_in_rounds

client = redis.Redis(port=int(sys.argv[1]), db=1, client_name="py")
counters = [f"py:{i}" for i in range(12)]
add = client.register_script("return redis.call('incrby', KEYS[1], ARGV[1])")


def add_one_if_unchanged(pipe):
    value = int(pipe.get("py:watched") or 0)
    pipe.multi()
    pipe.set("py:watched", value + 1)


def one_round(n):
    time.sleep(0.1)
    pipe = client.pipeline()
    for key in counters:
        pipe.incr(key)
    assert pipe.execute() == [n] * len(counters)
    client.transaction(add_one_if_unchanged, "py:watched")
    with client.lock("py:lock", timeout=600):
        assert add(keys=["py:scripted"], args=[2]) == 2 * n


def check(rounds):
    assert client.mget(counters + ["py:watched"]) == [str(rounds).encode()] * 13
    while "db1" not in (info := client.info()):  # INFO leaves the counts out if a node is slow.
        time.sleep(0.1)
    assert info["db1"]["keys"] == client.dbsize() == 14
    assert "py" in [each["name"] for each in client.client_list()]


run_in_rounds("redis-py", one_round, check)
