/**
 * Keeps excess gRPC calls unparsed, and lets connections take turns. Most of a call's cost lies in HTTP/2 and grpc-js,
 * so it is too late to queue or refuse it in its handler. That work runs in later callbacks, where the run queue cannot
 * time it, so it is counted instead.
 */

import { type Hang, HangWatch, LONG_HANG_MS } from "../overload/hang_watch.ts";
import type { Overload } from "../overload/overload.ts";
import { afterPolling } from "../platform/polling.ts";
import type { Clock } from "../platform/ports.ts";
import { RunQueue } from "../overload/run_queue.ts";
import { WaitingCalls } from "./waiting_calls.ts";

/** The most calls that all connections together may start before the event loop has polled its sockets. */
export const TURN_CALLS = 64;
/** Where such a turn takes longer than this, fewer calls start in the next, so that heartbeats keep up. */
const TURN_MS = 100;
const TURN_CALLS_MIN = 8;
/** A client that cancels a call which has waited this long is taken to have timed out. */
const GIVEN_UP_MS = 50;
/** The server sheds calls for this long after it has last had to. */
const SHEDDING_MS = 5000;
/** While it sheds, a call may wait for this share of its timeout. That leaves time for the client's automatic retry. */
const TIMEOUT_SHARE = 1 / 4;

/** The HTTP/2 session of a connection. */
export interface IntakeSession {
  /** The timeout of its latest call, or Infinity. */
  readonly timeoutMs: number;
  /** Parses input, in which the calls of these streams begin. */
  parse(bytes: Buffer, streamIds: readonly number[]): void;
  /** Refuses all calls that it has not parsed yet, at almost no cost for each. */
  refuseFurtherCalls(): void;
  /** Closes the connection at once. */
  destroy(): void;
}

/** One connection. */
class Inlet {
  readonly calls: WaitingCalls;
  /** Since when calls have been waiting without a break. */
  sinceMs = 0;

  /** Creates an empty inlet. `client` is its number among the clients of the process. */
  constructor(readonly session: IntakeSession, readonly client: number) {
    this.calls = new WaitingCalls(session.parse);
  }

  /** Refuses the waiting calls, and all later ones. The session still needs their frames, for flow control. */
  refuse(): void {
    this.session.refuseFurtherCalls();
    this.calls.stopHolding();
  }
}

/**
 * The queue of a server's gRPC connections. Calls only wait in it until a client times out there. Then the server
 * *sheds* those that have waited long, since in strict order each would start just as its client gives up.
 */
export class CallIntake {
  /** The connections that have calls waiting, in the order of their turns. */
  readonly #waiting = new Set<Inlet>();
  /** The connections whose calls are held after a hang, each with the start of the hold. None is in `#waiting`. */
  readonly #suspects = new Map<Inlet, number>();
  /** The number of calls that may start in a turn. */
  #allowance = TURN_CALLS;
  #callsLeft = TURN_CALLS;
  /** Whether `#serve` is scheduled. It always is while a connection waits. */
  #isScheduled = false;
  #shedsUntilMs = -Infinity;
  readonly #overload: Overload;
  #connections = 0;
  /** Defined while there are connections. */
  #hangWatch: HangWatch<Inlet> | undefined = undefined;

  constructor(private readonly clock: Clock) {
    this.#overload = RunQueue.of(clock).overload;
  }

  /** Adds a connection, and returns the receiver of its socket's events. */
  open(session: IntakeSession): { data(chunk: Buffer): void; closed(): void } {
    const inlet = new Inlet(session, this.#overload.newClient());
    this.#connections++;
    this.#hangWatch ??= new HangWatch<Inlet>(this.clock, {
      woke: (hang) => this.#waiting.union(this.#suspects).forEach((each) => this.#suspect(each, hang)),
      judge: (inlets) => inlets.forEach((each) => this.#clear(each)),
    });
    return { data: (chunk) => this.#received(inlet, chunk), closed: () => this.#closed(inlet) };
  }

  #received(inlet: Inlet, chunk: Buffer): void {
    const nowMs = this.clock.monotonicMs();
    const hang = this.#hangWatch?.recentHang(nowMs);
    if (inlet.calls.isEmpty) inlet.sinceMs = nowMs;
    inlet.calls.add(chunk, nowMs);
    if (inlet.calls.hasTrailers) {
      this.#suspects.delete(inlet);
      this.#waiting.delete(inlet);
      return inlet.session.destroy();
    }
    const isSuspect = this.#suspects.has(inlet);
    const hasTurn = this.#waiting.size === 0 && !isSuspect;
    this.#callsLeft -= inlet.calls.release(hasTurn ? this.#callsLeft : 0);
    if (inlet.calls.isEmpty) this.#waiting.delete(inlet);
    else if (hang !== undefined) this.#suspect(inlet, hang);
    else if (!isSuspect) this.#waiting.add(inlet);
    this.#schedule(nowMs);
  }

