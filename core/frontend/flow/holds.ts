/** The pending promises that keep a connection from starting further commands. */

import type { Args } from "../../keyspace/protocol/args.ts";

/** Counts the holds of one connection. Each {@link add} is followed by one {@link release}. */
export class Holds {
  count = 0;
  /** How many of the holds are changes of subscriptions, which further such changes may pass. subscribing <= count */
  subscribing = 0;
  /** When the oldest hold that keeps all commands from starting was added, by the monotonic clock. */
  sinceMs = 0;
  /** The calls of the command that holds the connection, which may not be in its lane yet. It is empty if count is 0. */
  calls: Args[] = [];

  /** Whether no command may start, not even a change of subscriptions. */
  get stopsAll(): boolean {
    return this.count > this.subscribing;
  }

  add(isSubscribing: boolean, nowMs: number): void {
    if (isSubscribing) this.subscribing++;
    if (this.count++ <= this.subscribing) this.sinceMs = nowMs;
  }

  release(isSubscribing: boolean): void {
    if (isSubscribing) this.subscribing--;
    if (--this.count === 0) this.calls = [];
  }
}
