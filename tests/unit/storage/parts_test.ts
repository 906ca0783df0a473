import { assert, assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { systemDisk } from "../../../core/platform/disk.ts";
import { Buffer } from "node:buffer";
import { crc32, crc32Within, placeSeed } from "../../../core/platform/checksum.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { DiskError } from "../../../core/platform/ports.ts";
import { DataFile } from "../../../core/storage/entries/data_file.ts";
import { FileLock } from "../../../core/storage/entries/data_files.ts";
import {
  dataRecordBytes,
  DataRecordEncoder,
  DataScan,
  isIntact,
  PUT,
} from "../../../core/storage/entries/data_record.ts";
import { KeyIndex, Places } from "../../../core/storage/entries/key_index.ts";
import { CLIENT_ID_BYTES, ClientSessions, Results } from "../../../core/storage/entries/sessions.ts";
import { LogWriter, segmentPath } from "../../../core/storage/log/group_commit.ts";
import {
  bareRecord,
  bufferOf,
  COMMIT_MARK,
  encoded,
  encodeGroupHead,
  GROUP_HEAD_BYTES,
  joined,
  type LogRecord,
  RecordKind,
  recordsOf,
} from "../../../core/storage/log/record.ts";
import { scanSegment } from "../../../core/storage/log/scan.ts";
import { PackedKey } from "../../../core/storage/packed_key.ts";
import { type Choose, SimDisk } from "../../sim/world/disk.ts";
import { Sectors } from "../../sim/world/sectors.ts";
import { bugOf } from "../platform/bugs.ts";
import { EveryChoice } from "./script.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { DIRECTORY, openOn, put, written } from "./world.ts";

Deno.test("file lock: many readers or one writer, in FIFO order", () => {
  const lock = new FileLock();
  const order: string[] = [];
  assert(lock.tryRead() && lock.tryRead());
  lock.write(() => order.push("writer"));
  lock.read(() => order.push("reader 1"));
  lock.read(() => order.push("reader 2"));
  lock.write(() => order.push("last writer"));
  assert(!lock.tryRead() && !lock.tryWrite());
  lock.releaseRead();
  assertEquals(order, []);
  lock.releaseRead();
  assertEquals(order, ["writer"]);
  lock.releaseWrite();
  assertEquals(order, ["writer", "reader 1", "reader 2"]);
  lock.releaseRead();
  lock.releaseRead();
  lock.releaseWrite();
  assertEquals(order.at(-1), "last writer");
  assertStringIncludes(bugOf(() => lock.releaseRead()), "is held when it is released");
  assertStringIncludes(bugOf(() => lock.releaseWrite()), "is held when it is released");
  assert(lock.tryWrite());
});

Deno.test("file lock: is released when the work under it throws", async () => {
  const lock = new FileLock();
  const error = await lock.writing(() => Promise.reject(new Error("no"))).catch((e: Error) => e);
  assertEquals((error as Error).message, "no");
  assert(lock.tryWrite());
});

for (const kind of ["reads", "writes", "mixed"]) {
  Deno.test(`file lock: 100,000 waiters are woken one after the other: ${kind}`, () => {
    const lock = new FileLock();
    let woken = 0;
    assert(lock.tryWrite());
    for (let i = 0; i < 100_000; i++) {
      const writes = kind === "writes" || (kind === "mixed" && i % 3 === 0);
      const taken = () => {
        assertEquals(woken++, i);
        if (writes) lock.releaseWrite();
        else lock.releaseRead();
      };
      if (writes) lock.write(taken);
      else lock.read(taken);
    }
    lock.releaseWrite();
    assertEquals(woken, 100_000);
    assert(lock.tryWrite());
  });
}

Deno.test("file lock: a waiter that throws blocks neither the other waiters nor the lock", () => {
  const lock = new FileLock();
  let woken = 0;
  const taken = (release: () => void) => () => {
    woken++;
    release();
    throw new Error(`waiter ${woken}`);
  };
  assert(lock.tryWrite());
  lock.read(taken(() => lock.releaseRead()));
  lock.write(taken(() => lock.releaseWrite()));
  lock.read(taken(() => lock.releaseRead()));
  assertThrows(() => lock.releaseWrite(), Error, "waiter 1");
  assertEquals(woken, 3);
  assert(lock.tryWrite());
});

const SALT = 12345;

function segmentWith(value: Uint8Array, position: number): Uint8Array {
  const record = encoded({
    kind: RecordKind.Put,
    slot: 1,
    epoch: 1,
    lsn: 1,
    key: "k",
    hash: 7,
    value,
    clientId: "",
    sequence: 0,
    lowestUnfinished: 0,
    outcome: 1,
    requestHash: 0,
    expiresAtMs: 0,
  });
  const bytes = new Uint8Array(GROUP_HEAD_BYTES + record.byteLength);
  const buffer = bufferOf(bytes);
  const head = { position, synced: position, bodyBytes: record.byteLength, count: 1 };
  encodeGroupHead(head, buffer, 0, SALT);
  record.copyTo(bytes, GROUP_HEAD_BYTES);
  // As the format says, not as the log computes it.
  const checked = bytes.subarray(GROUP_HEAD_BYTES + 4, GROUP_HEAD_BYTES + 68);
  buffer.view.setUint32(GROUP_HEAD_BYTES, crc32(checked, placeSeed(SALT, position + GROUP_HEAD_BYTES)), true);
  return bytes;
}

Deno.test("log: a frame is valid only at its own position and in its own directory", () => {
  const bytes = segmentWith(new Uint8Array(3), 1000);
  const whole = scanSegment(bytes.slice(), "f", 1000, SALT);
  assertEquals([[...whole.records()].length, whole.broken.length, whole.synced], [1, 0, 1000]);
  assertEquals([...scanSegment(bytes, "f", 1000, SALT + 1).records()], []);
  const misplaced = new Uint8Array(bytes.length + 16);
  misplaced.set(bytes.subarray(0, GROUP_HEAD_BYTES));
  misplaced.set(bytes.subarray(GROUP_HEAD_BYTES), GROUP_HEAD_BYTES + 16);
  const moved = scanSegment(misplaced, "f", 1000, SALT);
  assertEquals([[...moved.records()], moved.broken.length, moved.broken[0]!.lost], [[], 1, 1]);
});

Deno.test("log: a record read from the log can be sent unchanged", () => {
  const value = new Uint8Array([1, 2, 3]);
  const [read] = scanSegment(segmentWith(value, 1000), "f", 1000, SALT).records();
  assertEquals([...recordsOf(joined([read!.record]))].map((record) => record.value), [value]);
});

Deno.test("log: a segment ends where only zeros follow, but not within a group", () => {
  const bytes = segmentWith(new Uint8Array(9), 1000);
  const padded = new Uint8Array(bytes.length + 500);
  padded.set(bytes);
  const ended = scanSegment(padded, "f", 1000, SALT);
  assertEquals([[...ended.records()].length, ended.broken, ended.end], [1, [], 1000 + bytes.length]);
  for (let size = 1; size < bytes.length - 9; size++) {
    const torn = scanSegment(padded.fill(0, size), "f", 1000, SALT);
    assertEquals([[...torn.records()], torn.broken.length], [[], 1], `only ${size} bytes were written`);
    padded.set(bytes);
  }
  padded[padded.length - 1] = 1;
  const stray = scanSegment(padded, "f", 1000, SALT);
  assertEquals(
    [[...stray.records()].length, stray.broken[0]!.offset, stray.end],
    [1, bytes.length, 1000 + padded.length],
  );
});

Deno.test("log: a segment grows in steps, and continues where a full disk has truncated it", () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  disk.makeDirectory("d");
  const writer = new LogWriter(disk, "d", SALT, 1, 0, 0, 400);
  const mark = encoded(bareRecord(COMMIT_MARK, 1, 1, 1));
  const sizes = Array.from({ length: 5 }, () => {
    writer.write([mark]);
    return disk.content(segmentPath("d", 1)).length;
  });
  assertEquals([sizes, writer.position], [[400, 400, 400, 400, 800], 500]);
  disk.faults.capacityBytes = disk.usedBytes() + 10;
  assertThrows(() => writer.write([mark]), Error, "no space");
  assertEquals([disk.content(segmentPath("d", 1)).length, writer.position], [500, 500]);
  disk.faults.capacityBytes = Infinity;
  writer.write([mark]);
  assertEquals([...scanSegment(disk.content(segmentPath("d", 1)), "f", 0, SALT).records()].length, 6);
});

