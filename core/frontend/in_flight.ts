/** Counts the commands of one connection that have started and have no result yet, and limits them. */

import { ExpectedReplies } from "./expected_replies.ts";
import type { Server } from "./session.ts";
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
  readonly expected: ExpectedReplies;

  constructor(server: Server) {
    this.expected = new ExpectedReplies(server);
  }

  /** Whether another command may start, given the size of the connection's unread replies. */
  hasRoom(unreadBytes: number): boolean {
    return this.count < IN_FLIGHT_MAX && this.bytes < IN_FLIGHT_BYTES_MAX &&
      this.expected.hasRoom(this.count, unreadBytes);
  }

  started(command: Flagged, bytes: number): void {
    this.count++;
    this.bytes += bytes;
    this.expected.started(command);
  }

  finished(command: Flagged, bytes: number): void {
    assert(this.count > 0, "a command finishes once");
    this.count--;
    this.bytes -= bytes;
    this.expected.finished(command);
  }
}
