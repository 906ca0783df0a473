/** A native transaction as a pure function: conditions on versions, and then writes or reads of strings in one database. */

import { readBinary } from "../../platform/bytes.ts";
import { TRANSACTION_BYTES_MAX } from "../../platform/limits.ts";
import type { Condition } from "./command.ts";
import { holds, nativeValue, notAString } from "./table.ts";
import { type Context, Refusal, type Rows } from "../context.ts";
import { type Database, deleteKey, notifyOverwrite, replaceKey } from "../redis/access.ts";
import { isString, RowType } from "../rows.ts";
import { PagedString } from "../tree/paged_string.ts";
import type { FailedCondition, GetReply, TxnWrite } from "../../../proto/gen/kv/v1/kv.ts";

/** A validated `TxnRequest`. It has writes or reads, never both. */
export interface Transaction {
  readonly db: number;
  readonly conditions: readonly { readonly key: Uint8Array; readonly condition: Condition }[];
  readonly writes: readonly TxnWrite[];
  readonly reads: readonly Uint8Array[];
}

/** The failed conditions of a transaction, and the values that it has read. If any has failed, nothing was written. */
export interface TransactionResult {
  readonly failed: FailedCondition[];
  readonly values: GetReply[];
}

const NOT_FOUND: GetReply = { found: false, value: new Uint8Array(0), version: 0, ttlMs: 0 };

/**
 * Runs a native transaction. It touches every key before it decides, so that one trial run asks for all keys of other
 * slots together.
 * @throws KvError `refused` if a key to read holds a collection
 */
export function runTransaction(context: Context, transaction: Transaction): TransactionResult {
  const { rows } = context;
  const { db } = transaction;
  const failed = transaction.conditions.flatMap(({ key, condition }, index) => {
    const version = rows.version(db, readBinary(key));
    return holds(condition, { version }) ? [] : [{ index, version }];
  });
  let bytes = 0;
  const values = transaction.reads.map((key) => {
    const reply = read(rows, db, readBinary(key));
    if ((bytes += reply.value.length) <= TRANSACTION_BYTES_MAX) return reply;
    throw new Refusal("too-large", `the values exceed the limit of ${TRANSACTION_BYTES_MAX} bytes`);
  });
  // Of several writes to a key, the last one counts.
  const writes = new Map(transaction.writes.map((write) => [readBinary(write.key), write]));
  const database: Database = { rows, db, notify: (...args) => context.notify(...args) };
  for (const [key, write] of writes) {
    if (failed.length === 0) apply(database, key, write);
    else rows.head(db, key);
  }
  return { failed, values };
}

function read(rows: Rows, db: number, key: string): GetReply {
  const row = rows.read(db, key);
  if (row === undefined) return NOT_FOUND;
  if (!isString(row.type)) throw notAString(row.type);
  const value = row.type === RowType.String
    ? row.value
    : nativeValue(PagedString.stored(row.value, (name, upcoming) => rows.readPage(db, key, name, upcoming)));
  const ttlMs = row.expiresAtMs === 0 ? 0 : Math.max(1, row.expiresAtMs - rows.clock(db, key).latestMs);
  return { found: true, value, version: rows.version(db, key), ttlMs };
}

function apply(database: Database, key: string, { value, ttlMs, delete: isDelete }: TxnWrite): void {
  if (isDelete) return void deleteKey(database, key);
  const expiresAtMs = ttlMs === 0 ? 0 : database.rows.clock(database.db, key).latestMs + ttlMs;
  const former = replaceKey(database, key, { type: RowType.String, value, expiresAtMs });
  notifyOverwrite(database, key, former, RowType.String);
  database.notify("$", "set", database.db, key);
}
