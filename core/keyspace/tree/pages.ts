/** The pages of one collection as one command sees them: those it has read, and its changes until they are saved. */

import { type Child, DamagedCollection, encodeUint, NUMBER_BYTES, Page, PAGE_BYTES } from "./page.ts";

export const ID_BYTES = 12;
/** A scan keeps its pages while the command has fewer than this: it often goes on to change what it has just read. */
const SCANNED_KEPT_MAX = 8;

/** Reads a row of the space `Pages` in the collection's slot. Its bytes must never change. `upcoming` is as for `Rows.readPage`. */
export type PageReader = (name: string, upcoming?: () => Iterable<string>) => Uint8Array | undefined;

/** What a collection needs of its surroundings. `spend` and `random` are those of a `Context`. */
export interface PageSource {
  readonly read: PageReader;
  spend(units: number): void;
  random(): number;
}

/** The key of a page's row. */
export function pageName(id: string, number: number): string {
  return id + encodeUint(number, NUMBER_BYTES);
}

/** A random ID, for the names of a collection's pages. */
export function newCollectionId(source: PageSource): string {
  let id = "";
  while (id.length < ID_BYTES) id += encodeUint(Math.floor(source.random() * 2 ** 24), 3);
  return id;
}

/** Numbers are never used twice under one ID, so a garbage row can never name a live page. */
export class Pages {
  /** By number; undefined: deleted. */
  readonly changed = new Map<number, Page | undefined>();
  /** Subtrees that have been cut off. */
  readonly dropped: Child[] = [];
  readonly #read = new Map<number, Page>();
  /** Pages from this number on have no row yet. */
  #firstUnsaved: number;

  /** @param id empty until the first page is made */
  constructor(readonly source: PageSource, public id: string, public nextNumber: number) {
    this.#firstUnsaved = nextNumber;
  }

  /** A page that the command may need again. */
  get(child: Child, upcoming?: () => readonly Child[]): Page {
    const page = this.peek(child, upcoming);
    this.#read.set(child.number, page);
    return page;
  }

  /** A page of a scan, which is not kept unless the scan is short. */
  peek({ number, height, count }: Child, upcoming?: () => readonly Child[]): Page {
    let page = this.changed.get(number) ?? this.#read.get(number);
    if (page === undefined) {
      const names = upcoming && (() => upcoming().map((next) => pageName(this.id, next.number)));
      const bytes = this.source.read(pageName(this.id, number), names);
      if (bytes === undefined) throw new DamagedCollection(`page ${number} is missing`);
      page = Page.decode(bytes, height);
      if (this.#read.size < SCANNED_KEPT_MAX && page.size <= PAGE_BYTES) this.#read.set(number, page);
    }
    if (page.height === height && page.count === count) return page;
    throw new DamagedCollection(`page ${number} does not have the ${count} entries that its parent counts`);
  }

  /** Returns the new page's number. */
  add(page: Page): number {
    this.id ||= newCollectionId(this.source);
    this.changed.set(this.nextNumber, page);
    return this.nextNumber++;
  }

  set(number: number, page: Page): void {
    this.changed.set(number, page);
  }

  delete(number: number): void {
    this.#read.delete(number);
    if (number >= this.#firstUnsaved) this.changed.delete(number);
    else this.changed.set(number, undefined);
  }

  /** Deletes a subtree without reading it: a leaf at once, anything higher through a garbage row. */
  drop(child: Child): void {
    if (child.height === 0) this.delete(child.number);
    else this.dropped.push(child);
  }

  /** Forgets the changes, which have been written. */
  saved(): void {
    // Clearing allocates, and most collections have no pages.
    if (this.changed.size > 0) this.changed.clear();
    if (this.#read.size > 0) this.#read.clear();
    if (this.dropped.length > 0) this.dropped.length = 0;
    this.#firstUnsaved = this.nextNumber;
  }
}
