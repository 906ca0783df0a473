/** Direct reads that have run, and wait for the confirmation of their owners. See "The direct path" in README.md. */

import type { DirectResult } from "../keyspace/redis/direct_path.ts";
import { lengthOf } from "../platform/bytes.ts";
import type { Clock } from "../platform/ports.ts";
import type { LaneQueue, UnconfirmedRead } from "./lane_queue.ts";
import type { PendingUnit } from "./pending_unit.ts";
import type { Completion } from "../../proto/gen/kv/v1/redis.ts";

/** While the waiting replies of a router have this size, its reads go in batches, whose replies the node limits. */
export const REPLY_BYTES_MAX = 4 << 20;

/**
 * Holds back the replies of one router's direct reads until they are confirmed, and gives them out in the order of each
 * connection. Meanwhile such a read is a unit in flight in its lane: later writes wait for it, and it can time out.
 */
export class UnconfirmedReads {
  /** The total size of the replies in all lanes' `unconfirmed`. */
  #bytes = 0;

  constructor(private readonly clock: Clock) {}

  /**
   * Whether the lane's next read may run now, because all its unfinished units are reads that have run already. A read
   * waits only behind others of its kind, so the last unit stands for all.
   */
  admits({ units, unconfirmed }: LaneQueue): boolean {
    if (this.#bytes >= REPLY_BYTES_MAX) return false;
    return units.length === 0 || units.at(-1) === unconfirmed.at(-1)?.unit;
  }

  /** Takes the lane's last unit, which has run with this result. */
  add(
    lane: LaneQueue,
    unit: PendingUnit,
    { value: completion, confirm }: DirectResult<Completion>,
    done: UnconfirmedRead["done"],
  ): void {
    const bytes = lengthOf(completion.replies);
    const read = { unit, completion, bytes, done, isConfirmed: confirm === undefined };
    unit.send();
    lane.unconfirmed.push(read);
    this.#bytes += bytes;
    if (confirm === undefined) return this.#release(lane);
    confirm((error) => {
      if (error !== undefined) return this.#requeue(lane, error.message);
      read.isConfirmed = true;
      this.#release(lane);
    });
  }

  /** Completes the confirmed reads at the head of the lane. A reply may make the connection start further commands. */
  #release(lane: LaneQueue): void {
    while (lane.unconfirmed[0]?.isConfirmed) {
      const { unit, completion, bytes, done } = lane.unconfirmed.shift()!;
      this.#bytes -= bytes;
      if (unit.state === "over") continue;
      unit.withdraw();
      if (lane.units[0] === unit) lane.units.shift();
      lane.progressMs = lane.completedMs = this.clock.recentMs();
      done(completion);
    }
    if (lane.unconfirmed.length === 0 && lane.units.length > 0) lane.wake();
  }

  /**
   * Drops the replies of all the lane's waiting reads, and has them sent in batches. A later read must run again even
   * if it is confirmed, or it would show an older state than the one before it.
   */
  #requeue(lane: LaneQueue, reason: string): void {
    for (const { unit, bytes } of lane.unconfirmed.splice(0)) {
      this.#bytes -= bytes;
      unit.hasMetOutage = true;
      lane.requeue(unit, reason);
    }
    lane.wake();
  }
}
