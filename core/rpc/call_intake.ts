/**
 * Keeps excess gRPC calls unparsed, and lets connections take turns. Most of a call's cost lies in HTTP/2 and grpc-js,
 * so it is too late to queue or refuse it in its handler. That work runs in later callbacks, where the run queue cannot
 * time it, so it is counted instead.
 */

import { type Hang, HangWatch, LONG_HANG_MS } from "../platform/hang_watch.ts";
import type { Overload } from "../platform/overload.ts";
import { afterPolling } from "../platform/polling.ts";
import type { Clock } from "../platform/ports.ts";
import { RunQueue } from "../platform/run_queue.ts";
import { WaitingCalls } from "./waiting_calls.ts";

/** The calls that all connections together may start before the event loop has polled its sockets. */
export const TURN_CALLS = 64;
/** A client that cancels a call which has waited this long is taken to have timed out. */
const GIVEN_UP_MS = 50;
/** The server sheds calls for this long after it has last had to. */
const SHEDDING_MS = 5000;
/** While it sheds, a call may wait for this share of its timeout. That leaves time for the client's automatic retry. */
const TIMEOUT_SHARE = 1 / 8;

/** The HTTP/2 session of a connection. */
export interface IntakeSession {
  /** The timeout of its latest call, or Infinity. */
  readonly timeoutMs: number;
  parse(bytes: Buffer): void;
  /** Refuses all calls that it has not parsed yet, at almost no cost for each. */
  refuseFurtherCalls(): void;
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
  #callsLeft = TURN_CALLS;
  /** Whether `#serve` is scheduled. It always is while a connection waits. */
  #isScheduled = false;
  #shedsUntilMs = -Infinity;
  readonly #overload: Overload;
  #connections = 0;
  /** Defined while there are connections. */
  #hangWatch: HangWatch<never> | undefined = undefined;

  constructor(private readonly clock: Clock) {
    this.#overload = RunQueue.of(clock).overload;
  }

  /** Adds a connection, and returns the receiver of its socket's events. */
  open(session: IntakeSession): { data(chunk: Buffer): void; closed(): void } {
    const inlet = new Inlet(session, this.#overload.newClient());
    this.#connections++;
    this.#hangWatch ??= new HangWatch<never>(this.clock, {
      woke: (hang) => this.#waiting.forEach((each) => this.#endWait(each, hang)),
      judge() {},
    });
    return { data: (chunk) => this.#received(inlet, chunk), closed: () => this.#closed(inlet) };
  }

  #received(inlet: Inlet, chunk: Buffer): void {
    const nowMs = this.clock.monotonicMs();
    const hang = this.#hangWatch?.recentHang(nowMs);
    if (inlet.calls.isEmpty) inlet.sinceMs = nowMs;
    inlet.calls.add(chunk, nowMs);
    this.#callsLeft -= inlet.calls.release(this.#waiting.size === 0 ? this.#callsLeft : 0);
    this.#schedule();
    if (inlet.calls.isEmpty) this.#waiting.delete(inlet);
    else if (hang === undefined) this.#waiting.add(inlet);
    else this.#endWait(inlet, hang);
  }

  #closed(inlet: Inlet): void {
    this.#waiting.delete(inlet);
    if (--this.#connections > 0) return;
    this.#hangWatch?.stop();
    this.#hangWatch = undefined;
  }

  /** Parses or refuses input from the time of a hang at once. Later, the hang gate would take its calls for new ones. */
  #endWait(inlet: Inlet, { certainMs, wokeMs }: Hang): void {
    this.#waiting.delete(inlet);
    if (certainMs >= LONG_HANG_MS || wokeMs < this.#shedsUntilMs) inlet.refuse();
    else inlet.calls.release(Infinity);
  }

  /** Has the allowance of calls renewed once half is used, so that a light load never waits. */
  #schedule(): void {
    if (this.#isScheduled || this.#callsLeft > TURN_CALLS / 2) return;
    this.#isScheduled = true;
    afterPolling(this.clock, () => this.#serve());
  }

  #serve(): void {
    this.#hangWatch?.readClocks();
    const nowMs = this.clock.monotonicMs();
    const quantum = Math.max(1, Math.floor(TURN_CALLS / this.#waiting.size));
    this.#isScheduled = false;
    this.#callsLeft = TURN_CALLS;
    for (const inlet of this.#waiting) {
      if (this.#callsLeft <= 0) break;
      this.#waiting.delete(inlet);
      this.#takeTurn(inlet, Math.min(quantum, this.#callsLeft), nowMs);
      if (!inlet.calls.isEmpty) this.#waiting.add(inlet);
    }
    this.#schedule();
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