Deno.test("log: a long segment is preallocated, unless the disk is nearly full", () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  disk.makeDirectory("d");
  const writer = new LogWriter(disk, "d", SALT, 1, 0, 0, 32 << 20);
  const record = encoded({ ...bareRecord(COMMIT_MARK, 1, 1, 1), value: new Uint8Array(300_000).fill(1) });
  const spareBytes = () => {
    writer.write([record]);
    return disk.usedBytes() - writer.position;
  };
  assertEquals([spareBytes() > 100_000, spareBytes() > 100_000, spareBytes() > 100_000], [false, true, true]);
  disk.faults.capacityBytes = writer.position + 310_000;
  assertEquals(spareBytes() > 10_000, false);
  assertEquals([...scanSegment(disk.content(segmentPath("d", 1)), "f", 0, SALT).records()].length, 4);
});

Deno.test("log: old segments are reused, unless a backup has a hard link to them", async () => {
  const directory = await Deno.makeTempDir();
  const backup = `${directory}/backup`;
  try {
    const writer = new LogWriter(systemDisk, directory, SALT, 1, 0, 0, 400);
    const mark = encoded(bareRecord(COMMIT_MARK, 1, 1, 1));
    for (let segment = 1; segment <= 2; segment++) {
      writer.write([mark]);
      await writer.roll();
    }
    await Deno.link(segmentPath(directory, 1), backup);
    await writer.release([1, 2], () => true, (work) => work());
    assertEquals([...scanSegment(await Deno.readFile(backup), "f", 0, SALT).records()].length, 1);
    assertEquals(systemDisk.list(directory), ["0000000002.log.spare", "0000000003.log", "backup"]);
    await writer.roll();
    assertEquals(await Deno.readFile(segmentPath(directory, 4)), new Uint8Array(400));
    writer.write([mark]);
    assertEquals(
      [...scanSegment(await Deno.readFile(segmentPath(directory, 4)), "f", 0, SALT).records()].length,
      1,
    );
    await writer.release([3], () => true, (work) => work());
    await writer.release([], () => false, (work) => work());
    assertEquals(systemDisk.list(directory), ["0000000004.log", "backup"]);
    writer.close();
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("log: a frame inside a value is not mistaken for a record", () => {
  const inner = segmentWith(new Uint8Array(0), 5000);
  const bytes = segmentWith(inner, 1000);
  bytes[GROUP_HEAD_BYTES + 30]! ^= 1;
  const outer = scanSegment(bytes, "f", 1000, SALT);
  assertEquals(
    [[...outer.records()], outer.broken.length, outer.broken[0]!.offset],
    [[], 1, GROUP_HEAD_BYTES],
  );
});

Deno.test("simulated disk: unsynced data may be lost, kept or torn; names need a directory sync", async () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  disk.makeDirectory("d");
  const file = disk.open("d/a", "new");
  file.write(new Uint8Array([1, 2, 3, 4]), 0);
  assertEquals(disk.afterPowerLoss(() => 0).paths(), []);
  disk.syncDirectoryNow("d");
  assertEquals(disk.afterPowerLoss(() => 0).content("d/a").length, 0);
  assertEquals([...disk.afterPowerLoss(newest).content("d/a")], [1, 2, 3, 4]);
  await file.sync();
  file.write(new Uint8Array([9]), 1);
  disk.faults.syncFails = () => true;
  assertThrows(() => file.syncNow(), Error, "fdatasync failed");
  disk.faults.syncFails = () => false;
  file.syncNow();
  assertEquals([...disk.content("d/a")], [1, 9, 3, 4]);
  assertEquals([...disk.afterPowerLoss(newest).content("d/a")], [1, 2, 3, 4]);
  disk.renameNow("d/a", "d/b");
  assertEquals(disk.afterPowerLoss(() => 0).paths(), ["d/a"]);
  assertEquals(disk.paths(), ["d/b"]);
  disk.faults.capacityBytes = 5;
  assertThrows(() => file.write(new Uint8Array(4), 4), Error, "no space");
  assertEquals(file.sizeBytes(), 5);
});

function setFormat(disk: SimDisk, path: string, format: number): void {
  const content = disk.content(path).slice();
  const view = new DataView(content.buffer);
  view.setUint32(16, format, true);
  view.setUint32(4, crc32(content.subarray(8)), true);
  disk.open(path, "never").write(content, 0);
}

Deno.test("manifest: a directory of another format is refused and left unchanged", async () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  await (await openOn(disk)).close();
  setFormat(disk, `${DIRECTORY}/checkpoint`, 99);
  const contents = () => disk.paths().map((each) => [each, disk.content(each)]);
  const before = contents();
  const error = await assertRejects(() => openOn(disk), KvError, "format 99");
  assertEquals([error.code, contents()], ["refused", before]);
});

Deno.test("manifest: a directory from before logs could skip LSNs is readable", async () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  const before = await openOn(disk);
  await written(before, () => put(before, 1, "a", "1"));
  await before.close();
  for (const name of ["checkpoint", "checkpoint.copy"]) setFormat(disk, `${DIRECTORY}/${name}`, 5);
  const engine = await openOn(disk);
  assertEquals(engine.versionOf(1, "a"), 1);
  await engine.close();
});

