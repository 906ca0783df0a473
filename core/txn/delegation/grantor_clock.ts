/** What a holder knows of its grantor's clock. */

import { type ClockReading, NO_SKEW } from "../../keyspace/context.ts";
import { CLOCK_DRIFT, SKEW_MS } from "../../platform/timing.ts";
import type { NodeParts, SlotParts } from "../slot.ts";
import type { ExchangeReply, FetchedClock, FetchReply } from "../../../proto/gen/kv/v1/txn.ts";

/** A reading of the grantor's clock is used for this long. Its error grows by up to 20 % of its age. */
export const CLOCK_AGE_MS_MAX = 250;

/** A reading of the clock of a slot that this node owns. */
type SlotTimes = Pick<ExchangeReply, "nowMs" | "dueMs" | "offsetMs">;

/** A reading of the grantor's clock. It was taken between `sentMs` and `atMs`, by this node's monotonic clock. */
interface Reading extends SlotTimes {
  readonly sentMs: number;
  readonly atMs: number;
  /**
   * The bounds on the grantor's Unix time minus this node's wall clock. It is undefined if the upper bound is further
   * than `SKEW_MS` from 0, since the two clocks may then be out of sync.
   */
  readonly skew: ClockReading["skew"] | undefined;
}

/** Reads the clock of a slot that this node owns, in the form in which a grantor reports it to its holders. */
export function timesOf({ ownership: { clocks } }: NodeParts, slot: number): SlotTimes {
  return { nowMs: clocks.now(slot), dueMs: clocks.expiryAfter(slot, 0), offsetMs: clocks.offsetMs(slot) };
}

/** Reads the clock of a slot that this node owns, as bounds in Unix time. */
export function readingOf(
  { ownership: { clocks } }: NodeParts,
  slot: number,
  offsetMs: number,
): ClockReading {
  const latestMs = Math.ceil(clocks.expiryAfter(slot, 0) - offsetMs);
  return { earliestMs: Math.floor(clocks.now(slot) - offsetMs), latestMs, skew: NO_SKEW };
}

/**
 * Returns the earliest time, by the holder's clock, at which the grantor can have read its own clock. The request was
 * sent at `sentMs`, and the grantor kept it for `keptMs`.
 */
export function notBeforeMs(sentMs: number, keptMs: number): number {
  return sentMs + (1 - CLOCK_DRIFT) * keptMs;
}

/**
 * A holder's estimate of its grantor's clock, by which the TTLs of borrowed keys go. All time arguments are by this
 * node's monotonic clock.
 */
export class GrantorClock {
  /**
   * The latest reading. It came with the last reply to an exchange or a fetch, or was taken directly if this node owns
   * the grantor.
   */
  #reading: Reading | undefined;
  /**
   * The number of consecutive readings of the grantor's clock whose round trip was slow. One slow reading is not used,
   * since its delay would be added to TTLs. Several in a row mean that the whole cluster is slow.
   */
  #delayed = 0;

  constructor(private readonly parts: SlotParts, private readonly grantor: number) {}

  /** Creates an estimate of the grantor's clock from one reading that has just arrived. */
  static of(parts: SlotParts, grantor: number, fetched: FetchedClock): GrantorClock {
    const clock = new GrantorClock(parts, grantor);
    clock.#take(fetched, fetched.sentMs);
    return clock;
  }

  /** The grantor's slot clock minus Unix time. */
  get offsetMs(): number {
    return this.#reading?.offsetMs ?? 0;
  }

  /**
   * Returns the earliest and latest Unix time that the grantor's clock can show now, or undefined without a reading.
   * The older the reading, the further apart they are.
   */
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
    return this.#delayed !== 1 && ageMs <= this.parts.latency.stretch(CLOCK_AGE_MS_MAX);
  }

  /** Whether the latest reading will soon be too old to use. */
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

  /** Takes a new reading directly if this node serves the grantor's slot. Returns whether it has taken one. */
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
    const { clock, latency } = this.parts;
    const wallMs = Math.floor(clock.wallMs());
    const atMs = clock.monotonicMs();
    this.#delayed = atMs - sentMs > latency.stretch(CLOCK_AGE_MS_MAX) ? this.#delayed + 1 : 0;
    const leastMs = Math.floor(nowMs - offsetMs - wallMs);
    const mostMs = Math.ceil(dueMs - offsetMs - wallMs + (1 + CLOCK_DRIFT) * (atMs - sentMs));
    // Unless the grantor is provably ahead, a TTL counts from this node's time, and does not grow by the latency.
    const skew = Math.abs(mostMs) > SKEW_MS
      ? undefined
      : { leastMs, mostMs: leastMs > 0 ? mostMs : Math.min(0, mostMs) };
    return this.#reading = { nowMs, dueMs, offsetMs, sentMs, atMs, skew };
  }
}
