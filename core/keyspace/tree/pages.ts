/** The pages of one collection as one command sees them: those it has read, and its changes until they are saved. */

import { assert } from "../../platform/assert.ts";
import { encodedValue, isDraft, type Value } from "../drafts.ts";
import type { Steps } from "../steps.ts";
import { wholePageBytesMax } from "../thresholds.ts";
import type { Capacity } from "./capacity.ts";
import { newId, pageName } from "./names.ts";
import { type Child, DamagedCollection, lacksValue, Page } from "./page.ts";
import { type AnyPage, PageDraft } from "./page_draft.ts";
import { recentPage } from "./recent_pages.ts";
import { joinPieces, type PageWriter, pieceNames, type Stub, stubIn, writePieces } from "./stub.ts";

/**
 * The most deleted leaves that a command reads only to learn whether they are stubs, whose pieces must be deleted too.
 * It leaves further ones to the background collector of garbage pages.
 */
const PROBES_MAX = 2;
/**
 * Pages that are read for a range of entries are kept decoded only while the command holds fewer than this many.
 * Keeping a few pays, since a command often changes what it has just read.
 */
const SCANNED_KEPT_MAX = 8;
/** The most pages of a command that are found by a linear search of their list. For more, making a map is cheaper. */
const LISTED_MAX = 16;
/** A page in pieces is held as its pieces, joined, and as a string. */
const COPIES_OF_LONG_PAGE = 3;
/** The number of pages that one step writes. */
export const WRITTEN_PER_STEP = 256;

/** What a collection needs from its caller. All members but `read` mean the same as in a `Context`. */
export interface PageSource {
  /** Reads a page by its name, as `Rows.readPage` does. */
  read(name: string, upcoming?: () => Iterable<string>, isSkimmed?: boolean): Value | undefined;
  /** It may be `Infinity` if the collection is never saved. */
  readonly pieceBytes: number;
  spend(fuel: number, bytes?: number): void;
  expect?(fuel: number, rows: number): void;
  random(): number;
}

/** Names the pages that are likely to be read soon, so that they can be fetched together. See `upcomingAfter`. */
export type Upcoming = () => Iterable<Child>;

/** A page that the command has read or changed. */
interface Held {
  readonly number: number;
  readonly name: string;
  /** The page as it was read, or undefined if it was not read. */
  readonly stored: AnyPage | undefined;
  /** The page's current content, or undefined if it is deleted. */
  page: AnyPage | undefined;
  isChanged: boolean;
}

/**
 * The pages of one collection that a command has read or changed. A page number is never used twice under one ID, so a
 * garbage row can never name a live page.
 */
export class Pages {
  /**
   * The pages that have been read or changed. Most collections have none, so this list and `#dropped` are made on
   * demand.
   */
  #held: Held[] | undefined;
  /** An index of `#held` by page number, made once there are many pages. */
  #byNumber: Map<number, Held> | undefined;
  /**
   * The subtrees that the command has removed from the collection, and whose pages are to be deleted in the background.
   */
  #dropped: Child[] | undefined;
  /** Pages from this number on have no row yet. */
  #firstUnsaved: number;
  /** The stubs that have been read, by page number. A leaf of one entry that proved to be no stub maps to undefined. */
  #stubs: Map<number, Stub | undefined> | undefined;
  #probes = 0;
  readonly #hasNewId: boolean;

  /** @param id the collection's ID, which is empty until its first page is made */
  constructor(
    readonly source: PageSource,
    readonly capacity: Capacity,
    public id: string,
    public nextNumber: number,
  ) {
    this.#firstUnsaved = nextNumber;
    this.#hasNewId = id === "";
  }

  /** Reads a page, and keeps it because the command may need it again. */
  get(child: Child, upcoming?: Upcoming): AnyPage {
    return this.#load(child, true, upcoming);
  }

  /** Reads a page for a scan. The page is not kept unless the scan is short. */
  peek(child: Child, upcoming?: Upcoming): AnyPage {
    return this.#load(child, false, upcoming);
  }

