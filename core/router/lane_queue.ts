/** The unfinished units of one connection, and when they time out. */

import type { CommandError } from "../keyspace/protocol/reply.ts";
import type { RowName } from "../keyspace/rows.ts";
import type { Cancel } from "../platform/ports.ts";
import type { LaneListener, Stall } from "./backend.ts";
import { abandoned, behindFailure, tryAgain, unknown } from "./errors.ts";
import { CarriedReads } from "./carried_reads.ts";
import type { PendingUnit } from "./pending_unit.ts";
import type { Order } from "./order.ts";
import type { Placeholders } from "./placeholders.ts";
import { ShardStreak } from "./shard_streak.ts";
import type { Completion } from "../../proto/gen/kv/v1/redis.ts";

/**
 * The factor by which the timeout is longer for a long unit, and for those behind it in its connection or on its keys.
 * Under overload it applies to all units.
 */
const LONG_TIMEOUTS = 6;
/** A long unit gets at least this many attempts, however long each of them takes. */
const FRUITLESS_ATTEMPTS_MIN = 3;

/** A direct read that has run, and whose reply waits for its confirmation, or for that of a read before it. */
export interface UnconfirmedRead {
  readonly unit: PendingUnit;
  readonly completion: Completion;
  /** The size of the reply. */
  readonly bytes: number;
  readonly done: (completion: Completion) => void;
  isConfirmed: boolean;
}

/**
 * The queue of one connection's unfinished units. In strict order a unit takes effect only after all before it have, or
 * have failed for good.
 */
export class LaneQueue {
  /** The units in the order in which the client has sent them. Finished ones stay until the dispatcher's next pass. */
  units: PendingUnit[] = [];
  /** The direct reads whose replies wait, in order. They come before all other unfinished units. */
  readonly unconfirmed: UnconfirmedRead[] = [];
  /**
   * When the lane's oldest unit last made progress: it completed, came closer to being sent or run, or was reported as
   * running by its owner. That counts as progress for the units behind it too.
   */
  progressMs = 0;
  /** When the lane's oldest unit last completed. It is never later than `progressMs`. */
  completedMs = 0;
  readonly carried = new CarriedReads();
  /** Whether the connection's commands keep to one shard. It is used only in a cluster of shards. */
  readonly streak = new ShardStreak();
  /**
   * The keys of the lane's last write that may serve blocked clients. They are kept until a command that names no key
   * has waited for those clients.
   */
  suppliedKeys: readonly RowName[] | undefined;
  /** Keeps the place of the lane's writes, once its client has closed. */
  placeholders: Placeholders | undefined = undefined;
  /** Whether this lane is scheduled, so that the dispatcher looks at its units when it next forms batches. */
  isAwake = false;
  timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;

  /**
   * Creates an empty queue.
   *
   * @param wake has the dispatcher look at this lane again
   * @param listener undefined if the lane belongs to no connection
   */
  constructor(
    readonly id: number,
    readonly order: Order,
    readonly wake: () => void,
    readonly listener?: LaneListener,
  ) {}

  /** When the lane's oldest unfinished unit was queued, or 0 if there is none. */
  get waitingSinceMs(): number {
    return this.units.find(({ state }) => state !== "over")?.queuedMs ?? 0;
  }

  /** The lane's oldest unfinished unit that is not the try of a blocking command. */
  get oldestCommand(): PendingUnit | undefined {
    return this.units.find(({ state, patience }) => state !== "over" && patience === "limited");
  }

  /** Returns why the lane's {@link oldestCommand} waits, and since when. */
  stallOf(oldest: PendingUnit, hasOwnerFailed: boolean): Stall {
    // The progress of somebody else's large command keeps a unit from timing out, but it is still held up.
    if (oldest.isBehindLong && !oldest.isLong) {
      return { cause: "large command", sinceMs: Math.max(oldest.queuedMs, this.completedMs) };
    }
    const sinceMs = Math.max(oldest.queuedMs, this.progressMs);
    return { cause: hasOwnerFailed || oldest.hasMetOutage ? "outage" : "queue", sinceMs };
  }

  /**
   * Fails all units but the writes in flight, which get no further attempt. The tries of blocking commands are left
   * alone.
   */
  abandon(): void {
    for (const unit of this.units) {
      if (unit.state === "over" || unit.patience !== "limited") continue;
      if (unit.isWriteInFlight) unit.forbidRetry();
      else unit.finish(abandoned());
    }
    this.wake();
  }

