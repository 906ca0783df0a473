/** Loads the documents of a page, which an earlier round of its search has found. */

import { typeIndexedBy } from "../../keyspace/redis/search/documents.ts";
import type { Document } from "../../keyspace/search/engine.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { isWhole } from "../../txn/slot.ts";
import type { SlotIndex } from "./slot_index.ts";

/** Reads the key's document as it was at this LSN of its slot. Returns undefined if it may have changed since. */
export function* documentAt(index: SlotIndex, key: string, lsn: number): Steps<Document | undefined> {
  const row = isUnchanged(index, key, lsn) ? index.rows.row(key, typeIndexedBy(index.definition)) : undefined;
  if (row === undefined) return undefined;
  const steps = index.rows.document(row);
  do {
    const step = steps.next();
    if (step.done) return step.value;
    yield;
  } while (isUnchanged(index, key, lsn));
  return undefined;
}

function isUnchanged(index: SlotIndex, key: string, lsn: number): boolean {
  const { engine, slot } = index.rows;
  if (!isWhole(engine, slot, 0) || engine.slot(slot).committedLsn < lsn || index.isLocked) return false;
  return (engine.rowInfo(slot, 0, key)?.version ?? Infinity) <= lsn;
}
