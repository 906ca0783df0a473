/** Commands on whole databases within a unit, on a simulated cluster. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { Context } from "../../../core/keyspace/context.ts";
import { decodeFlushRecord, FLUSH_KEY } from "../../../core/keyspace/flush_record.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { UserRights } from "../../../core/acl/rights.ts";
import { openSession } from "../../../core/keyspace/redis/session.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { RunnableRedisUnit } from "../../../core/node/redis/runnable_unit.ts";
import { Grantor } from "../../../core/txn/delegation/grantor.ts";
import { SlicedRun } from "../../../core/txn/execution/sliced_run.ts";
import { StagedRun } from "../../../core/txn/staged/run.ts";
import { InlineThread } from "../../../core/txn/worker/hosts.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { plain } from "../keyspace/memory.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { keyIn } from "./bench.ts";
import { observe } from "./spies.ts";
import { command, world } from "./world.ts";

const rules = [{ prefix: bytesOf("a"), access: KeyAccess.WRITE }];
const USER = { caller: new UserRights({ name: "ann", admin: false, tokenHash: "", rules }) };

async function databases(msn: number) {
  await resetScripting();
  const base = await world({ msn });
  const send = async (text: string, more = {}) => {
    const calls = text.split("; ").map((call) => call.split(" "));
    const fields = { multi: true, stay: true, isLong: msn > 1 };
    const unit = new RunnableRedisUnit({ ...newUnit(calls), ...fields });
    return ((await base.complete(0, unit, more)).text.match(/(:\d+|[ab]\d)(?=\r\n)/g) ?? []).sort().join(" ");
  };
  return { ...base, begin: send, multi: (text: string, more = {}) => base.run(send(text, more)) };
}

for (const msn of [1, 13]) {
  Deno.test(`a unit scans its own writes, and only keys that its user may read: ${msn} slots`, async () => {
    const { multi } = await databases(msn);
    await multi("MSET a1 x a2 x b1 x");
    assertEquals(await multi("SET a3 x; GETDEL a1; SET b2 x; KEYS *; DBSIZE"), ":4 a2 a3 b1 b2");
    assertEquals(await multi("KEYS *; SCAN 0 COUNT 99; DBSIZE", USER), ":2 a2 a2 a3 a3");
    await assertRejects(() => multi("DEL a2; FLUSHDB", USER), Error, "may not");
    assertEquals(await multi("GETDEL a3; RANDOMKEY", USER), "a2");
  });

  Deno.test(`a flush within a unit leaves no page: ${msn} slots`, async () => {
    const { multi, countRows, stage } = await databases(msn);
    await multi(`RPUSH a1${" element".repeat(2000)}`);
    await stage.until("the list has pages", () => countRows(Space.Pages) > 0);
    assertEquals(await multi("FLUSHALL; DBSIZE"), ":0");
    await stage.until("all is deleted", () => countRows(Space.Pages) + countRows(0) === 0);
  });
}

Deno.test("in a single slot a scan sees uncommitted records, waits for them, and logs nothing", async () => {
  const { begin, run, complete, countRows, nodeOf } = await databases(1);
  const lsn = () => nodeOf(0)!.program!.storage.slot(0).committedLsn;
  const before = lsn();
  void begin("SET a1 x");
  assertEquals(countRows(0), 0);
  const count = command([], (context) => plain(openSession(context, 0, 2).call(["dbsize"])));
  assertEquals(await run(complete(0, count).then(({ text }) => [text, countRows(0)])), ["1", 1]);
  assertEquals(lsn(), before + 1);
});

Deno.test("a count over all slots never sees a rename in part", async () => {
  const { begin, run, multi } = await databases(13);
  await multi("SET k0 x");
  for (let i = 0; i < 10; i++) {
    const [, count] = await run(Promise.all([begin(`RENAME k${i} k${i + 1}`), begin("DBSIZE")]));
    assertEquals(count, ":1");
    assert((await run(begin(`SET a${i} x`).then(() => begin("KEYS a*")))).includes(`a${i}`));
    await multi(`DEL a${i}`);
  }
});

Deno.test("a multi-slot SCAN in a unit locks about the slots that it visits, and finds each key once", async () => {
  const { multi, complete, run } = await databases(61);
  const names = Array.from({ length: 30 }, (_, i) => `key${i}`);
  await multi(`MSET ${names.map((name) => `${name} x`).join(" ")}`);
  let locks = 0;
  using _ = observe(Grantor.prototype, "exchange", (_, [, { asks }]) => locks += asks.length);
  const found: string[] = [];
  let cursor = "0";
  do {
    const unit = { ...newUnit([["scan", cursor, "count", "5"]]), multi: true, stay: true, isLong: true };
    const { text } = await run(complete(0, new RunnableRedisUnit(unit)));
    cursor = /\$\d+\r\n(\d+)\r\n/.exec(text)![1]!;
    found.push(...text.match(/key\d+/g) ?? []);
  } while (cursor !== "0");
  assertEquals(found.sort(), names.sort());
  assert(locks < 2 * 61, `${locks} locks`);
});

Deno.test("a short unit on a whole database starts no thread, and a longer one moves to a thread", async () => {
  const { multi, complete, run } = await databases(13);
  await multi("MSET a1 x a2 x");
  const limits: number[] = [];
  using _ = observe(InlineThread.prototype, "post", (_, [message]) => {
    if (message.kind === "run") limits.push(message.task.fuelMax);
  });
  assertEquals(await multi("KEYS a*; FLUSHALL; SET a3 x"), "a1 a2");
  const script = "local found = #redis.call('keys', 'a*') for i = 1, 5000 do redis.call('incr', 'n') end " +
    "return {found, redis.call('incr', 'n')}";
  const unit = new RunnableRedisUnit({ ...newUnit([["eval", script, "0"]]), stay: true, isLong: true });
  assertMatch((await run(complete(0, unit))).text, /:1\r\n:5001\r\n/);
  assertEquals([...new Set(limits)], [10_000, 2_000_000]);
});

/** Works for several slices before and after its scan. */
const LONG_SCRIPT = "local function work() for i = 1, 3000 do redis.call('incr', 'n') end end " +
  "work() local before = #redis.call('keys', 'a*') work() redis.call('set', 'found', before) " +
  "return {before, #redis.call('keys', 'a*')}";

