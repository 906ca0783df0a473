/** The form in which an index hashes, compares and stores texts. */

import { byteAt, readBinary } from "../../../platform/bytes.ts";

/** A text of up to this many bytes needs no allocation. */
export const SHORT_TEXT_BYTES = 1024;
const scratch = new Uint8Array(SHORT_TEXT_BYTES);

/** Writes `length` bytes, which are packed in `words` from the index `start` on, to `into` at `offset`. */
export function unpackBytes(
  words: Uint32Array,
  start: number,
  length: number,
  into: Uint8Array,
  offset: number,
): void {
  for (let i = 0; i < length; i++) into[offset + i] = words[start + (i >>> 2)]! >>> 24 - 8 * (i & 3);
}

/** Returns the binary string of this length that is packed in `words`, from the index `start` on. */
export function unpackedText(words: Uint32Array, start: number, length: number): string {
  const bytes = length <= scratch.length ? scratch : new Uint8Array(length);
  unpackBytes(words, start, length, bytes, 0);
  return readBinary(bytes, 0, length);
}

/** A reusable buffer for a text, as big-endian 32-bit integers that are padded with zeros. These sort as the bytes do. */
export class PackedText {
  readonly #short = new Uint32Array(1 + SHORT_TEXT_BYTES / 4);
  words = this.#short;
  /** The length in bytes. */
  length = 0;

  set(text: string): this {
    const { length } = text;
    const words = length <= SHORT_TEXT_BYTES ? this.#short : new Uint32Array(1 + (length >>> 2));
    let word = 0;
    for (let i = 0; i < length; i++) {
      word = word << 8 | byteAt(text, i);
      if ((i & 3) === 3) words[i >>> 2] = word;
    }
    this.words = words;
    this.end(length, word);
    return this;
  }

  /** Ends the text, of which `words` has all whole integers. The remaining bytes are the lowest of `rest`. */
  end(length: number, rest: number): void {
    if ((length & 3) !== 0) this.words[length >>> 2] = rest << 32 - 8 * (length & 3);
    this.length = length;
  }

  /** Cuts the text to this length, and replaces its last byte. */
  cut(length: number, lastByte: number): void {
    const at = length - 1 >>> 2;
    const shift = 24 - 8 * (length - 1 & 3);
    this.words[at] = (this.words[at]! >>> shift & ~0xff | lastByte) << shift;
    this.length = length;
  }

  /** Returns a hash of 30 bits. */
  hash(): number {
    const { words, length } = this;
    let hash = length;
    for (let i = 0; 4 * i < length; i++) {
      hash = Math.imul(hash ^ words[i]!, 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    hash = Math.imul(hash, 0x85ebca6b);
    return (hash ^ hash >>> 13) >>> 2;
  }

  toString(): string {
    return unpackedText(this.words, 0, this.length);
  }
}