const newest: Choose = (count) => count - 1;

/** All contents that the file may have, as text. */
function possible(sectors: Sectors): Set<string> {
  const every = new EveryChoice();
  const found = new Set<string>();
  do found.add(String.fromCharCode(...sectors.pick(every.choose))); while (every.next());
  return found;
}

const sectorsOf = (stable: string) => new Sectors(bytesOf(stable), 2);

Deno.test("simulated disk: any subset of unsynced sectors, and any unsynced size, may survive", () => {
  const written = sectorsOf("abcd");
  written.write(1, bytesOf("XYZ"));
  assertEquals(possible(written), new Set(["abcd", "aXcd", "abYZ", "aXYZ"]));
  const grown = sectorsOf("ab");
  grown.write(1, bytesOf("XYZ"));
  assertEquals(possible(grown), new Set(["ab", "aX", "ab\0\0", "aX\0\0", "abYZ", "aXYZ"]));
  const twice = sectorsOf("");
  twice.write(0, bytesOf("a"));
  twice.write(0, bytesOf("bcde"));
  assertEquals([...possible(twice)].map((each) => each.length).sort()[0], 0);
  assert(possible(twice).has("b") && possible(twice).has("a\0de") && possible(twice).has("bc"));
});

Deno.test("simulated disk: truncated data does not reappear if the truncation survives", () => {
  const cut = sectorsOf("abcdef");
  cut.truncate(1);
  cut.write(1, bytesOf("XYZ"));
  const found = possible(cut);
  assert(found.has("abcdef") && found.has("a\0\0\0") && found.has("aXYZ") && found.has("a\0YZ"));
  // Written behind the cut, before the cut itself is on the disk.
  assert(found.has("abYZef") && found.has("aXYZef"));
  for (const content of found) assert(content.length > 4 || !/[bcd]/.test(content), content);
});

