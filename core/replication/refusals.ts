/** The errors with which an owner refuses operations while its slot is not served. */

import type { Config } from "../platform/config.ts";
import { type ErrorReason, KvError } from "../platform/errors.ts";
import type { InSyncSet } from "./in_sync_set.ts";
import type { Progress } from "./progress.ts";

/** Words the refusals of one owner. Each says what the slot waits for, and what an operator can do. */
export class Refusals {
  /**
   * The last refusal. It is reused, because thousands of operations may be refused at once, and an Error costs more
   * than a write.
   */
  #last: KvError | undefined;

  constructor(
    private readonly slot: number,
    private readonly inSync: InSyncSet,
    private readonly minInSyncSetting: Config["minInSync"],
  ) {}

  /** Refuses for a cause that the caller has put into words. */
  notNow(why: string, reason?: ErrorReason): KvError {
    const message = `slot ${this.slot} is not served now: ${why}`;
    if (this.#last?.message !== message) {
      this.#last = new KvError("unavailable", message, { slot: this.slot, ...reason && { reason } });
    }
    return this.#last;
  }

  /** Refuses because an in-sync follower has fallen silent. */
  outOfTouch(): KvError {
    const { effective, inTouchUntilMs } = this.inSync;
    const missing = effective.find((follower) => follower.inTouchUntilMs === inTouchUntilMs);
    return this.notNow(`it waits for a lease from ${nameOf(missing)}; see kv status`);
  }

  /** Refuses because a follower that the slot cannot do without lags. */
  stalled(follower: Progress, minInSync: number): KvError {
    return this.notNow(
      `${nameOf(follower)} does not keep up, and minInSync requires ${minInSync} replicas; see kv status`,
    );
  }

  /** Refuses because the in-sync set is smaller than `minInSync`. */
  tooFewReplicas(minInSync: number): KvError {
    const { ringMembers } = this.inSync;
    return this.notNow(
      `${ringMembers} of its replicas are in sync, and minInSync requires ${minInSync}; ${this.#wayToMoreReplicas()}`,
      "too-few-replicas",
    );
  }

  #wayToMoreReplicas(): string {
    const next = this.inSync.followers.find(({ inRing, phase }) =>
      !inRing && (phase === "snapshot" || phase === "streaming")
    );
    if (next !== undefined) return `wait until ${nameOf(next)} has caught up, which kv status shows`;
    const otherwise = this.minInSyncSetting === "auto"
      ? "remove a dead one with kv admin drain"
      : "see kv status";
    return `start another node, or ${otherwise}`;
  }
}

/** Names a follower in a message. It uses the address, by which operators know a node. */
function nameOf(follower: Progress | undefined): string {
  return follower?.address === undefined ? "a follower" : `its follower ${follower.address}`;
}
