/** A collection: the key's row, with a header and the roots of two trees, and the pages below them. */

import { newBytes, writeBinary } from "../../platform/bytes.ts";
import {
  DamagedCollection,
  decodeUint,
  EMPTY_PAGE,
  entryBytes,
  NUMBER_BYTES,
  Page,
  writeEntryHead,
} from "./page.ts";
import { ID_BYTES, pageName } from "./names.ts";
import { Pages, type PageSource } from "./pages.ts";
import { Tree } from "./tree.ts";

/** The content of a key's row. */
export interface Head {
  /** Empty exactly if no root has children. */
  readonly id: string;
  readonly nextNumber: number;
  readonly header: string;
  readonly roots: readonly [Page, Page];
}

const EMPTY_HEAD: Head = { id: "", nextNumber: 1, header: "", roots: [EMPTY_PAGE, EMPTY_PAGE] };

/**
 * The rows that were decoded or encoded last: the commands of a batch or script tend to share them. Neither a row's value nor a
 * head ever changes, so no entry is stale, not even after a rollback.
 */
const RECENT_MAX = 16;
const recent = { values: [] as Uint8Array[], heads: [] as Head[], next: 0 };

function remember(value: Uint8Array, head: Head): Head {
  recent.values[recent.next] = value;
  recent.heads[recent.next] = head;
  recent.next = (recent.next + 1) % RECENT_MAX;
  return head;
}

/** Throws {@link DamagedCollection} if the bytes are not the row of a collection. */
export function decodeHead(value: Uint8Array): Head {
  const index = recent.values.indexOf(value);
  return index < 0 ? remember(value, parseHead(value)) : recent.heads[index]!;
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

/** The value of the key's row. A collection without pages gives up its ID. */
export function encodeHead(head: Head): Uint8Array {
  const { id, nextNumber, header, roots } = head;
  const next = hasChildren(roots) ? pageName(id, nextNumber) : "";
  const secondBytes = roots[1].length === 0 ? 0 : entryBytes(1, roots[1].size);
  const bytes = newBytes(entryBytes(next.length, header.length) + entryBytes(1, roots[0].size) + secondBytes);
  const headerAt = writeEntryHead(next, header.length, bytes, 0);
  writeBinary(header, bytes, headerAt);
  const secondAt = writeRoot(roots[0], bytes, headerAt + header.length);
  if (secondBytes > 0) writeRoot(roots[1], bytes, secondAt);
  remember(bytes, next === "" && id !== "" ? { ...head, id: "", nextNumber: 1 } : head);
  return bytes;
}

/** Returns where its entry ends. */
function writeRoot(root: Page, into: Uint8Array, at: number): number {
  return root.writeTo(into, writeEntryHead(String.fromCharCode(root.height), root.size, into, at));
}

function hasChildren(roots: Head["roots"]): boolean {
  return roots[0].height > 0 || roots[1].height > 0;
}

/** Changes stay in this object. `StoredCollection` saves them. */
export class Collection {
  /** A few bytes for the type's own use. Empty in a new collection. */
  header: string;
  /** The members. */
  readonly tree: Tree;
  /** For the type's own use. It costs nothing while it is empty. */
  readonly index: Tree;
  protected readonly pages: Pages;

  /** @param value of the key's row; undefined for a new collection */
  constructor(source: PageSource, value: Uint8Array | undefined) {
    const { id, nextNumber, header, roots } = value === undefined ? EMPTY_HEAD : decodeHead(value);
    this.header = header;
    this.pages = new Pages(source, id, nextNumber);
    this.tree = new Tree(this.pages, roots[0]);
    this.index = new Tree(this.pages, roots[1]);
  }
}
