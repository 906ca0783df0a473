/** Counts the work of a run, and ends a unit that does too much. A microsecond of work costs about 1 fuel. */

import { Abort, Refusal } from "../../keyspace/context.ts";
import type { RunMode } from "./run_mode.ts";

/** The fuel that one unit gets in an ordinary run. A long unit that has spent it may get as much again. */
export const UNIT_FUEL_MAX = 2_000_000;
/**
 * The most fuel that a unit may spend between two points at which it can pause. Such a step must end well within a
 * lease.
 */
const STEP_FUEL_MAX = 300_000;
/**
 * The most fuel in one step of a unit that a worker could take over. Beyond it the unit moves to a worker, since all
 * clients wait for the step.
 */
export const MOVABLE_STEP_FUEL_MAX = 50_000;
/**
 * The same limit for a step that allocates at least `bytes` at once, to copy a long value. Such a copy cannot pause, and its fuel is a
 * generous estimate. With less fuel than this, a worker's start would cost several times as much as the command.
 */
export const LONG_COPY = { bytes: 4 << 20, stepFuelMax: 200_000 };
/**
 * The most fuel that a short unit may spend. One that needs more is long: it is reported as not done, and comes again
 * alone.
 */
export const SHORT_FUEL_MAX = 20_000;
/** A long unit lets the event loop turn after this much work. */
const SLICE_FUEL = 5000;
export const FUEL_PER_STEP = 0.125;
/**
 * The fuel after which a run begins with no further connection of its batch, so that other clients get their turn. The
 * remaining units are reported as not done.
 */
export const BATCH_FUEL = 10_000;
/**
 * The fuel up to which a connection that has begun in a batch goes on. Redis runs a short pipeline in one piece, and
 * applications lean on that, as with a scratch key that they fill, read and delete without MULTI.
 */
export const PIPELINE_FUEL = 50_000;

/**
 * The exception that ends a unit which must run in slices. One instance is shared, since it is thrown often and never
 * shown.
 */
export const TOO_LONG = new Abort("the command is long");

/** Returns the most fuel that the current unit may spend on the event loop in all, as things stand now. */
type FuelLimit = () => number;

/**
 * Counts the fuel that a run spends, and enforces its limits. The limits count work, not time, so runs are
 * deterministic.
 */
export class RunFuel {
  /** The fuel that all units of the run have spent. */
  spent = 0;
  /**
   * The value of `spent` when the current unit began. `#sliceStart` and `#stepStart` are the same for its current slice
   * and step.
   */
  #unitStart = 0;
  #sliceStart = 0;
  #stepStart = 0;
  /** The limit of the current step, and that with which each step of the current unit begins. */
  #stepFuelMax = STEP_FUEL_MAX;
  #usualStepFuelMax = STEP_FUEL_MAX;
  /** The fuel that the current unit has been given so far. */
  #unitFuelMax = UNIT_FUEL_MAX;
  /** Whether the current unit has spent all that any unit may, so that a worker would refuse it too. */
  isExhausted = false;

  /** @param limit is asked each time that a unit has spent the fuel that it was given */
  constructor(private readonly mode: RunMode, private readonly limit: FuelLimit) {}

  /** Whether the current unit has gone on beyond {@link UNIT_FUEL_MAX}. */
  get isProlonged(): boolean {
    return this.#unitFuelMax > UNIT_FUEL_MAX;
  }

  get ofUnit(): number {
    return this.spent - this.#unitStart;
  }

  /**
   * Starts to count the fuel of the next unit.
   *
   * @param isMovable whether a worker can take the unit over
   */
  beginUnit(isMovable: boolean): void {
    this.#unitStart = this.#sliceStart = this.#stepStart = this.spent;
    this.#unitFuelMax = UNIT_FUEL_MAX;
    this.isExhausted = false;
    this.#stepFuelMax = this.#usualStepFuelMax = isMovable ? MOVABLE_STEP_FUEL_MAX : STEP_FUEL_MAX;
  }

  /** Gives the current step the limit of a {@link LONG_COPY}. */
  allowLongCopy(): void {
    this.#stepFuelMax = Math.max(this.#stepFuelMax, LONG_COPY.stepFuelMax);
  }

  /** The fuel that may still be spent before the current unit or step reaches its limit. */
  get left(): number {
    return Math.min(this.#unitStart + this.#unitFuelMax, this.#stepStart + this.#stepFuelMax) - this.spent;
  }

  /** Throws a `Refusal` if the current unit or step has spent more than its limit. */
  check(): void {
    if (this.ofUnit > this.#unitFuelMax) this.#prolong();
    if (this.spent - this.#stepStart <= this.#stepFuelMax) return;
    throw tooMuchWork(this.#stepFuelMax, " in one step, such as one pcall or one command within a script");
  }

  /** Gives the current unit more fuel, or throws a `Refusal`. */
  #prolong(): void {
    const fuelMax = this.limit();
    this.isExhausted = this.ofUnit > fuelMax && fuelMax > UNIT_FUEL_MAX;
    if (this.ofUnit > fuelMax) throw tooMuchWork(fuelMax, "");
    this.#unitFuelMax = Math.min(this.ofUnit + UNIT_FUEL_MAX, fuelMax);
  }

  /**
   * Whether a command that announces this much fuel belongs in a worker. Such a command holds memory in proportion to
   * its work, so it gets no more than {@link UNIT_FUEL_MAX}, even in a unit that may go on.
   */
  wouldExceed(fuel: number, stepFuel: number): boolean {
    if (stepFuel > MOVABLE_STEP_FUEL_MAX) return true;
    const total = this.ofUnit + fuel;
    return fuel > UNIT_FUEL_MAX || (total > this.#unitFuelMax && total > this.limit());
  }

  /** Throws `TOO_LONG` if the current unit is not sliced, and would run for too long with this much more fuel. */
  expect(fuel: number): void {
    if (this.mode !== "sliced" && this.ofUnit + fuel > SHORT_FUEL_MAX) throw TOO_LONG;
  }

  /**
   * Ends a step, at a point where the unit can pause. Returns whether it should pause now. Throws `TOO_LONG` if a unit
   * that is not sliced has run for too long.
   */
  endStep(): boolean {
    this.spent += FUEL_PER_STEP;
    this.check();
    this.#stepStart = this.spent;
    this.#stepFuelMax = this.#usualStepFuelMax;
    const sliceFuel = this.spent - this.#sliceStart;
    if (this.mode !== "sliced") {
      if (sliceFuel > SHORT_FUEL_MAX) throw TOO_LONG;
      return false;
    }
    if (sliceFuel < SLICE_FUEL) return false;
    this.#sliceStart = this.spent;
    return true;
  }
}

function tooMuchWork(fuelMax: number, where: string): Refusal {
  const limit = `the limit of ${fuelMax} units of work (about ${fuelMax / 1000} ms)`;
  return new Refusal("too-large", `the command exceeds ${limit}${where}; split it into smaller ones`);
}
