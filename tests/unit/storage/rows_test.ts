/** Rows in several spaces and of several types, and the records that change many of them. */

import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { type Effect, RowType, Space } from "../../../core/keyspace/rows.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { KEY_BYTES_MAX } from "../../../core/platform/limits.ts";
import { type Engine, RecordKind } from "../../../core/storage/engine.ts";
import { effectBytes, effectsOf } from "../../../core/storage/log/effects.ts";
import { bareRecord, Outcome } from "../../../core/storage/log/record.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { settled, TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import {
  copySlot,
  effect,
  encodeEffects,
  many,
  openOn,
  put,
  recordFor,
  remove,
  rowsOf,
  written,
} from "./world.ts";

const newDisk = () => new SimDisk(new TestClock(), seeded(5));
const LARGE = { segmentBytes: 1 << 23, checkpointBytes: 1 << 24 };

/** Commits one `Many` record in slot 1. */
const commit = (engine: Engine, ...effects: Effect[]) =>
  written(engine, () => engine.append(recordFor(engine, 1, many(...effects))));

Deno.test("effects: every kind of record reports its effects on rows", () => {
  const effects = [effect("a", "1"), effect("15#\0\xff", "5#", 1e12 + 0.5), effect("21#"), {
    ...effect("b"),
    expired: true,
  }];
  const bare = bareRecord(RecordKind.EpochStart, 1, 1, 1);
  assertEquals(effectsOf({ ...bare, ...many(...effects) }), effects);
  assertEquals(many(...effects).value.length, effects.reduce((sum, each) => sum + effectBytes(each), 1));
  assertEquals(effectsOf({ ...bare, kind: RecordKind.Put, key: "a", value: bytesOf("1") }), [effects[0]!]);
  assertEquals(effectsOf({ ...bare, kind: RecordKind.Delete, key: "b", outcome: Outcome.Expired }), [
    effects[3]!,
  ]);
  assertEquals(effectsOf(bare), []);
});

Deno.test("rows: a key is another row in each space, and only the databases count as keys", async () => {
  const engine = await openOn(newDisk());
  await commit(engine, effect("k", "1#hash"), effect("3#k", "three", 70), effect("16#k", "page"));
  assertEquals(rowsOf(engine, 1), [["16#k", 1, "page"], ["3#k", 1, "three"], ["k", 1, "1#hash"]]);
  const { keys, rows, collections, bytes } = engine.slot(1);
  assertEquals({ keys, rows, collections, bytes }, { keys: 2, rows: 3, collections: 1, bytes: 16 });
  assertEquals([engine.typeOf(1, "k"), engine.typeOf(1, "absent")], [RowType.Hash, RowType.String]);
  assertEquals(engine.rowInfo(1, 3, "k"), {
    version: 1,
    type: RowType.String,
    expiresAtMs: 70,
    valueBytes: 5,
  });
  assertEquals(engine.scans.expiredKeys(0, 100, 70).keys, [{ slot: 1, space: 3, key: "k" }]);
  await written(engine, () => put(engine, 1, "k", "plain"));
  assertEquals([engine.typeOf(1, "k"), engine.slot(1).collections], [RowType.String, 0]);
  await written(engine, () => remove(engine, 1, "k"));
  assertEquals([0, 3, 4, Space.Pages].map((space) => engine.rowCount(1, space)), [0, 1, 0, 1]);
  await engine.drop(1);
  assertEquals([rowsOf(engine, 1), engine.slot(1).rows, engine.slot(1).bytes], [[], 0, 0]);
});

Deno.test("rows: replicas that differ only in a space or a type have different digests", async () => {
  const digests = new Set<number>();
  for (const each of [effect("k", "v"), effect("1#k", "v"), effect("k", "1#v")]) {
    const engine = await openOn(newDisk());
    await commit(engine, each);
    digests.add(engine.digestAt(1)!.entries);
  }
  assertEquals(digests.size, 3);
});

