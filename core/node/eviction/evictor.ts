/** Chooses victims, and deletes them by records. */

import { garbageOf } from "../../keyspace/tree/garbage.ts";
import { rowName } from "../../keyspace/rows.ts";
import { KvError } from "../../platform/errors.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Ownership } from "../../replication/ownership.ts";
import type { SlotOwner } from "../../replication/slot_owner.ts";
import type { EvictionPolicy } from "../../ring/maxmemory.ts";
import type { Engine } from "../../storage/engine.ts";
import type { Candidate, Eligible, Victim } from "../../storage/victims.ts";
import { isFileFree } from "../../txn/slot.ts";
import type { Transactions } from "../../txn/transactions.ts";
import { inRecords } from "../delete_records.ts";
import type { GarbageMeter } from "./garbage_meter.ts";

const SAMPLES_PER_VICTIM = 16;
/**
 * The most keys that one call of `Evictor.round` evicts. `ROUND_PAGES` limits the pages of collections that it reads to
 * learn their sizes. Both must exceed what clients add during a commit.
 */
const ROUND_KEYS = 8192;
const ROUND_PAGES = 8192;
/** The number of index rows that sampling visits in one turn. */
const TURN_VISITS = 65_536;
const TURN_SCANNED = 4 * TURN_VISITS;
/**
 * Keys with a TTL are found by a scan if there are fewer than this multiple of the sample size. Sampling would then
 * visit so much of the index that a scan is cheaper.
 */
const SPARSE_FACTOR = 16;
/** The longest that eviction waits for a chosen key that is delegated or pinned. After that the key is spared. */
const WAIT_MS = 250;

interface Sample {
  readonly found: readonly Candidate[];
  /** Whether the sample contains every key that the eviction policy allows to be evicted. */
  readonly isAll: boolean;
}

export interface EvictorParts {
  readonly engine: Engine;
  readonly ownership: Pick<Ownership, "owners" | "ring">;
  readonly transactions: Pick<Transactions, "of" | "expired">;
  readonly clock: Clock;
}

export class Evictor {
  evictedKeys = 0;

  constructor(private readonly parts: EvictorParts, private readonly garbage: GarbageMeter) {}

  /**
   * Evicts about `bytes` bytes, which are expected to be in `keys` keys. Resolves when the deletes have committed or
   * failed. The result is true if even evicting every key that the policy allows frees too little.
   *
   * @param eligibleKeys about how many keys the policy allows to be evicted
   */
  async round(policy: EvictionPolicy, bytes: number, keys: number, eligibleKeys: number): Promise<boolean> {
    const { ownership } = this.parts;
    const setting = ownership.ring?.maxmemory;
    const eligible = { ...policy, slots: ownership.owners };
    const wanted = SAMPLES_PER_VICTIM * Math.min(keys, ROUND_KEYS);
    const isSparse = policy.needsTtl && eligibleKeys <= Math.min(SPARSE_FACTOR * wanted, ROUND_KEYS);
    const { found, isAll } = await (isSparse ? this.#allExpiring(eligible) : this.#sample(eligible, wanted));
    const best = highest(found, isAll ? ROUND_KEYS : wanted / SAMPLES_PER_VICTIM);
    const { chosen, isEnough } = this.#choose(best, eligible, bytes);
    const isWanted = () => ownership.ring?.maxmemory === setting;
    await Promise.all(
      [...Map.groupBy(chosen, ({ slot }) => slot)].flatMap(([slot, all]) => this.#evict(slot, all, isWanted)),
    );
    return isAll && chosen.length === found.length && !isEnough;
  }

  async #sample(eligible: Eligible, wanted: number): Promise<Sample> {
    const { engine: { victims }, clock } = this.parts;
    const found: Candidate[] = [];
    for (let unvisited = victims.rows;; await clock.nextSlice()) {
      unvisited -= victims.sample(eligible, found, wanted, Math.min(unvisited, TURN_VISITS));
      if (unvisited === 0 || found.length === wanted) return { found, isAll: unvisited === 0 };
    }
  }

  async #allExpiring(eligible: Eligible): Promise<Sample> {
    const { engine: { victims }, clock } = this.parts;
    const found: Candidate[] = [];
    for (let from = 0; from < victims.rows; from += TURN_SCANNED) {
      if (from > 0) await clock.nextSlice();
      victims.scanExpiring(eligible, found, from, TURN_SCANNED);
    }
    return { found, isAll: true };
  }

  #choose(
    best: readonly Candidate[],
    eligible: Eligible,
    bytes: number,
  ): { chosen: Victim[]; isEnough: boolean } {
    const { engine } = this.parts;
    const chosen: Victim[] = [];
    let pagesLeft = ROUND_PAGES;
    for (const candidate of best) {
      const victim = engine.victims.victimOf(candidate, eligible);
      if (victim === undefined) continue;
      const row = victim.mayHavePages ? engine.readRow(victim.slot, victim.space, victim.key) : undefined;
      const garbage = row && garbageOf(row);
      const pages = garbage && this.garbage.measure(victim.slot, garbage, pagesLeft);
      chosen.push(victim);
      pagesLeft -= pages?.pages ?? 0;
      bytes -= victim.bytes + (pages?.bytes ?? 0);
      if (bytes <= 0 || pages?.rest !== undefined) return { chosen, isEnough: true };
    }
    return { chosen, isEnough: false };
  }

  /**
   * Deletes the victims in one slot, and returns a promise for each commit. A key that is delegated or pinned waits as
   * a native delete would, since its holder may have changed it.
   */
  #evict(slot: number, victims: readonly Victim[], isWanted: () => boolean): Promise<void>[] {
    const { ownership, transactions, clock } = this.parts;
    const owner = ownership.owners.get(slot)!;
    const keys = transactions.of(owner);
    if (keys === undefined || !isWanted()) return [];
    const { free = [], used = [] } = Object.groupBy(
      victims,
      ({ space, key }) => keys.admits(rowName(space, key), true, Infinity) ? "free" : "used",
    );
    const commits = used.map((victim) =>
      new Promise<void>((resolve) =>
        keys.wait(rowName(victim.space, victim.key), true, {
          untilMs: clock.monotonicMs() + WAIT_MS,
          resume: () => resolve(isWanted() ? this.#log(owner, [victim]) : undefined),
          failed: () => resolve(),
        })
      )
    );
    for (const group of inRecords(free)) commits.push(this.#log(owner, group));
    return commits;
  }

  /**
   * Appends a record that evicts the victims, and waits for its commit. It spares keys that have been written since
   * they were chosen: they may have lost their TTLs.
   */
  async #log(owner: SlotOwner, victims: readonly Victim[]): Promise<void> {
    const { appender } = owner;
    if (owner.writeRefusal() !== undefined) return;
    try {
      const unchanged = victims.filter(({ space, key, version }) =>
        isFileFree(this.parts.engine, key, "write") &&
        appender.head(space, key).changedLsn === version
      );
      if (unchanged.length === 0) return;
      await new Promise<void>((done, failed) =>
        appender.whenCommitted(appender.evict(unchanged), { done, failed })
      );
      this.evictedKeys += unchanged.length;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }
}

/**
 * The `count` candidates with the highest scores, highest first. Sorting the bare scores first is several times faster
 * than sorting all candidates.
 */
function highest(candidates: readonly Candidate[], count: number): Candidate[] {
  const least = new Float64Array(candidates.map(({ score }) => score)).sort().at(-count) ?? -Infinity;
  return candidates.filter(({ score }) => score >= least).sort((a, b) => b.score - a.score).slice(0, count);
}
