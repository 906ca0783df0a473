/** The pages of one collection as one command sees them: those it has read, and its changes until they are saved. */

import { byteAt } from "../../platform/bytes.ts";
import { type Child, DamagedCollection, encodeUint, NUMBER_BYTES, Page, PAGE_BYTES } from "./page.ts";

export const ID_BYTES = 12;
/** A scan keeps its pages while the command has fewer than this: it often goes on to change what it has just read. */
const SCANNED_KEPT_MAX = 8;

/** Reads a row of the space `Pages` in the collection's slot. Its bytes must never change. `upcoming` is as for `Rows.readPage`. */
export type PageReader = (name: string, upcoming?: () => Iterable<string>) => Uint8Array | undefined;

/** What a collection needs of its surroundings. `spend` and `random` are those of a `Context`. */
export interface PageSource {
  readonly read: PageReader;
  spend(fuel: number): void;
  random(): number;
}

const nameCodes = new Array<number>(ID_BYTES + NUMBER_BYTES).fill(0);

/** The key of a page's row. It is made in one piece, since V8 would have to flatten a concatenation before it is hashed. */
export function pageName(id: string, number: number): string {
  const high = Math.floor(number / 2 ** 32);
  for (let i = 0; i < ID_BYTES; i++) nameCodes[i] = byteAt(id, i);
  nameCodes[ID_BYTES] = high >>> 8;
  nameCodes[ID_BYTES + 1] = high & 255;
  for (let i = 0; i < 4; i++) nameCodes[ID_BYTES + 2 + i] = number >>> 24 - 8 * i & 255;
  return String.fromCharCode.apply(null, nameCodes);
}

/** A random ID, for the names of a collection's pages. */
export function newCollectionId(source: PageSource): string {
  let id = "";
  while (id.length < ID_BYTES) id += encodeUint(Math.floor(source.random() * 2 ** 24), 3);
  return id;
}

/** A page that the command has read or changed. */
interface Held {
  readonly name: string;
  /** Undefined: it is deleted. */
  page: Page | undefined;
  isChanged: boolean;
}

/** Numbers are never used twice under one ID, so a garbage row can never name a live page. */
export class Pages {
  /** By number. Most collections have no pages, so this and `#dropped` are made when they are needed. */
  #held: Map<number, Held> | undefined;
  /** Subtrees that have been cut off. */
  #dropped: Child[] | undefined;
  /** Pages from this number on have no row yet. */
  #firstUnsaved: number;

  /** @param id empty until the first page is made */
  constructor(readonly source: PageSource, public id: string, public nextNumber: number) {
    this.#firstUnsaved = nextNumber;
  }

  /** A page that the command may need again. */
  get(child: Child, upcoming?: () => readonly Child[]): Page {
    return this.#load(child, true, upcoming);
  }

  /** A page of a scan, which is not kept unless the scan is short. */
  peek(child: Child, upcoming?: () => readonly Child[]): Page {
    return this.#load(child, false, upcoming);
  }

  #load({ number, height, count }: Child, keeps: boolean, upcoming?: () => readonly Child[]): Page {
    let page = this.#held?.get(number)?.page;
    if (page === undefined) {
      const name = pageName(this.id, number);
      const names = upcoming && (() => upcoming().map((next) => pageName(this.id, next.number)));
      const bytes = this.#held?.has(number) ? undefined : this.source.read(name, names);
      if (bytes === undefined) throw new DamagedCollection(`page ${number} is missing`);
      page = Page.decode(bytes, height);
      if (keeps || (this.#held?.size ?? 0) < SCANNED_KEPT_MAX && page.size <= PAGE_BYTES) {
        (this.#held ??= new Map()).set(number, { name, page, isChanged: false });
      }
    }
    if (page.height === height && page.count === count) return page;
    throw new DamagedCollection(`page ${number} does not have the ${count} entries that its parent counts`);
  }

  /** Returns the new page's number. */
  add(page: Page): number {
    this.id ||= newCollectionId(this.source);
    this.set(this.nextNumber, page);
    return this.nextNumber++;
  }

  set(number: number, page: Page | undefined): void {
    const held = this.#held?.get(number);
    if (held === undefined) {
      (this.#held ??= new Map()).set(number, { name: pageName(this.id, number), page, isChanged: true });
    } else {
      held.page = page;
      held.isChanged = true;
    }
  }

  delete(number: number): void {
    if (number >= this.#firstUnsaved) this.#held?.delete(number);
    else this.set(number, undefined);
  }

  /** Deletes a subtree without reading it: a leaf at once, anything higher through a garbage row. */
  drop(child: Child): void {
    if (child.height === 0) this.delete(child.number);
    else (this.#dropped ??= []).push(child);
  }

  /** Hands the changed pages to `write`, and forgets all pages. Returns the subtrees that have been cut off, if any. */
  save(write: (name: string, bytes: Uint8Array | undefined) => void): readonly Child[] | undefined {
    const dropped = this.#dropped;
    this.#held?.forEach(({ name, page, isChanged }) => isChanged && write(name, page?.bytes));
    this.#held = this.#dropped = undefined;
    this.#firstUnsaved = this.nextNumber;
    return dropped;
  }
}
