/** CLIENT TRACKING at two front ends of a simulated cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Limits } from "../../../core/frontend/limits.ts";
import { startFrontEnd } from "../../../core/frontend/start.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { TrackedKeys, type TrackingParts } from "../../../core/node/redis/tracked_keys.ts";
import type { Caller, Transport } from "../../../core/platform/ports.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Sockets } from "../../../core/platform/sockets.ts";
import { TrackingBudget } from "../../../core/router/tracking/budget.ts";
import { KeyTable } from "../../../core/router/tracking/key_table.ts";
import type { RedisRequests } from "../../../proto/gen/kv/v1/redis.ts";
import { world } from "../router/world.ts";
import { TestClock } from "../fixtures/clock.ts";
import { TestClient } from "./front_world.ts";

async function trackingWorld(config: Parameters<typeof world>[0] = {}, limits: Partial<Limits> = {}) {
  await resetScripting();
  const base = await world(config);
  const { ports, stage } = base;
  /** The streams of the first front end. While `held` is defined, its tracking requests wait there. */
  const streams = {
    held: undefined as (() => void)[] | undefined,
    breakers: [] as (() => void)[],
    requests: 0,
  };
  const observed: Transport = {
    ...ports.transport,
    stream(to, method, replies) {
      const stream = ports.transport.stream(to, method, replies);
      const send: typeof stream.send = (message) => {
        const { requests = [] } = message as Partial<RedisRequests>;
        if (!requests.some(({ body }) => body?.$case === "track")) return stream.send(message);
        streams.requests++;
        streams.breakers.push(() => replies.closed(new KvError("unreachable", "broken")));
        return streams.held === undefined
          ? stream.send(message)
          : streams.held.push(() => stream.send(message)) > 0;
      };
      return { ...stream, send };
    },
  };
  /** What the front ends have written to all their clients, in order. */
  const writes: string[] = [];
  const start = async (transport: Transport) => {
    let accept: Parameters<Sockets["listen"]>[1];
    const listen: Sockets["listen"] = (address, given) => {
      accept = given;
      return Promise.resolve({ address, close: () => Promise.resolve() });
    };
    await startFrontEnd({
      ...ports,
      limits,
      sockets: { listen } as Sockets,
      address: "a:1",
      transportOf: () => transport,
    });
    return async (setup = "") => {
      const client = new TestClient("b:1");
      const write = client.write.bind(client);
      client.write = (bytes) => {
        writes.push(new TextDecoder().decode(bytes));
        return write(bytes);
      };
      client.receiver = accept(client);
      /** Sends commands that `;` separates. Returns what has arrived some time later, without lengths. */
      const ask = async (commands = "", waitMs = 200) => {
        const first = await client.ask(...commands.split("; "));
        await stage.pass(waitMs);
        return `${first} ${await client.ask()}`.replaceAll(/[*$>%~]\d+( |$)/g, "").trim();
      };
      await ask(setup);
      return ask;
    };
  };
  const connect = await start(observed);
  const other = await (await start(ports.transport))();
  const track = (options = "") => connect(`hello 3; client tracking on ${options}`);
  return { ...base, streams, writes, connect, track, other };
}

for (const config of [{}, { msn: 1 }, { largeRows: 1 }]) {
  Deno.test(`tracking: every kind of write invalidates a read once, with ${JSON.stringify(config)}`, async () => {
    const { track, other, client, run } = await trackingWorld(config);
    const ask = await track();
    const cases: [setup: string, read: string, write: string | (() => Promise<unknown>)][] = [
      ["set k 1", "get k", "incr k; incr k"],
      ["", "mget a b k", "mset c 1 d 1 k 1"],
      ["", "exists k", () => run(client.put("k", "1"))],
      ["set k 1", "strlen k", () => run(client.delete("k"))],
      ["set k 1 px 1500", "get k", () => other("", 1500)],
      ["set k 1", "multi; pttl k; get k; exec", "expire k 100"],
      ["hset k f 1", "hgetall k", "rename k r"],
      ["hset k f 1 g 1; hpexpire k 1500 fields 1 f", "hgetall k", () => other("", 1500)],
      ["set k 1", "get k", "swapdb 0 5"],
      [`rpush k ${"long-member ".repeat(500)}`, "lindex k 250", "lset k 250 same-length"],
      ["", "xread block 10 streams k $", "xadd k * f v"],
      ["", `eval "return redis.call('get', 'k')" 0`, `eval "redis.call('set', 'k', 1)" 0`],
      ["", "select 3; get k", "select 3; set k 1"],
    ];
    for (const [setup, read, write] of cases) {
      await other(`del k; ${setup}`, 500);
      assert(!(await ask(read, 500)).includes("invalidate"), read);
      await (typeof write === "string" ? other(write) : write());
      assertEquals(await ask("", 1000), "invalidate k", `${read}, then ${write}`);
    }
    for (const flush of ["flushall", "multi; flushdb; exec"]) {
      await other("select 0; set k 1", 500);
      await ask("select 0; get k", 500);
      await other(flush);
      assertEquals(await ask("", 1000), "invalidate k", flush);
    }
    await ask("set k 1; get k", 500);
    assertMatch(await ask(`eval "redis.call('flushdb')" 0`, 1000), /invalidate _/);
  });
}

