/** Reads Lua's strings as binary strings. */

import { readBinary } from "../platform/bytes.ts";
import type { Machine } from "./machine.ts";

/** The words of a `TString`, and the offset of its bytes. */
export const TString = { HashWord: 2, LengthWord: 3, Bytes: 16 } as const;

const RECENT_COUNT = 1024;
/** A recent text's length, and then its bytes. */
const RECENT_WORDS = 16;
const RECENT_BYTES_MAX = 4 * (RECENT_WORDS - 1) - 1;

/**
 * Scripts pass the same names of commands, keys and fields again and again, and comparing one is cheaper than making it. A
 * text is returned only if all its bytes match, so no script learns anything of another's.
 */
export class Texts {
  /** By Lua's hash. */
  readonly #recent = new Array<string>(RECENT_COUNT).fill("");
  /** The same texts, since words compare much faster than characters. */
  readonly #words = new Int32Array(RECENT_COUNT * RECENT_WORDS);

  /** The text of these bytes, for which Lua has computed this hash. They begin at a word. */
  read({ bytes, words }: Machine, from: number, length: number, hash: number): string {
    if (length > RECENT_BYTES_MAX) return bytes.toString("latin1", from, from + length);
    const place = hash & RECENT_COUNT - 1;
    const known = this.#words;
    const last = from + length >> 2;
    let at = place * RECENT_WORDS;
    let difference = known[at]! ^ length;
    // The place is invalid meanwhile: an overflow of the stack can end a run at any call.
    known[at++] = -1;
    for (let i = from >> 2; i <= last; i++, at++) {
      const word = i < last ? words[i]! : words[i]! & (1 << 8 * (length & 3)) - 1;
      difference |= known[at]! ^ word;
      known[at] = word;
    }
    if (difference !== 0) this.#recent[place] = readBinary(bytes, from, from + length);
    known[place * RECENT_WORDS] = length;
    return this.#recent[place]!;
  }
}
