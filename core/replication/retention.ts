/** Decides which committed records an owner keeps in its backlog, and for how long. */

import type { Cancel } from "../platform/ports.ts";
import type { InSyncSet } from "./in_sync_set.ts";
import type { Progress } from "./progress.ts";
import type { Engine } from "../storage/engine.ts";
import { Backlog } from "../storage/log/backlog.ts";
import type { EncodedRecord } from "../storage/log/record.ts";

/**
 * The owner stops keeping records for absent followers when the records kept on disk exceed the slot's size by this
 * many times `checkpointBytes`. A snapshot is then cheaper.
 */
const ABSENT_CHECKPOINTS = 4;

/** The committed records of one slot that a follower or a reader, such as a backup's watch, still needs. */
export class Retention {
  readonly #backlog: Backlog;
  /** The readers for which committed records are kept. Each returns the LSN that it has read through. */
  readonly #readers = new Set<() => number>();

  constructor(
    private readonly engine: Engine,
    private readonly slot: number,
    private readonly inSync: InSyncSet,
  ) {
    this.#backlog = new Backlog(engine.spool);
  }

  /**
   * Keeps the records that commit from now on for {@link recordAt}, until `readLsn` has passed them or the returned
   * function is called. They may still be dropped if the disk space for them runs out.
   */
  retain(readLsn: () => number): Cancel {
    this.#readers.add(readLsn);
    return () => void this.#readers.delete(readLsn);
  }

  /** Keeps newly committed records if anyone needs them. `lsn` and `epoch` are those of the record before them. */
  committed(lsn: number, epoch: number, records: readonly EncodedRecord[]): void {
    if (this.#retainedLsn() === Infinity) this.#backlog.clear();
    else this.#backlog.add({ lsn, epoch }, records);
  }

  recordAt(lsn: number): EncodedRecord | undefined {
    return this.#backlog.at(lsn);
  }

  epochAt(lsn: number): number | undefined {
    return this.#backlog.epochAt(lsn);
  }

  /**
   * Returns how many committed bytes the follower lacks, apart from a snapshot that is in progress. If its records are
   * not kept, it will need a snapshot of the whole slot.
   */
  bytesMissingAt({ counts, ackedLsn, retainedLsn, phase, isSnapshotting }: Progress): number {
    const { committedLsn, bytes } = this.engine.slot(this.slot);
    if (counts || ackedLsn >= committedLsn) return 0;
    const keptBytes = retainedLsn === Infinity ? undefined : this.#backlog.bytesAfter(retainedLsn);
    return keptBytes ?? (phase === "snapshot" || isSnapshotting ? 0 : bytes);
  }

  clear(): void {
    this.#backlog.clear();
  }

  /** Releases the records that nobody needs any more. To be called periodically. */
  trim(nowMs: number): void {
    const { spool, limits } = this.engine;
    const slotBytes = this.engine.slot(this.slot).bytes;
    const isSnapshotCheaper = spool.bytes > slotBytes + ABSENT_CHECKPOINTS * limits.checkpointBytes;
    if (isSnapshotCheaper) { for (const follower of this.inSync.followers) follower.giveUpIfAbsent(nowMs); }
    const lsn = this.#retainedLsn();
    if (lsn === Infinity) this.#backlog.clear();
    else this.#backlog.trim(lsn);
  }

  /** Returns the LSN after which a follower or reader still needs the committed records, or Infinity if none does. */
  #retainedLsn(): number {
    let least = Infinity;
    for (const { retainedLsn } of this.inSync.followers) least = Math.min(least, retainedLsn);
    for (const readLsn of this.#readers) least = Math.min(least, readLsn());
    return least;
  }
}