  #closed(inlet: Inlet): void {
    this.#suspects.delete(inlet);
    this.#waiting.delete(inlet);
    if (--this.#connections > 0) return;
    this.#hangWatch?.stop();
    this.#hangWatch = undefined;
  }

  /**
   * Treats waiting calls from the time of a hang as the hang gate would, which will take them for new ones. After a
   * long hang they are refused, and otherwise held until their cancellations have been read. To parse them all while
   * the gate is closed would cause the next hang.
   */
  #suspect(inlet: Inlet, { certainMs, wokeMs }: Hang): void {
    this.#waiting.delete(inlet);
    const heldSinceMs = this.#suspects.get(inlet) ?? wokeMs;
    // Each further hang prolongs the hold, so a series of short ones counts as a long one.
    if (Math.max(certainMs, wokeMs - heldSinceMs) >= LONG_HANG_MS) return inlet.refuse();
    this.#suspects.set(inlet, heldSinceMs);
    this.#hangWatch?.suspect(inlet);
  }

  /** Lets a connection take turns again, now that its input from the time of a hang has been read. */
  #clear(inlet: Inlet): void {
    if (!this.#suspects.delete(inlet) || inlet.calls.isEmpty) return;
    this.#waiting.add(inlet);
    this.#schedule(this.clock.monotonicMs());
  }

  /** Has the allowance of calls renewed once half is used, so that a light load never waits. */
  #schedule(nowMs: number): void {
    const isDue = this.#waiting.size > 0 || this.#callsLeft <= this.#allowance / 2;
    if (this.#isScheduled || !isDue) return;
    this.#isScheduled = true;
    afterPolling(this.clock, () => this.#serve(nowMs));
  }

  #serve(scheduledMs: number): void {
    this.#hangWatch?.readClocks();
    const nowMs = this.clock.monotonicMs();
    const fitting = Math.floor(this.#allowance * Math.min(2, TURN_MS / (nowMs - scheduledMs)));
    this.#allowance = Math.max(TURN_CALLS_MIN, Math.min(fitting, TURN_CALLS));
    const quantum = Math.max(1, Math.floor(this.#allowance / this.#waiting.size));
    this.#isScheduled = false;
    this.#callsLeft = this.#allowance;
    for (const inlet of this.#waiting) {
      if (this.#callsLeft <= 0) break;
      this.#waiting.delete(inlet);
      this.#takeTurn(inlet, Math.min(quantum, this.#callsLeft), nowMs);
      if (!inlet.calls.isEmpty) this.#waiting.add(inlet);
    }
    this.#schedule(nowMs);
  }

  #takeTurn(inlet: Inlet, calls: number, nowMs: number): void {
    const waitedMs = inlet.calls.waitedMs(nowMs);
    const patienceMs = inlet.session.timeoutMs * (nowMs < this.#shedsUntilMs ? TIMEOUT_SHARE : 1);
    if (waitedMs >= GIVEN_UP_MS && (inlet.calls.hasCancelledCall || waitedMs >= patienceMs)) {
      this.#shedsUntilMs = nowMs + SHEDDING_MS;
      this.#overload.served(inlet.client, -Infinity, nowMs);
      inlet.refuse();
    } else {
      this.#overload.served(inlet.client, inlet.sinceMs, nowMs);
      this.#callsLeft -= inlet.calls.release(calls);
    }
  }
}
