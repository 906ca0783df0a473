/** The first phase of an external merge sort: collects named records in memory, and sorts them into runs. */

import type { Extent, ScratchFile } from "./scratch_file.ts";
import { assert } from "../platform/assert.ts";
import { readBinary, writeBinary } from "../platform/bytes.ts";

/** The size of a record's head: the lengths of its name and of its content, each a u32. Those two follow it. */
export const HEAD_BYTES = 8;
export const CONTENT_LENGTH_AT = 4;
/** What a record takes in memory beside its bytes, while it is sorted. */
const ENTRY_BYTES = 32;
const BUFFER_BYTES_MIN = 4 << 10;
/** A run goes to its file in writes of this size. */
const WRITE_BYTES = 256 << 10;

/**
 * A _sort key_ is a double that holds `DIGITS` bytes of a name, followed by the record's number. A digit is a byte plus
 * 1, or 0 after the name's end.
 */
const DIGITS = 4;
const RADIX = 257;
const RECORDS_MAX = 2 ** 20;

/**
 * Records in memory, encoded as a run has them. They are neither strings nor in a map, so the garbage collector has no
 * work with them. A record is known by its offset, and one buffer may hold the records of several runs.
 */
export class RecordBuffer {
  #bytes = new Uint8Array(BUFFER_BYTES_MIN);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;
  #count = 0;
  /** The offset of the newest record. */
  #newest = 0;

  /** The memory that the records need. Spill them before this reaches 32 MiB, so that one sort can take them. */
  get memoryBytes(): number {
    return this.#length + ENTRY_BYTES * this.#count;
  }

  /** Adds a record, and returns its offset. Strings are binary. */
  add(name: string, content: Uint8Array | string): number {
    const at = this.#newest = this.#reserve(HEAD_BYTES + name.length);
    this.#count++;
    this.#view.setUint32(at, name.length);
    this.#view.setUint32(at + CONTENT_LENGTH_AT, 0);
    writeBinary(name, this.#bytes, at + HEAD_BYTES);
    this.extend(content);
    return at;
  }

  /** Appends to the content of the newest record. */
  extend(content: Uint8Array | string): void {
    const { length } = content;
    const at = this.#reserve(length);
    if (typeof content === "string") writeBinary(content, this.#bytes, at);
    else this.#bytes.set(content, at);
    this.#view.setUint32(
      this.#newest + CONTENT_LENGTH_AT,
      this.#view.getUint32(this.#newest + CONTENT_LENGTH_AT) + length,
    );
  }

  /** Appends these records to the file as one run. Of those with the same name, only the last is written. */
  writeRun(file: ScratchFile, offsets: readonly number[]): Extent {
    const { length: position } = file;
    const sorted = this.#sorted(offsets);
    const length = sorted.reduce((sum, offset) => sum + this.#endOf(offset) - offset, 0);
    const chunk = new Uint8Array(Math.min(length, WRITE_BYTES));
    let filled = 0;
    for (const offset of sorted) {
      const record = this.#bytes.subarray(offset, this.#endOf(offset));
      if (filled > 0 && filled + record.length > chunk.length) {
        file.append(chunk.subarray(0, filled));
        filled = 0;
      }
      if (record.length > chunk.length) file.append(record);
      else {
        chunk.set(record, filled);
        filled += record.length;
      }
    }
    if (filled > 0) file.append(chunk.subarray(0, filled));
    return { position, length };
  }

  /** Yields what a run of these records would have. The contents are views of the buffer. */
  *entries(offsets: readonly number[]): Generator<[name: string, content: Uint8Array]> {
    for (const offset of this.#sorted(offsets)) {
      const contentAt = offset + HEAD_BYTES + this.#view.getUint32(offset);
      const name = readBinary(this.#bytes, offset + HEAD_BYTES, contentAt);
      yield [name, this.#bytes.subarray(contentAt, this.#endOf(offset))];
    }
  }

  /** Drops all records, and keeps their memory for the next ones. */
  clear(): void {
    this.#length = 0;
    this.#count = 0;
  }

  /** Makes room for more bytes at the end, and returns their offset. */
  #reserve(bytes: number): number {
    this.#length += bytes;
    if (this.#length > this.#bytes.length) {
      const larger = new Uint8Array(Math.ceil(1.5 * this.#length));
      larger.set(this.#bytes);
      this.#bytes = larger;
      this.#view = new DataView(larger.buffer);
    }
    return this.#length - bytes;
  }

  #endOf(offset: number): number {
    return offset + HEAD_BYTES + this.#view.getUint32(offset) +
      this.#view.getUint32(offset + CONTENT_LENGTH_AT);
  }

  /**
   * Sorts records by name, and keeps the last of each name. The runtime sorts numbers several times as fast as strings.
   * So this sorts by the first bytes of the names, and then each group of ties by the next bytes.
   */
  #sorted(offsets: readonly number[]): number[] {
    assert(offsets.length <= RECORDS_MAX, "a sort key has room for the number of each record");
    const keys = new Float64Array(offsets.length).map((_, number) => number);
    const sorted: number[] = [];
    // The ranges of `keys` that are left, with the lowest one last. The names in each agree up to its depth.
    const groups = keys.length === 0 ? [] : [{ from: 0, to: keys.length, depth: 0 }];
    while (groups.length > 0) {
      const { from, to, depth } = groups.pop()!;
      const last = offsets[numberIn(keys[to - 1]!)]!;
      if (to - from === 1 || this.#view.getUint32(last) < depth) {
        sorted.push(last);
        continue;
      }
      this.#sortByDigits(keys.subarray(from, to), offsets, depth);
      for (let at = to - 1, end = to; at >= from; at--) {
        if (at > from && digitsIn(keys[at - 1]!) === digitsIn(keys[at]!)) continue;
        groups.push({ from: at, to: end, depth: depth + DIGITS });
        end = at;
      }
    }
    return sorted;
  }

  /** Gives the sort keys the digits of their names from `depth` on, and sorts them. */
  #sortByDigits(keys: Float64Array, offsets: readonly number[], depth: number): void {
    const bytes = this.#bytes;
    let isSorted = true;
    for (let i = 0; i < keys.length; i++) {
      const number = numberIn(keys[i]!);
      const offset = offsets[number]!;
      const length = this.#view.getUint32(offset);
      let digits = 0;
      for (let at = depth; at < depth + DIGITS; at++) {
        digits = digits * RADIX + (at < length ? bytes[offset + HEAD_BYTES + at]! + 1 : 0);
      }
      keys[i] = digits * RECORDS_MAX + number;
      if (i > 0 && keys[i]! < keys[i - 1]!) isSorted = false;
    }
    if (!isSorted) keys.sort();
  }
}

function digitsIn(sortKey: number): number {
  return Math.floor(sortKey / RECORDS_MAX);
}

function numberIn(sortKey: number): number {
  return sortKey & (RECORDS_MAX - 1);
}
