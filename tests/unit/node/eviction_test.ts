/** maxmemory on a simulated cluster. */

import { createClient } from "../../../core/client/client.ts";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { sha1Hex } from "../../../core/platform/sha1.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { quotaOf } from "../../../core/node/eviction/quota.ts";
import { parseMemory } from "../../../core/ring/maxmemory.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { bytesFromText } from "../../../core/platform/bytes.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { Operation, OperationBatch, OperationKind } from "../../../proto/gen/kv/v1/kv.ts";
import { messageWith } from "../rpc/messages.ts";
import { world } from "../router/world.ts";

/** It holds about 180 keys with this value. */
const LIMIT = 200_000;
const VALUE = "v".repeat(1000);
const keysOf = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function cache(msn: number, policy: string, bytes = LIMIT) {
  const base = await world({ msn });
  const { client, run, call, stage } = base;
  const limit = async (bytes: number) => {
    await run(client.admin.setMaxmemory({ bytes, policy }));
    await stage.pass(1000);
  };
  await limit(bytes);
  const usedBytes = async () =>
    (await run(client.databases.usage())).flatMap(({ bytes }) => bytes).reduce((a, b) => a + b);
  return {
    ...base,
    usedBytes,
    limit,
    /** Returns the distinct replies. */
    async fill(prefix: string, count: number, options = "") {
      const replies = new Set<string>();
      for (const key of keysOf(prefix, count)) replies.add(await call(`SET ${key} ${VALUE}${options}`));
      return [...replies].join();
    },
    left: async (prefix: string, count: number) =>
      Number(await call(`EXISTS ${keysOf(prefix, count).join(" ")}`)),
    async assertAtLimit(leastShare = 0.9) {
      await stage.pass(1500);
      const used = await usedBytes();
      assert(used <= LIMIT && used >= leastShare * LIMIT, `${used} bytes are used`);
      assertEquals(stage.cluster.violations, []);
    },
  };
}

