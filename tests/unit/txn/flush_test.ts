/** Flushes by floors, and their sweep, on a simulated cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { isRaisedFloor } from "../../../core/keyspace/floors.ts";
import { decodeFlushRecord, FLUSH_KEY } from "../../../core/keyspace/flush_record.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { Sweeper } from "../../../core/node/sweeper.ts";
import { Appender } from "../../../core/replication/appender.ts";
import type { SlotView } from "../../../core/storage/engine.ts";
import { LostValue } from "../../../core/storage/entries/corrupt_row.ts";
import { FlushedRows } from "../../../core/storage/flushed_rows.ts";
import { Queries } from "../../../core/txn/staged/queries.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { treeFaults } from "../../sim/invariants/space.ts";
import type { Machine } from "../../sim/machine.ts";
import { world } from "../router/world.ts";
import { textOf } from "../fixtures/bytes.ts";
import { intercept, observe } from "./spies.ts";

/** A flush of more than 4 keys then takes floors in a single slot too, and a step of the sweep looks at 2 rows. */
const LARGE_ROWS = 16;
const MEMBERS = Array.from({ length: 40 }, (_, i) => `f${i} ${"v".repeat(600)}`).join(" ");
const DISCARDING = { clear() {}, put() {}, delete() {}, setClocks() {} };
const keysOf = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function flushing(msn: number, config: Parameters<typeof world>[0] = {}) {
  await resetScripting();
  const base = await world({ msn, largeRows: LARGE_ROWS, ...config });
  const { stage, call } = base;
  const nodeOf = (slot: number) =>
    (stage.cluster.machineOf(stage.cluster.rings.ring!.slots[slot]!.owner?.id) as Machine<DataNode>).program;
  /** Over all slots, at their owners. */
  const sum = (of: (view: SlotView) => number) =>
    stage.cluster.slots.reduce((total, slot) => {
      const view = nodeOf(slot)?.storage.slot(slot);
      return total + (view === undefined ? Infinity : of(view));
    }, 0);
  const swept = async () => {
    await stage.pass(500);
    await stage.until(
      "the flush is swept",
      () =>
        sum((view) => Number(view.hasFloors) + view.rowsIn(Space.Garbage) + view.rowsIn(Space.Staged)) === 0,
    );
    assertEquals([treeFaults(stage.cluster), stage.cluster.violations], [[], []]);
  };
  const fill = (keys: string[]) => call(`mset ${keys.map((key) => `${key} old`).join(" ")}`);
  const record = () => {
    const slot = stage.cluster.slotOf(FLUSH_KEY);
    const row = nodeOf(slot)!.storage.readRow(slot, Space.System, FLUSH_KEY);
    return row && decodeFlushRecord(row.value);
  };
  /** No sweep takes a step until the result is disposed of. */
  const withoutSweeps = () => {
    const due: (() => void)[] = [];
    const stack = new DisposableStack();
    stack.defer(() => due.forEach((consider) => consider()));
    stack.use(intercept(Sweeper.prototype, "consider", (proceed) => void due.push(proceed)));
    return stack;
  };
  await fill(keysOf("old", 30));
  return { ...base, sum, swept, fill, record, withoutSweeps };
}

