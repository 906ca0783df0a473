/** What a holder knows of its grantor's clock. */

import { type ClockReading, NO_SKEW } from "../../keyspace/context.ts";
import { CLOCK_DRIFT, SKEW_MS } from "../../platform/timing.ts";
import type { NodeParts, SlotParts } from "../slot.ts";
import type { ExchangeReply, FetchedClock, FetchReply } from "../../../proto/gen/kv/v1/txn.ts";

/** A reading of the grantor's clock is used for this long. Its error grows by up to 20 % of its age. */
export const CLOCK_AGE_MS_MAX = 250;

/** A reading of the clock of a slot that this node owns. */
type SlotTimes = Pick<ExchangeReply, "nowMs" | "dueMs" | "offsetMs">;

/** The grantor's clock was read between `sentMs` and `atMs`, by this node's monotonic clock. */
interface Reading extends SlotTimes {
  readonly sentMs: number;
  readonly atMs: number;
  /** Defined if the reading proves the two wall clocks to be synchronized. */
  readonly skew: ClockReading["skew"] | undefined;
}

/** What a grantor tells its holders of its clock. */
export function timesOf({ ownership: { clocks } }: NodeParts, slot: number): SlotTimes {
  return { nowMs: clocks.now(slot), dueMs: clocks.expiryAfter(slot, 0), offsetMs: clocks.offsetMs(slot) };
}

/** The clock of a slot that this node owns, in Unix time. */
export function readingOf(
  { ownership: { clocks } }: NodeParts,
  slot: number,
  offsetMs: number,
): ClockReading {
  const latestMs = Math.ceil(clocks.expiryAfter(slot, 0) - offsetMs);
  return { earliestMs: Math.floor(clocks.now(slot) - offsetMs), latestMs, skew: NO_SKEW };
}

/** The holder's time before which the grantor has not read its clock, if it has kept the request for `keptMs`. */
export function notBeforeMs(sentMs: number, keptMs: number): number {
  return sentMs + (1 - CLOCK_DRIFT) * keptMs;
}

/** All arguments are times of this node's monotonic clock. */
export class GrantorClock {
  /** From the last reply to an exchange or a fetch, or a later one if this node owns the grantor. */
  #reading: Reading | undefined;
  /** How many readings in a row were long on their way. The first would lengthen TTLs by a pause; more mean a slow cluster. */
  #delayed = 0;

  constructor(private readonly parts: SlotParts, private readonly grantor: number) {}

  /** With one reading, which has just come. */
  static of(parts: SlotParts, grantor: number, fetched: FetchedClock): GrantorClock {
    const clock = new GrantorClock(parts, grantor);
    clock.#take(fetched, fetched.sentMs);
    return clock;
  }

  /** The grantor's slot clock less Unix time. */
  get offsetMs(): number {
    return this.#reading?.offsetMs ?? 0;
  }

  /** In Unix time. The older the reading, the further apart they are. */
  bounds(nowMs: number): ClockReading | undefined {
    const reading = this.#reading;
    if (reading === undefined) return undefined;
    const { clock } = this.parts;
    const { offsetMs, skew } = reading;
    const wallMs = Math.floor(clock.wallMs());
    const leastAgeMs = (1 - CLOCK_DRIFT) * (nowMs - reading.atMs);
    const mostAgeMs = (1 + CLOCK_DRIFT) * (clock.monotonicMs() - reading.sentMs);
    const earliestMs = Math.floor(reading.nowMs - offsetMs + leastAgeMs);
    const latestMs = Math.ceil(reading.dueMs - offsetMs + mostAgeMs);
    // Synchronized clocks do not drift apart, unless this one has stepped out of the bounds.
    if (skew !== undefined && wallMs + skew.mostMs >= earliestMs && wallMs + skew.leastMs <= latestMs) {
      return { earliestMs: wallMs + skew.leastMs, latestMs: wallMs + 1 + skew.mostMs, skew };
    }
    return { earliestMs, latestMs, skew: { leastMs: earliestMs - wallMs, mostMs: latestMs - wallMs } };
  }

  isFresh(atMs: number): boolean {
    const ageMs = atMs - (this.#reading?.atMs ?? -Infinity);
    return this.#delayed !== 1 && ageMs <= this.parts.pace.stretch(CLOCK_AGE_MS_MAX);
  }

  /** The reading will soon be too old. */
  isAging(nowMs: number): boolean {
    return nowMs - (this.#reading?.atMs ?? nowMs) > 0.7 * CLOCK_AGE_MS_MAX;
  }

  exchanged(reply: ExchangeReply, atMs: number): void {
    if (this.#take(reply, reply.sentMs).skew === undefined) this.readLocally(atMs);
  }

  fetched({ clock }: FetchReply, atMs: number): void {
    // In another epoch, `sentMs` may be another process's time.
    if (clock?.epoch !== this.parts.owner.epoch || atMs - clock.sentMs > CLOCK_AGE_MS_MAX) return;
    if (clock.sentMs >= (this.#reading?.sentMs ?? Infinity)) this.#take(clock, clock.sentMs);
  }

  /** Returns whether this node serves the grantor, and has taken a new reading. */
  readLocally(nowMs: number): boolean {
    const { ownership } = this.parts;
    if (this.#reading === undefined || ownership.owners.get(this.grantor)?.canServe !== true) return false;
    const times = timesOf(this.parts, this.grantor);
    // The run may have converted an expiry time with the old offset already.
    if (times.offsetMs !== this.#reading.offsetMs) return false;
    this.#take(times, nowMs);
    return true;
  }

  #take({ nowMs, dueMs, offsetMs }: SlotTimes, sentMs: number): Reading {
    const { clock, pace } = this.parts;
    const wallMs = Math.floor(clock.wallMs());
    const atMs = clock.monotonicMs();
    this.#delayed = atMs - sentMs > pace.stretch(CLOCK_AGE_MS_MAX) ? this.#delayed + 1 : 0;
    const leastMs = Math.floor(nowMs - offsetMs - wallMs);
    const mostMs = Math.ceil(dueMs - offsetMs - wallMs + (1 + CLOCK_DRIFT) * (atMs - sentMs));
    // Unless the grantor is provably ahead, a TTL counts from this node's time, and does not grow by the latency.
    const skew = Math.abs(mostMs) > SKEW_MS
      ? undefined
      : { leastMs, mostMs: leastMs > 0 ? mostMs : Math.min(0, mostMs) };
    return this.#reading = { nowMs, dueMs, offsetMs, sentMs, atMs, skew };
  }
}
