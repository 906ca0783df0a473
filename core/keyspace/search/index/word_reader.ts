/** Cuts the text of a document, or a phrase of a query, into words. */

import { bytesFromBinary } from "../../../platform/bytes.ts";
import { folded } from "../text.ts";
import { PackedText, SHORT_TEXT_BYTES } from "./packed_text.ts";

const BACKSLASH = 0x5c;
const SEPARATOR = 0;
/** A control character, a backslash, or a byte that is not ASCII. A newline is among them, and ends no word. */
const SPECIAL = 1;

/** For each byte its lower case, or else what kind it is. */
const LOWERED = Uint8Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  if (" \t,./(){}[]:;~!@#$%^&*-=+|'`\"<>?".includes(character)) return SEPARATOR;
  return byte < 0x20 || byte >= 0x7f || byte === BACKSLASH ? SPECIAL : character.toLowerCase().charCodeAt(0);
});

/** Reads the words of a text, in lower case and without control characters. It makes no string of a plain ASCII word. */
export class WordReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(private readonly text: string) {
    this.#bytes = bytesFromBinary(text);
  }

  /** Writes the next word to `into`. Returns false if there is none. */
  next(into: PackedText): boolean {
    const bytes = this.#bytes;
    const end = bytes.length;
    do {
      let start = this.#at;
      while (start < end && LOWERED[bytes[start]!] === SEPARATOR) start++;
      if (start >= end) return false;
      if (!this.#readPlain(start, into)) this.#readSpecial(start, into);
    } while (into.length === 0);
    return true;
  }

  /** Reads the word at `start`, unless it is long or has a special byte. */
  #readPlain(start: number, into: PackedText): boolean {
    const bytes = this.#bytes;
    const { words } = into;
    const lengthMax = Math.min(bytes.length - start, SHORT_TEXT_BYTES);
    let length = 0;
    let word = 0;
    for (; length < lengthMax; length++) {
      const byte = LOWERED[bytes[start + length]!]!;
      if (byte === SEPARATOR) break;
      if (byte === SPECIAL) return false;
      word = word << 8 | byte;
      words[length >>> 2] = word;
    }
    into.end(length, word);
    this.#at = start + length;
    return length < SHORT_TEXT_BYTES;
  }

  #readSpecial(start: number, into: PackedText): void {
    const bytes = this.#bytes;
    let end = start;
    while (end < bytes.length && LOWERED[bytes[end]!] !== SEPARATOR) end += bytes[end] === BACKSLASH ? 2 : 1;
    this.#at = end;
    into.set(folded(this.text.slice(start, end).replaceAll(/\\(\\)|\\|[^ -~\x80-\xff]/g, "$1")));
  }
}

const scratch = new PackedText();

/** The words of a text, as strings. */
export function* wordsOf(text: string): Iterable<string> {
  const reader = new WordReader(text);
  while (reader.next(scratch)) yield scratch.toString();
}
