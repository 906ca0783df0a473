/** The pages of one collection as one command sees them: those it has read, and its changes until they are saved. */

import { assert } from "../../platform/assert.ts";
import { encodedValue, type Value } from "../drafts.ts";
import { wholePageBytesMax } from "../thresholds.ts";
import { newId, pageName } from "./names.ts";
import { type Child, DamagedCollection, Page, PAGE_BYTES } from "./page.ts";
import { type AnyPage, PageDraft } from "./page_draft.ts";
import { recentPage } from "./recent_pages.ts";
import {
  joinPieces,
  type PageReader,
  type PageWriter,
  pieceNames,
  type Stub,
  stubIn,
  writePieces,
} from "./stub.ts";

/** A command reads so many leaves only to learn whether they are stubs. It leaves further ones to the collector. */
const PROBES_MAX = 2;
/** A scan keeps its pages while the command has fewer than this: it often goes on to change what it has just read. */
const SCANNED_KEPT_MAX = 8;

/** What a collection needs of its surroundings. All but `read` is that of a `Context`. */
export interface PageSource {
  readonly read: PageReader;
  readonly pieceBytes?: number | undefined;
  spend(fuel: number): void;
  random(): number;
}

/** A page that the command has read or changed. */
interface Held {
  readonly name: string;
  /** As it was read, if it was. */
  readonly stored: AnyPage | undefined;
  /** Undefined: it is deleted. */
  page: AnyPage | undefined;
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
  /** By number: the stubs that have been read; and undefined for the other leaves of one entry. */
  #stubs: Map<number, Stub | undefined> | undefined;
  #probes = 0;
  readonly #hasNewId: boolean;

  /** @param id empty until the first page is made */
  constructor(readonly source: PageSource, public id: string, public nextNumber: number) {
    this.#firstUnsaved = nextNumber;
    this.#hasNewId = id === "";
  }

  /** A page that the command may need again. */
  get(child: Child, upcoming?: () => readonly Child[]): AnyPage {
    return this.#load(child, true, upcoming);
  }

  /** A page of a scan, which is not kept unless the scan is short. */
  peek(child: Child, upcoming?: () => readonly Child[]): AnyPage {
    return this.#load(child, false, upcoming);
  }

  #load({ number, height, count }: Child, keeps: boolean, upcoming?: () => readonly Child[]): AnyPage {
    let page = this.#held?.get(number)?.page;
    if (page === undefined) {
      const recent = recentPage(this.id, number);
      const { name } = recent;
      const names = upcoming && (() => upcoming().map((next) => pageName(this.id, next.number)));
      const value = this.#held?.has(number) ? undefined : this.source.read(name, names);
      if (value === undefined) throw new DamagedCollection(`page ${number} is missing`);
      const stub = stubIn(value);
      if (stub !== undefined || count === 1) (this.#stubs ??= new Map()).set(number, stub);
      if (value instanceof PageDraft) page = value;
      else {page = stub === undefined
          ? recent.decode(encodedValue(value), height)
          : this.#pageOf(stub, height);}
      if (keeps || (this.#held?.size ?? 0) < SCANNED_KEPT_MAX && page.byteLength <= PAGE_BYTES) {
        (this.#held ??= new Map()).set(number, { name, stored: page, page, isChanged: false });
      }
    }
    if (page.height === height && page.count === count) return page;
    throw new DamagedCollection(`page ${number} does not have the ${count} entries that its parent counts`);
  }

  #pageOf(stub: Stub, height: number): Page {
    const load = () => {
      // Before any piece is read: an ordinary run must give up at once on what it could not return.
      this.source.spend(stub.size >> 7);
      return Page.decode(joinPieces(stub, this.source.read), height);
    };
    return height > 0 ? load() : Page.outline(stub.keyStart, load);
  }

  /** Whether the page is stored in pieces, or will be. */
  isLong(page: AnyPage): boolean {
    return (page.height > 0 || page.length === 1) &&
      (page.isOutline || page.byteLength > wholePageBytesMax(this.source.pieceBytes ?? Infinity));
  }

  /** The value of a page's row. The pieces of a long one go to `write`. */
  rowOf(page: AnyPage, write: PageWriter): Value {
    assert(!page.isOutline, "a page is written whole");
    const { source } = this;
    if (this.isLong(page)) return writePieces(page.encoded(), newId(source), source.pieceBytes!, write);
    return page instanceof PageDraft && page.byteLength <= PAGE_BYTES ? page : page.bytes;
  }

  /** Returns the new page's number. */
  add(page: AnyPage): number {
    this.id ||= newId(this.source);
    this.set(this.nextNumber, page);
    return this.nextNumber++;
  }

  set(number: number, page: AnyPage | undefined): void {
    const held = this.#held?.get(number);
    if (held === undefined) {
      (this.#held ??= new Map()).set(number, {
        name: recentPage(this.id, number).name,
        stored: undefined,
        page,
        isChanged: true,
      });
    } else {
      held.page = page;
      held.isChanged = true;
    }
  }

  delete(number: number): void {
    if (number >= this.#firstUnsaved) this.#held?.delete(number);
    else this.set(number, undefined);
  }

  /** Deletes a subtree: a leaf at once, anything higher through a garbage row. */
  drop(child: Child): void {
    if (child.height === 0 && this.#knowsPiecesOf(child)) this.delete(child.number);
    else (this.#dropped ??= []).push(child);
  }

  /** Only a leaf of one entry can have any. */
  #knowsPiecesOf({ number, count }: Child): boolean {
    if (count > 1 || this.#stubs?.has(number) || this.#held?.has(number)) return true;
    if (this.#probes++ >= PROBES_MAX) return false;
    const row = this.source.read(pageName(this.id, number));
    (this.#stubs ??= new Map()).set(number, row && stubIn(row));
    return true;
  }

  /** Hands the changed pages to `write`, and forgets all pages. Returns the subtrees that have been cut off, if any. */
  save(write: PageWriter): readonly Child[] | undefined {
    const dropped = this.#dropped;
    this.#held?.forEach(({ name, stored, page, isChanged }, number) => {
      if (!isChanged) return;
      if (stored !== undefined && page instanceof PageDraft && page.isBackAt(stored)) return;
      const former = this.#stubs?.get(number);
      if (former !== undefined) pieceNames(former).forEach((piece) => write(piece, undefined, false));
      write(name, page && this.rowOf(page, write), this.#hasNewId);
    });
    this.#held = this.#dropped = this.#stubs = undefined;
    this.#firstUnsaved = this.nextNumber;
    return dropped;
  }
}
