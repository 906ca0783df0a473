/** How a front end has a node of its own process run units as they are parsed. See `core/router/README.md`. */

import type { Completion, RedisBatch, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * A reading of the monotonic clock from this turn, taken after the unit arrived. The node renews it when it has run the
 * unit, so that each command costs one reading.
 */
export interface Moment {
  nowMs: number;
}

/** A write batch whose units run as they come. Its reply is that of any batch. */
export interface OpenBatch<Unit> {
  /** False once it has been closed, which its slot may do at any time, or has done enough work. */
  readonly hasRoom: boolean;
  add(unit: Unit, moment: Moment): void;
  /** Logs it. This must be called by the end of the turn; a second call does nothing. */
  close(): void;
}

/** The node's end of a stream. Its calls have the rights and limits of that stream's requests. */
export abstract class DirectPath {
  /** Whether the methods may be called. */
  abstract readonly isFree: boolean;
  /** Undefined, and nothing was done, unless the unit is short and all that it reads is committed and at hand. */
  abstract read(slot: number, unit: RedisUnit, moment: Moment): Completion | undefined;
  /** Like {@link read}, for the unit of a WATCH. Its result is an encoded `KeyPositions`. */
  abstract positions(slot: number, unit: RedisUnit, moment: Moment): Uint8Array | undefined;
  /** Starts the request with this ID. Undefined: it takes no further units. */
  abstract open(id: number, batch: RedisBatch, moment: Moment): OpenBatch<RedisUnit> | undefined;
}
