/** Counts the commands of one connection that have started and have no result yet, and limits them. */

import { ExpectedReplies } from "./expected_replies.ts";
import type { Server } from "./session.ts";
import type { Window } from "./window.ts";
import type { Flagged } from "../keyspace/redis/command.ts";
import { assert } from "../platform/assert.ts";

/** A connection starts no command while it has this many in flight, or this many bytes of them. */
const IN_FLIGHT_MAX = 1000;
const IN_FLIGHT_BYTES_MAX = 1 << 20;

/** One connection's commands in flight. Each command that is passed to `started` is passed to `finished` once. */
export class InFlight {
  count = 0;
  /** The total size of the commands' requests. */
  bytes = 0;
  /** Whether only one command may be in flight, whose reply will show whether the client is still there. */
  isProbing = false;
  readonly expected: ExpectedReplies;
  readonly #window: Window;
  /** The number of commands that the front end's window counts for this connection. */
  #reported = 0;

  constructor(server: Server) {
    this.expected = new ExpectedReplies(server);
    this.#window = server.window;
  }

  /** Whether another command may start, given the size of the connection's unread replies. */
  hasRoom(unreadBytes: number): boolean {
    const countMax = this.isProbing ? 1 : IN_FLIGHT_MAX;
    return this.count < countMax && this.bytes < IN_FLIGHT_BYTES_MAX &&
      this.#window.hasRoom(this.count, this.#reported) && this.expected.hasRoom(this.count, unreadBytes);
  }

  /**
   * Updates the front end's window. It is called before and after the connection starts commands, so a command that
   * completes at once never counts. Nor does a blocking one, which is no work while it waits.
   */
  report(mayBlock: boolean): void {
    const count = mayBlock ? this.count - 1 : this.count;
    if (count === this.#reported) return;
    assert(count >= 0, "a command finishes once");
    this.#window.report(this.#reported, count);
    this.#reported = count;
  }

  close(): void {
    this.#window.report(this.#reported, 0);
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
