/**
 * The format of a backup: JSON lines in gzip, so that `zcat` shows it. A header is followed by the keys of each slot, each
 * slot by its count and checksum, and all by an end line. commands/manual/formats.md has the fields.
 */

import type { User } from "../../../proto/gen/kv/v1/ring.ts";

/**
 * The format that kv writes. Each format only adds kinds of keys to the one before, so one reader reads them all.
 * Readers ignore fields that they do not know.
 */
export const FORMAT = 4;
/** The first bytes of the uncompressed text, in every format. */
export const SIGNATURE = '{"kvBackup"';

export interface Header {
  readonly clusterId: string;
  readonly slots: number;
  /** The moment of the backup, in milliseconds since 1970. */
  readonly atMs: number;
  /** Whether all slots were saved at the same moment. In an old backup, each may be of a moment of its own. */
  readonly isOfOneMoment: boolean;
  /** The cluster's users. Undefined in an old backup, or if it was made by a user who may not read them. */
  readonly users: readonly User[] | undefined;
}

/** The order of the slots in the file. Consecutive ones belong to different nodes, which spreads the load. */
export function slotOrder(slots: number): readonly number[] {
  const step = Math.ceil(slots / 4);
  return Array.from({ length: slots }, (_, slot) => slot).sort((a, b) => a % step - b % step || a - b);
}
