import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { lsnOfWrite } from "../../../core/ring/ring.ts";
import { type Engine, RecordKind } from "../../../core/storage/engine.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { fetched } from "./script.ts";
import { textOf } from "../fixtures/bytes.ts";
import { settled, TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import {
  commitAll,
  DIRECTORY,
  listed,
  logEnd,
  type LogLine,
  openOn,
  put,
  recordFor,
  remove,
  SETTINGS,
  written,
} from "./world.ts";

const newDisk = () => new SimDisk(new TestClock(), seeded(7));

/** The content of each slot; undefined if it is corrupt. */
function bySlot(engine: Engine): (string | undefined)[] {
  return Array.from({ length: SETTINGS.msn }, (_, slot) => {
    if (engine.slot(slot).damage !== undefined) return undefined;
    const entries = listed(engine, slot).map(({ key, value, version }) => [key, version, textOf(value)]);
    return JSON.stringify([engine.slot(slot).lastLsn, entries.sort()]);
  });
}

/** Opens a copy of the disk on which `harm` was done; compares all that is served with `truth`. */
async function openHarmed(disk: SimDisk, truth: (string | undefined)[], harm: (copy: SimDisk) => void) {
  const copy = disk.copy();
  harm(copy);
  const lines: LogLine[] = [];
  const engine = await openOn(copy, {}, lines);
  commitAll(engine);
  const found = bySlot(engine);
  for (const [slot, content] of found.entries()) {
    if (content !== undefined) {
      assertEquals(content, truth[slot], `slot ${slot} serves something else ${JSON.stringify(lines)}`);
    }
  }
  const damaged = found.flatMap((content, slot) => content === undefined ? [slot] : []);
  const reported = lines.some(({ level, fields }) =>
    level !== "info" && ("file" in fields || "path" in fields)
  );
  await engine.close();
  return { damaged, reported, copy };
}

/** A node with keys in data files and in the log, and a mark behind it all; killed, not closed. */
async function usedDisk(): Promise<{ disk: SimDisk; truth: (string | undefined)[]; marksAt: number }> {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(7));
  const engine = await openOn(disk);
  await fetched(engine, 5, { lsn: 9, epoch: 1, since: 0, entries: [["a", 7, "A"], ["b", 8, "B"]] });
  await written(engine, () => [1, 2, 3].forEach((slot) => put(engine, slot, `key${slot}`, "in the file")));
  await written(engine, () => put(engine, 1, "key1", "in the file, too"));
  await fetched(engine, 1, { lsn: 4, epoch: 1, since: 2, entries: [["key1", 2], ["c", 3, "C"]] });
  await engine.compacted();
  await written(engine, () => [2, 3, 4].forEach((slot) => put(engine, slot, `key${slot}`, "in the log")));
  await written(engine, () => remove(engine, 3, "key3"));
  // Without this record its slot lacks one, not billions.
  const lsn = lsnOfWrite(engine.slot(2).lastLsn, 5e9);
  await written(engine, () => engine.append(recordFor(engine, 2, { key: "raised", lsn })));
  await written(engine, () => put(engine, 1, "key1", "behind"));
  const newest = disk.paths().findLast((each) => directoryOf(each) === "log")!;
  const marksAt = logEnd(disk, newest);
  await quiet(clock);
  return { disk: disk.kill(), truth: bySlot(engine), marksAt };
}

/** Waits until a mark covers the last group. The timer restarts once if groups came after it was set. */
async function quiet(clock: TestClock): Promise<void> {
  clock.advance(1000);
  clock.advance(1000);
  await settled();
}

/** Undefined for what is left of former segments. */
const directoryOf = (path: string) => path.endsWith(".spare") ? undefined : path.split("/")[1];

