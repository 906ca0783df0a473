import { assert } from "../../platform/assert.ts";
import { bufferOf, type EncodedRecord, recordIn } from "./record.ts";

const BEGINS_MIN = 16;

/** The kept records of one slot, without gaps. */
interface Run {
  firstLsn: number;
  /** count <= begins.length */
  count: number;
  /** Where each record begins; the first ones may be gone. */
  begins: Float64Array;
}

/**
 * The last committed records of the slots that this node owns. A follower that lacks no more than these gets them; any
 * other gets a whole copy. The memory is limited for the node as a whole: the oldest records go first.
 *
 * The records are bytes in one piece of memory, which is written round and round. Objects would live just long enough
 * for V8 to move them to the old generation, and would be garbage there.
 */
export class RecentRecords {
  /** By slot. */
  readonly #runs: (Run | undefined)[] = [];
  /** Empty until the first record. Then it has its full size: to grow would hold up the event loop. */
  #memory = bufferOf(new Uint8Array(0));
  /** Where the next record goes, counted over all rounds. */
  #end = 0;

  constructor(private readonly bytesMax: number) {}

  /** The records were committed, in order. */
  add(slot: number, records: readonly EncodedRecord[]): void {
    for (const record of records) {
      if (record.byteLength > this.bytesMax) this.forget(slot);
      else this.#put(this.#runFor(slot, record.lsn), record);
    }
  }

  forget(slot: number): void {
    this.#runs[slot] = undefined;
  }

  /** The committed record, until the next one is added; undefined when it is not kept. */
  at(slot: number, lsn: number): EncodedRecord | undefined {
    const run = this.#runs[slot];
    if (run === undefined || lsn >= run.firstLsn + run.count) return undefined;
    const begin = run.begins[lsn - run.firstLsn];
    if (begin === undefined || this.#isGone(begin)) return undefined;
    // Without `| 0` the offset is a float. Then V8 allocates the offsets of all records.
    return recordIn(this.#memory, begin % this.bytesMax | 0);
  }

  /** The run that the record continues, or a new one. */
  #runFor(slot: number, lsn: number): Run {
    const run = this.#runs[slot];
    if (run === undefined || lsn !== run.firstLsn + run.count) {
      return this.#runs[slot] = { firstLsn: lsn, count: 0, begins: new Float64Array(BEGINS_MIN) };
    }
    if (run.count === run.begins.length) this.#makeRoom(run);
    return run;
  }

  /** Forgets the older half if it is gone. Otherwise the run gets more room. */
  #makeRoom(run: Run): void {
    const { begins, count } = run;
    const half = count / 2;
    if (this.#isGone(begins[half]!)) {
      begins.copyWithin(0, half);
      run.firstLsn += half;
      run.count = half;
    } else {
      run.begins = new Float64Array(2 * count);
      run.begins.set(begins);
    }
  }

  #put(run: Run, record: EncodedRecord): void {
    const bytes = record.byteLength;
    const at = this.#end % this.bytesMax;
    if (at + bytes > this.bytesMax) this.#end += this.bytesMax - at;
    const begin = this.#end % this.bytesMax;
    if (this.#end === 0) this.#memory = bufferOf(new Uint8Array(this.bytesMax));
    record.copyTo(this.#memory.bytes, begin);
    run.begins[run.count++] = this.#end;
    assert(run.count <= run.begins.length, "count <= begins.length");
    this.#end += bytes;
  }

  /** Whether something was written over the record. */
  #isGone(begin: number): boolean {
    return begin < this.#end - this.bytesMax;
  }
}
