/** Client-side caching for the connections of one user: what their units report, and who hears of which change. */

import type { Args } from "../../keyspace/protocol/args.ts";
import { keysOf, mayWrite } from "../../keyspace/redis/command.ts";
import { PREFIX_BYTES_MAX, trackedBytes } from "../../keyspace/redis/footprint.ts";
import { CommandError } from "../../keyspace/protocol/reply.ts";
import { commandNamed } from "../../keyspace/redis/table.ts";
import { readBinary } from "../../platform/bytes.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import type { Clock } from "../../platform/ports.ts";
import { PrefixMap } from "../../platform/prefix_map.ts";
import type { Done, Tracker, TrackingOptions } from "../backend.ts";
import type { Upstreams } from "../upstreams.ts";
import type { TrackingBudget } from "./budget.ts";
import { Coverage, type CoverageListener } from "./coverage.ts";
import { KeyTable, type Reader } from "./key_table.ts";
import type { Footprint, Invalidation, RedisUnit, UnitTracking } from "../../../proto/gen/kv/v1/redis.ts";

const AUTHOR_MAX = 2 ** 32 - 1;

/** The tracking state of one connection, from CLIENT TRACKING ON to OFF. */
export class LaneTracker implements Tracker, Reader {
  /** The connection's BCAST prefixes that all owners have confirmed. */
  prefixes: readonly string[] = [];
  /** The BCAST prefixes that still wait for the owners' confirmation. */
  pendingPrefixes: readonly string[] = [];
  /** Whether the connection has sent a tracked read, whose keys may not be in the table yet. */
  hasRead = false;
  isClosed = false;

  constructor(
    private readonly tracking: Tracking,
    readonly author: number,
    readonly options: TrackingOptions,
  ) {}

  broadcast(prefixes: readonly string[], done: Done<undefined>): void {
    this.tracking.broadcast(this, prefixes, done);
  }

  invalidateAll(): void {
    this.tracking.invalidateAll(this);
  }

  invalidateKeys(): void {
    this.tracking.invalidateKeys(this);
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.tracking.leave(this);
  }
}

/** Client-side caching for all connections of one router. It is created at the first CLIENT TRACKING ON. */
export class Tracking implements CoverageListener {
  readonly #coverage: Coverage;
  readonly #table: KeyTable;
  /** The trackers with prefixes, confirmed or not. */
  readonly #broadcasters = new Set<LaneTracker>();
  #prefixes = new PrefixMap<LaneTracker[]>();
  #lastAuthor = 0;

