/** Folds words, and cuts text into tags. Documents and queries follow the same rules. */

import { binaryFromText, bytesFromBinary } from "../../platform/bytes.ts";
import { utf8 } from "../../platform/text.ts";

/** The stop words of an index that names none. */
export const DEFAULT_STOP_WORDS: readonly string[] = (
  "a is the an and are as at be but by for if in into it no not of on or such that their then there these they " +
  "this to was will with"
).split(" ");

const NON_ASCII = /[\x80-\xff]/;
const SIGMA = binaryFromText("σ");

/** Applies a function of Unicode text to a binary string. Bytes that are no UTF-8 stay as they are. */
export function throughUnicode(text: string, change: (text: string) => string): string {
  if (!NON_ASCII.test(text)) return change(text);
  const decoded = utf8(bytesFromBinary(text));
  return decoded === undefined ? text : binaryFromText(change(decoded));
}

/** The text with its ASCII letters in lower case. `toLowerCase` would also change bytes of UTF-8. */
export function asciiLowered(text: string): string {
  return text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

/** The text in lower case, as a reply shows it. If it is no UTF-8, only its ASCII letters change. */
export function lowered(text: string): string {
  if (!NON_ASCII.test(text)) return text.toLowerCase();
  return throughUnicode(asciiLowered(text), (decoded) => decoded.toLowerCase());
}

/**
 * The form in which words and tags are matched: lower case, with one form of the Greek sigma. Its spelling depends on
 * its place in the word, which differs between a word and its prefix. So this form is not for replies.
 */
export function folded(text: string): string {
  if (!NON_ASCII.test(text)) return text.toLowerCase();
  return throughUnicode(asciiLowered(text), (decoded) => decoded.toLowerCase().replaceAll("ς", "σ"));
}

/** Whether texts that differ in lower case can have this folded form. */
export function hasSigma(text: string): boolean {
  return text.includes(SIGMA);
}

/** Spells a folded word by the rule of Greek, which gives a sigma at its end the final form. */
export function unfolded(word: string): string {
  return throughUnicode(word, (decoded) => decoded.replaceAll("σ", "Σ").toLowerCase());
}

/** Protects punctuation and blanks with backslashes. */
export function escaped(text: string): string {
  return text.replaceAll(/[^\w\x80-\xff]/g, "\\$&");
}

/** Removes the backslashes that protect punctuation and blanks. */
export function unescaped(text: string): string {
  return text.includes("\\") ? text.replaceAll(/\\([\t-\r -/:-@[-`{-~])/g, "$1") : text;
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
