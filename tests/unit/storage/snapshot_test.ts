import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { type Engine, type LogRecord, RecordKind } from "../../../core/storage/engine.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { DATA_HEAD_BYTES, PUT } from "../../../core/storage/entries/data_record.ts";
import type { IncomingSnapshot } from "../../../core/storage/snapshot.ts";
import { fetched, part, type Sent } from "./script.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { commitAll, listed, openOn, put, recordFor, remove, written } from "./world.ts";

const newDisk = () => new SimDisk(new TestClock(), seeded(9));

function append(engine: Engine, slot: number, ...all: Partial<LogRecord>[]): void {
  for (const fields of all) engine.append(recordFor(engine, slot, fields));
}

const synced = (engine: Engine) => new Promise<void>((resolve) => engine.whenSynced(resolve));

/** The slot's entries as `key version value`, in order. */
const entriesOf = (engine: Engine, slot: number) =>
  listed(engine, slot).map(({ key, value, version }) => `${key} ${version} ${textOf(value)}`).sort();

/** The files that are left of unfinished snapshots. */
const incoming = (disk: SimDisk) => disk.paths().filter((path) => path.includes("/incoming/"));

const NEW: Sent = { lsn: 20, epoch: 3, since: 0, entries: [["a", 7, "A"], ["b", 19, "B"]] };

Deno.test("snapshot: replaces the replica once it is complete and durable, and the log continues after it", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  await written(engine, () => put(engine, 1, "old", "1"));
  put(engine, 1, "old", "not committed");
  const taken = fetched(engine, 1, NEW);
  const reads = [() => engine.read(1, "a"), () => listed(engine, 1), () => engine.digestAt(1)];
  for (const use of [...reads, () => put(engine, 1, "b", "2")]) {
    assertEquals(assertThrows(use, KvError).code, "unavailable");
  }
  assertEquals((await assertRejects(() => fetched(engine, 1, NEW), KvError)).code, "unavailable");
  await taken;
  const { committedLsn, committedEpoch, durableLsn, lastLsn, busy } = engine.slot(1);
  assertEquals([committedLsn, committedEpoch, durableLsn, lastLsn, busy], [20, 3, 20, 20, undefined]);
  assertEquals([entriesOf(engine, 1), incoming(disk)], [["a 7 A", "b 19 B"], []]);
  await written(engine, () => append(engine, 1, { key: "c", value: bytesOf("C"), epoch: 4 }));
  const again = await openOn(disk.kill());
  commitAll(again);
  assertEquals(entriesOf(again, 1), ["a 7 A", "b 19 B", "c 21 C"]);
  assertEquals(again.digestAt(1), engine.digestAt(1));
  await again.close();
});

Deno.test("snapshot: leaves the replica unchanged while it is incomplete or abandoned", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  await written(engine, () => ["keep", "change"].forEach((key) => put(engine, 1, key, "1")));
  const broken = part(1, PUT, "change", 8, bytesOf("2"));
  for (const given of [engine.incomingSnapshot(1, 0), engine.incomingSnapshot(1, 1)]) {
    given.add(broken.slice());
    assertEquals([incoming(disk).length, entriesOf(engine, 1)], [1, ["change 2 1", "keep 1 1"]]);
    given.discard();
    assertEquals(incoming(disk), []);
  }
  broken[34]! ^= 1;
  const error = assertThrows(() => engine.incomingSnapshot(1, 0).add(broken), KvError);
  assertEquals(error.code, "invalid");
  engine.incomingSnapshot(1, 0).add(part(1, PUT, "change", 8, bytesOf("2")));
  const killed = disk.kill();
  const again = await openOn(killed);
  commitAll(again);
  assertEquals([incoming(killed), entriesOf(again, 1)], [[], ["change 2 1", "keep 1 1"]]);
  await again.close();
});

