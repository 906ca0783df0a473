/**
 * Lets the tries of blocking commands go before later jobs on their keys. In Redis blocked clients are served before the next
 * command runs: a client that pushes and then reads finds its element gone, and a new blocking pop overtakes no older one.
 */

import type { RowName } from "../keyspace/rows.ts";
import type { Clock } from "../platform/ports.ts";
import type { Job } from "./job.ts";
import type { Line } from "./line.ts";
import type { Routes } from "./routes.ts";

/** A job is held back for at most this long, so that a slot that does not reply delays nothing else. */
const YIELD_MS = 50;

interface Held {
  readonly line: Line;
  /** It waits while blocked clients are being served on its keys. */
  readonly awaitsServing: boolean;
  /** First tries that it would overtake. */
  readonly firstTries: readonly Job[];
}

/** This affects the order of concurrent commands only, never their atomicity. */
export class TriesFirst {
  /** By key: the tries in progress for blocked clients, and the first tries. No set is empty. */
  readonly #serving = new Map<RowName, Set<Job>>();
  readonly #first = new Map<RowName, Set<Job>>();
  readonly #held = new Map<Job, Held>();

  constructor(private readonly routes: Routes, private readonly clock: Clock) {}

  began(attempt: Job, which: "first" | "serving"): void {
    const byKey = which === "first" ? this.#first : this.#serving;
    for (const key of attempt.keys) byKey.set(key, (byKey.get(key) ?? new Set<Job>()).add(attempt));
  }

  ended(attempt: Job): void {
    const byKey = this.#first.get(attempt.keys[0]!)?.has(attempt) ? this.#first : this.#serving;
    for (const key of attempt.keys) {
      if (byKey.get(key)?.delete(attempt) && byKey.get(key)!.size === 0) byKey.delete(key);
    }
  }

  /** Delays a new job if it must wait. Jobs for one slot keep their order without that, and share a commit. */
  holdBack(line: Line, job: Job, awaitsServing: boolean): void {
    if (this.#first.size + this.#serving.size === 0) return;
    const slot = this.routes.slotFor(job);
    const firstTries = job.keys.flatMap((key) => [...this.#first.get(key) ?? []])
      .filter((other) => this.routes.slotFor(other) !== slot);
    const held = { line, awaitsServing, firstTries };
    if (!this.#mustWait(job, held)) return;
    job.notBeforeMs = this.clock.monotonicMs() + YIELD_MS;
    this.#held.set(job, held);
  }

  /** Lets the jobs go that need wait no longer. */
  release(): void {
    for (const [job, held] of this.#held) {
      if (job.state === "queued" && this.#mustWait(job, held)) continue;
      this.#held.delete(job);
      job.notBeforeMs = 0;
      held.line.wake();
    }
  }

  #mustWait({ keys }: Job, { awaitsServing, firstTries }: Held): boolean {
    return firstTries.some(({ state }) => state !== "over") ||
      awaitsServing && keys.some((key) => this.#serving.has(key));
  }
}
