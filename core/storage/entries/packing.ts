/** Where the rows of a thinned chunk lie in its arrays, so that these can shrink while each row keeps its number. */

import { countOfBits } from "../../platform/bits.ts";

/** The place of all rows that a packed chunk lacks. It reads as a free row, and is never written. */
const VACANT = 0;

/**
 * The places of a fixed set of rows in packed arrays: a bit vector with a rank directory. It takes a fifth of a byte for
 * each row of the chunk. Rows count from the chunk's start.
 */
export class Packing {
  /** The number of rows that have a place. */
  readonly size: number;
  readonly #bits: Int32Array;
  /** For each word of `#bits`, the number of rows in the words before it. */
  readonly #before: Uint16Array;

  /** @param used one bit for each row, which is set if the row gets a place */
  constructor(used: Int32Array) {
    this.#bits = used.slice();
    this.#before = new Uint16Array(used.length);
    let size = 0;
    for (let word = 0; word < used.length; word++) {
      this.#before[word] = size;
      size += countOfBits(used[word]!);
    }
    this.size = size;
  }

  /** The length of the packed arrays, in rows. */
  get places(): number {
    return 1 + this.size;
  }

  placeOf(row: number): number {
    const word = this.#bits[row >> 5]!;
    const bit = 1 << row;
    return (word & bit) === 0 ? VACANT : 1 + this.#before[row >> 5]! + countOfBits(word & ~-bit);
  }
}

/** Returns the place of a row in its chunk's arrays. Without a packing, that is the row itself. */
export function placeIn(packing: Packing | undefined, row: number): number {
  return packing === undefined ? row : packing.placeOf(row);
}

type Column = Uint8Array | Int32Array | Uint32Array | Float64Array;

/** The move of a chunk's rows to new arrays. */
export class Repacking {
  /** The length of the new arrays, in rows. */
  readonly places: number;
  /** The former and the new place of each row in use. */
  readonly #from: number[] = [];
  readonly #to: number[] = [];

  /**
   * @param used one bit for each row, which is set if the row is in use
   * @param packing the new packing, or undefined if all rows get a place
   */
  constructor(used: Int32Array, former: Packing | undefined, readonly packing: Packing | undefined) {
    this.places = packing?.places ?? 32 * used.length;
    for (let word = 0; word < used.length; word++) {
      for (let bits = used[word]!; bits !== 0; bits &= bits - 1) {
        const row = 32 * word + 31 - Math.clz32(bits & -bits);
        this.#from.push(placeIn(former, row));
        this.#to.push(placeIn(packing, row));
      }
    }
  }

  /** Copies the rows in use, each of `width` items, to their new places. Returns `target`. */
  copy<T extends Column>(source: T, target: T, width = 1): T {
    for (let i = 0; i < this.#from.length; i++) {
      const from = width * this.#from[i]!;
      const to = width * this.#to[i]!;
      for (let item = 0; item < width; item++) target[to + item] = source[from + item]!;
    }
    return target;
  }
}
