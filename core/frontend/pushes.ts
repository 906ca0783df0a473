/** The messages that a connection gets without having asked: those of channels, invalidations, and MONITOR's lines. */

import { BusySessions } from "./diagnosis/busy_sessions.ts";
import { ClientEviction } from "./flow/client_eviction.ts";
import { SMALL_BYTES } from "./limits.ts";
import { Output } from "./output.ts";
import { CommandRunner } from "./runner.ts";
import { type Behind, ClientSession } from "./session.ts";
import { UnreadLimit } from "./flow/unread_limit.ts";

/** Places the push messages of one connection among its replies, and counts them against the limits on unread output. */
export class Pushes {
  readonly #busySessions: BusySessions;
  readonly #clientEviction: ClientEviction;

  constructor(
    private readonly session: ClientSession,
    private readonly output: Output,
    private readonly unreadLimit: UnreadLimit,
    private readonly runner: Pick<CommandRunner, "mayBlock">,
  ) {
    this.#busySessions = session.shared(BusySessions);
    this.#clientEviction = session.shared(ClientEviction);
  }

  send(bytes: Uint8Array, behind: Behind): void {
    const { session, output } = this;
    if (bytes.length > SMALL_BYTES) session.world.memoryGuard?.tidy();
    if (!session.isSubscribed) this.#busySessions.add(session);
    // A message must not overtake the reply to its SUBSCRIBE, nor an invalidation that to its read.
    if (behind === "completed") output.pushBehindCompleted(bytes);
    else if (this.runner.mayBlock || session.endWait !== undefined) output.pushBeforeLast(bytes);
    else output.fill(output.reserve(), bytes);
    this.unreadLimit.pushed(bytes.length);
    this.#clientEviction.grown(session);
  }
}
