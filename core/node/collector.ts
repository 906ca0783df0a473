/** Deletes the pages that garbage rows name, for the slots that this node owns. */

import { sweep, type SweptPages } from "../keyspace/tree/garbage.ts";
import { type Effect, RowType, Space } from "../keyspace/rows.ts";
import { KvError } from "../platform/errors.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { throttleAfter } from "../platform/own_time.ts";
import type { Clock } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import type { Engine } from "../storage/engine.ts";
import { isFileFree } from "../txn/slot.ts";
import type { SparedGarbage } from "../txn/staged/spared_garbage.ts";
import { Trouble } from "../platform/troubles.ts";

/**
 * The number of pages of deleted collections that one record of the collector deletes. The record also deletes as many
 * pages as clients have added since the last one, so that they cannot outrun the collector.
 */
const STEP_PAGES = 256;
const STEP_PAGES_MAX = 4096;
/**
 * After it has deleted a set of pages of deleted collections, the collector pauses for up to this many times as long as
 * that took. The factor is lower after a larger set.
 */
const THROTTLE_FACTOR = 8;
/**
 * The delay before the collector tries again to delete unused pages in a slot that took no writes, or whose data file
 * was locked.
 */
const RETRY_MS = 50;

/**
 * Deletes the pages of deleted collections in the background. The pages still to delete are listed in rows of
 * `Space.Garbage`, so the slot's next owner continues where this one stopped. No key reaches these pages, so it needs
 * no delegation. While there are none, it runs no timer.
 */
export class Collector {
  /** The slots that are ready for the collector's next record of page deletes, in order. */
  readonly #due = new Set<number>();
  /** The slots that wait for their last record of page deletes to commit, or for a retry. None of them is in `#due`. */
  readonly #waiting = new Set<number>();
  /**
   * For each slot, where the scan continues over the rows that list the pages of deleted collections (`Space.Garbage`).
   */
  readonly #cursors: number[] = [];
  /**
   * For each slot with garbage, how many pages it should have after the collector's latest record. Clients have added
   * any pages beyond that.
   */
  readonly #goals = new Map<number, number>();
  #isRunning = false;
  #isStopped = false;
  readonly #trouble: Trouble;

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Pick<Ownership, "owners">,
    private readonly clock: Clock,
    private readonly spared: SparedGarbage,
  ) {
    this.#trouble = new Trouble(engine.options, "cleanup");
  }

  /**
   * Schedules the deletion of the slot's pages that belong to deleted collections, if it has any. Call it whenever an
   * owner has committed records, which it also does when it begins to serve, and when rows are no longer spared.
   */
  consider(slot: number): void {
    if (!this.spared.hasCollectable(slot)) return void this.#goals.delete(slot);
    if (this.#waiting.has(slot)) return;
    this.#due.add(slot);
    if (this.#isRunning) return;
    this.#isRunning = true;
    // The owner is in the middle of a commit.
    this.clock.afterTurn(() => void this.#run());
  }

  stop(): void {
    this.#isStopped = true;
  }

  #stepPages(slot: number): number {
    const pages = this.engine.slot(slot).rowsIn(Space.Pages);
    const goal = Math.min(this.#goals.get(slot) ?? pages, pages) - STEP_PAGES;
    this.#goals.set(slot, goal);
    return Math.min(pages - goal, STEP_PAGES_MAX);
  }

  async #run(): Promise<void> {
    const { clock } = this;
    for (const slot of this.#due) {
      if (this.#isStopped) return;
      this.#due.delete(slot);
      const owner = this.ownership.owners.get(slot);
      if (owner?.state !== "serving") continue;
      const pagesMax = this.#stepPages(slot);
      const startMs = clock.monotonicMs();
      this.#step(owner, pagesMax);
      // Writes wait for the memory of these pages.
      const isUrgent = Math.max(this.engine.memory.share, owner.inSync.memoryShare) >= MEMORY_SHARES.full;
      await throttleAfter(clock, startMs, isUrgent ? 0 : THROTTLE_FACTOR * STEP_PAGES / pagesMax);
    }
    this.#isRunning = false;
  }

  #step(owner: SlotOwner, pagesMax: number): void {
    const { slot, appender } = owner;
    const done = () => {
      this.#waiting.delete(slot);
      this.consider(slot);
    };
    const failed = () => {
      this.#goals.delete(slot);
      this.clock.after(RETRY_MS, done);
    };
    this.#waiting.add(slot);
    try {
      const effects = owner.writeRefusal() === undefined ? this.#effects(owner, pagesMax) : undefined;
      if (effects === undefined) failed();
      else if (effects.length === 0) done();
      else appender.whenCommitted(appender.appendEffects(() => effects, true), { done, failed });
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      this.#trouble.report(cleanupFailure(slot, error));
      failed();
    }
  }

  /**
   * Returns the effects of one log record that deletes pages of deleted collections. Returns undefined if locked data
   * files allow none, or if the rows that list those pages are already deleted by uncommitted records.
   */
  #effects({ slot, appender }: SlotOwner, pagesMax: number): Effect[] | undefined {
    const isFree = (name: string) => isFileFree(this.engine, name, "write");
    const sizeOf = (name: string) => {
      const { row, unreadBytes } = appender.head(Space.Pages, name);
      return unreadBytes ?? row?.value.length;
    };
    const from: SweptPages = { isFree, sizeOf, read: (name) => appender.row(Space.Pages, name).row?.value };
    const { rows, next } = this.engine.scans.scanRows(
      slot,
      Space.Garbage,
      this.#cursors[slot] ?? 0,
      pagesMax >> 1,
    );
    const effects: Effect[] = [];
    const collectable = rows.filter(({ key }) => !this.spared.has(key));
    for (const { key: name } of collectable) {
      if (!isFree(name)) return effects.length === 0 ? undefined : effects;
      const value = appender.row(Space.Garbage, name).row?.value;
      if (value === undefined) continue;
      const { pages, rest } = sweep({ name, value }, pagesMax - effects.length, from);
      if (pages.length === 0 && rest !== undefined) return effects.length === 0 ? undefined : effects;
      for (const key of pages) effects.push({ space: Space.Pages, key, row: undefined, expired: false });
      const row = rest && { type: RowType.String, value: rest, expiresAtMs: 0 };
      effects.push({ space: Space.Garbage, key: name, row, expired: false });
      if (rest !== undefined) return effects;
    }
    this.#cursors[slot] = next;
    return effects.length === 0 && collectable.length > 0 ? undefined : effects;
  }
}

/** Describes a failed step for the status, which every user may read. The error about a corrupt value names its key. */
export function cleanupFailure(slot: number, { code, message }: KvError): string {
  return `slot ${slot}: ${code === "damaged" ? "a value is corrupt" : message}`;
}
