/** Loads the documents of a page, which an earlier round of its search has found. */

import { Space } from "../../keyspace/rows.ts";
import type { Document } from "../../keyspace/search/engine.ts";
import { isWhole } from "../../txn/slot.ts";
import { SnapshotLost } from "./row_snapshot.ts";
import type { SlotIndex } from "./slot_index.ts";

/**
 * Opens the key's document as it was at this LSN of its slot. Returns undefined if it may have changed since. Reading it
 * throws {@link SnapshotLost} if it changes later.
 */
export function documentAt(index: SlotIndex, key: string, lsn: number): Document | undefined {
  const { rows, type } = index;
  if (!isUnchanged(index, key, lsn) || !rows.has(key, type)) return undefined;
  return rows.document(rows.read(0, key)!, (page) => {
    if (!isUnchanged(index, key, lsn)) throw new SnapshotLost();
    return rows.read(Space.Pages, page)?.value;
  });
}

function isUnchanged(index: SlotIndex, key: string, lsn: number): boolean {
  const { engine, slot } = index.rows;
  if (!isWhole(engine, slot, 0) || engine.slot(slot).committedLsn < lsn || index.isLocked) return false;
  return (engine.rowInfo(slot, 0, key)?.version ?? Infinity) <= lsn;
}