for (const part of ["log", "files"]) {
  Deno.test(`storage: every flipped byte of ${part} is detected and never served`, async () => {
    const { disk, truth, marksAt } = await usedDisk();
    const slots: Record<string, number> = {};
    for (const path of disk.paths().filter((each) => directoryOf(each) === part)) {
      for (let offset = 0; offset < disk.content(path).length; offset++) {
        const { damaged, reported } = await openHarmed(
          disk,
          truth,
          (copy) => copy.flip(path, offset, offset % 8),
        );
        // Nothing covers the last marks; without them nothing is lost.
        assert(reported || (part === "log" && offset >= marksAt), `byte ${offset} of ${path}`);
        slots[damaged.length] = (slots[damaged.length] ?? 0) + 1;
      }
    }
    assertEquals(
      slots[SETTINGS.msn],
      undefined,
      `some damage could not be pinned to slots: ${JSON.stringify(slots)}`,
    );
    assert(slots[1]! > 100, JSON.stringify(slots));
  });
}

for (const name of ["checkpoint", "identity.json"]) {
  const path = `${DIRECTORY}/${name}`;
  const harms = {
    "cannot be read": (copy: SimDisk, path: string) => copy.spoil(path, 0),
    "is cut": (copy: SimDisk, path: string) => copy.open(path, "never").truncate(10),
    "is empty": (copy: SimDisk, path: string) => copy.open(path, "never").truncate(0),
    "is gone": (copy: SimDisk, path: string) => copy.remove(path),
  };

  Deno.test(`storage: ${name} is repaired from its backup copy after any corruption`, async () => {
    const { disk, truth } = await usedDisk();
    const flips = Array.from(
      disk.content(path),
      (_, offset) => (copy: SimDisk) => copy.flip(path, offset, 1),
    );
    for (const harm of [...flips, ...Object.values(harms)]) {
      const { damaged, reported, copy } = await openHarmed(disk, truth, (copy) => harm(copy, path));
      assertEquals([damaged, reported], [[], true]);
      assertEquals(copy.content(path), copy.content(`${path}.copy`));
    }
    for (const harm of Object.values(harms)) {
      const { damaged } = await openHarmed(disk, truth, (copy) => harm(copy, `${path}.copy`));
      assertEquals(damaged, []);
    }
  });

  Deno.test(`storage: a directory without both copies of ${name} is refused and left unchanged`, async () => {
    const { disk } = await usedDisk();
    for (const [how, harm] of Object.entries(harms)) {
      const copy = disk.copy();
      for (const each of [path, `${path}.copy`]) harm(copy, each);
      const contents = () => copy.paths().map((each) => [each, copy.content(each)]);
      const before = contents();
      const { code, message } = await assertRejects(() => openOn(copy), KvError, name);
      assertEquals([code, contents()], ["damaged", before], how);
      assert(message.includes("discards this node's replicas"), message);
    }
  });
}

Deno.test("storage: a directory with an unreadable identity and manifest is not mistaken for a new one", async () => {
  const { disk } = await usedDisk();
  const paths = disk.paths();
  for (const path of paths.filter((each) => /checkpoint|identity/.test(each))) disk.spoil(path, 0);
  assertEquals((await assertRejects(() => openOn(disk), KvError)).code, "damaged");
  assertEquals(disk.paths(), paths);
});

Deno.test("storage: a crash between the two copies of a manifest is recoverable, even if the newer one is then lost", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  const written1 = () => written(engine, () => put(engine, 1, "key", `${disk.changes}`));
  await written1();
  await engine.checkpoint();
  await written1();
  const truth = bySlot(engine);
  const name = `${DIRECTORY}/checkpoint`;
  const isSame = () => `${disk.content(name)}` === `${disk.content(`${name}.copy`)}`;
  const checkpoint = engine.checkpoint();
  while (isSame()) await Promise.resolve();
  const between = disk.copy();
  await checkpoint;
  assert(isSame());
  for (const harm of [() => {}, (copy: SimDisk) => copy.remove(name)]) {
    assertEquals((await openHarmed(between, truth, harm)).damaged, []);
  }
  await engine.close();
});

Deno.test("storage: a restored older identity.json is logged, and no incarnation is reused", async () => {
  const disk = newDisk();
  const path = `${DIRECTORY}/identity.json`;
  await (await openOn(disk)).close();
  const first = disk.content(path).slice();
  const later = await openOn(disk);
  await later.close();
  disk.open(path, "never").write(first, 0);
  const lines: LogLine[] = [];
  const engine = await openOn(disk, {}, lines);
  assert(engine.incarnation > later.incarnation);
  assert(lines.some(({ level, message }) => level === "warn" && message.includes("identity.json is older")));
  await engine.close();
});

