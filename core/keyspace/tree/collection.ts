/** A collection: the key's row, with a header and the roots of two trees, and the pages below them. */

import { newBytes } from "../../platform/bytes.ts";
import { type Draft, encodedValue, isDraft, type Value } from "../drafts.ts";
import { NARROW } from "./capacity.ts";
import {
  DamagedCollection,
  decodeUint,
  EMPTY_PAGE,
  entryBytes,
  NUMBER_BYTES,
  Page,
  writeEntry,
  writeEntryHead,
} from "./page.ts";
import { ID_BYTES, pageName } from "./names.ts";
import type { AnyPage } from "./page_draft.ts";
import { Pages, type PageSource } from "./pages.ts";
import { Tree } from "./tree.ts";

/**
 * The decoded value of a collection's key row: the ID of its pages, a header for the type's own use, and the roots of
 * its trees.
 */
export interface Head {
  /** The random ID in the names of the collection's pages. It is empty exactly if no root has children. */
  readonly id: string;
  readonly nextNumber: number;
  readonly header: string;
  readonly roots: readonly [AnyPage, AnyPage];
}

const EMPTY_HEAD: Head = { id: "", nextNumber: 1, header: "", roots: [EMPTY_PAGE, EMPTY_PAGE] };

/**
 * The size of the cache of recently decoded key rows of collections, which the commands of a batch or script tend to
 * share. Neither a row's value nor its decoded form ever changes, so no entry is stale, not even after a rollback.
 */
const RECENT_MAX = 16;
const recent = { values: [] as Uint8Array[], heads: [] as Head[], next: 0 };

function remember(value: Uint8Array, head: Head): Head {
  recent.values[recent.next] = value;
  recent.heads[recent.next] = head;
  recent.next = (recent.next + 1) % RECENT_MAX;
  return head;
}

/** Decodes the value of a collection's key row. Throws {@link DamagedCollection} if it is malformed. */
export function decodeHead(value: Value): Head {
  if (value instanceof HeadDraft) return value;
  const bytes = encodedValue(value);
  const index = recent.values.indexOf(bytes);
  return index < 0 ? remember(bytes, parseHead(bytes)) : recent.heads[index]!;
}

function parseHead(value: Uint8Array): Head {
  const row = Page.decode(value, 0);
  if (row.length < 2 || row.length > 3) throw malformed();
  const next = row.keyAt(0);
  const roots = [rootIn(row, 1), row.length === 3 ? rootIn(row, 2) : EMPTY_PAGE] as const;
  if (next.length !== (hasChildren(roots) ? ID_BYTES + NUMBER_BYTES : 0)) throw malformed();
  const nextNumber = next === "" ? 1 : decodeUint(next, ID_BYTES, NUMBER_BYTES);
  return { id: next.slice(0, ID_BYTES), nextNumber, header: row.valueAt(0), roots };
}

function rootIn(row: Page, index: number): Page {
  const height = row.keyAt(index);
  if (height.length !== 1) throw malformed();
  const root = row.pageAt(index, height.charCodeAt(0));
  if (root.height > 0 && root.length === 0) throw malformed();
  return root;
}

function malformed(): DamagedCollection {
  return new DamagedCollection("its row is malformed");
}

/** Encodes a collection's page ID, header and tree roots as the value of its key's row. */
export function encodeHead({ id, nextNumber, header, roots }: Head): Uint8Array {
  return new HeadDraft(id, nextNumber, header, roots).bytes;
}

/** The last bytes of a key's row whose trees are both empty: the entry for an empty root of height 0. */
const NO_TREES = Uint8Array.of(1, 0, 0);

/**
 * Encodes the key row's value for a collection whose trees are empty, and whose data is all in its header, such as a
 * short JSON document.
 */
