/**
 * Runs ioredis, node-redis and BullMQ in their cluster modes: `cluster_clients.mjs SETUP HOST...`. They get only the
 * addresses, the password and the CA, and the options that turn a feature on. shard_ports_test.ts has the setup.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { range, runInRounds } from "./rounds.mjs";

// `shardsAfterMove` is the number of masters once `kv redis` has replaced the servers.
const { hosts, port, shards, shardsAfterMove, password, caFile } = JSON.parse(process.argv[2]);
const ca = readFileSync(caFile);
const KEYS = 24;
const SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])";
const PAUSE_MS = 200;
const REPORTED_TRIES = 100;

function ignoringErrors(emitter) {
  return emitter.on("error", () => {});
}

function ioredis(options = {}, redisOptions = {}) {
  const nodes = hosts.map((host) => ({ host, port }));
  return ignoringErrors(
    new Cluster(nodes, { ...options, redisOptions: { ...redisOptions, password, tls: { ca } } }),
  );
}

function nodeRedis(options = {}) {
  const rootNodes = hosts.map((host) => ({ socket: { host, port } }));
  const defaults = { password, socket: { tls: true, ca } };
  return ignoringErrors(createCluster({ ...options, rootNodes, defaults })).connect();
}

/** An application repeats what has failed. A wrong result ends the workload. */
function repeating(name, work) {
  const round = async (number) => {
    for (;; await sleep(PAUSE_MS)) {
      try {
        return await work(`${number}`);
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        console.log(`repeated ${name}: ${error.message}`);
      }
    }
  };
  return { round };
}

/** A message is lost while its subscriber connects again, so it is sent until it has arrived. */
async function publishUntilHeard(publish, heard, message) {
  for (let tries = 1; !heard.has(message); tries++) {
    await publish(message);
    if (tries % REPORTED_TRIES === 0) console.error(`no subscriber has heard ${tries} messages`);
    await sleep(PAUSE_MS);
  }
}

async function withIoredis() {
  const client = ioredis({ shardedSubscribers: true });
  const reader = ioredis({ scaleReads: "slave" });
  const keys = range(KEYS).map((i) => `ioredis:${i}`).sort();
  const heard = new Set();
  await client.ping();
  client.on("smessage", (_, message) => heard.add(message));
  await client.ssubscribe("ioredis");
  // ioredis must find a master again whose idle connection has closed. In a round, the keys of shard 1 come after
  // those of all other shards, so they reach the other ports only behind commands in flight.
  const lost = client.nodes("master").find(({ options }) => options.port === port + 1);
  await lost.ping();
  lost.disconnect();
  await once(lost, "end");
  client.defineCommand("echoed", { numberOfKeys: 1, lua: SCRIPT });
  return repeating("ioredis", async (value) => {
    await Promise.all(keys.map((key) => client.set(key, value)));
    for (const key of keys) assert.equal(await reader.get(key), value);
    // These keys have different hash slots in one shard.
    const replies = await client.pipeline().set("b", value).set("f", value).set("j", value).exec();
    for (const [error] of replies) if (error) throw error;
    assert.equal(await client.echoed("script:ioredis", value), value);
    // It drops a master whose connection has broken, and may list a new one beside the former, until its next refresh.
    const masters = client.nodes("master");
    const ports = new Set(masters.map(({ options }) => options.port));
    if (![shards, shardsAfterMove].includes(masters.length) || ports.size !== masters.length) {
      const addresses = masters.map(({ options }) => `${options.host}:${options.port}`);
      throw new Error(`its list of masters (${addresses}) is outdated`);
    }
    const scans = masters.map((node) => node.scanStream({ match: "ioredis:*", count: 100 }).toArray());
    assert.deepEqual((await Promise.all(scans)).flat(2).sort(), keys);
    await publishUntilHeard((message) => client.spublish("ioredis", message), heard, value);
  });
}

async function withNodeRedis() {
  const client = await nodeRedis();
  const reader = await nodeRedis({ useReplicas: true });
  const keys = range(KEYS).map((i) => `node-redis:${i}`).sort();
  const heard = new Set();
  await client.sSubscribe("node-redis", (message) => heard.add(message));
  return repeating("node-redis", async (value) => {
    await Promise.all(keys.map((key) => client.set(key, value)));
    for (const key of keys) assert.equal(await reader.get(key), value);
    assert.deepEqual(await client.multi().set("{n}a", value).get("{n}a").exec(), ["OK", value]);
    assert.equal(await client.eval(SCRIPT, { keys: ["script:node-redis"], arguments: [value] }), value);
    const found = [];
    for (const master of client.masters) {
      const node = await client.nodeClient(master);
      for await (const page of node.scanIterator({ MATCH: "node-redis:*", COUNT: 100 })) found.push(...page);
    }
    assert.deepEqual(found.sort(), keys);
    await publishUntilHeard((message) => client.sPublish("node-redis", message), heard, value);
  });
}

/** The three tags lie in different shards. */
function withBullMq() {
  const done = new Set();
  const queues = ["{a}", "{b}", "{c}"].map((name) => {
    const connection = ioredis({}, { maxRetriesPerRequest: null });
    ignoringErrors(
      new Worker(name, ({ id }) => Promise.resolve(void done.add(`${name} ${id}`)), { connection }),
    );
    return ignoringErrors(new Queue(name, { connection }));
  });
  return repeating("BullMQ", async (value) => {
    const jobId = `job-${value}`;
    await Promise.all(queues.map((queue) => queue.add("job", {}, { jobId })));
    while (!queues.every(({ name }) => done.has(`${name} ${jobId}`))) await sleep(PAUSE_MS);
  });
}

await runInRounds({ "ioredis": withIoredis, "node-redis": withNodeRedis, "BullMQ": withBullMq }, PAUSE_MS);
