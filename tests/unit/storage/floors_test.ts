/** Floors hide rows from all reads; and what a slot knows of the changes of absent keys. */

import { assert, assertEquals } from "@std/assert";
import { raisedFloor, removedFloor } from "../../../core/keyspace/floors.ts";
import { type Effect, RowType } from "../../../core/keyspace/rows.ts";
import { layoutOfShards } from "../../../core/platform/limits.ts";
import type { Engine } from "../../../core/storage/engine.ts";
import { Deletes, newWatchedKeys } from "../../../core/storage/entries/deletes.ts";
import { FrozenSlot } from "../../../core/storage/entries/frozen_slot.ts";
import { Outcome } from "../../../core/storage/log/record.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { textOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { commitAll, copySlot, DIRECTORY, effect, listed, many, openOn, recordFor, written } from "./world.ts";

const SLOT = 1;
const newDisk = () => new SimDisk(new TestClock(), seeded(3));

/** Commits one record, and returns it. */
async function log(engine: Engine, effects: Effect[], outcome = 0) {
  const record = recordFor(engine, SLOT, { ...many(...effects), outcome });
  await written(engine, () => engine.append(record));
  return record;
}

const sweep = (engine: Engine, ...keys: string[]) =>
  log(engine, keys.map((key) => effect(key)), Outcome.Swept);

/** Checks each way to see database 0. All its keys have a TTL. */
function assertKeys(engine: Engine, keys: string[], flushed: number): void {
  const view = engine.slot(SLOT);
  assertEquals(listed(engine, SLOT).map(({ key }) => key), keys);
  assertEquals([...engine.scans.rowKeys(SLOT, 0)].sort(), keys);
  assertEquals(engine.scans.scanRows(SLOT, 0, 0, 100).rows.map(({ key }) => key).sort(), keys);
  assertEquals(engine.scans.expiredKeys(0, 100, Infinity).keys.map(({ key }) => key).sort(), keys);
  const counts = [engine.rowCount(SLOT, 0), engine.sorted.countKeys(SLOT, "", ""), view.expiringIn(0)];
  assertEquals([...counts, view.keys - view.rowsIn(1)], Array(4).fill(keys.length));
  assertEquals(view.flushedIn(0), flushed);
}

/** It has flushed a, b and c, and then stored b and d. Database 1 has a key. */
async function flushedEngine(disk = newDisk()) {
  const engine = await openOn(disk);
  await log(engine, [effect("a", "1#A", 9), effect("b", "B", 9), effect("c", "C", 9), effect("1#a", "A")]);
  assertKeys(engine, ["a", "b", "c"], 0);
  await log(engine, [raisedFloor(0)]);
  assertKeys(engine, [], 3);
  await log(engine, [effect("b", "new", 9), effect("d", "new", 9)]);
  return engine;
}

Deno.test("a floor hides the older rows of its database from all reads, until they are swept", async () => {
  const engine = await flushedEngine();
  assertKeys(engine, ["b", "d"], 2);
  assertEquals([engine.read(SLOT, "a"), engine.readRow(SLOT, 0, "a")], [undefined, undefined]);
  assertEquals([engine.readUncached(SLOT, "a"), engine.rowInfo(SLOT, 0, "a")], [undefined, undefined]);
  assertEquals([engine.versionOf(SLOT, "a"), engine.expiresAtMsOf(SLOT, "a")], [0, 0]);
  assertEquals(
    [engine.typeOf(SLOT, "a"), engine.flushed.typeOf(SLOT, 0, "a")],
    [RowType.String, RowType.Hash],
  );
  assertEquals(engine.versionOf(SLOT, "b"), 3);
  assertEquals(engine.rowInfo(SLOT, 1, "a")?.version, 1);
  assertEquals(engine.flushed.scan(SLOT, 0, 0, 100).keys.sort(), ["a", "c"]);
  using frozen = new FrozenSlot(engine.recovered.entries, engine.recovered.slots[SLOT]!);
  assertEquals(Array.from(frozen, ({ key }) => textOf(key)).sort(), ["b", "d"]);
  await log(engine, [effect("a"), effect("c"), removedFloor(0)], Outcome.Swept);
  assertKeys(engine, ["b", "d"], 0);
  assert(!engine.slot(SLOT).hasFloors);
});