Deno.test("storage: startup on a full disk fails with advice and changes no data", async () => {
  const { disk, truth } = await usedDisk();
  let failed = 0;
  for (let free = 0;; free += 50) {
    const copy = disk.copy();
    copy.faults.capacityBytes = copy.usedBytes() + free;
    const result = await openOn(copy).catch((error: KvError) => error);
    if (!(result instanceof Error)) {
      await result.close();
      break;
    }
    failed++;
    assert(result instanceof KvError && result.code === "disk-full", String(result));
    assert(result.message.endsWith("free some space and start it again"));
    copy.faults.capacityBytes = Infinity;
    const { damaged } = await openHarmed(copy, truth, () => {});
    assertEquals(damaged, []);
  }
  assert(failed > 3, "the disk was never full");
});

Deno.test("storage: every truncation of the synced log is detected and never served", async () => {
  const { disk, truth } = await usedDisk();
  const inFiles = disk.paths().filter((each) => directoryOf(each) === "files");
  for (const path of inFiles) {
    for (let size = 0; size < disk.content(path).length; size++) {
      const { damaged, reported, copy } = await openHarmed(
        disk,
        truth,
        (copy) => copy.open(path, "never").truncate(size),
      );
      assert(reported, `${path} cut to ${size}`);
      // The cut has taken only a value that the log supersedes.
      if (damaged.length === 0) assertEquals((await openHarmed(copy, truth, () => {})).damaged, []);
    }
  }
  // The manifest proves that the rewritten tails existed, and each segment that the earlier ones did.
  const stuck = newDisk();
  const engine = await openOn(stuck);
  const durable = new Promise<void>((resolve) => engine.onDurable(() => resolve()));
  [1, 2, 3].forEach((slot) => put(engine, slot, "key", "uncommitted"));
  await durable;
  await engine.checkpoint();
  await settled();
  const lsns = Array.from({ length: SETTINGS.msn }, (_, slot) => engine.slot(slot).lastLsn);
  const killed = stuck.kill();
  const path = killed.paths().find((each) => directoryOf(each) === "log")!;
  for (let size = 0; size < logEnd(killed, path); size++) {
    const copy = killed.copy();
    copy.open(path, "never").truncate(size);
    const reopened = await openOn(copy);
    for (const [slot, lsn] of lsns.entries()) {
      assert(
        reopened.slot(slot).lastLsn === lsn || reopened.slot(slot).damage !== undefined,
        `slot ${slot} at ${size}`,
      );
    }
    assert(reopened.slot(3).damage !== undefined);
    await reopened.close();
  }
});

Deno.test("storage: a truncated segment before the last one is corruption", async () => {
  const disk = newDisk();
  const engine = await openOn(disk);
  for (let i = 0; i < 6; i++) await written(engine, () => put(engine, i, "key", "x".repeat(200)));
  const truth = bySlot(engine);
  const killed = disk.kill();
  const segments = killed.paths().filter((each) => directoryOf(each) === "log");
  assert(segments.length > 1, "the run made one segment only");
  for (let size = 0; size < logEnd(killed, segments[0]!); size += 5) {
    const { damaged } = await openHarmed(
      killed,
      truth,
      (copy) => copy.open(segments[0]!, "never").truncate(size),
    );
    assert(damaged.length > 0, `cut to ${size}`);
  }
  const { damaged, copy } = await openHarmed(killed, truth, (copy) => copy.remove(segments[0]!));
  assert(damaged.length > 0);
  assert(copy.paths().some((path) => path.startsWith(`${DIRECTORY}/damaged/`)), "the evidence is kept");
});

Deno.test("storage: a log that is missing, or ends before the checkpoint's own records, corrupts all slots", async () => {
  const { disk, truth } = await usedDisk();
  const segments = disk.paths().filter((each) => directoryOf(each) === "log");
  const harms = {
    "all segments removed": (copy: SimDisk) => segments.forEach((path) => copy.remove(path)),
    "cut to nothing": (copy: SimDisk) =>
      segments.forEach((path, i) => i === 0 ? copy.open(path, "never").truncate(0) : copy.remove(path)),
  };
  for (const [name, harm] of Object.entries(harms)) {
    const { damaged, reported } = await openHarmed(disk, truth, harm);
    assertEquals([damaged.length, reported], [SETTINGS.msn, true], name);
  }
});