Deno.test("tracking: an own write invalidates right behind its reply, also before a write-back", async () => {
  const { track, connect, streams } = await trackingWorld();
  const ask = await track();
  const neighbour = await connect();
  await ask("mget a b c");
  streams.held = [];
  assertEquals(await ask("get d; get e"), "_ _");
  assertEquals(await ask("del d"), ":0");
  assertEquals(await ask("mset d 1 x 1"), "+OK invalidate d");
  await neighbour("set e 1");
  assertEquals(await ask(), "invalidate e");
  assertEquals(await ask("get g; set g 1; get h; ping"), "_ +OK invalidate g _ +PONG");
  assertEquals(await ask("get g; multi; del g; exec; get h"), "1 +OK +QUEUED :1 invalidate g _");
  assertEquals(await ask("get f; set f 1; blpop q 0"), "_ +OK invalidate f");
  await neighbour("set a 1");
  assertEquals(await ask(), "invalidate a");
});

Deno.test("tracking: OPTIN, OPTOUT and NOLOOP", async () => {
  const { track, other } = await trackingWorld({ msn: 1 });
  const cases = [
    ["optin", "get a; client caching yes; get b; get c", "b"],
    ["optin", "client caching yes; multi; get a; get b; exec; get c", "a b"],
    ["optin", "multi; client caching yes; get a; exec; get c", "a"],
    ["optout", "get a; client caching no; get b; get c", "a c"],
    ["optout", "client caching no; nonsense; get a; multi; client caching no; exec; get b", "a b"],
    ["noloop", "mget a b; set a 1; setnx b 1", "b"],
    ["", "getset a 1; get b; client tracking off; client tracking on; get c", "c"],
    ["", "get a; reset; hello 3", ""],
  ];
  for (const [options, commands, keys] of cases) {
    const ask = await track(options);
    assert(!(await ask(commands)).includes("invalidate"), commands);
    await other("mset a 1 b 1 c 1");
    assertEquals((await ask()).replaceAll("invalidate ", ""), keys, commands);
  }
  assertMatch(await (await track("noloop"))("multi; set a 2; get a; exec"), /2 invalidate a$/);
  assertMatch(
    await (await track())("client tracking off; multi; client tracking on; get a; exec"),
    /2 invalidate _$/,
  );
});

Deno.test("tracking: BCAST", async () => {
  const { track, other, connect } = await trackingWorld({ msn: 1 });
  const ask = await track("bcast prefix a: prefix b: noloop");
  const neighbour = await connect();
  await other("mset a:1 1 b:1 1 c:1 1 a:2 1");
  assertEquals(await ask(), "invalidate a:1 a:2 invalidate b:1");
  assertEquals(await ask("set a:1 2 px 500"), "+OK");
  assertEquals(await ask("", 1000), "invalidate a:1");
  // These share a record.
  await Promise.all([ask("mset a:1 3 a:2 3", 0), neighbour("set a:2 4", 0)]);
  assertEquals(await ask(), "+OK invalidate a:2");
  assertMatch(
    await ask("client tracking on bcast prefix a"),
    /^-ERR Prefix 'a' overlaps with an existing prefix 'a:'/,
  );
  assertEquals(await ask("client tracking on bcast prefix c:; set c:1 2"), "+OK +OK invalidate c:1");
  assertEquals(await ask("client trackinginfo"), "flags on bcast redirect :0 prefixes a: b: c:");
});

