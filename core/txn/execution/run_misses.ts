/** What a run has missed, and whether a unit with misses waits for them, becomes long, or becomes large. */

import type { Claim, KeyAccess } from "../access.ts";
import type { RunnableUnit } from "../batch.ts";
import type { Cell } from "./cell.ts";
import { NAME_BYTES_MAX } from "../delegation/holding.ts";
import { TRIALS } from "./reruns.ts";
import { isLargeClaim } from "./thresholds.ts";
import { partOf } from "../delegation/names.ts";
import { mayBeLarge, type RunMode } from "./run_mode.ts";
import { type Attempted, refused } from "./run_results.ts";
import type { Miss, RunRows } from "./run_rows.ts";
import { RECORD_ROWS_MAX } from "./run_size.ts";
import type { SlotParts } from "../slot.ts";
import { type KeyLayout, SINGLE_SLOT } from "../../platform/limits.ts";
import { TextMap } from "../../platform/text_map.ts";

/**
 * A Redis unit that needs this many keys or groups, and lacks any of them, is treated as long. That many grants take
 * longer than an ordinary batch waits.
 */
export const MANY_NAMES = 1000;
/**
 * A front end's unit whose trial spends more fuel than this is long, since each further attempt would repeat that work.
 */
const TRIAL_FUEL_MAX = 5000;
/**
 * A MULTI that has spent more fuel than this when it meets a pin is long. It then waits for its turn at the owner,
 * instead of repeating that work with each attempt.
 */
const PINNED_FUEL_MAX = 500;
/** The most keys that a long unit may touch. With more it becomes large. */
export const SLICED_KEYS_MAX = 32_768;
/**
 * The same limit in a single slot, which needs no grants. From here on a worker's start is small beside the work. With
 * more keys, the steps that look at all of them would take too much of a lease.
 */
export const SINGLE_SLOT_KEYS_MAX = 65_536;
/**
 * The thresholds for making a script large early, by extrapolating how many rows it will write. It must have touched
 * `keysMin` keys, and with keys of other slots the estimate must exceed a record's limit on rows by the factor `margin`.
 */
const FORECAST = { keysMin: 2048, margin: 1.5 };

function slicedKeysMax({ msn }: Pick<KeyLayout, "msn">): number {
  return msn === SINGLE_SLOT ? SINGLE_SLOT_KEYS_MAX : SLICED_KEYS_MAX;
}

/** A trial: a run of a unit that has missed a key or row, and whose effects are therefore thrown away. */
export interface Trial {
  readonly unit: RunnableUnit;
  /** The unit's index in the batch. */
  readonly index: number;
  readonly age: number;
  readonly fuel: number;
  /** Whether the trial has ended at a limit, so that the unit would not get to its further keys. */
  readonly hasReachedLimit: boolean;
  /** Whether the unit is a MULTI that has ended at the first pin that it met. */
  readonly hasStoppedAtPin: boolean;
}

/**
 * Collects the misses that a batch waits for, and decides what becomes of a unit that has some. The current unit's own
 * misses are in `RunRows`.
 */
export class RunMisses {
  /** The misses of all units that are not done because of a miss. */
  readonly all: Miss[] = [];
  readonly claims: Claim[] = [];
  /** The connections that wait for a miss, each with the index in the batch of the unit that has it. */
  waiting: Map<number, number> | undefined;
  /** Whether a unit that is not done shares a key with a long unit, or waits behind a placeholder. */
  isBehindLong = false;
  /**
   * Whether the batch's next run should see the same time as this one. A script may build key names from the time, and
   * would otherwise miss new keys in each run.
   */
  keepsTime = false;

  constructor(
    private readonly parts: SlotParts,
    private readonly access: KeyAccess,
    private readonly rows: RunRows,
    private readonly mode: RunMode,
  ) {}

  /**
   * Whether a long unit touches so many keys that it should become large, and run in a worker. On the event loop each
   * key costs it a claim and a pin.
   */
  get touchesTooMuch(): boolean {
    const { claims, misses } = this.rows;
    // A key that is read and written is missed twice.
    return claims.length > slicedKeysMax(this.parts.config) || this.#isTooMany(misses.length / 2) ||
      this.#willOverflow;
  }

