/** One question about an index, at the slots that this node owns. */

import { Hash } from "../../keyspace/redis/hashes/hash.ts";
import type { KeyedRow, LoadTask, Results, Task } from "../../keyspace/redis/search/messages.ts";
import { loadRows, perform, statisticsFor } from "../../keyspace/redis/search/tasks.ts";
import type { KeyFilter } from "../../keyspace/context.ts";
import { openSession } from "../../keyspace/redis/session.ts";
import { rowName } from "../../keyspace/rows.ts";
import { checkRoomForResult, type Slice, type SlicePorts } from "../../keyspace/sliced_work.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { assert } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { type Call, type Caller, MEMBER } from "../../platform/ports.ts";
import type { Ownership } from "../../replication/ownership.ts";
import { NO_IDENTITY } from "../../replication/write.ts";
import { rangeOf, slotOfKey } from "../../ring/keys.ts";
import {
  ChunkedList,
  covers,
  type IndexSnapshot,
  type Plan,
  planQuery,
  SearchIndex,
  timedOut,
} from "../../keyspace/search/engine.ts";
import type { Engine } from "../../storage/engine.ts";
import type { RunnableUnit } from "../../txn/batch.ts";
import { permissionsOf } from "../../acl/rights.ts";
import { isWhole } from "../../txn/slot.ts";
import type { Transactions } from "../../txn/transactions.ts";
import { patienceOf } from "../databases.ts";
import { BLOCKED_MS, type Indexes, INFO_FUEL, type NodeIndex } from "./indexes.ts";
import { documentAt } from "./page.ts";
import { SnapshotLost } from "./row_snapshot.ts";
import { Reader, type Reading, type SlotIndex } from "./slot_index.ts";

/**
 * The most expired keys that a search deletes in one batch. `EXPIRED_FIELDS` is the most expired fields that it deletes
 * from each.
 */
const EXPIRED_KEYS = 128;
const EXPIRED_FIELDS = 256;
/** The fuel of a loaded document beyond its rows. It stays in the heap, where the garbage collector must copy it. */
const LOAD_FUEL = 8;
/** A search waits for a built index for this share of its time, and then tells its client to ask again. */
const WAITING_SHARE = 0.8;
/** FT.INFO waits this long for a large unit, for another index's large document, or for many expired keys. */
const INFO_WAIT_MS = 250;
const NO_BYTES = new Uint8Array(0);