Deno.test("key index: matches a Map through inserts, deletes and resizes", () => {
  const random = seeded(2);
  const places = new Places();
  const index = new KeyIndex(places);
  const twin = new Map<string, number>();
  // Few hashes, so that many keys meet in the same cells.
  const packed = (key: string) => Object.assign(new PackedKey(key), { hash: key.charCodeAt(0) * 137 });
  for (let i = 0; i < 20_000; i++) {
    const key = String.fromCharCode(random.below(256), random.below(4)) + "x".repeat(random.below(3));
    const row = index.find(packed(key));
    assertEquals(row, twin.get(key) ?? -1);
    if (row < 0 && random.below(3) > 0) {
      const added = places.add(packed(key), 0);
      index.add(packed(key).hash, added);
      twin.set(key, added);
    } else if (random.below(2) === 0) {
      assertEquals(index.delete(packed(key)), row);
      if (row >= 0) places.release(row);
      twin.delete(key);
    }
    assertEquals(index.size, twin.size);
  }
  const found = [...index.rows()].map((row): [string, number] => [places.key(row), row]);
  assertEquals(new Map(found), twin);
});

Deno.test("results: match a Map through inserts, replacements and drops, in any sequence order", () => {
  const random = seeded(4);
  const results = new Results();
  const twin = new Map<number, number>();
  let lowest = 0;
  for (let i = 1; i < 20_000; i++) {
    // Windows of very different size, so that the memory grows and shrinks.
    const sequence = lowest + random.below(i % 5000 < 2500 ? 10 : 500);
    results.set(sequence, i, 1, 2, 2 ** 32 - i, 0);
    twin.set(sequence, i);
    if (random.below(20) === 0) {
      results.dropBelow(lowest += random.below(20));
      for (const each of twin.keys()) if (each < lowest) twin.delete(each);
    }
    const asked = lowest + random.below(20);
    assertEquals(results.get(asked)?.lsn, twin.get(asked));
  }
  const sorted = [...twin].sort((a, b) => a[0] - b[0]);
  const resultAt = (lsn: number) => ({ lsn, epoch: 1, outcome: 2, requestHash: 2 ** 32 - lsn, sum: 0 });
  assertEquals(results.entries(), sorted.map(([sequence, lsn]) => [sequence, resultAt(lsn)]));
});

