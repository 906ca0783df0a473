/** The keys of a snapshot, out of its rows. */

import type { SlotRows } from "./spool.ts";
import { isWhole, type Stored } from "../collections/stored.ts";
import { type KeyList, keyName } from "../key_list.ts";
import type { SavedRow } from "../../client/api.ts";

/** For a row with a type. */
export function storedOf({ type, value }: SavedRow, { page }: SlotRows): Stored {
  return { type: type as Stored["type"], root: value, page };
}

/** False if it has been added to `damaged`: one damaged collection must not cost all other keys. */
export function checkWhole(row: SavedRow, rows: SlotRows, damaged: KeyList): boolean {
  if (row.type === undefined || isWhole(storedOf(row, rows))) return true;
  damaged.add(keyName(row.key, row.space), `the ${row.type} is damaged`);
  return false;
}
