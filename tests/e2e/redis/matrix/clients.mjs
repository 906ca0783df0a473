/** Runs the manual's examples for ioredis and node-redis: `clients.mjs SETUP HOST...`. clients_test.ts has the setup. */

// The examples use these names.
// deno-lint-ignore-file no-unused-vars

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, Redis } from "ioredis";
import { createClient, createCluster, createSentinel } from "redis";
import { runInRounds } from "../rounds.mjs";

const { examples, hosts, host, port, password, caFile } = JSON.parse(process.argv[2]);
const ca = caFile ? readFileSync(caFile) : undefined;
const sentinels = hosts.map((host) => ({ host, port: 26379 }));

/** What an application adds to an example in Sentinel mode, to read from replicas. */
const FOR_REPLICAS = { "ioredis": 'role: "slave"', "node-redis": "replicaPoolSize: 1" };

async function connect(code) {
  const client = await eval(code);
  return client.on("error", () => {});
}

/** An application repeats what has failed. Once it has a client, it keeps that. */
async function retried(name, call) {
  for (;; await sleep(100)) {
    try {
      return await call();
    } catch (error) {
      console.error(`${name}: ${error.message}`);
    }
  }
}

async function workload({ name, library, mode, code }) {
  const client = await retried(name, () => connect(code));
  const [add, count] = library === "ioredis" ? ["sadd", "scard"] : ["sAdd", "sCard"];
  return {
    async round(n) {
      await retried(name, () => client[add](name, `${n}`));
      // Otherwise chance decides to which replicas ioredis has a connection that can close.
      if (client instanceof Cluster) { for (const node of client.nodes()) node.ping().catch(() => {}); }
    },
    async check(rounds) {
      assert.equal(await retried(name, () => client[count](name)), rounds);
      if (mode !== "sentinel") return;
      const forReplicas = code.replace('name: "mymaster"', `$&, ${FOR_REPLICAS[library]}`);
      const reader = await retried(name, () => connect(forReplicas));
      assert.equal(await retried(name, () => reader[count](name)), rounds);
    },
  };
}

await runInRounds(Object.fromEntries(examples.map((each) => [each.name, () => workload(each)])), 500);