Deno.test("snapshot: a part that becomes corrupt in the spool file marks the slot as corrupt", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  const snapshot = engine.incomingSnapshot(1, 0);
  snapshot.add(part(1, PUT, "key", 8, bytesOf("value")));
  disk.flip(incoming(disk)[0]!, 40, 0);
  await snapshot.install({ lsn: 8, epoch: 1, newestLsn: 8 });
  assertEquals(engine.slot(1).damage?.reason, "a part of a snapshot is broken");
  await engine.close();
});

Deno.test("snapshot: has every entry of its slot, and none of another", async () => {
  const engine = await openOn(newDisk());
  const keys = [..."abcdefghijkl"];
  await written(engine, () => keys.forEach((key) => put(engine, 1, key, key)));
  await written(engine, () => put(engine, 2, "z", "z"));
  const { records } = engine.outgoingSnapshot(1, 0);
  const entries = records.map((record) => record.slice()).filter((record) => record[8] === PUT);
  const sent = [...entries.map((record) => textOf(record.subarray(DATA_HEAD_BYTES)))];
  assertEquals(sent.sort(), keys.map((key) => key + key));
  await engine.close();
});

Deno.test("snapshot: omits keys deleted meanwhile, even if another slot has reused their row", async () => {
  const engine = await openOn(newDisk());
  await written(engine, () => ["a", "b", "c"].forEach((key) => put(engine, 1, key, key)));
  const { records } = engine.outgoingSnapshot(1, 0);
  await written(engine, () => ["a", "b"].forEach((key) => remove(engine, 1, key)));
  await written(engine, () => put(engine, 2, "d", "d"));
  const entries = records.map((record) => record.slice()).filter((record) => record[8] === PUT);
  assertEquals([...entries.map((record) => textOf(record.subarray(DATA_HEAD_BYTES)))], ["cc"]);
  await engine.close();
});

Deno.test("snapshot: an incremental one keeps unchanged entries, and a missing one is corruption", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  const told: [number, string][] = [];
  engine.onDamage((slot, { reason }) => told.push([slot, reason]));
  await written(engine, () => ["keep", "change", "drop"].forEach((key) => put(engine, 1, key, "1")));
  const entries = [["keep", 1], ["change", 7, "2"]] as const;
  await fetched(engine, 1, { lsn: 9, epoch: 1, since: 3, entries });
  assertEquals(entriesOf(engine, 1), ["change 7 2", "keep 1 1"]);
  await fetched(engine, 1, { lsn: 12, epoch: 1, since: 9, entries: [["keep", 2], ["change", 7]] });
  assertEquals(told, [[1, "the copy has version 1 of a key instead of version 2"]]);
  assertEquals(assertThrows(() => put(engine, 1, "a", "1"), KvError).code, "damaged");
  await fetched(engine, 1, { lsn: 12, epoch: 1, since: 0, entries: [["change", 5, "5"]] });
  assertEquals([engine.slot(1).damage, entriesOf(engine, 1)], [undefined, ["change 5 5"]]);
  const again = await openOn(disk.kill());
  assertEquals(entriesOf(again, 1), ["change 5 5"]);
  await again.close();
});

Deno.test("snapshot: a full disk refuses its parts, and the installation waits for space for a checkpoint", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  await written(engine, () => put(engine, 1, "a", "1"));
  const given = engine.incomingSnapshot(1, 0);
  given.add(part(1, PUT, "b", 5, bytesOf("x")));
  disk.faults.capacityBytes = disk.usedBytes();
  const error = assertThrows(() => given.add(part(1, PUT, "c", 6, bytesOf("y"))), KvError);
  assertEquals([error.code, engine.failure, entriesOf(engine, 1)], ["disk-full", undefined, ["a 1 1"]]);
  const taken = given.install({ lsn: 9, epoch: 1, newestLsn: 9 });
  for (let turn = 0; turn < 1000; turn++) await Promise.resolve();
  assertEquals([engine.slot(1).busy, engine.failure], ["a newer copy takes its place", undefined]);
  const killed = disk.copy().kill();
  disk.faults.capacityBytes = killed.faults.capacityBytes = Infinity;
  const before = await openOn(killed);
  commitAll(before);
  assertEquals(entriesOf(before, 1), ["a 1 1"]);
  (disk.clock as TestClock).advance(3000);
  await taken;
  assertEquals([engine.slot(1).busy, entriesOf(engine, 1)], [undefined, ["b 5 x"]]);
  const again = await openOn(disk.kill());
  assertEquals(entriesOf(again, 1), ["b 5 x"]);
  await again.close();
});

