/**
 * Runs Socket.IO's classic and sharded adapters on the cluster clients of ioredis and node-redis: `socket_io.mjs SETUP
 * HOST...`. A request between servers waits for as many responses as the nodes report subscribers in all.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { Server } from "socket.io";
import { io } from "socket.io-client";

const { hosts, port, password, caFile } = JSON.parse(process.argv[2]);
const ca = caFile && readFileSync(caFile);
const nodes = hosts.map((host) => ({ host, port }));
const SERVERS = 2;
const TIMEOUT_MS = 60_000;
const POLL_MS = 100;

const CLIENTS = {
  async "ioredis"() {
    const redisOptions = { password, tls: ca && { ca } };
    const client = new Cluster(nodes, {
      shardedSubscribers: true,
      slotsRefreshTimeout: TIMEOUT_MS,
      redisOptions,
    });
    await client.ping();
    return client;
  },
  "node-redis"() {
    const defaults = { password, socket: { tls: Boolean(ca), ca, connectTimeout: TIMEOUT_MS } };
    return createCluster({ rootNodes: nodes.map((socket) => ({ socket })), defaults }).connect();
  },
};

const ADAPTERS = {
  classic: (clients, key) => createAdapter(...clients, { key, requestsTimeout: TIMEOUT_MS }),
  sharded: (clients, channelPrefix) => createShardedAdapter(...clients, { channelPrefix }),
};

/** Repeats a request after a timeout, since that of the sharded adapter is fixed at 5 s. */
async function patiently(request) {
  for (const untilMs = Date.now() + TIMEOUT_MS;;) {
    try {
      return await request();
    } catch (error) {
      if (Date.now() > untilMs) throw error;
    }
  }
}

async function check(name, connect, adapterOf) {
  const start = async () =>
    new Server(createServer(), { adapter: adapterOf([await connect(), await connect()], name) });
  const asker = await start();
  const other = await start();
  other.on("question", (reply) => reply("from the server"));
  await once(other.httpServer.listen(0, "127.0.0.1"), "listening");
  const browser = io(`http://127.0.0.1:${other.httpServer.address().port}`, { transports: ["websocket"] });
  browser.on("question", (reply) => reply("from the browser"));
  await new Promise((resolve) => browser.once("connect", resolve));

  // The adapters subscribe in the background.
  const { adapter } = asker.sockets;
  while (await adapter.serverCount() < SERVERS) await sleep(POLL_MS);
  assert.equal(await adapter.serverCount(), SERVERS, name);
  assert.deepEqual((await patiently(() => asker.fetchSockets())).map(({ id }) => id), [browser.id]);
  assert.deepEqual(await patiently(() => asker.serverSideEmitWithAck("question")), ["from the server"]);
  assert.deepEqual(await asker.timeout(TIMEOUT_MS).emitWithAck("question"), ["from the browser"]);
  console.log(`ok ${name}`);
}

for (const [library, connect] of Object.entries(CLIENTS)) {
  for (const [kind, adapterOf] of Object.entries(ADAPTERS)) {
    await check(`${library}-${kind}`, connect, adapterOf);
  }
}
process.exit(0);
