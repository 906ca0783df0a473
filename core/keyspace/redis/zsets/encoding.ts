/**
 * A sorted set's members in its two trees. In the first, an entry's key is the score as 8 ordered bytes, then the member.
 * The second has that score by member.
 */

import { DamagedCollection, encodeUint, type Entry } from "../../tree/page.ts";

/** A member, as a binary string, with its score, which is never NaN. */
export interface Scored {
  readonly name: string;
  readonly score: number;
}

export const SCORE_BYTES = 8;
/** -0 sorts as 0, so its sign is kept in the entry's value. */
const NEGATIVE_ZERO = "-";

const view = new DataView(new ArrayBuffer(SCORE_BYTES));
const bytes = new Uint8Array(view.buffer);

/** The IEEE 754 bytes, big-endian, with the sign bit flipped, or all bits if it is negative: they sort as the numbers do. */
export function scoreKey(score: number): string {
  view.setFloat64(0, score + 0);
  const mask = score < 0 ? -1 : 0;
  return encodeUint((view.getInt32(0) ^ (mask | 1 << 31)) >>> 0, 4) +
    encodeUint((view.getInt32(4) ^ mask) >>> 0, 4);
}

/** Greater than the keys of all members with this score, and not greater than any other. */
export function keyAfterScore(score: number): string {
  const key = scoreKey(score);
  let last = SCORE_BYTES - 1;
  while (key[last] === "\xff") last--;
  return key.slice(0, last) + String.fromCharCode(key.charCodeAt(last) + 1);
}

function scoreIn(key: string, sign: string): number {
  if (key.length < SCORE_BYTES) throw new DamagedCollection("a score is malformed");
  const mask = key.charCodeAt(0) < 128 ? 255 : 0;
  bytes[0] = key.charCodeAt(0) ^ (mask | 128);
  for (let i = 1; i < SCORE_BYTES; i++) bytes[i] = key.charCodeAt(i) ^ mask;
  const score = view.getFloat64(0);
  if (Number.isNaN(score)) throw new DamagedCollection("a score is not a number");
  return sign === NEGATIVE_ZERO ? -0 : score;
}

/** The member's entry in the first tree. */
export function entryOf({ name, score }: Scored): Entry {
  return { key: scoreKey(score) + name, value: Object.is(score, -0) ? NEGATIVE_ZERO : "" };
}

/** Reads an entry of the first tree. */
export function scoredOf({ key, value }: Entry): Scored {
  return { name: key.slice(SCORE_BYTES), score: scoreIn(key, value) };
}

/** The member's value in the second tree. */
export function indexValueOf({ key, value }: Entry): string {
  return key.slice(0, SCORE_BYTES) + value;
}

/** Reads a value of the second tree. */
export function scoreOfIndexValue(value: string): number {
  return scoreIn(value, value.slice(SCORE_BYTES));
}

/** The order of a sorted set: by score, then by the bytes of the member. */
export function compareScored(a: Scored, b: Scored): number {
  if (a.score !== b.score) return a.score < b.score ? -1 : 1;
  return a.name < b.name ? -1 : Number(a.name > b.name);
}