for (const msn of [1, 13]) {
  Deno.test(`before its sweep, no command sees a flushed key, and later writes stay: ${msn} slots`, async () => {
    const { call, client, run, sum, swept, withoutSweeps } = await flushing(msn);
    await call("select 1; set other 1");
    assertEquals(await run(client.count("")), 30);
    {
      using _ = withoutSweeps();
      assertEquals(await call("set early 1; flushdb; set old1 new; dbsize; keys *"), "OK; OK; OK; 1; old1");
      assertEquals(await call("mget early old0 old1"), "nil nil new");
      assertEquals(await call("setnx old2 new"), "1");
      assertEquals(await call("dbsize; scan 0 count 99 match *2; del old3"), "2; 0 old2; 0");
      assertEquals([await run(client.get("old4")), await run(client.count(""))], [undefined, 2]);
      const sizes = await run(client.databases.sizes({ estimate: false, flush: false }));
      assertEquals([sizes[0]!.keys, sizes[1]!.keys], [2, 1]);
      assertEquals(sum(({ flushedKeys }) => flushedKeys), 28);
    }
    await swept();
    assertEquals(await call("mget old0 old1 old2; dbsize; select 1; dbsize"), "nil new new; 2; OK; 1");
  });

  Deno.test(`whatever replaces a flushed hash discards its pages and its timer: ${msn} slots`, async () => {
    const { call, client, run, sum, swept, withoutSweeps } = await flushing(msn);
    const withTtl = (key: string) => `hset ${key} ${MEMBERS}; hexpire ${key} 1000 fields 1 f0`;
    for (const key of ["unit", "native", "a", "b", "own", "left"]) await call(withTtl(key));
    {
      using _ = withoutSweeps();
      await call(`flushall; ${withTtl("own")}`);
      await call("hset unit f v; hexpire unit 1000 fields 1 f");
      await run(client.put("native", "v"));
      await call("mset a 1 b 1");
    }
    await swept();
    assertEquals(await call("hlen unit; hlen own; mget native a b left"), "1; 40; v 1 1 nil");
    assertEquals(sum((view) => view.rowsIn(Space.Timers)), 2);
  });

  Deno.test(`a key that its unit moves away before a flush keeps its pages: ${msn} slots`, async () => {
    const { call, swept } = await flushing(msn);
    await call(`hset big ${MEMBERS}`);
    await call(`hset changed ${MEMBERS}`);
    assertMatch(
      await call("move big 1; hset changed g v; flushdb; hset big f v; flushdb; set big 1"),
      /^1; 1; OK; 1; OK; OK$/,
    );
    await swept();
    assertEquals(await call("keys *; select 1; hlen big; hstrlen big f39"), "big; OK; 40; 600");
  });

  Deno.test(`a second flush and a failover, at any step of the first, leave just the later writes: ${msn} slots`, async () => {
    for (const delayMs of [2, 10, 30]) {
      const { call, connect, run, stage, swept, fill } = await flushing(msn);
      const first = connect().send("flushdb; set between 1");
      await stage.pass(delayMs);
      stage.ownerOf("old0").kill("power");
      const isDone = await run(first) === "OK; OK";
      await stage.pass(3000);
      const found = await call("dbsize; exists between");
      assert(found === "1; 1" || (!isDone && found === "30; 0"), `${found} after ${delayMs} ms`);
      await fill(keysOf("next", 30));
      assertEquals([await call("flushdb"), await fill(keysOf("old", 9))], ["OK", "OK"]);
      assertEquals([await call("flushdb"), await fill(["next0"])], ["OK", "OK"]);
      await swept();
      assertEquals(await call("keys *"), "next0");
    }
  });

  Deno.test(`a floor that is raised as the sweep ends stays: ${msn} slots`, async () => {
    const { call, swept, fill, withoutSweeps, stage } = await flushing(msn, { largeRows: 0 });
    using paused = withoutSweeps();
    await call("flushdb");
    // No flushed row is left, so the sweep's first step would remove the floor.
    await fill(keysOf("old", 30));
    await stage.pass(500);
    using _ = observe(Appender.prototype, "appendEffects", (_, [effectsAt], lsn) => {
      if (effectsAt(lsn).some(isRaisedFloor)) paused.dispose();
    });
    await call("flushdb");
    await swept();
    assertEquals(await call("dbsize"), "0");
  });

  Deno.test(`each flush that deletes a key leaves the record, and no other: ${msn} slots`, async () => {
    const { call, record, swept } = await flushing(msn);
    const recorded = async (commands: string) => {
      await call(commands);
      await swept();
      return `${record()?.count} ${record()?.command}`;
    };
    assertEquals(await recorded("select 3; flushdb"), "undefined undefined");
    assertEquals(await recorded("flushall"), "1 FLUSHALL");
    assertEquals(await recorded("flushall"), "1 FLUSHALL");
    assertEquals(await recorded("select 3; set a 1; eval redis.call('flushdb') 0"), "2 FLUSHDB 3");
  });

  Deno.test(`a backup waits for the sweep, and so has all of a flush: ${msn} slots`, async () => {
    const { call, client, run, stage, withoutSweeps, sum } = await flushing(msn);
    let snapshot: Promise<unknown>;
    {
      using _ = withoutSweeps();
      await call("flushdb");
      snapshot = client.snapshot(DISCARDING, { timeoutMs: 60_000 }).then(() =>
        sum(({ flushedKeys }) => flushedKeys)
      );
      await stage.pass(2000);
    }
    assertEquals(await run(snapshot), 0);
  });

  Deno.test(`a flush wakes a consumer whose stream it removes: ${msn} slots`, async () => {
    const { call, connect, run, stage, withoutSweeps } = await flushing(msn);
    await call("xgroup create s g $ mkstream");
    const reading = connect().send("xreadgroup group g c block 0 streams s >");
    await stage.pass(500);
    using _ = withoutSweeps();
    await call("flushdb");
    assertMatch(await run(reading), /^(NOGROUP|UNBLOCKED)/);
  });

  Deno.test(`a flush fails only the WATCH of a key that existed: ${msn} slots`, async () => {
    const { call, connect, run, swept, withoutSweeps } = await flushing(msn);
    const watch = async (key: string) => {
      const connection = connect();
      const watched = await run(connection.watch(key));
      return () => run(connection.send("set result 1", { multi: true, watched }));
    };
    const execs = [await watch("old0"), await watch("absent"), await watch("created")];
    await call("set created 1");
    {
      using _ = withoutSweeps();
      await call("flushdb");
      execs.push(await watch("old1"));
      assertEquals(await execs[0]!(), "aborted");
    }
    await swept();
    const results = [];
    for (const exec of execs) results.push(await exec());
    assertEquals(results, ["aborted", "OK", "aborted", "OK"]);
  });

  Deno.test(`the usage has the keys of other databases while a flush is swept: ${msn} slots`, async () => {
    const { call, client, run, stage, sum, withoutSweeps } = await flushing(msn);
    const usedBytes = async () =>
      (await run(client.databases.usage()))
        .flatMap(({ bytes, unsweptBytes }) => [...bytes, ...unsweptBytes])
        .reduce((total, bytes) => total + bytes);
    await call(`select 1; hset other ${MEMBERS}`);
    await stage.pass(2000);
    const before = await usedBytes();
    using _ = withoutSweeps();
    assertEquals(await call("flushdb"), "OK");
    await stage.pass(500);
    assertEquals([await usedBytes(), sum(({ flushedKeys }) => flushedKeys)], [before, 30]);
  });

  Deno.test(`a flush makes room under maxmemory at once, and nothing is evicted for its keys: ${msn} slots`, async () => {
    const { call, client, run, stage, withoutSweeps } = await flushing(msn);
    await run(client.admin.setMaxmemory({ bytes: 1500, policy: "noeviction" }));
    await stage.pass(2000);
    assertMatch(await call("set a 1"), /^OOM/);
    using _ = withoutSweeps();
    assertEquals([await call("flushall"), await call("set a 1")], ["OK", "OK"]);
    await run(client.admin.setMaxmemory({ bytes: 1500, policy: "allkeys-lru" }));
    await stage.pass(2000);
    assertEquals(await call("get a"), "1");
  });
}