Deno.test("drop: leaves no trace of the slot in memory, in the files, or after a restart", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  const client = { clientId: "client-id-a-----", sequence: 1, lowestUnfinished: 1, outcome: 1 };
  await written(engine, () => {
    append(engine, 1, { key: "a", value: bytesOf("x".repeat(9000)), ...client });
    put(engine, 2, "a", "stays");
  });
  await engine.checkpoint();
  put(engine, 1, "tail", "never committed");
  await engine.drop(1);
  const nothing = (of: Engine) => {
    const { lastLsn, lastEpoch, committedLsn, durableLsn, writtenLsn, keys, bytes, digest } = of.slot(1);
    assertEquals([lastLsn, lastEpoch, committedLsn, durableLsn, writtenLsn], [0, 0, 0, 0, 0]);
    assertEquals([keys, bytes, digest, of.sessions(1).size, of.slot(1).tail.length], [0, 0, 0, 0, 0]);
    assertEquals([of.slot(1).busy, entriesOf(of, 2)], [undefined, ["a 1 stays"]]);
  };
  nothing(engine);
  await engine.compacted();
  const bytes = disk.paths().filter((path) => path.includes("/files/")).map((path) =>
    disk.content(path).length
  );
  assert(Math.max(...bytes) < 9000, `files of ${bytes}`);
  const killed = disk.kill();
  const again = await openOn(killed);
  nothing(again);
  await written(again, () => put(again, 1, "b", "new"));
  assertEquals(entriesOf(again, 1), ["b 1 new"]);
  await again.close();
  const last = await openOn(killed, { compactBytesMin: 1 << 20 });
  assertEquals(entriesOf(last, 1), ["b 1 new"]);
  await Promise.all([1, 2].map((slot) => last.drop(slot)));
  await last.compacted();
  assertEquals(killed.paths().filter((path) => path.includes("/files/")), [], "of whatever size");
  await last.close();
});

Deno.test("drop: clears corruption, and waits for space for a checkpoint", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  await written(engine, () => put(engine, 1, "a", "1"));
  engine.distrust(1, "as a test wants");
  disk.faults.capacityBytes = 0;
  const dropped = engine.drop(1);
  for (let turn = 0; turn < 1000; turn++) await Promise.resolve();
  const killed = disk.copy().kill();
  disk.faults.capacityBytes = killed.faults.capacityBytes = Infinity;
  assertEquals((await openOn(killed)).slot(1).lastLsn, 1);
  await engine.checkpoint();
  await dropped;
  const { damage, busy, lastLsn } = engine.slot(1);
  assertEquals([damage, busy, lastLsn, entriesOf(engine, 1)], [undefined, undefined, 0, []]);
  await engine.close();
});

Deno.test("snapshot: a corrupt file is rewritten once no slot is corrupt", async () => {
  const disk = newDisk();
  const engine = await openOn(disk, { cacheBytesMax: 0 });
  await written(engine, () => {
    put(engine, 1, "a", "x".repeat(9000));
    put(engine, 2, "a", "y");
  });
  await engine.checkpoint();
  const files = () => disk.paths().filter((each) => each.includes("/files/"));
  const [path] = files();
  disk.flip(path!, 100, 0);
  assertThrows(() => engine.read(1, "a"), KvError, path!);
  await engine.checkpoint();
  await engine.compacted();
  assertEquals(files(), [path]);
  await fetched(engine, 1, { lsn: 1, epoch: 1, since: 0, entries: [["a", 1, "new"]] });
  await engine.compacted();
  assert(!files().includes(path!));
  assertEquals([...entriesOf(engine, 1), ...entriesOf(engine, 2)], ["a 1 new", "a 1 y"]);
  await engine.close();
});