Deno.test("storage: corruption affects only its slot", async () => {
  const { disk, truth } = await usedDisk();
  const path = disk.paths().find((each) => directoryOf(each) === "files" && disk.content(each).length > 0)!;
  const { damaged, copy } = await openHarmed(disk, truth, (copy) => copy.flip(path, 30, 3));
  assertEquals(damaged.length, 1);
  const engine = await openOn(copy);
  const slot = damaged[0]!;
  const { damage } = engine.slot(slot);
  assertEquals([damage?.file, damage?.offset], [path, 0]);
  assertThrows(() => engine.read(slot, "key"), KvError, path);
  assertThrows(() => put(engine, slot, "key", "x"), KvError, path);
  await written(engine, () => put(engine, 9, "other", "goes on"));
  await engine.close();
  const again = await openOn(copy);
  assertEquals(again.slot(slot).damage?.file, path);
  assertEquals(textOf(again.read(9, "other")!.value), "goes on");
  await again.close();
});

Deno.test("storage: a record that becomes corrupt at run time is not served", async () => {
  const disk = newDisk();
  const engine = await openOn(disk, { cacheBytesMax: 0 });
  await written(engine, () => put(engine, 1, "key", "x".repeat(10_000)));
  await engine.checkpoint();
  const path = disk.paths().find((each) =>
    directoryOf(each) === "files" && disk.content(each).length > 9000
  )!;
  disk.flip(path, 100, 0);
  assertThrows(() => engine.read(1, "key"), KvError, path);
  assertEquals(engine.slot(1).damage?.file, path);
  await engine.close();
});

Deno.test("storage: a lost truncation record is detected", async () => {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(7));
  const engine = await openOn(disk);
  const durable = () => new Promise<void>((resolve) => engine.onDurable(() => resolve()));
  let next = durable();
  put(engine, 1, "key", "to be cut");
  await next;
  const path = disk.paths().find((each) => directoryOf(each) === "log")!;
  const at = logEnd(disk, path);
  next = durable();
  engine.append(recordFor(engine, 1, { kind: RecordKind.Truncate, lsn: 0, epoch: 0 }));
  await next;
  await written(engine, () => engine.append(recordFor(engine, 1, { key: "key", epoch: 2 })));
  await quiet(clock);
  const truth = bySlot(engine);
  const { damaged } = await openHarmed(disk.kill(), truth, (copy) => copy.flip(path, at + 32 + 20, 0));
  assertEquals(damaged, [1]);
});

const SLOTS = [1, 2, 3];
/** Nothing is compacted, and nothing kept in memory. */
const QUIET = { compactBytesMin: 1 << 20, cacheBytesMax: 0 };

const dataFiles = (disk: SimDisk) => disk.paths().filter((each) => each.includes("/files/"));

/** Values of three sizes, the largest of which are not verified at a start, in files of several pages. */
async function filled(disk: SimDisk, limits = {}): Promise<Engine> {
  const engine = await openOn(disk, { ...QUIET, ...limits });
  await written(engine, () => {
    for (const slot of SLOTS) {
      for (let i = 0; i < 6; i++) {
        put(engine, slot, `key ${i}`, `${slot}`.repeat([300, 9000, 70_000][i % 3]!));
      }
    }
  });
  await engine.checkpoint();
  return engine;
}

const entriesOf = (engine: Engine, slot: number) =>
  listed(engine, slot).map(({ key, value, version }) => [key, version, textOf(value)]).sort();

/** Compares the slots that are served with the truth; returns the others. */
function damagedSlots(engine: Engine, truth: readonly unknown[]): number[] {
  return SLOTS.filter((slot, i) => {
    if (engine.slot(slot).damage !== undefined) return true;
    try {
      assertEquals(entriesOf(engine, slot), truth[i]);
      return false;
    } catch {
      // A long value, which is verified when it is read.
      assert(engine.slot(slot).damage !== undefined);
      return true;
    }
  });
}