Deno.test("tracking: REDIRECT, and a flush", async () => {
  const { track, connect, other } = await trackingWorld();
  const listener = await connect("subscribe __redis__:invalidate");
  const ask = await track("redirect 1");
  await ask("mget a b");
  await other("mset a 1 c 1");
  assertEquals(await listener(), "message __redis__:invalidate a");
  assertEquals(await ask("get c; flushall; get b", 1000), "1 +OK _");
  assertEquals(await listener("quit"), "message __redis__:invalidate $-1 +OK");
  await other("set b 1");
  assertMatch(await ask("client info"), /^tracking-redir-broken :1 .* flags=tR .* redir=1 /);
});

Deno.test("tracking: a full table invalidates its oldest keys, and an empty one costs nothing", async () => {
  const { track, streams, batches } = await trackingWorld({}, { trackedKeys: 3, trackedBytes: 2000 });
  const ask = await track("optin");
  await ask("set z 1; get z", 2000);
  assertEquals(
    [streams.requests, batches.flatMap(({ units }) => units).filter(({ tracking }) => tracking)],
    [0, []],
  );
  assertEquals(await ask("client tracking on; mget a b c d"), "+OK _ _ _ _ invalidate a");
  assertEquals(await ask(`get ${"e".repeat(1200)}`), "_ invalidate b invalidate c");
  assertEquals(await ask("config set tracking-table-max-keys 1"), "invalidate d +OK");
  await ask("client tracking off", 2000);
  const { requests } = streams;
  await ask("", 2000);
  assertEquals(streams.requests, requests);
});

Deno.test("tracking: a node without room for a key invalidates it at once, and keeps the stream", () => {
  const invalidated: Uint8Array[] = [];
  const parts = {
    msn: 1,
    engine: { changedLsn: () => 0 },
    ownership: { owners: new Map([[0, { state: "serving" }]]) },
    tracking: new Set(),
    // That leaves room for three keys.
    memoryGuard: { budgetBytes: 10_000 },
  } as unknown as TrackingParts;
  const tracked = new TrackedKeys(parts, { refusal: () => undefined } as unknown as Caller, {
    isFullFor: () => false,
    add: (_, event) => void (event?.$case === "invalidation" && invalidated.push(...event.invalidation.keys)),
  });
  const keys = [1, 2, 3, 4].map((byte) => ({ db: 0, key: Uint8Array.of(byte), position: 1 }));
  tracked.update({ keys, prefixes: undefined, slots: [] }, () => {});
  assertEquals(invalidated, [Uint8Array.of(4)]);
});

Deno.test("tracking: an eviction invalidates", async () => {
  const { track, other } = await trackingWorld({ msn: 1 });
  const ask = await track();
  await ask("set k 1 ex 1000");
  assertEquals(await ask("get k"), "1");
  await other(
    `config set maxmemory-policy volatile-ttl maxmemory 20000; set big ${"x".repeat(30_000)}`,
    3000,
  );
  assertEquals(await ask("get k"), "invalidate k _");
});

Deno.test("the handshake and a cached read of rueidis; NO-TOUCH and MAXAGE", async () => {
  const { connect, other } = await trackingWorld({ msn: 1 });
  const ask = await connect();
  assertMatch(
    await ask(
      "hello 3; client tracking on optin; client setinfo LIB-NAME rueidis; client setinfo LIB-VER 1.0; cluster slots",
    ),
    /\+OK \+OK \+OK -ERR This instance has cluster support disabled$/,
  );
  assertEquals(await ask("client caching yes; multi; pttl k; get k; exec"), "+OK +OK +QUEUED +QUEUED :-2 _");
  assertMatch(
    await ask("info clients stats", 1000),
    /tracking_clients:1 .* tracking_total_keys:1 tracking_total_items:1 /,
  );
  await other("set k 1", 20_000);
  assertMatch(
    await ask("client no-touch on; client info"),
    /^invalidate k .*flags=tT .* cmd=client\|info .* lib-name=rueidis lib-ver=1.0/,
  );
  assertMatch(await ask("get k; object idletime k; touch k; object idletime k"), /^1 :\d\d :1 :\d$/);
  assertEquals(await (await connect())("client kill maxage 100; client kill maxage 10 skipme no"), ":0 :1");
});

Deno.test("tracking: a write between a read and its report to the owner", async () => {
  const { track, other, streams } = await trackingWorld();
  const ask = await track();
  streams.held = [];
  await ask("get k");
  await other("set k 1");
  for (const send of streams.held) send();
  assertEquals(await ask(), "invalidate k");
});

