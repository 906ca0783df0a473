/** From a key to its hash, and from the hash to the slot and to the file. From a prefix to its keys. */

import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";

// FNV-1a, 32 bits: Fowler, Noll, Vo, "The FNV Non-Cryptographic Hash Algorithm" (RFC 9923).
const OFFSET_BASIS = 0x811c9dc5;
const PRIME = 0x01000193;

/** Hash of a key, an integer in [0, 2^32). */
export function fnv1a32(bytes: Uint8Array): number {
  let hash = OFFSET_BASIS;
  for (let i = 0; i < bytes.length; i++) {
    hash = Math.imul(hash ^ bytes[i]!, PRIME);
  }
  return hash >>> 0;
}

/** The same for a binary string: one character per byte, each from 0 to 255. */
export function fnv1a32Binary(text: string): number {
  let hash = OFFSET_BASIS;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), PRIME);
  }
  return hash >>> 0;
}

/** The slot of a key's hash. */
export function slotOf(hash: number, msn: number): number {
  return hash % msn;
}

/** Keys that are not below `from`, and are below `until`; empty: there is no such bound. */
export interface Range {
  readonly from: Uint8Array;
  readonly until: Uint8Array;
}

/** No key is below: each has at least one byte. */
const FIRST_KEY = new Uint8Array(1);

/** Makes the range of the keys that begin so. */
export function rangeOf(prefix: Uint8Array): Range {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  const until = new Uint8Array(prefix.subarray(0, last + 1));
  if (last >= 0) until[last]!++;
  return { from: prefix.length === 0 ? FIRST_KEY : prefix, until };
}

/**
 * Refuses slots that are not there, or named twice. A message has room for millions of them.
 *
 * @throws KvError `invalid`
 */
export function checkSlots(slots: readonly number[], msn: number): void {
  const isGood = slots.length <= msn && slots.every((slot) => slot >= 0 && slot < msn) &&
    new Set(slots).size === slots.length;
  if (isGood) return;
  throw new KvError(
    "invalid",
    `the request names ${slots.length} slots: name each of 0 to ${msn - 1} once at most`,
  );
}

/**
 * With L levels, the first L of these primes count. A key with hash h lies in file `h mod 3 / h mod 5 / ...`.
 * They have no common factor, so by the Chinese remainder theorem every file is equally likely.
 */
const PRIMES: readonly number[] = [3, 5, 7, 11];

/** The number of files in a data folder of 1 to 4 levels: 3, 15, 105 or 1155. */
export function fileCount(levels: number): number {
  checkLevels(levels);
  return PRIMES.slice(0, levels).reduce((product, prime) => product * prime, 1);
}

/** Number of the file for a hash, 0..fileCount(levels)-1: its remainders, read as one number of mixed radix. */
export function fileIndex(hash: number, levels: number): number {
  checkLevels(levels);
  let index = 0;
  for (let level = 0; level < levels; level++) {
    const prime = PRIMES[level]!;
    index = index * prime + hash % prime;
  }
  return index;
}

/** Path of file number `index`, relative to the data folder, such as "2/0"; inverse of {@link fileIndex}. */
export function fileIndexPath(index: number, levels: number): string {
  assert(
    Number.isInteger(index) && index >= 0 && index < fileCount(levels),
    "0 <= index < fileCount(levels)",
  );
  const parts: number[] = [];
  let rest = index;
  for (let level = levels - 1; level >= 0; level--) {
    const prime = PRIMES[level]!;
    parts.unshift(rest % prime);
    rest = Math.floor(rest / prime);
  }
  return parts.join("/");
}

/** Path of the file for a hash, relative to the data folder: 1395665 at two levels -> "2/0". */
export function filePath(hash: number, levels: number): string {
  return fileIndexPath(fileIndex(hash, levels), levels);
}

function checkLevels(levels: number): void {
  assert(PRIMES[levels - 1] !== undefined, "levels is 1, 2, 3 or 4");
}
