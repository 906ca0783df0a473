/** Copies a cluster into a target: decides when to cut the next round, and when the two are equal. */

import { type Applied, Copier, type CopyParts, type Progress } from "./copier.ts";
import { FinalExport } from "./final.ts";
import { Round } from "./round.ts";
import type { Client, Cut, SnapshotSink } from "../../client/api.ts";

/** The time between two rounds under load. Each cut holds all writes for a moment. */
const PERIOD_MS = 2000;
/** After this long without a write, the writers may have stopped. */
const QUIET_MS = 200;
const POLL_MS = 20;
/**
 * The most cuts that are copied to the target after the request to stop: one for the last writes, and one that must
 * find no more.
 */
const LAST_ROUNDS = 2;

export interface CopyListener {
  /** Reports the number of keys read so far. It is called only before the first cut. */
  reading(keys: number): void;
  readonly applying: Progress;
  /** Reports that the first round, or one with writes, has been applied. The target is `lagMs` behind. */
  applied(round: Applied, lagMs: number): void;
  /**
   * Reports that the two sides have become equal, after a whole round without writes, or that a write has come since.
   */
  equal(isEqual: boolean): void;
}

export interface CopyJob extends CopyParts {
  readonly client: Client;
  readonly timeoutMs: number;
  readonly listener: CopyListener;
  /** Further work at the target after each round. It counts as a part of the round, and may fail it. */
  readonly endRound?: () => Promise<void>;
  /**
   * What ends the copy: a signal, which asks for the last rounds, or a final export, which decides by itself. Undefined
   * means a single round.
   */
  readonly stop: AbortSignal | FinalExport | undefined;
}

/**
 * Copies the cluster into the target, and resolves with whether the two are equal. Either way, the target has all
 * writes from before `stop`.
 */
export async function copyCluster(job: CopyJob): Promise<boolean> {
  await using rounds = new Rounds(job);
  await job.client.snapshot(rounds.sink, { timeoutMs: job.timeoutMs, signal: job.pacer.signal });
  return rounds.isEqual;
}

class Rounds implements AsyncDisposable {
  isEqual = false;
  readonly #copier: Copier;
  #next: Round;
  /** The work on the latest round, or undefined before the first cut. */
  #working: Promise<boolean> | undefined;
  #lastRounds = 0;
  #isClosed = false;

  readonly sink: SnapshotSink = {
    clear: (slot) => this.#next.clear(slot),
    put: (slot, row) => {
      this.#next.put(slot, row);
      if (this.#working === undefined) this.job.listener.reading(this.#next.keys.size);
    },
    delete: (...deletion) => this.#next.delete(...deletion),
    setClocks: (aheadMs) => this.#next.setClocks(aheadMs),
    atCut: (cut) => this.#working = this.#work(cut, this.#working === undefined),
  };

  constructor(private readonly job: CopyJob) {
    this.#copier = new Copier(job);
    this.#next = this.#newRound();
  }

  /**
   * Waits until the changes that are being written to the target are complete, and deletes the temporary files. So the
   * target is left at a cut, even if the source cluster is lost.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await this.#working?.catch(() => {});
    for (const part of [this.#copier, this.#next.keys, this.#next.pages]) part[Symbol.dispose]();
  }

  #newRound(): Round {
    return new Round(this.job.spilling, (db) => this.job.target.takes(db));
  }

  /**
   * Applies the round that ends at this cut. Resolves with true when the next cut is due, or with false if the copy is
   * over.
   */
  async #work(cut: Cut, isFirst: boolean): Promise<boolean> {
    const { pacer: { clock }, listener, stop } = this.job;
    const round = this.#next;
    const cutMs = clock.monotonicMs();
    this.#next = this.#newRound();
    const isUrgent = stop instanceof FinalExport && stop.holdsClientsUp;
    const applied = await this.#copier.apply(round, listener.applying, isUrgent);
    await this.job.endRound?.();
    const hasWrites = isFirst || applied.keys + applied.swept > 0 || applied.hasNewDefinitions;
    const roundMs = clock.monotonicMs() - cutMs;
    if (stop instanceof FinalExport) {
      if (hasWrites) listener.applied(applied, roundMs);
      this.isEqual = await stop.afterRound(cut, applied.heavyKeys) === "complete";
      return !this.isEqual;
    }
    this.#setEqual(!hasWrites);
    if (hasWrites) listener.applied(applied, roundMs);
    if (stop === undefined || this.#lastRounds >= (hasWrites ? LAST_ROUNDS : 1)) return false;
    await this.#rest(stop);
    if (stop.aborted) this.#lastRounds++;
    return true;
  }

  async #rest(stop: AbortSignal): Promise<void> {
    const { clock } = this.job.pacer;
    const next = this.#next;
    const startMs = clock.monotonicMs();
    for (let writes = 0, writtenMs = startMs; !this.#isClosed; await clock.sleep(POLL_MS)) {
      const nowMs = clock.monotonicMs();
      if (next.writes > writes) {
        writes = next.writes;
        writtenMs = nowMs;
      }
      if (stop.aborted && (this.#lastRounds === 0 || nowMs - startMs >= QUIET_MS)) return;
      const isDue = this.isEqual ? writes > 0 && nowMs - startMs >= QUIET_MS : nowMs - writtenMs >= QUIET_MS;
      if (isDue || (!next.isEmpty && nowMs - startMs >= PERIOD_MS)) return;
    }
  }

  #setEqual(isEqual: boolean): void {
    if (isEqual !== this.isEqual) this.job.listener.equal(this.isEqual = isEqual);
  }
}
