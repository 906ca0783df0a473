/**
 * Notices that this process has hung: it was stopped, suspended, starved of CPU time or blocked. Requests that it reads
 * afterwards may be old, and their senders may have given up. It can only tell once it has read its sockets to their ends.
 */

import type { Cancel, Clock } from "./ports.ts";

/** A process has hung if it has shown no sign of life for this long. Few clients give up sooner. */
export const HANG_MS = 1000;
/**
 * A stall of the process for this long counts as a long hang, after which waiting requests are refused as stale. A
 * failover takes less time, and a busy machine seldom stalls for as long.
 */
export const LONG_HANG_MS = 3000;
/**
 * How often the process reads the monotonic and the wall clock to detect a hang. It is a multiple of the period of
 * heartbeats, so a node does not wake up more often for it.
 */
const TICK_MS = 300;
/**
 * After a hang, the process gets this many timers in a row to accept and read all that waits. They are counted, because
 * one long timer could be due before a busy event loop has polled its sockets at all.
 */
const CATCH_UP_ROUNDS = 5;
const ROUND_MS = 20;
/**
 * A round that accepts this many connections shows that more may wait in the port's backlog. Deno accepts 128 at a
 * time, and on a busy machine several rounds pass between two such batches.
 */
const BATCH_CONNECTIONS = 16;
const ROUNDS_AFTER_BATCH = 15;
/** The most rounds after one hang, so that a storm of new connections cannot hold the process for ever. */
const ROUNDS_MAX = 200;

/** A hang, after the process has caught up with its input. */
export interface Hang {
  /**
   * The hang's duration by the monotonic clock. It is 0 if only the wall clock has shown the hang, since that clock may
   * have been set.
   */
  readonly certainMs: number;
  /** The hang's duration by the monotonic or the wall clock, whichever shows the longer one. */
  readonly possibleMs: number;
}

/**
 * The listener that is told of each hang. Hangs that follow each other before the process has caught up count as one.
 */
export interface HangListener {
  /** Called when the process runs again after a hang, from within the method that has noticed it. */
  woke?(): void;
  /** Called when all input that reached the process during the hang has been read. */
  caughtUp(hang: Hang): void;
}

/** Detects hangs of this process. The first event after a hang may be a timer or a request, so both check the clock. */
export class HangWatch {
  /** The last sign of life, by the monotonic clock. */
  #aliveMs: number;
  /** The wall-clock time of the last {@link readClocks}. */
  #aliveWallMs: number;
  /** The hang after which the process is still catching up with its input, if any. */
  #hang: Hang | undefined = undefined;
  #cancelRound: Cancel | undefined = undefined;
  /** The number of connections accepted in the present round. */
  #acceptedCount = 0;
  readonly #stopTicking: Cancel;
  #isStopped = false;

  constructor(private readonly clock: Clock, private readonly listener: HangListener) {
    this.#aliveMs = clock.monotonicMs();
    this.#aliveWallMs = clock.wallMs();
    this.#stopTicking = clock.every(TICK_MS, () => this.readClocks());
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopTicking();
    this.#cancelRound?.();
    this.#hang = undefined;
  }

  /** Notes that the process has accepted a connection, which may have waited since a hang. */
  accepted(): void {
    this.#acceptedCount++;
  }

  /** Whether input from the time of a hang may still be unread. `nowMs` is a reading of this turn. */
  isCatchingUp(nowMs: number): boolean {
    const silentMs = nowMs - this.#aliveMs;
    if (silentMs > 0) this.#aliveMs = nowMs;
    if (silentMs >= HANG_MS) this.#woke(silentMs, silentMs);
    return this.#hang !== undefined;
  }

  /**
   * Checks the monotonic and the wall clock for a hang. The wall clock reveals a suspended machine, whose monotonic
   * clock has stood still.
   */
  readClocks(): void {
    this.isCatchingUp(this.clock.monotonicMs());
    const wallMs = this.clock.wallMs();
    const silentMs = wallMs - this.#aliveWallMs;
    this.#aliveWallMs = wallMs;
    if (silentMs >= HANG_MS) this.#woke(0, silentMs);
  }

  #woke(certainMs: number, possibleMs: number): void {
    if (this.#isStopped) return;
    if (this.#hang === undefined) this.listener.woke?.();
    this.#hang = {
      certainMs: Math.max(certainMs, this.#hang?.certainMs ?? 0),
      possibleMs: Math.max(possibleMs, this.#hang?.possibleMs ?? 0),
    };
    this.#cancelRound?.();
    this.#awaitRounds(CATCH_UP_ROUNDS, ROUNDS_MAX);
  }

  #awaitRounds(rounds: number, roundsMax: number): void {
    this.#acceptedCount = 0;
    this.#cancelRound = this.clock.after(ROUND_MS, () => {
      const hang = this.#hang!;
      this.readClocks();
      const hasHungAgain = this.#hang !== hang;
      if (hasHungAgain) return;
      const roundsLeft = this.#acceptedCount >= BATCH_CONNECTIONS ? ROUNDS_AFTER_BATCH : rounds - 1;
      if (roundsLeft > 0 && roundsMax > 1) return this.#awaitRounds(roundsLeft, roundsMax - 1);
      this.#hang = undefined;
      this.listener.caughtUp(hang);
    });
  }
}
