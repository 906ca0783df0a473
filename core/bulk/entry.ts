/** What import and restore write: strings, and the parts of collections. */

import { largestElement, longestName, type Part } from "./collections/parts.ts";
import type { Sizes } from "./limits.ts";

export interface Entry {
  /** The Redis database. Default: 0. */
  readonly space?: number | undefined;
  readonly key: Uint8Array;
  /** Empty for a collection. */
  readonly value: Uint8Array;
  readonly part?: Part | undefined;
  /** Of a collection, that of its last part counts. */
  readonly ttlMs?: number | undefined;
}

export const NO_VALUE = new Uint8Array();

export function sizesOf({ key, value, part }: Entry): Sizes {
  if (part === undefined) return { keyBytes: key.length, valueBytes: value.length };
  return {
    keyBytes: key.length,
    valueBytes: largestElement(part),
    isCollection: true,
    nameBytes: longestName(part),
  };
}

/** Leaves out whole keys: when one part of a collection is dropped, so are the later ones. */
export class Sieve {
  #isDropping = false;

  /** To be called for each entry. False: it continues a key that was dropped. */
  isOpenFor({ part }: Pick<Entry, "part">): boolean {
    if (part?.isFirst ?? true) this.#isDropping = false;
    return !this.#isDropping;
  }

  /** Drops the key of the last entry. */
  drop(): void {
    this.#isDropping = true;
  }
}
