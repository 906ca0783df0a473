/** Hands out the numbers of the index's rows. Their memory comes and goes in chunks. */

export const CHUNK_BITS = 13;
export const CHUNK_ROWS = 1 << CHUNK_BITS;
export const ROW_MASK = CHUNK_ROWS - 1;

/** Which rows of one chunk are in use. */
class Occupancy {
  /** The chunk's rows from this one on have never been used. */
  end = 0;
  /** A stack of the free rows below `end`, with `freeRows` items. */
  readonly free = new Uint16Array(CHUNK_ROWS);
  freeRows = 0;

  get isFull(): boolean {
    return this.end === CHUNK_ROWS && this.freeRows === 0;
  }
}

/**
 * Allocates row numbers. A row keeps its number for life, since scans and caches hold it. New rows go to the lowest
 * chunk with room, so that the high chunks drain after a peak.
 */
export class RowNumbers {
  /** The number of rows in use. */
  size = 0;
  /** The number of rows that have been freed, in chunks that still have memory. */
  freeRows = 0;
  /** Undefined for a chunk without memory. The last item is never undefined. */
  readonly #chunks: (Occupancy | undefined)[] = [];
  /** All chunks below this one are full. */
  #firstOpen = 0;
  /** The lowest chunk that has become empty. It keeps its memory, so that a row which comes and goes allocates none. */
  #spare: number | undefined;

  /** Tells the owner of the rows' memory when a chunk needs it, and when it no longer does. */
  constructor(private readonly memory: { open(chunk: number): void; close(chunk: number): void }) {}

  /** An exclusive upper bound on the numbers in use. */
  get end(): number {
    const last = this.#chunks.length - 1;
    return last < 0 ? 0 : last * CHUNK_ROWS + this.#chunks[last]!.end;
  }

  take(): number {
    while (this.#chunks[this.#firstOpen]?.isFull) this.#firstOpen++;
    const number = this.#firstOpen;
    const chunk = this.#chunks[number] ?? this.#open(number);
    if (this.#spare === number) this.#spare = undefined;
    this.size++;
    if (chunk.freeRows === 0) return number * CHUNK_ROWS + chunk.end++;
    this.freeRows--;
    return number * CHUNK_ROWS + chunk.free[--chunk.freeRows]!;
  }

  giveBack(row: number): void {
    const number = row >> CHUNK_BITS;
    const chunk = this.#chunks[number]!;
    chunk.free[chunk.freeRows++] = row & ROW_MASK;
    this.size--;
    this.freeRows++;
    this.#firstOpen = Math.min(this.#firstOpen, number);
    if (chunk.freeRows < chunk.end) return;
    if (this.#spare !== undefined) this.#close(Math.max(this.#spare, number));
    this.#spare = Math.min(this.#spare ?? number, number);
  }

  #open(number: number): Occupancy {
    this.memory.open(number);
    return this.#chunks[number] = new Occupancy();
  }

  #close(number: number): void {
    this.freeRows -= this.#chunks[number]!.freeRows;
    this.#chunks[number] = undefined;
    while (this.#chunks.at(-1) === undefined) this.#chunks.pop();
    this.memory.close(number);
  }
}
