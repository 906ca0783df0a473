/** One question about an index, at the slots that this node owns. */

import { Hash } from "../../keyspace/redis/hashes/hash.ts";
import type { LoadTask, Results, Task } from "../../keyspace/redis/search/messages.ts";
import { loadRows, perform, statisticsFor } from "../../keyspace/redis/search/tasks.ts";
import type { KeyFilter } from "../../keyspace/context.ts";
import { openSession } from "../../keyspace/redis/session.ts";
import { rowName } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { assert } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Slice } from "../../platform/polling.ts";
import { type Call, type Caller, type Clock, MEMBER } from "../../platform/ports.ts";
import type { Ownership } from "../../replication/ownership.ts";
import { NO_IDENTITY } from "../../replication/write.ts";
import { rangeOf, slotOfKey } from "../../ring/keys.ts";
import { covers, type Plan, planQuery, timedOut } from "../../keyspace/search/engine.ts";
import type { Engine } from "../../storage/engine.ts";
import type { RunnableUnit } from "../../txn/batch.ts";
import { permissionsOf } from "../../acl/rights.ts";
import type { Transactions } from "../../txn/transactions.ts";
import { patienceOf } from "../databases.ts";
import { BLOCKED_MS, type Indexes, type NodeIndex } from "./indexes.ts";
import { documentAt } from "./page.ts";
import type { Moment, SlotIndex } from "./slot_index.ts";

/**
 * The most expired keys that a search deletes in one batch. `EXPIRED_FIELDS` is the most expired fields that it deletes
 * from each.
 */
const EXPIRED_KEYS = 128;
const EXPIRED_FIELDS = 256;
/** The fuel of a loaded document beyond its rows. It stays in the heap, where the garbage collector must copy it. */
const LOAD_FUEL = 8;
const NO_BYTES = new Uint8Array(0);

export interface QueryParts {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly ownership: Pick<Ownership, "ownerAt" | "clocks" | "ring">;
  readonly transactions: Pick<Transactions, "run" | "settle">;
  readonly indexes: Indexes;
}

type Result = Results[keyof Results];

/** The index has been dropped or altered during the query. */
export class IndexDropped extends Error {
  override name = "IndexDropped";
}

/**
 * Runs one search over slots of this node. Each slot's result reflects one moment after the request has arrived, and so
 * has all writes that were acknowledged before.
 */
export class NodeQuery {
  readonly #plan: Plan | undefined;
  readonly #isPatient: () => boolean;
  /** The test for the keys that the user may see, or undefined if it may see all. */
  readonly #mayRead: KeyFilter | undefined;
  /** When the query's TIMEOUT ends. */
  readonly #endMs: number;
  #slice: Slice;

  /** Plans the query. Throws CommandError if it is invalid. */
  constructor(
    private readonly parts: QueryParts,
    private readonly target: NodeIndex,
    private readonly task: Task,
    caller: Caller,
    private readonly call: Call,
  ) {
    this.#plan = "query" in task
      ? planQuery(target.entry.definition, task.query.kind, task.query.args)
      : undefined;
    const command = `ft.${"query" in task ? task.query.kind : "info"}`;
    this.#mayRead = permissionsOf(caller)?.searchFilter(command, target.entry.definition.prefixes);
    this.#endMs = parts.clock.monotonicMs() + (this.#plan?.timeoutMs ?? Infinity);
    this.#isPatient = patienceOf(call, parts.clock);
    this.#slice = parts.indexes.beginSlice();
  }

