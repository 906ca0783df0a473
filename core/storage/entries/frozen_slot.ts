/** Reads a slot as it was at one moment, while writes continue. Data files are append-only, so old records stay in place. */

import { KvError } from "../../platform/errors.ts";
import { DATA_HEAD_BYTES, dataChecksum, dataRecordBytes } from "./data_record.ts";
import { aside, type Entries } from "./entries.ts";
import type { SlotState } from "./slot_state.ts";

/** The numbers kept for each entry: version, checksum, file, offset, key length, value length. */
const WIDTH = 6;

/** A committed entry. Key and value are views of memory of their own. */
export interface FrozenEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly version: number;
}

/**
 * Notes where the strings of space 0 are now, in 52 bytes each, and reads them on demand. Iterating throws KvError
 * `unavailable` if an entry was both replaced and compacted away meanwhile, and `damaged` if it is corrupt.
 */
export function frozenEntries(entries: Entries, slot: SlotState): Iterable<FrozenEntry> {
  slot.checkUsable();
  const { places } = entries;
  const rows = slot.index.rows().filter((row) => slot.collections === 0 || places.tag(row) === 0);
  const noted = new Float64Array(WIDTH * rows.length);
  for (let i = 0, at = 0; i < rows.length; i++) {
    const row = rows[i]!;
    noted[at++] = places.version(row);
    noted[at++] = places.checksum(row);
    noted[at++] = places.file(row);
    noted[at++] = places.offset(row);
    noted[at++] = places.keyBytes(row);
    noted[at++] = places.valueBytes(row);
  }
  return rows.values().map((row, i) => read(entries, slot, row, noted.subarray(WIDTH * i, WIDTH * (i + 1))));
}

function read(entries: Entries, slot: SlotState, row: number, noted: Float64Array): FrozenEntry {
  const { places, files } = entries;
  const [version = 0, checksum, file = 0, offset = 0, keyBytes = 0, valueBytes = 0] = noted;
  const isCurrent = places.isOf(row, slot.slot) && places.version(row) === version &&
    places.checksum(row) === checksum;
  const record = isCurrent
    ? entries.recordAt(slot, row, aside)
    : files.isInUse(file)
    ? files.byId(file).readUncached(offset, dataRecordBytes(keyBytes, valueBytes))
    : undefined;
  if (record === undefined || !isCurrent && dataChecksum(record) !== checksum) {
    const message = `slot ${slot.slot} has changed too much while it was read; read it again`;
    throw new KvError("unavailable", message, { slot: slot.slot });
  }
  const valueAt = DATA_HEAD_BYTES + keyBytes;
  return { key: record.subarray(DATA_HEAD_BYTES, valueAt), value: record.subarray(valueAt), version };
}
