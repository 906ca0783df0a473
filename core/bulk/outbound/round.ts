/** The rows that have changed between two cuts. */

import { Layer, type Spilling, TOMBSTONE } from "./layers.ts";
import type { Feature, Needs } from "./target.ts";
import { firstDeadlineOf } from "../backup/saved_keys.ts";
import { keyName } from "../key_list.ts";
import { CATALOG_KEY } from "../../keyspace/redis/scripting/libraries.ts";
import { decodeRow, encodeRowHead, ROW_HEAD_BYTES } from "../backup/spool.ts";
import type { SavedRow, SnapshotSink } from "../../client/api.ts";
import { isModuleTypeName, type RowName, rowName, Space } from "../../keyspace/rows.ts";
import { encodeUint } from "../../keyspace/tree/page.ts";
import { readBinary } from "../../platform/bytes.ts";
import { isDatabase } from "../../platform/spaces.ts";

/**
 * The byte offsets in the encoded change of a key. It has the key's slot (2 bytes), how often that slot had been sent
 * in full (2), whether the key has expired (1), and then its row, if any.
 */
const LISTING_AT = 2;
const EXPIRED_AT = 4;
const ROW_AT = 5;

/** The change that is being encoded or decoded, up to its row's value. */
const head = new Uint8Array(ROW_AT + ROW_HEAD_BYTES);
const headView = new DataView(head.buffer);

export interface KeyChange {
  readonly name: RowName;
  readonly slot: number;
  /** The key's new row, or undefined if the key is deleted. */
  readonly row: SavedRow | undefined;
  readonly hasExpired: boolean;
}

export function pageIn(slot: number, name: string): string {
  return encodeUint(slot, 2) + name;
}

export class Round implements SnapshotSink, Needs {
  readonly databases = new Set<number>();
  readonly features = new Map<Feature, string>();
  readonly keys: Layer;
  /** The changed pages, under the names that {@link pageIn} gives. */
  readonly pages: Layer;
  /**
   * For each slot, how often its owner has sent all its rows anew since the last cut. For such a slot all keys are
   * known, but not all deletions.
   */
  readonly listings = new Map<number, number>();
  /** The number of changes to keys of the copied databases, other than by expiry. */
  writes = 0;
  #aheadMs: readonly number[] = [];

  constructor(spilling: Spilling, private readonly isWanted: (db: number) => boolean) {
    this.keys = new Layer(spilling);
    this.pages = new Layer(spilling);
  }

  get isEmpty(): boolean {
    return this.keys.size + this.pages.size + this.listings.size === 0;
  }

  clear(slot: number): void {
    this.listings.set(slot, this.#listingOf(slot) + 1);
  }

  put(slot: number, row: SavedRow): void {
    this.#noteNeeds(row);
    this.#set(slot, row.space, row.key, row, false);
  }

  delete(slot: number, space: number, key: Uint8Array, hasExpired = false): void {
    this.#set(slot, space, key, undefined, hasExpired);
  }

  setClocks(aheadMs: readonly number[]): void {
    this.#aheadMs = aheadMs;
  }

  /**
   * Yields the keys that have changed since the previous cut, sorted by name. If a slot's owner has sent all its rows
   * anew, an earlier changed key that was not among them counts as deleted.
   */
  *changes(): Generator<KeyChange> {
    for (const [name, content] of this.keys.entries()) {
      for (let i = 0; i < ROW_AT; i++) head[i] = content[i]!;
      const slot = headView.getUint16(0);
      const exists = content.length > ROW_AT && headView.getUint16(LISTING_AT) === this.#listingOf(slot);
      const row = exists ? decodeRow(name, content.subarray(ROW_AT), this.#aheadMs[slot]) : undefined;
      yield { name, slot, row, hasExpired: content[EXPIRED_AT] === 1 };
    }
  }

  #noteNeeds(row: SavedRow): void {
    const { space, key, type } = row;
    if (space === Space.System && readBinary(key) === CATALOG_KEY && readBinary(row.value) !== "[]") {
      this.features.set("functions", "the function libraries");
    }
    if (!isDatabase(space) || !this.isWanted(space)) return;
    this.databases.add(space);
    if (type === undefined) return;
    const feature = isModuleTypeName(type)
      ? type
      : firstDeadlineOf(row) === undefined
      ? undefined
      : "field TTLs";
    if (feature !== undefined && !this.features.has(feature)) this.features.set(feature, keyName(key, space));
  }

  #set(slot: number, space: number, key: Uint8Array, row: SavedRow | undefined, hasExpired: boolean): void {
    if (space === Space.Pages) return this.pages.set(pageIn(slot, readBinary(key)), row?.value ?? TOMBSTONE);
    if (isDatabase(space) && !this.isWanted(space)) return;
    if (isDatabase(space) && !hasExpired) this.writes++;
    headView.setUint16(0, slot);
    headView.setUint16(LISTING_AT, this.#listingOf(slot));
    head[EXPIRED_AT] = Number(hasExpired);
    const name = rowName(space, readBinary(key));
    if (row === undefined) return this.keys.set(name, head.subarray(0, ROW_AT));
    head.set(encodeRowHead(row), ROW_AT);
    this.keys.set(name, head, row.value);
  }

  #listingOf(slot: number): number {
    return this.listings.get(slot) ?? 0;
  }
}