Deno.test("crc: matches zlib for short and long inputs", () => {
  const bytes = seeded(3).bytes(300);
  for (let from = 0; from < 20; from++) {
    for (let length = 0; length < 200; length++) {
      const seed = (from * 0x9e3779b1 + length) >>> 0;
      const expected = crc32(bytes.subarray(from, from + length), seed);
      assertEquals(crc32Within(bytes, from, from + length, seed), expected);
    }
  }
});

Deno.test("data file: reads back what was appended, whenever blocks are written or refused by a full disk", () => {
  const random = seeded(5);
  const disk = new SimDisk(new TestClock(), random);
  const parts = { id: 1, index: 0, generation: 0, path: "data", seed: 0, disk };
  let file = new DataFile(parts, 0);
  const twin = Buffer.alloc(4 << 20);
  let size = 0;
  let refused = 0;
  for (let i = 1; i <= 1000; i++) {
    const record = new Uint8Array(1 + random.below(random.below(20) === 0 ? 90_000 : 900)).fill(i);
    assertEquals(file.append(record), size);
    twin.set(record, size);
    size += record.length;
    disk.faults.capacityBytes = random.below(4) > 0 ? Infinity : size - random.below(20_000);
    if (random.below(20) === 0 && !flushes(file)) refused++;
    const offset = random.below(size);
    const length = Math.min(1 + random.below(20_000), size - offset);
    const found = file.read(offset, length);
    assert(twin.subarray(offset, offset + length).equals(found), `${length} bytes at ${offset} of ${size}`);
    if (random.below(50) > 0 || !flushes(file)) continue;
    file.close();
    file = new DataFile({ ...parts, id: i }, size);
  }
  assert(refused > 0);
});

/** Returns false if the disk is full. */
function flushes(file: DataFile): boolean {
  try {
    file.flush();
    return true;
  } catch (error) {
    assert(error instanceof DiskError && error.fault === "full");
    return false;
  }
}

