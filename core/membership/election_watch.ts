/**
 * Finds a ZooKeeper whose election hangs on dead connections. Between two elections they are idle, and have no
 * keepalive. A firewall may forget them meanwhile, and ZooKeeper then waits until TCP gives up.
 */

import type { Survey } from "./greetings.ts";
import { generationMates, newestVoters } from "./voters.ts";
import type { Clock } from "../platform/ports.ts";

/**
 * How long a server may be without a leader before it first reconnects. The wait doubles each time, because on a busy
 * machine an election may only be slow.
 */
const FIRST_WAIT_MS = 1000;
/** The first wait of a server with the long limits. Beside a slow voter, an election takes seconds. */
const PATIENT_FIRST_WAIT_MS = 10_000;
const WAIT_MS_MAX = 30_000;

/**
 * Decides when a ZooKeeper server without a leader should replace its election connections. It watches one run of the
 * server. A run that has never served has only new connections.
 */
export class ElectionWatch {
  #hasServed = false;
  /** When the next reconnect is due, and the current wait, while the server has lost its majority. */
  #stall: { dueMs: number; waitMs: number } | undefined;

  constructor(private readonly clock: Clock) {}

  /**
   * Returns the IDs of the voters to which this machine's ZooKeeper should connect anew, because its election is stuck.
   * Call it after each round of greetings among the machines.
   */
  toReconnect(survey: Survey): number[] {
    const { own } = survey;
    this.#hasServed ||= own.serves;
    if (own.serves || !this.#hasServed) {
      this.#stall = undefined;
      return [];
    }
    const nowMs = this.clock.monotonicMs();
    const waitMs = own.isPatient ? PATIENT_FIRST_WAIT_MS : FIRST_WAIT_MS;
    const stall = this.#stall ??= { dueMs: nowMs + waitMs, waitMs };
    const mates = generationMates(survey).filter((mate) => mate !== own);
    // Only one end of a connection needs to reconnect: the one with the higher ID, unless the other serves, and so does
    // nothing.
    const ids = newestVoters(survey).voters
      .filter(({ id, address }) =>
        mates.some((mate) => mate.address === address && (mate.serves || id < own.voterId))
      )
      .map(({ id }) => id);
    if (ids.length === 0 || nowMs < stall.dueMs) return [];
    stall.waitMs = Math.min(2 * stall.waitMs, WAIT_MS_MAX);
    stall.dueMs = nowMs + stall.waitMs;
    return ids;
  }
}
