/**
 * Joins the parts of a sorted set. It has two trees in different orders, so no order of its members only appends, and in
 * small commands nearly every member rewrites a page. One command builds both trees, and writes each page once.
 */

import { type Entry, heapBytesOfItems } from "../entry.ts";
import { inRuns, type Item } from "../../keyspace/transit/parts.ts";
import { ReplyError } from "../../router/calls.ts";
import { isOutage } from "../../router/replay.ts";

/** The members of a sorted set are collected for one command up to this size in memory: some 170,000 short members. */
export const JOINED_BYTES = 16 << 20;
/**
 * The smallest memory budget at which a sorted set is loaded by large commands. With less, a node in the same process
 * would have no room for such a command.
 */
const BUDGET_BYTES_MIN = 768 << 20;
/**
 * The most large commands by which one sorted set is loaded. Each further one has the node hold and rewrite a whole
 * tree, which then takes too much memory.
 */
const JOINED_PARTS_MAX = 8;

/**
 * Collects the members of a sorted set, which a load receives in small batches, into a few large batches. It handles
 * one set after another.
 */
export class JoinedParts {
  #held: (readonly Item[])[] = [];
  #heldBytes = 0;
  /** The number of large parts that have been yielded for the sorted set that is being loaded. */
  #count = 0;

  constructor(private readonly budgetBytes: number, private readonly joinedBytes = JOINED_BYTES) {}

  /**
   * Takes a part of a sorted set, and yields the entries to write now. It holds parts back, at most until the last one.
   */
  *take(entry: Entry): Generator<Entry> {
    const part = entry.part!;
    if (part.isFirst) {
      this.#clear();
      this.#count = 0;
    }
    if (this.#count === JOINED_PARTS_MAX || this.budgetBytes < BUDGET_BYTES_MIN) return yield entry;
    this.#held.push(part.items);
    this.#heldBytes += heapBytesOfItems(part.items);
    if (!part.isLast && this.#heldBytes < this.joinedBytes) return;
    const items = this.#held.flat();
    this.#clear();
    yield { ...entry, part: { ...part, items, isFirst: this.#count++ === 0, isJoined: true } };
  }

  #clear(): void {
    this.#held = [];
    this.#heldBytes = 0;
  }
}

/**
 * Writes a batch of a collection's members. A node may refuse a large batch from {@link JoinedParts}, if it is short of
 * memory. The batch is then written in small ones, and the result is that of the last.
 */
export async function writeOrSplit<T>(
  entry: Entry,
  write: (entry: Entry) => Promise<T>,
): Promise<T | undefined> {
  const { type, items, isFirst, isLast, isJoined } = entry.part!;
  try {
    return await write(entry);
  } catch (error) {
    if (!isJoined || !(error instanceof ReplyError) || isOutage(error)) throw error;
  }
  const runs = [...inRuns(items)];
  let result: T | undefined;
  for (const [i, run] of runs.entries()) {
    const part = { type, items: run, isFirst: isFirst && i === 0, isLast: isLast && i === runs.length - 1 };
    result = await write({ ...entry, part });
  }
  return result;
}
