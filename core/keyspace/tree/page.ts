/** The format of a page of a tree: see ../README.md. Here pages, keys and values are binary strings. */

import { Refusal } from "../context.ts";

/** A longer page is split, if it has enough entries. */
export const PAGE_BYTES = 1024;
export const NUMBER_BYTES = 6;
const COUNT_BYTES = 4;
/** The most entries that a tree can count. */
export const ENTRIES_MAX = 2 ** (8 * COUNT_BYTES) - 1;

export interface Entry {
  readonly key: string;
  readonly value: string;
}

/** What an inner page says about one of its children. */
export interface Child {
  readonly number: number;
  /** 0: a leaf. */
  readonly height: number;
  /** The entries in the leaves below it. */
  readonly count: number;
}

/** A row or page of a collection is missing or malformed. The command is rolled back. */
export class DamagedCollection extends Refusal {
  override name = "DamagedCollection";
  constructor(what: string) {
    super("internal", `the collection is damaged: ${what}. Delete the key, or restore it from a backup`);
  }
}

/** An unsigned integer, big-endian, so that the order of the strings is that of the numbers. */
export function encodeUint(value: number, bytes: number): string {
  let text = "";
  for (; bytes > 0; bytes--, value = Math.floor(value / 256)) text = String.fromCharCode(value % 256) + text;
  return text;
}

/** Reads what {@link encodeUint} wrote. */
export function decodeUint(text: string, at: number, bytes: number): number {
  let value = 0;
  for (let i = 0; i < bytes; i++) value = value * 256 + text.charCodeAt(at + i);
  return value;
}

function varint(value: number): string {
  return value < 128
    ? String.fromCharCode(value)
    : String.fromCharCode(value & 127 | 128) + varint(value >> 7);
}

/** An entry as it stands in a page. */
export function encodeEntry(key: string, value: string): string {
  return varint(key.length) + varint(value.length) + key + value;
}

/** An entry of an inner page. No key below it is less than `separator`. */
export function encodeChild(separator: string, count: number, number: number): string {
  return encodeEntry(separator, encodeUint(count, COUNT_BYTES) + encodeUint(number, NUMBER_BYTES));
}

/** A parsed page. Immutable. */
export class Page {
  /** The number of its own entries. */
  readonly length: number;
  /** For each entry the offsets of its start, key and value; then the length of the text. */
  readonly #offsets: number[] = [];
  /** Of an inner page: the entries in the leaves before each child, and then in all. Strictly ascending. */
  readonly #ranks: number[] = [0];

  /** Throws {@link DamagedCollection} if the text is no page. */
  constructor(readonly text: string, readonly height: number) {
    let at = 0;
    const readLength = () => {
      for (let value = 0, shift = 0; shift < 28 && at < text.length; shift += 7) {
        const byte = text.charCodeAt(at++);
        value |= (byte & 127) << shift;
        if (byte < 128) return value;
      }
      throw malformed();
    };
    for (let rank = 0; at < text.length;) {
      const start = at;
      const keyBytes = readLength();
      const valueBytes = readLength();
      this.#offsets.push(start, at, at + keyBytes);
      at += keyBytes + valueBytes;
      if (at > text.length) throw malformed();
      if (height === 0) continue;
      const count = decodeUint(text, at - valueBytes, COUNT_BYTES);
      if (valueBytes !== COUNT_BYTES + NUMBER_BYTES || count === 0) throw malformed();
      this.#ranks.push(rank += count);
    }
    this.length = this.#offsets.length / 3;
    this.#offsets.push(at);
  }

  /** The entries in the leaves at or below it. */
  get count(): number {
    return this.rankAt(this.length);
  }

  /** The entries in the leaves before its entry `index`, which may be `length`. */
  rankAt(index: number): number {
    return this.height === 0 ? index : this.#ranks[index]!;
  }

  /** Where an entry starts in the text; `index` may be `length`. */
  offsetAt(index: number): number {
    return this.#offsets[3 * index]!;
  }

  keyAt(index: number): string {
    return this.text.slice(this.#offsets[3 * index + 1], this.#offsets[3 * index + 2]);
  }

  valueAt(index: number): string {
    return this.text.slice(this.#offsets[3 * index + 2], this.#offsets[3 * index + 3]);
  }

  entryAt(index: number): Entry {
    return { key: this.keyAt(index), value: this.valueAt(index) };
  }

  childAt(index: number): Child {
    const number = decodeUint(this.text, this.offsetAt(index + 1) - NUMBER_BYTES, NUMBER_BYTES);
    return { number, height: this.height - 1, count: this.rankAt(index + 1) - this.rankAt(index) };
  }

  /** None for a leaf. */
  children(): Child[] {
    return Array.from({ length: this.height === 0 ? 0 : this.length }, (_, index) => this.childAt(index));
  }

  /** In a leaf, the first entry whose key is not less. In an inner page, the child where the key belongs. */
  indexOfKey(key: string): number {
    if (this.height === 0) return firstWhere(0, this.length, (index) => this.keyAt(index) >= key);
    // The separator of the first child does not count.
    return firstWhere(1, this.length, (index) => this.keyAt(index) > key) - 1;
  }

  /** The entry that holds this rank. For `count`, the end of a leaf, or the last child. */
  indexOfRank(rank: number): number {
    return this.height === 0 ? rank : firstWhere(1, this.length, (index) => this.#ranks[index]! > rank) - 1;
  }

  /** The text of the entries from `from` to before `to`. */
  textOf(from: number, to: number): string {
    return this.text.slice(this.offsetAt(from), this.offsetAt(to));
  }

  /** A page with these encoded entries in place of those from `from` to before `to`. */
  spliced(from: number, to: number, entries: string): Page {
    return new Page(this.textOf(0, from) + entries + this.textOf(to, this.length), this.height);
  }
}

export const EMPTY_PAGE: Page = new Page("", 0);

/** Binary search: the first index in [low, high) that passes, or `high`. */
export function firstWhere(low: number, high: number, passes: (index: number) => boolean): number {
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (passes(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

function malformed(): DamagedCollection {
  return new DamagedCollection("a page is malformed");
}
