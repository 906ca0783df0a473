/** How a front end has a node of its own process run units as they are parsed. See `core/router/README.md`. */

import type { KvError } from "../../platform/errors.ts";
import type { Completion, RedisBatch, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * A reading of the monotonic clock that a front end shares with the node in its process. It is from this turn, and
 * later than the unit's arrival. The node renews it after running the unit, so each command costs one reading.
 */
export interface ArrivalTime {
  nowMs: number;
}

/**
 * Why a read is not answered at once, and goes to its slot's owner in a batch.
 *
 * - `no_lease`: this node has no read lease for a slot of its keys, or no replica.
 * - `uncommitted`: a record that this replica has not applied may change a key.
 * - `delegated`: another slot, or a large unit, holds a key.
 * - `expiry`: a key, or a field of a hash, is about to expire.
 * - `command`: only an owner runs such a command, or one of that length.
 * - `order`: it must stay behind an earlier command of its connection, blocked clients, or the node's other work.
 * - `storage`: a row is cold or corrupt.
 * - `other`: it is refused, takes long, or causes a notification.
 */
export const FORWARD_REASONS = [
  "no_lease",
  "uncommitted",
  "delegated",
  "expiry",
  "command",
  "order",
  "storage",
  "other",
] as const;
export type ForwardReason = typeof FORWARD_REASONS[number];

/** What has become of a read of a slot that another node owns, under the setting `reads: followers`. */
export type FollowerOutcome = "local" | ForwardReason;

/** What a direct read has found. */
export interface DirectResult<T> {
  readonly value: T;
  /**
   * Undefined if the value may be shown at once. Otherwise the caller must call this in the same turn, and wait for
   * `done`: without an error, the owners have confirmed that the value was the latest. With one, it must be dropped.
   */
  readonly confirm: ((done: (error?: KvError) => void) => void) | undefined;
}

/**
 * A write batch to which a front end can still add units, each of which the node in its process runs at once. The
 * replies come as for any other batch.
 */
export interface OpenBatch<Unit> {
  /**
   * Whether the batch takes another unit of this connection. It is false once the batch has done enough work, or is
   * closed, which its slot may do at any time. The connection of its last unit may go on for longer than others.
   */
  hasRoomFor(connection: number): boolean;
  add(unit: Unit, moment: ArrivalTime): void;
  /** Closes the batch, and logs its record. This must be called by the end of the turn; a second call does nothing. */
  close(): void;
}

/**
 * The interface by which a front end has a node in its own process run units at once, without a message. It belongs to
 * one stream between the two, and its calls have the rights and limits of that stream's requests.
 */
export abstract class DirectPath {
  /** Whether the direct path can be used now. If not, the methods must not be called. */
  abstract readonly isFree: boolean;
  /**
   * Runs a read at once, if it is short and all that it reads is committed and at hand. Otherwise it does nothing, and
   * returns the reason.
   *
   * @param mayFollow whether the unit may also read slots that the node only follows
   */
  abstract read(
    slot: number,
    unit: RedisUnit,
    moment: ArrivalTime,
    mayFollow: boolean,
  ): DirectResult<Completion> | ForwardReason;
  /**
   * Runs the unit of a WATCH at once, and returns the log positions of its keys as an encoded `KeyPositions`. Returns
   * undefined where {@link read} would do nothing, and at a follower.
   */
  abstract positions(
    slot: number,
    unit: RedisUnit,
    moment: ArrivalTime,
  ): DirectResult<Uint8Array> | undefined;
  /** Starts a write batch as the request with this ID. Returns it, or undefined if it takes no further units. */
  abstract open(id: number, batch: RedisBatch, moment: ArrivalTime): OpenBatch<RedisUnit> | undefined;
}
