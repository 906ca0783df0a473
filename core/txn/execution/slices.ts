/** Long units run in slices, one per turn of the event loop. Between two slices the node goes on with all other keys. */

import { type RowName, rowName } from "../../keyspace/rows.ts";
import { assert } from "../../platform/assert.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import { type Budgeted, scaled } from "../../platform/memory/sizes.ts";
import type { Clock } from "../../platform/ports.ts";
import type { PendingRecords } from "../../replication/pending.ts";
import { type PackedKey, packedKey } from "../../storage/packed_key.ts";
import { type GrantScope, meetsPrefix, prefixName } from "../delegation/names.ts";
import { UsedKeys } from "./used_keys.ts";

/**
 * The most long units that a node runs at a time; further ones wait. Each may hold a Lua heap and a large reply, so a
 * small memory budget allows fewer.
 */
const RUNNING_MAX = 4;

/** The state of a long unit's run between its slices: which keys it depends on, and whether it may go on. */
export class PausedRun {
  /** Whether the run's next slice may run now. */
  hasTurn = false;
  /** Whether the run must begin again, because what it has read may be stale. */
  isAbandoned = false;
  /** The keys that the run has used. They are also its pins. */
  readonly keys: UsedKeys;
  /**
   * The key prefixes that the run has scanned. It depends on all keys under them, including absent ones, which no pin
   * protects.
   */
  scanned: ReadonlySet<RowName> | undefined;

  /**
   * Creates the state of a run that has used no keys yet.
   *
   * @param wake makes the run's slot poll its waiters
   */
  constructor(readonly wake: () => void, readonly priority: number, layout: KeyLayout) {
    this.keys = new UsedKeys(layout);
  }

  uses(name: GrantScope, slot: number): boolean {
    return this.#hasScanned(name) || this.keys.meets(name, slot);
  }

  /** Like {@link uses}, for a row whose name need not be built. */
  usesRow(space: number, key: string): boolean {
    const isScanned = this.scanned !== undefined && this.#hasScanned(rowName(space, key));
    return isScanned || this.keys.has(space, packedKey(key));
  }

  #hasScanned(name: GrantScope): boolean {
    return this.scanned?.values().some((start) => meetsPrefix(name, prefixName(start))) === true;
  }
}

/** Gives the sliced runs of a node their slices in rotation, so that together they take no more of a turn than one. */
export class Turns {
  /** The sliced runs, in the order of their arrival. Only the first `#runningMax` get slices. */
  readonly #runs = new Set<PausedRun>();
  /** The runs that wait for a slice, in the order of their requests. */
  readonly #waiting = new Set<PausedRun>();
  #isScheduled = false;
  readonly #runningMax: number;

  constructor(private readonly clock: Pick<Clock, "inSlice">, budgeted?: Budgeted) {
    this.#runningMax = Math.max(1, scaled(RUNNING_MAX, budgeted));
  }

  /** Whether a run gets no slices, because too many others have come before it. */
  get isCrowded(): boolean {
    return this.#runs.size > this.#runningMax;
  }

  request(run: PausedRun): void {
    run.hasTurn = false;
    this.#runs.add(run);
    this.#waiting.add(run);
    this.#schedule();
  }

  end(run: PausedRun): void {
    this.#runs.delete(run);
    this.#waiting.delete(run);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    this.clock.inSlice(() => {
      this.#isScheduled = false;
      const running = new Set(this.#runs.values().take(this.#runningMax));
      const next = this.#waiting.values().find((run) => running.has(run));
      if (next === undefined) return;
      this.#waiting.delete(next);
      next.hasTurn = true;
      next.wake();
      this.#schedule();
    });
  }
}

/**
 * The sliced runs of one slot. Their pins keep other writers away; this class abandons a run if anything changes a key
 * that it has used all the same.
 */
export class PausedRuns {
  #runs: readonly PausedRun[] = [];
  /**
   * The one of `#runs` that has precedence, if any. Its pins stop units of any age. It waits for nothing but its
   * slices, so it cannot be part of a deadlock.
   */
  #precedent: PausedRun | undefined;

  constructor(
    private readonly turns: Turns,
    private readonly pending: Pick<PendingRecords, "onWrite">,
    private readonly layout: KeyLayout,
  ) {}

  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  /** Whether a run has precedence. */
  get hasPrecedent(): boolean {
    return this.#precedent !== undefined;
  }

  /** Whether the unit of this priority is in a run with precedence. */
  isPrecedent(priority: number): boolean {
    return this.#precedent?.priority === priority;
  }

  hasOlder(priority: number): boolean {
    return this.#runs.some((run) => run.priority < priority);
  }

  /** Registers a new sliced run, and requests its first turn. The run must be ended with {@link end}. */
  begin(wake: () => void, priority: number, hasPrecedence: boolean): PausedRun {
    assert(!hasPrecedence || !this.hasPrecedent, "one run of a slot has precedence at a time");
    const run = new PausedRun(wake, priority, this.layout);
    this.#runs = [...this.#runs, run];
    if (hasPrecedence) this.#precedent = run;
    this.pending.onWrite ??= (space, key) => this.#written(space, key);
    this.turns.request(run);
    return run;
  }

  /** Ends the run's precedence, if it has it, and lets the next MULTI begin. */
  endPrecedence(run: PausedRun): void {
    if (this.#precedent !== run) return;
    this.#precedent = undefined;
    run.wake();
  }

  end(run: PausedRun): void {
    this.endPrecedence(run);
    this.#runs = this.#runs.filter((other) => other !== run);
    this.turns.end(run);
    if (this.isEmpty) this.pending.onWrite = undefined;
  }

  /** Whether a run that comes before the unit of this priority has used a key that the name covers in this slot. */
  defend(name: GrantScope, slot: number, priority: number): boolean {
    for (const run of this.#runs) {
      if (this.#outranks(run, priority) && run.keys.meets(name, slot)) return true;
    }
    return false;
  }

  /** Like {@link defend}, for a key whose name need not be built. */
  defendKey(space: number, key: PackedKey, priority: number): boolean {
    for (const run of this.#runs) if (this.#outranks(run, priority) && run.keys.has(space, key)) return true;
    return false;
  }

  #outranks(run: PausedRun, priority: number): boolean {
    return run.priority < priority || (run === this.#precedent && run.priority !== priority);
  }

  #written(space: number, key: string): void {
    for (const run of this.#runs) run.isAbandoned ||= run.usesRow(space, key);
  }

  /** Whether any sliced run has used the key. `slot` is the key's own slot. */
  use(key: RowName, slot: number): boolean {
    return !this.isEmpty && this.#runs.some((run) => run.uses(key, slot));
  }

  /**
   * Abandons the runs that have used the name's keys in `slot`, because those were written or may no longer be used
   * here. Pages need no call, since they change only with their key.
   */
  changed(name: GrantScope, slot: number): void {
    for (const run of this.#runs) run.isAbandoned ||= run.uses(name, slot);
  }

  /** Makes all sliced runs begin again, because records that they may have read are lost. */
  abandonAll(): void {
    for (const run of this.#runs) run.isAbandoned = true;
  }
}
