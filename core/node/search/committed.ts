/** Reads what the indexes need from the committed rows of this node's replicas. */

import { JsonDocument } from "../../keyspace/json/document.ts";
import { hashDocument } from "../../keyspace/redis/search/documents.ts";
import { type Effect, type Row, RowType, Space } from "../../keyspace/rows.ts";
import { Collection, decodeHead, lacksId } from "../../keyspace/tree/collection.ts";
import { Members } from "../../keyspace/tree/member_map.ts";
import { ID_BYTES } from "../../keyspace/tree/names.ts";
import { readBinary } from "../../platform/bytes.ts";
import { type Document, READING_LIMITS } from "../../keyspace/search/engine.ts";
import type { Engine } from "../../storage/engine.ts";
import type { Entry } from "../../storage/entries/entries.ts";
import { isLargeHolder } from "../../txn/delegation/holder_numbers.ts";
import type { GrantScope } from "../../txn/delegation/names.ts";
import { type CopyBudget, RowSnapshot } from "./row_snapshot.ts";
import { Grant } from "../../../proto/gen/kv/v1/txn.ts";

/** The fuel of reading a row while the page cache is warm, and while it is cold. */
const ROW_FUEL = 5;
const COLD_ROW_FUEL = 200;

/** Counts work in fuel, without a limit. */
export class Meter {
  #fuel = 0;
  readonly spend = (fuel: number): void => void (this.#fuel += fuel);
  readonly spent = (): number => this.#fuel;
}

function unused(): never {
  throw new Error("reading a document needs neither random numbers nor a library");
}

/** Reads the committed rows of one replica. Its methods throw KvError if the replica, or a row, cannot be read. */
export class CommittedRows {
  /** The cached value of {@link heldByLargeUnits}, or undefined until it is needed. */
  #held: readonly GrantScope[] | undefined;
  /** The open snapshots, which must see each record before it is applied. */
  readonly snapshots = new Set<RowSnapshot>();

  constructor(
    readonly engine: Engine,
    readonly slot: number,
    readonly meter: Meter,
    readonly copyBudget: CopyBudget,
  ) {}

  /** Takes a snapshot of the documents whose keys `wants` accepts. The caller must dispose of it. */
  snapshot(wants: (key: string) => boolean): RowSnapshot {
    return new RowSnapshot(this, wants);
  }

  /** Ends all snapshots, because rows are about to change unseen. */
  invalidateSnapshots(): void {
    for (const snapshot of this.snapshots) snapshot.invalidate();
  }

  /** Whether database 0 has this key with this type. */
  has(key: string, type: RowType): boolean {
    return this.engine.rowInfo(this.slot, 0, key)?.type === type;
  }

  /** Opens the hash or JSON value in a key's row. `read` returns its pages. */
  document({ type, value }: Row, read: (page: string) => Uint8Array | undefined): Document {
    const { spend, spent } = this.meter;
    const collection = new Collection({ read, spend, random: unused, pieceBytes: Infinity }, value);
    if (type === RowType.Hash) return hashDocument(new Members(collection));
    return new JsonDocument(
      { spend, spent, retryAfter: unused, limits: READING_LIMITS },
      collection,
      Infinity,
    );
  }

  /**
   * Whether an effect that is about to be applied changes only the TTL of a document with pages. It says no for a small
   * document, which is cheaper to read again later.
   *
   * @param effects all effects of the same record
   */
  changesOnlyTtl({ key, row }: Effect, effects: readonly Effect[]): boolean {
    if (row === undefined || lacksId(row.value)) return false;
    try {
      const info = this.engine.rowInfo(this.slot, 0, key);
      if (info?.type !== row.type || info.expiresAtMs === row.expiresAtMs) return false;
      // The pages of a large unit come in other records.
      if (this.heldByLargeUnits.length > 0 || changedCollectionsOf(effects).has(decodeHead(row.value).id)) {
        return false;
      }
      return readBinary(this.read(0, key)!.value) === readBinary(row.value);
    } catch {
      // The record must be applied all the same. Indexing the key finds the fault again.
      return false;
    }
  }

  read(space: number, key: string): Entry | undefined {
    const row = this.engine.readRow(this.slot, space, key);
    this.meter.spend(
      (this.engine.cold.mayExist ? COLD_ROW_FUEL : ROW_FUEL) + ((row?.value.length ?? 0) >> 9),
    );
    return row;
  }

  /**
   * The keys and groups of keys in this slot that are granted to large units, which run in worker threads. Such a unit
   * commits in several records, so these keys may be half written.
   */
  get heldByLargeUnits(): readonly GrantScope[] {
    const { engine, slot } = this;
    return this.#held ??= engine.slot(slot).keysIn(Space.Grants)
      .filter((holder) => isLargeHolder(Number(holder), engine.options.settings.msn))
      .flatMap((holder) => Grant.decode(engine.readRow(slot, Space.Grants, holder)!.value).names)
      .map((name) => readBinary(name));
  }

  /** Clears the cache of which keys are granted to large units, because those grants are about to change. */
  forgetGrants(): void {
    this.#held = undefined;
  }
}

const changedCollections = new WeakMap<readonly Effect[], ReadonlySet<string>>();

/** The IDs of the collections whose pages a record changes. */
function changedCollectionsOf(effects: readonly Effect[]): ReadonlySet<string> {
  const ids = changedCollections.get(effects) ??
    new Set(effects.filter(({ space }) => space === Space.Pages).map(({ key }) => key.slice(0, ID_BYTES)));
  changedCollections.set(effects, ids);
  return ids;
}
