/** The functions of expressions that go through a whole text. A field may have many megabytes, so they can pause. */

import { binaryFromText, bytesFromBinary } from "../../../platform/bytes.ts";
import { utf8 } from "../../../platform/text.ts";
import { asciiLowered, lowered, throughUnicode } from "../text.ts";
import type { Work } from "./evaluation.ts";

/** The number of bytes between two pauses. */
const STEP_BYTES = 16 << 10;
const STEP_FUEL = 256;
const BYTES_PER_FUEL = STEP_BYTES / STEP_FUEL;

/** The text in lower case. If it is no UTF-8, only its ASCII letters change. */
export function* lower(text: string): Work<string> {
  if (text.length <= STEP_BYTES) return yield* charged(lowered(text));
  return (yield* changedAsUnicode(text, (piece) => piece.toLowerCase())) ??
    (yield* changedInPieces(text, asciiLowered))!;
}

/** The text in upper case. If it is no UTF-8, it stays as it is. */
export function* upper(text: string): Work<string> {
  const change = (piece: string) => piece.toUpperCase();
  if (text.length <= STEP_BYTES) return yield* charged(throughUnicode(text, change));
  return (yield* changedAsUnicode(text, change)) ?? text;
}

function* charged(text: string): Work<string> {
  yield text.length / BYTES_PER_FUEL;
  return text;
}

/** Applies a function of Unicode text to the pieces of a binary string. Returns undefined if that is no UTF-8. */
function changedAsUnicode(text: string, change: (piece: string) => string): Work<string | undefined> {
  return changedInPieces(text, (piece) => {
    const decoded = utf8(bytesFromBinary(piece));
    return decoded === undefined ? undefined : binaryFromText(change(decoded));
  });
}

/** Joins the changed pieces of the text. Returns undefined as soon as `change` does. */
function* changedInPieces(
  text: string,
  change: (piece: string) => string | undefined,
): Work<string | undefined> {
  const pieces: string[] = [];
  for (let start = 0; start < text.length;) {
    const end = endOfPiece(text, start);
    const changed = change(text.slice(start, end));
    if (changed === undefined) return undefined;
    pieces.push(changed);
    yield (end - start) / BYTES_PER_FUEL;
    start = end;
  }
  return pieces.join("");
}

/**
 * A piece ends after a blank if it has one, because the lower case of a Greek sigma depends on the rest of its word.
 * Otherwise it ends between two characters.
 */
function endOfPiece(text: string, start: number): number {
  let end = start + STEP_BYTES;
  if (end >= text.length) return text.length;
  const afterBlank = start + text.slice(start, end).lastIndexOf(" ") + 1;
  if (afterBlank > start) return afterBlank;
  const isContinuation = (at: number) => (text.charCodeAt(at) & 0xc0) === 0x80;
  for (let back = 0; back < 3 && isContinuation(end); back++) end--;
  return end;
}

/**
 * Counts the places at which `part` occurs, overlapping ones too. This is the algorithm of Knuth, Morris and Pratt. With
 * `indexOf`, the time could be the product of the two lengths.
 */
export function* occurrences(text: string, part: string): Work<number> {
  if (part === "") return text.length + 1;
  if (part.length > text.length) return 0;
  // For each prefix of the part: the length of the longest shorter prefix with which it ends.
  const borders = new Int32Array(part.length + 1);
  const extended = (matched: number, byte: number) => {
    while (matched > 0 && part.charCodeAt(matched) !== byte) matched = borders[matched]!;
    return part.charCodeAt(matched) === byte ? matched + 1 : 0;
  };
  for (let at = 1; at < part.length; at++) {
    borders[at + 1] = extended(borders[at]!, part.charCodeAt(at));
    if (at % STEP_BYTES === 0) yield STEP_FUEL;
  }
  let count = 0;
  let matched = 0;
  for (let start = 0; start < text.length; start += STEP_BYTES) {
    const end = Math.min(text.length, start + STEP_BYTES);
    for (let at = start; at < end; at++) {
      matched = extended(matched, text.charCodeAt(at));
      if (matched === part.length) count++;
    }
    yield (end - start) / BYTES_PER_FUEL;
  }
  return count;
}

/** Cuts the text at each of the separators, and strips the padding from each part. Empty parts are left out. */
export function* split(text: string, separators: string, padding: string): Work<string[]> {
  const isSeparator = yield* byteSetOf(separators);
  const isPadding = yield* byteSetOf(padding);
  const parts: string[] = [];
  // The first and the last byte of the current part that are no padding.
  let first = -1;
  let last = -1;
  for (let at = 0; at <= text.length; at++) {
    if (at === text.length || isSeparator[text.charCodeAt(at)]) {
      if (first >= 0) parts.push(text.slice(first, last + 1));
      first = -1;
    } else if (!isPadding[text.charCodeAt(at)]) {
      if (first < 0) first = at;
      last = at;
    }
    if (at % STEP_BYTES === STEP_BYTES - 1) yield STEP_FUEL;
  }
  yield text.length % STEP_BYTES / BYTES_PER_FUEL;
  return parts;
}

/** Returns a table that has true at the codes of these bytes. */
function* byteSetOf(bytes: string): Work<boolean[]> {
  const set: boolean[] = [];
  for (let at = 0; at < bytes.length; at++) {
    set[bytes.charCodeAt(at)] = true;
    if (at % STEP_BYTES === STEP_BYTES - 1) yield STEP_FUEL;
  }
  return set;
}