Deno.test("rows: the largest row survives compaction, a restart and a snapshot", async () => {
  const disk = newDisk();
  const key = "k".repeat(KEY_BYTES_MAX);
  const row = { type: RowType.Stream, value: new Uint8Array(3 << 20).fill(7), expiresAtMs: 0 };
  const check = (engine: Engine) => {
    const { type, value } = engine.readRow(1, Space.Outbox, key)!;
    assertEquals([type, value.length, value.at(-1), engine.slot(1).rows], [row.type, 3 << 20, 7, 1]);
  };
  const first = await openOn(disk, LARGE);
  for (let i = 0; i < 2; i++) await commit(first, { space: Space.Outbox, key, row, expired: false });
  await first.checkpoint();
  await first.compacted();
  assertEquals([...first.recovered.files.files()].map((file) => file.garbageBytes), [0]);
  await first.close();
  const second = await openOn(disk, LARGE);
  const other = await openOn(newDisk(), LARGE);
  check(second);
  await copySlot(second, other, 1);
  check(other);
});

Deno.test("rows: the log repairs a fuzzy incremental snapshot in every space", async () => {
  const owner = await openOn(newDisk());
  const follower = await openOn(newDisk());
  const first = [effect("kept", "2#a"), effect("5#kept", "b"), effect("5#gone", "c"), effect("16#back", "d")];
  for (const engine of [owner, follower]) await commit(engine, ...first);
  await commit(owner, effect("5#gone"), effect("gone", "e"), effect("17#late", "f"));
  const snapshot = owner.outgoingSnapshot(1, 1);
  const meanwhile = [[effect("16#back")], [effect("16#back", "g"), effect("17#late"), effect("gone", "4#h")]];
  for (const effects of meanwhile) await commit(owner, ...effects);
  const incoming = follower.incomingSnapshot(1, 1);
  for (const record of snapshot.records) incoming.add(record.slice());
  await incoming.install(snapshot);
  for (const effects of meanwhile) await commit(follower, ...effects);
  assertEquals(rowsOf(follower, 1), [
    ["16#back", 4, "g"],
    ["5#kept", 1, "b"],
    ["gone", 4, "4#h"],
    ["kept", 1, "2#a"],
  ]);
  assertEquals(follower.digestAt(1), owner.digestAt(1));
});

Deno.test("rows: changedLsn covers a key that came and went, also after a restart and at a new replica", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  await commit(engine, effect("2#k", "v"), effect("stays", "v"));
  assertEquals([engine.changedLsn(1, 2, "k"), engine.changedLsn(1, 0, "k")], [1, 0]);
  await commit(engine, effect("2#k"));
  await written(engine, () => remove(engine, 1, "never there"));
  await commit(engine, ...Array.from({ length: 2000 }, (_, i) => effect(`16#page${i}`)));
  const changed = (
    at: Engine,
  ) => [at.changedLsn(1, 2, "k"), at.changedLsn(1, 0, "never there"), at.changedLsn(1, 0, "stays")];
  assertEquals([...changed(engine), engine.changedLsn(1, 0, "k")], [2, 3, 1, 0]);
  const other = await openOn(newDisk());
  await copySlot(engine, other, 1);
  await engine.close();
  assertEquals([changed(other), changed(await openOn(disk))], [[4, 4, 1], [4, 4, 1]]);
});

Deno.test("rows: a scan finds each lasting key once, while the table grows and the replica changes", async () => {
  const random = seeded(3);
  const engines = [await openOn(newDisk(), LARGE), await openOn(newDisk(), LARGE)];
  const named = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}${i}`);
  const lasting = named("key", 500);
  for (const engine of engines) await commit(engine, ...lasting.map((key) => effect(`7#${key}`, "")));
  const found: string[] = [];
  let position = 0;
  let pages = 0;
  do {
    const engine = engines[random.below(2)]!;
    const passing = named("passing", random.below(pages * 40 + 1));
    await commit(engine, ...passing.map((key) => effect(`7#${key}`, random.below(4) === 0 ? "" : undefined)));
    const { rows, next } = engine.scans.scanRows(1, 7, position, 20);
    assert(rows.length < 30, `a page of ${rows.length}`);
    found.push(...rows.map(({ key }) => key));
    position = next;
    pages = pages + 1;
  } while (position !== 0);
  assertEquals(found.filter((key) => key.startsWith("key")).sort(), lasting.sort());
  assertEquals(engines[0]!.scans.scanRows(1, 8, 0, 20), { rows: [], next: 0 });
});

