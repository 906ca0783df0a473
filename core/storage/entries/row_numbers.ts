/** Hands out the numbers of the index's rows. Their memory comes and goes in chunks. */

import { Packing, Repacking } from "./packing.ts";

export const CHUNK_BITS = 13;
export const CHUNK_ROWS = 1 << CHUNK_BITS;
export const ROW_MASK = CHUNK_ROWS - 1;
/** A chunk is packed when its rows fill less than this share of its arrays, unless these have only a few places. */
const PACKED = { share: 0.6, placesMin: 16 };

/** Which rows of one chunk are in use. */
class Occupancy {
  /** The number of rows in use. */
  size = 0;
  /** The chunk's rows from this one on have never been used. */
  end = 0;
  /** One bit for each row, which is set if the row is in use. */
  readonly used = new Int32Array(CHUNK_ROWS / 32);
  /** Defined while the chunk's arrays have places for only some of its rows. It then takes no new row. */
  packing: Packing | undefined;
  /** A stack of the `end - size` free rows below `end`. It is undefined while the chunk is packed. */
  #free: Uint16Array | undefined = new Uint16Array(CHUNK_ROWS);

  get isFull(): boolean {
    return this.size === CHUNK_ROWS;
  }

  get isThin(): boolean {
    const places = this.packing?.size ?? CHUNK_ROWS;
    return places >= PACKED.placesMin && this.size < PACKED.share * places;
  }

  /** The number of rows that have been freed, and still have memory. */
  get freeRows(): number {
    return (this.packing?.size ?? this.end) - this.size;
  }

  take(): number {
    const row = this.size === this.end ? this.end++ : this.#free![this.end - this.size - 1]!;
    this.size++;
    this.used[row >> 5]! |= 1 << row;
    return row;
  }

  giveBack(row: number): void {
    if (this.#free !== undefined) this.#free[this.end - this.size] = row;
    this.size--;
    this.used[row >> 5]! &= ~(1 << row);
  }

  pack(): Repacking {
    this.#free = undefined;
    return this.#repack(new Packing(this.used));
  }

  unpack(): Repacking {
    const free = this.#free = new Uint16Array(CHUNK_ROWS);
    for (let row = this.end - 1, count = 0; row >= 0; row--) {
      if ((this.used[row >> 5]! & 1 << row) === 0) free[count++] = row;
    }
    return this.#repack(undefined);
  }

  #repack(packing: Packing | undefined): Repacking {
    const repacking = new Repacking(this.used, this.packing, packing);
    this.packing = packing;
    return repacking;
  }
}

/** The owner of the rows' memory, which is told when a chunk needs memory, needs another amount, or needs none. */
interface ChunkMemory {
  open(chunk: number): void;
  repack(chunk: number, repacking: Repacking): void;
  close(chunk: number): void;
}

/**
 * Allocates row numbers. A row keeps its number for life, since scans and caches hold it. New rows go to the lowest
 * chunk with room, so that the high chunks drain after a peak. A chunk that has become thin is packed.
 */
export class RowNumbers {
  /** The number of rows in use. */
  size = 0;
  /** The number of rows that have been freed, and still have memory. */
  freeRows = 0;
  /** Undefined for a chunk without memory. The last item is never undefined. */
  readonly #chunks: (Occupancy | undefined)[] = [];
  /** All chunks below this one are full. */
  #firstOpen = 0;
  /** The lowest chunk that has become empty. It is not closed, so that a row which comes and goes allocates nothing. */
  #spare: number | undefined;
  /** The chunk that was last opened or unpacked. For the same reason, it is not packed. */
  #filling = 0;

  constructor(private readonly memory: ChunkMemory) {}

  /** An exclusive upper bound on the numbers in use. */
  get end(): number {
    const last = this.#chunks.length - 1;
    return last < 0 ? 0 : last * CHUNK_ROWS + this.#chunks[last]!.end;
  }

  /** Returns a free row, whose chunk is then not packed. */
  take(): number {
    while (this.#chunks[this.#firstOpen]?.isFull) this.#firstOpen++;
    const number = this.#firstOpen;
    let chunk = this.#chunks[number];
    if (chunk === undefined || chunk.packing !== undefined) chunk = this.#beginToFill(number);
    if (this.#spare === number) this.#spare = undefined;
    this.size++;
    if (chunk.size < chunk.end) this.freeRows--;
    return number * CHUNK_ROWS + chunk.take();
  }

  giveBack(row: number): void {
    const number = row >> CHUNK_BITS;
    const chunk = this.#chunks[number]!;
    chunk.giveBack(row & ROW_MASK);
    this.size--;
    this.freeRows++;
    this.#firstOpen = Math.min(this.#firstOpen, number);
    if (chunk.isThin && number !== this.#filling) this.#repack(number, "pack");
    if (chunk.size > 0) return;
    if (this.#spare !== undefined) this.#close(Math.max(this.#spare, number));
    this.#spare = Math.min(this.#spare ?? number, number);
  }

  /** Gives the chunk memory for all its rows. */
  #beginToFill(number: number): Occupancy {
    if (this.#chunks[this.#filling]?.isThin) this.#repack(this.#filling, "pack");
    this.#filling = number;
    if (this.#chunks[number] !== undefined) return this.#repack(number, "unpack");
    this.memory.open(number);
    return this.#chunks[number] = new Occupancy();
  }

  #repack(number: number, way: "pack" | "unpack"): Occupancy {
    const chunk = this.#chunks[number]!;
    this.freeRows -= chunk.freeRows;
    this.memory.repack(number, chunk[way]());
    this.freeRows += chunk.freeRows;
    return chunk;
  }

  #close(number: number): void {
    this.freeRows -= this.#chunks[number]!.freeRows;
    this.#chunks[number] = undefined;
    while (this.#chunks.at(-1) === undefined) this.#chunks.pop();
    this.memory.close(number);
  }
}
