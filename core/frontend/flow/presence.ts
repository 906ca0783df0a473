/**
 * Whether the commands of a client that has closed still run. A script that pipes commands into a socket closes it, and
 * those must run, as in Redis. But a client that times out closes too, and goes on elsewhere, so what it has left behind
 * must not land on newer data. So commands wait for as long as the owners keep their place. Without a place they run only
 * while they make progress, or once the client has shown that it still takes replies.
 */

import { LONG_HANG_MS } from "../../overload/hang_watch.ts";
import type { HangGuard } from "./hang_guard.ts";
import type { PlaceState, Stall } from "../../router/backend.ts";
import { assert } from "../../platform/assert.ts";
import type { Cancel, World } from "../../platform/ports.ts";

/** The commands of a closed connection without a place are dropped when they have made no progress for this long. */
export const STALL_MS_MAX = 1000;
/**
 * The commands of a closed connection are dropped after waiting this long, if they wait for something lengthy: an
 * outage, or a large command while they have no place. That leaves the time to reconnect to an owner that is back.
 */
const OBSTRUCTED_MS_MAX = 250;
/**
 * After a hang, commands are held this long to see whether their client's close follows them. The wait is repeated if
 * much input has come, since more may follow.
 */
const CHECK_ROUND_MS = 50;
const CHECK_ROUNDS_MAX = 20;
const MUCH_BYTES = 16 << 10;
/** A place that was kept before a hang outlasts one that is shorter than this. The owners keep it for 3 s. */
const PLACED_HANG_MS_MAX = 2500;
/** The time that a closed socket gets to answer a reply with a reset. */
const RESET_WAIT_MS = 500;
/** TCP waits no longer than this between two retransmissions. */
const RETRANSMISSION_MS_MAX = 120_000;

/** The view of a connection that {@link Presence} needs, to decide whether its client still waits for its commands. */
export interface PresenceLink {
  /** Whether the client has ended its input. */
  readonly isEnded: boolean;
  /** Whether the client has ended its input, and has not answered a later reply with a reset so far. */
  readonly isHalfClosed: boolean;
  /** The size of all input that the connection has received. */
  readonly receivedBytes: number;
  /** The size of the input whose commands have not started. */
  readonly waitingBytes: number;
  /** What the connection's oldest unfinished command waits for; undefined if there is none. */
  readonly stall: Stall | undefined;
  readonly place: PlaceState;
  /** Drops all commands that are not in flight, and closes the connection. */
  abandon(): void;
  /** Resumes the connection's commands, which were paused while it was in doubt whether the client still waits. */
  proceed(): void;
}

/** Decides for one connection when its commands must wait, and when they are dropped. */
export class Presence {
  /**
   * The time until which the next input may be a retransmission of what the client sent to a hung machine. It is 0 if
   * there is no such doubt.
   */
  #suspectUntilMs = 0;
  /** Cancels the check of whether the input is about to end. It is defined while that check runs. */
  #cancelCheck: Cancel | undefined = undefined;
  /** The wait for a reset, which a connection that seems half-closed goes through once, at its first stall. */
  #resetWait: "not begun" | "running" | "over" = "not begun";
  /** The number of verdicts of the hang guard that the connection waits for. */
  #doubts = 0;
  /** The guard's count of hangs when CLIENT KILL dismissed the connection, or Infinity if it has not. */
  #hangsAtDismissal = Infinity;
  /** Whether the place was sought before any doubt arose. The owners then decide if it outlasts a hang. */
  #wasPlacedInTime = false;
  #isClosed = false;

  constructor(
    private readonly server: { readonly hangGuard: HangGuard; readonly world: Pick<World, "clock"> },
    private readonly link: PresenceLink,
  ) {}

  /**
   * Whether the connection's commands must neither start nor be sent now, because the process has stalled and their
   * client may have given up meanwhile. If the client has closed, it also drops commands that have waited too long.
   */
  holds(nowMs: number): boolean {
    if (this.link.isEnded) this.review();
    return !this.#isClosed && this.#isInDoubt(nowMs);
  }

  #isInDoubt(nowMs: number): boolean {
    const { hangGuard } = this.server;
    hangGuard.check(nowMs);
    if (this.#resetWait === "running") return true;
    return this.#doubts > 0 || this.#cancelCheck !== undefined || hangGuard.hangs > this.#hangsAtDismissal;
  }

  /** Whether the connection's waiting commands might be dropped if the client closed its side now. */
  get dependsOnEnd(): boolean {
    const nowMs = this.server.world.clock.monotonicMs();
    return this.#isInDoubt(nowMs) || this.#isOverdue(nowMs, "at the close");
  }

