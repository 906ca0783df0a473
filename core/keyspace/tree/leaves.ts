/** Makes the leaves of a new tree from entries that are not strings. */

import { newBytes } from "../../platform/bytes.ts";
import { entryBytes, Page, writeLengths } from "./page.ts";
import type { Pages } from "./pages.ts";

/** The entries for a new tree, in its order. They are written straight into its leaves. */
export interface EntrySource {
  readonly length: number;
  keyBytes(index: number): number;
  valueBytes(index: number): number;
  /** Writes the entry's key and then its value, and returns the offset after them. */
  write(index: number, into: Uint8Array, at: number): number;
}

const FUEL_PER_ENTRY = 1 / 8;

/**
 * Returns the full leaf that begins with the entry `from`. An entry that is longer than a page lies alone. Each leaf
 * has its own bytes, so a cache that keeps one does not keep the whole tree.
 */
export function leafFrom({ capacity, source }: Pages, entries: EntrySource, from: number): Page {
  let size = 0;
  let to = from;
  for (; to < entries.length; to++) {
    const bytes = entryBytes(entries.keyBytes(to), entries.valueBytes(to));
    if (to > from && !capacity.hasRoomFor(bytes, { height: 0, length: to - from, byteLength: size })) break;
    size += bytes;
  }
  source.spend(1 + FUEL_PER_ENTRY * (to - from) + (size >> 10));
  const bytes = newBytes(size);
  for (let index = from, at = 0; index < to; index++) {
    at = entries.write(
      index,
      bytes,
      writeLengths(entries.keyBytes(index), entries.valueBytes(index), bytes, at),
    );
  }
  return new Page(0, to - from, to - from, bytes);
}
