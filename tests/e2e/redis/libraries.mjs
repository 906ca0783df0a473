/**
 * Uses Redis libraries of npm as an application does: `libraries.mjs PORT`. The libraries have their own lock file here, so
 * that kv's build does not contain them.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createAdapter } from "@socket.io/redis-adapter";
import { RedisStore } from "connect-redis";
import session from "express-session";
import { Redis } from "ioredis";
import limiters from "rate-limiter-flexible";
import { createClient } from "redis";
import Redlock from "redlock";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { port, range, runInRounds } from "./rounds.mjs";

const url = `redis://127.0.0.1:${port}`;
/** By default node-redis gives up after 5 s, which a busy machine may need. */
const PATIENT = { commandOptions: { timeout: 0 }, socket: { connectTimeout: 0 } };
const ROUND_PAUSE_MS = 100;
/** With this many keys, a workload has some on every node. */
const KEYS = 12;

const keysOf = (prefix) => range(KEYS).map((i) => `${prefix}:${i}`);

async function listening(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

const WORKLOADS = {
  "ioredis"() {
    const redis = new Redis(url);
    const counters = keysOf("io");
    const accounts = keysOf("io:account");
    return {
      async round(n) {
        const replies = await counters.reduce((pipeline, key) => pipeline.incr(key), redis.pipeline()).exec();
        assert.deepEqual(replies, counters.map(() => [null, n]));
        await redis.multi().decrby(accounts[n % KEYS], n).incrby(accounts[(n + 5) % KEYS], n).exec();
        assert.equal((await redis.mget(accounts)).reduce((sum, value) => sum + Number(value), 0), 0);
      },
      async check() {
        const found = (await Array.fromAsync(redis.scanStream({ match: "io:[0-9]*", count: 500 }))).flat();
        assert.deepEqual(new Set(found), new Set(counters));
      },
    };
  },

  async "node-redis"() {
    const clients = await Promise.all(
      range(2).map(() => createClient({ url: `${url}/2`, ...PATIENT }).connect()),
    );
    const addOne = async (client, key) => {
      for (;;) {
        await client.watch(key);
        const value = Number(await client.get(key));
        try {
          return await client.multi().set(key, String(value + 1)).incr("node:total").exec();
        } catch (error) {
          if (error.constructor.name !== "WatchError") throw error;
        }
      }
    };
    return {
      round: (n) => Promise.all(clients.map((client) => addOne(client, `node:${n % KEYS}`))),
      async check(rounds) {
        const sum = (await clients[0].mGet(keysOf("node"))).reduce((sum, value) => sum + Number(value), 0);
        assert.deepEqual([sum, Number(await clients[0].get("node:total"))], [2 * rounds, 2 * rounds]);
      },
    };
  },

  async "clientSideCache"() {
    const cached = await createClient({ url, RESP: 3, clientSideCache: { ttl: 0 }, ...PATIENT }).connect();
    const writer = await createClient({ url, ...PATIENT }).connect();
    const keys = keysOf("cached");
    const allAre = async (value) =>
      (await Promise.all(keys.map((key) => cached.get(key)))).every((each) => each === value);
    return {
      async round(n) {
        await cached.mSet(keys.map((key) => [key, `own ${n}`]));
        await cached.ping();
        assert(await allAre(`own ${n}`));
        // Only the owners know when these expire.
        await Promise.all(keys.map((key) => writer.pExpire(key, 200)));
        while (!await allAre(null)) await sleep(10);
      },
      async check() {
        const hits = () => cached.clientSideCache.stats().hitCount;
        for (const before = hits(); hits() === before;) assert(await allAre(null));
      },
    };
  },

  async "connect-redis"() {
    const store = new RedisStore({ client: await createClient({ url, ...PATIENT }).connect() });
    const sessions = session({ store, secret: "test", resave: false, saveUninitialized: false });
    const site = await listening(createServer((request, response) =>
      sessions(request, response, (error) => {
        response.end(String(error ?? (request.session.visits = (request.session.visits ?? 0) + 1)));
      })
    ));
    const cookies = [];
    const visit = async (i) => {
      const response = await fetch(site, { headers: { cookie: cookies[i] ?? "" } });
      cookies[i] ??= response.headers.get("set-cookie").split(";")[0];
      return await response.text();
    };
    return {
      round: async (n) =>
        assert.deepEqual(await Promise.all(range(6).map(visit)), range(6).map(() => `${n}`)),
      check: async (rounds) =>
        assert.deepEqual((await store.all()).map(({ visits }) => visits), range(6).map(() => rounds)),
    };
  },

  "rate-limiter-flexible"() {
    const points = 10;
    const limiter = new limiters.RateLimiterRedis({ storeClient: new Redis(url), points, duration: 3600 });
    const consume = (key) =>
      limiter.consume(key).then(
        ({ consumedPoints }) => [consumedPoints, true],
        (refusal) => refusal instanceof Error ? Promise.reject(refusal) : [refusal.consumedPoints, false],
      );
    return {
      async round(n) {
        assert.deepEqual(
          await Promise.all(keysOf("user").map(consume)),
          range(KEYS).map(() => [n, n <= points]),
        );
      },
    };
  },

  "redlock"() {
    const contenders = range(3).map(() =>
      new Redlock([new Redis(url)], { retryCount: 10_000, retryDelay: 50, retryJitter: 20 })
    );
    const held = new Set();
    const contend = async (redlock, names) => {
      // The lock outlasts any failover, so only an unlock can free it.
      const lock = await redlock.lock(names, 600_000);
      assert.ok(names.every((name) => !held.has(name)), "a lock has two holders");
      for (const name of names) held.add(name);
      await sleep(20);
      for (const name of names) held.delete(name);
      await lock.unlock();
    };
    return { round: (n) => Promise.all(contenders.map((redlock) => contend(redlock, [`lock:${n % KEYS}`]))) };
  },

  /** Pub/sub delivers at most once, and a failover closes subscribers. So each round sends until a message arrives. */
  async "@socket.io/redis-adapter"() {
    const [sender, receiver] = range(2).map(() => {
      const publisher = new Redis(url);
      return new Server(createServer(), { adapter: createAdapter(publisher, publisher.duplicate()) });
    });
    const browser = io(await listening(receiver.httpServer), { transports: ["websocket"] });
    await once(receiver.sockets, "connection");
    const seen = new Set();
    let sent = 0;
    let doubled = 0;
    browser.on("news", (id) => seen.has(id) ? doubled++ : seen.add(id));
    return {
      async round() {
        for (const before = seen.size; seen.size === before; await sleep(50)) sender.emit("news", ++sent);
      },
      async check() {
        assert.equal(doubled, 0);
        // The request and its response are messages too.
        let sockets = [];
        for (; sockets.length === 0; await sleep(50)) sockets = await sender.fetchSockets().catch(() => []);
        assert.deepEqual(sockets.map(({ id }) => id), [browser.id]);
      },
    };
  },
};

await runInRounds(WORKLOADS, ROUND_PAUSE_MS);