  /**
   * Runs the query at these slots, and resolves with their results. Rejects with KvError, CommandError or {@link
   * IndexDropped}.
   */
  async run(slots: readonly number[]): Promise<Result[]> {
    const indexes = slots.map((slot) => this.target.slots[slot]!);
    if (this.task.phase === "load") return [await this.#load(slots, this.task)];
    if (this.task.phase === "status") {
      const shown = indexes.filter((index, i) => i === 0 || !index.isEmpty);
      return await Array.fromAsync(shown, (index) => this.#statistics(index));
    }
    await Promise.all(slots.map((slot) => this.#settle(slot)));
    const results: Result[] = [];
    for (const index of indexes) {
      const isNeeded = results.length === 0 && index === indexes.at(-1);
      const result = await this.#ask(index, isNeeded);
      if (result !== undefined) results.push(result);
    }
    return results;
  }

  /** Waits until the slot's committed rows have all writes that were acknowledged before the search request arrived. */
  async #settle(slot: number): Promise<void> {
    const { transactions, ownership } = this.parts;
    await Promise.all(this.target.entry.definition.prefixes.map((prefix) => {
      const until = readBinary(rangeOf(bytesFromBinary(prefix)).until);
      return transactions.settle(slot, { space: 0, from: prefix, until }, this.#isPatient);
    }));
    await new Promise<void>((resolve, failed) => ownership.ownerAt(slot).confirm({ failed }, resolve));
  }

  /**
   * Brings one slot's search index up to date, and runs the search on it. Returns undefined for a slot without
   * documents, unless `isNeeded` asks for a result even then.
   */
  async #ask(index: SlotIndex, isNeeded: boolean): Promise<Result | undefined> {
    const { ownership, indexes, clock } = this.parts;
    const { slot } = index.rows;
    const nowMs = ownership.clocks.now(slot);
    // Only the source deletes keys while the cluster follows a Redis.
    const expires = ownership.ring?.following === undefined;
    const dueMax = expires ? EXPIRED_KEYS : Infinity;
    const backlog = index.stale.size;
    for (;;) {
      if (indexes.find(this.target.entry.id) !== this.target) throw new IndexDropped();
      ownership.ownerAt(slot).checkServing();
      const progress = indexes.advance(index, this.#slice);
      const due = progress === "current" ? index.dueAt(nowMs, dueMax) : [];
      if (progress === "blocked") await clock.sleep(BLOCKED_MS);
      else if (expires && due.length > 0) await this.#expire(slot, due);
      else if (progress === "current") {
        if (index.isEmpty && !isNeeded) return undefined;
        const result = await this.#atMoment(index, this.#expiredAmong(slot, due, nowMs));
        if (result !== undefined) return result;
      }
      if (!this.#isPatient()) {
        const isCatchingUp = index.isScanning || index.stale.size < backlog || due.length > 0;
        throw this.#notReady(index, isCatchingUp || index.isLocked);
      }
      await this.#pause(indexes.slices.next());
    }
  }

  /**
   * The error for an index that is not up to date in time. If it is advancing, the code is `overloaded` with a slot,
   * which makes the client wait beyond its timeout.
   */
  #notReady({ rows: { slot }, definition }: SlotIndex, isAdvancing: boolean): KvError {
    const index = `the index ${definition.name} of slot ${slot}`;
    return isAdvancing
      ? new KvError("overloaded", `${index} is not up to date yet`, { slot })
      : new KvError("unavailable", `${index} cannot keep up with the writes to its keys; try again`);
  }

  #expiredAmong(slot: number, due: readonly string[], nowMs: number): ReadonlySet<string> {
    return new Set(
      due.filter((key) => (this.parts.engine.rowInfo(slot, 0, key)?.expiresAtMs || Infinity) <= nowMs),
    );
  }

  /**
   * Runs the query on the index and its documents as they are now. Returns undefined if that state could not be kept to
   * the end, so that the query must begin again.
   */
  async #atMoment(index: SlotIndex, hidden: ReadonlySet<string>): Promise<Result | undefined> {
    if (this.#plan === undefined) return this.#statistics(index);
    const { meter, slices } = this.parts.indexes;
    const moment = index.enter();
    try {
      const steps = this.#steps(index, this.#plan, moment, hidden);
      while (!moment.isLost) {
        const step = steps.next();
        if (step.done) return step.value;
        meter.spend(1);
        if (this.#slice.isOver()) await this.#pause(slices.nextForResult());
      }
      return undefined;
    } finally {
      index.leave(moment);
    }
  }

  #steps(index: SlotIndex, plan: Plan, moment: Moment, hidden: ReadonlySet<string>): Steps<Result> {
    const { task, parts: { engine, indexes: { meter } } } = this;
    assert(task.phase === "terms" || task.phase === "execute", "only a query needs a moment");
    const load = (key: string) => {
      meter.spend(LOAD_FUEL);
      return index.load(moment, key);
    };
    const mayRead = this.#mayRead;
    const admits = (key: string) => !hidden.has(key) && (mayRead === undefined || mayRead(key));
    const admitsAll = hidden.size === 0 && mayRead === undefined;
    const source = admitsAll ? { load } : { load, admits };
    return perform(
      meter,
      { index: index.index, source, lsn: engine.slot(index.rows.slot).committedLsn },
      plan,
      task,
    );
  }

  /** Loads those documents of a page that are in these slots. */
  #load(slots: readonly number[], { keys }: LoadTask): Promise<Result> {
    const { engine, indexes: { meter } } = this.parts;
    const lsns = new Map(keys);
    const slotOf = (key: string) => slotOfKey(engine.options.settings, key);
    const { definition } = this.target.entry;
    const source = {
      admits: (key: string) =>
        slots.includes(slotOf(key)) && covers(definition, key) && this.#mayRead?.(key) !== false,
      load: (key: string) => documentAt(this.target.slots[slotOf(key)]!, key, lsns.get(key)!),
    };
    return this.#inSlices(loadRows(meter, source, this.#plan!, lsns.keys()));
  }

  #statistics({ index }: SlotIndex): Promise<Result> {
    return this.#inSlices(statisticsFor(this.parts.indexes.meter, index, this.#mayRead));
  }

  async #inSlices(steps: Steps<Result>): Promise<Result> {
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      if (this.#slice.isOver()) await this.#pause(this.parts.indexes.slices.nextForResult());
    }
  }

  async #pause(nextSlice: Promise<void>): Promise<void> {
    await nextSlice;
    if (this.parts.clock.monotonicMs() >= this.#endMs) throw timedOut(this.#plan!);
    if (this.call.timeLeftMs() <= 0) {
      throw new KvError("unavailable", "the search has taken longer than its timeout");
    }
    this.#slice = this.parts.indexes.beginSlice();
  }

  /**
   * Deletes these keys, or their fields, if they have expired. A search does that first, because nobody may see a key
   * gone before its delete is logged.
   */
  #expire(slot: number, keys: readonly string[]): Promise<unknown> {
    const units = keys.map(expiryUnit);
    const batch = { slot, units, caller: MEMBER, identity: NO_IDENTITY, requestHash: 1, untilMs: Infinity };
    const isAbandoned = () => !this.#isPatient();
    return new Promise((done, failed) =>
      this.parts.transactions.run({ ...batch, kind: "read", isAbandoned }, { done, failed })
    );
  }
}

/** A unit that deletes the key's expired fields. Merely looking at the key deletes it if it has expired itself. */
function expiryUnit(key: string, connection: number): RunnableUnit {
  const run: RunnableUnit["run"] = (context) => {
    Hash.reap(openSession(context, 0, 2), key, EXPIRED_FIELDS);
    return NO_BYTES;
  };
  return { keys: [rowName(0, key)], connection, age: 0, stay: true, onlyInspects: () => true, run };
}
