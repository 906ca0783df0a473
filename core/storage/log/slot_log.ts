import { assert } from "../../platform/assert.ts";
import { recordsBetween } from "../../ring/ring.ts";
import { type EncodedRecord, type LogRecord, RecordKind } from "./record.ts";

/**
 * The log of a slot in memory: its uncommitted records, and how far it is written, synced and committed. An append
 * changes the end of the log at once, and all else when it is durable.
 */
export class SlotLog {
  /** committedLsn <= durableLsn <= lastLsn */
  committedLsn = 0;
  committedEpoch = 0;
  durableLsn = 0;
  /** durableLsn <= writtenLsn <= lastLsn, unless a truncation is on its way to the disk. */
  writtenLsn = 0;
  damage: Damage | undefined;
  /** Names the work on the whole copy. Until it is done, nobody else may append to the copy or read it. */
  busy: string | undefined;
  /** The records above committedLsn, in order. */
  readonly tail: EncodedRecord[] = [];
  /** In order of appending. No group from before may raise durableLsn above them. */
  readonly #cuts: Cut[] = [];

  constructor(readonly slot: number) {}

  get lastLsn(): number {
    return this.tail.at(-1)?.lsn ?? this.committedLsn;
  }

  get lastEpoch(): number {
    return this.tail.at(-1)?.epoch ?? this.committedEpoch;
  }

  /** Epoch of the record, for the tail and the one before it; undefined for others. */
  epochAt(lsn: number): number | undefined {
    if (lsn === this.committedLsn) return this.committedEpoch;
    const record = this.recordFrom(lsn);
    return record?.lsn === lsn ? record.epoch : undefined;
  }

  /** The record of the tail that has this LSN, or has skipped it. */
  recordFrom(lsn: number): EncodedRecord | undefined {
    return lsn > this.committedLsn ? this.tail[this.#countThrough(lsn - 1)] : undefined;
  }

  /** How many records of the tail have this LSN or a lower one. committedLsn <= lsn */
  #countThrough(lsn: number): number {
    const { tail, committedLsn, lastLsn } = this;
    if (lsn >= lastLsn) return tail.length;
    const hasSkipped = lastLsn - committedLsn > tail.length;
    return hasSkipped ? tail.findIndex((record) => record.lsn > lsn) : lsn - committedLsn;
  }

  /** The records above committedLsn that the disk has: also those cut by a record that is not durable yet. */
  logged(): { readonly tail: EncodedRecord[]; readonly durableLsn: number } {
    const { tail, durableLsn } = this.#cuts[0] ?? this;
    const inLog = ({ lsn }: LogRecord) => lsn > this.committedLsn && lsn <= durableLsn;
    return { tail: tail.filter(inLog), durableLsn };
  }

  /** Puts the record behind the tail, or cuts the tail; throws a RangeError when it does not fit there. */
  append(record: EncodedRecord): Undo {
    const { kind, lsn, epoch } = record;
    if (kind === RecordKind.Truncate) return this.#cut(lsn);
    if (!follows(record, this.lastLsn) || epoch < this.lastEpoch) {
      throw new RangeError(
        `slot ${this.slot}: record (epoch ${epoch}, lsn ${lsn}) does not follow ` +
          `(epoch ${this.lastEpoch}, lsn ${this.lastLsn})`,
      );
    }
    this.tail.push(record);
    return this.#pop;
  }

  /** Notes that the record was written to the log's file; called for each once, in the order of appending. */
  written({ kind, lsn }: LogRecord): void {
    this.writtenLsn = kind === RecordKind.Truncate ? Math.min(this.writtenLsn, lsn) : lsn;
  }

  /** Notes that the record is on stable storage; called for each once, in the order of appending. */
  settled({ kind, lsn }: LogRecord): void {
    if (kind === RecordKind.Truncate) return void this.#cuts.shift();
    let reach = lsn;
    for (const cut of this.#cuts) {
      cut.durableLsn = Math.max(cut.durableLsn, reach);
      reach = Math.min(reach, cut.lsn);
    }
    this.durableLsn = Math.max(this.durableLsn, reach);
  }

  /** To be called after each group. */
  check(): void {
    const { committedLsn, durableLsn, writtenLsn, lastLsn } = this;
    assert(committedLsn <= durableLsn && durableLsn <= lastLsn, "committedLsn <= durableLsn <= lastLsn");
    const isCut = this.#cuts.length > 0;
    assert(
      isCut || (durableLsn <= writtenLsn && writtenLsn <= lastLsn),
      "durableLsn <= writtenLsn <= lastLsn",
    );
  }

  /** Takes the records through `lsn` out of the tail, as committed. */
  take(lsn: number): EncodedRecord[] {
    if (lsn > this.durableLsn) {
      throw new RangeError(
        `slot ${this.slot}: commit of lsn ${lsn} above the durable lsn ${this.durableLsn}`,
      );
    }
    if (lsn <= this.committedLsn) return [];
    const taken = this.tail.splice(0, this.#countThrough(lsn));
    const last = taken.at(-1);
    if (last === undefined) return taken;
    this.committedLsn = last.lsn;
    this.committedEpoch = last.epoch;
    return taken;
  }

  /** Another copy is in place, which is committed through `lsn`: the log goes on behind that. */
  goOnBehind(lsn: number, epoch: number): void {
    assert(this.#cuts.length === 0 && this.durableLsn === this.lastLsn, "all of a replaced log is durable");
    this.tail.length = 0;
    this.committedLsn = this.durableLsn = this.writtenLsn = lsn;
    this.committedEpoch = epoch;
  }

  readonly #pop: Undo = () => {
    this.tail.pop();
  };

  #cut(lsn: number): Undo {
    if (this.epochAt(lsn) === undefined) {
      throw new RangeError(
        `slot ${this.slot}: truncation to lsn ${lsn} is not within ${this.committedLsn}..${this.lastLsn}`,
      );
    }
    const cut = { lsn, tail: this.tail.slice(), durableLsn: this.durableLsn };
    const removed = this.tail.splice(this.#countThrough(lsn));
    this.#cuts.push(cut);
    this.durableLsn = Math.min(this.durableLsn, lsn);
    return () => {
      this.#cuts.pop();
      this.tail.push(...removed);
      this.durableLsn = cut.durableLsn;
    };
  }
}

/** Whether no record is missing before this one. An epoch begins without a skip: its LSN may be of another lineage. */
export function follows({ kind, lsn }: LogRecord, lastLsn: number): boolean {
  return lsn === lastLsn + 1 || kind !== RecordKind.EpochStart && recordsBetween(lastLsn, lsn) === 1;
}

/** Takes an append back; in the reverse order of the appends. */
export type Undo = () => void;

/** A truncation that is not durable yet. */
interface Cut {
  readonly lsn: number;
  /** The tail and the slot's durableLsn if it is taken back. */
  readonly tail: readonly EncodedRecord[];
  durableLsn: number;
}

/** Where a slot's copy was found to be broken. It is not served until it was fetched as a whole or salvaged. */
export interface Damage {
  readonly file: string;
  /** Byte in the file. */
  readonly offset: number;
  readonly reason: string;
}