/** Each page of the data files with its path; of long files not all of them. */
function* pages(disk: SimDisk): Generator<[path: string, offset: number]> {
  for (const path of dataFiles(disk)) {
    const size = disk.content(path).length;
    for (let offset = 0; offset < size; offset += size - offset > 20_000 ? 5 * 4096 : 4096) {
      yield [path, offset];
    }
  }
}

Deno.test("unreadable sector: the node restarts repeatedly, serves the unaffected slots, and accepts writes", async () => {
  const disk = new SimDisk(new TestClock(), seeded(5));
  const first = await filled(disk);
  const truth = SLOTS.map((slot) => entriesOf(first, slot));
  await first.close();
  let damaged = 0;
  for (const [path, offset] of pages(disk)) {
    const copy = disk.copy();
    copy.spoil(path, offset);
    const lines: LogLine[] = [];
    let engine = await openOn(copy, QUIET, lines);
    assert(damagedSlots(engine, truth).length <= 2, `${path} ${offset}`);
    damaged += damagedSlots(engine, truth).length;
    // Into each of the files.
    await written(
      engine,
      () => Array.from({ length: 20 }, (_, i) => put(engine, 4, `${i}`, "v".repeat(900))),
    );
    await engine.close();
    assertEquals(engine.failure, undefined);
    engine = await openOn(copy, QUIET, lines);
    damagedSlots(engine, truth);
    assertEquals(entriesOf(engine, 4).length, 20);
    await engine.close();
  }
  assert(damaged > 20);
  await first.close();
});

Deno.test("unreadable sector: compaction reads past it, and reports the affected slots", async () => {
  const disk = new SimDisk(new TestClock(), seeded(5));
  const first = await filled(disk);
  const truth = SLOTS.map((slot) => entriesOf(first, slot));
  await first.close();
  let damaged = 0;
  for (const [path, offset] of pages(disk)) {
    const copy = disk.copy();
    const engine = await openOn(copy, { compactBytesMin: 1, cacheBytesMax: 0 });
    copy.spoil(path, offset);
    for (const partition of engine.recovered.files.partitions) engine.recovered.files.renew(partition);
    await engine.checkpoint();
    await engine.compacted();
    assertEquals(engine.failure, undefined, `${path} ${offset}`);
    damaged += damagedSlots(engine, truth).length;
    await engine.close();
  }
  assert(damaged > 20);
});

Deno.test("unreadable sector: the scrub finds it, a snapshot repairs the slot, and the file is rewritten", async () => {
  const disk = new SimDisk(new TestClock(), seeded(5));
  const lines: LogLine[] = [];
  let engine = await openOn(disk, { scrubBytesPerSecond: 1 << 20 }, lines);
  await written(engine, () => {
    for (const slot of SLOTS) {
      for (let i = 0; i < 6; i++) put(engine, slot, `key ${i}`, `${slot}`.repeat(9000));
    }
  });
  await engine.checkpoint();
  const [path] = dataFiles(disk);
  disk.spoil(path!, 0);
  for (let i = 0; i < 300; i++) (disk.clock as TestClock).advance(100);
  const damaged = SLOTS.filter((slot) => engine.slot(slot).damage !== undefined);
  assertEquals(damaged.length, 1);
  assert(lines.some(({ message }) => message.includes("cannot be read from the disk")));
  const slot = damaged[0]!;
  await engine.checkpoint();
  await engine.compacted();
  assert(dataFiles(disk).includes(path!), "as long as a slot is damaged the file is kept");
  const { lastLsn } = engine.slot(slot);
  await fetched(engine, slot, { lsn: lastLsn, epoch: 1, since: 0, entries: [["a", 1, "new"]] });
  await engine.checkpoint();
  await engine.compacted();
  assertEquals([engine.failure, dataFiles(disk).includes(path!)], [undefined, false]);
  engine = await openOn(disk.kill());
  commitAll(engine);
  assertEquals(SLOTS.map((each) => engine.slot(each).damage), [undefined, undefined, undefined]);
  assertEquals([entriesOf(engine, slot).length, entriesOf(engine, 1 + slot % 3).length], [1, 6]);
  await engine.close();
});