for (const msn of [1, 13]) {
  for (const policy of ["allkeys-lru", "allkeys-lfu"]) {
    Deno.test(`eviction: ${policy} keeps the keys that are read, through a failover: ${msn} slots`, async () => {
      const { fill, call, left, stage, assertAtLimit } = await cache(msn, policy);
      await fill("hot", 10);
      for (let round = 0; round < 30; round++) {
        if (round === 15) {
          // A new owner does not know what was read, so it must have room until the keys are read again.
          await call(`DEL ${[...keysOf("cold13-", 20), ...keysOf("cold14-", 20)].join(" ")}`);
          await stage.pass(500);
          stage.ownerOf("hot0").kill("power");
        }
        await call(`MGET ${keysOf("hot", 10).join(" ")}`);
        assertEquals(await fill(`cold${round}-`, 20), "OK");
        await stage.pass(50);
      }
      assertEquals([await left("hot", 10), await left("cold0-", 20), await left("cold29-", 20)], [10, 0, 20]);
      await assertAtLimit();
    });
  }

  for (const policy of ["allkeys-lrm", "volatile-lrm"]) {
    Deno.test(`eviction: ${policy} keeps the keys that are written, not those that are read: ${msn} slots`, async () => {
      const { fill, call, left, stage, assertAtLimit } = await cache(msn, policy);
      await fill("lasting", 10);
      await fill("read", 10, " EX 9000");
      await fill("written", 10, " EX 9000");
      for (let round = 0; round < 30; round++) {
        if (round === 15) stage.ownerOf("read0").kill("power");
        await call(`MGET ${keysOf("read", 10).join(" ")}`);
        for (const key of keysOf("written", 10)) await call(`SET ${key} ${VALUE} XX KEEPTTL`);
        assertEquals(await fill(`cold${round}-`, 20, " EX 9000"), "OK");
        await stage.pass(50);
      }
      assertEquals([await left("read", 10), await left("written", 10)], [0, 10]);
      assertEquals(await left("lasting", 10), policy === "volatile-lrm" ? 10 : 0);
      await assertAtLimit();
    });
  }

  Deno.test(`eviction: under lrm, only a change ends a key's idle time: ${msn} slots`, async () => {
    const { call, client, run, stage } = await cache(msn, "allkeys-lrm", 0);
    const endsIdleTime = async (key: string, command: string) => {
      await stage.pass(3000);
      await call(command);
      return Number(await call(`OBJECT IDLETIME ${key}`)) < 2;
    };
    await call("SET a 1");
    await call(`HSET paged ${keysOf("f", 100).map((field) => `${field} ${VALUE}`).join(" ")}`);
    for (const read of ["GET a", "TOUCH a", "SETNX a 2", "MGET b a c", "COPY a copy"]) {
      assertEquals(await endsIdleTime("a", read), false, read);
    }
    for (const write of ["INCR a", "EXPIRE a 9000", "MSET b 1 a 1 c 1"]) {
      assert(await endsIdleTime("a", write), write);
    }
    assertEquals(await endsIdleTime("paged", "HGET paged f50"), false);
    assert(await endsIdleTime("paged", `HSET paged f50 ${VALUE.toUpperCase()}`));
    await run(client.admin.setMaxmemory({ policy: "allkeys-lru" }));
    assert(await endsIdleTime("a", "GET a"));
  });

  Deno.test(`eviction: volatile policies take only keys with a TTL, and then refuse: ${msn} slots`, async () => {
    const { fill, left, stage, assertAtLimit } = await cache(msn, "volatile-ttl");
    await fill("kept", 60);
    await fill("late", 10, " EX 9000");
    assertEquals(await fill("soon", 300, " EX 1000"), "OK");
    assertEquals([await left("kept", 60), await left("late", 10)], [60, 10]);
    await assertAtLimit();
    await fill("more", 150);
    await stage.pass(2000);
    assertMatch(await fill("last", 20), /^OOM command not allowed[^O]*$/);
    assertEquals([await left("kept", 60), await left("soon", 300)], [60, 0]);
  });

  Deno.test(`eviction: among many keys with a TTL, the oldest key stays if it has none: ${msn} slots`, async () => {
    const { call, fill, left, limit, stage, usedBytes } = await cache(msn, "volatile-lru", 0);
    await fill("kept", 200);
    await stage.pass(5000);
    await fill("cached", 2000, " EX 1000");
    await limit(await usedBytes() - 3000);
    await stage.pass(3000);
    assert(Number(await call("DBSIZE")) < 2200);
    assertEquals(await left("kept", 200), 200);
  });

  Deno.test(`eviction: nothing goes below the limit, and the first eviction is logged: ${msn} slots`, async () => {
    const { call, fill, limit, stage, usedBytes } = await cache(msn, "volatile-lru", 0);
    const logged = () =>
      [...stage.cluster.counts].filter(([text]) => text.includes("are being evicted")).map(([, n]) => n);
    await fill("kept", 100);
    await limit(await usedBytes() + 200);
    assertEquals(await call("SET lock 1 EX 600"), "OK");
    await stage.pass(2000);
    assertEquals([await call("EXISTS lock"), logged()], ["1", []]);
    for (let i = 0; i < 3; i++) {
      await call(`SET lock ${VALUE} EX 600`);
      await stage.pass(2000);
    }
    assertEquals([await call("EXISTS lock"), logged()], ["0", [1]]);
  });

  Deno.test(`eviction: noeviction refuses, and one key may take all of the limit: ${msn} slots`, async () => {
    const { call, fill, stage } = await cache(msn, "noeviction");
    let length = 0;
    while (await call(`RPUSH list ${VALUE}`) === `${length + 1}`) assert(++length < 230);
    assert(length > 160, `${length}`);
    await stage.pass(1000);
    assertMatch(await fill("key", 20), /^OOM [^O]*$/);
    assertEquals(await call("LLEN list; DEL list"), `${length}; 1`);
    await stage.pass(1000);
    assertEquals(await fill("key", 20), "OK");
  });

  Deno.test(`eviction: the write behind a delete finds the room, also in a pipeline: ${msn} slots`, async () => {
    const { call, connect, limit, run, stage, usedBytes } = await cache(msn, "noeviction", 0);
    const pipeline = connect();
    const elements = Array(500).fill(VALUE).join(" ");
    const key = keysOf("key", 50).find((each) => stage.ownerOf(each) !== stage.ownerOf("list")) ?? "key";
    for (
      const [removal, isPipelined] of [
        ["DEL list", false],
        ["DEL list", true],
        ["LTRIM list 0 9", true],
      ] as const
    ) {
      await limit(0);
      for (let i = 0; i < 4; i++) await call(`RPUSH list ${elements}`);
      await limit(await usedBytes() - 10_000);
      assertMatch(await call(`APPEND ${key} ${VALUE}`), /^OOM/);
      const removed = pipeline.send(removal);
      if (!isPipelined) await run(removed);
      assertMatch(await run(pipeline.send(`APPEND ${key} ${VALUE}`)), /^\d+$/, `${removal} ${isPipelined}`);
    }
  });
}

