/** The service `Databases`: scans and counts the Redis databases in the slots that this node owns. */

import type { Settle } from "./settle.ts";
import { stillSweeping } from "./sweeper.ts";
import { databaseRefusal, permissionsOf } from "../acl/rights.ts";
import { garbageOf } from "../keyspace/tree/garbage.ts";
import { denialText } from "../keyspace/redis/denial.ts";
import { matchingOf } from "../keyspace/protocol/glob.ts";
import { decodeRowName, keyOfName, RowType, Space, spaceOfName, TYPE_NAMES } from "../keyspace/rows.ts";
import { isAttached } from "../keyspace/session_rows.ts";
import type { Steps } from "../keyspace/steps.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { KEYS_PER_SIZE_CHECK } from "../platform/limits.ts";
import { Pacer, SLICE_MS } from "../platform/pacer.ts";
import type { Call, Caller, Clock, Services } from "../platform/ports.ts";
import { ALL_LOW_DATABASES, checkDatabase, isHighDatabase } from "../platform/spaces.ts";
import type { SlotClocks } from "../replication/slot_clocks.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkWholeCopy } from "../ring/following.ts";
import type { Ring } from "../ring/ring.ts";
import { checkSlots } from "../ring/keys.ts";
import { databases } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { ScanReply, ScanRequest, SizesReply, SizesRequest } from "../../proto/gen/kv/v1/databases.ts";

/** The longest that a request waits for delegated keys to be written back. Its client then asks again. */
const SETTLE_WAIT_MS = 2500;
const SWEEP_POLL_MS = 2;
/** A page of a scan ends when it has `PAGE_BYTES` of keys, or has taken `PAGE_MS`. */
const PAGE_BYTES = 256 << 10;
const PAGE_MS = 8;
/** The number of keys that are sampled to estimate a database's mean TTL. */
const TTL_SAMPLES = 512;
/**
 * The sample size for estimating how many hashes with field TTLs each database has. Each such hash has one row in
 * `Space.Timers`, and those rows are sampled.
 */
const TIMER_SAMPLES = 256;
const EMPTY = new Uint8Array(0);

/** The part of `Ownership` that scans and key counts need. */
type ScannedSlots = {
  readonly ring?: Ring | undefined;
  ownerAt(slot: number): Pick<SlotOwner, "checkServing" | "confirm">;
  readonly clocks: Pick<SlotClocks, "now">;
};

/**
 * Serves scans and key counts of the Redis databases. It keeps no state between calls, so a scan goes on at a slot's
 * next owner.
 */
export class Databases {
  constructor(
    private readonly engine: Engine,
    private readonly slots: ScannedSlots,
    private readonly settle: Settle,
  ) {}

  bind(services: Services): void {
    services.unary(databases.scan, (request, caller, call) => this.scan(request, caller, call));
    services.unary(databases.sizes, (request, caller, call) => this.sizes(request, caller, call));
  }