Deno.test("engine: reports when all records are synced, and the age of the oldest unsynced one", async () => {
  const disk = newDisk();
  const clock = disk.clock as TestClock;
  const engine = await openOn(disk, { syncNowBytesMax: 0 });
  const told: string[] = [];
  engine.whenSynced(() => told.push("nothing to wait for"));
  assertEquals([told.length, engine.oldestUnsyncedMs()], [1, 0]);
  put(engine, 1, "a", "1");
  engine.whenSynced(() => told.push(`a ${engine.slot(1).durableLsn}`));
  await Promise.resolve();
  put(engine, 1, "b", "2");
  engine.whenSynced(() => told.push(`b ${engine.slot(1).durableLsn}`));
  clock.advance(7);
  assert(engine.oldestUnsyncedMs() >= 7);
  engine.onDurable(() => told.push("listener"));
  await synced(engine);
  assertEquals(told.slice(1), ["listener", "a 1", "listener", "b 2"]);
  assertEquals(engine.oldestUnsyncedMs(), 0);
  await engine.close();
});

Deno.test("engine: a truncation and new records at its LSNs, in one group and across several", async () => {
  const disk = newDisk();
  const engine = await openOn(disk, { syncNowBytesMax: 0 });
  const told: [string, number, number][] = [];
  const tell = (what: string) =>
    engine.whenSynced(() => told.push([what, engine.slot(1).durableLsn, engine.slot(1).lastEpoch]));
  const key = "k";
  append(engine, 1, { key, epoch: 1 }, { key, epoch: 1 }, { key, epoch: 1 });
  tell("first");
  await Promise.resolve(); // its sync is in progress
  append(engine, 1, { kind: RecordKind.Truncate, lsn: 1, epoch: 1 }, { key, epoch: 2 });
  tell("second");
  await synced(engine);
  append(engine, 1, { key, epoch: 2 }, { kind: RecordKind.Truncate, lsn: 2, epoch: 2 }, { key, epoch: 3 });
  tell("third");
  await synced(engine);
  assertEquals(told, [["first", 1, 2], ["second", 2, 2], ["third", 3, 3]]);
  const again = await openOn(disk.kill());
  const { tail, durableLsn } = again.slot(1);
  assertEquals([tail.map(({ lsn, epoch }) => [lsn, epoch]), durableLsn], [[[1, 1], [2, 2], [3, 3]], 3]);
  await again.close();
});

const newRescueDisk = () => new SimDisk(new TestClock(), seeded(13));
const SLOT = 3;

const contentOf = (engine: Engine) =>
  listed(engine, SLOT).map(({ key, value, version }) => [key, textOf(value), version]).sort();

/** A replica with two committed entries, followed by an uncommitted put and delete. */
async function withTail(disk: SimDisk): Promise<Engine> {
  const engine = await openOn(disk);
  await written(engine, () => {
    put(engine, SLOT, "a", "1");
    put(engine, SLOT, "b", "1");
  });
  put(engine, SLOT, "a", "2");
  engine.append(recordFor(engine, SLOT, { kind: RecordKind.Delete, key: "b" }));
  await new Promise<void>((resolve) => engine.whenSynced(resolve));
  return engine;
}

