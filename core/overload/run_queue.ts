/** Shares the event loop's time among the clients of all ports, and keeps them from holding it for long. */

import { Listeners } from "../platform/listeners.ts";
import { Overload } from "./overload.ts";
import { afterPolling } from "../platform/polling.ts";
import type { Cancel, Clock } from "../platform/ports.ts";

/** Clients start requests for at most this long before the event loop gets to its timers and sockets. */
export const BUSY_MS_MAX = 40;
/** The delay of the timer that shows that the event loop still turns. */
const PROBE_MS = 10;
/** That timer is set only after this many requests, so that a light load causes hardly any wake-ups. */
export const UNTIMED_REQUESTS = 256;
/** A new connection, with its login, costs about as much as this many requests. */
export const CONNECTION_REQUESTS = 32;
/** The least time that a waiting client gets in one go. With less, its requests would share too few system calls. */
const QUANTUM_MS_MIN = 0.5;

/** A client's connection or stream. */
export interface Runnable {
  /** Called at the end of the wait, while the client is still in the queue. */
  beforeTurn?(): void;
  /** Starts requests for as long as {@link RunQueue.mayStart} allows. */
  takeTurn(): void;
}

const queues = new WeakMap<Clock, RunQueue>();

/**
 * A round-robin queue of the clients that have requests to start. It is empty, and requests start as they arrive,
 * until they keep the event loop busy for too long. It waits only for CPU time, so it advances in an outage too.
 */
export class RunQueue {
  readonly overload = new Overload();
  /**
   * Is told the time whenever the process deals with a client that has to wait. Merely accepting and reading
   * hundreds of clients can keep a slow machine from its timers for a second.
   */
  readonly busy = new Listeners<[nowMs: number]>();
  /** The waiting clients in their order, each with the time at which it has joined. */
  readonly #waiting = new Map<Runnable, number>();
  /** Requests may start until this time. It is -Infinity while clients wait, except during the quantum of one. */
  #untilMs = Infinity;
  /** The number of requests that may start before the time is limited. It is 0 while it is limited. */
  #untimed = UNTIMED_REQUESTS;
  #cancelProbe: Cancel | undefined = undefined;
  /** Whether `#serve` is scheduled or running. It always is while a client waits. */
  #isServing = false;

  private constructor(private readonly clock: Clock) {}

  /** Returns the queue of the process that has this clock. */
  static of(clock: Clock): RunQueue {
    let queue = queues.get(clock);
    if (queue === undefined) queues.set(clock, queue = new RunQueue(clock));
    return queue;
  }

  /** Whether the client may start a request. If not, it has joined the queue, and gets a turn later. */
  mayStart(client: Runnable, nowMs: number): boolean {
    if (this.#untimed > 0 && --this.#untimed === 0) this.#limitTime(nowMs + BUSY_MS_MAX);
    if (nowMs < this.#untilMs) return true;
    this.#join(client, nowMs);
    return false;
  }

  /** Counts the work for a new connection, so that the requests of a burst of them are timed from its start. */
  connected(): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.#untilMs) this.busy.emit(nowMs);
    if (this.#untimed === 0) return;
    this.#untimed = Math.max(0, this.#untimed - CONNECTION_REQUESTS);
    if (this.#untimed === 0) this.#limitTime(nowMs + BUSY_MS_MAX);
  }

  /** When the client joined the queue, or undefined if it does not wait. */
  joinedMs(client: Runnable): number | undefined {
    return this.#waiting.get(client);
  }

  leave(client: Runnable): void {
    this.#waiting.delete(client);
  }

  /** Lets requests start until this time, unless the event loop shows earlier that it turns. */
  #limitTime(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#cancelProbe = this.clock.after(PROBE_MS, () => {
      this.#untilMs = Infinity;
      this.#untimed = UNTIMED_REQUESTS;
    });
  }

  #join(client: Runnable, nowMs: number): void {
    if (!this.#waiting.has(client)) this.#waiting.set(client, nowMs);
    if (!this.#isServing) this.#serveAfterPolling();
    this.busy.emit(nowMs);
  }

  #serveAfterPolling(): void {
    this.#cancelProbe?.();
    this.#isServing = true;
    this.#untilMs = -Infinity;
    afterPolling(this.clock, () => this.#serve());
  }

  #serve(): void {
    let nowMs = this.clock.monotonicMs();
    const endMs = nowMs + BUSY_MS_MAX;
    const quantumMs = Math.max(QUANTUM_MS_MIN, BUSY_MS_MAX / this.#waiting.size);
    for (const client of this.#waiting.keys()) {
      if (nowMs >= endMs) return this.#serveAfterPolling();
      client.beforeTurn?.();
      this.#waiting.delete(client);
      this.#untilMs = Math.min(nowMs + quantumMs, endMs + QUANTUM_MS_MIN);
      client.takeTurn();
      nowMs = this.clock.monotonicMs();
    }
    this.#isServing = false;
    this.#limitTime(nowMs + BUSY_MS_MAX);
  }
}
