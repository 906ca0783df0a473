"""redis-py in Sentinel mode: `sentinel.py PORT...`. It leaves the retry of a command to its caller."""

import os
import sys
import time

from redis import ConnectionError, ResponseError, Sentinel

from rounds import run_in_rounds

sentinel = Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1:]], password=os.environ["KV_REDIS_PASSWORD"])
master = sentinel.master_for("mymaster")


def one_round(n):
    while True:
        time.sleep(0.05)
        try:
            return master.sadd("python", n)
        except ConnectionError:
            pass
        except ResponseError as error:
            assert str(error).startswith(("TRYAGAIN", "UNKNOWN")), error


def check(rounds):
    assert sentinel.slave_for("mymaster").scard("python") == rounds


run_in_rounds("redis-py", one_round, check)
