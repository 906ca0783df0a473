/**
 * A watch of a key range: first the current entries, then every change, from the owners of the slots.
 *
 * The watch resumes by itself after a failover or a restart, however long that takes. It throws when a retry cannot help:
 * after a permanent error, when the server has no room for it, or when another cluster has replaced its own.
 *
 * A watch that begins at a cursor does not know which keys its caller has. So it reports every delete, and when an owner
 * lists a slot anew, it cannot derive the deletes from that: it reports `reset`, and lists all slots.
 */

import { onAbort } from "./abort.ts";
import type { Change, WatchMark } from "./api.ts";
import { checkLevel, databaseObstacle } from "./level.ts";
import type { CallContext } from "./owners.ts";
import { isPermanent } from "./operation.ts";
import { cursorFromText, cursorToText, type Position } from "./watch_cursor.ts";
import type { Range } from "../ring/keys.ts";
import { bytesFromBinary, copyOf, readBinary } from "../platform/bytes.ts";
import { type ErrorCode, KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import { UNTAKEN_MAX } from "../platform/limits.ts";
import type { Address, Cancel, Outgoing } from "../platform/ports.ts";
import { ownerAddress, type Ring } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type {
  ListedEntry,
  SlotNews,
  Stretch,
  WatchPlace,
  WatchReply,
  WatchRequest,
} from "../../proto/gen/kv/v1/kv.ts";

/** The watch checks this often whether slots have new owners, and retries those that failed. */
const CHECK_PERIOD_MS = 100;
/** The error codes that mean an outage. A watch retries after them until the servers return. */
const OUTAGES: readonly ErrorCode[] = ["unavailable", "unreachable", "wrong-owner"];
/**
 * Once errors have recurred for this long, a watch reports an outage and goes on retrying, or fails if the error is not
 * an outage.
 */
const LASTING_MS = 5000;
/**
 * Failures that are further apart than this do not count as one outage. It is longer than an attempt to open a stream.
 */
const STREAK_GAP_MS = 4000;
/** A finished watch waits this long for the server to end the stream, and then cancels it. */
const END_TIMEOUT_MS = 1000;
/** While only other keys change, a resumable watch reports a cursor at most this often. Storing it may be such a change. */
const IDLE_CURSOR_MS = 5000;

export interface WatchContext extends CallContext {
  /** Called repeatedly while an outage lasts. */
  readonly stalled: (error: KvError) => void;
}

/** The keys that a watch reports. */
export interface WatchTarget {
  readonly range: Range;
  /** The slots that can have keys of the range. */
  readonly slotsOf: (ring: Ring) => Iterable<number>;
  readonly hides: (key: Uint8Array) => boolean;
  readonly db: number;
  /** Whether collections are reported too. */
  readonly types?: true;
  /** Makes the watch resumable. It begins after this cursor, or with the current entries if that is "". */
  readonly cursor?: string;
}

interface WatchedSlot {
  place: WatchPlace;
  /** The stream from the slot's owner; undefined until the next check subscribes again. */
  feed: NodeWatch | undefined;
  /** The last reported version of each key. After a gap, the watch derives changes by comparing with these. */
  readonly versions: Map<string, number>;
  /** An upper bound, in byte order, on the keys in `versions`. */
  highest: string;
  /** In a resumable watch, whether the slot has delivered all that was committed when the watch began. */
  hasCaughtUp: boolean;
}

/** The stream on which one node sends a watch the changes of the slots that it owns. */
interface NodeWatch {
  readonly address: Address;
  readonly stream: Outgoing<WatchRequest>;
  /** The number of the last reply received, and of the last one acknowledged to the node. */
  received: number;
  acknowledged: number;
  /** Called when the stream has closed. */
  onClosed: () => void;
}

/**
 * Measures how long failures have kept recurring. It cannot go by successes, since a healthy slot without changes sends
 * nothing.
 */
class Streak {
  #firstMs = -Infinity;
  #lastMs = -Infinity;

  /** Records a failure, and returns whether the trouble has become lasting. */
  failedAt(nowMs: number): boolean {
    if (nowMs - this.#lastMs > STREAK_GAP_MS) this.#firstMs = nowMs;
    this.#lastMs = nowMs;
    return nowMs - this.#firstMs >= LASTING_MS;
  }
}

const EMPTY = new Uint8Array(0);
const NO_OWNER = new KvError("unavailable", "a slot has no owner: see kv status");

type Next = IteratorResult<Change | WatchMark, undefined>;

/** The iterator that `Client.watch` returns: it yields the current entries of a key range, and then every change. */
export class Watch implements AsyncIterableIterator<Change | WatchMark, undefined> {
  #slots: ReadonlyMap<number, WatchedSlot> = new Map();
  readonly #feeds = new Map<Address, NodeWatch>();
  /** The changes that have arrived. The caller has yet to get those from the index `#delivered` on. */
  #changes: (Change | WatchMark)[] = [];
  #delivered = 0;
  /** Pending calls of {@link next}. There are none while changes are undelivered. */
  #waiting: { readonly resolve: (next: Next) => void; readonly reject: (error: KvError) => void }[] = [];
  /**
   * The error that ended the watch, or undefined if none has. The caller gets it once, after the changes that came
   * before it.
   */
  #failure: KvError | undefined;
  #isReady = false;
  /** Whether the watch began at a cursor, and has not listed the keys since. `versions` then lacks the older keys. */
  #isResumed = false;
  /** The cluster to which the slots' places belong. */
  #clusterId = "";
  /** The earliest time for the next cursor, or Infinity if the places have not moved since the last one. */
  #cursorDueMs = Infinity;
  #lastCursorMs = -Infinity;
  /**
   * The ring by which the watch last subscribed its slots at their owners. `#needsFeed` tells whether a slot has lost
   * its stream since.
   */
  #ring: Ring | undefined;
  #needsFeed = false;
  readonly #outage = new Streak();
  readonly #errors = new Streak();
  /**
   * Measures how long the client's addresses have led only to servers of a different cluster. That may last just a
   * moment, as during a DNS change.
   */
  readonly #replaced = new Streak();
  #state: "idle" | "running" | "ended" = "idle";
  readonly #cleanups: Cancel[] = [];

  /** Creates a watch, which starts at the first {@link next}. `signal` ends it as {@link return} does. */
  constructor(
    private readonly context: WatchContext,
    private readonly target: WatchTarget,
    private readonly signal?: AbortSignal,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<Next> {
    if (this.#state === "idle") this.#start();
    if (this.signal?.aborted) return this.return();
    this.#reportCursor();
    const value = this.#changes[this.#delivered];
    if (value !== undefined) {
      this.#delivered++;
      return Promise.resolve({ value, done: false });
    }
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) return Promise.reject(failure);
    if (this.#state === "ended") return Promise.resolve({ value: undefined, done: true });
    this.#acknowledge();
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Ends the watch, and with it the pending calls of {@link next}. */
  return(): Promise<Next> {
    this.#end();
    this.#changes = [];
    this.#failure = undefined;
    for (const { resolve } of this.#waiting.splice(0)) resolve({ value: undefined, done: true });
    return Promise.resolve({ value: undefined, done: true });
  }

  #start(): void {
    const { clock, signal, source, timeoutMs } = this.context;
    if (this.signal?.aborted) return;
    if (signal.aborted) return this.#fail(signal.reason);
    this.#state = "running";
    // A loop whose own body closes the client ends without an error.
    const closed = () => this.#waiting.length > 0 ? this.#fail(signal.reason) : void this.return();
    this.#cleanups.push(onAbort(signal, closed), onAbort(this.signal, () => void this.return()));
    source.wait(timeoutMs).then((ring) => {
      if (this.#state === "ended") return;
      const obstacle = databaseObstacle(ring, this.context.db ?? 0);
      if (obstacle !== undefined) return this.#fail(obstacle);
      this.#slots = new Map(Array.from(this.target.slotsOf(ring), (slot) => [slot, unlisted(slot, 0)]));
      if (this.target.cursor !== undefined) this.#resume(ring, this.target.cursor);
      this.#cleanups.push(clock.every(CHECK_PERIOD_MS, () => this.#check()));
      this.#check();
    }).catch((error) => this.#fail(error));
  }

  /** Puts the slots at the positions of the cursor, or reports why it cannot. */
  #resume(ring: Ring, text: string): void {
    checkLevel(ring, "a resumable watch");
    this.#clusterId = ring.clusterId;
    // A cursor may become due when no further reply comes.
    this.#cleanups.push(this.context.clock.every(CHECK_PERIOD_MS, () => this.#deliver()));
    if (text === "") return this.#reset("no-cursor");
    const { clusterId, positions } = cursorFromText(text, this.target);
    const hasSameSlots = positions.map(([slot]) => slot).join() === [...this.#slots.keys()].join();
    if (clusterId !== ring.clusterId || !hasSameSlots) return this.#reset("other-cluster");
    for (const [slot, lsn, term] of positions) {
      this.#slots.get(slot)!.place = { slot, lsn, term: term ?? undefined, below: EMPTY, asking: 0 };
    }
    this.#isResumed = true;
  }

  /** Starts over with the current entries of all slots, at the next check. Replies that are under way are ignored. */
  #reset(reason: Extract<WatchMark, { type: "reset" }>["reason"]): void {
    this.#slots = new Map(
      Array.from(this.#slots, ([slot, { place }]) => [slot, unlisted(slot, place.asking + 1)]),
    );
    this.#isResumed = this.#isReady = false;
    this.#needsFeed = true;
    this.#changes.push({ type: "reset", reason });
  }

  /** Reports a cursor if one is due. The places cover all changes that have arrived, so the caller must have them all. */
  #reportCursor(): void {
    if (this.#cursorDueMs === Infinity || this.#delivered < this.#changes.length) return;
    const nowMs = this.context.clock.monotonicMs();
    if (nowMs < this.#cursorDueMs || this.#state !== "running" || !this.#isReady || !this.#isListed) return;
    const positions = Array.from(
      this.#slots.values(),
      ({ place: { slot, lsn, term } }): Position => [slot, lsn, term ?? null],
    );
    const cursor = cursorToText({ clusterId: this.#clusterId, positions }, this.target);
    this.#changes.push({ type: "cursor", cursor });
    this.#cursorDueMs = Infinity;
    this.#lastCursorMs = nowMs;
  }

  #fail(error: KvError): void {
    if (this.#state === "ended") return;
    this.#end();
    this.#deliver();
    if (this.#waiting.length === 0) this.#failure = error;
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  #end(): void {
    this.#state = "ended";
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    const feeds = [...this.#feeds.values()];
    this.#feeds.clear();
    for (const feed of feeds) this.#close(feed);
  }

  /**
   * Ends the stream gracefully if it can, and otherwise cancels it. A server disconnects a client that cancels many
   * streams.
   */
  #close(feed: NodeWatch): void {
    const { clock, signal } = this.context;
    if (signal.aborted) return feed.stream.cancel();
    const cancel = () => {
      feed.onClosed();
      feed.stream.cancel();
    };
    const cleanups = [clock.after(END_TIMEOUT_MS, cancel), onAbort(signal, cancel)];
    feed.onClosed = () => cleanups.forEach((cleanup) => cleanup());
    feed.stream.end();
  }

  /** Lets the nodes send more, once the caller has taken all changes. */
  #acknowledge(): void {
    this.#changes = [];
    this.#delivered = 0;
    for (const feed of this.#feeds.values()) {
      if (feed.received - feed.acknowledged < UNTAKEN_MAX / 2) continue;
      feed.acknowledged = feed.received;
      this.#send(feed, []);
    }
  }

  #send({ stream, acknowledged }: NodeWatch, places: WatchPlace[]): void {
    const { range, db, types, cursor } = this.target;
    const typed = { ...db !== 0 && { db }, ...types && { types } };
    const resumable = cursor === undefined ? {} : { resumable: true };
    stream.send({ ...range, ...typed, ...resumable, anyOrder: false, places, taken: acknowledged });
  }

  /** Resolves pending calls of {@link next}. */
  #deliver(): void {
    this.#reportCursor();
    while (this.#waiting.length > 0 && this.#delivered < this.#changes.length) {
      this.#waiting.shift()!.resolve({ value: this.#changes[this.#delivered++]!, done: false });
    }
    if (this.#waiting.length > 0) this.#acknowledge();
  }

  /** Subscribes each slot at its current owner. */
  #check(): void {
    const { clock, source: { current: ring, replacement } } = this.context;
    if (replacement !== undefined) {
      // The other cluster's nodes may have the same addresses, so the watch must not resume there.
      if (this.#replaced.failedAt(clock.monotonicMs())) this.#fail(replacement);
      return;
    }
    if (ring === undefined || (ring === this.#ring && !this.#needsFeed)) return;
    this.#ring = ring;
    this.#needsFeed = false;
    const asked = new Map<Address, WatchPlace[]>();
    for (const [slot, watched] of this.#slots) {
      const address = ownerAddress(ring, slot);
      if (address === undefined) this.#interrupted(NO_OWNER);
      if (address === undefined || watched.feed?.address === address) continue;
      watched.place = { ...watched.place, asking: watched.place.asking + 1 };
      asked.set(address, [...asked.get(address) ?? [], watched.place]);
    }
    for (const [address, places] of asked) {
      if (this.#state === "ended") return;
      const feed = this.#feeds.get(address) ?? this.#open(address);
      for (const { slot } of places) this.#slots.get(slot)!.feed = feed;
      this.#send(feed, places);
    }
    this.#closeUnusedFeeds();
  }

  /**
   * Closes the streams to nodes at which no slot is subscribed any more. Such a stream may break unnoticed, so a slot
   * that moves back to that node needs a new one.
   */
  #closeUnusedFeeds(): void {
    const used = new Set(Array.from(this.#slots.values(), ({ feed }) => feed));
    for (const feed of this.#feeds.values()) {
      if (used.has(feed)) continue;
      this.#feeds.delete(feed.address);
      this.#close(feed);
    }
  }

  /**
   * Handles the error of a slot whose stream is lost or cannot be opened. The next periodic check subscribes again,
   * unless that cannot help: then the watch fails.
   */
  #interrupted(error: KvError): void {
    const nowMs = this.context.clock.monotonicMs();
    this.#needsFeed = true;
    if (error.code === "overloaded" || isPermanent(error)) return this.#fail(error);
    if (!OUTAGES.includes(error.code) && this.#errors.failedAt(nowMs)) return this.#fail(error);
    if (this.#outage.failedAt(nowMs)) this.context.stalled(error);
  }

  #open(address: Address): NodeWatch {
    const stream = this.context.transport.stream(address, kv.watch, {
      message: (reply) => this.#receive(feed, reply),
      closed: (error) => this.#lost(feed, error ?? new Error("it ended the stream")),
    });
    const feed: NodeWatch = { address, stream, received: 0, acknowledged: 0, onClosed: () => {} };
    this.#feeds.set(address, feed);
    return feed;
  }

  #lost(feed: NodeWatch, cause: Error): void {
    feed.onClosed();
    if (this.#state === "ended") return;
    if (this.#feeds.get(feed.address) === feed) this.#feeds.delete(feed.address);
    const orphans = [...this.#slots.values()].filter((watched) => watched.feed === feed);
    if (orphans.length === 0) return;
    for (const watched of orphans) watched.feed = undefined;
    void this.context.source.ask();
    const what = `${feed.address} does not answer (${messageOf(cause)})`;
    this.#interrupted(cause instanceof KvError ? cause : new UnreachableError(what, { cause }));
  }

  #receive(feed: NodeWatch, { number, news }: WatchReply): void {
    feed.received = number;
    const eventsBefore = this.#changes.length;
    for (const ofSlot of news) {
      const { place } = ofSlot;
      if (place === undefined || this.#state === "ended") continue;
      const watched = this.#slots.get(place.slot);
      // If the slot was subscribed again since, the reply to that has the same changes.
      if (watched?.place.asking === place.asking) this.#take(watched, place, ofSlot);
    }
    if (this.#state === "ended") return;
    this.#isReady ||= this.#reportReady();
    if (this.target.cursor !== undefined) {
      const dueMs = this.#changes.length > eventsBefore ? -Infinity : this.#lastCursorMs + IDLE_CURSOR_MS;
      this.#cursorDueMs = Math.min(this.#cursorDueMs, dueMs);
    }
    this.#deliver();
  }

  #take(watched: WatchedSlot, place: WatchPlace, news: SlotNews): void {
    const { refused, changes, stretch, resumption, isUpToDate } = news;
    if (refused !== undefined) {
      watched.feed = undefined;
      void this.context.source.ask();
      return this.#interrupted(errorFromDetail(refused));
    }
    // In another history of the slot, a version that was reported may stand for another value.
    if (resumption?.isContained === false) return this.#reset("other-history");
    if (this.#isResumed && stretch !== undefined) return this.#reset("too-old");
    watched.hasCaughtUp ||= isUpToDate === true;
    const before = watched.place;
    watched.place = { ...place, below: copyOf(place.below) };
    // The owner starts over if its log does not reach back to the watch's position.
    const continues = stretch === undefined || readBinary(stretch.from) === readBinary(before.below);
    if (before.lsn > 0 && !continues) this.#gap();
    for (const change of changes) {
      const { key, version, deleted, expired } = change;
      if (deleted) this.#deleted(watched, readBinary(key), copyOf(key), version, expired);
      else this.#put(watched, change);
    }
    if (stretch !== undefined) this.#takeStretch(watched, stretch, place.lsn);
  }

  /**
   * Tells the caller that changes may be missing, by a `gap` event. It names no slot, so one undelivered event stands
   * for all that follow it directly.
   */
  #gap(): void {
    if (this.#delivered < this.#changes.length && this.#changes.at(-1)?.type === "gap") return;
    this.#changes.push({ type: "gap" });
  }

  /**
   * Handles an owner's full listing of the keys from `from` to `until`. A key that was reported before and is missing
   * from it has been deleted.
   */
  #takeStretch(watched: WatchedSlot, { from, until, entries }: Stretch, lsn: number): void {
    const first = readBinary(from);
    const end = readBinary(until);
    // In the first pass, all reported keys lie below the stretch.
    if (first <= watched.highest) {
      const named = new Set(entries.map(({ key }) => readBinary(key)));
      for (const name of watched.versions.keys()) {
        const isPastEnd = end !== "" && name >= end;
        if (name < first || isPastEnd || named.has(name)) continue;
        this.#deleted(watched, name, bytesFromBinary(name), lsn, false);
      }
    }
    for (const entry of entries) this.#put(watched, entry);
  }

  #put(watched: WatchedSlot, { key, value, version, ttlMs, type }: ListedEntry): void {
    const name = readBinary(key);
    if (watched.versions.get(name) === version || this.target.hides(key)) return;
    watched.versions.set(name, version);
    if (name > watched.highest) watched.highest = name;
    const ttl = ttlMs === 0 ? {} : { ttlMs };
    const collection = type === undefined ? {} : { collection: type };
    this.#changes.push({
      type: "put",
      key: copyOf(key),
      value: copyOf(value),
      version,
      ...ttl,
      ...collection,
    });
  }

  #deleted(
    { versions }: WatchedSlot,
    name: string,
    key: Uint8Array,
    version: number,
    expired: boolean,
  ): void {
    const mayBeKnown = versions.delete(name) || (this.#isResumed && !this.target.hides(key));
    if (mayBeKnown) this.#changes.push({ type: "delete", key, version, expired });
  }

  /** Reports `ready` if all current entries have been reported, and returns whether it did. */
  #reportReady(): boolean {
    if (!this.#isListed) return false;
    if (this.#isResumed && ![...this.#slots.values()].every(({ hasCaughtUp }) => hasCaughtUp)) return false;
    this.#changes.push({ type: "ready" });
    return true;
  }

  /** Whether no slot's listing is outstanding. */
  get #isListed(): boolean {
    for (const { place: { lsn, below } } of this.#slots.values()) {
      if (lsn === 0 || below.length > 0) return false;
    }
    return true;
  }
}

/** Returns the state of a slot whose listing has yet to begin. */
function unlisted(slot: number, asking: number): WatchedSlot {
  const place = { slot, lsn: 0, below: EMPTY, asking };
  return { place, feed: undefined, versions: new Map(), highest: "", hasCaughtUp: false };
}
