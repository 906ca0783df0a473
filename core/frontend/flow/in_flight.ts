/** Counts the commands of one connection that have started and have no result yet, and limits them. */

import { ExpectedReplies } from "./expected_replies.ts";
import type { Server } from "../session.ts";
import { StuckWatch } from "./stuck_watch.ts";
import type { Window } from "./window.ts";
import type { Flagged } from "../../keyspace/redis/command.ts";
import { assert } from "../../platform/assert.ts";
import type { Stall } from "../../router/backend.ts";

/** A connection starts no command while it has this many in flight, or this many bytes of them. */
export const IN_FLIGHT_MAX = 1000;
export const IN_FLIGHT_BYTES_MAX = 1 << 20;

/** One connection's commands in flight. Each command that is passed to `started` is passed to `finished` once. */
export class InFlight {
  count = 0;
  /** The total size of the commands' requests. */
  bytes = 0;
  readonly expected: ExpectedReplies;
  readonly #window: Window;
  /** The number of commands that the front end's window knows of. */
  #reported = 0;
  /** How many of those it keeps aside as stuck. They are taken to be the oldest. stuck <= reported */
  #stuck = 0;
  #stuckWatch: StuckWatch | undefined = undefined;
  #isProbing = false;
  /** The most commands in flight. It is stored, because it is needed for each command. */
  #countMax = IN_FLIGHT_MAX;

  constructor(server: Server) {
    this.expected = new ExpectedReplies(server);
    this.#window = server.window;
  }

  /** Whether another command may start, given the size of the connection's unread replies. */
  hasRoom(unreadBytes: number): boolean {
    // No limit applies to the first command, and most connections have no second one.
    if (this.count === 0) return true;
    return this.count < this.#countMax && this.bytes < IN_FLIGHT_BYTES_MAX &&
      this.#window.hasRoom(this.count, this.#reported) && this.expected.hasRoom(this.count, unreadBytes);
  }

  /** Sets whether only one command may be in flight, whose reply will show whether the client is still there. */
  setProbing(isProbing: boolean): void {
    this.#isProbing = isProbing;
    this.#limitCount();
  }

  /** Takes the commands out of the window if they wait for a slot that is down. They are no work meanwhile. */
  stalled(stall: Stall, nowMs: number): void {
    const isStuck = (this.#stuckWatch ??= new StuckWatch(this.#window)).check(stall, nowMs);
    const count = this.#reported - this.#stuck;
    if (isStuck && count > 0 && this.#window.setAside(count)) this.#stuck += count;
    this.#limitCount();
  }

  /** Connections with stuck commands start no further ones once those of all connections would fill a window. */
  #limitCount(): void {
    const isHeldBack = this.#stuck > 0 && this.#window.stuck >= this.#window.size;
    this.#countMax = this.#isProbing || isHeldBack ? 1 : IN_FLIGHT_MAX;
  }

  /**
   * Updates the front end's window. It is called before and after the connection starts commands, so a command that
   * completes at once never counts. Nor does a blocking one, which is no work while it waits.
   */
  report(mayBlock: boolean): void {
    const count = mayBlock ? this.count - 1 : this.count;
    if (count === this.#reported) return;
    assert(count >= 0, "a command finishes once");
    if (this.#stuck === 0) this.#window.report(this.#reported, count);
    else this.#reportBesideStuck(count);
    this.#reported = count;
  }

  #reportBesideStuck(count: number): void {
    const before = this.#reported - this.#stuck;
    const ended = Math.min(this.#stuck, Math.max(0, this.#reported - count));
    this.#stuck -= ended;
    this.#window.release(ended);
    this.#window.report(before, count - this.#stuck);
    this.#limitCount();
  }

  close(): void {
    this.#reportBesideStuck(0);
    this.#reported = 0;
    this.expected.close();
  }

  started(command: Flagged, bytes: number): void {
    this.count++;
    this.bytes += bytes;
    this.expected.started(command);
  }

  finished(command: Flagged, bytes: number): void {
    this.count--;
    this.bytes -= bytes;
    this.expected.finished(command);
  }
}
