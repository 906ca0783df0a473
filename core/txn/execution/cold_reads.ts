/** While the page cache is cold, a row on this node's disk is a miss, and a thread loads it for the next run. */

import { RowType, Space } from "../../keyspace/rows.ts";
import type { Load } from "../../storage/cold_rows.ts";
import type { Wanted } from "./fetches.ts";
import { isLeftUnread, type SlotParts } from "../slot.ts";

/**
 * After this many trials that began background loads, a unit reads from disk on the event loop. It is enough for both
 * trees of a large sorted set.
 */
export const COLD_TRIALS_MAX = 12;
/**
 * The fuel that is charged for reading a cold row on the event loop. It makes the unit pause, and with very many such
 * reads become large.
 */
const BLOCKING_FUEL = 100;
/**
 * The number of a scan's next pages that are loaded ahead in a unit's first trial. It doubles with each further trial.
 */
const UPCOMING_PAGES = 32;

interface ColdRun {
  /** The age of the run's current unit, which identifies the unit across its trials. */
  readonly age: number;
  spend(fuel: number): void;
}

/** Turns reads of cold rows into misses, and has threads load those rows. Each run of a unit has its own instance. */
export class ColdReads {
  /** The number of reads of cold rows that this run of the unit has put off until a thread has loaded the row. */
  misses = 0;
  /** Whether this run of the unit has read a cold row on the event loop. */
  hasBlocked = false;
  readonly #trials: number;
  /** The last background load that this instance has begun. */
  #load: Load | undefined;
  readonly #awaited = new Set<Load>();

  constructor(private readonly parts: SlotParts, private readonly run: ColdRun) {
    this.#trials = parts.reruns.coldTrials(run.age);
  }

  /**
   * Starts to load a cold row, and returns a miss: a function that tells whether the load is done. Returns undefined if
   * the row should be read now.
   */
  missOf(wanted: Wanted): (() => boolean) | undefined {
    const { claim: { slot }, space, key, upcoming } = wanted;
    const { cold } = this.parts.engine;
    const row = cold.find(slot, space, key);
    if (row < 0 || !this.#needsDisk(wanted)) return undefined;
    if (this.#trials >= COLD_TRIALS_MAX) {
      this.hasBlocked = true;
      this.run.spend(BLOCKING_FUEL);
      return undefined;
    }
    this.misses++;
    const loads = new Set([this.#await(row)]);
    for (const page of Iterator.from(upcoming?.() ?? []).take(UPCOMING_PAGES << this.#trials)) {
      const next = cold.find(slot, Space.Pages, page);
      if (next >= 0) loads.add(this.#await(next));
    }
    return () => loads.values().every(({ state }) => state === "done");
  }

  #needsDisk({ claim: { slot, peek }, space, key, need }: Wanted): boolean {
    const { engine, owner } = this.parts;
    const { busy, damage } = engine.slot(slot);
    if (busy !== undefined || damage !== undefined) return false;
    const info = need === "head" ? engine.rowInfo(slot, space, key) : undefined;
    if (slot !== owner.slot || peek !== undefined) return info === undefined || !isLeftUnread(space, info);
    return info?.type !== RowType.String && !owner.appender.pending.lastOfRow(space, key);
  }

  #await(row: number): Load {
    const { engine: { cold }, reruns, wake } = this.parts;
    let load = cold.loadOf(row);
    if (load === undefined) {
      if (this.#load === undefined) reruns.countCold(this.run.age);
      load = this.#load = cold.load(row, this.#load);
    }
    if (!this.#awaited.has(load)) void load.done.then(wake);
    this.#awaited.add(load);
    return load;
  }
}
