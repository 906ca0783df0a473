/** The clocks by which values expire: one per slot, carried across failovers, clock steps and restarts. */

import { messageOf } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";

/** A slot clock slews towards its reference by this share of the elapsed time. */
const SLEW_RATE = 1 / 100;
/** A larger difference from the reference is taken for a step of the wall clock. It is not slewed, but becomes an offset. */
const STEP_MS = 1000;
/** After the disk has refused the offsets, the next attempt waits this long. */
const SAVE_RETRY_MS = 1000;
const OFFSETS_FILE = "clocks.json";

interface SlotClocksParts extends Pick<World, "clock" | "disk" | "log"> {
  /** The data directory. */
  readonly directory: string;
  readonly msn: number;
}

/**
 * A slot clock advances with the monotonic clock, and heartbeats carry it to the followers. So a new owner continues it:
 * by its own wall clock, which may be a minute ahead, it would expire every lock a minute early.
 *
 * A process that has heard no heartbeat starts the clock at its *reference*: the wall clock plus an offset that is kept in
 * the data directory. The offset absorbs steps of the wall clock and skew between nodes, so a restart measures only the
 * downtime by the wall clock.
 */
export class SlotClocks {
  /** By slot: the last reading, and its monotonic time. 0: the clock has not started. */
  readonly #readingMs: Float64Array;
  readonly #atMs: Float64Array;
  /** By slot. |reading - (wall clock + offset)| <= STEP_MS */
  readonly #offsetMs: Float64Array;
  /** The offsets differ from the file; undefined: they do not. Otherwise the earliest time to write it. */
  #saveAtMs: number | undefined;

  constructor(private readonly parts: SlotClocksParts) {
    this.#readingMs = new Float64Array(parts.msn);
    this.#atMs = new Float64Array(parts.msn);
    this.#offsetMs = loadOffsets(parts);
  }

  /** Never decreases under one owner. */
  now(slot: number, atMs = this.parts.clock.monotonicMs(), wallMs = this.parts.clock.wallMs()): number {
    const referenceMs = wallMs + this.#offsetMs[slot]!;
    const before = this.#readingMs[slot]!;
    if (before === 0) return this.#set(slot, referenceMs, atMs, wallMs);
    const elapsedMs = atMs - this.#atMs[slot]!;
    const lagMs = referenceMs - (before + elapsedMs);
    const slewMs = Math.abs(lagMs) > STEP_MS ? 0 : Math.min(Math.abs(lagMs), elapsedMs * SLEW_RATE);
    return this.#set(slot, before + elapsedMs + Math.sign(lagMs) * slewMs, atMs, wallMs);
  }

  /**
   * The expiry time of a value that is written now. A restart resumes at the reference, so that counts if it is ahead: a
   * value may expire a little late, never early.
   */
  expiryAfter(slot: number, ttlMs: number): number {
    const wallMs = this.parts.clock.wallMs();
    const nowMs = this.now(slot, undefined, wallMs);
    this.save();
    return Math.max(nowMs, wallMs + this.#offsetMs[slot]!) + ttlMs;
  }

  /** The slot's clock less Unix time. It is 0 unless a clock has stepped, or the nodes' clocks differ. */
  offsetMs(slot: number): number {
    this.now(slot);
    return this.#offsetMs[slot]!;
  }

  /** Converts a time of the slot's clock to this machine's wall clock. */
  toWallMs(slot: number, slotMs: number): number {
    const wallMs = this.parts.clock.wallMs();
    return slotMs - this.now(slot, undefined, wallMs) + wallMs;
  }

  /** Adopts the owner's reading. It lags by the heartbeat's latency, so no value expires early after a failover. */
  heard(slot: number, ownerMs: number, atMs: number, wallMs = this.parts.clock.wallMs()): void {
    this.#set(slot, ownerMs, atMs, wallMs);
  }

  /** Makes changed offsets durable. It blocks, but only once after each step of a clock. */
  save(): void {
    const { clock, disk, directory, log } = this.parts;
    if (this.#saveAtMs === undefined || clock.monotonicMs() < this.#saveAtMs) return;
    // A step affects every slot, also those that nobody has read since: one write covers them all.
    for (const [slot, reading] of this.#readingMs.entries()) if (reading !== 0) this.now(slot);
    const text = JSON.stringify({ offsetsMs: [...this.#offsetMs] });
    try {
      replaceFileNow(disk, directory, OFFSETS_FILE, new TextEncoder().encode(`${text}\n`));
      this.#saveAtMs = undefined;
    } catch (error) {
      this.#saveAtMs = clock.monotonicMs() + SAVE_RETRY_MS;
      log("warn", "cannot save the clock offsets; TTLs may be off after a restart", {
        error: messageOf(error),
      });
    }
  }

  #set(slot: number, readingMs: number, atMs: number, wallMs: number): number {
    if (Math.abs(readingMs - wallMs - this.#offsetMs[slot]!) > STEP_MS) {
      this.#offsetMs[slot] = Math.floor(readingMs - wallMs);
      this.#saveAtMs ??= 0;
    }
    this.#atMs[slot] = atMs;
    return this.#readingMs[slot] = readingMs;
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
