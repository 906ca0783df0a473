/** How lists and watches show a row of a database. */

import { RowType, STORED_TYPE_NAMES } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import type { Entry } from "../storage/entries/entries.ts";
import type { ListedEntry } from "../../proto/gen/kv/v1/kv.ts";

const EMPTY = new Uint8Array(0);

/**
 * Converts a row to an entry of a list or watch. A collection shows its type instead of its value, which is an internal
 * encoding. `isRaw` shows both.
 */
export function listedEntry(
  key: string,
  { type, value, version }: Omit<Entry, "expiresAtMs">,
  ttlMs: number,
  isRaw = false,
): ListedEntry {
  if (type === RowType.String) return { key: bytesFromBinary(key), value, version, ttlMs };
  return {
    key: bytesFromBinary(key),
    value: isRaw ? value : EMPTY,
    version,
    ttlMs,
    type: STORED_TYPE_NAMES[type],
  };
}
