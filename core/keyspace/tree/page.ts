/** The format of a page of a tree: see ../README.md. Pages are bytes; keys and values are binary strings. */

import { assert } from "../../platform/assert.ts";
import { byteAt, copyOf, newBytes, readBinary, writeBinary } from "../../platform/bytes.ts";
import { Refusal } from "../context.ts";

/** A longer page is split, if it has enough entries. */
export const PAGE_BYTES = 1024;
export const NUMBER_BYTES = 6;
/** What an outline has of its key. */
export const KEY_START_BYTES = 254;
const COUNT_BYTES = 4;
const CHILD_BYTES = COUNT_BYTES + NUMBER_BYTES;
/** A varint has up to 29 bits: four bytes of 7, and a fifth that is 1. */
const SHORT_VARINT_BYTES = 4;
/** Copying more than this pays for a view. */
const BYTE_BY_BYTE_MAX = 32;
const NO_BYTES = new Uint8Array(0);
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
  if (bytes > 4) return encodeUint(Math.floor(value / 2 ** 32), bytes - 4) + encodeUint(value % 2 ** 32, 4);
  const text = String.fromCharCode(value >>> 24, value >>> 16 & 255, value >>> 8 & 255, value & 255);
  return bytes === 4 ? text : text.slice(4 - bytes);
}

/** Reads what {@link encodeUint} wrote. */
export function decodeUint(text: string, at: number, bytes: number): number {
  let value = 0;
  for (let i = 0; i < bytes; i++) value = value * 256 + byteAt(text, at + i);
  return value;
}

function varintBytes(value: number): number {
  return value < 128 ? 1 : 1 + varintBytes(value >> 7);
}

/** What an entry takes in a page. */
export function entryBytes(keyBytes: number, valueBytes: number): number {
  return varintBytes(keyBytes) + varintBytes(valueBytes) + keyBytes + valueBytes;
}

/** Returns where it ends. */
function writeVarint(value: number, into: Uint8Array, at: number): number {
  for (; value >= 128; value >>= 7) into[at++] = value & 127 | 128;
  into[at] = value;
  return at + 1;
}

/** Writes an entry up to its value, and returns where that belongs. */
export function writeEntryHead(key: string, valueBytes: number, into: Uint8Array, at: number): number {
  at = writeVarint(valueBytes, into, writeVarint(key.length, into, at));
  writeBinary(key, into, at);
  return at + key.length;
}

/** Returns where it ends. */
export function writeEntry({ key, value }: Entry, into: Uint8Array, at: number): number {
  at = writeEntryHead(key, value.length, into, at);
  writeBinary(value, into, at);
  return at + value.length;
}

/** Where the varint at `at` ends, which must be by `end`. */
function skipVarint(bytes: Uint8Array, at: number, end: number): number {
  for (const limit = Math.min(end, at + SHORT_VARINT_BYTES); at < limit;) if (bytes[at++]! < 128) return at;
  if (at < end && bytes[at] === 1) return at + 1;
  throw malformed();
}

/** It has been checked by {@link skipVarint}. */
function readVarint(bytes: Uint8Array, at: number): number {
  const byte = bytes[at]!;
  return byte < 128 ? byte : byte & 127 | readVarint(bytes, at + 1) << 7;
}

function readUint32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24 | bytes[at + 1]! << 16 | bytes[at + 2]! << 8 | bytes[at + 3]!) >>> 0;
}

/** An entry of an inner page. No key below it is less than `separator`. */
export function childEntry(separator: string, count: number, number: number): Entry {
  return { key: separator, value: encodeUint(count, COUNT_BYTES) + encodeUint(number, NUMBER_BYTES) };
}

/** Reads what {@link childEntry} made. */
export function childIn({ value }: Entry): Omit<Child, "height"> {
  return { number: decodeUint(value, COUNT_BYTES, NUMBER_BYTES), count: decodeUint(value, 0, COUNT_BYTES) };
}

/** Overwrites the count in the entry of an inner page that ends at `end`. */
export function writeCount(count: number, into: Uint8Array, end: number): void {
  for (let i = 1; i <= COUNT_BYTES; i++, count >>>= 8) into[end - NUMBER_BYTES - i] = count;
}

/** The child that holds this rank, or else the nearest one. */
export function indexInRanks(ranks: readonly number[], rank: number): number {
  let low = 1;
  for (let high = ranks.length - 1; low < high;) {
    const middle = (low + high) >>> 1;
    if (ranks[middle]! > rank) high = middle;
    else low = middle + 1;
  }
  return low - 1;
}

/** Where the entries of a page are. */
interface Layout {
  /** The offset of each entry, and then of the page's end. */
  readonly starts: readonly number[];
  /** The entries in the leaves before each child, and then in all. Strictly ascending. Empty for a leaf. */
  readonly ranks: readonly number[];
}

