/** How long a batch waits for what its runs have missed, and when it times out. */

import { KvError } from "../../platform/errors.ts";
import type { Claim } from "../access.ts";
import { type Batch, type BatchWaiter, isTransaction } from "../batch.ts";
import type { BatchPeeker } from "../peeks/batch_peeker.ts";
import type { Pinner } from "../pins.ts";
import type { Run } from "../execution/run.ts";
import { MANY_NAMES } from "../execution/run_misses.ts";
import { isLong } from "../execution/run_mode.ts";
import type { Miss } from "../execution/run_rows.ts";
import { CONTENDED_MS_MAX, type SlotParts, STUCK_MS } from "../slot.ts";
import type { PollOutcome } from "../waiters.ts";
import type { BatchParts } from "./parts.ts";

/** After this time without progress, a front end's batch runs without the units that still miss something. */
const WAIT_MS = 20;
/**
 * The extra time that a batch may wait for each key that it lacks, as long as such keys keep arriving. With a fixed
 * timeout, a batch would be run again the more often, the more keys it has.
 */
const WAIT_MS_PER_KEY = 1;
/** A transaction waits this long for a slot that does not reply. Then its client sends it again. */
const TRANSACTION_WAIT_MS = 5000;
/** The most misses that one poll checks. A long unit may miss tens of thousands of rows. */
const MISSES_PER_POLL = 2000;
/**
 * The extra time that a slot gets to reply, for each {@link MANY_NAMES} names that are asked for. Logging many grants
 * keeps the nodes busy.
 */
const GRANTS_MS = 500;
/** The interval at which a front end is told of progress, while its batch is a long unit or waits for one. */
const PROGRESS_MS = 250;

/** The wait of one batch: the misses of its last run, and the times of its progress. */
export class BatchWait {
  readonly arrivedMs: number;
  /** When the batch last made progress: it arrived, ran a slice, or got something that it had missed. */
  activeMs: number;
  /** When the batch arrived, or last reported progress to its front end. */
  #progressMs: number;
  #polledMs = -Infinity;
  /**
   * The fewest of the last run's misses that have been outstanding at any poll so far. A poll that finds fewer counts
   * as progress of the batch.
   */
  #fewestOpenMisses = 0;
  /** The misses of the last run. Calling one repeats its request, and tells whether it is resolved. */
  #misses: readonly Miss[] = [];
  /** The claims on the keys that the last run's misses are about. */
  #missedClaims: readonly Claim[] = [];

  constructor(
    private readonly parts: BatchParts,
    private readonly batch: Batch,
    private readonly waiter: BatchWaiter,
    private readonly pinner: Pinner,
    private readonly peeker: BatchPeeker | undefined,
    nowMs: number,
  ) {
    this.arrivedMs = this.#progressMs = this.activeMs = nowMs;
  }

  /** Begins to wait for what the run has missed, and pins its keys meanwhile. */
  begin({ misses, claims }: Run, isStuck: boolean): void {
    const { pinner, parts: { pins } } = this;
    this.#misses = misses.all;
    this.#missedClaims = misses.claims;
    this.#fewestOpenMisses = misses.all.length;
    // A unit that waits for an unavailable slot must not keep other keys from their users.
    if (isStuck) pins.release(pinner);
    else for (const { rowName, slot } of [...claims, ...misses.claims]) pins.add(pinner, rowName, slot);
  }

  forgetMisses(): void {
    this.#misses = [];
    this.#missedClaims = [];
  }

  hasTimedOut(nowMs: number): boolean {
    const waitedMs = nowMs - this.#progressMs;
    const waitsForSilentSlot = waitedMs >= TRANSACTION_WAIT_MS && this.isStuck(this.#missedClaims, nowMs);
    const isPastDeadline = nowMs >= this.batch.untilMs || waitedMs >= CONTENDED_MS_MAX;
    return this.batch.isAbandoned() || isPastDeadline || waitsForSilentSlot;
  }

  timedOut(): KvError {
    const { slot } = this.batch;
    const why = this.#misses.length > 0
      ? "a key is in use by older commands, or is at a slot that does not reply"
      : "the node was too busy";
    return new KvError(
      "unavailable",
      `slot ${slot} could not run the unit in time: ${why}; nothing was done`,
      { slot },
    );
  }

  isLastRun(nowMs: number): boolean {
    return !isTransaction(this.batch) && nowMs >= this.#lastRunMs();
  }

  /**
   * Returns the time at which a front end's batch stops waiting for its misses, and runs without the units that have
   * them.
   */
  #lastRunMs(): number {
    if (isLong(this.batch)) {
      return this.activeMs + STUCK_MS + graceMs(this.#missedClaims);
    }
    const extraMs = WAIT_MS_PER_KEY * Math.min(this.#missedClaims.length, MANY_NAMES);
    // Giving up costs two more runs, and helps only the batch's other connections.
    const isShared = this.batch.units.some(({ connection }, _, all) => connection !== all[0]!.connection);
    const sinceMs = this.activeMs + extraMs / (isShared ? 8 : 2);
    // What peeks have fetched would be lost with the batch.
    const peekedMs = (this.peeker?.activeMs ?? -Infinity) + extraMs;
    return Math.max(Math.min(sinceMs, this.arrivedMs + extraMs), peekedMs) +
      waitMsOf(this.batch, this.parts);
  }

  /** Repeats the requests for what the last run has missed. Returns "done" when all of it is available. */
  pollMisses(nowMs: number): PollOutcome {
    if (this.#misses.length === 0) return "done";
    let open: number;
    if (isLong(this.batch)) {
      if (nowMs - this.#polledMs < 1) return "waiting";
      const left = this.#misses.slice(0, MISSES_PER_POLL).filter((isResolved) => !isResolved());
      this.#misses = this.#misses.slice(MISSES_PER_POLL).concat(left);
      this.#polledMs = this.parts.clock.monotonicMs();
      open = this.#misses.length;
    } else open = this.#misses.filter((isResolved) => !isResolved()).length;
    if (open < this.#fewestOpenMisses) {
      this.#fewestOpenMisses = open;
      this.activeMs = nowMs;
    }
    if (open === 0) return "done";
    if (this.isStuck(this.#missedClaims, nowMs)) this.parts.pins.release(this.pinner);
    return "waiting";
  }

  isStuck(claims: readonly Claim[], nowMs: number): boolean {
    const atMs = nowMs - graceMs(claims);
    return claims.some((claim) => this.parts.access.isStuck(claim, atMs));
  }

  reportProgress(nowMs: number): void {
    if (nowMs - this.#progressMs < PROGRESS_MS) return;
    this.#progressMs = nowMs;
    this.waiter.progress?.();
  }
}

/**
 * Returns how long a batch waits for its misses without progress. A gathered pipeline waits longer, since it needs many
 * grants, and would otherwise lose its age and its keys to a rival after every few units. Under overload all batches
 * wait longer, since no retry would get a grant sooner.
 */
function waitMsOf({ kind, units }: Batch, { latency }: SlotParts): number {
  const isGathered = kind === "write" &&
    units.some(({ stay, connection }, i) => stay && units[i - 1]?.connection === connection);
  return isGathered || latency.isOverloaded ? STUCK_MS : latency.scale(WAIT_MS);
}

function graceMs(claims: readonly Claim[]): number {
  return GRANTS_MS * Math.floor(claims.length / MANY_NAMES);
}
