/**
 * Limits what one run of a unit fetches from other nodes. A row's size is unknown until it arrives, so bytes are
 * counted on arrival.
 */

import { Refusal } from "../../keyspace/context.ts";
import { RowType, Space } from "../../keyspace/rows.ts";
import { capacityOf } from "../../keyspace/tree/capacity.ts";
import { decodeHead } from "../../keyspace/tree/collection.ts";
import { type Child, Page } from "../../keyspace/tree/page.ts";
import { pageName } from "../../keyspace/tree/names.ts";
import { stubIn } from "../../keyspace/tree/stub.ts";
import type { Cell } from "./cell.ts";
import { type ForeignRows, type HeldRow, type Need, UPCOMING_MAX } from "../delegation/foreign_rows.ts";

/** The most bytes of fetched rows that one unit may read. */
export const FETCHED_BYTES_MAX = 64 << 20;
/** The most bytes that one unit may prefetch on a guess that it will need them. */
const GUESSED_BYTES_MAX = 32 << 20;
/**
 * The most bytes of large values in flight for one unit. Further fetches are brief: they omit large values, but report
 * their sizes.
 */
const IN_FLIGHT_BYTES_MAX = 4 << 20;
/** The size that is assumed for a row until its real size is known. */
const UNKNOWN_BYTES = 1 << 20;
/**
 * The number of a collection's further pages that are fetched without large values along with a missing page. It is
 * also the number of pages in a collection's first prefetch.
 */
const FEW_PAGES = 8;

/** A row that a run needs: a key's own row, or one of its pages. */
export interface Wanted {
  readonly claim: Cell;
  readonly space: number;
  readonly key: string;
  readonly need: Need;
  readonly upcoming?: (() => Iterable<string>) | undefined;
}

/**
 * Fetches rows from other nodes for one run of a unit, within limits on their bytes. The keys that its methods are
 * given must be held, or peeked at.
 */
export class Fetches {
  /** The bytes that each request in flight is expected to bring. `#inFlightBytes` is their sum. */
  readonly #inFlight = new Map<object, number>();
  #inFlightBytes = 0;
  #arrivedBytes = 0;
  readonly #read = new Set<HeldRow>();
  #readBytes = 0;
  #guessedBytes = 0;
  /**
   * The rows whose large values have been admitted for prefetching, so that each counts only once in `#guessedBytes`.
   */
  readonly #guessed = new Set<HeldRow>();

  /** Counts a fetched row that the unit has read. Throws a `Refusal` once the unit has read too many bytes. */
  count(row: HeldRow): void {
    if (this.#read.has(row)) return;
    this.#read.add(row);
    if ((this.#readBytes += row.row?.value.length ?? 0) <= FETCHED_BYTES_MAX) return;
    throw new Refusal("too-large", `the command reads more than ${FETCHED_BYTES_MAX} bytes from other nodes`);
  }

  /**
   * Requests the wanted row from its grantor if it is missing. Returns true once it has arrived. It also returns true
   * once more than `FETCHED_BYTES_MAX` bytes have arrived, so that the unit runs again and is checked against that
   * limit.
   */
  poll(rows: ForeignRows, wanted: Wanted): boolean {
    const { claim, space, key, need, upcoming } = wanted;
    if (rows.has(space, key, need)) {
      if (this.#end(wanted)) this.#arrivedBytes += rows.inMemory(space, key)?.fetchedBytes ?? 0;
      return true;
    }
    if (this.#arrivedBytes > FETCHED_BYTES_MAX) return true;
    const head = rows.inMemory(space, key);
    if (need === "value" && this.#begin(wanted, head?.unreadBytes ?? UNKNOWN_BYTES)) {
      rows.fetch(space, key, claim.rowName, "value", upcoming);
    } else if (head === undefined) {
      rows.fetch(space, key, claim.rowName, "head", () => Iterator.from(upcoming?.() ?? []).take(FEW_PAGES));
    }
    return false;
  }

  /**
   * Prefetches the rows `keys`, on a guess that the unit will need them. Large values are fetched only up to a total of
   * `GUESSED_BYTES_MAX`. Returns whether all that it fetches has arrived.
   */
  pollGuess(rows: ForeignRows, claim: Cell, space: number, keys: readonly string[]): boolean {
    const lacking = keys.filter((key) => !rows.has(space, key, "value"));
    const unknown = lacking.filter((key) => !rows.has(space, key, "head"));
    if (unknown.length > 0) {
      rows.fetch(space, unknown[0]!, claim.rowName, "head", () => unknown);
      return false;
    }
    const large = lacking.filter((key) => this.#admits(rows.inMemory(space, key)!));
    if (large.length === 0) {
      this.#end(keys);
      return true;
    }
    const bytes = large.reduce((sum, key) => sum + rows.inMemory(space, key)!.unreadBytes!, 0);
    if (this.#begin(keys, bytes)) rows.fetch(space, large[0]!, claim.rowName, "value", () => large);
    return false;
  }

  /**
   * Counts the request as in flight, if the limit on bytes in flight allows. Returns whether the request may be sent.
   */
  #begin(request: object, bytes: number): boolean {
    if (this.#inFlight.has(request)) return true;
    if (this.#inFlightBytes >= IN_FLIGHT_BYTES_MAX) return false;
    this.#inFlight.set(request, bytes);
    this.#inFlightBytes += bytes;
    return true;
  }

  /** Stops counting the request as in flight. Returns whether it was in flight. */
  #end(request: object): boolean {
    this.#inFlightBytes -= this.#inFlight.get(request) ?? 0;
    return this.#inFlight.delete(request);
  }

  #admits(head: HeldRow): boolean {
    if (this.#guessed.has(head)) return true;
    if (this.#guessedBytes >= GUESSED_BYTES_MAX) return false;
    this.#guessedBytes += head.unreadBytes ?? 0;
    this.#guessed.add(head);
    return true;
  }

  /**
   * Returns the next pages to prefetch of a collection on another node: about three times as many as have been fetched
   * so far. They are chosen from the B+tree's root downwards, its first and last children first.
   */
  pagesToGuess(rows: ForeignRows, { space, key }: Cell): string[] {
    const row = rows.hasReplica ? undefined : rows.inMemory(space, key)?.row;
    if (row === undefined || row.type === RowType.String || this.#guessedBytes >= GUESSED_BYTES_MAX) {
      return [];
    }
    const { id, roots } = decodeHead(row.value);
    const lacking: string[] = [];
    let here = 0;
    for (let level = roots.flatMap((root) => endsFirst(root.children())); level.length > 0;) {
      level = level.flatMap(({ number, height }) => {
        const name = pageName(id, number);
        const page = rows.inMemory(Space.Pages, name);
        if (page?.row === undefined || page.unreadBytes !== undefined) {
          lacking.push(name);
          return [];
        }
        here++;
        this.#guessedBytes += page.row.value.length;
        return height === 0 || stubIn(page.row.value)
          ? []
          : endsFirst(Page.decode(page.row.value, height).children());
      });
    }
    const pages = lacking.slice(0, Math.min(FEW_PAGES + 3 * here, UPCOMING_MAX));
    this.#guessedBytes += pages.length * capacityOf(row.type, Infinity).leafBytesMax;
    return pages;
  }
}

function endsFirst(children: readonly Child[]): Child[] {
  return children.map((_, i) => children.at(i % 2 === 0 ? i / 2 : -(i + 1) / 2)!);
}