/** A data file of records with values of these sizes, read back from the disk; counts the bytes that are read. */
function fileOf(valueBytes: readonly number[]): { file: DataFile; read: () => number; disk: SimDisk } {
  const disk = new SimDisk(new TestClock(), seeded(1));
  const parts = { id: 0, index: 0, generation: 1, path: "f", seed: 7, disk };
  const written = new DataFile(parts, 0);
  const encoder = new DataRecordEncoder();
  for (const [i, length] of valueBytes.entries()) {
    written.append(
      encoder.encode(PUT, 1, i + 1, 0, `key ${i}`, new Uint8Array(length).fill(i), 7, written.size),
    );
  }
  written.flush();
  const file = new DataFile(parts, written.size);
  const { fillReadable } = file;
  let bytes = 0;
  file.fillReadable = function (into, offset) {
    bytes += into.length;
    return fillReadable.call(this, into, offset);
  };
  return { file, read: () => bytes, disk };
}

Deno.test("data scan: skips long values, and reads small records in bulk", () => {
  const long = Array.from({ length: 30 }, () => 200_000);
  const small = Array.from({ length: 3000 }, (_, i) => i % 500);
  const { file, read } = fileOf([...long, ...small, ...long]);
  const scan = new DataScan(file);
  const found: number[] = [];
  let readLong = 0;
  for (let record = scan.next(); record !== undefined; record = scan.next()) {
    assert(isIntact(file, record) && record.key === `key ${found.length}`);
    if (found.push(record.valueBytes) === long.length) readLong = read();
  }
  assertEquals([found, scan.broken], [[...long, ...small, ...long], []]);
  assert(readLong < 30 * 10_000, `${readLong} bytes read of long values`);
  assert(read() < 3 * 2 ** 20, `${read()} bytes read`);
});

Deno.test("data scan: skips runs of zeros, and finds the record after them", () => {
  const { file, disk } = fileOf([10, 5_000_000, 10, 300]);
  const content = disk.open("f", "never");
  // The second record, and the first bytes of the third one's place, which a valid checksum may have as zeros.
  content.write(new Uint8Array(dataRecordBytes(5, 5_000_000)), dataRecordBytes(5, 10));
  const scan = new DataScan(file);
  let heads = 0;
  const { getUint8 } = DataView.prototype;
  DataView.prototype.getUint8 = function (at) {
    heads++;
    return getUint8.call(this, at);
  };
  try {
    const keys = Array.from({ length: 3 }, () => scan.next()?.key);
    assertEquals([keys, scan.next()], [["key 0", "key 2", "key 3"], undefined]);
  } finally {
    DataView.prototype.getUint8 = getUint8;
  }
  const offset = dataRecordBytes(5, 10);
  const end = dataRecordBytes(5, 10) + dataRecordBytes(5, 5_000_000);
  assertEquals(scan.broken, [{ offset, end, unreadable: false }]);
  assert(heads < 10_000, `${heads} places were tried`);
});

Deno.test("sessions: a held state is not affected by later records", () => {
  const sessions = new ClientSessions();
  const [first, second, third] = ["a", "b", "c"].map((letter) => letter.repeat(CLIENT_ID_BYTES));
  let lsn = 0;
  const write = (clientId: string, sequence: number, more: Partial<LogRecord> = {}) =>
    sessions.apply({
      kind: RecordKind.Put,
      slot: 1,
      epoch: 1,
      lsn: ++lsn,
      key: "k",
      hash: 1,
      value: bytesOf(""),
      clientId,
      sequence,
      lowestUnfinished: sequence,
      outcome: 1,
      requestHash: 1,
      expiresAtMs: 0,
      ...more,
    });
  for (const clientId of [first!, second!]) write(clientId, 1);
  const before = { forgotten: sessions.forgotten, clients: [...sessions.saved()] };
  sessions.hold();
  write(first!, 2);
  write(third!, 1);
  write(second!, 0, { kind: RecordKind.Forget, value: bytesOf(second!) });
  const { forgotten, clients } = sessions.held();
  assertEquals({ forgotten, clients: clients.toSorted(([a], [b]) => a < b ? -1 : 1) }, before);
  assertEquals([...sessions.saved()].map(([id, lowest]) => [id, lowest]), [[first, 2], [third, 1]]);
});