  /** Counts it as progress that a batch has completed while this lane waits for a writer. A long queue is no outage. */
  movedUp(nowMs: number): void {
    const first = this.units[0];
    const isUntried = first?.state === "queued" && first.lastReason === undefined;
    if (this.order === "strict" && isUntried) this.progressMs = nowMs;
  }

  /** Queues a unit again after an attempt that has done nothing, or fails it if that was its last attempt. */
  requeue(unit: PendingUnit, reason: string): void {
    if (unit.state !== "sent") return;
    if (unit.isLastAttempt) this.fail(unit, tryAgain(reason));
    else if (unit.split === undefined) unit.requeue(reason);
    else this.#replace(unit, unit.dissolve(reason));
  }

  /**
   * Like {@link requeue}, after an attempt that has brought the unit no closer to its end. The owner reports progress
   * during each attempt of a long unit, so one that always ends like this would never time out. It fails instead, with
   * the last reason, once such attempts have lasted for its timeout.
   */
  requeueFruitless(unit: PendingUnit, reason: string, nowMs: number, timeoutMs: number): void {
    if (!unit.isLong || unit.state !== "sent" || unit.patience !== "limited") {
      return this.requeue(unit, reason);
    }
    const fruitless = unit.fruitless ??= { attempts: 0, sinceMs: nowMs };
    const attempts = ++fruitless.attempts;
    const isOverdue = nowMs - fruitless.sinceMs >= LONG_TIMEOUTS * timeoutMs;
    if (isOverdue && attempts >= FRUITLESS_ATTEMPTS_MIN) {
      this.fail(unit, tryAgain(`${reason} (${attempts} attempts)`));
    } else this.requeue(unit, reason);
  }

  #replace(bundle: PendingUnit, members: readonly PendingUnit[]): void {
    this.units = this.units.toSpliced(this.units.indexOf(bundle), 1, ...members);
  }

  /** Ends a unit because of an outage. */
  fail(unit: PendingUnit, error: CommandError): void {
    this.#failBehind(unit);
    unit.finish(error);
    this.wake();
  }

  /**
   * Reports that the connection's last command, which had no unit, has failed in an outage. In strict order the
   * commands behind it then fail too.
   */
  failWithoutUnit(): void {
    if (this.order === "strict") this.listener?.failing?.();
  }

  /** Fails the units that have made no progress for too long. */
  timeOut(
    nowMs: number,
    timeoutMs: number,
    isOverloaded: boolean,
    troubleOf: (unit: PendingUnit) => string,
  ): void {
    const longOverdueMs = nowMs - LONG_TIMEOUTS * timeoutMs;
    const overdueMs = isOverloaded ? longOverdueMs : nowMs - timeoutMs;
    const isBusy = (unit: PendingUnit) => {
      const hasLongTimeout = unit.isLong || unit.isBehindLong;
      return hasLongTimeout && unit.state !== "over" &&
        Math.max(unit.queuedMs, this.progressMs) > longOverdueMs;
    };
    if (this.progressMs > overdueMs || this.units.some(isBusy)) return;
    for (const unit of this.units) {
      if (unit.queuedMs > overdueMs) break;
      if (unit.state === "over" || unit.patience !== "limited") continue;
      if (unit.isWriteInFlight) this.#timeOutInFlight(unit, troubleOf(unit));
      else this.fail(unit, tryAgain(troubleOf(unit)));
    }
  }

  #timeOutInFlight(unit: PendingUnit, reason: string): void {
    // One more sweep lets an owner that replies say that nothing was done.
    if (!unit.isLastAttempt) return unit.forbidRetry();
    this.#failBehind(unit);
    unit.report(unknown(reason));
  }

  /**
   * Fails the units behind a failed one, in strict order. The client sent them without knowing of this failure, and
   * they may rely on it.
   */
  #failBehind(failed: PendingUnit): void {
    if (this.order !== "strict" || failed.isReported || failed.patience === "unlimited") return;
    this.listener?.failing?.();
    for (const unit of this.units.slice(this.units.indexOf(failed) + 1)) {
      if (unit.state === "over" || unit.patience === "unlimited") continue;
      if (unit.isWriteInFlight) unit.forbidRetry();
      else unit.finish(behindFailure());
    }
  }
}
