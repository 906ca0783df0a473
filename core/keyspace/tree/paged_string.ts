/** A string in chunks, so that reading or writing a range costs only what it touches. */

import { readBinary } from "../../platform/bytes.ts";
import type { Value } from "../drafts.ts";
import { Collection, decodeHead } from "./collection.ts";
import { DamagedCollection, decodeUint, encodeUint, type Entry } from "./page.ts";
import type { PageReader } from "./stub.ts";

/** The most new chunks that are appended to the tree in one insertion. */
const APPENDED_MAX = 64;

/** Bytes of a string, and their offset in it. Nobody may modify them. */
export interface Extent {
  readonly at: number;
  readonly bytes: Uint8Array;
}

/**
 * A long string that is stored in chunks. The header has its length and the size of a chunk, and the tree maps a
 * chunk's number to its bytes. A chunk may be short or absent, and missing bytes are zeros. The last chunk ends with
 * the string, so the tree is never empty.
 */
export class PagedString {
  #length: number;
  readonly chunkBytes: number;

  /** @param chunkBytes the size of a chunk, given only for a new string */
  constructor(private readonly collection: Collection, chunkBytes?: number) {
    const { header } = collection;
    this.#length = header === "" ? 0 : decodeUint(header, 0, 4);
    this.chunkBytes = chunkBytes ?? decodeUint(header, 4, 4);
    if (!(this.chunkBytes > 0)) throw new DamagedCollection("its row is not that of a string");
  }

  /**
   * Opens a stored string for reading outside a command. `root` is the value of the key's row. Reads may throw {@link
   * DamagedCollection}.
   */
  static stored(root: Uint8Array, read: PageReader): PagedString {
    return new PagedString(
      new Collection({ read, spend: () => {}, random: () => 0, pieceBytes: Infinity }, root),
    );
  }

  /** Returns the length of the string whose key's row has this value. */
  static lengthIn(root: Value): number {
    return decodeUint(decodeHead(root).header, 0, 4);
  }

  get length(): number {
    return this.#length;
  }

  /** Where the chunk with this key of the tree begins. */
  offsetOf(key: string): number {
    return decodeUint(key, 0, 4) * this.chunkBytes;
  }

  /** Yields the stored extents from offset `from` to before `to`, in order. All other bytes are zeros. */
  *extents(from: number, to: number): Generator<Extent, void> {
    const { tree } = this.collection;
    const size = this.chunkBytes;
    to = Math.min(to, this.#length);
    if (from >= to) return;
    const chunk = Math.floor(from / size);
    if (to <= (chunk + 1) * size) {
      const bytes = tree.view(keyOf(chunk))?.subarray(from - chunk * size, to - chunk * size);
      if (bytes !== undefined) yield { at: from, bytes };
      return;
    }
    const first = tree.rankOf(keyOf(chunk));
    const end = tree.rankOf(`${keyOf(Math.floor((to - 1) / size))}\0`);
    for (const { key, value } of tree.views(first, end)) {
      const start = this.offsetOf(key);
      const at = Math.max(start, from);
      const isWhole = at === start && start + value.length <= to;
      yield { at, bytes: isWhole ? value : value.subarray(at - start, to - start) };
    }
  }

  /** The bytes from `from` to before `to`, as far as the string goes. Nobody may modify them. */
  read(from = 0, to: number = this.#length): Uint8Array {
    const length = Math.max(0, Math.min(to, this.#length) - from);
    let result: Uint8Array | undefined;
    for (const { at, bytes } of this.extents(from, to)) {
      if (bytes.length === length) return bytes;
      result ??= new Uint8Array(length);
      result.set(bytes, at - from);
    }
    return result ?? new Uint8Array(length);
  }

  /** Overwrites or extends the string, with a binary string or bytes. */
  write(offset: number, data: string | Uint8Array): void {
    const { tree } = this.collection;
    const size = this.chunkBytes;
    const end = offset + data.length;
    const appended: Entry[] = [];
    for (let at = offset; at < end;) {
      const within = at % size;
      const start = at - within;
      const key = keyOf(start / size);
      const to = Math.min(end, start + size);
      const text = typeof data === "string"
        ? data.slice(at - offset, to - offset)
        : readBinary(data, at - offset, to - offset);
      const isNew = start >= this.#length;
      at = to;
      if (!isNew && tree.patch(key, within, text)) continue;
      const old = isNew ? "" : tree.get(key) ?? "";
      const value = old.padEnd(within, "\0") + text;
      if (!isNew) tree.set(key, value);
      else if (appended.push({ key, value }) === APPENDED_MAX) tree.insertAt(tree.count, appended.splice(0));
    }
    tree.insertAt(tree.count, appended);
    if (end > offset) this.#length = Math.max(this.#length, end);
    this.collection.header = encodeUint(this.#length, 4) + encodeUint(size, 4);
  }
}

function keyOf(chunk: number): string {
  return encodeUint(chunk, 4);
}
