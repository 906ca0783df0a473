/**
 * Holds back the replies to MULTI and to queued commands while the EXEC that has arrived with them runs. Redis sends all of
 * them in one packet, and Redisson relies on that.
 */

import { NO_BYTES, type Output, type PendingReply } from "./output.ts";
import type { Queued } from "./session.ts";
import { bytesFromBinary } from "../platform/bytes.ts";

/** The reply to a command that joins a transaction. */
export const QUEUED = bytesFromBinary("+QUEUED\r\n");

/**
 * Holds back the replies to MULTI and its queued commands, so that they go out in one packet with the reply to EXEC, as
 * in Redis.
 */
export class HeldReplies {
  /**
   * An unfilled place in the connection's output, in front of the held replies. Nothing behind it is written until
   * {@link release} fills it with no bytes.
   */
  readonly #gate: PendingReply;
  /** The commands whose `+QUEUED` is held, and at the same index the place of that reply. */
  readonly #commands: Queued[] = [];
  readonly #replies: PendingReply[] = [];

  /**
   * Begins to hold replies. It is only for a request that starts now: the release resumes the connection, so a request
   * that waits would be tried again for ever.
   */
  constructor(private readonly output: Output) {
    this.#gate = output.reserve();
  }

  add(command: Queued, pending: PendingReply): void {
    this.#commands.push(command);
    this.#replies.push(pending);
  }

  /** Gives the matching commands this reply instead of `+QUEUED`, and returns them. */
  replace(matches: (command: Queued) => boolean, reply: Uint8Array): Queued[] {
    const replaced: Queued[] = [];
    for (const [index, command] of this.#commands.entries()) {
      if (!matches(command)) continue;
      this.output.replace(this.#replies[index]!, reply);
      replaced.push(command);
    }
    return replaced;
  }

  /** Lets the held replies be written. It is called once. */
  release(): void {
    this.output.fill(this.#gate, NO_BYTES);
  }
}