Deno.test("salvage: commits the tail of an intact replica, and starts the lineage at its epoch's base LSN", async () => {
  const disk = newRescueDisk();
  let engine = await withTail(disk);
  assertEquals([engine.slot(SLOT).committedLsn, engine.slot(SLOT).lastLsn], [2, 4]);
  const salvaged = engine.rescue.salvage(SLOT, 7);
  const late = assertThrows(() => put(engine, SLOT, "c", "late"), KvError);
  assertEquals(late.code, "unavailable");
  assertEquals(await salvaged, { kept: 1, lost: [], damaged: [] });
  const base = 7 * 10 ** 9;
  for (const isRestarted of [false, true]) {
    if (isRestarted) engine = await openOn(disk.kill());
    const { committedLsn, committedEpoch, lastEpoch, tail } = engine.slot(SLOT);
    assertEquals([committedLsn, committedEpoch, lastEpoch, tail.length], [base, 7, 7, 0]);
    assertEquals(contentOf(engine), [["a", "2", 3]]);
  }
  await written(engine, () => put(engine, SLOT, "c", "3"));
  assertEquals(engine.versionOf(SLOT, "c"), base + 1);
  await engine.close();
});

Deno.test("salvage: a crash at any point leaves the salvaged replica, or one that can be salvaged again", async () => {
  const disk = newRescueDisk();
  const engine = await withTail(disk);
  await engine.close();
  for (let changes = 0; changes < 12; changes++) {
    const copy = disk.copy();
    const again = await openOn(copy);
    copy.faults.changesLeft = changes;
    await again.rescue.salvage(SLOT, 7).catch(() => {});
    const last = await openOn(copy.crash());

    if (last.slot(SLOT).committedEpoch < 7) await last.rescue.salvage(SLOT, 7);
    assertEquals(contentOf(last), [["a", "2", 3]], `after ${changes} changes`);
    await last.close();
  }
});

Deno.test("salvage: a kept entry that becomes corrupt before the checkpoint is detected after a crash", async () => {
  const disk = newRescueDisk();
  const engine = await openOn(disk);
  await written(engine, () => put(engine, SLOT, "a", "1".repeat(5000)));
  await engine.checkpoint();
  assertEquals(await engine.rescue.salvage(SLOT, 7), { kept: 1, lost: [], damaged: [] });
  const path = disk.paths().find((each) => each.includes("/files/"))!;
  for (const offset of [5, 20, 3000]) {
    let crashed = disk.copy().kill();
    crashed.flip(path, offset, 1);
    for (let starts = 0; starts < 2; starts++, crashed = crashed.kill()) {
      const again = await openOn(crashed);
      assert(
        again.slot(SLOT).damage !== undefined,
        `byte ${offset}: the entry is gone, and no corruption is reported`,
      );
    }
  }
  await engine.close();
});

Deno.test("salvage: a slot without data starts empty", async () => {
  const engine = await openOn(newRescueDisk());
  assertEquals(await engine.rescue.salvage(SLOT, 2), { kept: 0, lost: [], damaged: [] });
  assertEquals([engine.slot(SLOT).committedLsn, engine.slot(SLOT).lastEpoch], [2 * 10 ** 9, 2]);
  await engine.close();
});

Deno.test("quarantine: the file lists committed, uncommitted and unreadable entries", async () => {
  const disk = newRescueDisk();
  const engine = await withTail(disk);
  put(engine, 5, "another slot", "x");
  assertEquals(engine.rescue.isQuarantined(SLOT), false);
  await engine.rescue.quarantine(SLOT);
  assertEquals(engine.rescue.isQuarantined(SLOT), true);
  const path = disk.paths().find((each) => each.includes("/aside/"))!;
  assert(path.endsWith("/aside/slot-3-epoch-1-lsn-4.jsonl"), path);
  const lines = new TextDecoder().decode(disk.content(path)).trim().split("\n").map((line) =>
    JSON.parse(line)
  );
  assertEquals(lines, [
    { key: "a", value: "1", version: 1 },
    { key: "b", value: "1", version: 2 },
    { key: "a", value: "2", version: 3, committed: false },
    { key: "b", deleted: true, version: 4, committed: false },
  ]);
  commitAll(engine);
  await written(engine, () => remove(engine, SLOT, "a"));
  assertEquals(engine.rescue.isQuarantined(SLOT), false, "of the copy as it is now");
  await engine.close();
});

