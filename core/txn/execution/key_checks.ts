/** The rights and limits that every run checks, large or not. Each check throws a `Refusal`. */

import { channelRefusal, databaseRefusal, permissionsOf } from "../../acl/rights.ts";
import { type Context, Refusal } from "../../keyspace/context.ts";
import type { Value } from "../../keyspace/drafts.ts";
import { FLUSH_KEY } from "../../keyspace/flush_record.ts";
import { CATALOG_WRITERS, INDEXES_KEY } from "../../keyspace/redis/search/row.ts";
import { isKeySpace, type Row, RowType, Space } from "../../keyspace/rows.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { CHANNEL_NAME_BYTES_MAX, KEY_BYTES_MAX } from "../../platform/limits.ts";
import type { Caller } from "../../platform/ports.ts";
import { isHighDatabase } from "../../platform/spaces.ts";
import { databasesOf, lacksDatabaseText } from "../../ring/databases.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import { SCAN_END, scanPositionOf } from "../../storage/entries/key_index.ts";

interface Rights {
  readonly caller: Caller;
  readonly isReadOnly: boolean;
}

const NO_BOUND = new Uint8Array(0);

/** Whether the key is short enough to exist. */
export function isValid(key: string): boolean {
  return key.length <= KEY_BYTES_MAX;
}

/** Whether the caller may read the key. It serves commands that leave forbidden keys out, instead of refusing. */
export function mayRead(caller: Caller, key: string): boolean {
  return caller.isAdmin || caller.refusal("read", bytesFromBinary(key)) === undefined;
}

/** Why the user may not use all keys; undefined if it may. */
export function refusalOfAll(caller: Caller, kind: "read" | "write"): string | undefined {
  return caller.refusalOfAll(NO_BOUND, NO_BOUND, kind)?.message;
}

/** Returns the cursor position at which a scan of its slot finds the key. */
export function positionOf(key: string): number {
  return scanPositionOf(fnv1a32Binary(key));
}

/** Whether the key's scan position lies between the cursors `from` and `next`. A `next` of 0 means the end. */
export function isScanned(key: string, from: number, next: number): boolean {
  const position = positionOf(key);
  return position >= from && position < (next || SCAN_END);
}

/** Throws a `Refusal` unless the caller may read or write the key. Every access to a key is checked. */
export function checkRight(
  { caller, isReadOnly }: Rights,
  space: number,
  key: string,
  writes: boolean,
): void {
  if (!isKeySpace(space)) throw new Refusal("invalid", `there is no database ${space}`);
  if (writes && isReadOnly) throw new Refusal("invalid", "the command writes, but was sent as a read");
  if (caller.isAdmin || (space === Space.System && !writes)) return;
  if (space === Space.System) {
    if (mayWriteSystem(caller, key)) return;
    throw new Refusal("forbidden", "only an admin may change what all users share");
  }
  const refusal = caller.refusal(writes ? "write" : "read", bytesFromBinary(key));
  if (refusal !== undefined) throw new Refusal("forbidden", refusal.message);
}

/**
 * Throws a `Refusal` unless the caller may send a unit for this database. Its commands may reach others, as MOVE does
 * in Redis without the right to SELECT.
 */
export function checkSelected(caller: Caller, db: number): void {
  const refusal = databaseRefusal(caller, db);
  if (refusal !== undefined) throw new Refusal("forbidden", refusal.message);
}

function mayWriteSystem(caller: Caller, key: string): boolean {
  if (key === FLUSH_KEY) return refusalOfAll(caller, "write") === undefined;
  const permissions = permissionsOf(caller)!;
  // Those commands check the user's right to the keys of the index.
  return key === INDEXES_KEY ? permissions.mayRunAny(CATALOG_WRITERS) : permissions.mayChangeFunctions;
}

/** Throws a `Refusal` if a row that a command writes exceeds a limit. */
export function checkLimits(
  limits: Context["limits"],
  space: number,
  key: string,
  { type, value }: Row<Value>,
): void {
  const { keyBytesMax, valueBytesMax } = limits;
  if (isHighDatabase(space) && space >= databasesOf(limits)) {
    throw new Refusal("invalid", lacksDatabaseText(databasesOf(limits), space));
  }
  if (key.length > keyBytesMax) {
    throw new Refusal("too-large", `the key has ${key.length} bytes, over the limit of ${keyBytesMax}`);
  }
  if (type === RowType.String && space !== Space.System && value.byteLength > valueBytesMax) {
    throw new Refusal(
      "too-large",
      `the value has ${value.byteLength} bytes, over the limit of ${valueBytesMax}`,
    );
  }
}

/** Throws a `Refusal` unless the command may publish a message on this channel. */
export function checkChannel({ caller, isReadOnly }: Rights, channel: string): void {
  if (isReadOnly) throw new Refusal("invalid", "the command publishes, but was sent as a read");
  if (channel.length > CHANNEL_NAME_BYTES_MAX) {
    throw new Refusal(
      "too-large",
      `the channel has ${channel.length} bytes, over the limit of ${CHANNEL_NAME_BYTES_MAX}`,
    );
  }
  const refusal = channelRefusal(caller, "publish", channel);
  if (refusal !== undefined) throw new Refusal("forbidden", refusal.message);
}