Deno.test("a key that is renamed during a flush is gone", async () => {
  const { call, connect, run, stage, swept } = await flushing(13);
  for (let delayMs = 0; delayMs < 30; delayMs += 3) {
    await call("set k0 1");
    const flush = connect().send("flushdb");
    await stage.pass(delayMs);
    const renamer = connect();
    await run(
      Promise.all([flush, ...keysOf("", 6).map((i) => renamer.send(`rename k${i} k${Number(i) + 1}`))]),
    );
    assertEquals(await call("dbsize"), "0");
  }
  await swept();
});

Deno.test("a small flush of a single slot is one record, and a full node takes it", async () => {
  const { call, client, run, stage, sum } = await flushing(1, { largeRows: 16_384 });
  await call("flushall; set a 1");
  await run(client.admin.setMaxmemory({ bytes: 1, policy: "noeviction" }));
  await stage.pass(2000);
  const before = sum(({ committedLsn }) => committedLsn);
  assertEquals([await call("flushall"), await call("dbsize")], ["OK", "0"]);
  assertEquals(sum(({ committedLsn }) => committedLsn), before + 1);
});

Deno.test("a scan under a lock passes flushed rows without a round trip for each few", async () => {
  const { call, fill, withoutSweeps } = await flushing(13, { largeRows: 16_384 });
  await fill(keysOf("many", 3000));
  using _paused = withoutSweeps();
  await call(`flushdb; mset ${keysOf("new", 30).join(" 1 ")} 1`);
  let queries = 0;
  using _counted = observe(Queries.prototype, "ask", () => queries++);
  assertMatch(await call("scan 0 count 2; exists new0"), /new/);
  assert(queries < 13, `${queries} queries`);
});

Deno.test("a sweep ends although the row of a flushed collection is lost", async () => {
  const { call, stage, sum } = await flushing(1);
  await call(`hset lost ${MEMBERS}; hexpire lost 1000 fields 1 f0`);
  using _ = intercept(FlushedRows.prototype, "read", () => {
    throw new LostValue("damaged", "a value is corrupt");
  });
  await call("flushdb");
  await stage.pass(2000);
  assertEquals(sum((view) => Number(view.hasFloors) + view.rowsIn(Space.Timers)), 0);
});

Deno.test("backups find their cuts among flushes without a pause, and have all or none of each", async () => {
  const { connect, client, run, call } = await flushing(13, { largeRows: 16_384 });
  const keys = keysOf("old", 30);
  let isRunning = true;
  const flusher = connect();
  const flushes = (async () => {
    while (isRunning) {
      await flusher.send("flushdb");
      await flusher.send(`mset ${keys.join(" 1 ")} 1`);
    }
  })();
  for (let i = 0; i < 5; i++) {
    const saved = new Map<string, number>();
    await run(client.snapshot({
      ...DISCARDING,
      clear: (slot) => saved.forEach((of, key) => of === slot && saved.delete(key)),
      put: (slot, { space, key }) => void (space === 0 && saved.set(textOf(key), slot)),
      delete: (_, space, key) => void (space === 0 && saved.delete(textOf(key))),
    }));
    assert(saved.size === 0 || saved.size === keys.length, `${saved.size} keys`);
  }
  isRunning = false;
  await run(flushes);
  assertEquals(await call("dbsize"), "30");
});

for (const msn of [1, 13]) {
  Deno.test(`a flush that a front end sends starts no thread: ${msn} slots`, async () => {
    const { call } = await flushing(msn, { largeRows: 64 });
    const briefs: unknown[] = [];
    using _ = observe(WorkerPool.prototype, "take", (_pool, _args, worker) => {
      if (worker !== undefined) observe(worker, "run", (_worker, [unit]) => briefs.push(unit.mayBeBrief));
    });
    assertEquals([await call("flushall"), briefs], ["OK", [true]]);
  });
}
