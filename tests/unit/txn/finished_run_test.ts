/** Large units whose sliced run has finished, and is staged without a worker. */

import { assert, assertEquals } from "@std/assert";
import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";
import { SlicedRun } from "../../../core/txn/execution/sliced_run.ts";
import { FinishedRun } from "../../../core/txn/staged/finished_run.ts";
import { Queries } from "../../../core/txn/staged/queries.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { NARROW_PIECE_BYTES } from "../keyspace/memory.ts";
import { world } from "../router/world.ts";
import { intercept, observe } from "./spies.ts";

const KEYS = Array.from({ length: 36 }, (_, i) => `key${i}`);
/** With `largeRows: 32` it is large by its 36 rows, which make 9 parts. */
const INCREMENT = KEYS.map((key) => `INCR ${key}`).join("; ");
const READ = `MGET ${KEYS.join(" ")}`;
const all = (value: number | string, separator = " ") => KEYS.map(() => value).join(separator);

async function finishedWorld(config: Parameters<typeof world>[0] = {}) {
  const base = await world({ msn: 1, largeRows: 32, ...config });
  const counts = { workers: 0, staged: 0 };
  const spies = new DisposableStack();
  spies.use(observe(WorkerPool.prototype, "take", () => counts.workers++));
  spies.use(observe(FinishedRun.prototype, "take", () => counts.staged++));
  const keysIn = (space: number, key = "") => {
    const { storage } = base.stage.ownerOf(key).program as DataNode;
    return [...storage.scans.rowKeys(base.stage.cluster.slotOf(key), space)];
  };
  return { ...base, counts, keysIn, [Symbol.dispose]: () => spies.dispose() };
}

Deno.test("finished run: a bulk change that outgrows a record is staged without a worker", async () => {
  for (const msn of [1, 13]) {
    using w = await finishedWorld({ msn, largeRows: 16_384 });
    const members = Array.from({ length: 9000 }, (_, n) => `${n}`.padEnd(450, "."));
    for (let from = 0; from < members.length; from += 300) {
      await w.call(`SADD set ${members.slice(from, from + 300).join(" ")}`);
    }
    assertEquals(w.counts, { workers: 0, staged: 0 });
    const more = members.map((member) => `+${member}`);
    assertEquals(await w.call(`SADD set ${more.join(" ")}`), "9000");
    assertEquals(w.counts, { workers: 0, staged: 1 });
    assertEquals(await w.call("SCARD set"), "18000");
    assertEquals(await w.call(`SMISMEMBER set ${members[0]} ${more[8999]} absent`), "1 1 0");
    await w.stage.until("no part is left", () => w.keysIn(Space.Staged, "set").length === 0);
    assertEquals(w.stage.cluster.violations, []);
  }
});

Deno.test("finished run: a change that would outgrow a run goes to a worker before it is made", async () => {
  using w = await finishedWorld({ largeRows: 4096, pieceBytes: NARROW_PIECE_BYTES });
  let writtenRows = 0;
  using _ = observe(FinishedRun, "of", (_, [, run]) => writtenRows += run.rows.overlay.size);
  const pairs = Array.from({ length: 9000 }, (_, n) => `${n} ${`${n}`.padEnd(1000, ".")}`);
  assertEquals(await w.call(`ZADD zset ${pairs.join(" ")}`), "9000");
  assertEquals([w.counts, writtenRows], [{ workers: 1, staged: 0 }, 0]);
});

Deno.test("finished run: one with keys of other slots goes to a worker", async () => {
  using w = await finishedWorld({ msn: 13 });
  await w.call(READ);
  assertEquals(await w.call(INCREMENT), all(1, "; "));
  assertEquals(w.counts.staged, 0);
});

Deno.test("finished run: it is dropped if a key changes before the grant", async () => {
  // The first element is what `key0` then holds before its increment.
  const changes = [["7", "SET key0 7"], ["0", "DEL key0"], ["0", "FLUSHDB"]] as const;
  for (const [value, change] of changes) {
    using w = await finishedWorld();
    await w.call("SET key0 100");
    // The pins would hold a younger writer back, so they are dropped, and the request for the grants is delayed.
    const release = Promise.withResolvers<void>();
    let isWaiting = false;
    using _ = intercept(Queries.prototype, "ask", async (proceed) => {
      if (!isWaiting) {
        isWaiting = true;
        await release.promise;
      }
      return await proceed();
    });
    using __ = intercept(SlicedRun.prototype, "rest", (_, sliced) => sliced.close());
    const reply = w.connect().send(INCREMENT);
    await w.stage.until("the run has finished", () => isWaiting);
    await w.call(change);
    release.resolve();
    assertEquals((await w.run(reply)).split("; ")[0], `${Number(value) + 1}`, change);
    assertEquals(w.counts.staged, 0, change);
  }
});

Deno.test("finished run: its pins hold a writer back until it has its grants", async () => {
  using w = await finishedWorld();
  const release = Promise.withResolvers<void>();
  let isWaiting = false;
  using _ = intercept(Queries.prototype, "ask", async (proceed) => {
    isWaiting = true;
    await release.promise;
    return await proceed();
  });
  const reply = w.connect().send(INCREMENT);
  await w.stage.until("the run has finished", () => isWaiting);
  const later = w.connect().send("INCR key0");
  await w.stage.pass(100);
  release.resolve();
  assertEquals([await w.run(reply), await w.run(later)], [all(1, "; "), "2"]);
  assertEquals(w.counts, { workers: 0, staged: 1 });
});

Deno.test("finished run: its messages and notifications come once, and in order", async () => {
  using w = await finishedWorld();
  const keyspaceEvents = new KeyspaceEvents();
  const listener = w.connect(w.newRouter({ keyspaceEvents }));
  await w.run(keyspaceEvents.set("E$"));
  await w.run(listener.subscribe("channel", "__keyevent@0__:incrby", "news"));
  await w.call(`PUBLISH news first; ${INCREMENT}; PUBLISH news last`);
  await w.stage.pass(500);
  assertEquals(listener.messages, [
    "news first",
    ...KEYS.map((key) => `__keyevent@0__:incrby ${key}`),
    "news last",
  ]);
  assertEquals(w.counts, { workers: 0, staged: 1 });
});

Deno.test("finished run: it takes effect once, at whichever step its owner dies", async () => {
  const steps = {
    locking: (keysIn: (space: number) => string[]) => keysIn(Space.Grants).length > 0,
    staging: (keysIn: (space: number) => string[]) => keysIn(Space.Staged).length > 0,
    committed: (keysIn: (space: number) => string[]) =>
      keysIn(Space.Staged).some((key) => !key.includes(" ")),
    delivering: (keysIn: (space: number) => string[]) => keysIn(0).length > 0,
  };
  for (const [step, isReached] of Object.entries(steps)) {
    using w = await finishedWorld();
    const reply = w.connect().send(INCREMENT);
    await w.stage.until(step, () => isReached(w.keysIn));
    w.stage.ownerOf("").kill("power");
    assertEquals(await w.run(reply), all(1, "; "), step);
    assertEquals(await w.call(READ), all(1), step);
    assert(w.counts.staged > 0, step);
    await w.stage.until("no part is left", () => w.keysIn(Space.Staged).length === 0);
    assertEquals(w.stage.cluster.violations, []);
  }
});
