/** How commands read, replace and delete whole keys of the session's database, whatever their type. */

import type { Value } from "../drafts.ts";
import { mapPaced } from "../pace.ts";
import { asSteps, type Steps } from "../steps.ts";
import { type Row, RowType, TYPE_NAMES } from "../rows.ts";
import type { Session } from "./command.ts";
import { wrongType } from "../protocol/errors.ts";
import { discard } from "../tree/timers.ts";
import { hasDeadlines, summaryOf } from "../tree/deadlines.ts";

/** The approximate fuel for reading one key with a short value, and for reading and writing one. */
export const KEY_FUEL = { read: 4, written: 7 } as const;

/** The members of a {@link Session} that are needed to replace or delete a key. A native transaction has them too. */
export type Database = Pick<Session, "rows" | "notify" | "db">;

/** The key's row, or undefined if it does not exist. Throws WRONGTYPE for another type. */
export function readTyped(session: Session, key: string, type: RowType): Row<Value> | undefined {
  return ofType(session.rows.readDraft(session.db, key), type);
}

/** Maps a command's keys with a function that reads each. Many keys take steps. */
export function mapKeys<R>(
  session: Session,
  keys: readonly string[],
  read: (key: string, index: number) => R,
): Steps<R[]> {
  return asSteps(mapPaced(session, keys, KEY_FUEL.read * keys.length, read));
}

/**
 * Reads the rows of keys of any type. A command calls this before it fails on one key, so that one trial run finds all
 * misses.
 */
export function readAll(session: Session, keys: readonly string[]): Steps<(Row | undefined)[]> {
  return mapKeys(session, keys, (key) => session.rows.read(session.db, key));
}

/**
 * Reads the rows of keys of any type, for a command that opens them as collections. Values that this run has changed
 * may come as drafts, which saves encoding them.
 */
export function readAllDrafts(session: Session, keys: readonly string[]): Steps<(Row<Value> | undefined)[]> {
  return mapKeys(session, keys, (key) => session.rows.readDraft(session.db, key));
}

/** Returns the row if it is absent or has this type, and throws WRONGTYPE otherwise. */
export function ofType<V>(row: Row<V> | undefined, type: RowType): Row<V> | undefined {
  if (row !== undefined && row.type !== type) throw wrongType();
  return row;
}

/**
 * Stores a row in place of whatever the key holds, and returns the type that the key had. The old value's pages are
 * scheduled for deletion, so this must not be used to update a collection. The only notification that it sends is
 * `new`.
 */
export function replaceKey(
  session: Database,
  key: string,
  row: Row<Value>,
  db: number = session.db,
): RowType | undefined {
  const former = discardPages(session, key, db);
  session.rows.write(db, key, row);
  if (hasDeadlines(row)) session.rows.writeTimer(db, key, summaryOf(row)!.firstMs);
  if (former === undefined) session.notify("n", "new", db, key);
  return former;
}

/**
 * Sends the notifications `overwritten` and `type_changed` after a command has replaced a whole value, as SET does. It
 * sends nothing for a new key.
 */
export function notifyOverwrite(
  session: Database,
  key: string,
  former: RowType | undefined,
  type: RowType,
  db: number = session.db,
): void {
  if (former === undefined) return;
  session.notify("o", "overwritten", db, key);
  if (TYPE_NAMES[former] !== TYPE_NAMES[type]) session.notify("c", "type_changed", db, key);
}

/** Deletes a key with its pages, and sends the notification `del`. Returns whether it existed. */
export function deleteKey(session: Database, key: string, db: number = session.db): boolean {
  if (discardPages(session, key, db) === undefined) return false;
  session.rows.write(db, key, undefined);
  session.notify("g", "del", db, key);
  return true;
}

/**
 * Schedules the pages of the key's collection for background deletion. The caller replaces or deletes the key's row.
 * Returns the key's type, if it exists.
 */
export function discardPages({ rows }: Database, key: string, db: number): RowType | undefined {
  const head = rows.head(db, key);
  const collection = head && head.type !== RowType.String ? rows.readDraft(db, key) : undefined;
  if (collection !== undefined) discard(rows, db, key, collection);
  return head?.type;
}
