/** Cuts text into words and tags, and finds their stems. Documents and queries follow the same rules. */

import { stem } from "porter2";
import { binaryFromText, byteAt, bytesFromBinary } from "../../platform/bytes.ts";
import { utf8 } from "../../platform/text.ts";

/** The stop words of an index that names none. */
export const DEFAULT_STOP_WORDS: readonly string[] = (
  "a is the an and are as at be but by for if in into it no not of on or such that their then there these they " +
  "this to was will with"
).split(" ");

/** The shortest word of a document that is stemmed. */
export const STEMMED_BYTES_MIN = 4;
/** The longest word that is stemmed. No language has a longer one, and the stemmer cannot pause. */
const STEMMED_BYTES_MAX = 256;
const NON_ASCII = /[\x80-\xff]/;
const BACKSLASH = 0x5c;

/** The kinds of bytes that need care in a text, as bits. A newline is a control character, and ends no word. */
const SEPARATOR = 1;
const CONTROL = 2;
const FOLDABLE = 4;
const BYTE_KINDS = new Uint8Array(256).fill(CONTROL, 0, 0x20).fill(FOLDABLE, 0x41, 0x5b).fill(FOLDABLE, 0x80);
for (const character of "\\\x7f") BYTE_KINDS[character.charCodeAt(0)] = CONTROL;
for (const character of " \t,./(){}[]:;~!@#$%^&*-=+|'`\"<>?") BYTE_KINDS[character.charCodeAt(0)] = SEPARATOR;

/** Applies a function of Unicode text to a binary string. Bytes that are no UTF-8 stay as they are. */
export function throughUnicode(text: string, change: (text: string) => string): string {
  if (!NON_ASCII.test(text)) return change(text);
  const decoded = utf8(bytesFromBinary(text));
  return decoded === undefined ? text : binaryFromText(change(decoded));
}

/** JavaScript lowers a sigma by its place in the word, which differs between a word and its prefix. So both forms count as one. */
const toLowerCase = (text: string) => text.toLowerCase().replaceAll("ς", "σ");

/** The text in lower case. If it is no UTF-8, only its ASCII letters change. */
export function folded(text: string): string {
  if (!NON_ASCII.test(text)) return text.toLowerCase();
  return throughUnicode(text.replaceAll(/[A-Z]+/g, toLowerCase), toLowerCase);
}

/** The English stem of a word in lower case. */
export function stemOf(word: string): string {
  return word.length > STEMMED_BYTES_MAX ? word : throughUnicode(word, stem);
}

/** Removes the backslashes that protect punctuation and blanks. */
export function unescaped(text: string): string {
  return text.includes("\\") ? text.replaceAll(/\\([\t-\r -/:-@[-`{-~])/g, "$1") : text;
}

/** The words of a text, in lower case and without control characters. */
export function* wordsOf(text: string): Iterable<string> {
  const { length } = text;
  for (let start = 0, end = 0; start < length; start = ++end) {
    let kinds = 0;
    for (; end < length; end++) {
      const byte = byteAt(text, end);
      if (BYTE_KINDS[byte] === SEPARATOR) break;
      kinds |= BYTE_KINDS[byte]!;
      if (byte === BACKSLASH) end++;
    }
    const raw = text.slice(start, end);
    const word = (kinds & CONTROL) === 0 ? raw : raw.replaceAll(/\\(\\)|\\|[^ -~\x80-\xff]/g, "$1");
    if (word !== "") yield kinds === 0 ? word : folded(word);
  }
}

/** The parts between separators, without blanks around them. Empty parts are among them. */
export function* partsOf(text: string, separator: string): Iterable<string> {
  const isBlank = (at: number) => " \t\n\v\f\r".includes(text[at]!);
  for (let next = 0; next <= text.length;) {
    let start = next;
    let end = text.indexOf(separator, start);
    if (end < 0) end = text.length;
    next = end + 1;
    while (start < end && isBlank(start)) start++;
    while (start < end && isBlank(end - 1)) end--;
    yield text.slice(start, end);
  }
}
