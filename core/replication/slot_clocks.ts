/** The clocks by which values expire: one per slot, carried across failovers, clock steps and restarts. */

import { messageOf } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";
import { SKEW_MS } from "../platform/timing.ts";
import { WallClock } from "./wall_clock.ts";
import { Trouble } from "../platform/troubles.ts";
import type { Heartbeat } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * The rate at which a slot's clock catches up when it is behind the wall clock plus the slot's offset, as a share of
 * the elapsed time.
 */
const SLEW_RATE = 1 / 1000;
/**
 * The most that a slot's clock may differ from the wall clock plus the slot's saved offset, before that offset is
 * changed. It exceeds SKEW_MS, so that jitter causes no writes to disk.
 */
const LAG_MS_MAX = 2 * SKEW_MS;
/**
 * When a follower's clock of a slot has drifted ahead of the owner's, it is set back by this much more than it is
 * proven to be ahead.
 */
const MARGIN_MS = 10;
/**
 * The longest network delay that is assumed for a heartbeat whose delay is unknown. If the follower's clock of a slot
 * is further ahead of the heartbeat's reading, the clocks are taken to differ.
 */
const DELAY_MS_MAX = 1000;
/** The delay before the file with the slots' clock offsets is saved again, after a save has failed. */
const SAVE_RETRY_MS = 1000;
const OFFSETS_FILE = "clocks.json";

interface SlotClocksParts extends Pick<World, "clock" | "disk" | "log"> {
  /** The data directory. */
  readonly directory: string;
  readonly msn: number;
}

/**
 * The fields of an owner's heartbeat by which a follower keeps its clock of each slot, which times expiry, in step with
 * the owner's.
 */
export type HeartbeatClocks = Pick<Heartbeat, "slots" | "clocksMs" | "offsetsMs" | "followerWallMs">;

/**
 * A slot clock is its *reference*, less a small *lag*. The reference is the wall clock plus an *offset*, which is kept in the
 * data directory, and which converts between Unix time and stored expiry times.
 *
 * So a change of the offset moves every expiry time that clients see. Only two things change it: a step of the wall clock,
 * and a heartbeat that proves the owner's clock to differ. A pause or a delay proves nothing.
 */
export class SlotClocks {
  /**
   * Whether expiry is off, because the cluster follows a Redis that decides when a value expires. The clocks keep
   * running.
   */
  isExpirySuspended = false;
  readonly #wall: WallClock;
  /** Each slot's offset from the wall clock, in whole milliseconds. */
  readonly #offsetMs: Float64Array;
  /**
   * For each slot, the monotonic time at which its clock will have caught up with the wall clock plus its offset. It is
   * at most LAG_MS_MAX behind that, and never ahead.
   */
  readonly #caughtUpAtMs: Float64Array;
  /** The slots whose clocks this process has sent, or has checked against an owner's. */
  readonly #shared = new Set<number>();
  /** The earliest time to save the changed offsets, or undefined if the file is up to date. */
  #saveAtMs: number | undefined;
  /** When this process began to keep the clocks, in monotonic time. */
  readonly #startedMs: number;
  readonly #unsaved: Trouble;

