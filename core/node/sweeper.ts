/** Deletes the rows that flushes have hidden, and then their floors, for the slots that this node owns. */

import { floorKey, removedFloor } from "../keyspace/floors.ts";
import { type Effect, Space } from "../keyspace/rows.ts";
import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import { throttleAfter } from "../platform/own_time.ts";
import type { Clock } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import type { Engine } from "../storage/engine.ts";
import { bytesOf, isFileFree } from "../txn/slot.ts";
import { partSizeOf } from "../txn/execution/thresholds.ts";
import { Trouble } from "../platform/troubles.ts";
import { cleanupFailure } from "./collector.ts";

/** The longest that the sweep works in one turn. The rows of collections may have to come from the disk. */
const TURN_MS = 4;
/** The number of rows that the search for flushed keys visits between two checks of its time limit. */
const SCANNED_ROWS = 64;
/** A slot that takes no records, or whose rows cannot be read, is tried again after this time. */
const RETRY_MS = 50;

/**
 * Returns the error for a call that cannot be served until the slot's flushed keys are all deleted. Its client retries,
 * however long that takes.
 */
export function stillSweeping(slot: number): KvError {
  return new KvError("overloaded", `slot ${slot} is still deleting the keys of a flush`, { slot });
}

/**
 * Deletes flushed keys in the background. A flush only writes a floor, a row that hides all older keys of a database,
 * so the slot's next owner can continue the work from that row. No command sees the hidden keys, so deleting them needs
 * no grant. Without floors it runs no timer.
 */
export class Sweeper {
  /** The slots that are ready for the next record that deletes flushed keys, in order. */
  readonly #due = new Set<number>();
  /** The slots that wait for their last record of deletes to commit, or for a retry. None of them is in `#due`. */
  readonly #waiting = new Set<number>();
  /**
   * Where the search for flushed keys continues, by slot and database. The search wraps around, so any position will
   * do.
   */
  readonly #cursors: number[][] = [];
  /** The size limits for one record that deletes flushed keys. A turn also looks at no more than `partRows` rows. */
  readonly #size: ReturnType<typeof partSizeOf>;
  #rowsLeft = 0;
  #turnEndMs = 0;
  #isRunning = false;
  #isStopped = false;
  readonly #trouble: Trouble;

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Pick<Ownership, "owners">,
    private readonly clock: Clock,
    config: Pick<Config, "largeRows">,
  ) {
    this.#trouble = new Trouble(engine.options, "cleanup");
    this.#size = partSizeOf(config);
  }

  /**
   * Schedules a step if the slot has flushed keys. Call it whenever an owner has committed records, which it also does
   * when it begins to serve.
   */
  consider(slot: number): void {
    if (!this.engine.slot(slot).hasFloors || this.#waiting.has(slot)) return;
    this.#due.add(slot);
    if (!this.#isRunning) void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(): Promise<void> {
    const { clock } = this;
    this.#isRunning = true;
    // It yields even without a delay: the owner is in the middle of a commit.
    await clock.sleep(this.engine.limits.sweepDelayMs);
    while (this.#due.size > 0 && !this.#isStopped) {
      const startMs = clock.monotonicMs();
      this.#turn(startMs);
      await throttleAfter(clock, startMs, 1);
    }
    this.#isRunning = false;
  }

  /**
   * Deletes some flushed keys in each slot that is ready for it, until this turn's budget of time or rows is used up.
   * So small slots share a turn, and an fsync.
   */
  #turn(startMs: number): void {
    this.#rowsLeft = this.#size.partRows;
    this.#turnEndMs = startMs + TURN_MS;
    for (const slot of [...this.#due]) {
      this.#due.delete(slot);
      const owner = this.ownership.owners.get(slot);
      if (owner?.state === "serving") this.#step(owner);
      if (this.#isTurnOver) return;
    }
  }

  get #isTurnOver(): boolean {
    return this.#rowsLeft <= 0 || this.clock.monotonicMs() >= this.#turnEndMs;
  }

  /**
   * Appends one record of deletes for the slot. A backup's hold does not stop that, because the hold waits for the
   * sweep.
   */
  #step(owner: SlotOwner): void {
    const { slot, appender } = owner;
    const done = () => {
      this.#waiting.delete(slot);
      this.consider(slot);
    };
    const failed = () => void this.clock.after(RETRY_MS, done);
    this.#waiting.add(slot);
    try {
      if (owner.exchangeRefusal() !== undefined) return failed();
      const effects = this.#effects(owner);
      appender.whenCommitted(effects.length > 0 ? appender.sweep(effects) : appender.pendingLsn, {
        done,
        failed,
      });
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      this.#trouble.report(cleanupFailure(slot, error));
      failed();
    }
  }

  /**
   * Returns the effects of the slot's next record that deletes flushed keys. There are none if the search has met only
   * keys that were written since the flush.
   */
  #effects(owner: SlotOwner): Effect[] {
    const view = this.engine.slot(owner.slot);
    const effects: Effect[] = [];
    for (const db of view.databasesWithFloors()) {
      if (this.#addDeletes(owner, db, effects) < view.flushedIn(db)) break;
      const key = floorKey(db);
      // An uncommitted floor hides further rows.
      const isRaised = owner.appender.pending.lastOfRow(Space.Floors, key) !== undefined;
      if (!isRaised) effects.push(removedFloor(db));
    }
    return effects;
  }

  /**
   * Adds the deletes of the database's next flushed keys to `effects`, and returns the number of those keys. It stops
   * at the end of the database, so it adds none twice.
   */
  #addDeletes({ slot, appender }: SlotOwner, db: number, effects: Effect[]): number {
    const { engine } = this;
    const cursors = this.#cursors[slot] ??= [];
    const flushed = engine.slot(slot).flushedIn(db);
    let bytes = effects.reduce((sum, effect) => sum + bytesOf(effect), 0);
    let count = 0;
    while (count < flushed) {
      const scanned = Math.min(SCANNED_ROWS, this.#size.partRows);
      const { keys, next } = engine.flushed.scan(slot, db, cursors[db] ?? 0, scanned);
      this.#rowsLeft -= Math.max(1, keys.length);
      for (const key of keys) {
        if (bytes >= this.#size.partBytes) return count;
        const deletes = isFileFree(engine, key, "write") ? appender.unswept.deletesOf(db, key) : [];
        if (deletes.length > 0) count++;
        for (const effect of deletes) bytes += bytesOf(effect);
        effects.push(...deletes);
      }
      cursors[db] = next;
      if (next === 0 || this.#isTurnOver) return count;
    }
    cursors[db] = 0;
    return count;
  }
}
