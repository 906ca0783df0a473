/** The unfinished jobs of one connection, and when they time out. */

import type { CommandError } from "../keyspace/redis/reply.ts";
import type { Cancel } from "../platform/ports.ts";
import { behindFailure, tryAgain, unknown } from "./errors.ts";
import type { Job } from "./job.ts";
import type { Order } from "./order.ts";

/** A long job, and those behind it in its connection or on its keys, get so many timeouts. */
const LONG_TIMEOUTS = 6;

/** In strict order a job takes effect only after all before it have, or have failed for good. */
export class Line {
  /** In the order sent. Finished ones stay until the next pass. */
  jobs: Job[] = [];
  /** When its oldest job last completed or moved up. The jobs behind it have made progress until then. */
  progressMs = 0;
  /** The next flush will look at it. */
  isAwake = false;
  timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;

  /**
   * @param wake has the dispatcher look at this line again
   * @param failing see `LaneListener`
   */
  constructor(
    readonly id: number,
    readonly order: Order,
    readonly wake: () => void,
    private readonly failing?: () => void,
  ) {}

  /** When its oldest unfinished job was queued; 0 if there is none. */
  get waitingSinceMs(): number {
    return this.jobs.find(({ state }) => state !== "over")?.queuedMs ?? 0;
  }

  /** It waits for a writer, and a batch ahead of it has completed. A long queue is no outage. */
  movedUp(nowMs: number): void {
    const first = this.jobs[0];
    const isUntried = first?.state === "queued" && first.lastReason === undefined;
    if (this.order === "strict" && isUntried) this.progressMs = nowMs;
  }

  /** The job's attempt has done nothing. */
  requeue(job: Job, reason: string): void {
    if (job.state !== "sent") return;
    job.lastReason = reason;
    if (job.isLastAttempt) this.fail(job, tryAgain(reason));
    else job.state = "queued";
  }

  /** Ends a job because of an outage. */
  fail(job: Job, error: CommandError): void {
    this.#failBehind(job);
    job.finish(error);
    this.wake();
  }

  /** Its last command fails because of an outage, without a job. */
  failWithoutJob(): void {
    if (this.order === "strict") this.failing?.();
  }

  /** Fails the jobs that have made no progress for too long. */
  timeOut(nowMs: number, timeoutMs: number, troubleOf: (job: Job) => string): void {
    const overdueMs = nowMs - timeoutMs, longOverdueMs = nowMs - LONG_TIMEOUTS * timeoutMs;
    const isBusy = (job: Job) =>
      (job.isLong || job.isBehindLong) && job.state !== "over" && job.queuedMs > longOverdueMs;
    if (this.progressMs > overdueMs || this.jobs.some(isBusy)) return;
    for (const job of this.jobs) {
      if (job.queuedMs > overdueMs) break;
      if (job.state === "over" || job.patience === "unlimited") continue;
      if (!job.isWriteInFlight) this.fail(job, tryAgain(troubleOf(job)));
      else if (job.patience === "limited") this.#timeOutInFlight(job, troubleOf(job));
    }
  }

  #timeOutInFlight(job: Job, reason: string): void {
    // One more sweep lets an owner that replies say that nothing was done.
    if (!job.isLastAttempt) return void (job.isLastAttempt = true);
    this.#failBehind(job);
    job.report(unknown(reason));
  }

  /** The client sent the later jobs without knowing of this failure, and they may rely on this one. */
  #failBehind(failed: Job): void {
    if (this.order !== "strict" || failed.isReported || failed.patience === "unlimited") return;
    this.failing?.();
    for (const job of this.jobs.slice(this.jobs.indexOf(failed) + 1)) {
      if (job.state === "over" || job.patience === "unlimited") continue;
      if (job.isWriteInFlight) job.isLastAttempt = true;
      else job.finish(behindFailure());
    }
  }
}
