/** The wait of a slot's commits for a follower that is about to join the in-sync set. */

import type { Cancel, Clock } from "../platform/ports.ts";
import type { Progress } from "./progress.ts";

/**
 * Lets commits wait for one follower outside the in-sync set, for a while. It may join only when it has all that is
 * committed, and in a slot that never rests it would always be a little behind.
 */
export class JoinerWait {
  #wait: { readonly follower: Progress; readonly forMs: number; readonly cancel: Cancel } | undefined;

  /** @param ended is called when commits wait no longer */
  constructor(private readonly clock: Clock, private readonly ended: () => void) {}

  /** The follower for which commits wait, if any. */
  get follower(): Progress | undefined {
    return this.#wait?.follower;
  }

  /** Begins to wait for the follower, unless a wait is under way. */
  begin(follower: Progress, forMs: number): void {
    this.#wait ??= { follower, forMs, cancel: this.clock.after(forMs, () => this.end()) };
  }

  /** Ends the wait, if it was to last for more than `allowedMs`. */
  end(allowedMs = 0): void {
    if (this.#wait === undefined || this.#wait.forMs <= allowedMs) return;
    const { follower, forMs, cancel } = this.#wait;
    cancel();
    this.#wait = undefined;
    follower.trailsSinceMs = this.clock.monotonicMs() + forMs;
    this.ended();
  }

  /** Returns the LSN through which records may commit, if the in-sync set has those through `lsn`. */
  limit(lsn: number): number {
    const joining = this.#wait?.follower;
    return joining?.phase === "streaming" ? Math.min(lsn, joining.ackedLsn) : lsn;
  }
}
