/** What import and restore write: strings, and the parts of collections. */

import { storableExpiry } from "../keyspace/rows.ts";
import {
  bytesOfItems,
  type Item,
  largestElement,
  longestName,
  type Part,
} from "../keyspace/transit/parts.ts";
import type { Sizes } from "./limits.ts";
import { TTL_MS_MAX } from "../platform/limits.ts";
import type { Clock } from "../platform/ports.ts";

export interface Entry {
  /** The Redis database. Default: 0. */
  readonly space?: number | undefined;
  readonly key: Uint8Array;
  /** The value of a string; empty if the key comes in parts. */
  readonly value: Uint8Array;
  readonly part?: Part | undefined;
  /**
   * The key's expiry time by this machine's wall clock. It is not a TTL, which would grow by the time between its read
   * and its write. For a collection, that of the last part counts.
   */
  readonly expiresMs?: number | undefined;
}

/** What a key holds, or a part of that. */
export type Content = Pick<Entry, "value" | "part">;

/** When a TTL ends that was read just now. */
export function expiryOf(ttlMs: number | undefined, clock: Clock): number | undefined {
  return ttlMs === undefined ? undefined : clock.wallMs() + ttlMs;
}

/** The TTL to write now. A key that has expired on its way gets 1 ms: it must still replace an old value. */
export function ttlOf(expiresMs: number | undefined, clock: Clock): number | undefined {
  return expiresMs === undefined ? undefined : Math.max(1, Math.ceil(expiresMs - clock.wallMs()));
}

/**
 * Whether an expiry time is a date such as the year 9999, which programs use for "never". Native calls cannot give such
 * a TTL, so it is written as a date, by a Redis command.
 */
export function isDistant(expiresMs: number | undefined, clock: Clock): expiresMs is number {
  return expiresMs !== undefined && expiresMs - clock.wallMs() > TTL_MS_MAX;
}

/** A time of expiry as the argument of PXAT or PEXPIREAT. */
export function dateWord(expiresMs: number): string {
  return String(storableExpiry(expiresMs));
}

export const NO_VALUE = new Uint8Array();

/** Estimates the bytes that an entry takes in a request. */
export function sizeOf({ key, value, part }: Entry): number {
  return key.length + value.length + (part === undefined ? 0 : bytesOfItems(part.items));
}

/** The bytes of memory that one item of a collection, such as a member, takes beside its strings. */
const ITEM_BYTES = 48;

/** Estimates the bytes that the items take in memory. */
export function heapBytesOfItems(items: readonly Item[]): number {
  return bytesOfItems(items) + ITEM_BYTES * items.length;
}

export function sizesOf({ key, value, part }: Entry): Sizes {
  return part === undefined
    ? { keyBytes: key.length, valueBytes: value.length }
    : sizesOfPart(key.length, part);
}

export function sizesOfPart(keyBytes: number, part: Part): Sizes {
  if (part.stringBytes !== undefined) return { keyBytes, valueBytes: part.stringBytes };
  return {
    keyBytes,
    valueBytes: largestElement(part),
    isCollection: true,
    nameBytes: part.type === "stream" ? longestName(part) : 0,
  };
}

/** Leaves out whole keys: when one part of a collection is dropped, so are the later ones. */
export class SkippedKeyFilter {
  #isDropping = false;

  /**
   * Whether to keep an entry: false if it has further members of a collection that was dropped. Call it for each entry.
   */
  isOpenFor({ part }: Pick<Entry, "part">): boolean {
    if (part?.isFirst ?? true) this.#isDropping = false;
    return !this.#isDropping;
  }

  /** Drops the key of the last entry. */
  drop(): void {
    this.#isDropping = true;
  }
}
