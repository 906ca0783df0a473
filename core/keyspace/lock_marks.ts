/** Names the rows of `Space.Locks`, which tell eviction to spare a lock. */

import { sha1Hex } from "../platform/sha1.ts";
import { rowName } from "./rows.ts";

/**
 * The key of the row that marks this key as a lock. The name of a lock is UTF-8, so none in database 0 looks like the mark
 * of another database.
 */
export function lockMarkOf(db: number, key: string): string {
  return db === 0 ? key : `\xff${sha1Hex(rowName(db, key))}`;
}