  constructor(private readonly upstreams: Upstreams, clock: Clock, private readonly budget: TrackingBudget) {
    this.#coverage = new Coverage(upstreams, clock, this);
    this.#table = new KeyTable(this.#coverage, budget, clock);
    upstreams.onInvalidation((_, invalidation) => this.#received(invalidation));
  }

  open(options: TrackingOptions): LaneTracker {
    return new LaneTracker(this, this.#lastAuthor = this.#lastAuthor % AUTHOR_MAX + 1, options);
  }

  /**
   * Returns what the owner must report about this unit for tracking (its reads, writes and author), or undefined if
   * nothing.
   */
  wishFor({ calls }: RedisUnit, tracker: LaneTracker | undefined): UnitTracking | undefined {
    if (tracker === undefined && this.#table.keys === 0) return undefined;
    const reads = tracker?.options.tracksReads === true && calls.some(mayRead);
    if (reads) tracker.hasRead = true;
    const writes = calls.some((args) => this.#mayInvalidate(args, tracker));
    const author = tracker?.options.skipsOwnWrites && tracker.prefixes.length > 0 ? tracker.author : 0;
    return reads || writes || author > 0 ? { reads, writes, author } : undefined;
  }

  /**
   * Updates the tracked keys for a completed unit, and sends its reply by calling `reply`. Its writes invalidate at
   * once, so that a client reads its own: the key's own slot may hear of them only with a write-back. Other connections
   * hear of them before the reply, because they may belong to the writer's pool, and the writer's own connection right
   * behind it.
   */
  complete(
    { calls, tracking: wish }: RedisUnit,
    footprint: Footprint | undefined,
    tracker: LaneTracker | undefined,
    reply: () => void,
  ): void {
    const written = new Set(footprint?.written.map((key) => readBinary(key)));
    written.forEach((key) => this.#table.invalidateForOthers(key, tracker));
    reply();
    if (footprint !== undefined) this.#track(footprint, written, tracker);
    else if (wish?.reads && tracker !== undefined) this.#invalidateUntracked(calls, tracker);
  }

  /**
   * Invalidates at once the keys of a unit that has read too many to track. For a script it invalidates the whole
   * cache, since only the owner knows its keys.
   */
  #invalidateUntracked(calls: readonly Args[], tracker: LaneTracker): void {
    const keys = new Set<string>();
    for (const args of calls) {
      const command = commandNamed(args[0]);
      if (command === undefined) continue;
      if (command.isScripted) return this.invalidateAll(tracker);
      for (const key of keysOf(command, args)) keys.add(key);
    }
    if (keys.size > 0) tracker.options.invalidated([...keys]);
  }

  #track(footprint: Footprint, written: ReadonlySet<string>, tracker: LaneTracker | undefined): void {
    for (const { db, key: bytes, position } of footprint.read) {
      const key = readBinary(bytes);
      const slot = this.upstreams.slotOf(key);
      if (tracker === undefined || tracker.isClosed || slot === undefined) break;
      this.#table.add(tracker, slot, db, key, position);
      // Whether it was read before or after the write is not known, so NOLOOP does not apply.
      if (written.has(key)) this.#table.invalidate(key);
    }
    for (const key of written) {
      this.#table.invalidate(key, tracker?.options.skipsOwnWrites ? tracker : undefined);
    }
    this.budget.enforce();
  }

  broadcast(tracker: LaneTracker, prefixes: readonly string[], done: Done<undefined>): void {
    const all = new Set([...this.#prefixes.byPrefix.keys(), ...prefixes]);
    if (all.values().reduce((sum, prefix) => sum + trackedBytes(prefix), 0) > PREFIX_BYTES_MAX) {
      const limit = `${PREFIX_BYTES_MAX} bytes; each counts ${trackedBytes("")} and its length`;
      return done(new CommandError(`ERR this user's connections track too many prefixes (limit: ${limit})`));
    }
    tracker.pendingPrefixes = prefixes;
    this.#broadcasters.add(tracker);
    this.#indexPrefixes();
    this.#coverage.confirm((error) => {
      tracker.pendingPrefixes = [];
      if (error === undefined) tracker.prefixes = tracker.prefixes.concat(prefixes);
      else this.#indexPrefixes();
      done(error);
    });
  }

  invalidateAll(tracker: LaneTracker): void {
    this.#table.drop(tracker, "silently");
    tracker.options.invalidated(null);
  }

  invalidateKeys(tracker: LaneTracker): void {
    this.#table.drop(tracker, "naming-keys");
  }

  leave(tracker: LaneTracker): void {
    this.#table.drop(tracker, "silently");
    if (this.#broadcasters.delete(tracker)) this.#indexPrefixes();
  }

  hasKeysIn(slot: number): boolean {
    return this.#table.hasKeysIn(slot);
  }

  lost(slots: ReadonlySet<number>): void {
    this.#table.invalidateSlots(slots);
    this.#invalidateBroadcasters();
  }

  gained(): void {
    this.#invalidateBroadcasters();
  }

  close(): void {
    this.#coverage.close();
  }

  /** Invalidates the whole cache of each BCAST connection with null, since nobody knows which keys it has cached. */
  #invalidateBroadcasters(): void {
    for (const tracker of [...this.#broadcasters]) {
      if (tracker.prefixes.length > 0) this.invalidateAll(tracker);
    }
  }

  #mayInvalidate(args: Args, tracker: LaneTracker | undefined): boolean {
    const command = commandNamed(args[0]);
    if (command === undefined || !mayWrite(command)) return false;
    if (tracker?.hasRead) return true;
    if (command.isScripted || command.readsByPattern?.(args)) return this.#table.keys > 0;
    return keysOf(command, args).some((key) => this.#table.has(key));
  }

  #indexPrefixes(): void {
    const byPrefix = new Map<string, LaneTracker[]>();
    const before = this.#prefixes.byPrefix;
    for (const tracker of this.#broadcasters) {
      for (const prefix of tracker.prefixes.concat(tracker.pendingPrefixes)) {
        (byPrefix.get(prefix) ?? byPrefix.set(prefix, []).get(prefix)!).push(tracker);
      }
    }
    this.#prefixes = new PrefixMap(byPrefix);
    // One change either adds prefixes or removes some.
    if (byPrefix.size !== before.size) this.#coverage.setPrefixes(byPrefix.keys());
  }

  /**
   * Passes an owner's invalidations on to the connections. As in Redis, each BCAST prefix gets a message of its own.
   */
  #received({ keys, broadcast }: Invalidation): void {
    // The reply to the write may follow in the same message, and NOLOOP needs that first.
    const changed = keys.map((key) => readBinary(key));
    inMicrotask(() => changed.forEach((key) => this.#table.invalidate(key)));
    const index = this.#prefixes;
    const matches = broadcast.flatMap(({ key: bytes, author }) => {
      const key = readBinary(bytes);
      return index.prefixesOf(key).map((prefix) => ({ prefix, key, author }));
    });
    for (const [prefix, written] of Map.groupBy(matches, ({ prefix }) => prefix)) {
      for (const { author, options } of index.byPrefix.get(prefix)!) {
        const names = new Set(written.filter((each) => each.author !== author).map(({ key }) => key));
        if (names.size > 0) options.invalidated([...names]);
      }
    }
  }
}

function mayRead([name]: Args): boolean {
  const command = commandNamed(name);
  return command !== undefined && (command.isScripted === true || command.flags.includes("readonly"));
}
