/** The node's side of a worker's memory: what is reserved for one thread, from its start until it has ended. */

import { scaled } from "../../platform/memory/sizes.ts";
import type { Clock, MemoryGuard } from "../../platform/ports.ts";
import type { Task } from "./protocol.ts";

const MIB = 2 ** 20;

/** The memory that an idle worker thread takes. */
const THREAD_BYTES = 24 * MIB;
/**
 * The memory that is reserved for a large run at its start. It is scaled down if the process has a small memory budget.
 */
const FIRST_GRANT_BYTES = 256 * MIB;
/**
 * The part of the memory budget that is never granted to a growing large run, so that ordinary commands go on beside
 * it. It is scaled down if the budget is small.
 */
const SPARED_BYTES = 64 * MIB;
/** A run waits this long for memory that other commands hold. */
const WAIT_MS = 1000;
const POLL_MS = 250;

/** Whether the budget has room for a further thread. */
export function hasRoomForThread(guard: MemoryGuard): boolean {
  return guard.hasRoom(THREAD_BYTES + scaled(FIRST_GRANT_BYTES + SPARED_BYTES, guard));
}

/** The share of the memory budget that is reserved for one worker thread. The caller must release it. */
export class Reservation {
  /** The memory that a run in the thread may hold. */
  #grantedBytes: number;
  #isReleased = false;

  /**
   * Reserves the initial memory for a thread and its run, even beyond the budget: a node must always be able to run a
   * large command that deletes.
   */
  constructor(private readonly guard: MemoryGuard, private readonly clock: Pick<Clock, "sleep">) {
    this.#grantedBytes = scaled(FIRST_GRANT_BYTES, guard);
    guard.overdraw(THREAD_BYTES + this.#grantedBytes);
    guard.tidy();
  }

  /**
   * The process's memory budget, and the bytes of it that a run in this thread may hold. A run is told both at its
   * start.
   */
  get grant(): NonNullable<Task["memory"]> {
    return { budgetBytes: this.guard.budgetBytes, grantedBytes: this.#grantedBytes };
  }

  /**
   * Whether the idle thread should be kept. A thread returns memory only by ending, so it is kept only while it is
   * small and memory is plentiful.
   */
  get isWorthKeeping(): boolean {
    return this.#grantedBytes === scaled(FIRST_GRANT_BYTES, this.guard) && hasRoomForThread(this.guard);
  }

  /**
   * Raises the memory that a run may hold to `wantedBytes`, or at least to `neededBytes`. With `mayWait` it waits briefly
   * for room in the budget. Returns the amount that it may hold afterwards.
   */
  async grow(neededBytes: number, wantedBytes: number, mayWait: boolean): Promise<number> {
    // A run that does not wait has not collected its garbage. For that it must not take what another run may need.
    const sparedBytes = scaled(SPARED_BYTES, this.guard) + (mayWait ? 0 : wantedBytes);
    const mayFit = neededBytes < this.guard.budgetBytes;
    for (let waitedMs = 0; mayFit && !this.#isReleased; waitedMs += POLL_MS) {
      if (this.#tryToGrow(neededBytes, wantedBytes, sparedBytes) || !mayWait || waitedMs >= WAIT_MS) break;
      await this.clock.sleep(POLL_MS);
    }
    return this.#grantedBytes;
  }

  release(): void {
    this.#isReleased = true;
    this.guard.release(THREAD_BYTES + this.#grantedBytes);
  }

  #tryToGrow(neededBytes: number, wantedBytes: number, sparedBytes: number): boolean {
    const extraBytes = sparedBytes - this.#grantedBytes;
    const reservedBytes = this.guard.reserve(neededBytes + extraBytes, wantedBytes + extraBytes);
    if (reservedBytes === 0) return false;
    this.guard.release(sparedBytes);
    this.#grantedBytes += reservedBytes - sparedBytes;
    return true;
  }
}
