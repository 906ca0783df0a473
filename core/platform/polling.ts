/** Lets long work on the event loop give way to the network. */

import { KvError, OUT_OF_MEMORY } from "./errors.ts";
import type { Clock, World } from "./ports.ts";

/**
 * Calls `fire` when the event loop has polled its sockets, which takes a millisecond or two. `afterTurn` alone does not
 * ensure that: while further turns are due at once, Deno polls only in every 61st.
 */
export function afterPolling(clock: Pick<Clock, "afterTurn" | "after">, fire: () => void): void {
  // A timer that is set now would be due before the loop has polled.
  clock.afterTurn(() => clock.after(1, fire));
}

/**
 * A slice of long work ends after this time, even if it has fuel left. While V8 marks the heap, work that allocates can
 * take twenty times as long as usual.
 */
const SLICE_MS_MAX = 8;

/** The part of some long work that runs in one turn. */
export interface Slice {
  /** Whether the work must now let the event loop turn. */
  isOver(): boolean;
}

/**
 * Gives several pieces of long work their slices one at a time, with a poll of the sockets before each. If each had its
 * own timer, one of those would always be due, and the event loop would rarely poll.
 */
export class SliceQueue {
  constructor(private readonly world: Pick<World, "clock" | "memoryGuard">) {}

  /** Resolves when the caller may run its next slice. */
  next(): Promise<void> {
    return this.world.clock.nextSlice();
  }

  /** Begins a slice, which is over when `meter` has counted this much more fuel, or when it has taken too long. */
  begin(meter: { spent(): number }, fuel: number): Slice {
    const { clock } = this.world;
    const endFuel = meter.spent() + fuel;
    const endMs = clock.monotonicMs() + SLICE_MS_MAX;
    return { isOver: () => meter.spent() >= endFuel || clock.monotonicMs() >= endMs };
  }

  /** Like {@link next}, for work that builds up a result in the heap. Rejects with KvError if memory has run out. */
  async nextForResult(): Promise<void> {
    if (this.world.memoryGuard?.hasRoom(0) === false) {
      const message =
        `${OUT_OF_MEMORY}: the result does not fit; ask for less, or add memory (memoryBytesMax)`;
      throw new KvError("disk-full", message, { reason: "out-of-memory" });
    }
    await this.next();
  }
}
