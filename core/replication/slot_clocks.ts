import type { Clock } from "../platform/ports.ts";

/** The clock of a slot nears the wall clock by this share of the time that passes. */
const NEARING = 1 / 100;
/** By so much a late message, or a suspended machine, can put the clock of a slot behind the wall clock. */
const BEHIND_MS_MAX = 5000;

/**
 * By a slot's clock its values expire. It goes on where it stood when the owner changes: the wall clock of the new owner
 * may be a minute ahead, and would end all locks a minute early. Owners tell it to the copies with each heartbeat.
 */
export class SlotClocks {
  /** By slot: what the clock showed, and when that was by the monotonic clock. 0: nobody has told. */
  readonly #shownMs: Float64Array;
  readonly #atMs: Float64Array;

  constructor(msn: number, private readonly clock: Clock) {
    this.#shownMs = new Float64Array(msn);
    this.#atMs = new Float64Array(msn);
  }

  /** Never falls as long as the owner stays the same. */
  now(slot: number, atMs = this.clock.monotonicMs(), wallMs = this.clock.wallMs()): number {
    const before = this.#shownMs[slot]!;
    if (before === 0) return this.#set(slot, wallMs, atMs);
    const passedMs = atMs - this.#atMs[slot]!;
    const most = passedMs * NEARING;
    const apartMs = wallMs - (before + passedMs);
    return this.#set(slot, before + passedMs + Math.max(-most, Math.min(most, apartMs)), atMs);
  }

  /**
   * When a new value's time is over. The clocks of other copies may be ahead, and a restarted cluster goes by the wall
   * clock. So that one counts if it is a little ahead: the value rather stays a little longer than goes early.
   */
  dueMs(slot: number, ttlMs: number): number {
    const nowMs = this.now(slot);
    return Math.max(nowMs, Math.min(this.clock.wallMs(), nowMs + BEHIND_MS_MAX)) + ttlMs;
  }

  /**
   * The owner has told it. If this process gets the slot, its clock is not ahead of that one, so no value expires early.
   * It may be behind, by as long as the message took.
   */
  heard(slot: number, toldMs: number, atMs: number): void {
    this.#set(slot, toldMs, atMs);
  }

  #set(slot: number, shownMs: number, atMs: number): number {
    this.#atMs[slot] = atMs;
    return this.#shownMs[slot] = shownMs;
  }
}
