/** Reads Lua's strings as binary strings. */

import type { Buffer } from "node:buffer";
import { byteAt, readBinary } from "../platform/bytes.ts";

/** The words of a `TString`, and the offset of its bytes. */
export const TString = { HashWord: 2, LengthWord: 3, Bytes: 16 } as const;

const RECENT_COUNT = 1024;
const RECENT_BYTES_MAX = 64;

/**
 * Scripts pass the same names of commands, keys and fields again and again, and comparing one is cheaper than making it. A
 * text is returned only if all its bytes match, so no script learns anything of another's.
 */
export class Texts {
  /** By Lua's hash. */
  readonly #recent = new Array<string>(RECENT_COUNT).fill("");

  /** The text of these bytes, for which Lua has computed this hash. */
  read(bytes: Buffer, from: number, length: number, hash: number): string {
    if (length > RECENT_BYTES_MAX) return bytes.toString("latin1", from, from + length);
    const place = hash & RECENT_COUNT - 1;
    const recent = this.#recent[place]!;
    if (recent.length === length) {
      let same = 0;
      while (same < length && byteAt(recent, same) === bytes[from + same]) same++;
      if (same === length) return recent;
    }
    return this.#recent[place] = readBinary(bytes, from, from + length);
  }
}