  constructor(private readonly parts: SlotClocksParts) {
    this.#startedMs = parts.clock.monotonicMs();
    this.#unsaved = new Trouble(parts, "clock-offsets");
    this.#offsetMs = loadOffsets(parts);
    this.#caughtUpAtMs = new Float64Array(parts.msn);
    this.#wall = new WallClock(parts.clock, (byMs) => {
      for (const [slot, offsetMs] of this.#offsetMs.entries()) this.#setOffset(slot, offsetMs - byMs);
    });
  }

  /** Returns the time of the slot's clock in milliseconds. It never decreases under one owner. */
  now(slot: number): number {
    return this.#wall.read() + this.#aheadMs(slot);
  }

  /** The expiry time of a value that is written now. */
  expiryAfter(slot: number, ttlMs: number): number {
    const expiresAtMs = this.#latestMs(slot) + ttlMs;
    if (this.#saveAtMs !== undefined) this.save();
    return expiresAtMs;
  }

  isDue(slot: number, expiresAtMs: number): boolean {
    return expiresAtMs <= this.now(slot) && !this.isExpirySuspended;
  }

  /** What remains of a TTL: at most what was set, and 0 only if it has expired. */
  ttlMs(slot: number, expiresAtMs: number): number {
    return this.isDue(slot, expiresAtMs) ? 0 : Math.max(1, expiresAtMs - this.#latestMs(slot));
  }

  /** Returns the slot's offset from Unix time. It is 0 unless a clock has stepped, or the nodes' clocks differ. */
  offsetMs(slot: number): number {
    this.#wall.read();
    return this.#offsetMs[slot]!;
  }

  /** Converts a time of the slot's clock to this machine's wall clock. */
  toWallMs(slot: number, slotMs: number): number {
    return slotMs - this.offsetMs(slot);
  }

  /**
   * Returns the clock readings for a heartbeat about these slots. The follower's wall clock is at least
   * `followerAheadMs` ahead of this node's.
   */
  forHeartbeat(slots: number[], followerAheadMs: number | undefined): HeartbeatClocks {
    const wallMs = this.#wall.read();
    const offsetsMs = slots.map((slot) => this.#offsetMs[slot]!);
    for (const slot of slots) this.#shared.add(slot);
    return {
      slots,
      clocksMs: slots.map((slot) => wallMs + this.#aheadMs(slot)),
      offsetsMs: offsetsMs.some((offsetMs) => offsetMs !== 0) ? offsetsMs : [],
      followerWallMs: followerAheadMs === undefined ? 0 : wallMs + followerAheadMs,
    };
  }

  /** Corrects the clock of the heartbeat's `i`th slot, so that this node can continue it after a failover. */
  heard({ slots, clocksMs, offsetsMs, followerWallMs = 0 }: HeartbeatClocks, i: number): void {
    const slot = slots[i]!;
    const ownersOffsetMs = Math.floor(offsetsMs[i] ?? 0);
    const aheadMs = this.#correctedAheadMs(slot, clocksMs[i]!, followerWallMs);
    if (!Number.isSafeInteger(Math.floor(aheadMs))) return;
    if (followerWallMs !== 0) this.#shared.add(slot);
    if (Math.abs(ownersOffsetMs - aheadMs) <= SKEW_MS) this.#setOffset(slot, ownersOffsetMs);
    else if (Math.abs(this.#offsetMs[slot]! - aheadMs) > LAG_MS_MAX) {
      this.#setOffset(slot, Math.floor(aheadMs));
    }
    this.#caughtUpAtMs[slot] = this.#wall.readAtMs + (this.#offsetMs[slot]! - aheadMs) / SLEW_RATE;
  }

  /**
   * Saves the slots' offsets from the wall clock, if they have changed. It blocks, but only once after each step of a
   * clock.
   */
  save(): void {
    const { clock, disk, directory } = this.parts;
    this.#wall.read();
    if (this.#saveAtMs === undefined || clock.monotonicMs() < this.#saveAtMs) return;
    const text = JSON.stringify({ offsetsMs: [...this.#offsetMs] });
    try {
      replaceFileNow(disk, directory, OFFSETS_FILE, new TextEncoder().encode(`${text}\n`));
      this.#saveAtMs = undefined;
      this.#unsaved.resolve();
    } catch (error) {
      this.#saveAtMs = clock.monotonicMs() + SAVE_RETRY_MS;
      this.#unsaved.report(error);
    }
  }

  /**
   * Returns how far the slot's clock should be ahead of the wall clock, given the owner's reading.
   *
   * The owner read `ownerMs` between `sentMs` and now, by this node's wall clock. A clock that fits those bounds stays
   * as it is. Any other moves towards the lower bound, by which no value expires early.
   */
  #correctedAheadMs(slot: number, ownerMs: number, sentMs: number): number {
    const leastMs = ownerMs - this.#wall.read();
    const aheadMs = this.#aheadMs(slot);
    if (aheadMs <= leastMs) return leastMs;
    const isShared = this.#shared.has(slot);
    // A bound follows within a round trip. Until then, all that is known is that the heartbeat was sent to this process.
    const mayBeDelay = aheadMs - leastMs <= DELAY_MS_MAX + this.#wall.readAtMs - this.#startedMs;
    if (sentMs === 0) return isShared || mayBeDelay ? aheadMs : leastMs;
    const mostMs = ownerMs - sentMs;
    if (aheadMs <= mostMs) return aheadMs;
    return aheadMs - mostMs <= SKEW_MS ? Math.max(leastMs, mostMs - MARGIN_MS) : leastMs;
  }

  /** Returns how far the slot's clock is ahead of the last reading of the wall clock. */
  #aheadMs(slot: number): number {
    return this.#offsetMs[slot]! - Math.max(0, this.#caughtUpAtMs[slot]! - this.#wall.readAtMs) * SLEW_RATE;
  }

  /**
   * Returns the time from which a new TTL counts: the end of the current millisecond by the wall clock plus the slot's
   * offset. The slot's clock would resume there after a restart.
   */
  #latestMs(slot: number): number {
    return this.#wall.read() + 1 + this.#offsetMs[slot]!;
  }

  #setOffset(slot: number, offsetMs: number): void {
    if (offsetMs !== this.#offsetMs[slot]) this.#saveAtMs ??= 0;
    this.#offsetMs[slot] = offsetMs;
  }
}

/** The saved offsets. A directory that has never seen a clock step has no such file. */
function loadOffsets({ disk, directory, log, msn }: SlotClocksParts): Float64Array {
  const path = `${directory}/${OFFSETS_FILE}`;
  try {
    const content = readWhole(disk, path);
    if (content === undefined) return new Float64Array(msn);
    const { offsetsMs } = JSON.parse(new TextDecoder().decode(content)) as { offsetsMs?: unknown };
    if (Array.isArray(offsetsMs) && offsetsMs.length === msn && offsetsMs.every(Number.isSafeInteger)) {
      return Float64Array.from(offsetsMs);
    }
    throw new Error(`it does not hold ${msn} integers`);
  } catch (error) {
    log("warn", "cannot read the clock offsets; TTLs go by the wall clock", {
      path,
      error: messageOf(error),
    });
    return new Float64Array(msn);
  }
}
