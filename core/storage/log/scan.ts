import { known } from "../../platform/assert.ts";
import { placeSeed } from "../../platform/checksum.ts";
import type { Disk } from "../../platform/ports.ts";
import { readWhole } from "../../platform/replace_file.ts";
import { segmentOf, segmentPath } from "./group_commit.ts";
import {
  type Buffer,
  bufferOf,
  decodeGroupHead,
  type EncodedRecord,
  GROUP_HEAD_BYTES,
  isBodyIntact,
  recordEnd,
  recordIn,
  reseed,
} from "./record.ts";

/** All that is left of a node's log after a checkpoint. */
export interface ReadLog {
  /** In order of position; each segment is let go of when its last record was taken. */
  records(): Generator<ScannedRecord>;
  readonly broken: Broken[];
  /** The log was known to be on stable storage up to here. */
  readonly synced: number;
  /** Where the log ends. */
  readonly end: number;
}

/**
 * Reads the segments from `first` on, which begins at `position`.
 *
 * @param synced how far the log was known to be on stable storage from elsewhere
 */
export function readLog(
  disk: Disk,
  folder: string,
  salt: number,
  first: number,
  position: number,
  synced: number,
): ReadLog {
  const segments: SegmentScan[] = [];
  const broken: Broken[] = [];
  let start = position;
  let end = position;
  let mark = synced;
  let previous = segmentPath(folder, first);
  for (const segment of listSegments(disk, folder)) {
    if (segment < first) continue;
    const path = segmentPath(folder, segment);
    const scanned = scanSegment(known(readWhole(disk, path), "a segment of the list"), path, end, salt);
    dropFrom(scanned.start, broken);
    if (scanned.start > end) {
      broken.push(missing(previous, end, scanned.start, start));
    }
    segments.push(scanned);
    broken.push(...scanned.broken);
    start = scanned.start;
    mark = Math.max(mark, scanned.synced);
    end = scanned.end;
    previous = path;
  }
  // Others came behind what is missing, and nothing tells how many.
  if (end < synced) broken.push(missing(previous, end, Infinity, start));
  broken.sort((a, b) => a.position - b.position);
  return { records: () => recordsOf(segments), broken, synced: mark, end: Math.max(end, synced) };
}

/** Numbers of the segments in the folder, in order. */
export function listSegments(disk: Disk, folder: string): number[] {
  return disk.list(folder).map(segmentOf).filter((segment) => segment !== undefined);
}

function missing(file: string, position: number, end: number, start: number): Broken {
  return { file, offset: position - start, position, end, lost: Infinity };
}

/** Empties the list. */
function* recordsOf(segments: SegmentScan[]): Generator<ScannedRecord> {
  for (let segment = segments.shift(); segment !== undefined; segment = segments.shift()) {
    const until = Math.min(...segments.map(({ start }) => start));
    for (const scanned of segment.records()) {
      if (scanned.position >= until) break;
      yield scanned;
    }
  }
}

/** Drops what a segment has beyond the start of the next one. It is a torn tail, or a group that was taken back. */
function dropFrom(position: number, broken: Broken[]): void {
  while (broken.length > 0 && broken[broken.length - 1]!.position >= position) broken.pop();
}

/** A record that was read back. */
export interface ScannedRecord {
  readonly record: EncodedRecord;
  /** In the node's log. */
  readonly position: number;
}

/** Bytes that are no part of any valid frame, or a record whose body is broken. */
export interface Broken {
  readonly file: string;
  /** Byte in the file. */
  readonly offset: number;
  /** In the node's log: from `position` up to `end`. */
  readonly position: number;
  readonly end: number;
  /** The record whose body is broken, all but key and value. */
  readonly record?: EncodedRecord;
  /** How many records were there; Infinity when it cannot be told. */
  lost: number;
}

/**
 * Reads a segment. Frames are found again behind broken bytes, as each head is valid only at its own position.
 *
 * @param expectedStart position of the segment's first byte, used when no group header in it tells
 */
export function scanSegment(
  bytes: Uint8Array,
  file: string,
  expectedStart: number,
  salt: number,
): SegmentScan {
  const buffer = bufferOf(bytes);
  const scan = new SegmentScan(buffer, file, startOf(buffer, salt) ?? expectedStart, salt);
  scan.run();
  return scan;
}

