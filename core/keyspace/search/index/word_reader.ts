/** Cuts the text of a document, or a phrase of a query, into words. */

import { bytesFromBinary } from "../../../platform/bytes.ts";
import type { Language } from "../language_names.ts";
import { folded } from "../text.ts";
import { PackedText, SHORT_TEXT_BYTES } from "./packed_text.ts";
import { type Segment, SEGMENTED_BYTE_MIN, segmentsAt } from "./segments.ts";

/** The fuel of reading and indexing one word, without its stem. */
const WORD_FUEL = { plain: 0.3, segmented: 4 } as const;
const BLANK = 0x20;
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
  readonly wordFuel: number;
  readonly #bytes: Uint8Array;
  readonly #isSegmented: boolean;
  /** The segments that follow `#at`, the last one first. */
  #segments: Segment[] = [];
  /** Where the latest word begins, and where it ends. */
  #start = 0;
  #at = 0;

  constructor(private readonly text: string, language: Language) {
    this.#isSegmented = language === "chinese";
    this.wordFuel = this.#isSegmented ? WORD_FUEL.segmented : WORD_FUEL.plain;
    this.#bytes = bytesFromBinary(text);
  }

  /**
   * Writes the next word to `into`, and returns false at the end of the text. The word is empty for control characters
   * and Chinese punctuation, so that the caller can pause within a long run of them.
   */
  next(into: PackedText): boolean {
    const bytes = this.#bytes;
    const end = bytes.length;
    let start = this.#at;
    while (start < end && LOWERED[bytes[start]!] === SEPARATOR) start++;
    if (start >= end) return false;
    this.#start = start;
    if (this.#isSegmentAt(start)) this.#readSegment(start, into);
    else if (!this.#readPlain(start, into)) this.#readSpecial(start, into);
    return true;
  }

  /** Returns where the text has the latest word, without the line breaks around it. */
  span(): [start: number, end: number] {
    let start = this.#start;
    let end = Math.min(this.#at, this.#bytes.length);
    while (start < end && this.#bytes[start]! < BLANK) start++;
    while (start < end && this.#bytes[end - 1]! < BLANK) end--;
    return [start, end];
  }

  #isSegmentAt(at: number): boolean {
    return this.#isSegmented && this.#bytes[at]! >= SEGMENTED_BYTE_MIN;
  }

  #readSegment(start: number, into: PackedText): void {
    if (this.#segments.length === 0) this.#segments = segmentsAt(this.text, start).reverse();
    const { bytes, isWord } = this.#segments.pop()!;
    this.#at = start + bytes;
    into.set(isWord ? folded(this.text.slice(start, this.#at)) : "");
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
    while (end < bytes.length && LOWERED[bytes[end]!] !== SEPARATOR && !this.#isSegmentAt(end)) {
      end += bytes[end] === BACKSLASH && !this.#isSegmentAt(end + 1) ? 2 : 1;
    }
    this.#at = end;
    into.set(folded(this.text.slice(start, end).replaceAll(/\\(\\)|\\|[^ -~\x80-\xff]/g, "$1")));
  }
}

const scratch = new PackedText();

/** The words of a text, as strings. */
export function* wordsOf(text: string, language: Language): Iterable<string> {
  const reader = new WordReader(text, language);
  while (reader.next(scratch)) if (scratch.length > 0) yield scratch.toString();
}