Deno.test("a floor outlasts a crash, a checkpoint and a snapshot, and a quarantine omits its rows", async () => {
  const disk = newDisk();
  await flushedEngine(disk);
  const afterCrash = disk.kill();
  const replayed = await openOn(afterCrash);
  commitAll(replayed);
  assertKeys(replayed, ["b", "d"], 2);
  await replayed.close();
  const loaded = await openOn(afterCrash);
  assertKeys(loaded, ["b", "d"], 2);
  const follower = await flushedEngine();
  await log(follower, [raisedFloor(0)]);
  await copySlot(loaded, follower, SLOT);
  assertKeys(follower, ["b", "d"], 2);
  await loaded.rescue.quarantine(SLOT);
  const file = afterCrash.paths().find((path) => path.startsWith(`${DIRECTORY}/aside/`))!;
  assertEquals(textOf(afterCrash.content(file)).match(/(?<="key":")\w/g)?.sort(), ["b", "d"]);
});

Deno.test("a floor that is replayed over a fuzzy snapshot spares the newer rows", async () => {
  const owner = await openOn(newDisk());
  const follower = await openOn(newDisk());
  await log(owner, [effect("a", "A", 9), effect("b", "B", 9), effect("c", "C", 9)]);
  const snapshot = owner.outgoingSnapshot(SLOT, 0);
  const records = [
    await log(owner, [effect("c", "C2", 9)]),
    await log(owner, [raisedFloor(0)]),
    await log(owner, [effect("b", "new", 9)]),
  ];
  const incoming = follower.incomingSnapshot(SLOT, 0);
  for (const record of snapshot.records) incoming.add(record.slice());
  await incoming.install(snapshot);
  for (const record of records) {
    await written(follower, () => follower.append(record));
    if (record === records[1]) assertKeys(follower, ["b"], 2);
  }
  assertKeys(follower, ["b"], 2);
});

Deno.test("a flush changes its keys once, and leaves a watched absent key unchanged", async () => {
  const engine = await openOn(newDisk());
  const changed = (...keys: string[]) => keys.map((key) => engine.changedLsn(SLOT, 0, key));
  for (const key of ["absent", "created"]) engine.watch(SLOT, 0, key);
  await log(engine, [effect("created", "x"), effect("early", "x"), effect("late", "x")]);
  await log(engine, [raisedFloor(0)]);
  engine.watch(SLOT, 0, "late");
  assertEquals(changed("absent", "created", "early", "late"), [0, 2, 2, 2]);
  await sweep(engine, "created", "early");
  assertEquals(changed("absent", "created", "early", "late"), [0, 2, 2, 2]);
  await log(engine, [raisedFloor(0)]);
  assertEquals(changed("absent", "created", "late"), [0, 2, 2]);
  await sweep(engine, "late");
  assertEquals(changed("late"), [2]);
});

Deno.test("only its own delete changes a watched key, unless it has left the table", () => {
  const watched = newWatchedKeys(undefined);
  const deletes = new Deletes(layoutOfShards(1), watched);
  const lastLsn = () => deletes.lastLsn(0, "a", 7);
  deletes.watch(0, "a", 1);
  deletes.note(0, "same hash", 7, 2);
  deletes.note(1, "a", 7, 3);
  assertEquals(lastLsn(), 1);
  deletes.note(0, "a", 7, 4);
  deletes.note(0, "same hash", 7, 5);
  assertEquals(lastLsn(), 4);
  for (let i = 0; i < 1000; i++) deletes.watch(0, String(i).padEnd(60_000), 5);
  assert(watched.count < 1000);
  assertEquals(lastLsn(), 5);
  deletes.watch(0, "a", 5);
  deletes.forget(9);
  assertEquals(lastLsn(), 9);
});
