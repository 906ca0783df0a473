/** The committed records of one slot that a follower or a watch has yet to read. */

import { assert } from "../../platform/assert.ts";
import { bufferOf, type EncodedRecord, recordIn } from "./record.ts";
import type { Chunk, Spool } from "./spool.ts";

const NOTHING = new Uint8Array(0);

/** The position of a record in its slot's log. */
interface Position {
  readonly lsn: number;
  readonly epoch: number;
}

/**
 * A chunk of records that was stored in the spool, the node's temporary files, with the log position of its last
 * record.
 */
interface Spooled extends Position {
  readonly chunk: Chunk;
}

/**
 * A gapless range of a slot's log that followers or watches have yet to read. It is kept in the spool, the node's
 * temporary files, so its memory grows by chunks and not by records.
 */
export class Backlog {
  /** The log position just before the backlog's first record, or undefined while the backlog is not in use. */
  #base: Position | undefined;
  /** The LSN of the last record that was added to the backlog, or of the position before its start if it is empty. */
  #lastLsn = 0;
  /** The chunks in the spool, in ascending order of LSN. */
  readonly #spooled: Spooled[] = [];
  /**
   * The memory in which the newest records collect until they are stored in a temporary file as one chunk. Its first
   * `#openBytes` are in use.
   */
  #open = NOTHING;
  #openBytes = 0;
  /** The records of the chunk that was read last. */
  #read: readonly EncodedRecord[] = [];

  constructor(private readonly spool: Spool) {}

  /** Adds the records that follow `previous` in the log. */
  add(previous: Position, records: readonly EncodedRecord[]): void {
    if (this.#base === undefined) this.#startAfter(previous);
    assert(previous.lsn === this.#lastLsn, "a backlog has no gaps");
    for (const record of records) {
      this.#gather(record);
      if (this.#openBytes >= this.spool.chunkBytes) this.#store(record);
    }
  }

  /**
   * Returns the record with this LSN or, if the log has skipped that LSN, the record after the skip. Returns undefined
   * if it was not kept or is lost. The record's memory stays valid.
   */
  at(lsn: number): EncodedRecord | undefined {
    if (this.#base === undefined || lsn <= this.#base.lsn || lsn > this.#lastLsn) return undefined;
    if (this.#read.length === 0 || lsn < this.#read[0]!.lsn || lsn > this.#read.at(-1)!.lsn) {
      const spooled = this.#spooled[countBelow(this.#spooled, lsn)];
      const bytes = spooled ? this.spool.read(spooled.chunk) : this.#open.slice(0, this.#openBytes);
      this.#read = recordsIn(bytes ?? NOTHING);
    }
    return this.#read[countBelow(this.#read, lsn)];
  }

  /**
   * Returns the epoch of the record at this LSN. It is also known for the record before the first one, where a
   * follower's log may end.
   */
  epochAt(lsn: number): number | undefined {
    return lsn === this.#base?.lsn ? this.#base.epoch : this.at(lsn)?.epoch;
  }

  /**
   * Returns the size of the records after `lsn`, or undefined if not all of them are kept. Within a chunk, it takes all
   * records to be of one size.
   */
  bytesAfter(lsn: number): number | undefined {
    if (this.#base === undefined || lsn < this.#base.lsn) return undefined;
    const chunks = this.#spooled.map(({ lsn, chunk }) => ({ lastLsn: lsn, bytes: chunk.length }));
    chunks.push({ lastLsn: this.#lastLsn, bytes: this.#openBytes });
    let total = 0;
    let previousLsn = this.#base.lsn;
    for (const { lastLsn, bytes } of chunks) {
      if (lastLsn > Math.max(lsn, previousLsn)) {
        total += bytes * Math.min(1, (lastLsn - lsn) / (lastLsn - previousLsn));
      }
      previousLsn = lastLsn;
    }
    return Math.round(total);
  }

  /** Releases the chunks that have no record after `lsn`. */
  trim(lsn: number): void {
    for (const last of this.#spooled.splice(0, countBelow(this.#spooled, lsn + 1))) {
      this.spool.release(last.chunk);
      this.#base = { lsn: last.lsn, epoch: last.epoch };
    }
  }

  clear(): void {
    if (this.#base === undefined) return;
    this.trim(Infinity);
    this.#base = undefined;
    this.#open = NOTHING;
    this.#openBytes = 0;
    this.#read = [];
  }

  #startAfter({ lsn, epoch }: Position): void {
    this.clear();
    this.#base = { lsn, epoch };
    this.#lastLsn = lsn;
  }

  #gather(record: EncodedRecord): void {
    const end = this.#openBytes + record.byteLength;
    if (end > this.#open.length) {
      const grown = new Uint8Array(Math.max(end, 2 * this.#openBytes));
      grown.set(this.#open);
      this.#open = grown;
    }
    record.copyTo(this.#open, this.#openBytes);
    this.#openBytes = end;
    this.#lastLsn = record.lsn;
  }

  #store(last: Position): void {
    const chunk = this.spool.store(this.#open.subarray(0, this.#openBytes));
    if (chunk === undefined) return this.#startAfter(last);
    this.#spooled.push({ lsn: last.lsn, epoch: last.epoch, chunk });
    this.#openBytes = 0;
    if (this.#open.length > 2 * this.spool.chunkBytes) this.#open = NOTHING;
  }
}

function recordsIn(bytes: Uint8Array): EncodedRecord[] {
  const buffer = bufferOf(bytes);
  const records: EncodedRecord[] = [];
  for (let at = 0; at < bytes.length; at += records.at(-1)!.byteLength) records.push(recordIn(buffer, at));
  return records;
}

/** How many of the ascending positions lie below `lsn`. */
function countBelow(positions: readonly Position[], lsn: number): number {
  let low = 0;
  let high = positions.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (positions[middle]!.lsn < lsn) low = middle + 1;
    else high = middle;
  }
  return low;
}
