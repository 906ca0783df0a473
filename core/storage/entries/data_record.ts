import { readBinary, writeBinary } from "../../platform/bytes.ts";
import { crc32Within, placeSeed } from "../../platform/checksum.ts";
import { KEY_BYTES_MAX } from "../../platform/limits.ts";
import { BLOCK_BYTES, type DataFile } from "./data_file.ts";
import { type Buffer, bufferOf } from "../log/record.ts";

/*
 * A record of a data file, little-endian:
 *
 *    0 u32 headCrc over 4..36 and the key, seeded with file and offset: valid at its own place alone
 *    4 u32 checksum over 8..end: the same wherever the record lies, so that copies can be compared
 *    8 u8  kind: see below
 *   10 u16 slot
 *   12 u16 key length
 *   16 u32 value length
 *   20 f64 version
 *   28 f64 due, by the slot's clock; 0: never
 *   36 key, value
 */
export const DATA_HEAD_BYTES = 36;
const KIND_AT = 8;

export const PUT = 1;
/** Hides puts of the key that come before it, here and in the older generation of the file. */
export const TOMBSTONE = 2;
/** Hides all of the slot that comes before it, here and in the older generation of the file. */
export const CLEAR = 3;
/** An entry without its value; only in copies on their way to another node, which has it. */
export const KEEP = 4;
/** A piece of the clients' results; only in copies on their way to another node. */
export const RESULTS = 5;

export interface DataHead {
  readonly kind: number;
  readonly checksum: number;
  readonly slot: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly version: number;
  readonly dueMs: number;
}

/** Length of a record with a key and a value of so many bytes. */
export function dataRecordBytes(keyBytes: number, valueBytes: number): number {
  return DATA_HEAD_BYTES + keyBytes + valueBytes;
}

/** Encodes one record at a time into memory that the next one overwrites. */
export class DataRecordEncoder {
  #buffer: Buffer = bufferOf(new Uint8Array(8 << 10));
  /** Checksum of the record encoded last. */
  checksum = 0;

  /** @param seed of the file, see {@link seedOf} */
  encode(
    kind: number,
    slot: number,
    version: number,
    dueMs: number,
    key: string,
    value: Uint8Array,
    seed: number,
    offset: number,
  ) {
    const length = dataRecordBytes(key.length, value.length);
    if (this.#buffer.bytes.length < length) this.#buffer = bufferOf(new Uint8Array(length));
    const { bytes, view } = this.#buffer;
    const keyEnd = DATA_HEAD_BYTES + key.length;
    view.setUint8(KIND_AT, kind);
    view.setUint8(9, 0);
    view.setUint16(10, slot, true);
    view.setUint16(12, key.length, true);
    view.setUint16(14, 0, true);
    view.setUint32(16, value.length, true);
    view.setFloat64(20, version, true);
    view.setFloat64(28, dueMs, true);
    writeBinary(key, bytes, DATA_HEAD_BYTES);
    bytes.set(value, keyEnd);
    this.checksum = crc32Within(bytes, 8, length);
    view.setUint32(4, this.checksum, true);
    return settled(bytes.subarray(0, length), keyEnd, seed, offset);
  }
}

/** Makes a record valid at its place, and there alone; returns it. */
export function settled(record: Uint8Array, keyEnd: number, seed: number, offset: number): Uint8Array {
  const checksum = crc32Within(record, 4, keyEnd, placeSeed(seed, offset));
  for (let i = 0; i < 4; i++) record[i] = checksum >>> 8 * i;
  return record;
}

/** The head at `at`, valid or not; undefined when it cannot be one. */
export function readDataHead({ bytes, view }: Buffer, at: number): DataHead | undefined {
  if (at + DATA_HEAD_BYTES > bytes.length) return undefined;
  const kind = view.getUint8(at + KIND_AT);
  const keyBytes = view.getUint16(at + 12, true);
  const keyEnd = at + DATA_HEAD_BYTES + keyBytes;
  if (kind < PUT || kind > RESULTS || keyEnd > bytes.length) return undefined;
  return {
    kind,
    checksum: view.getUint32(at + 4, true),
    slot: view.getUint16(at + 10, true),
    keyBytes,
    valueBytes: view.getUint32(at + 16, true),
    version: view.getFloat64(at + 20, true),
    dueMs: view.getFloat64(at + 28, true),
  };
}

/** Checksum of the content of the record in these bytes, to be compared with the one it was given. */
export function dataChecksum(bytes: Uint8Array, from = 0, to: number = bytes.length): number {
  return crc32Within(bytes, from + 8, to);
}

/** The seed of all records in a file. */
export function seedOf(salt: number, fileIndex: number, generation: number): number {
  return (salt ^ Math.imul(fileIndex + 1, 0x85ebca6b) ^ Math.imul(generation + 1, 0xc2b2ae35)) >>> 0;
}

const WINDOW_BYTES = 1 << 20;
/** Longer values are not verified while scanning, only when they are read: starting must not read all data. */
const VERIFIED_VALUE_BYTES_MAX = 64 << 10;

/** A record of a data file. */
export interface ScannedData extends DataHead {
  readonly key: string;
  readonly offset: number;
  /** The record's bytes; empty for values too long. Valid until the next one is read. */
  readonly bytes: Uint8Array;
}

/** Whether the value is as it was written. One that is too long to be verified here only has to be complete. */
export function isIntact(
  file: DataFile,
  { offset, keyBytes, valueBytes, bytes, checksum }: ScannedData,
): boolean {
  const isComplete = offset + dataRecordBytes(keyBytes, valueBytes) <= file.storedBytes;
  return isComplete && (bytes.length === 0 || dataChecksum(bytes) === checksum);
}

/** Bytes that are no part of any valid record. */
export interface BrokenData {
  readonly offset: number;
  readonly end: number;
  /** Some of them could not be read from the disk. */
  readonly unreadable: boolean;
}

/** Tells people what is wrong with the bytes. */
export function whyBroken({ offset, end, unreadable }: BrokenData): string {
  return `${end - offset} bytes ${unreadable ? "cannot be read from the disk" : "are no valid record"}`;
}

/**
 * Reads a data file's records in order, `file.size` bytes of it. Records are found again behind broken bytes, as which
 * blocks count that the disk cannot read.
 */
export class DataScan {
  #memory: Uint8Array;
  /** The part of the file in memory, and the offset at which it begins. */
  #window: Buffer = bufferOf(new Uint8Array(0));
  #start = 0;
  /** Next byte to read. */
  offset = 0;
  #prefetchedOffset = 0;
  readonly broken: BrokenData[] = [];
  /** Numbers of the blocks that the disk could not read. */
  readonly #unreadable = new Set<number>();