  async scan(request: ScanRequest, caller: Caller, call: Call): Promise<ScanReply> {
    const { slots, db, count, position } = request;
    const { clock, settings } = this.engine.options;
    checkSlots(slots, settings.msn);
    checkDatabase(db);
    const refusal = databaseRefusal(caller, db);
    if (refusal !== undefined) throw refusal;
    if (count === 0) throw new KvError("invalid", "a scan needs a count above 0");
    // A slot is settled at its start only. A key that is created later need not be found.
    const settle = (slot: number) =>
      slot === slots[0] && position > 0
        ? undefined
        : this.settle(slot, { space: db }, patienceOf(call, clock));
    const ready = await this.#ready(this.#likelyVisited(request), settle);
    const page = new Page(request, caller, clock.monotonicMs() + PAGE_MS);
    while (page.slotsDone < ready.length) {
      const slot = ready[page.slotsDone]!;
      const { rows, next } = this.engine.scans.scanRows(
        slot,
        db,
        page.position,
        Math.min(KEYS_PER_SIZE_CHECK, count - page.visited),
      );
      const nowMs = this.slots.clocks.now(slot);
      for (const { key, type, expiresAtMs, valueBytes } of rows) {
        const isShort = key.length + valueBytes < (request.minBytes ?? 0);
        if (isShort && (type === RowType.String || !this.#hasPages(slot, db, key))) page.visited++;
        else page.visit(key, TYPE_NAMES[type], expiresAtMs > 0 && expiresAtMs <= nowMs);
      }
      this.slots.ownerAt(slot).checkServing();
      page.position = next;
      if (next === 0) page.slotsDone++;
      const selecting = page.select();
      if (!selecting.next().done) {
        await finishWhileWanted(selecting, call, clock);
        break;
      }
      if (page.isFull(clock.monotonicMs())) break;
    }
    checkWholeCopy(this.slots.ring);
    return page;
  }

  async sizes(request: SizesRequest, caller: Caller, call: Call): Promise<SizesReply> {
    const { slots, estimate, flush, db, withoutSessions } = request;
    const { engine } = this;
    checkSlots(slots, engine.options.settings.msn);
    if (flush) checkFlush(caller, db === undefined ? ["flushall"] : ["flushdb", "flushall"]);
    else if (!countsAll(caller)) checkAll(caller, "read");
    const isWanted = patienceOf(call, engine.options.clock);
    const ready = await this.#ready(
      slots,
      (slot) => estimate ? undefined : this.settle(slot, { space: db }, isWanted),
    );
    for (const slot of flush && !estimate ? ready : []) await this.#swept(slot, db, isWanted);
    // INFO and the load itself count what has arrived so far.
    if (!estimate && !flush) checkWholeCopy(this.slots.ring);
    const high = new Set(ready.flatMap((slot) => engine.slot(slot).highDatabases()));
    if (db !== undefined && isHighDatabase(db)) high.add(db);
    const dbs = [...ALL_LOW_DATABASES, ...high];
    const total = (countOf: (slot: number, db: number) => number) =>
      dbs.map((db) => ready.reduce((sum, slot) => sum + countOf(slot, db), 0));
    const leftOut = this.#attachedKeys(withoutSessions ? ready : []);
    const keys = total((slot, db) => engine.rowCount(slot, db)).map((count, i) =>
      count - (leftOut.get(dbs[i]!) ?? 0)
    );
    const expiring = total((slot, db) => engine.slot(slot).expiringIn(db));
    const ttlSumsMs = expiring.map((count, i) =>
      estimate && count > 0 ? count * this.#meanTtlMs(ready, dbs[i]!) : 0
    );
    const expiringHashes = estimate ? this.#expiringHashes(ready, dbs, keys) : [];
    for (const slot of ready) this.slots.ownerAt(slot).checkServing();
    return { keys, expiring, ttlSumsMs, expiringHashes, slotsDone: ready.length, highDatabases: [...high] };
  }

  /** Counts the keys of sessions in these slots, by database. */
  #attachedKeys(slots: readonly number[]): Map<number, number> {
    const counts = new Map<number, number>();
    for (const slot of slots) {
      for (const name of this.engine.scans.rowKeys(slot, Space.Attached)) {
        const db = spaceOfName(name);
        if (isAttached(this.engine, slot, db, keyOfName(name))) counts.set(db, (counts.get(db) ?? 0) + 1);
      }
    }
    return counts;
  }

  /** Resolves when the slot has no flushed keys left in the database, or in any database if `db` is undefined. */
  async #swept(slot: number, db: number | undefined, isWanted: () => boolean): Promise<void> {
    const view = this.engine.slot(slot);
    while (db === undefined ? view.hasFloors : view.floorOf(db) > 0) {
      this.slots.ownerAt(slot).checkServing();
      if (!isWanted()) throw stillSweeping(slot);
      await this.engine.options.clock.sleep(SWEEP_POLL_MS);
    }
  }

  #hasPages(slot: number, db: number, key: string): boolean {
    const row = this.engine.readUncached(slot, key, db);
    return row !== undefined && garbageOf(row) !== undefined;
  }

  /** Estimates the mean remaining TTL in the database from a sample. Returns 0 if no key of the sample has a TTL. */
  #meanTtlMs(slots: readonly number[], db: number): number {
    const expiring = slots.filter((slot) => this.engine.slot(slot).expiringIn(db) > 0);
    const ttls = expiring.flatMap((slot) => {
      const times = this.engine.scans.sampleExpiries(slot, db, Math.ceil(TTL_SAMPLES / expiring.length));
      const nowMs = this.slots.clocks.now(slot);
      return times.map((expiresAtMs) => expiresAtMs - nowMs).filter((ms) => ms > 0);
    });
    return ttls.reduce((sum, ms) => sum + ms, 0) / Math.max(1, ttls.length);
  }

  /**
   * Estimates how many hashes with field TTLs each of `dbs` has, given their key counts `keys`. Each such hash has one
   * row in `Space.Timers`. Those are sampled, because only a row's value names the database.
   */
  #expiringHashes(slots: readonly number[], dbs: readonly number[], keys: readonly number[]): number[] {
    const { engine } = this;
    const total = slots.reduce((sum, slot) => sum + engine.rowCount(slot, Space.Timers), 0);
    if (keys.filter((count) => count > 0).length <= 1) return keys.map((count) => Math.min(count, total));
    const counts = new Map<number, number>();
    for (const slot of slots) {
      const timers = engine.rowCount(slot, Space.Timers);
      if (timers === 0) continue;
      const sample = [
        ...engine.scans.rowKeys(slot, Space.Timers).take(Math.ceil(TIMER_SAMPLES * timers / total)),
      ];
      for (const key of sample) {
        const name = engine.readUncached(slot, key, Space.Timers)?.value;
        if (name === undefined) continue;
        const { space } = decodeRowName(name);
        counts.set(space, (counts.get(space) ?? 0) + timers / sample.length);
      }
    }
    return dbs.map((db, i) => Math.min(counts.get(db) ?? 0, keys[i]!));
  }

  /**
   * Returns the slots that a page of the scan will probably visit: the first ones that together have `count` keys.
   * Preparing further slots would recall their delegated keys in vain.
   */
  #likelyVisited({ slots, db, count, position }: ScanRequest): readonly number[] {
    let keys = 0;
    const last = slots.findIndex((slot, i) => {
      const { damage, busy } = this.engine.slot(slot);
      if (damage !== undefined || busy !== undefined) return true;
      return (keys += i === 0 && position > 0 ? 0 : this.engine.rowCount(slot, db)) >= count;
    });
    return last < 0 ? slots : slots.slice(0, last + 1);
  }

  /**
   * Waits until the slots may be read: for each, the caller's own wait `settle` has resolved, and this node has
   * confirmed that it still owns the slot. Resolves with the slots before the first that fails, and rejects if that is
   * the first one.
   */
  async #ready(
    slots: readonly number[],
    settle: (slot: number) => Promise<void> | undefined,
  ): Promise<readonly number[]> {
    const results = await Promise.allSettled(slots.map(async (slot) => {
      await settle(slot);
      await new Promise<void>((resolve, failed) => this.slots.ownerAt(slot).confirm({ failed }, resolve));
      this.slots.ownerAt(slot).checkServing();
    }));
    if (results[0]?.status === "rejected") throw results[0].reason;
    const failed = results.findIndex(({ status }) => status === "rejected");
    return failed < 0 ? slots : slots.slice(0, failed);
  }
}

