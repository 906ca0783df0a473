/** Measures a node's memory against its budget. Values are on disk, so what grows is the index. */

import { KvError, OUT_OF_MEMORY } from "../platform/errors.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { type Budgeted, scaled } from "../platform/memory/sizes.ts";
import type { Log } from "../platform/ports.ts";
import { SETTINGS } from "../platform/settings.ts";
import { size } from "../platform/quantities.ts";
import type { Places } from "./entries/key_index.ts";
import { DEFAULT_LIMITS, type EngineLimits } from "./options.ts";

/** The estimated memory of the runtime, its heap, and the writes in flight, under load. */
const RUNTIME_BYTES = 224 << 20;
/**
 * The largest share of the budget that is set aside for the runtime and buffers, so that even a small budget leaves
 * room for keys.
 */
const FIXED_SHARE_MAX = 0.75;
/**
 * Memory that deletes have freed, but that is fragmented, does not count as used up to this share of the memory budget.
 * That way deletes always make room.
 */
const FRAGMENTED_SHARE = 0.1;
/**
 * Memory use must fall below a threshold by this share of the budget before crossing that threshold is logged again.
 */
const HYSTERESIS = 0.02;

/** The sizes of the engine's buffers under a budget. A row cache that the user has enlarged keeps its size. */
export function buffersUnder(budgeted: Budgeted, cacheBytesMax: number): Partial<EngineLimits> {
  if (budgeted === undefined) return {};
  const isEnlarged = cacheBytesMax > SETTINGS.cacheBytesMax.default;
  const defaultBytes = scaled(SETTINGS.cacheBytesMax.default, budgeted);
  return {
    cacheBytesMax: isEnlarged ? cacheBytesMax : Math.min(cacheBytesMax, defaultBytes),
    recentBytesMax: scaled(DEFAULT_LIMITS.recentBytesMax, budgeted),
    spoolMemoryBytesMax: scaled(DEFAULT_LIMITS.spoolMemoryBytesMax, budgeted),
  };
}

/**
 * Tracks a node's memory use against its budget, and tells when writes must be refused. It adds up the sizes of its
 * data structures instead of reading the resident size, which deletes lower only late, and only in part.
 */
export class MemoryBudget {
  readonly bytesMax: number;
  /** The memory that the search indexes take. They keep this figure up to date. */
  searchBytes = 0;
  /** The part of `searchBytes` that deletes have freed, and that only the same index can use again. */
  searchFreeBytes = 0;
  /** The memory that the cursors of FT.AGGREGATE hold. */
  cursorBytes = 0;
  readonly #fixedBytes: number;
  /** The last threshold of memory use whose crossing was logged, as a share of the budget, or 0 if there is none. */
  #loggedShare = 0;

  constructor(private readonly places: Places, limits: EngineLimits, private readonly log: Log) {
    this.bytesMax = limits.memoryBytesMax || Infinity;
    const buffers = limits.cacheBytesMax + limits.recentBytesMax;
    this.#fixedBytes = Math.floor(Math.min(RUNTIME_BYTES + buffers, FIXED_SHARE_MAX * this.bytesMax));
  }

  get usedBytes(): number {
    return this.#fixedBytes + this.liveBytes + this.lostBytes + this.cursorBytes;
  }

  /** The memory that the present keys take, in the index of keys and in the search indexes. */
  get liveBytes(): number {
    return this.places.liveBytes + this.searchBytes - this.searchFreeBytes;
  }

  /** The fragmented memory that counts as used. */
  get lostBytes(): number {
    const fragmentedBytes = this.places.fragmentedBytes + this.searchFreeBytes;
    return Math.max(0, Math.floor(fragmentedBytes - FRAGMENTED_SHARE * this.bytesMax));
  }

  /** All that the index of keys, the search indexes and their cursors have allocated. */
  get indexBytes(): number {
    return this.places.liveBytes + this.places.fragmentedBytes + this.searchBytes + this.cursorBytes;
  }

  /** The share of the budget that is in use. {@link MEMORY_SHARES} has the thresholds for it. */
  get share(): number {
    return this.usedBytes / this.bytesMax;
  }

  /** Why writes that add data are refused, or "". */
  get shortage(): string {
    return this.share < MEMORY_SHARES.full ? "" : `${OUT_OF_MEMORY}: ${this.#usage}`;
  }

  /** Logs a warning when memory starts to run low, and an error when the budget is used up. */
  observe(): void {
    const { share } = this;
    const { low, full } = MEMORY_SHARES;
    const reached = share >= full ? full : share >= low ? low : 0;
    if (share < this.#loggedShare - HYSTERESIS) this.#loggedShare = reached;
    if (reached <= this.#loggedShare) return;
    this.#loggedShare = reached;
    const what = reached === full
      ? `${OUT_OF_MEMORY}, so writes that add data are refused`
      : "memory is running low";
    this.log(reached === full ? "error" : "warn", `${what}: ${this.#usage}; ${WAY_OUT}`);
  }

  /** Throws KvError `disk-full` if a snapshot that adds this many bytes to the index would endanger the node. */
  admitSnapshot(bytes: number): void {
    if (bytes === 0 || this.usedBytes + bytes <= MEMORY_SHARES.snapshot * this.bytesMax) return;
    throw new KvError(
      "disk-full",
      `${OUT_OF_MEMORY}: a snapshot needs over ${size(bytes)}, and ${this.#usage}; ${WAY_OUT}`,
      { reason: "out-of-memory" },
    );
  }

  get #usage(): string {
    return `${size(this.usedBytes)} of ${size(this.bytesMax)} are in use`;
  }
}

const WAY_OUT = "delete keys, or add memory (memoryBytesMax)";

/** Returns the error for a write that is refused for lack of memory. Its code is one that all released clients know. */
export function memoryFull(): KvError {
  return new KvError("disk-full", MEMORY_FULL, { reason: "out-of-memory" });
}

export const MEMORY_FULL =
  `${OUT_OF_MEMORY}: maxmemory is reached, or the budget of a node that kv status names; delete keys, or raise the limit`;

/**
 * Returns the share of memory in use if the budget is full, and otherwise undefined. Other nodes need to know only of a
 * full one.
 */
export function shareIfFull(share: number): number | undefined {
  return share < MEMORY_SHARES.full ? undefined : share;
}
