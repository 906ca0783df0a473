/** Has a node of this process run reads at once. See "The direct path" and "Reads at followers" in README.md. */

import { type Flagged, mayWrite } from "../keyspace/redis/command.ts";
import type { ArrivalTime, DirectResult, ForwardReason } from "../keyspace/redis/direct_path.ts";
import { commandNamed } from "../keyspace/redis/table.ts";
import { firstKeyOf } from "../keyspace/redis/unit.ts";
import { KEY_MISS } from "../keyspace/lookups.ts";
import type { Clock } from "../platform/ports.ts";
import type { Holds } from "./blocking/holds.ts";
import type { LaneQueue } from "./lane_queue.ts";
import type { PendingUnit, UnsentRead } from "./pending_unit.ts";
import type { KeyspaceEvents } from "./pubsub/keyspace_events.ts";
import type { UnconfirmedReads } from "./unconfirmed_reads.ts";
import type { Upstreams } from "./upstreams.ts";
import type { Completion, RedisUnit } from "../../proto/gen/kv/v1/redis.ts";

/** The most words in a read that takes the direct path. A longer one would gain nothing by it. */
export const DIRECT_WORDS_MAX = 256;
/** How long a read waits for a node that is too busy for its second try, before it is forwarded. */
const NEXT_TURN_MS = 1;

interface DirectReadOptions {
  readonly clock: Clock;
  readonly keyspaceEvents: KeyspaceEvents;
  readonly readsAtFollowers: boolean;
}

/** The direct reads of one router, at owners and followers. It tells each lane what has become of those at followers. */
export class DirectReads {
  constructor(
    private readonly upstreams: Upstreams,
    private readonly holds: Holds,
    private readonly unconfirmed: UnconfirmedReads,
    private readonly options: DirectReadOptions,
  ) {}

  /** Runs the lane's next unit at once. Otherwise it does nothing, and returns why the unit must be queued. */
  read(lane: LaneQueue, content: RedisUnit, moment: ArrivalTime): DirectResult<Completion> | ForwardReason {
    return this.unconfirmed.admits(lane) ? this.#run(lane, content, moment) : "order";
  }

  /** Notes why a unit is queued, for its second try and for the statistics. */
  queued(unit: PendingUnit, reason: ForwardReason, done: UnsentRead["done"]): void {
    if (this.options.readsAtFollowers && !unit.writes) unit.unsent = { reason, done };
  }

  /**
   * Answers the reads at the head of the lane that were queued only because of the units before them. Without this, one
   * forwarded command would make a busy connection forward all later ones. It stops at the first unit that stays, so
   * no read overtakes another command.
   */
  tryAgain(lane: LaneQueue): void {
    if (!this.options.readsAtFollowers) return;
    for (const unit of lane.units) {
      if (unit.state === "over") continue;
      const { unsent } = unit;
      if (unsent?.reason !== "order") return;
      const moment = { nowMs: this.options.clock.monotonicMs() };
      const result = this.#run(lane, unit.content, moment);
      if (typeof result === "string" || result.confirm !== undefined) {
        unsent.reason = typeof result === "string" ? result : "no_lease";
        // The node has worked enough for this turn. Forwarding would cost it almost as much as the read, and the owner more.
        if (result === "order") unit.notBeforeMs ||= moment.nowMs + NEXT_TURN_MS;
        return;
      }
      lane.progressMs = lane.completedMs = moment.nowMs;
      unit.withdraw();
      unsent.done(result.value);
    }
  }

  /** Notes that a unit enters a batch. A read counts as forwarded then, unless its owner is in this process. */
  sent(lane: LaneQueue, unit: PendingUnit): void {
    const { unsent, content } = unit;
    if (unsent === undefined) return;
    unit.unsent = undefined;
    const slot = this.#slotOf(content);
    if (slot !== undefined && this.upstreams.ownerOf(slot)?.isLocal !== true) {
      lane.listener?.triedFollower?.(unsent.reason, commandsIn(content));
    }
  }

  #run(lane: LaneQueue, content: RedisUnit, moment: ArrivalTime): DirectResult<Completion> | ForwardReason {
    const { upstreams, holds } = this;
    if (content.watched.length > 0 || content.replay) return "command";
    let mayFollow = this.options.readsAtFollowers;
    let words = 0;
    for (const args of content.calls) {
      const command = commandNamed(args[0]);
      words += args.length;
      if (command === undefined || mayWrite(command) || words > DIRECT_WORDS_MAX) return "command";
      // A script may need a relay, and after SELECT the keys are those of another database.
      if (command.isScripted || command.selectsDatabase) return "command";
      if (command.isOnWholeDatabase && upstreams.slotCount > 1) return "command";
      mayFollow &&= suitsFollower(command);
    }
    if (holds.concerns(content)) return "order";
    const slot = this.#slotOf(content);
    if (slot === undefined) return "no_lease";
    const owner = upstreams.ownerOf(slot);
    if (!mayFollow) return owner?.direct?.read(slot, content, moment, false) ?? "command";
    const node = upstreams.localReplicaOf(slot);
    if (node === undefined) return "no_lease";
    const result = node.direct?.read(slot, content, moment, true) ?? "order";
    if (typeof result === "string") return result;
    // SUBSCRIBE waits only for the owners, so a follower may not know yet that somebody wants to hear of a miss.
    if (result.value.misses !== undefined && this.options.keyspaceEvents.letters.includes(KEY_MISS)) {
      return "other";
    }
    if (node !== owner) lane.listener?.triedFollower?.("local", commandsIn(content));
    return result;
  }

  #slotOf(content: RedisUnit): number | undefined {
    return this.upstreams.slotCount === 1 ? 0 : this.upstreams.slotOf(firstKeyOf(content));
  }
}

/** Whether a read's reply depends only on the rows of keys that it names, so that any replica gives the same. */
function suitsFollower({ keys, findKeys, needsOwner }: Flagged): boolean {
  return needsOwner !== true && (keys !== undefined || findKeys !== undefined);
}

/** The number of commands that a unit counts as. A MULTI is one. */
function commandsIn({ isBundle, calls }: RedisUnit): number {
  return isBundle ? calls.length : 1;
}
