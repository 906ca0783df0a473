/**
 * A sorted set's members in its two trees. In the first, an entry's key is the score as 8 ordered bytes, then the member.
 * The second has that score by member.
 */

import { byteAt, readBinary } from "../../platform/bytes.ts";
import { HASH_BYTES } from "./member_map.ts";
import { DamagedCollection, type Entry, type Located, readUint32, writeUint32 } from "./page.ts";

/** A member, as a binary string, with its score, which is never NaN. */
export interface Scored {
  readonly name: string;
  readonly score: number;
}

export const SCORE_BYTES = 8;
/** The entry value that marks a score of -0. That score sorts as 0, so the key cannot hold its sign. */
const NEGATIVE_ZERO = "-";

const view = new DataView(new ArrayBuffer(SCORE_BYTES));

/**
 * Encodes a score as 8 bytes that sort as the numbers do: IEEE 754, big-endian, with the sign bit flipped, or all bits
 * if it is negative.
 */
export function scoreKey(score: number): string {
  view.setFloat64(0, score + 0);
  const mask = score < 0 ? -1 : 0;
  const high = view.getInt32(0) ^ (mask | 1 << 31);
  const low = view.getInt32(4) ^ mask;
  // deno-fmt-ignore
  return String.fromCharCode(
    high >>> 24, high >>> 16 & 255, high >>> 8 & 255, high & 255,
    low >>> 24, low >>> 16 & 255, low >>> 8 & 255, low & 255,
  );
}

/** Writes the bytes of {@link scoreKey}, and returns the offset after them. */
export function writeScore(score: number, into: Uint8Array, at: number): number {
  view.setFloat64(0, score + 0);
  const mask = score < 0 ? -1 : 0;
  return writeUint32(
    view.getInt32(4) ^ mask,
    into,
    writeUint32(view.getInt32(0) ^ (mask | 1 << 31), into, at),
  );
}

/** The length of the mark with which both entries of a member end if its score is -0. */
export function signBytesOf(score: number): number {
  return Object.is(score, -0) ? NEGATIVE_ZERO.length : 0;
}

/** Writes the mark of a score of -0, if it is one, and returns the offset after it. */
export function writeSign(score: number, into: Uint8Array, at: number): number {
  if (Object.is(score, -0)) into[at++] = byteAt(NEGATIVE_ZERO, 0);
  return at;
}

/**
 * Returns a key that is greater than those of all members with this score, and not greater than those with a higher
 * one.
 */
export function keyAfterScore(score: number): string {
  const key = scoreKey(score);
  let last = SCORE_BYTES - 1;
  while (key[last] === "\xff") last--;
  return key.slice(0, last) + String.fromCharCode(key.charCodeAt(last) + 1);
}

/** The inverse of {@link scoreKey}, from the two halves of a key. */
function scoreOfWords(high: number, low: number): number {
  const mask = ~high >> 31;
  view.setInt32(0, high ^ (mask | 1 << 31));
  view.setInt32(4, low ^ mask);
  const score = view.getFloat64(0);
  if (Number.isNaN(score)) throw new DamagedCollection("a score is not a number");
  return score;
}

function wordAt(key: string, at: number): number {
  return byteAt(key, at) << 24 | byteAt(key, at + 1) << 16 | byteAt(key, at + 2) << 8 | byteAt(key, at + 3);
}

function scoreIn(key: string, sign: string): number {
  if (key.length < SCORE_BYTES) throw malformed();
  const score = scoreOfWords(wordAt(key, 0), wordAt(key, 4));
  return sign === NEGATIVE_ZERO ? -0 : score;
}

/** Reads the score from an entry of a sorted set's tree by score, without making strings. */
export function scoreAt({ bytes, keyAt, valueAt, end }: Located): number {
  if (valueAt - keyAt < SCORE_BYTES) throw malformed();
  const score = scoreOfWords(readUint32(bytes, keyAt), readUint32(bytes, keyAt + 4));
  return end > valueAt && readBinary(bytes, valueAt, end) === NEGATIVE_ZERO ? -0 : score;
}

/** Reads the score from an entry of a sorted set's index, without making strings. */
export function scoreInIndexAt({ bytes, valueAt, end }: Located): number {
  const signAt = valueAt + SCORE_BYTES;
  if (end < signAt) throw malformed();
  const score = scoreOfWords(readUint32(bytes, valueAt), readUint32(bytes, valueAt + 4));
  return end > signAt && readBinary(bytes, signAt, end) === NEGATIVE_ZERO ? -0 : score;
}

/** Compares the member in an entry of a sorted set's index with another, as {@link compareScored} does. */
export function compareInIndex(entry: Located, { name, score }: Scored): number {
  const own = scoreInIndexAt(entry);
  if (own !== score) return own < score ? -1 : 1;
  const { bytes, keyAt, valueAt } = entry;
  const nameAt = keyAt + HASH_BYTES;
  for (let i = 0, shared = Math.min(valueAt - nameAt, name.length); i < shared; i++) {
    const difference = bytes[nameAt + i]! - byteAt(name, i);
    if (difference !== 0) return difference;
  }
  return valueAt - nameAt - name.length;
}

function malformed(): DamagedCollection {
  return new DamagedCollection("a score is malformed");
}

/** Encodes a member as an entry of a sorted set's tree by score. The key is the score, followed by the member. */
export function entryOf({ name, score }: Scored): Entry {
  return { key: scoreKey(score) + name, value: Object.is(score, -0) ? NEGATIVE_ZERO : "" };
}

/** Decodes an entry of a sorted set's tree by score into a member and its score. */
export function scoredOf({ key, value }: Entry): Scored {
  return { name: key.slice(SCORE_BYTES), score: scoreIn(key, value) };
}

/** Encodes a score as a value of the tree that maps a sorted set's members to their scores. */
export function indexValueOf(score: number): string {
  return Object.is(score, -0) ? scoreKey(score) + NEGATIVE_ZERO : scoreKey(score);
}

/** Decodes a score from a value of the tree that maps a sorted set's members to their scores. */
export function scoreOfIndexValue(value: string): number {
  return scoreIn(value, value.slice(SCORE_BYTES));
}

/** The order of a sorted set: by score, then by the bytes of the member. */
export function compareScored(a: Scored, b: Scored): number {
  if (a.score !== b.score) return a.score < b.score ? -1 : 1;
  return a.name < b.name ? -1 : Number(a.name > b.name);
}