const NO_RANKS: readonly number[] = [];
/** Filling these and copying them is faster than growing new arrays. Only a page of ordinary size uses them. */
const SCRATCH = { starts: [0], ranks: [0] };

/** Throws {@link DamagedCollection} if the bytes are no page. */
function layoutOf(bytes: Uint8Array, at: number, end: number, isInner: boolean): Layout {
  const { starts, ranks } = end - at <= 2 * PAGE_BYTES ? SCRATCH : { starts: [0], ranks: [0] };
  let length = 0;
  for (let rank = 0; at < end;) {
    starts[length++] = at;
    let keyBytes = bytes[at]!;
    let valueBytes = at + 1 < end ? bytes[at + 1]! : 128;
    if ((keyBytes | valueBytes) < 128) at += 2;
    else {
      const second = skipVarint(bytes, at, end);
      keyBytes = readVarint(bytes, at);
      at = skipVarint(bytes, second, end);
      valueBytes = readVarint(bytes, second);
    }
    at += keyBytes + valueBytes;
    if (at > end) throw malformed();
    if (!isInner) continue;
    const count = valueBytes === CHILD_BYTES ? readUint32(bytes, at - CHILD_BYTES) : 0;
    if (count === 0) throw malformed();
    ranks[length] = rank += count;
  }
  starts[length++] = end;
  return { starts: starts.slice(0, length), ranks: isInner ? ranks.slice(0, length) : NO_RANKS };
}

/** An encoded page, which is searched in place. Immutable: a change makes a `PageDraft` or a copy. */
export class Page {
  /** It was not used lately, so its first change is probably its only one in the record. A draft would not pay. */
  isCold = false;
  /** The page is the range from `#start` to `#end`. Nobody modifies it. */
  readonly #bytes: Uint8Array;
  readonly #start: number;
  readonly #end: number;
  /** Most changed pages are only written, and never need it. */
  #knownLayout: Layout | undefined;
  /** The range as a binary string, once a scan has asked for it. */
  #text: string | undefined;
  /** Only for an outline. */
  #loadWhole: (() => Page) | undefined;

  /**
   * @param length the number of its own entries
   * @param count the entries in the leaves at or below it
   */
  constructor(
    readonly height: number,
    readonly length: number,
    readonly count: number,
    bytes: Uint8Array,
    start = 0,
    end = bytes.length,
  ) {
    this.#bytes = bytes;
    this.#start = start;
    this.#end = end;
  }

  /** Keeps the bytes, without a copy. Throws {@link DamagedCollection} if they are no page. */
  static decode(bytes: Uint8Array, height: number, start = 0, end = bytes.length): Page {
    const layout = layoutOf(bytes, start, end, height > 0);
    const length = layout.starts.length - 1;
    const page = new Page(height, length, height > 0 ? layout.ranks[length]! : length, bytes, start, end);
    page.#knownLayout = layout;
    return page;
  }

  static of(height: number, entries: readonly Entry[]): Page {
    return Page.decode(NO_BYTES, height).spliced(0, 0, entries);
  }

  /** Stands for a leaf of one entry. Its own bytes have only the start of the key; the rest is loaded if it matters. */
  static outline(keyStart: string, load: () => Page): Page {
    const page = Page.of(0, [{ key: keyStart, value: "" }]);
    let whole: Page | undefined;
    page.#loadWhole = () => whole ??= load();
    return page;
  }

  get isOutline(): boolean {
    return this.#loadWhole !== undefined;
  }

  /** The page itself, unless it is an outline. */
  whole(): Page {
    return this.#loadWhole?.() ?? this;
  }

  encoded(): Page {
    return this;
  }

  get byteLength(): number {
    return this.#end - this.#start;
  }

  /** The value of its row. */
  get bytes(): Uint8Array {
    return this.byteLength === this.#bytes.length
      ? this.#bytes
      : this.#bytes.subarray(this.#start, this.#end);
  }

  /** See {@link Layout.ranks}. */
  get ranks(): readonly number[] {
    return this.#layout.ranks;
  }

