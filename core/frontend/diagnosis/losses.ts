/** Counts and logs what clients lose by closing their connections: commands that never run, and replies to writes. */

import { ProtocolError, type RequestParser } from "../parser.ts";
import type { ClientSession } from "../session.ts";
import type { LostCommands } from "../../router/backend.ts";

/** The least time between two warnings of one kind. */
const WARNING_MS = 10_000;
/** The most requests that are parsed only to be counted, when their connection closes. */
const COUNTED_REQUESTS_MAX = 1000;

/** A command that was not run, or the reply to a write that has run. It is also the name of the port's counter. */
type Loss = "dropped" | "undelivered";

const WARNINGS: Readonly<Record<Loss, string>> = {
  dropped: "dropping a Redis command whose connection has closed: it has not run; " +
    "if the client has timed out, give it a longer timeout",
  undelivered: "a Redis write has run, but its connection had closed: its reply is lost; " +
    "if the client has timed out, give it a longer timeout",
};

/** Reports the losses of a front end's clients, with warnings at a bounded rate. Each front end has one instance. */
export class Losses {
  /** For each kind, when it was last logged, and how many commands have been lost since then. */
  readonly #logged: Record<Loss, { atMs: number; since: number }> = {
    dropped: { atMs: -Infinity, since: 0 },
    undelivered: { atMs: -Infinity, since: 0 },
  };

  add({ stats, link, world: { clock, log } }: ClientSession, loss: Loss, lost: LostCommands): void {
    const nowMs = clock.monotonicMs();
    const logged = this.#logged[loss];
    stats[loss] += lost.count;
    logged.since += lost.count;
    if (nowMs - logged.atMs < WARNING_MS) return;
    log("warn", WARNINGS[loss], {
      command: lost.name,
      durationMs: Math.round(nowMs - lost.sinceMs),
      client: link.remote,
      sinceLastWarning: logged.since,
    });
    this.#logged[loss] = { atMs: nowMs, since: 0 };
  }
}

/**
 * Takes the complete requests that are left in the parser of a closed connection. Returns their number, up to a limit,
 * and the first word of the first.
 */
export function takeUnparsed(
  parser: RequestParser,
  isAuthenticated: boolean,
): { count: number; first: string | undefined } {
  let count = 0;
  let first: string | undefined;
  try {
    for (; count < COUNTED_REQUESTS_MAX; count++) {
      const request = parser.next(isAuthenticated);
      if (request === undefined) break;
      first ??= request.args?.[0];
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
  }
  return { count, first };
}
