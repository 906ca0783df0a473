"""Runs the manual's examples for redis-py and kombu: `clients.py SETUP`. clients_test.ts has the setup."""

import json
import signal
import ssl
import sys
import threading
import time
import traceback

from kombu import Connection
from redis import Redis, RedisCluster, Sentinel
from redis.cluster import ClusterNode

setup = json.loads(sys.argv[1])
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())


def say(line):
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def retried(name, call):
    """An application repeats what has failed. Once it has a client, it keeps that."""
    while True:
        try:
            return call()
        except Exception as error:
            print(f"{name}: {error!r}", file=sys.stderr)
            time.sleep(0.1)


def redis_py(name, names):
    client = names["client"]

    def check(rounds):
        assert retried(name, lambda: client.scard(name)) == rounds
        if "sentinel" in names:
            sentinel = names["sentinel"]
            # Without a replica, the reader would fall back on the master.
            retried(name, lambda: sentinel.discover_slaves("mymaster")[0])
            reader = sentinel.slave_for("mymaster", password=setup["password"])
            assert retried(name, lambda: reader.scard(name)) == rounds

    return lambda n: client.sadd(name, n), check


def kombu(name, names):
    queue = names["client"].SimpleQueue(name, no_ack=True)

    def check(rounds):
        # A resend may have doubled a message.
        count = retried(name, queue.qsize)
        assert {queue.get_nowait().payload for _ in range(count)} == set(range(1, rounds + 1))

    return queue.put, check


def run(example):
    name = example["name"]
    try:
        names = {**globals(), **setup, "ca": setup.get("caFile")}
        retried(name, lambda: exec(example["code"], names))
        start = kombu if example["library"] == "kombu" else redis_py
        write, check = retried(name, lambda: start(name, names))
        rounds = 0
        while not stopping.wait(0.5):
            rounds += 1
            retried(name, lambda: write(rounds))
            say(f"round {name}")
        check(rounds)
        say(f"ok {name}")
    except Exception:
        say(f"failed {name}: {json.dumps(traceback.format_exc())}")


threads = [threading.Thread(target=run, args=[example]) for example in setup["examples"]]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