const newScrubDisk = () => new SimDisk(new TestClock(), seeded(13));
const SCRUB = { scrubBytesPerSecond: 1 << 20, compactBytesMin: 1 << 20 };

const largest = (disk: SimDisk) =>
  dataFiles(disk).reduce((a, b) => disk.content(a).length >= disk.content(b).length ? a : b);

/** Lets the timers fire for some time, one after the other. */
function pass(disk: SimDisk, seconds: number): void {
  for (let i = 0; i < seconds * 10; i++) (disk.clock as TestClock).advance(100);
}

/** An engine with entries in slots 1 to 3, some overwritten or deleted, all written to the data files. */
async function filledToScrub(disk: SimDisk): Promise<Engine> {
  const engine = await openOn(disk, SCRUB);
  await written(engine, () => {
    for (const slot of [1, 2, 3]) {
      for (let i = 0; i < 8; i++) put(engine, slot, `key ${i}`, `${slot}`.repeat(600 + 40 * i));
      put(engine, slot, "key 0", "replaced");
      remove(engine, slot, "key 1");
    }
  });
  await engine.checkpoint();
  return engine;
}

Deno.test("scrub: attributes every flipped byte of a live record to its slot, and to no other", async () => {
  const truth = await filledToScrub(newScrubDisk());
  const disk = truth.options.disk as SimDisk;
  let damaged = 0;
  let harmless = 0;
  for (const path of dataFiles(disk)) {
    // What is behind the last complete block is in memory, and will be written again.
    for (let offset = 0; offset < disk.content(path).length - 4096; offset += 31) {
      const copy = disk.copy();
      const engine = await openOn(copy, SCRUB);
      const told: number[] = [];
      engine.onDamage((slot) => told.push(slot));
      copy.flip(path, offset, offset % 8);
      pass(copy, 25);
      await Promise.resolve();
      for (const slot of [1, 2, 3]) {
        const { damage } = engine.slot(slot);
        assertEquals(damage !== undefined, told.includes(slot));
        if (damage === undefined) assertEquals(contentOfSlot(engine, slot), contentOfSlot(truth, slot));
        else assertEquals(damage.file, path);
      }
      assert(told.length <= 1, `${told}`);
      if (told.length > 0) damaged++;
      else harmless++;
      await engine.close();
    }
  }
  assert(damaged > 2 * harmless && harmless > 0, `${damaged} damaged, ${harmless} harmless`);
  await truth.close();
});

const contentOfSlot = (engine: Engine, slot: number) =>
  listed(engine, slot).map(({ key, value, version }) => [key, version, textOf(value)]).sort();

Deno.test("scrub: keeps to its rate, continues during writes, and verifies long values", async () => {
  const disk = newScrubDisk();
  const engine = await openOn(disk, { ...SCRUB, cacheBytesMax: 0 });
  const long = "x".repeat(300_000);
  await written(engine, () => ["a", "b", "c", "d"].forEach((key) => put(engine, 1, key, long)));
  await engine.checkpoint();
  pass(disk, 21); // two rests: before the first pass, and after it found that there is something
  await written(engine, () => put(engine, 2, "another", "one"));
  const path = largest(disk);
  disk.flip(path, disk.content(path).length - 5000, 1);
  assertEquals(engine.slot(1).damage, undefined);
  pass(disk, 40);
  assertEquals(engine.slot(1).damage?.file, path);
  assertEquals(engine.slot(2).damage, undefined);
  await engine.close();
});

