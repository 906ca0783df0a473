/**
 * The row by which the archive finds flushes. A unit whose FLUSHDB or FLUSHALL deletes any key counts itself there, atomically
 * with the deletes. So the last cut that has the former count is the last one before the flush.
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
  /** The latest flush at shard ports, unless a flush of all shards has followed it. It may have deleted nothing. */
  readonly byShards?: FlushByShards | undefined;
}

/** A flush that a cluster client sends to each shard in turn. A shard that comes again begins a new one. */
interface FlushByShards {
  readonly command: string;
  /** Unix time when it reached its first shard. */
  readonly beganMs: number;
  /** The shards that it has reached, empty ones included. */
  readonly shards: readonly number[];
  /** Whether it has deleted a key, and so is in the record's `count`. */
  readonly isCounted: boolean;
}

/** A FLUSHDB or FLUSHALL that has run. */
export interface Flush extends Pick<FlushRecord, "atMs" | "command"> {
  /** The shard that it has emptied, or undefined for all. */
  readonly shard: number | undefined;
  readonly hasDeleted: boolean;
}

/**
 * The flushes of different shards within this time are one flush to the archive, whose restore point must lie before
 * the first of them.
 */
const ALL_SHARDS_MS = 60_000;

const NO_FLUSH: FlushRecord = { count: 0, atMs: 0, command: "" };

/** Returns the record after a flush. One that deletes nothing is not counted, since it would hide the one before it. */
export function withFlush(record: FlushRecord | undefined, flush: Flush): FlushRecord {
  const { atMs, command, shard, hasDeleted } = flush;
  const last = record ?? NO_FLUSH;
  const counted = hasDeleted ? { count: last.count + 1, atMs, command } : last;
  if (shard === undefined) return counted;
  const { byShards: earlier } = last;
  const continues = earlier?.command === command && atMs - earlier.beganMs < ALL_SHARDS_MS &&
    !earlier.shards.includes(shard);
  const { beganMs, shards, isCounted } = continues
    ? earlier
    : { beganMs: atMs, shards: [], isCounted: false };
  const byShards = { command, beganMs, shards: [...shards, shard], isCounted: isCounted || hasDeleted };
  return { ...isCounted ? last : counted, byShards };
}

/** Whether this is the flush record's row. The key is a binary string. */
export function isFlushRecord(space: number, key: string): boolean {
  return space === Space.System && key === FLUSH_KEY;
}

/** Encodes a flush record as the value of its row. */
export function encodeFlushRecord({ count, atMs, command, byShards }: FlushRecord): Uint8Array {
  return bytesFromBinary(JSON.stringify({ count, atMs, command, byShards }));
}

/** The inverse of {@link encodeFlushRecord}. */
export function decodeFlushRecord(value: Uint8Array): FlushRecord {
  return JSON.parse(readBinary(value));
}
