/** Long units run in slices, one per turn of the event loop. Between two slices the node goes on with all other keys. */

import { groupOf } from "../../keyspace/groups.ts";
import { type RowName, rowName } from "../../keyspace/rows.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import { type Budgeted, scaled } from "../../platform/memory/sizes.ts";
import type { Clock } from "../../platform/ports.ts";
import type { PendingRecords } from "../../replication/pending.ts";
import {
  type GrantScope,
  isGroup,
  isPrefix,
  meetsPrefix,
  partOf,
  prefixName,
  startOf,
} from "../delegation/names.ts";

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
  /**
   * The row names of the keys that the run has used. For a key in a group it also has `partOf(group, slot)`, so that
   * giving the group back to that slot is noticed too.
   */
  readonly #used = new Set<string>();
  /**
   * The key prefixes that the run has scanned. It depends on all keys under them, including absent ones, which no pin
   * protects.
   */
  scanned: ReadonlySet<RowName> | undefined;

  /**
   * Creates the state of a run that has used no keys yet.
   *
   * @param wake makes the run's slot poll it
   */
  constructor(readonly wake: () => void, private readonly layout: KeyLayout) {}

  use(key: RowName, slot: number): void {
    const group = groupOf(key, this.layout);
    this.#used.add(key);
    if (group !== undefined) this.#used.add(partOf(group, slot));
  }

  uses(name: GrantScope, slot: number): boolean {
    if (this.scanned?.values().some((start) => meetsPrefix(name, prefixName(start)))) return true;
    if (isPrefix(name)) {
      const start = startOf(name);
      return this.#used.values().some((key) => key.startsWith(start));
    }
    return this.#used.has(isGroup(name) ? partOf(name, slot) : name);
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
 * The sliced runs of one slot. Their pins keep younger units away; this class abandons a run if anything else changes a
 * key that it has used.
 */
export class PausedRuns {
  readonly #runs = new Set<PausedRun>();

  constructor(
    private readonly turns: Turns,
    private readonly slot: number,
    private readonly pending: Pick<PendingRecords, "onWrite">,
    private readonly layout: KeyLayout,
  ) {}

  /** Registers a new sliced run, and requests its first turn. The run must be ended with {@link end}. */
  begin(wake: () => void): PausedRun {
    const run = new PausedRun(wake, this.layout);
    this.#runs.add(run);
    this.pending.onWrite ??= (space, key) => this.changed(rowName(space, key), this.slot);
    this.turns.request(run);
    return run;
  }

  end(run: PausedRun): void {
    this.#runs.delete(run);
    this.turns.end(run);
    if (this.#runs.size === 0) this.pending.onWrite = undefined;
  }

  /** Whether any sliced run has used the key. `slot` is the key's own slot. */
  use(key: RowName, slot: number): boolean {
    return this.#runs.size > 0 && this.#runs.values().some((run) => run.uses(key, slot));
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