Deno.test("scrub: reports a missing record, but not one that moves during the pass", async () => {
  const disk = newScrubDisk();
  // Small steps, and a file that is compacted and written to all the while.
  const engine = await openOn(disk, {
    scrubBytesPerSecond: 64 << 10,
    compactBytesMin: 4096,
    compactStepBytes: 500,
  });
  const { entries: state } = engine.recovered;
  for (let round = 0; round < 60; round++) {
    await written(engine, () => {
      for (let i = 0; i < 20; i++) {
        put(engine, 1 + i % 3, `key ${(round * 7 + i) % 50}`, `${round} `.repeat(700));
      }
      if (round % 5 === 0) remove(engine, 1, `key ${round % 50}`);
    });
    if (round % 10 === 9) await engine.checkpoint();
    pass(disk, 7);
    assertEquals([1, 2, 3].map((slot) => engine.slot(slot).damage), [undefined, undefined, undefined]);
  }
  await engine.compacted();
  const row = [...engine.recovered.slots[2]!.index.rows()][0]!;
  state.places.move(row, state.places.file(row), state.places.offset(row) + 1);
  pass(disk, 300);
  assertEquals([1, 2, 3].map((slot) => engine.slot(slot).damage?.reason), [
    undefined,
    "live records are missing from the data files",
    undefined,
  ]);
  await engine.close();
});

const damagedSlot = (engine: Engine) => [1, 2, 3].find((each) => engine.slot(each).damage !== undefined)!;

Deno.test("salvage: keeps the readable entries, drops the rest, and continues at a much higher LSN", async () => {
  const disk = newScrubDisk();
  let engine = await filledToScrub(disk);
  const path = largest(disk);
  const before = engine.slot(1).committedLsn;
  disk.flip(path, 3800, 1);
  pass(disk, 25);
  const slot = damagedSlot(engine);
  assertThrows(() => engine.digestAt(slot), KvError, path);
  const { kept, lost } = await engine.rescue.salvage(slot, 0);
  assertEquals([kept, lost.length], [6, 1]);
  assertEquals([engine.slot(slot).keys, engine.slot(slot).lastLsn], [6, before + 10 ** 9]);
  await written(engine, () => put(engine, slot, "new", "x"));
  engine = await openOn(disk.kill());
  commitAll(engine);
  assertEquals([engine.slot(slot).damage, engine.slot(slot).keys], [undefined, 7]);
  assertEquals(engine.versionOf(slot, "new"), before + 10 ** 9 + 1);
  await engine.close();
});

Deno.test("salvage: works on a slot that was corrupt at startup", async () => {
  const disk = newScrubDisk();
  const first = await filledToScrub(disk);
  await first.close();
  const path = largest(disk);
  disk.flip(path, 3800, 1);
  const engine = await openOn(disk);
  const slot = damagedSlot(engine);
  assertThrows(() => engine.digestAt(slot), KvError, path);
  assertEquals((await engine.rescue.salvage(slot, 0)).lost.length, 1);
  await written(
    engine,
    () => engine.append(recordFor(engine, slot, { kind: RecordKind.EpochStart, epoch: 7 })),
  );
  await engine.checkpoint();
  await engine.compacted();
  assert(!dataFiles(disk).includes(path), "the damaged file is rewritten");
  await engine.close();
});

Deno.test("salvage: neither a power loss nor a full disk loses more data", async () => {
  const disk = newScrubDisk();
  const engine = await filledToScrub(disk);
  disk.flip(largest(disk), 3800, 1);
  pass(disk, 25);
  const slot = damagedSlot(engine);
  const otherSlot = slot === 1 ? 2 : 1;
  const digest = engine.digestAt(otherSlot);
  disk.faults.capacityBytes = 0;
  const waiting = engine.rescue.salvage(slot, 0);
  for (let turn = 0; turn < 1000; turn++) await Promise.resolve();
  assertEquals(engine.slot(slot).busy, "it is being salvaged");
  const before = disk.copy();
  disk.faults.capacityBytes = before.faults.capacityBytes = Infinity;
  (disk.clock as TestClock).advance(2000);
  assertEquals((await waiting).kept, 6);
  assertEquals(engine.digestAt(otherSlot), digest);
  for (let changes = 0; changes < 4; changes++) {
    const copy = before.copy();
    const again = await openOn(copy);
    copy.faults.changesLeft = changes;
    await again.rescue.salvage(slot, 0).catch(() => {});
    const last = await openOn(copy.crash());
    const { kept } = await last.rescue.salvage(slot, 0);
    assertEquals([kept, last.slot(slot).keys, last.digestAt(otherSlot)], [6, 6, digest]);
    await last.close();
  }
  await engine.close();
});
