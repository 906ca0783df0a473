/** Keeps a process within its memory budget. See README.md. */

import { assert } from "../assert.ts";
import type { Cancel, MemoryGuard, World } from "../ports.ts";
import { Trouble } from "../troubles.ts";
import { size } from "../quantities.ts";
import type { Heap } from "./heap.ts";

const MIB = 2 ** 20;

/** The allowance for memory that no heap shows: compiled code, the stacks of threads, and the runtime's own data. */
const NATIVE_BYTES = 48 * MIB;
/**
 * The share of the working memory, the budget without the index and `NATIVE_BYTES`, that the JavaScript heaps may fill.
 * The allocators waste the rest.
 */
const USABLE_SHARE = 0.8;
/**
 * The least working memory that the process keeps beside a full index, so that a full node can be emptied.
 * `WORKING_SHARES` adapts it to small and large budgets.
 */
const WORKING_BYTES_MIN = 272 * MIB;
const WORKING_SHARES = { smallBudget: 0.9, largeBudget: 0.2 } as const;
/**
 * A full garbage collection is due when the heap has grown by this share of its limit, or when `COLLECTION_PAUSES`
 * times the duration of the last one has passed.
 */
const COLLECTED_GROWTH_SHARE = 1 / 16;
const COLLECTION_PAUSES = 20;
const PASSED_BYTES_MAX = 8 * MIB;

/** The real memory guard. It measures the main thread's heap, and counts what the threads of workers have reserved. */
export class HeapGuard implements MemoryGuard {
  /** For each node of the process, the size of its index. The index is part of the heap. */
  readonly #indexes = new Set<() => number>();
  /** The memory that is reserved for threads. It is never negative. */
  #reservedBytes = 0;
  /** The heap's size after the last full collection. */
  #liveBytes = 0;
  /** The heap's size when it last gave its free pages back, and its greatest size since then. */
  #shrunkBytes = 0;
  #peakBytes = 0;
  /** The bytes copied to or from threads since {@link passed} last collected garbage. */
  #passedBytes = 0;
  #nextCollectionMs = -Infinity;
  #shortage: Trouble | undefined;

  constructor(
    readonly budgetBytes: number,
    private readonly heap: Heap,
    private readonly world: Pick<World, "clock" | "log">,
  ) {}

  addIndex(bytes: () => number): Cancel {
    this.#indexes.add(bytes);
    return () => void this.#indexes.delete(bytes);
  }

  hasRoom(bytes: number): boolean {
    if (this.#freeBytes() >= bytes) return true;
    if (this.#isWorthCollecting()) this.#collect(bytes);
    if (this.#freeBytes() >= bytes) return true;
    this.#shortage ??= new Trouble(this.world, "busy-memory");
    this.#shortage.report(`the budget is ${size(this.budgetBytes)}`);
    return false;
  }

  workingBytes(): number {
    return this.#usedBytes() - this.#indexBytes;
  }

  hasRoomToCopy(baseBytes: number): boolean {
    const fits = () => this.#freeBytes() >= this.workingBytes() - baseBytes;
    if (fits()) return true;
    this.heap.collect("young");
    if (!fits() && this.#isWorthCollecting()) this.#collect(Infinity);
    return fits();
  }

  tidy(): void {
    const marginBytes = COLLECTED_GROWTH_SHARE * this.#limitBytes;
    if (this.#freeBytes() < marginBytes && this.#hasGrown) this.#collect(2 * marginBytes);
  }

  /** Collects garbage long before the heap reaches its limit, unless half of the room is free. */
  tidyEarly(): void {
    if (this.#freeBytes() >= this.#limitBytes / 2 || !this.#hasGrown) return;
    this.heap.collect("young");
    if (this.#hasGrown) this.#collect(Infinity);
  }

  passed(bytes: number): void {
    if ((this.#passedBytes += bytes) < PASSED_BYTES_MAX) return;
    this.#passedBytes = 0;
    this.heap.collect("young");
  }

  reserve(neededBytes: number, wantedBytes: number): number {
    if (this.#freeBytes() < wantedBytes) this.#collect(wantedBytes);
    const bytes = Math.min(wantedBytes, Math.floor(this.#freeBytes()));
    if (bytes < neededBytes) return 0;
    this.overdraw(bytes);
    return bytes;
  }

  overdraw(bytes: number): void {
    this.#reservedBytes += bytes;
    this.#shrinkIfInTheWay();
  }

  release(bytes: number): void {
    this.#reservedBytes -= bytes;
    assert(this.#reservedBytes >= 0, "only what was reserved is released");
  }

  /** V8 keeps the pages of collected objects for later ones. A thread cannot use them, and would come on top. */
  #shrinkIfInTheWay(): void {
    const limitBytes = this.#limitBytes;
    const peakBytes = Math.max(this.#peakBytes, this.heap.usedBytes());
    const isInTheWay = peakBytes + this.#reservedBytes > limitBytes;
    if (!isInTheWay || peakBytes - this.#shrunkBytes < COLLECTED_GROWTH_SHARE * limitBytes) return;
    this.heap.shrink();
    this.#peakBytes = this.#shrunkBytes = this.#liveBytes = this.heap.usedBytes();
  }

  get #indexBytes(): number {
    let sum = 0;
    for (const bytes of this.#indexes) sum += bytes();
    return sum;
  }

  /** Measures the heap, and notes its peak. */
  #usedBytes(): number {
    const bytes = this.heap.usedBytes();
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    return bytes;
  }

  /** The most memory that the heap and the reservations may take together. */
  get #limitBytes(): number {
    const indexBytes = this.#indexBytes;
    const workingBytes = Math.max(
      this.budgetBytes - indexBytes,
      Math.min(WORKING_BYTES_MIN, WORKING_SHARES.smallBudget * this.budgetBytes),
      WORKING_SHARES.largeBudget * this.budgetBytes,
    );
    return indexBytes + USABLE_SHARE * (workingBytes - NATIVE_BYTES);
  }

  #freeBytes(): number {
    return this.#limitBytes - this.#reservedBytes - this.#usedBytes();
  }

  get #hasGrown(): boolean {
    return this.heap.usedBytes() - this.#liveBytes >= COLLECTED_GROWTH_SHARE * this.#limitBytes;
  }

  /** Whether a garbage collection is due. While memory is really short, collections must not take all the time. */
  #isWorthCollecting(): boolean {
    return this.#hasGrown || this.world.clock.monotonicMs() >= this.#nextCollectionMs;
  }

  #collect(wantedBytes: number): void {
    this.heap.collect("young");
    if (this.#freeBytes() >= wantedBytes) return;
    const startMs = this.world.clock.monotonicMs();
    this.heap.collect("all");
    const endMs = this.world.clock.monotonicMs();
    this.#nextCollectionMs = endMs + COLLECTION_PAUSES * (endMs - startMs);
    this.#liveBytes = this.heap.usedBytes();
  }
}