  /** False if no entry of the leaf has this value. It costs half as much as {@link peek}, since it decodes nothing. */
  mayHaveValue({ number, count }: Child, value: string, upcoming: Upcoming): boolean {
    if (this.#find(number) !== undefined) return true;
    const row = this.source.read(pageName(this.id, number), this.#namesOf(upcoming), true);
    if (row === undefined || isDraft(row) || stubIn(row) !== undefined) return true;
    this.source.spend(1 + (row.length >> 7));
    return !lacksValue(row, count, value);
  }

  #load(child: Child, keeps: boolean, upcoming?: Upcoming): AnyPage {
    const { number, height, count } = child;
    const held = this.#find(number);
    const page = held === undefined ? this.#read(child, keeps, upcoming) : held.page;
    if (page === undefined) throw new DamagedCollection(`page ${number} is missing`);
    if (page.height === height && page.count === count) return page;
    throw new DamagedCollection(`page ${number} does not have the ${count} entries that its parent counts`);
  }

  #read(
    { number, height, count }: Child,
    keeps: boolean,
    upcoming?: Upcoming,
  ): AnyPage | undefined {
    const recent = recentPage(this.id, number, height);
    const { name } = recent;
    const value = this.source.read(name, upcoming && this.#namesOf(upcoming));
    if (value === undefined) return undefined;
    const stub = stubIn(value);
    if (stub !== undefined || count === 1) (this.#stubs ??= new Map()).set(number, stub);
    let page: AnyPage;
    if (stub !== undefined) page = this.#pageOf(stub, height);
    else page = value instanceof PageDraft ? value : recent.decode(encodedValue(value), height);
    if (keeps || ((this.#held?.length ?? 0) < SCANNED_KEPT_MAX && this.capacity.fits(page))) {
      this.#hold({ number, name, stored: page, page, isChanged: false });
    }
    return page;
  }

  #namesOf(children: Upcoming): () => Iterable<string> {
    return () => Iterator.from(children()).map(({ number }) => pageName(this.id, number));
  }

  #find(number: number): Held | undefined {
    const held = this.#held;
    if (held === undefined || this.#byNumber !== undefined) return this.#byNumber?.get(number);
    for (let i = held.length - 1; i >= 0; i--) if (held[i]!.number === number) return held[i];
    return undefined;
  }

  #hold(held: Held): void {
    if (this.#held === undefined) this.#held = [held];
    else if (this.#held.push(held) > LISTED_MAX) {
      (this.#byNumber ??= new Map(this.#held.map((each) => [each.number, each]))).set(held.number, held);
    }
  }

  #pageOf(stub: Stub, height: number): Page {
    const load = () => {
      // The fuel is spent before any piece is read, so that an ordinary run gives up at once on what it could not
      // return.
      this.source.spend(stub.size >> 8, COPIES_OF_LONG_PAGE * stub.size);
      return Page.decode(joinPieces(stub, (name, upcoming) => this.source.read(name, upcoming)), height);
    };
    return height > 0 ? load() : Page.outline(stub.keyStart, load);
  }

  /** Whether the page is too long for one row, so that its bytes are, or will be, spread over several rows. */
  isLong(page: AnyPage): boolean {
    const mayBeStub = page.height > 0 || page.length === 1;
    if (!mayBeStub) return false;
    return page.isOutline || page.byteLength > wholePageBytesMax(this.source.pieceBytes);
  }

  /** Returns the value for a page's row. For a long page that is a stub, and the pieces go to `write`. */
  rowOf(page: AnyPage, write: PageWriter): Value {
    assert(!page.isOutline, "a page is written whole");
    const { source } = this;
    if (this.isLong(page)) return writePieces(page.encoded(), newId(source), source.pieceBytes, write);
    return page instanceof PageDraft && this.capacity.fits(page) ? page : page.bytes;
  }

  /** Adds a page, and returns its number. */
  add(page: AnyPage): number {
    this.id ||= newId(this.source);
    this.set(this.nextNumber, page);
    return this.nextNumber++;
  }

  set(number: number, page: AnyPage | undefined): void {
    const held = this.#find(number);
    if (held === undefined) {
      return this.#hold({
        number,
        name: pageName(this.id, number),
        stored: undefined,
        page,
        isChanged: true,
      });
    }
    held.page = page;
    // A page without a row needs no deletion.
    held.isChanged = page !== undefined || number < this.#firstUnsaved;
  }

  delete(number: number): void {
    this.set(number, undefined);
  }

  /** Deletes a subtree: a leaf at once, anything higher through a garbage row. */
  drop(child: Child): void {
    if (child.height === 0 && this.#knowsPiecesOf(child)) this.delete(child.number);
    else (this.#dropped ??= []).push(child);
  }

  /**
   * Finds out whether a leaf is spread over several rows, which only a leaf of a single entry can be, and remembers
   * those rows. Returns false if it has not found out, because the command has used up its reads for that.
   */
  #knowsPiecesOf({ number, count }: Child): boolean {
    if (count > 1 || this.#stubs?.has(number) || this.#find(number) !== undefined) return true;
    if (this.#probes++ >= PROBES_MAX) return false;
    const row = this.source.read(pageName(this.id, number));
    (this.#stubs ??= new Map()).set(number, row && stubIn(row));
    return true;
  }

  /** Whether the command has kept, changed or removed any page. If not, {@link save} has nothing to do. */
  get isUsed(): boolean {
    return this.#held !== undefined || this.#dropped !== undefined;
  }

  /** The number of pages that the command has kept or changed. */
  get heldCount(): number {
    return this.#held?.length ?? 0;
  }

  /** Hands the changed pages to `write` in steps, so that little is left for {@link save}, which must follow. */
  *writeInSteps(write: PageWriter): Steps<void> {
    for (const [i, held] of (this.#held ?? []).entries()) {
      this.#write(held, write);
      held.isChanged = false;
      if ((i + 1) % WRITTEN_PER_STEP === 0) yield;
    }
  }

  #write({ number, name, stored, page, isChanged }: Held, write: PageWriter): void {
    if (!isChanged) return;
    if (stored !== undefined && page instanceof PageDraft && page.isBackAt(stored)) return;
    const former = this.#stubs?.get(number);
    if (former !== undefined) { for (const piece of pieceNames(former)) write(piece, undefined, false); }
    write(name, page && this.rowOf(page, write), this.#hasNewId);
  }

  /** Hands the changed pages to `write`, and forgets all pages. Returns the subtrees that have been cut off, if any. */
  save(write: PageWriter): readonly Child[] | undefined {
    const dropped = this.#dropped;
    for (const held of this.#held ?? []) this.#write(held, write);
    this.#held =
      this.#byNumber =
      this.#dropped =
      this.#stubs =
        undefined;
    this.#firstUnsaved = this.nextNumber;
    return dropped;
  }
}