Deno.test("tracking: a key that is read again before its dropped cache is swept is reported again", () => {
  const reported: string[] = [];
  const clock = new TestClock();
  const report = (_slot: number, key: string, _db?: number, position?: number) =>
    void (position && reported.push(key));
  const table = new KeyTable({ report }, new TrackingBudget(0, Infinity, { clock, log() {} }), clock);
  const reader = { options: { tracksReads: true, skipsOwnWrites: false, invalidated() {} } };
  for (let i = 1; i <= 5000; i++) table.add(reader, 0, 0, `k${i}`, 1);
  table.drop(reader, "silently");
  assert(table.has("k5000"));
  table.add(reader, 0, 0, "k5000", 1);
  for (let turn = 0; turn < 3; turn++) clock.advance(1);
  assertEquals([reported.slice(5000), table.keys, table.items], [["k5000"], 1, 1]);
});

Deno.test("tracking: the keys of lost slots are named over several turns, and no others", () => {
  const named: string[] = [];
  const clock = new TestClock();
  const table = new KeyTable({ report() {} }, new TrackingBudget(0, Infinity, { clock, log() {} }), clock);
  const invalidated = (keys: readonly string[] | null) => void named.push(...keys!);
  const reader = { options: { tracksReads: true, skipsOwnWrites: false, invalidated } };
  for (let i = 0; i < 9000; i++) table.add(reader, i % 3, 0, `k${i}`, 1);
  table.invalidateSlots([0]);
  assert(named.length < 3000, "one turn has named all keys");
  table.add(reader, 0, 0, "read after the loss", 1);
  table.invalidateSlots([1]);
  for (let turn = 0; turn < 10; turn++) clock.advance(1);
  assertEquals(new Set(named).size, 6000);
  assertEquals(table.keys, 3001);
  assert(table.has("k2"));
  assert(table.has("read after the loss"));
});

Deno.test("tracking: a change of user names the keys", async () => {
  const { track, other } = await trackingWorld({ msn: 1 });
  assertEquals(await other("acl setuser app on >secret ~* +@all", 2000), "+OK");
  const ask = await track();
  await ask("mget a b");
  assertEquals(await ask("auth app secret", 1000), "invalidate a invalidate b +OK");
  await ask("get c", 1000);
  await other("set c 1");
  assertEquals(await ask("get d", 1000), "invalidate c _");
});

Deno.test("tracking: a read of more keys than can be tracked names them", async () => {
  const { track } = await trackingWorld({ msn: 1 });
  const ask = await track();
  const keys = Array.from({ length: 400 }, (_, i) => `${i}`.padEnd(45_000, "k"));
  await ask("multi");
  for (const key of keys) await ask(`exists ${key}`, 0);
  const [, named] = (await ask("exec", 2000)).split(" invalidate ");
  assert(named === keys.join(" "), named?.slice(0, 20));
});

Deno.test("tracking: another connection of a pool hears of a write before the writer", async () => {
  const { track, writes } = await trackingWorld({ msn: 1 });
  const reader = await track();
  const writer = await track();
  await reader("get k");
  writes.length = 0;
  await writer("set k 1");
  assertMatch(writes.join(""), /invalidate.*\+OK/s);
});

for (const mode of ["", "bcast"]) {
  Deno.test(`tracking: a key is invalidated where its change may be missed ${mode}`, async () => {
    const { track, other, streams, stage } = await trackingWorld({ msn: 1 });
    const ask = await track(mode);
    assertEquals(await ask("get k", 10_000), "_");
    for (const each of streams.breakers.splice(0)) each();
    // BCAST once more, for what was read before the owner had the prefixes again.
    assertEquals(await ask("", 2000), mode === "" ? "invalidate k" : "invalidate _ invalidate _");

    await ask("get k");
    const owner = stage.ownerOf("k");
    owner.kill("power");
    assertMatch(await ask("", 8000), mode === "" ? /^invalidate k$/ : /^(invalidate _ ?)+$/);
    await ask("get k");
    await other("set k 1", 2000);
    assertEquals(await ask("get k"), "invalidate k 1");

    // The owner answers, but cannot know whether it has a successor.
    const { masters, nodes } = stage.cluster;
    const survivor = stage.ownerOf("k");
    for (const machine of [...masters, ...nodes]) {
      if (machine !== survivor && machine !== owner) machine.kill("power");
    }
    assertMatch(await ask("", 8000), mode === "" ? /^invalidate k$/ : /^invalidate _/);
  });
}