Deno.test("quarantine: entries and uncommitted puts keep their expiry, by the wall clock", async () => {
  const disk = newRescueDisk();
  const engine = await openOn(disk);
  const putUntil = (key: string, expiresAtMs: number) =>
    append(engine, SLOT, { kind: RecordKind.Put, key, expiresAtMs });
  await written(engine, () => putUntil("a", 5000));
  putUntil("b", 6000);
  await engine.rescue.quarantine(SLOT, (slotMs) => slotMs + 100);
  const text = new TextDecoder().decode(disk.content(disk.paths().find((each) => each.includes("/aside/"))!));
  assertEquals(text.match(/(?<="expiresMs":)\d+/g), ["5100", "6100"]);
  await engine.close();
});

Deno.test("quarantine: a full disk leaves no file that looks complete", async () => {
  const disk = newRescueDisk();
  const engine = await withTail(disk);
  disk.faults.capacityBytes = 0;
  await assertRejects(() => engine.rescue.quarantine(SLOT));
  assertEquals(engine.rescue.isQuarantined(SLOT), false);
  disk.faults.capacityBytes = Infinity;
  (disk.clock as TestClock).advance(200);
  await engine.rescue.quarantine(SLOT);
  assertEquals(engine.rescue.isQuarantined(SLOT), true);
  await engine.close();
});

const SMALL = { reserveBytes: 20_000, segmentBytes: 20_000, compactBytesMin: 1 << 20 };
const PIECE = bytesOf("x".repeat(1000));

/** Adds parts until the disk has no space for more; returns how many it took. */
function filledUp(given: IncomingSnapshot): number {
  for (let count = 0;; count++) {
    try {
      given.add(part(1, PUT, `k${count}`, 5, PIECE));
    } catch (error) {
      assertEquals((error as KvError).code, "disk-full");
      return count;
    }
  }
}

Deno.test("snapshot: parts are refused unless both they and the new replica fit on the disk", async () => {
  const disk = newDisk();
  const engine = await openOn(disk, SMALL);
  await written(engine, () => put(engine, 1, "a", "1"));
  disk.faults.capacityBytes = disk.usedBytes() + SMALL.reserveBytes + (8 << 20);
  const given = engine.incomingSnapshot(1, 0);
  const count = filledUp(given);
  assert(count > 3000 && count * 1000 < 4.1 * 2 ** 20, `${count} parts`);
  await given.install({ lsn: 9, epoch: 1, newestLsn: 9 });
  assertEquals([engine.slot(1).keys, engine.slot(1).busy, incoming(disk)], [count, undefined, []]);
  disk.faults.capacityBytes = disk.usedBytes() + SMALL.reserveBytes + 10_000;
  (disk.clock as TestClock).advance(200);
  await written(engine, () => put(engine, 2, "nothing is kept free for it any more", "1"));
  await engine.close();
});

Deno.test("snapshot: if the disk fills meanwhile, deleting the spool file frees space for the checkpoint, also at startup", async () => {
  const disk = newDisk();
  const engine = await openOn(disk, SMALL);
  await written(engine, () => put(engine, 1, "a", "1"));
  const given = engine.incomingSnapshot(1, 0);
  for (let i = 0; i < 100; i++) given.add(part(1, PUT, `k${i}`, 5, PIECE));
  disk.faults.capacityBytes = disk.usedBytes();
  const killed = disk.copy().kill();
  const again = await openOn(killed, SMALL);
  commitAll(again);
  assertEquals([entriesOf(again, 1), incoming(killed)], [["a 1 1"], []]);
  disk.faults.capacityBytes += 5000; // what the log and the manifest need
  const taken = given.install({ lsn: 9, epoch: 1, newestLsn: 9 });
  for (let tries = 0; engine.slot(1).busy !== undefined; tries++) {
    assert(tries < 10, "the slot stays busy");
    for (let turn = 0; turn < 1000; turn++) await Promise.resolve();
    (disk.clock as TestClock).advance(2000);
  }
  await taken;
  assertEquals(engine.slot(1).keys, 100);
  await engine.close();
});
