/** Reads what the indexes need from the committed rows of this node's replicas. */

import { JsonDocument } from "../../keyspace/json/document.ts";
import { fieldsOf, indexedFieldsOf } from "../../keyspace/redis/search/documents.ts";
import { type Row, RowType, Space } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { Collection } from "../../keyspace/tree/collection.ts";
import { summaryOf } from "../../keyspace/tree/deadlines.ts";
import { Members } from "../../keyspace/tree/member_map.ts";
import { readBinary } from "../../platform/bytes.ts";
import { type Definition, type Document, READING_LIMITS } from "../../keyspace/search/engine.ts";
import type { Engine } from "../../storage/engine.ts";
import { isLargeHolder } from "../../txn/delegation/holder_numbers.ts";
import type { Name } from "../../txn/delegation/names.ts";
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
  #held: readonly Name[] | undefined;

  constructor(readonly engine: Engine, readonly slot: number, readonly meter: Meter) {}

  /** The row of a key in database 0, if it has this type. */
  row(key: string, type: RowType): Row | undefined {
    return this.has(key, type) ? this.#read(0, key) : undefined;
  }

  /** Whether database 0 has this key with this type. */
  has(key: string, type: RowType): boolean {
    return this.engine.rowInfo(this.slot, 0, key)?.type === type;
  }

  /**
   * The content of a hash or a JSON value. The key must not change between the steps.
   *
   * @param onlyFor if it is given, fields of a hash that this index does not cover may be left out
   */
  document({ type, value }: Row, onlyFor?: Definition): Steps<Document> {
    const { spend, spent } = this.meter;
    const read = (page: string) => this.#read(Space.Pages, page)?.value;
    const collection = new Collection({ read, spend, random: unused }, value);
    if (type === RowType.Hash) {
      const hash = new Members(collection);
      return onlyFor === undefined ? fieldsOf(hash) : indexedFieldsOf(hash, onlyFor);
    }
    const context = { spend, spent, retryAfter: unused, limits: READING_LIMITS };
    const json = new JsonDocument(context, collection, Infinity);
    return json.textOf(json.root);
  }

  #read(space: number, key: string): Row | undefined {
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
  get heldByLargeUnits(): readonly Name[] {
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

/** When the key, or the first of its fields, expires by the slot's clock. Infinity: never. */
export function dueTimeOf(row: Row): number {
  return Math.min(row.expiresAtMs || Infinity, summaryOf(row)?.firstMs ?? Infinity);
}