export function rowOfHeader(header: Uint8Array): Uint8Array {
  const bytes = newBytes(entryBytes(0, header.length) + NO_TREES.length);
  const at = writeEntryHead("", header.length, bytes, 0);
  bytes.set(header, at);
  for (let i = 0; i < NO_TREES.length; i++) bytes[at + header.length + i] = NO_TREES[i]!;
  return bytes;
}

/** Whether a key's row certainly has no pages. It checks only the first byte, which is 0 if the row has no ID. */
export function lacksId(value: Value): boolean {
  return !isDraft(value) && value[0] === 0;
}

/**
 * Returns the header in a collection's key row without copying it, if both trees are empty, as for a short JSON
 * document. Otherwise, or if the header is very long, it returns undefined.
 */
export function headerBytesIn(row: Uint8Array): Uint8Array | undefined {
  if (!lacksId(row)) return undefined;
  // The header's length follows. A varint of over two bytes is left to decodeHead.
  const isTiny = row[1]! < 128;
  if (!isTiny && row[2]! >= 128) return undefined;
  const start = isTiny ? 2 : 3;
  const end = start + (isTiny ? row[1]! : row[1]! - 128 + 128 * row[2]!);
  return end + NO_TREES.length === row.length ? row.subarray(start, end) : undefined;
}

/**
 * The changed key row of a collection, which is not encoded yet. A collection that has no pages left loses the ID in
 * their names.
 */
export class HeadDraft implements Head, Draft {
  readonly id: string;
  readonly nextNumber: number;
  readonly byteLength: number;
  #bytes: Uint8Array | undefined;

  constructor(id: string, nextNumber: number, readonly header: string, readonly roots: Head["roots"]) {
    const hasPages = hasChildren(roots);
    this.id = hasPages ? id : "";
    this.nextNumber = hasPages ? nextNumber : 1;
    this.byteLength = entryBytes(hasPages ? ID_BYTES + NUMBER_BYTES : 0, header.length) +
      entryBytes(1, roots[0].byteLength) + (roots[1].length === 0 ? 0 : entryBytes(1, roots[1].byteLength));
  }

  get bytes(): Uint8Array {
    if (this.#bytes !== undefined) return this.#bytes;
    const { id, nextNumber, header, roots } = this;
    const bytes = newBytes(this.byteLength);
    const firstAt = writeEntry({ key: id && pageName(id, nextNumber), value: header }, bytes, 0);
    const secondAt = writeRoot(roots[0], bytes, firstAt);
    if (roots[1].length > 0) writeRoot(roots[1], bytes, secondAt);
    return this.#bytes = bytes;
  }
}

/** Writes a tree's root as an entry of the key's row, and returns the offset after it. */
function writeRoot(root: AnyPage, into: Uint8Array, at: number): number {
  return root.writeTo(into, writeEntryHead(String.fromCharCode(root.height), root.byteLength, into, at));
}

function hasChildren(roots: Head["roots"]): boolean {
  return roots[0].height > 0 || roots[1].height > 0;
}

/**
 * A collection opened for one command: a header and two trees. Changes stay in memory until `StoredCollection` saves
 * them.
 */
export class Collection {
  /** A few bytes for the type's own use. Empty in a new collection. */
  header: string;
  /** The main tree, which holds the collection's members. */
  readonly tree: Tree;
  /** A second tree, for the type's own use. It costs nothing while it is empty. */
  readonly index: Tree;
  protected readonly pages: Pages;

  /**
   * @param value the value of the key's row, or undefined for a new collection
   * @param capacity that of the collection's type. A caller that only reads can leave it out.
   */
  constructor(source: PageSource, value: Value | undefined, capacity = NARROW) {
    const { id, nextNumber, header, roots } = value === undefined ? EMPTY_HEAD : decodeHead(value);
    this.header = header;
    this.pages = new Pages(source, capacity, id, nextNumber);
    this.tree = new Tree(this.pages, roots[0]);
    this.index = new Tree(this.pages, roots[1]);
  }
}