  /** @param memory to read into, of the caller's choice; nobody else may use it meanwhile */
  constructor(readonly file: DataFile, memory = new Uint8Array(Math.min(WINDOW_BYTES, file.size))) {
    this.#memory = memory;
  }

  /** The next record that begins before `until`; undefined when there is none. */
  next(until = Infinity): ScannedData | undefined {
    while (this.offset < Math.min(this.file.size, until)) {
      const head = this.#headAt(this.offset);
      if (head !== undefined) return this.#take(head);
      this.#skip(until);
    }
    return undefined;
  }

  /** Brings the next bytes into the page cache, and those that the scan reads ahead. */
  async prefetch(bytes: number): Promise<void> {
    const from = Math.max(this.offset, this.#prefetchedOffset);
    this.#prefetchedOffset = this.offset + bytes + this.#memory.length;
    await this.file.prefetch(from, this.#prefetchedOffset - from);
  }

  #take(head: DataHead): ScannedData {
    const offset = this.offset;
    const length = dataRecordBytes(head.keyBytes, head.valueBytes);
    const whole = head.valueBytes <= VERIFIED_VALUE_BYTES_MAX;
    this.#need(offset, whole ? length : DATA_HEAD_BYTES + head.keyBytes);
    const at = offset - this.#start;
    const key = readBinary(this.#window.bytes, at + DATA_HEAD_BYTES, at + DATA_HEAD_BYTES + head.keyBytes);
    const bytes = whole ? this.#window.bytes.subarray(at, at + length) : this.#window.bytes.subarray(0, 0);
    this.offset = Math.min(offset + length, this.file.size);
    // Written out: to spread the head costs more than all the rest.
    const { kind, checksum, slot, keyBytes, valueBytes, version, dueMs } = head;
    return { kind, checksum, slot, keyBytes, valueBytes, version, dueMs, key, offset, bytes };
  }

  #skip(until: number): void {
    const from = this.offset;
    const end = Math.min(this.file.size, until);
    do {
      const { bytes } = this.#window;
      let kindAt = this.offset + 1 + KIND_AT - this.#start;
      // No kind is 0: runs of zeros are passed over quickly.
      while (kindAt < bytes.length && bytes[kindAt] === 0) kindAt++;
      this.offset = Math.min(this.#start + kindAt - KIND_AT, end);
    } while (this.offset < end && this.#headAt(this.offset) === undefined);
    const unreadable = [...this.#unreadable].some((number) =>
      number * BLOCK_BYTES < this.offset && (number + 1) * BLOCK_BYTES > from
    );
    this.broken.push({ offset: from, end: this.offset, unreadable });
  }

  /** The head of the record at `offset`; undefined when none is valid there. */
  #headAt(offset: number): DataHead | undefined {
    this.#need(offset, DATA_HEAD_BYTES + KEY_BYTES_MAX);
    const { bytes, view } = this.#window;
    const at = offset - this.#start;
    const head = readDataHead(this.#window, at);
    if (head === undefined) return undefined;
    const keyEnd = at + DATA_HEAD_BYTES + head.keyBytes;
    const checksum = crc32Within(bytes, at + 4, keyEnd, placeSeed(this.file.seed, offset));
    return checksum === view.getUint32(at, true) ? head : undefined;
  }

  /** Has `length` bytes from `offset` on in memory, or those up to the end of the file. */
  #need(offset: number, length: number): void {
    const end = Math.min(offset + length, this.file.size);
    const readEnd = this.#start + this.#window.bytes.length;
    if (offset >= this.#start && end <= readEnd) return;
    if (this.#memory.length < end - offset) this.#memory = new Uint8Array(end - offset);
    // Behind a long value that was passed over there may be another one. Small records are read ever more at once.
    const ahead = offset > readEnd ? 0 : 4 * this.#window.bytes.length;
    const bytes = Math.min(Math.max(end - offset, ahead), this.file.size - offset);
    this.#window = bufferOf(this.#memory.subarray(0, bytes));
    for (const number of this.file.fillReadable(this.#window.bytes, offset)) this.#unreadable.add(number);
    this.#start = offset;
  }
}