Deno.test("eviction: the write behind a delete does not depend on a later turn's measurement", async () => {
  const { call, limit, stage, usedBytes } = await cache(1, "noeviction", 0);
  await call(`RPUSH list ${Array(2000).fill(VALUE).join(" ")}`);
  await limit(await usedBytes() - 10_000);
  assertMatch(await call("SET key 1"), /^OOM/);
  // A simulated turn takes no time, so the write could not come first otherwise.
  const clock = stage.ownerOf("list").clock!;
  const { sleep } = clock;
  Object.assign(clock, {
    sleep: (ms: number) => sleep.call(clock, ms + 20),
    afterTurn: (fire: () => void) => clock.after(20, fire),
  });
  assertEquals([await call("DEL list"), await call("SET key 1")], ["1", "OK"]);
});

Deno.test("eviction: a delete at one owner makes room at another, at once", async () => {
  const { call, limit, stage, usedBytes } = await cache(13, "allkeys-lru", 0);
  const there = keysOf("key", 50).find((key) => stage.ownerOf(key) !== stage.ownerOf("here"))!;
  await call(`SET ${there} ${VALUE}`);
  await limit(await usedBytes() + 100);
  await call(`DEL ${there}`);
  await call(`SET here ${VALUE}`);
  await stage.pass(2000);
  assertEquals(await call("EXISTS here"), "1");
});

Deno.test("eviction: owners that evict at the same time free only the excess", () => {
  const other = (bytes: number, isExhausted = false) => ({ bytes, slots: 1, isExhausted });
  assertEquals(quotaOf(100, 1, [other(60), other(0)]), 50);
  assertEquals(quotaOf(100, 1, [other(50), other(0)]), 50);
  assertEquals(quotaOf(100, 1, [other(10), other(20)]), 70);
  assertEquals(quotaOf(100, 3, [other(60, true), other(90)]), 30);
});

Deno.test("eviction: at the limit, only a script or function with allow-oom adds data", async () => {
  await resetScripting();
  const { call, connect, run } = await cache(1, "noeviction");
  const send = (args: string[], scripts: string[] = []) =>
    run(connect().send("", { calls: [args], scripts }));
  const body = "return redis.call('set', KEYS[1], 1)";
  const cases = [["stale", /^OOM/], ["oom", /^OK/]] as const;
  const library = "#!lua name=l\n" +
    cases.map(([name]) =>
      `redis.register_function{function_name='${name}', flags={'allow-${name}'}, callback=function(KEYS) ${body} end}`
    ).join("\n");
  await send(["FUNCTION", "libraries", "append", library]);
  for (let i = 0; await call(`SET k${i} ${VALUE}`) === "OK"; i++) assert(i < 230);
  for (const [name, reply] of cases) {
    const script = `#!lua flags=allow-${name}\n${body}`;
    assertMatch(await send(["EVAL", script, "1", "a"]), reply);
    assertMatch(await send(["EVALSHA", sha1Hex(script), "1", "b"]), reply);
    assertMatch(await send(["FCALL", `${sha1Hex(library)}:${name}`, "1", "c"], [library]), reply);
  }
});

Deno.test("eviction: nothing goes without a limit, and a large collection is enough", async () => {
  const { call, fill, left, limit, stage } = await cache(1, "allkeys-lru", 0);
  await call(`RPUSH list ${Array(2000).fill(VALUE).join(" ")}`);
  await stage.pass(3000);
  await fill("key", 100);
  assertEquals(await call("OBJECT IDLETIME list; TYPE list"), "3; list");
  await limit(LIMIT);
  assertEquals([await call("EXISTS list"), await left("key", 100)], ["0", 100]);
});

Deno.test("eviction: after a restart a lock stays, and values that look like one do not", async () => {
  const { call, client, run, limit, stage, transport, ownerAddress } = await cache(1, "allkeys-random");
  const uuid = crypto.randomUUID();
  const ttlMs = 600_000;
  for (const name of ["lock", "overwritten"]) await run(client.lock(name, { ttlMs }));
  await run(client.put("token", uuid, { ttlMs, ifAbsent: true }));
  await call(`SET session ${uuid} EX 600; SET overwritten ${uuid} EX 600`);
  // A put that does not say that it is a lock is none.
  const put = { kind: OperationKind.PUT, key: bytesFromText("unmarked"), value: bytesFromText(uuid), ttlMs };
  const condition = { kind: { $case: "absent", absent: true } } as const;
  const operations = [messageWith(Operation, { ...put, condition })];
  transport.stream(ownerAddress("unmarked"), kv.operate, { message() {}, closed() {} }).send(
    messageWith(OperationBatch, { operations }),
  );
  await stage.pass(1000);
  for (const node of stage.cluster.nodes) await run(node.program!.storage.checkpoint());
  for (const node of stage.cluster.nodes) node.kill("power");
  for (const node of stage.cluster.nodes) node.start();
  await stage.pass(10_000);
  await limit(1);
  assertEquals(await call("EXISTS lock; EXISTS token session overwritten unmarked"), "1; 0");
  assertMatch(await call("SET a 1"), /^OOM/);
});

