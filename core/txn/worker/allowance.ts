/** A worker's side of the memory budget: its run may hold only what the node has reserved for it. */

import { Refusal } from "../../keyspace/context.ts";
import { OUT_OF_MEMORY } from "../../platform/errors.ts";
import type { Heap } from "../../platform/memory/heap.ts";
import type { Ask } from "./protocol.ts";

/**
 * The factor by which a run's memory may grow between two checks. It may copy all that it holds, as it does when it
 * encodes its reply.
 */
const COPIES = 2;
/** The factors by which a request for memory exceeds the need, so that requests and garbage collections are few. */
const GROWTH = { least: 1.1, wanted: 1.5 } as const;

/**
 * Keeps one run in a worker thread within the memory that the node has reserved for it, and asks for more when needed.
 */
export class Allowance {
  /**
   * Starts with the memory that the node has reserved for the run at its start.
   *
   * @param heldBytes measures the thread's memory beyond what it takes when idle, including uncollected garbage
   * @param grantedBytes the size of that first reservation
   */
  constructor(
    private readonly heap: Pick<Heap, "collect">,
    private readonly heldBytes: () => number,
    private grantedBytes: number,
    private readonly ask: Ask,
  ) {}

  /**
   * Makes sure that the run has the memory to go on, and to allocate `bytes`. Throws a `Refusal` if the budget has no
   * room for that.
   */
  check(bytes = 0): void {
    this.#require(() => COPIES * this.heldBytes() + bytes);
  }

  /**
   * Makes sure that there is memory for a finished run's result, which will take `bytes` in the node. Throws a
   * `Refusal` if there is not.
   */
  checkResult(bytes: number): void {
    this.#require(() => this.heldBytes() + bytes);
  }

  collectYoung(): void {
    this.heap.collect("young");
  }

  #require(neededBytes: () => number): void {
    if (neededBytes() <= this.grantedBytes) return;
    // Collecting costs more than asking, so it is left to V8 while the budget has room for the garbage too.
    if (this.#grow(neededBytes(), false)) return;
    for (const generation of ["young", "all"] as const) {
      this.heap.collect(generation);
      if (GROWTH.least * neededBytes() <= this.grantedBytes) return;
    }
    if (!this.#grow(neededBytes(), true)) throw new Refusal("too-large", NO_ROOM, "out-of-memory");
  }

  /** Asks the node for more memory, and returns whether it has granted enough. */
  #grow(bytes: number, mayWait: boolean): boolean {
    const leastBytes = Math.ceil(GROWTH.least * bytes);
    this.grantedBytes = this.ask("memory", leastBytes, Math.ceil(GROWTH.wanted * bytes), mayWait);
    return this.grantedBytes >= leastBytes;
  }
}

const NO_ROOM = `${OUT_OF_MEMORY}: the command needs more than is free of the node's memory budget; ` +
  "split it into smaller ones, delete keys, or add memory (memoryBytesMax)";