  /** Notes that input has come. Soon after a hang, it holds the commands to see whether a close follows. */
  received(): void {
    if (this.#suspectUntilMs === 0 && this.#doubts === 0) return;
    this.server.hangGuard.arrived();
    const isSuspect = this.server.world.clock.monotonicMs() < this.#suspectUntilMs;
    this.#suspectUntilMs = 0;
    if (isSuspect) this.#check();
  }

  /** Notes that the input has ended, and drops the commands if the client seems to have given up on them. */
  ended(): void {
    this.server.hangGuard.readClocks();
    if (this.dependsOnEnd) this.link.abandon();
    else this.#wasPlacedInTime = this.link.place === "kept";
  }

  /** Notes that the connection has left the sessions that the hang guard judges. Any later hang drops its commands. */
  dismissed(): void {
    this.#hangsAtDismissal = this.server.hangGuard.hangs;
  }

  /** Drops the commands of a client that has closed, if they have stalled since then. */
  review(): void {
    if (!this.link.isEnded || this.#isClosed) return;
    const nowMs = this.server.world.clock.monotonicMs();
    const hasStalled = (this.#isInDoubt(nowMs) && !this.#keepsPlace) || this.#isOverdue(nowMs, "later");
    if (hasStalled && !this.#stillWaits) this.link.abandon();
    else if (hasStalled) this.#awaitReset();
  }

  /** Holds the commands for a round trip. Right after a reply, a closed connection still looks half-closed. */
  #awaitReset(): void {
    if (this.#resetWait !== "not begun") return;
    this.#resetWait = "running";
    this.server.world.clock.after(RESET_WAIT_MS, () => {
      this.review();
      this.#resetWait = "over";
      if (!this.#isClosed) this.link.proceed();
    });
  }

  get #keepsPlace(): boolean {
    return this.#wasPlacedInTime && this.link.place === "kept";
  }

  /** Whether the client waits for its commands although its input has ended. */
  get #stillWaits(): boolean {
    return this.#hangsAtDismissal === Infinity && this.link.isHalfClosed;
  }

  #isOverdue(nowMs: number, when: "at the close" | "later"): boolean {
    const { stall, place } = this.link;
    if (stall === undefined) return false;
    if (place === "lost") return true;
    if (place === "kept" && stall.cause !== "outage") return false;
    const waitedMs = nowMs - stall.sinceMs;
    // A client that closes without having waited has not timed out, and Redis would run its command too.
    const hasGivenUp = stall.cause === "large command" && when === "at the close";
    if (hasGivenUp) return waitedMs >= OBSTRUCTED_MS_MAX;
    // A standalone server has one queue, so a slow disk holds up later writes as well, and drops nothing.
    if (this.server.hangGuard.placement === "standalone") return false;
    return waitedMs >= (stall.cause === "outage" ? OBSTRUCTED_MS_MAX : STALL_MS_MAX);
  }

  /** Holds the connection's commands after a hang, until the matching call of {@link judge}. */
  doubt(): void {
    this.#doubts++;
  }

  /** Drops the commands or lets them proceed, once the input from a hang of `hungMs` has been read. */
  judge(hungMs: number): void {
    assert(this.#doubts > 0, "only a connection in doubt is judged");
    this.#doubts--;
    if (this.#isClosed) return;
    this.#hung(hungMs);
    this.link.proceed();
  }

  #hung(durationMs: number): void {
    if (this.link.isEnded) {
      if (this.#keepsPlace && durationMs < PLACED_HANG_MS_MAX) return;
      // A half-closed connection sends nothing when its client gives up, as it may have in a long hang.
      if (durationMs >= LONG_HANG_MS || !this.#stillWaits) this.link.abandon();
      else this.#awaitReset();
      return;
    }
    // The end of a long pipeline may still wait at the client.
    if (this.link.waitingBytes >= MUCH_BYTES) return this.#check();
    if (this.link.waitingBytes > 0) return;
    // A machine that hung as a whole has taken no packet. TCP doubles its delay, so the next try is about as far away.
    const delayMs = Math.min(2 * durationMs, RETRANSMISSION_MS_MAX);
    this.#suspectUntilMs = this.server.world.clock.monotonicMs() + delayMs;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
  }

  /**
   * Pauses the connection's commands while much input keeps arriving, to see whether the client's close follows it. It
   * waits for at most `rounds` short intervals.
   */
  #check(rounds = CHECK_ROUNDS_MAX): void {
    const { receivedBytes } = this.link;
    this.#cancelCheck?.();
    this.#cancelCheck = this.server.world.clock.after(CHECK_ROUND_MS, () => {
      const isFlowing = this.link.receivedBytes - receivedBytes >= MUCH_BYTES;
      if (isFlowing && rounds > 1) return this.#check(rounds - 1);
      this.#cancelCheck = undefined;
      this.link.proceed();
    });
  }
}
