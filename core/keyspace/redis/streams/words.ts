/** How a stream stores a list of binary strings as one value: an entry's fields, its header, and the values of its index. */

import { DamagedCollection, encodeEntry, Page } from "../../tree/page.ts";
import { int64Of } from "../numbers.ts";
import { type Id, ID_BYTES } from "./ids.ts";

/** An even number of words, in pairs like the entries of a page. Integers are decimal, and wrap around at 64 bits. */
export function encodeWords(words: readonly (string | number | bigint)[]): string {
  const textOf = (word: string | number | bigint) =>
    String(typeof word === "bigint" ? BigInt.asIntN(64, word) : word);
  let text = "";
  for (let i = 0; i < words.length; i += 2) text += encodeEntry(textOf(words[i]!), textOf(words[i + 1]!));
  return text;
}

/** The inverse of {@link encodeWords}. */
export function decodeWords(text: string): string[] {
  const page = new Page(text, 0);
  const words: string[] = [];
  for (let i = 0; i < page.length; i++) words.push(page.keyAt(i), page.valueAt(i));
  return words;
}

/** A stored word that must be an integer. */
export function storedInteger(word = ""): bigint {
  return int64Of(word) ?? damaged("a number of the stream is malformed");
}

/** A stored word that must be an ID. */
export function storedId(word = ""): Id {
  return word.length === ID_BYTES ? word : damaged("an ID of the stream is malformed");
}

/** Ends the command with an error of this key. */
export function damaged(what: string): never {
  throw new DamagedCollection(what);
}
