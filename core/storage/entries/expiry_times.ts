/** When the rows of the index expire. */

import { type Packing, placeIn, type Repacking } from "./packing.ts";
import { CHUNK_BITS, CHUNK_ROWS, ROW_MASK } from "./row_numbers.ts";

/** A search for expired rows skips this many at once if none of them can be due. */
const BLOCK_BITS = 8;
const BLOCK_ROWS = 1 << BLOCK_BITS;

/** The expiry times of one chunk of rows. */
class Times {
  /** The time of each row by its place, or 0 if it has no TTL. */
  atMs: Float64Array;
  /** For each block, a time before which none of its rows expires. A search that reads the block makes it exact. */
  readonly earliestMs = new Float64Array(CHUNK_ROWS / BLOCK_ROWS).fill(Infinity);

  constructor(public packing: Packing | undefined) {
    this.atMs = new Float64Array(packing?.places ?? CHUNK_ROWS);
  }

  placeOf(row: number): number {
    return placeIn(this.packing, row & ROW_MASK);
  }
}

/** The expiry time of each row, by its slot's clock. Searching costs in proportion to the rows that are due. */
export class ExpiryTimes {
  /** The number of rows with a TTL. */
  size = 0;
  /** How often a row has been given a TTL. */
  assignments = 0;
  /** A chunk's times are allocated with its first TTL. */
  readonly #chunks: (Times | undefined)[] = [];
  /** The packings of the chunks that have one, for their first TTL. */
  readonly #packings = new Map<number, Packing | undefined>();

  /** Returns the row's time, or 0 if it has no TTL. */
  get(row: number): number {
    const times = this.#chunks[row >> CHUNK_BITS];
    return times === undefined ? 0 : times.atMs[times.placeOf(row)]!;
  }

  set(row: number, atMs: number): void {
    const formerMs = this.get(row);
    if (atMs === formerMs) return;
    const times = this.#chunks[row >> CHUNK_BITS] ??= new Times(this.#packings.get(row >> CHUNK_BITS));
    const block = (row & ROW_MASK) >> BLOCK_BITS;
    times.atMs[times.placeOf(row)] = atMs;
    this.size += Number(atMs > 0) - Number(formerMs > 0);
    if (atMs === 0) return;
    this.assignments++;
    if (atMs < times.earliestMs[block]!) times.earliestMs[block] = atMs;
  }

  /** Frees the memory of a chunk that has no rows. */
  close(chunk: number): void {
    if (chunk < this.#chunks.length) this.#chunks[chunk] = undefined;
    this.#packings.delete(chunk);
  }

  repack(chunk: number, repacking: Repacking): void {
    this.#packings.set(chunk, repacking.packing);
    const times = this.#chunks[chunk];
    if (times === undefined) return;
    times.atMs = repacking.copy(times.atMs, new Float64Array(repacking.places));
    times.packing = repacking.packing;
  }

  /** False if no row has expired by `nowMs`. It may be true because of a deleted row, until the next search. */
  mayBeDue(nowMs: number): boolean {
    const isDue = (atMs: number) => atMs <= nowMs;
    return this.size > 0 && this.#chunks.some((times) => times?.earliestMs.some(isDue));
  }

  /**
   * Returns the rows from `from` to before `end` that have expired by `nowMs`, and the row to continue at. It stops
   * early at the end of a block, once it has read `readMax` rows.
   */
  due(from: number, end: number, nowMs: number, readMax = Infinity): { rows: number[]; next: number } {
    const rows: number[] = [];
    let next = this.size === 0 ? end : from;
    for (let read = 0; next < end && read < readMax;) {
      const times = this.#chunks[next >> CHUNK_BITS];
      const blockEnd = Math.min(end, (next | (times === undefined ? ROW_MASK : BLOCK_ROWS - 1)) + 1);
      if (times !== undefined && times.earliestMs[(next & ROW_MASK) >> BLOCK_BITS]! <= nowMs) {
        searchBlock(times, next, blockEnd, nowMs, rows);
        read += BLOCK_ROWS;
      }
      next = blockEnd;
    }
    return { rows, next };
  }
}

/** Adds the due rows of a range within one block to `rows`, and notes the block's earliest time. */
function searchBlock(
  { atMs, earliestMs, packing }: Times,
  from: number,
  end: number,
  nowMs: number,
  rows: number[],
): void {
  const first = from & -BLOCK_ROWS;
  let leastMs = Infinity;
  for (let row = first; row < first + BLOCK_ROWS; row++) {
    const timeMs = atMs[placeIn(packing, row & ROW_MASK)]!;
    if (timeMs === 0) continue;
    if (timeMs < leastMs) leastMs = timeMs;
    if (timeMs <= nowMs && row >= from && row < end) rows.push(row);
  }
  earliestMs[(first & ROW_MASK) >> BLOCK_BITS] = leastMs;
}