Deno.test("rows: only a record that says so may use the disk's reserve", async () => {
  const disk = newDisk();
  disk.faults.capacityBytes = 2 << 20;
  const engine = await openOn(disk, { reserveBytes: 3 << 20 });
  const append = (mayUseReserve: boolean) => {
    const value = encodeEffects([effect("k")], mayUseReserve);
    engine.append(recordFor(engine, 1, { kind: RecordKind.Many, value }));
  };
  assertEquals(assertThrows(() => append(false), KvError).code, "disk-full");
  await written(engine, () => append(true));
  assertEquals(engine.slot(1).committedLsn, 1);
});

Deno.test("rows: a quarantine file has every row, and only strings of space 0 look like keys with values", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  await commit(engine, effect("s", "v"), effect("h", "1#r"), effect("2#s", "w", 50));
  engine.append(recordFor(engine, 1, many(effect("16#p", "x"), effect("s"))));
  await engine.rescue.quarantine(1);
  const path = disk.paths().find((each) => each.includes("/aside/"));
  assertNotEquals(path, undefined);
  assertEquals(textOf(disk.content(path!)).trim().split("\n").map((line) => JSON.parse(line)), [
    { key: "s", value: "v", version: 1 },
    { key: "h", type: "hash", root: "r", version: 1 },
    { space: 2, row: "s", value: "w", expiresMs: 50, version: 1 },
    { space: 16, row: "p", value: "x", version: 2, committed: false },
    { key: "s", deleted: true, version: 2, committed: false },
  ]);
});

Deno.test("rows: a large slot is sent, replaced and dropped in steps, and the result survives a restart", async () => {
  const disk = newDisk();
  const owner = await openOn(newDisk(), LARGE);
  const follower = await openOn(disk, LARGE);
  const pages = (prefix: string) => Array.from({ length: 10_000 }, (_, i) => effect(`16#${prefix}${i}`, "v"));
  await commit(owner, ...pages("new"));
  await commit(follower, ...pages("old"));
  const { sleep } = disk.clock;
  const sizesAtPauses = new Set<number>();
  disk.clock.sleep = (ms) => {
    sizesAtPauses.add(follower.slot(1).rows);
    return sleep.call(disk.clock, ms);
  };
  const pausesHalfway = async (work: () => Promise<void>) => {
    sizesAtPauses.clear();
    await work();
    return sizesAtPauses.values().some((rows) => rows > 0 && rows < 10_000);
  };
  const send = async (since: number) => {
    const snapshot = owner.outgoingSnapshot(1, since);
    const incoming = follower.incomingSnapshot(1, since);
    incoming.add(Buffer.concat(snapshot.records.map((record) => record.slice()).toArray()));
    await incoming.install(snapshot);
    assertEquals(follower.digestAt(1), owner.digestAt(1));
  };
  assertEquals(await pausesHalfway(() => send(0)), true);
  await commit(owner, ...Array.from({ length: 5000 }, (_, i) => effect(`16#new${i}`)));
  assertEquals(await pausesHalfway(() => send(1)), true);
  assertEquals(await pausesHalfway(() => follower.drop(1)), true);
  await follower.close();
  assertEquals((await openOn(disk, LARGE)).slot(1).rows, 0);
});

Deno.test("rows: the disk shrinks when the last garbage row has gone, without a further write", async () => {
  const engine = await openOn(newDisk());
  await commit(engine, effect("16#page", "v".repeat(3000)), effect("17#garbage", "v"));
  await commit(engine, effect("16#page"), effect("17#garbage"));
  await settled();
  await engine.compacted();
  assertEquals(engine.recovered.files.files().reduce((sum, { size }) => sum + size, 0), 0);
});
