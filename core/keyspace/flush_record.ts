/**
 * The row by which the archive finds flushes. A unit whose FLUSHDB or FLUSHALL deletes any key rewrites it, atomically with
 * the deletes. So the last cut that has its former value is the last one before the flush.
 */

import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { Space } from "./rows.ts";

/** The key of the flush record's row in `Space.System`. Backups, exports and restores leave that row out. */
export const FLUSH_KEY = "flush";

/** The record of the cluster's latest flush. It is stored as JSON. */
export interface FlushRecord {
  /** The flushes that this cluster has recorded, this one included. A step of more than 1 tells of flushes in between. */
  readonly count: number;
  /** Unix time when the flush ran, by the clock of its node. */
  readonly atMs: number;
  /** The command that flushed, such as `FLUSHALL` or `FLUSHDB 3`. */
  readonly command: string;
  /** The shard with which the flush began, if it was sent to a shard port. */
  readonly shard?: number | undefined;
}

/** Whether this is the flush record's row. The key is a binary string. */
export function isFlushRecord(space: number, key: string): boolean {
  return space === Space.System && key === FLUSH_KEY;
}

/** Encodes a flush record as the value of its row. */
export function encodeFlushRecord({ count, atMs, command, shard }: FlushRecord): Uint8Array {
  return bytesFromBinary(JSON.stringify({ count, atMs, command, shard }));
}

/** The inverse of {@link encodeFlushRecord}. */
export function decodeFlushRecord(value: Uint8Array): FlushRecord {
  return JSON.parse(readBinary(value));
}