/** Position of the segment's first byte according to its first valid group header. */
function startOf(buffer: Buffer, salt: number): number | undefined {
  for (let at = 0; at + GROUP_HEAD_BYTES <= buffer.bytes.length; at++) {
    const head = decodeGroupHead(buffer, at, salt);
    if (head !== undefined && head.position >= at) return head.position - at;
  }
  return undefined;
}

class SegmentScan {
  /** Where the intact records are. */
  readonly #intact: number[] = [];
  readonly broken: Broken[] = [];
  /** The highest mark found: the log was known to be synced up to here; 0 when there is none. */
  synced = 0;
  /** In the node's log. Only zeros follow in the file, because it is made longer ahead of the log. */
  end = 0;
  /** Records of the present group still to come; undefined when its header was lost. */
  #left: number | undefined = 0;
  /** The first broken range of the present group, which answers for the records that the group lacks. */
  #groupBroken: Broken | undefined;

  constructor(
    readonly buffer: Buffer,
    readonly file: string,
    /** In the node's log. */
    readonly start: number,
    readonly salt: number,
  ) {}

  run(): void {
    let at = 0;
    while (at < this.buffer.bytes.length && !this.#onlyZeros(at)) {
      const end = this.#frame(at);
      if (end !== undefined) at = end;
      else at = this.#skip(at);
    }
    this.end = this.start + at;
    this.#endGroup();
  }

  /**
   * Gives the records one at a time: all at once could fill the memory.
   * It changes their seeds to 0 in place, so a second call gives none.
   */
  *records(): Generator<ScannedRecord> {
    for (const at of this.#intact.splice(0)) {
      reseed(this.buffer, at, this.#seedAt(at));
      yield { record: recordIn(this.buffer, at), position: this.start + at };
    }
  }

  /** Whether the log ends at `at`: within a group it cannot. */
  #onlyZeros(at: number): boolean {
    if (this.#left !== undefined && this.#left > 0) return false;
    const { bytes } = this.buffer;
    while (at < bytes.length && bytes[at] === 0) at++;
    return at === bytes.length;
  }

  /** Takes the valid frame at `at`; returns where it ends. */
  #frame(at: number): number | undefined {
    const head = decodeGroupHead(this.buffer, at, this.salt);
    if (head !== undefined && head.position === this.start + at) {
      this.#endGroup();
      this.#left = head.count;
      this.synced = Math.max(this.synced, head.synced);
      return at + GROUP_HEAD_BYTES;
    }
    const end = recordEnd(this.buffer, at, this.#seedAt(at));
    if (end === undefined) return undefined;
    if (this.#left !== undefined) this.#left--;
    if (isBodyIntact(this.buffer, at, end)) this.#intact.push(at);
    else this.#brokenRecord(at, Math.min(end, this.buffer.bytes.length));
    return end;
  }

  #brokenRecord(at: number, end: number): void {
    const { file, start } = this;
    const record = recordIn(this.buffer, at);
    this.broken.push({ file, offset: at, position: start + at, end: start + end, record, lost: 0 });
  }

  /** Goes to the next valid frame behind the broken bytes at `from`, or to the end. */
  #skip(from: number): number {
    const size = this.buffer.bytes.length;
    let at = from + 1;
    while (at < size && !this.#validAt(at)) at++;
    const onlyHeader = this.#left === 0 && at - from === GROUP_HEAD_BYTES && at < size;
    const lost = this.#left === undefined || this.#left === 0 ? (onlyHeader ? 0 : Infinity) : 0;
    const broken = { file: this.file, offset: from, position: this.start + from, end: this.start + at, lost };
    this.broken.push(broken);
    if (this.#left === 0) this.#left = undefined;
    else this.#groupBroken ??= broken;
    return at;
  }

  #validAt(at: number): boolean {
    const head = decodeGroupHead(this.buffer, at, this.salt);
    if (head !== undefined) return head.position === this.start + at;
    return recordEnd(this.buffer, at, this.#seedAt(at)) !== undefined;
  }

  #seedAt(at: number): number {
    return placeSeed(this.salt, this.start + at);
  }

  #endGroup(): void {
    if (this.#left !== undefined && this.#left > 0) {
      const { file, start } = this;
      const size = this.buffer.bytes.length;
      // Without a broken range the segment ends in the middle of the group, at a record's border.
      if (this.#groupBroken === undefined) {
        const position = start + size;
        this.broken.push({ file, offset: size, position, end: position + 1, lost: this.#left });
      } else this.#groupBroken.lost += this.#left;
    }
    this.#groupBroken = undefined;
  }
}
