/** Runs short reads as they are parsed, without a batch. See "The direct path" in core/router/README.md. */

import type { Context } from "../../keyspace/context.ts";
import { isSteps, type Steps } from "../../keyspace/steps.ts";
import type { Caller } from "../../platform/ports.ts";
import type { Ring } from "../../ring/ring.ts";
import type { RunnableUnit } from "../batch.ts";
import type { Grantor } from "../delegation/grantor.ts";
import { BATCH_FUEL, FUEL_PER_STEP } from "../execution/run_fuel.ts";
import { limitsOf, RunMemory } from "../execution/run_memory.ts";
import type { SlotParts } from "../slot.ts";
import { DirectRows, giveUp } from "./rows.ts";

/**
 * Runs short reads without a batch, for one user at one slot, under one ring. It keeps no state from one read to the
 * next.
 */
export class DirectReader {
  readonly #ring: Ring | undefined;
  readonly #rows: DirectRows;
  readonly #memory: RunMemory;
  readonly #context: Context & { nowMs: number };
  readonly #replyBytesMax: number;
  /** The fuel (work) that the current unit has spent. */
  #fuel = 0;

  constructor(private readonly parts: SlotParts, grantor: Grantor, private readonly caller: Caller) {
    this.#ring = parts.ownership.ring;
    const following = this.#ring?.following;
    const limits = limitsOf(parts);
    const spend = (fuel: number, bytes = 0) => this.#spend(fuel, bytes);
    const notify = (kind: string) => {
      if (parts.subscribers().wants(kind)) giveUp();
    };
    this.#replyBytesMax = limits.replyBytesMax;
    this.#memory = new RunMemory(parts.memoryGuard, limits.replyBytesMax);
    this.#rows = new DirectRows(parts, grantor, {
      caller,
      isReadOnly: true,
      limits,
      following,
      notify,
      spend,
    });
    this.#context = {
      rows: this.#rows,
      limits,
      following,
      nowMs: 0,
      random: () => parts.random.number(),
      spend,
      spent: () => this.#fuel,
      publish: giveUp,
      notify,
      retryAfter: giveUp,
    };
  }

  /** Whether this reader can be reused for the caller: it has that caller's rights, and the current ring's limits. */
  serves(caller: Caller): boolean {
    return caller === this.caller && this.#ring === this.parts.ownership.ring;
  }

  /**
   * Runs a read, and returns its result. Returns undefined, having done nothing, if the read cannot be answered at
   * once.
   *
   * @param nowMs by the monotonic clock, read after the unit had arrived
   */
  read(unit: RunnableUnit, nowMs: number): Uint8Array | undefined {
    const { owner, clock, engine } = this.parts;
    const wallMs = clock.wallMs();
    if (!owner.mayReadAt(nowMs, wallMs)) return undefined;
    this.#fuel = 0;
    this.#context.nowMs = Math.floor(wallMs);
    this.#memory.beginUnit(unit);
    this.#rows.beginUnit(nowMs, wallMs, unit.onlyInspects?.() !== true);
    engine.victims.tick(nowMs);
    try {
      const result = unit.run(this.#context, this.caller);
      const reply = isSteps(result) ? this.#finish(result) : result;
      const fits = reply.length <= this.#replyBytesMax && this.#memory.admitsReply(reply.length, 0);
      return fits ? reply : undefined;
    } catch {
      // The read goes in a batch instead, where it gets its refusal or the rows that it lacks.
      return undefined;
    } finally {
      unit.stopwatch?.stop();
    }
  }

  #finish(steps: Steps<Uint8Array>): Uint8Array {
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      this.#spend(FUEL_PER_STEP, 0);
    }
  }

  #spend(fuel: number, bytes: number): void {
    this.#fuel += fuel;
    if (this.#fuel > BATCH_FUEL || !this.#memory.admitsWork(this.#fuel, bytes)) giveUp();
  }
}