Deno.test("eviction: locks of one name are spared in each of their databases", async () => {
  const { client, run, call, limit } = await cache(1, "allkeys-lru");
  const inDatabase = (db: number) => client.attach((options) => createClient({ ...options, db }));
  for (const db of [0, 1, 2]) await run(inDatabase(db).lock("lock", { ttlMs: 600_000 }));
  await run(inDatabase(3).put("lock", "plain", { ttlMs: 600_000 }));
  await limit(1);
  const found = await run(Promise.all([0, 1, 2, 3].map((db) => client.databases.describe(db, "lock"))));
  assertEquals(found.map((each) => each !== undefined), [true, true, true, false]);
  assertMatch(await call("SET a 1"), /^OOM/);
});

Deno.test("eviction: a lock that is released leaves no mark", async () => {
  const { client, run, stage } = await cache(1, "allkeys-lru");
  const marks = () => stage.cluster.nodes.map(({ program }) => program!.storage.slot(0).rowsIn(Space.Locks));
  const lock = await run(client.lock("lock", { ttlMs: 600_000 }));
  await stage.pass(1000);
  assertEquals(marks(), [1, 1, 1]);
  await run(lock.release());
  await stage.pass(1000);
  assertEquals(marks(), [0, 0, 0]);
});

Deno.test("eviction: a delegated key comes home first, and stays if its holder has removed the TTL", async () => {
  await resetScripting();
  const { fill, left, client, stage, run, connect } = await cache(13, "volatile-lru", 0);
  await fill("queue:a:", 40, " EX 1000");
  const script = "for i = 0, 39 do redis.call(i < 20 and ARGV[1] or 'ttl', 'queue:a:' .. i) end";
  const each = (command: string) =>
    connect().send("", { calls: [["EVAL", script, "1", "queue:a:0", command]] });
  for (const command of ["ttl", "ttl"]) assertEquals(await run(each(command)), "nil");
  // The new ring overtakes the write-backs.
  const { network, nodes } = stage.cluster;
  const holder = stage.ownerOf("queue:a:");
  const grantors = new Set(keysOf("queue:a:", 40).map((key) => stage.ownerOf(key)));
  assertEquals(await run(each("persist")), "nil");
  for (const node of nodes) {
    if (node !== holder && grantors.has(node)) network.slow(holder.name, node.name, 100);
  }
  await run(client.admin.setMaxmemory({ bytes: 1 }));
  await stage.pass(4000);
  assertEquals([await left("queue:a:", 20), await left("queue:a:", 40)], [20, 20]);
  assertEquals(
    (await run(client.databases.usage())).reduce((sum, { evictedKeys }) => sum + evictedKeys, 0),
    20,
  );
});

Deno.test("an owner refuses while the memory budget of a follower is used up", async () => {
  // Otherwise the followers would step aside.
  const { call, stage } = await world({ msn: 1, minInSync: 2 });
  for (const node of stage.cluster.nodes) {
    if (node !== stage.ownerOf("a")) Object.assign(node.program!.storage.memory, { bytesMax: 1 });
  }
  await stage.pass(1000);
  assertMatch(await call("SET a 1"), /^OOM/);
});

Deno.test("eviction: a sealed cluster keeps its keys under a lowered limit, until it is unsealed", async () => {
  const { client, run, fill, left, limit, assertAtLimit } = await cache(1, "allkeys-lru", 10 * LIMIT);
  const move = (step: string) =>
    run(client.admin.finalExport({ step, exporter: "exporter", target: "new:6379" }));
  await fill("key", 300);
  await move("begin");
  await move("seal");
  await limit(LIMIT);
  assertEquals(await left("key", 300), 300);
  await move("undo");
  await assertAtLimit();
});

Deno.test("eviction: sizes are read as Redis reads them", () => {
  assertEquals(
    ["0", "7b", "1k", "1KB", "2m", "1gb", "", "-1", "1.5gb", "1 mb"].map(parseMemory),
    [0, 7, 1000, 1024, 2e6, 2 ** 30, ...Array(4).fill(undefined)],
  );
});