  /**
   * Whether a script seems about to write more keys than a run may. The estimate assumes that it touches one key
   * for each item of its longest reply, as when it deletes all keys that a large set lists. All its work until then
   * would be done again in a worker.
   */
  get #willOverflow(): boolean {
    const { claims, overlay, longestReply, usesOtherSlots } = this.rows;
    if (claims.length < FORECAST.keysMin) return false;
    const rowsMax = usesOtherSlots ? FORECAST.margin * RECORD_ROWS_MAX : slicedKeysMax(this.parts.config);
    return longestReply * overlay.size / claims.length > rowsMax;
  }

  /**
   * Decides whether the current unit, which has misses, waits for them, becomes long or large, or is refused. If it
   * waits, its misses are kept.
   */
  judge(trial: Trial): Attempted | "large" {
    const { unit, age, fuel, hasReachedLimit, hasStoppedAtPin } = trial;
    const { parts, rows } = this;
    if (hasStoppedAtPin && fuel > PINNED_FUEL_MAX && unit.isLong === false) return { isLong: true };
    const claims = rows.claims.filter(needsMessages);
    if (hasStoppedAtPin) return this.#wait(trial, claims, claims);
    // The keys of a group need one name per slot, however many they are.
    const names = new TextMap(claims.map((claim) => [partOf(claim.name, claim.slot), claim]));
    const isOnlyCold = rows.misses.length === rows.cold?.misses;
    const isOverLimit = !isOnlyCold && (names.size > RECORD_ROWS_MAX || this.#hasLongNames(names.values()));
    // The keys of later units change as those before them are done.
    const trials = this.all.length > 0 || isOnlyCold ? 0 : parts.reruns.count(age, rows.claims);
    this.keepsTime ||= trials >= TRIALS.keepsTime;
    const isLarge = isOverLimit || trials >= TRIALS.large || this.#isTooMany(names.size);
    if (isLarge && mayBeLarge(unit)) return "large";
    if (isOverLimit) {
      const limit = `${RECORD_ROWS_MAX} keys, or ${NAME_BYTES_MAX} bytes of key names in one slot`;
      return refused("too-large", `the command touches more than ${limit}`);
    }
    const ahead = hasReachedLimit ? [] : this.prefetch(unit).filter(needsMessages);
    for (const claim of ahead) names.set(partOf(claim.name, claim.slot), claim);
    const isCostly = names.size >= MANY_NAMES || fuel > TRIAL_FUEL_MAX;
    if ((isCostly || trials >= TRIALS.long) && unit.isLong === false) return { isLong: true };
    // A sliced unit pins the keys that it has touched by itself.
    return this.#wait(trial, claims, this.mode === "sliced" ? names.values() : [...claims, ...ahead]);
  }

  /** Has the batch wait for the current unit's misses, and pin the `wanted` keys. Returns the unit's result. */
  #wait({ unit, index, age }: Trial, claims: readonly Cell[], wanted: Iterable<Cell>): Attempted {
    this.waitFor(wanted);
    if (this.mode === "sliced") this.all.push(...this.rows.clockMisses());
    else if (this.#sharesKeyWithLong(claims) || this.access.overtakes(claims, age)) {
      this.isBehindLong = true;
      return { isBehindLong: true };
    }
    (this.waiting ??= new Map()).set(unit.connection, index);
    return this.#isContended(claims) ? { isContended: true } : {};
  }

  #isContended(claims: readonly Cell[]): boolean {
    const nowMs = this.parts.clock.monotonicMs();
    const lacking = claims.filter((claim) => claim.peek === undefined && !this.access.holds(claim));
    // A fetch without a reply shows in no claim. Only under overload is it more likely to be slow than lost.
    if (lacking.length === 0) return this.parts.latency.isOverloaded;
    return !lacking.some((claim) => this.access.isStuck(claim, nowMs));
  }

  /** Asks for the declared keys that the current unit has not reached, and returns their claims. */
  prefetch({ keys }: RunnableUnit): Cell[] {
    return this.rows.prefetch(keys.slice(0, RECORD_ROWS_MAX));
  }

  /** Adds the current unit's misses, and these claims, to what the batch waits for. */
  waitFor(claims: Iterable<Cell>): void {
    for (const miss of this.rows.misses) this.all.push(miss);
    for (const claim of claims) if (claim.peek === undefined) this.claims.push(claim);
  }

  /** Whether this many grants or fetches would cost more than a worker. */
  #isTooMany(count: number): boolean {
    return this.parts.config.msn > 1 && isLargeClaim(this.parts.config, count);
  }

  /** Whether the names to ask of any one other slot exceed the size limit of its row of grants. */
  #hasLongNames(claims: Iterable<Cell>): boolean {
    const bytes = new Map<number, number>();
    for (const { slot, name } of claims) bytes.set(slot, (bytes.get(slot) ?? 0) + name.length);
    bytes.delete(this.parts.owner.slot);
    return bytes.values().some((sum) => sum > NAME_BYTES_MAX);
  }

  #sharesKeyWithLong(claims: readonly Cell[]): boolean {
    const { clock, pausedRuns } = this.parts;
    const nowMs = clock.monotonicMs();
    return claims.some((claim) =>
      claim.peek === undefined &&
      (pausedRuns.use(claim.rowName, claim.slot) || this.access.isBehindLarge(claim, nowMs))
    );
  }
}

/** Whether using the key takes messages to another slot. Only a peek at rows that this node has takes none. */
function needsMessages({ peek }: Cell): boolean {
  return peek === undefined || peek.isFetching;
}