export interface QueryParts extends SlicePorts {
  readonly engine: Engine;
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
  /** When the search stops waiting for a pass of a built index. A new request would need a later pass. */
  readonly #waitsUntilMs: number;
  /** When `INFO_WAIT_MS` ends. It is Infinity for a query. */
  readonly #infoDueMs: number;
  /** The fuel that the request has spent on indexing. */
  #indexingFuel = 0;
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
    this.#waitsUntilMs = parts.clock.monotonicMs() + WAITING_SHARE * call.timeLeftMs();
    this.#infoDueMs = task.phase === "info" ? parts.clock.monotonicMs() + INFO_WAIT_MS : Infinity;
    this.#isPatient = patienceOf(call, parts.clock);
    this.#slice = parts.indexes.beginSlice();
  }

  /**
   * Runs the query at these slots, and resolves with their results. Rejects with KvError, CommandError or {@link
   * IndexDropped}.
   */
  async run(slots: readonly number[]): Promise<Result[]> {
    if (this.task.phase === "load") return [await this.#load(slots, this.task)];
    if (this.task.phase === "status") {
      const shown = slots.filter((slot, i) =>
        i === 0 || !this.#at(slot).isEmpty || this.#at(slot).isBuilding
      );
      return await Array.fromAsync(
        shown,
        (slot) => this.#statistics(this.#at(slot), this.#at(slot).builtShare),
      );
    }
    await Promise.all(slots.map((slot) => this.#settle(slot)));
    // The slots are read one by one. With a later time for each, each might have to commit an expiry in turn.
    const timesMs = slots.map((slot) => this.parts.ownership.clocks.now(slot));
    await Promise.all(slots.flatMap((slot, i) => this.#expireKnown(this.#at(slot), timesMs[i]!) ?? []));
    const results: Result[] = [];
    for (const [i, slot] of slots.entries()) {
      const isNeeded = results.length === 0 && i === slots.length - 1;
      const result = await this.#ask(slot, timesMs[i]!, isNeeded);
      if (result !== undefined) results.push(result);
    }
    return results;
  }

  /** Returns the slot's index. It may be another after each pause, since a thinned one is replaced. */
  #at(slot: number): SlotIndex {
    return this.target.slots[slot]!;
  }

  /** Waits until the slot's committed rows have all writes that were acknowledged before the search request arrived. */
  async #settle(slot: number): Promise<void> {
    const { transactions, ownership } = this.parts;
    const isSkipped = () => this.#skipsBlocked(this.#at(slot));
    const isWanted = () => this.#isPatient() && !isSkipped();
    await Promise.all(this.target.entry.definition.prefixes.map((prefix) => {
      const until = readBinary(rangeOf(bytesFromBinary(prefix)).until);
      return transactions.settle(slot, { space: 0, from: prefix, until }, isWanted);
    })).catch((error) => {
      if (!isSkipped()) throw error;
    });
    await new Promise<void>((resolve, failed) => ownership.ownerAt(slot).confirm({ failed }, resolve));
  }

  /**
   * Brings one slot's search index up to date, and runs the search on it. Returns undefined for a slot without
   * documents, unless `isNeeded` asks for a result even then.
   *
   * @param nowMs the time of the search, by the slot's clock
   */
  async #ask(slot: number, nowMs: number, isNeeded: boolean): Promise<Result | undefined> {
    const { indexes } = this.parts;
    const expires = this.#mayExpire();
    for (;;) {
      const index = this.#at(slot);
      const source = this.#sourceFor(slot);
      if (source === undefined) return await this.#statistics(index, index.indexedShare);
      try {
        using reader = new Reader(source, nowMs, expires ? EXPIRED_KEYS : Infinity);
        const reading = await this.#wait(slot, reader);
        if (reading === undefined) continue;
        if (reading.index === undefined && !isNeeded && !index.isBuilding) return undefined;
        if (!expires || reading.due.length === 0) return await this.#read(index, reading, nowMs);
        if (reading.due.length === EXPIRED_KEYS && this.#isInfoOverdue()) {
          return await this.#statistics(this.#at(slot), index.indexedShare);
        }
        await this.#expire(slot, reading.due);
        if (this.#hasWaitedEnough()) throw notReady(index);
      } catch (error) {
        if (!(error instanceof SnapshotLost)) throw error;
        if (!this.#isPatient()) throw outrun(index);
      } finally {
        indexes.sweep(source);
      }
      await this.#pause();
    }
  }

  /** Returns the index to wait for and read, or undefined if the task is FT.INFO, and would have to wait long. */
  #sourceFor(slot: number): SlotIndex | undefined {
    const { ownership, indexes } = this.parts;
    if (indexes.find(this.target.entry.id) !== this.target) throw new IndexDropped();
    ownership.ownerAt(slot).checkServing();
    const source = indexes.sourceFor(this.#at(slot), this.#plan);
    if (this.task.phase !== "info") return source;
    const isFarBehind = indexes.isFarBehind(source, INFO_FUEL - this.#indexingFuel);
    return isFarBehind || this.#skipsBlocked(source) ? undefined : source;
  }

  /** Whether the task is FT.INFO, and no longer waits for this index, which cannot work now. */
  #skipsBlocked(index: SlotIndex): boolean {
    return this.#isInfoOverdue() && (index.isLocked || index.waitsForLargeJob);
  }

  #isInfoOverdue(): boolean {
    return this.parts.clock.monotonicMs() >= this.#infoDueMs;
  }

  /** Works on the reader's index until it may read. Returns undefined if the search should no longer use that index. */
  async #wait(slot: number, reader: Reader): Promise<Reading | undefined> {
    const { indexes, clock } = this.parts;
    const { source } = reader;
    const slice = { isOver: () => reader.reading !== undefined || this.#slice.isOver() };
    do {
      const fuelBefore = indexes.meter.spent();
      const progress = indexes.advance(source, slice);
      this.#indexingFuel += indexes.meter.spent() - fuelBefore;
      if (reader.reading !== undefined) break;
      if (progress === "blocked") await clock.sleep(BLOCKED_MS);
      const isInPass = source.isReadable && !source.isBuilding;
      if (isInPass ? this.#hasWaitedEnough() : !this.#isPatient()) throw notReady(source);
      await this.#pause();
    } while (this.#sourceFor(slot) === source && reader.reading === undefined);
    return reader.reading;
  }

  #hasWaitedEnough(): boolean {
    return this.parts.clock.monotonicMs() >= this.#waitsUntilMs || this.call.timeLeftMs() <= 0;
  }

  /** Performs the task on snapshots of the index and its documents. Rejects with {@link SnapshotLost}. */
  #read(index: SlotIndex, { index: snapshot, rows, due }: Reading, nowMs: number): Promise<Result> {
    const { task, parts: { indexes: { meter } } } = this;
    snapshot ??= new SearchIndex(index.definition).snapshot();
    for (const key of due) if (rows.expiryOf(key) <= nowMs) snapshot.hide(key);
    if (this.#plan === undefined) return this.#statisticsOf(snapshot, index.builtShare);
    assert(task.phase === "terms" || task.phase === "execute", "only a query reads a snapshot");
    const load = (key: string) => {
      meter.spend(LOAD_FUEL);
      return rows.document(key, index.type);
    };
    const source = this.#mayRead === undefined ? { load } : { load, admits: this.#mayRead };
    return this.#inSlices(perform(meter, { index: snapshot, source, lsn: rows.lsn }, this.#plan, task));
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
      load: (key: string) => documentAt(this.#at(slotOf(key)), key, lsns.get(key)!),
    };
    return this.#inSlices(loadRows(meter, source, this.#plan!, lsns.keys())).catch((error) => {
      if (!(error instanceof SnapshotLost)) throw error;
      return { rows: new ChunkedList<KeyedRow>(meter) };
    });
  }

  /** Returns the statistics of the index as it is, however far it is behind. */
  async #statistics(index: SlotIndex, indexedShare: number | undefined): Promise<Result> {
    const source = index.former ?? index;
    try {
      using snapshot = (source.isEmpty ? new SearchIndex(source.definition) : source.index).snapshot();
      return await this.#statisticsOf(snapshot, indexedShare);
    } finally {
      this.parts.indexes.sweep(source);
    }
  }

  async #statisticsOf(snapshot: IndexSnapshot, indexedShare: number | undefined): Promise<Result> {
    const statistics = await this.#inSlices(statisticsFor(this.parts.indexes.meter, snapshot, this.#mayRead));
    return { ...statistics, indexedShare };
  }

  async #inSlices<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      this.parts.indexes.meter.spend(1);
      if (!this.#slice.isOver()) continue;
      checkRoomForResult(this.parts);
      await this.#pause();
    }
  }

  async #pause(): Promise<void> {
    await this.parts.clock.nextSlice();
    if (this.parts.clock.monotonicMs() >= this.#endMs) throw timedOut(this.#plan!);
    if (this.call.timeLeftMs() <= 0) {
      throw new KvError("unavailable", "the search has taken longer than its timeout");
    }
    this.#slice = this.parts.indexes.beginSlice();
  }

  /** Whether the search deletes expired keys. While the cluster follows a Redis, only that source does. */
  #mayExpire(): boolean {
    return this.parts.ownership.ring?.following === undefined;
  }

  /** Deletes one batch of the keys that the index already knows to have expired. Returns undefined if there are none. */
  #expireKnown(index: SlotIndex, nowMs: number): Promise<unknown> | undefined {
    const due = this.#mayExpire() ? (index.former ?? index).dueAt(nowMs, EXPIRED_KEYS) : [];
    return due.length > 0 && index.isReadable ? this.#expire(index.rows.slot, due) : undefined;
  }

  /**
   * Deletes these keys, or their fields, if they have expired. A search does that first, because nobody may see a key
   * gone before its delete is logged.
   */
  #expire(slot: number, keys: readonly string[]): Promise<unknown> {
    const units = keys.map(expiryUnit);
    const batch = { slot, units, caller: MEMBER, identity: NO_IDENTITY, requestHash: 1, untilMs: Infinity };
    const isAbandoned = () => this.#hasWaitedEnough();
    return new Promise((done, failed) =>
      this.parts.transactions.run({ ...batch, kind: "read", isAbandoned }, { done, failed })
    );
  }
}

/**
 * The error for an index that is not up to date in time. If it is advancing, the code is `overloaded` with a slot, which
 * makes the client wait beyond its timeout.
 */
function notReady(index: SlotIndex): KvError {
  const { engine, slot } = index.rows;
  const message = `the index ${index.definition.name} of slot ${slot} is not up to date yet`;
  return isWhole(engine, slot, 0)
    ? new KvError("overloaded", message, { slot })
    : new KvError("unavailable", message);
}

/** The error for a search whose snapshot has lost a document that it needs. */
function outrun({ definition }: SlotIndex): KvError {
  return new KvError(
    "unavailable",
    `too many documents of the index ${definition.name} were overwritten during the search; ` +
      "try again, declare the fields that it reads SORTABLE, or add memory (memoryBytesMax)",
  );
}

/** A unit that deletes the key's expired fields. Merely looking at the key deletes it if it has expired itself. */
function expiryUnit(key: string, connection: number): RunnableUnit {
  const run: RunnableUnit["run"] = (context) => {
    Hash.reap(openSession(context, 0, 2), key, EXPIRED_FIELDS);
    return NO_BYTES;
  };
  return { keys: [rowName(0, key)], connection, age: 0, stay: true, onlyInspects: () => true, run };
}