function longScript(): RunnableRedisUnit {
  return new RunnableRedisUnit({ ...newUnit([["eval", LONG_SCRIPT, "0"]]), stay: true, isLong: true });
}

Deno.test("KEYS in a long script of a single slot needs no worker, while other keys are written", async () => {
  const { multi, begin, complete, run } = await databases(1);
  await multi("MSET a1 x a2 x");
  let workers = 0;
  using _large = observe(StagedRun.prototype, "poll", () => workers++);
  using _writes = observe(SlicedRun.prototype, "advance", () => queueMicrotask(() => void begin("SET b1 x")));
  assertMatch((await run(complete(0, longScript()))).text, /:2\r\n:2\r\n/);
  assertEquals(workers, 0);
});

Deno.test("a long script whose scanned keys keep changing sees one moment, and ends", async () => {
  const { begin, complete, run } = await databases(1);
  let written = 0;
  using _ = observe(
    SlicedRun.prototype,
    "advance",
    () => queueMicrotask(() => void begin(`SET a${written++} x`)),
  );
  assertMatch((await run(complete(0, longScript()))).text, /:(\d+)\r\n:\1\r\n/);
  assert(written > 1);
});

Deno.test("the flushes that a cluster client sends to all shards leave one record for the archive", async () => {
  const { complete, run, multi } = await databases(13);
  const flush = (shard: number) => {
    const unit = { ...newUnit([["flushall"]]), shard, stay: true, isLong: true };
    return run(complete(0, new RunnableRedisUnit(unit)));
  };
  const count = async () => {
    const read = (context: Context) =>
      `${decodeFlushRecord(context.rows.read(Space.System, FLUSH_KEY)!.value).count}`;
    return (await run(complete(0, command([], read)))).text;
  };
  // Each step has the shards to fill, the order of the flushes, and the count after each of those.
  const steps = [
    [[1, 2], [0, 1, 2], "0 1 1"],
    [[0, 1, 2], [0, 1, 2], "2 2 2"],
    [[1, 2], [2, 1, 0], "3 3 3"],
    [[0, 2], [1, 0, 2], "3 4 4"],
  ] as const;
  for (const [filled, order, expected] of steps) {
    await multi(`MSET ${filled.map((slot) => `${keyIn(slot, "k")} x`).join(" ")}`);
    const counts = [];
    for (const [i, shard] of order.entries()) {
      await flush(shard);
      counts.push(await count());
      const left = filled.filter((each) => order.indexOf(each) > i);
      assertEquals(await multi("DBSIZE"), `:${left.length}`);
    }
    assertEquals(counts.join(" "), expected);
  }
});
