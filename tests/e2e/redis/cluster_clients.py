"""Runs redis-py in its cluster mode: `cluster_clients.py SETUP`. shard_ports_test.ts has the setup."""

import json
import sys
import time

from redis.cluster import ClusterNode, LoadBalancingStrategy, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

from rounds import run_in_rounds

SETUP = json.loads(sys.argv[1])
KEYS = sorted(f"redis-py:{i}" for i in range(24))
PAUSE_SECONDS = 0.2


def connect(**options):
    nodes = [ClusterNode(host, SETUP["port"]) for host in SETUP["hosts"]]
    login = {"password": SETUP["password"], "ssl": True, "ssl_ca_certs": SETUP["caFile"]}
    return RedisCluster(startup_nodes=nodes, decode_responses=True, **login, **options)


client = connect()
reader = connect(load_balancing_strategy=LoadBalancingStrategy.ROUND_ROBIN_REPLICAS)
echoed = client.register_script("redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])")


def hear_own_message(value):
    with client.pubsub() as subscriber:
        subscriber.ssubscribe("redis-py")
        while subscriber.get_sharded_message(timeout=1) is None:
            pass
        client.spublish("redis-py", value)
        while (message := subscriber.get_sharded_message(timeout=1)) is None:
            pass
        assert message["data"] == value, message


def work(value):
    pipeline = client.pipeline()
    for key in KEYS:
        pipeline.set(key, value)
    assert pipeline.execute() == [True] * len(KEYS)
    assert [reader.get(key) for key in KEYS] == [value] * len(KEYS)
    assert echoed(keys=["script:redis-py"], args=[value]) == value
    # SCAN may repeat a key, as when the client lists a new master beside the former one.
    found = sorted(set(client.scan_iter(match="redis-py:*", count=100)))
    assert found == KEYS, found
    hear_own_message(value)


def one_round(number):
    """An application repeats what has failed. A wrong result ends the workload."""
    while True:
        time.sleep(PAUSE_SECONDS)
        try:
            return work(str(number))
        except (RedisError, RedisClusterException) as error:
            print(f"repeated redis-py: {error!r}", flush=True)


run_in_rounds("redis-py", one_round)
