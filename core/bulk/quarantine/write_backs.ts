/**
 * Finds the writes that transactions had committed at a holder, and had yet to write back to the slots of their keys
 * (`core/txn/README.md`). It applies them to the quarantined replicas of those slots, as their owners would have.
 */

import type { OldKey, OldWrite, QuarantineFile } from "./file.ts";
import type { Stored } from "../collections/stored.ts";
import { isBookkeeping } from "../../keyspace/stamps.ts";
import {
  decodeRowName,
  keyOfName,
  rowName,
  Space,
  spaceOfName,
  STORED_TYPE_NAMES,
} from "../../keyspace/rows.ts";
import { known } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { isDatabase } from "../../platform/spaces.ts";
import { compareMarks } from "../../txn/slot.ts";
import { committedPartsAmong, holderOfStaged } from "../../txn/staged/parts.ts";
import { type ForeignRow, Grant, type Mark, Outbox } from "../../../proto/gen/kv/v1/txn.ts";

/** The changes that one holder had yet to write back to one grantor. */
export interface WriteBack {
  readonly writes: readonly OldWrite[];
  /**
   * The keys whose changes may be missing. The grantor's replica counts those changes as received, but they were
   * refused, or are from another epoch of the holder.
   */
  readonly inDoubt: readonly OldKey[];
  readonly hasFunctions: boolean;
}

/** A change that a holder has made to a row which it had borrowed from the slot `row.slot`. */
interface Change {
  /** The holder that made the change, or undefined if the file was renamed. */
  readonly holder: number | undefined;
  readonly position: Mark | undefined;
  readonly row: ForeignRow;
  readonly wasRefused: boolean;
  /** The replica with the commit, if that is one of the row's own slot. A large unit's new pages are stored there. */
  readonly host?: QuarantineFile | undefined;
}

export function writeBacksIn(files: readonly QuarantineFile[]): WriteBack[] {
  const byAge = files.toSorted((a, b) => a.lastEpoch - b.lastEpoch || a.lastLsn - b.lastLsn);
  const newestBySlot = new Map(byAge.map((file) => [file.slot, file]));
  const all = files.flatMap((file) => [...outboxOf(file), ...stagedIn(file)]);
  all.sort((a, b) => compareMarks(a.position, b.position));
  const byPair = Map.groupBy(all, ({ holder, row }) => `${holder} ${row.slot}`);
  return Array.from(byPair.values(), (changes) => {
    const { holder, row } = changes[0]!;
    const replica = newestBySlot.get(row.slot);
    // Only the holder's grant tells which of its changes a replica has.
    const isGrantKnown = holder !== undefined && !replica?.corruptSpaces.has(Space.Grants);
    return apply(changes, isGrantKnown ? replica : undefined);
  });
}

function* outboxOf(file: QuarantineFile): Generator<Change> {
  const holder = file.refusedHolder ?? file.slot;
  const wasRefused = file.refusedHolder !== undefined;
  for (const value of file.rowsIn(Space.Outbox).values()) {
    const { position, rows } = Outbox.decode(value);
    for (const row of rows) yield { holder, position, row, wasRefused };
  }
}

function* stagedIn(file: QuarantineFile): Generator<Change> {
  const staged = file.rowsIn(Space.Staged);
  for (const [holder, keys] of Map.groupBy(staged.keys(), holderOfStaged)) {
    for (const { key, position } of committedPartsAmong(keys)) {
      const { rows } = Outbox.decode(known(staged.get(key), "a listed part"));
      for (const row of rows) {
        yield { holder, position, row, wasRefused: false, host: row.slot === file.slot ? file : undefined };
      }
    }
  }
}

/** Applies one holder's changes, given in the order of its log, to the grantor's quarantined replica. */
function apply(changes: readonly Change[], replica: QuarantineFile | undefined): WriteBack {
  const grant = replica?.rowsIn(Space.Grants).get(String(changes[0]!.holder));
  const through = grant && Grant.decode(grant).through;
  const { fresh = [], passed = [] } = Object.groupBy(
    changes,
    ({ position }) => compareMarks(position, through) > 0 ? "fresh" : "passed",
  );
  const mayBeMissing = ({ position, wasRefused }: Change) => wasRefused || position?.epoch !== through?.epoch;
  const rows = new Map(fresh.map(({ row }) => [readBinary(row.name), row]));
  const host = fresh.findLast((change) => change.host !== undefined)?.host;
  const page = (name: string) => {
    const changed = rows.get(rowName(Space.Pages, name));
    if (changed !== undefined) return changed.value;
    return replica?.rowsIn(Space.Pages).get(name) ?? host?.rowsIn(Space.Pages).get(name);
  };
  // They count as the replica's next record. Without a replica, any value that the cluster has may be newer.
  const { lastEpoch = 0, lastLsn = 0, sharedLsn = 0 } = replica ?? {};
  const place = { version: lastLsn + 1, lastEpoch, sharedLsn: Math.min(sharedLsn, lastLsn) };
  return {
    writes: [...rows.values()].filter(isKey).map((row) => ({
      ...keyOf(row),
      ...contentOf(row, page),
      ...place,
    })),
    inDoubt: passed.filter(mayBeMissing).map(({ row }) => row).filter(isKey).map(keyOf),
    hasFunctions: rows.keys().some((name) =>
      spaceOfName(name) === Space.System && !isBookkeeping(keyOfName(name))
    ),
  };
}

function isKey({ name }: ForeignRow): boolean {
  return isDatabase(decodeRowName(name).space);
}

function keyOf({ name }: ForeignRow): OldKey {
  const { space, key } = decodeRowName(name);
  return { db: space, key: bytesFromBinary(key) };
}

function contentOf(
  row: ForeignRow,
  page: Stored["page"],
): Pick<OldWrite, "value" | "collection" | "expiresMs"> {
  const { value, expiresAtMs } = row;
  const type = known(STORED_TYPE_NAMES[row.type], "the type of a row");
  const expiresMs = expiresAtMs === 0 ? undefined : Math.ceil(expiresAtMs);
  if (value === undefined || type === "string") return { value, collection: undefined, expiresMs };
  return { value: undefined, collection: { type, root: value, page }, expiresMs };
}
