/** What a holder knows of its grantor's clock. */

import type { ClockReading } from "../keyspace/context.ts";
import { CLOCK_DRIFT } from "../platform/timing.ts";
import type { NodeParts, SlotParts } from "./slot.ts";
import type { ExchangeReply, FetchReply } from "../../proto/gen/kv/v1/txn.ts";

/** A reading of the grantor's clock is used for this long. Its error grows by 20 % of its age. */
export const CLOCK_AGE_MS_MAX = 250;

/** A reading of the clock of a slot that this node owns. */
type SlotTimes = Pick<ExchangeReply, "nowMs" | "dueMs" | "offsetMs">;

/** The grantor's clock was read between `sentMs` and `atMs`, by this node's monotonic clock. */
interface Reading extends SlotTimes {
  readonly sentMs: number;
  readonly atMs: number;
}

/** What a grantor tells its holders of its clock. */
export function timesOf({ ownership: { clocks } }: NodeParts, slot: number): SlotTimes {
  return { nowMs: clocks.now(slot), dueMs: clocks.expiryAfter(slot, 0), offsetMs: clocks.offsetMs(slot) };
}

/** All arguments are times of this node's monotonic clock. */
export class GrantorClock {
  /** From the last reply to an exchange or a fetch, or a later one if this node owns the grantor. */
  #reading: Reading | undefined;

  constructor(private readonly parts: SlotParts, private readonly grantor: number) {}

  /** The grantor's slot clock less Unix time. */
  get offsetMs(): number {
    return this.#reading?.offsetMs ?? 0;
  }

  /** In Unix time. The older the reading, the further apart they are. */
  bounds(nowMs: number): ClockReading | undefined {
    const reading = this.#reading;
    if (reading === undefined) return undefined;
    return {
      earliestMs: Math.floor(reading.nowMs - reading.offsetMs + (1 - CLOCK_DRIFT) * (nowMs - reading.atMs)),
      latestMs: Math.ceil(reading.dueMs - reading.offsetMs + (1 + CLOCK_DRIFT) * (nowMs - reading.sentMs)),
    };
  }

  isFresh(atMs: number): boolean {
    return atMs - (this.#reading?.atMs ?? -Infinity) <= this.parts.pace.stretch(CLOCK_AGE_MS_MAX);
  }

  /** The reading will soon be too old. */
  isAging(nowMs: number): boolean {
    return nowMs - (this.#reading?.atMs ?? nowMs) > 0.7 * CLOCK_AGE_MS_MAX;
  }

  exchanged({ nowMs, dueMs, offsetMs, sentMs }: ExchangeReply, atMs: number): void {
    this.#reading = { nowMs, dueMs, offsetMs, sentMs, atMs };
  }

  fetched({ clock }: FetchReply, atMs: number): void {
    // In another epoch, `sentMs` may be another process's time.
    if (clock?.epoch !== this.parts.owner.epoch || atMs - clock.sentMs > CLOCK_AGE_MS_MAX) return;
    if (clock.sentMs >= (this.#reading?.sentMs ?? Infinity)) this.#reading = { ...clock, atMs };
  }

  /** Returns whether this node serves the grantor, and has taken a new reading. */
  readLocally(nowMs: number): boolean {
    const { ownership, clock } = this.parts;
    if (this.#reading === undefined || ownership.owners.get(this.grantor)?.canServe !== true) return false;
    const times = timesOf(this.parts, this.grantor);
    // The run may have converted an expiry time with the old offset already.
    if (times.offsetMs !== this.#reading.offsetMs) return false;
    this.#reading = { ...times, sentMs: nowMs, atMs: clock.monotonicMs() };
    return true;
  }
}
