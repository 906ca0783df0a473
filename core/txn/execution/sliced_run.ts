/** One run of a long unit, slice by slice. The keys that it has used are pinned while it pauses. */

import type { PausedRun } from "./slices.ts";
import type { Pinner } from "../pins.ts";
import type { Run } from "./run.ts";
import type { SlotParts } from "../slot.ts";

/**
 * One run of a long unit, which advances one slice at a time. It notices every change of a key that it has used, until
 * it is closed, which the caller must do.
 */
export class SlicedRun {
  readonly #state: PausedRun;
  #run: Run | undefined;
  /** The number of slices that the run has had. */
  slices = 0;

  constructor(
    private readonly parts: SlotParts,
    private readonly pinner: Pinner,
    private readonly newRun: () => Run,
    hasPrecedence: boolean,
  ) {
    this.#state = parts.pausedRuns.begin(parts.wake, pinner.priority, hasPrecedence);
  }

  get hasTurn(): boolean {
    return this.#state.hasTurn;
  }

  get isAbandoned(): boolean {
    return this.#state.isAbandoned;
  }

  /**
   * Whether the run has scanned a key prefix. Pins cannot protect a prefix, so any number of other units may then make
   * the run begin again.
   */
  get hasScanned(): boolean {
    return this.#state.scanned !== undefined;
  }

  /** Whether the run has done so much work that it should not risk being abandoned once more. */
  get isProlonged(): boolean {
    return this.#run?.isProlonged === true;
  }

  /** Runs one slice. Returns the run if it has finished; its result is then valid only in this turn. */
  advance(): Run | undefined {
    const run = this.#run ??= this.newRun();
    if (!run.isFinished) {
      run.execute();
      this.slices++;
    }
    // The rest of a trial only looks for further misses.
    if (run.rows.misses.length > 0) this.endPrecedence();
    this.#state.keys.claims = run.rows.claims;
    this.#state.scanned = run.rows.scanned;
    this.parts.turns.request(this.#state);
    return run.isFinished ? run : undefined;
  }

  /** Makes the run yield to older units from now on. It must be called as soon as the run waits for anything. */
  endPrecedence(): void {
    this.parts.pausedRuns.endPrecedence(this.#state);
  }

  /** Hands the run's pins to its unit, so that they outlast the run, and defend the keys for the next one. */
  keepPins(): void {
    for (const { rowName, slot } of this.#state.keys.claims) this.parts.pins.add(this.pinner, rowName, slot);
  }

  /** Gives up the turns and the precedence of a finished run. Its keys stay pinned until it is closed. */
  rest(): void {
    this.endPrecedence();
    this.parts.turns.end(this.#state);
  }

  close(): void {
    this.parts.pausedRuns.end(this.#state);
  }
}
