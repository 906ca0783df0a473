/** The fuzzy words of a query, such as `%word%`, which match the terms within a Levenshtein distance. */

import { bytesFromBinary } from "../../../platform/bytes.ts";
import type { Texts } from "../index/dictionary.ts";
import type { Fuel } from "../words.ts";

const CHARACTER_BYTES_MAX = 4;
/** The fuel of comparing one character of a term with the word. */
const CHARACTER_FUEL = 0.04;

/** Writes a number for each character of UTF-8 to `into`, and returns their count. A stray byte is a character too. */
function readCharacters(bytes: Uint8Array, length: number, into: Int32Array): number {
  let count = 0;
  for (let at = 0; at < length;) {
    let character = bytes[at]!;
    const end = character < 0xc0 ? at + 1 : Math.min(length, at + CHARACTER_BYTES_MAX);
    for (at++; at < end && (bytes[at]! & 0xc0) === 0x80; at++) character = character << 8 | bytes[at]!;
    into[count++] = character;
  }
  return count;
}

/** Tests the terms of an index against one fuzzy word. It allocates nothing for a term. */
export class FuzzyWord {
  readonly #word: Int32Array;
  /** The bytes and the characters of the term that is being tested. A term that does not fit is too long to match. */
  readonly #bytes: Uint8Array;
  readonly #term: Int32Array;
  /** The distance between each prefix of the word and what has been read of the term. It is exact only up to `edits`. */
  readonly #distances: Int32Array;

  /**
   * @param edits the most characters that may be inserted, deleted or replaced
   * @param prefix counts as the beginning of each term
   */
  constructor(
    private readonly fuel: Fuel,
    text: string,
    private readonly edits: number,
    private readonly prefix: string,
  ) {
    const word = new Int32Array(text.length);
    this.#word = word.subarray(0, readCharacters(bytesFromBinary(text), text.length, word));
    this.#bytes = new Uint8Array(text.length + CHARACTER_BYTES_MAX * (edits + 1));
    this.#bytes.set(bytesFromBinary(prefix));
    this.#term = new Int32Array(this.#bytes.length);
    this.#distances = new Int32Array(this.#word.length + 1);
  }

  /** Whether the term with this ID matches. */
  fits(texts: Texts, id: number): boolean {
    const bytes = this.prefix.length + texts.lengthOf(id);
    if (bytes === 0 || bytes < this.#word.length - this.edits || bytes > this.#bytes.length) return false;
    this.fuel.spend(bytes * CHARACTER_FUEL);
    texts.copy(id, this.#bytes, this.prefix.length);
    const length = readCharacters(this.#bytes, bytes, this.#term);
    return Math.abs(length - this.#word.length) <= this.edits && this.#isNear(length);
  }

  /** Runs the algorithm of Wagner and Fischer on a term of this length. */
  #isNear(length: number): boolean {
    const distances = this.#distances;
    const whole = this.#word.length;
    for (let i = 0; i <= whole; i++) distances[i] = i;
    let withoutLast = whole;
    for (let read = 1; read <= length; read++) {
      withoutLast = distances[whole]!;
      if (this.#advance(read) > this.edits) return false;
    }
    // Redis also takes a term that matches without its last character, if the whole of it is near a prefix of the word.
    // So swapping the last two characters counts as one edit.
    return Math.min(distances[whole]!, withoutLast) <= this.edits;
  }

  /** Updates the distances for the first `read` characters of the term, and returns the least of them. */
  #advance(read: number): number {
    const word = this.#word;
    const distances = this.#distances;
    const character = this.#term[read - 1]!;
    // A prefix whose length differs by more than `edits` is too far in any case.
    const first = Math.max(1, read - this.edits);
    const last = Math.min(word.length, read + this.edits);
    let diagonal = distances[first - 1]!;
    let least = read;
    distances[first - 1] = read;
    for (let i = first; i <= last; i++) {
      const replaced = diagonal + Number(word[i - 1] !== character);
      diagonal = distances[i]!;
      distances[i] = Math.min(replaced, diagonal + 1, distances[i - 1]! + 1);
      least = Math.min(least, distances[i]!);
    }
    return least;
  }
}
