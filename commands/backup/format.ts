/**
 * The format of a backup: JSON lines in gzip, so that `zcat` shows it. A header is followed by the keys of each slot, each
 * slot by its count and checksum, and all by an end line. commands/BACKUP.md has the fields.
 */

import type { User } from "../../proto/gen/kv/v1/ring.ts";

/**
 * Readers ignore fields that they do not know, so adding one needs no new format. A line outside database 0 has `row` in
 * place of `key`. So a reader that does not know `space` refuses the file, and still reads a backup without such lines.
 */
export const FORMAT = 1;
/** The first bytes of the uncompressed text, in every format. */
export const SIGNATURE = '{"kvBackup"';

export interface Header {
  readonly clusterId: string;
  readonly slots: number;
  /** When the backup began, in milliseconds since 1970. */
  readonly atMs: number;
  /** Undefined: the backup was made by an older kv, or by a user who may not read the users. */
  readonly users: readonly User[] | undefined;
}

/** The order of the slots in the file. Consecutive ones belong to different nodes, which spreads the load. */
export function slotOrder(slots: number): readonly number[] {
  const step = Math.ceil(slots / 4);
  return Array.from({ length: slots }, (_, slot) => slot).sort((a, b) => a % step - b % step || a - b);
}