  get #layout(): Layout {
    return this.#knownLayout ??= layoutOf(this.#bytes, this.#start, this.#end, this.height > 0);
  }

  equals(other: Page): boolean {
    if (this === other || this.isOutline || other.isOutline) return this === other;
    if (this.byteLength !== other.byteLength || this.length !== other.length) return false;
    for (let i = 0; i < this.byteLength; i++) {
      if (this.#bytes[this.#start + i] !== other.#bytes[other.#start + i]) return false;
    }
    return true;
  }

  /** The entries in the leaves before its entry `index`, which may be `length`. */
  rankAt(index: number): number {
    return this.height === 0 ? index : this.#layout.ranks[index]!;
  }

  /** The bytes before an entry; `index` may be `length`. */
  offsetAt(index: number): number {
    return this.#startOf(index) - this.#start;
  }

  keyAt(index: number): string {
    if (this.isOutline && this.#mayContinueAs(this.keyStartAt(0))) return this.whole().keyAt(index);
    const start = this.#startOf(index);
    const at = this.#keyStart(start);
    return this.#read(at, at + readVarint(this.#bytes, start));
  }

  /** The first {@link KEY_START_BYTES} of the key. */
  keyStartAt(index: number): string {
    const start = this.#startOf(index);
    const at = this.#keyStart(start);
    return this.#read(at, at + Math.min(readVarint(this.#bytes, start), KEY_START_BYTES));
  }

  /** Whether an outline's key is cut off before it differs from this one. */
  #mayContinueAs(key: string, skipped = 0): boolean {
    const start = this.keyStartAt(0);
    return start.length === KEY_START_BYTES && key.startsWith(start.slice(skipped));
  }

  /** A view, which nobody may modify. */
  valueBytesAt(index: number): Uint8Array {
    const page = this.whole();
    return page.#bytes.subarray(page.#valueStart(index), page.#startOf(index + 1));
  }

  valueAt(index: number): string {
    if (this.#loadWhole !== undefined) return this.#loadWhole().valueAt(index);
    return this.#read(this.#valueStart(index), this.#startOf(index + 1));
  }

  entryAt(index: number): Entry {
    return { key: this.keyAt(index), value: this.valueAt(index) };
  }

  /** Not for an outline, like the next three. */
  keyLengthAt(index: number): number {
    return readVarint(this.#bytes, this.#startOf(index));
  }

  valueLengthAt(index: number): number {
    return this.#startOf(index + 1) - this.#valueStart(index);
  }

  /** Copies the key without its first `skipped` bytes, and returns where it ends there. */
  copyKey(index: number, skipped: number, into: Uint8Array, at: number): number {
    const from = this.#keyStart(this.#startOf(index));
    return this.#copy(from + skipped, from + this.keyLengthAt(index), into, at);
  }

  /** Returns where it ends there. */
  copyValue(index: number, into: Uint8Array, at: number): number {
    return this.#copy(this.#valueStart(index), this.#startOf(index + 1), into, at);
  }

  /** An entry's value as a page. Throws as {@link decode} does. */
  pageAt(index: number, height: number): Page {
    return Page.decode(this.#bytes, height, this.#valueStart(index), this.#startOf(index + 1));
  }

  /** Says that many keys and values will be read. Converting the whole page once is then cheaper. */
  expectScan(): void {
    this.#text ??= readBinary(this.#bytes, this.#start, this.#end);
  }

  childAt(index: number): Child {
    const bytes = this.#bytes;
    const at = this.#startOf(index + 1) - NUMBER_BYTES;
    const high = bytes[at]! << 8 | bytes[at + 1]!;
    const low = readUint32(bytes, at + 2);
    // The product would make every number a float, which V8 boxes.
    const number = high === 0 ? low : high * 2 ** 32 + low;
    return { number, height: this.height - 1, count: readUint32(bytes, at - COUNT_BYTES) };
  }

  /** None for a leaf. */
  children(): Child[] {
    return this.height === 0 ? [] : Array.from({ length: this.length }, (_, index) => this.childAt(index));
  }

  /** In a leaf, the first entry whose key is not less. In an inner page, the child where the key belongs. */
  indexOfKey(key: string): number {
    if (this.isOutline && this.#mayContinueAs(key)) return this.whole().indexOfKey(key);
    // The separator of an inner page's first child does not count, and an equal key lies behind a separator.
    const first = this.height === 0 ? 0 : 1;
    let low = first;
    for (let high = this.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.compareAt(middle, key) >= first) high = middle;
      else low = middle + 1;
    }
    return low - first;
  }

  /** The entry that holds this rank. For `count`, the end of a leaf, or the last child. */
  indexOfRank(rank: number): number {
    return this.height === 0 ? rank : indexInRanks(this.ranks, rank);
  }

  /** Whether the entry's key, without its first `skipped` bytes, is this one. */
  hasKeyAt(index: number, key: string, skipped = 0): boolean {
    if (this.isOutline && this.#mayContinueAs(key, skipped)) {
      return this.whole().hasKeyAt(index, key, skipped);
    }
    const start = this.#startOf(index);
    return readVarint(this.#bytes, start) === skipped + key.length &&
      this.#hasText(this.#keyStart(start) + skipped, key);
  }

  /** Not for an outline. */
  hasValueAt(index: number, value: string): boolean {
    const at = this.#valueStart(index);
    return this.#startOf(index + 1) - at === value.length && this.#hasText(at, value);
  }

  #hasText(at: number, text: string): boolean {
    const bytes = this.#bytes;
    // The entries of one page tend to differ at their ends.
    for (let i = text.length - 1; i >= 0; i--) if (bytes[at + i] !== byteAt(text, i)) return false;
    return true;
  }

  /** The entries from `from` to before `to`. */
  slice(from: number, to: number): Page {
    const count = this.rankAt(to) - this.rankAt(from);
    return new Page(this.height, to - from, count, this.#bytes, this.#startOf(from), this.#startOf(to));
  }

  /** A page with these entries in place of those from `from` to before `to`. */
  spliced(from: number, to: number, entries: readonly Entry[]): Page {
    assert(from < to || !this.isOutline, "the entry of an outline is never copied");
    const head = this.#startOf(from);
    const tail = this.#startOf(to);
    let size = this.byteLength - (tail - head);
    let count = this.count - (this.rankAt(to) - this.rankAt(from));
    for (const { key, value } of entries) {
      size += entryBytes(key.length, value.length);
      count += this.height === 0 ? 1 : decodeUint(value, 0, COUNT_BYTES);
    }
    const bytes = newBytes(size);
    let at = this.#copy(this.#start, head, bytes, 0);
    for (const entry of entries) at = writeEntry(entry, bytes, at);
    this.#copy(tail, this.#end, bytes, at);
    return new Page(this.height, this.length - (to - from) + entries.length, count, bytes);
  }

  /** A leaf in which an entry's value has this text at this offset. It is the same page if it has that already. */
  patched(index: number, at: number, text: string): Page {
    const from = this.#valueStart(index) + at;
    if (this.#hasText(from, text)) return this;
    const bytes = copyOf(this.bytes);
    writeBinary(text, bytes, from - this.#start);
    return new Page(0, this.length, this.count, bytes);
  }

  /** Copies the entries from `from` to before `to`, and returns where they end there. */
  copyEntries(from: number, to: number, into: Uint8Array, at: number): number {
    return this.#copy(this.#startOf(from), this.#startOf(to), into, at);
  }

  /** Returns where it ends there. */
  writeTo(into: Uint8Array, at: number): number {
    return this.#copy(this.#start, this.#end, into, at);
  }

  #copy(from: number, to: number, into: Uint8Array, at: number): number {
    const bytes = this.#bytes;
    if (to - from <= BYTE_BY_BYTE_MAX) { for (let i = from; i < to; i++) into[at + i - from] = bytes[i]!; }
    else into.set(to - from === bytes.length ? bytes : bytes.subarray(from, to), at);
    return at + to - from;
  }

  #read(from: number, to: number): string {
    return this.#text?.slice(from - this.#start, to - this.#start) ?? readBinary(this.#bytes, from, to);
  }

  #startOf(index: number): number {
    return this.#layout.starts[index]!;
  }

  /** Of the entry that starts here. */
  #keyStart(at: number): number {
    const bytes = this.#bytes;
    if ((bytes[at]! | bytes[at + 1]!) < 128) return at + 2;
    return skipVarint(bytes, skipVarint(bytes, at, this.#end), this.#end);
  }

  #valueStart(index: number): number {
    const start = this.#startOf(index);
    return this.#keyStart(start) + readVarint(this.#bytes, start);
  }

  /** Like {@link compareAt}, with the key of an entry of another page. Neither is an outline. */
  compareWith(index: number, other: Page, otherIndex: number): number {
    const bytes = this.#bytes;
    const otherBytes = other.#bytes;
    const at = this.#keyStart(this.#startOf(index));
    const otherAt = other.#keyStart(other.#startOf(otherIndex));
    const length = this.keyLengthAt(index);
    const otherLength = other.keyLengthAt(otherIndex);
    for (let i = 0, shared = Math.min(length, otherLength); i < shared; i++) {
      const difference = bytes[at + i]! - otherBytes[otherAt + i]!;
      if (difference !== 0) return difference;
    }
    return length - otherLength;
  }

  /** Negative if the entry's key is less than `key`, and positive if it is greater. */
  compareAt(index: number, key: string): number {
    const bytes = this.#bytes;
    const start = this.#startOf(index);
    const length = readVarint(bytes, start);
    const at = this.#keyStart(start);
    for (let i = 0, shared = Math.min(length, key.length); i < shared; i++) {
      const difference = bytes[at + i]! - byteAt(key, i);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }
}

export const EMPTY_PAGE: Page = Page.of(0, []);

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
