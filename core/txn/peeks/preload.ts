/** An owner's side of a preload: it reads the rows of many keys in one turn. */

import { keyOfName, RowType, spaceOfName } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { timesOf } from "../delegation/grantor_clock.ts";
import { slotOfHashed } from "../../ring/keys.ts";
import { packedKey } from "../../storage/packed_key.ts";
import { committedRow, isFileFree, type NodeParts } from "../slot.ts";
import type { PeekedKey, PreloadedRow } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * A preload's reply includes the values of large strings until it has this size, and ends at `REPLY_BYTES_MAX`. The
 * reader fetches the rest.
 */
export const LARGE_BYTES_MAX = 256 << 10;
export const REPLY_BYTES_MAX = 1 << 20;

/** Reads the rows of these keys for the reply to a preload. It leaves out the keys that cannot be read now. */
export function preloadedRows(parts: NodeParts, keys: readonly PeekedKey[]): PreloadedRow[] {
  const rows: PreloadedRow[] = [];
  parts.engine.victims.tick();
  for (let index = 0, bytes = 0; index < keys.length && bytes < REPLY_BYTES_MAX; index++) {
    try {
      const row = rowOf(parts, keys[index]!, index, LARGE_BYTES_MAX - bytes);
      if (row !== undefined) rows.push(row);
      bytes += row?.value?.length ?? 0;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }
  return rows;
}

function rowOf(
  parts: NodeParts,
  asked: PeekedKey,
  index: number,
  roomBytes: number,
): PreloadedRow | undefined {
  const { config, engine, ownership } = parts;
  const name = readBinary(asked.name);
  const space = spaceOfName(name);
  const key = keyOfName(name);
  const packed = packedKey(key);
  const slot = slotOfHashed(config, key, packed.hash);
  const owner = ownership.owners.get(slot);
  if (!owner?.canServe || !isFileFree(engine, key, "read")) return undefined;
  // A fetch waits for the disk without blocking.
  if (engine.cold.find(slot, space, key) >= 0) return undefined;
  const brief = committedRow(engine, slot, space, key, true);
  // A command that only inspects its key needs no value.
  const fits = asked.isUse && (brief.unreadBytes ?? Infinity) <= roomBytes;
  const { row, changedLsn, unreadBytes } = fits ? committedRow(engine, slot, space, key, false) : brief;
  const type = row?.type ?? RowType.String;
  const expiresAtMs = row?.expiresAtMs ?? 0;
  if (asked.isUse) engine.victims.touch(slot, space, packed);
  return {
    index,
    epoch: owner.epoch,
    lsn: owner.committedLsn,
    isCurrent: !owner.mustConfirm && parts.isHome(owner, name) && owner.ttlMs(expiresAtMs) > 0,
    value: row?.value,
    type,
    expiresAtMs,
    changedLsn,
    unreadBytes,
    clock: expiresAtMs > 0 || type !== RowType.String
      ? { epoch: 0, sentMs: 0, ...timesOf(parts, slot) }
      : undefined,
  };
}