/**
 * Returns a function that says whether the call may go on waiting, as for delegated keys to be written back. It allows
 * at most half of the call's remaining time: a client that learns in time that it waits for a large unit extends its
 * deadline.
 */
export function patienceOf(call: Call, clock: Clock): () => boolean {
  const untilMs = clock.monotonicMs() + Math.min(SETTLE_WAIT_MS, call.timeLeftMs() / 2);
  return () => call.timeLeftMs() > 0 && clock.monotonicMs() < untilMs;
}

/**
 * Throws `forbidden` unless the caller may flush. The node checks that itself, because a front end may have
 * outdated rules, or none.
 */
function checkFlush(caller: Caller, commands: readonly string[]): void {
  const rights = permissionsOf(caller);
  if (rights?.mayRunAny(commands) === false) {
    throw new KvError("forbidden", denialText(rights.name, { reason: "command", object: commands[0]! }));
  }
  checkAll(caller, "write");
}

function countsAll(caller: Caller): boolean {
  const rights = permissionsOf(caller);
  return rights === undefined || rights.seesWholeServer("dbsize") || rights.seesWholeServer("info");
}

function checkAll(caller: Caller, kind: "read" | "write"): void {
  const refusal = caller.refusalOfAll(EMPTY, EMPTY, kind);
  if (refusal !== undefined) throw refusal;
}

/** Finishes the matching of a costly pattern in slices. Throws when the caller no longer waits. */
async function finishWhileWanted(steps: Steps<void>, call: Call, clock: Clock): Promise<void> {
  const pacer = new Pacer(clock, SLICE_MS);
  while (!steps.next().done) {
    if (pacer.isDue) await pacer.pause();
    if (call.timeLeftMs() <= 0) {
      throw new KvError("unavailable", "the scan's pattern took too long to match; use a shorter pattern");
    }
  }
}

/** The reply to a scan, while it is filled. */
class Page implements ScanReply {
  readonly keys: Uint8Array[] = [];
  visited = 0;
  slotsDone = 0;
  position: number;
  #bytes = 0;
  readonly #pattern: string | undefined;
  /** The visited keys that {@link select} has yet to judge. */
  readonly #candidates: string[] = [];

  constructor(
    private readonly request: ScanRequest,
    private readonly caller: Caller,
    private readonly untilMs: number,
  ) {
    this.position = request.position;
    this.#pattern = request.pattern && readBinary(request.pattern);
  }

  visit(key: string, type: string, isExpired: boolean): void {
    const { request } = this;
    this.visited++;
    if (isExpired) return;
    if (request.type !== undefined && request.type !== type.toLowerCase()) return;
    this.#candidates.push(key);
  }

  /** Adds those of the visited keys that match the pattern, and that the caller may read. */
  *select(): Steps<void> {
    const candidates = this.#candidates.splice(0);
    const pattern = this.#pattern;
    for (const key of pattern === undefined ? candidates : yield* matchingOf(pattern, candidates)) {
      const bytes = bytesFromBinary(key);
      if (this.caller.refusal("read", bytes) !== undefined) continue;
      this.keys.push(bytes);
      this.#bytes += bytes.length;
    }
  }

  isFull(nowMs: number): boolean {
    return this.visited >= this.request.count || this.#bytes >= PAGE_BYTES || nowMs >= this.untilMs;
  }
}
