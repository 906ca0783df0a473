/**
 * The order within a connection. A job waits for each earlier unfinished one, unless both go in the same batch.
 * Under the order `keys` it does so only if:
 *
 * 1. they share a key;
 * 2. one of them writes, and one is *wide*: it has several keys, none, or unknown ones;
 * 3. it signals, and the earlier one is a write under another name.
 *
 * So `HSET job; LPUSH queue; PUBLISH wake` keep their order, and 16 SETs take one commit.
 */

import type { Job } from "./job.ts";

/** The setting `redisOrder`. */
export type Order = "keys" | "strict";

/** The jobs are in flight, unsent, or in several batches. */
export const HELD = Symbol("held");

/** Where some earlier jobs are: undefined if there are none, or else the one unsent batch that has them all. */
export type Place<B> = B | typeof HELD | undefined;

/** Summarizes the earlier jobs of one pass over a connection, so that each further one is decided in O(keys). */
export class Precedence<B> {
  /** Without the database: MOVE and COPY reach the same key in another one. */
  readonly #byKey = new Map<string, Place<B>>();
  readonly #writesByName = new Map<string, Place<B>>();
  #all: Place<B>;
  #writes: Place<B>;
  #wide: Place<B>;
  #wideWrites: Place<B>;

  constructor(private readonly order: Order) {}

  /** No further job can be sent. */
  get holdsAll(): boolean {
    return (this.order === "strict" ? this.#all : this.#wideWrites) === HELD;
  }

  /** Where the jobs are that this one must not overtake. */
  of(job: Job): Place<B> {
    if (this.order === "strict" || job.writes && job.isWide) return this.#all;
    let place = job.writes ? this.#wide : job.isWide ? this.#writes : this.#wideWrites;
    for (const key of job.bareKeys) place = join(place, this.#byKey.get(key));
    if (!job.signals) return place;
    for (const [name, other] of this.#writesByName) if (name !== job.name) place = join(place, other);
    return place;
  }

  add(job: Job, place: B | typeof HELD): void {
    this.#all = join(this.#all, place);
    for (const key of job.bareKeys) this.#byKey.set(key, join(this.#byKey.get(key), place));
    if (job.isWide) this.#wide = join(this.#wide, place);
    if (!job.writes) return;
    this.#writes = join(this.#writes, place);
    this.#writesByName.set(job.name, join(this.#writesByName.get(job.name), place));
    if (job.isWide) this.#wideWrites = join(this.#wideWrites, place);
  }
}

function join<B>(a: Place<B>, b: Place<B>): Place<B> {
  return a === undefined || a === b ? b : b === undefined ? a : HELD;
}
