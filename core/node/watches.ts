import { known } from "../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { UNTAKEN_MAX } from "../platform/limits.ts";
import type { Caller, Clock, Incoming, Replies, Services } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkSlots } from "../ring/keys.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { Entry } from "../storage/entries/entries.ts";
import { type EncodedRecord, Outcome, RecordKind } from "../storage/log/record.ts";
import type {
  Change,
  ListedEntry,
  SlotNews,
  Stretch,
  WatchReply,
  WatchRequest,
} from "../../proto/gen/kv/v1/kv.ts";

/** After some were told, further changes wait for so long, and go together. */
const GATHER_MS = 5;
/** A reply is sent when it has reached this. */
const REPLY_BYTES = 64 * 1024;
/** The same when it has taken so long to make it: values may have to come from the disk. */
const REPLY_MS = 0.8;
/** A long list leaves the others so many times the time that it takes. */
const RESTS = 2;
/** Records of a watched slot that are kept as they are: to read one again costs every watcher. */
const NEWEST_MAX = 256;

/** Without a change of interest the client gets its new place after so many records: the log must reach back to there. */
const QUIET_LSNS = 1000;

const EMPTY = new Uint8Array(0);
/** The `until` of a stretch in any order that is not the last one. */
const MORE = Uint8Array.of(0);

/** All watches of clients on slots of this node. */
export class Watches {
  readonly #slots = new Map<number, WatchedSlot>();
  readonly #everWatched = new Set<number>();

  constructor(
    readonly engine: Engine,
    readonly ownership: Pick<Ownership, "owners" | "refuse" | "onEnd">,
    readonly clock: Clock,
    readonly msn: number,
  ) {
    ownership.onEnd((slot) => this.#slots.get(slot)?.wake());
  }

  bind(services: Services): void {
    services.stream(kv.watch, (replies, caller) => new WatchStream(this, replies, caller));
  }

  /** Returns whether the slot has ever been watched: whoever did may be back soon. */
  committed(slot: number, records: readonly EncodedRecord[]): boolean {
    this.#slots.get(slot)?.add(records);
    return this.#everWatched.has(slot);
  }

  watched(slot: number): WatchedSlot {
    let watched = this.#slots.get(slot);
    if (watched === undefined) this.#slots.set(slot, watched = new WatchedSlot());
    this.#everWatched.add(slot);
    return watched;
  }

  leave(slot: number, watch: SlotWatch): void {
    const watched = this.#slots.get(slot);
    watched?.watches.delete(watch);
    if (watched?.watches.size === 0) this.#slots.delete(slot);
  }
}

/** A slot that somebody watches. */
class WatchedSlot {
  readonly watches = new Set<SlotWatch>();
  /** The last records that were committed, without gaps. */
  #newest: EncodedRecord[] = [];

  add(records: readonly EncodedRecord[]): void {
    // Another node may have owned the slot for a moment, and committed what lies between.
    if (records[0]?.lsn !== (this.#newest.at(-1)?.lsn ?? 0) + 1) this.#newest = [];
    this.#newest.push(...records);
    if (this.#newest.length > 2 * NEWEST_MAX) this.#newest = this.#newest.slice(-NEWEST_MAX);
    for (const watch of this.watches) watch.stream.committed(watch, records);
  }

  wake(): void {
    for (const watch of this.watches) watch.stream.wake(watch);
  }

  at(lsn: number): EncodedRecord | undefined {
    return this.#newest[lsn - (this.#newest[0]?.lsn ?? Infinity)];
  }
}

/** A stream's watch of one slot, and how much of that it has told; see `WatchPlace`. */
interface SlotWatch {
  readonly stream: WatchStream;
  readonly slot: number;
  /** See `WatchPlace`. */
  readonly asking: number;
  lsn: number;
  /** The place that the client knows. */
  toldLsn: number;
  /** Undefined: all keys. */
  below: string | undefined;
  /** In any order: the keys that are yet to be told, from the first stretch on. */
  untold: Iterator<string> | undefined;
}

/**
 * The watches of one client on some keys. For each slot it tells in one turn the changes of the keys that were told
 * before, and then further keys as they are. So nothing is missed, and nothing older follows something newer.
 */
class WatchStream implements Incoming<WatchRequest> {
  #from = "";
  #until = "";
  #anyOrder = false;
  readonly #slots = new Map<number, SlotWatch>();
  /** They may have news. */
  #awake = new Set<SlotWatch>();
  #number = 0;
  #taken = 0;
  #blocked = false;
  #waiting = false;
  #resting = false;
  /** When changes were last told. */
  #toldMs = -Infinity;
  #closed = false;

  constructor(
    private readonly watches: Watches,
    private readonly outgoing: Replies<WatchReply>,
    private readonly caller: Caller,
  ) {}

  message({ from, until, places, taken, anyOrder }: WatchRequest): void {
    if (this.#slots.size === 0 && this.#number === 0) {
      const refusal = this.caller.refusalOfAll(from, until);
      if (refusal !== undefined) throw refusal;
      this.#from = readBinary(from);
      this.#until = readBinary(until);
      this.#anyOrder = anyOrder;
    }
    checkSlots(places.map(({ slot }) => slot), this.watches.msn);
    this.#taken = Math.max(this.#taken, taken);
    for (const { slot, lsn, below, asking } of places) {
      const before = this.#slots.get(slot);
      if (before !== undefined) this.watches.leave(slot, before);
      const told = below.length === 0 ? undefined : readBinary(below);
      const watch = { stream: this, slot, asking, lsn, toldLsn: lsn, below: told, untold: undefined };
      this.#slots.set(slot, watch);
      this.watches.watched(slot).watches.add(watch);
      this.#awake.add(watch);
    }
    this.#flush();
  }

  drained(): void {
    this.#blocked = false;
    this.#flush();
  }

  ended(): void {
    this.closed();
    this.outgoing.end();
  }

  closed(): void {
    this.#closed = true;
    for (const watch of this.#slots.values()) this.watches.leave(watch.slot, watch);
    this.#awake.clear();
  }

  /** Most records are of no interest to who watches a few keys. */
  committed(watch: SlotWatch, records: readonly EncodedRecord[]): void {
    const isQuiet = watch.toldLsn + QUIET_LSNS > (records.at(-1)?.lsn ?? 0);
    if (!isQuiet || records.some((record) => this.#isTold(watch, record))) this.wake(watch);
  }

  /** The slot may have news. */
  wake(watch: SlotWatch): void {
    this.#awake.add(watch);
    if (this.#waiting) return;
    this.#waiting = true;
    const { clock } = this.watches;
    const restMs = this.#toldMs + GATHER_MS - clock.monotonicMs();
    clock.after(Math.max(0, restMs), () => {
      this.#waiting = false;
      this.#toldMs = clock.monotonicMs();
      this.#flush();
    });
  }

  #flush(): void {
    const { clock } = this.watches;
    while (this.#maySend && this.#awake.size > 0) {
      const news: SlotNews[] = [];
      const reply = new ReplyRoom(clock, this.watches.engine.limits.listedMax);
      // A copy, because to empty an old Set leaves garbage that stays long: see `NumberMap`.
      this.#awake = new Set(this.#awake);
      for (const watch of this.#awake) {
        if (reply.isFull) break;
        this.#awake.delete(watch);
        const told = this.#newsOf(watch, reply);
        if (told !== undefined) news.push(told);
      }
      if (news.length === 0) continue;
      this.#blocked = !this.outgoing.send({ number: ++this.#number, news });
      if (reply.isFull) return this.#rest(clock.monotonicMs() - reply.startMs);
    }
  }

  get #maySend(): boolean {
    return !this.#closed && !this.#blocked && !this.#resting && this.#number - this.#taken < UNTAKEN_MAX;
  }

  /** Somebody who is told all keys must not hold up the others. */
  #rest(tookMs: number): void {
    this.#resting = true;
    this.watches.clock.after(RESTS * tookMs, () => {
      this.#resting = false;
      this.#flush();
    });
  }

  /** Undefined: there are none. */
  #newsOf(watch: SlotWatch, reply: ReplyRoom): SlotNews | undefined {
    const { slot, asking } = watch;
    const { engine, ownership } = this.watches;
    try {
      const owner = ownership.owners.get(slot) ?? ownership.refuse(slot);
      if (!this.#anyOrder && !engine.isOrdered(slot)) {
        void engine.order(slot).then(() => this.wake(watch));
        return undefined;
      }
      const changes = this.#changes(watch, owner, reply);
      // Further keys are as they are now, so all changes up to now must have been told before.
      const isUpToDate = watch.lsn === engine.slot(slot).committedLsn;
      const stretch = !isUpToDate || watch.below === undefined
        ? undefined
        : this.#anyOrder
        ? this.#listAny(watch, owner, reply)
        : this.#list(watch, watch.below, owner, reply);
      if (!isUpToDate || watch.below !== undefined) this.#awake.add(watch);
      const isQuiet = changes.length === 0 && stretch === undefined;
      if (isQuiet && watch.lsn - watch.toldLsn < QUIET_LSNS) return undefined;
      watch.toldLsn = watch.lsn;
      const place = { slot, lsn: watch.lsn, below: bytesFromBinary(watch.below ?? ""), asking };
      return { place, changes, stretch, refused: undefined };
    } catch (error) {
      this.#slots.delete(slot);
      this.watches.leave(slot, watch);
      const place = { slot, lsn: 0, below: EMPTY, asking };
      return { place, changes: [], stretch: undefined, refused: errorToDetail(asKvError(error)) };
    }
  }

  /** The changes since the last news. Where the log does not reach back so far, all is told anew. */
  #changes(watch: SlotWatch, owner: SlotOwner, reply: ReplyRoom): Change[] {
    const watched = this.watches.watched(watch.slot);
    const { committedLsn } = owner;
    const changes: Change[] = [];
    let isKnown = watch.lsn > 0 && watch.lsn <= committedLsn;
    while (isKnown && watch.lsn < committedLsn && !reply.isFull) {
      const record = watched.at(watch.lsn + 1) ?? owner.recordAt(watch.lsn + 1);
      isKnown = record !== undefined;
      if (record === undefined) break;
      watch.lsn++;
      if (!this.#isTold(watch, record)) continue;
      changes.push(changeOf(record, owner.ttlToTell(record.dueMs)));
      reply.bytesLeft -= record.byteLength;
    }
    if (isKnown) return changes;
    watch.lsn = committedLsn;
    watch.below = this.#from;
    watch.untold = undefined;
    return [];
  }

  /** Whether the record changes a key that is watched, and that may have been told before. */
  #isTold({ below }: SlotWatch, { kind, key }: EncodedRecord): boolean {
    return (kind === RecordKind.Put || kind === RecordKind.Delete) && this.#isWatched(key) &&
      (this.#anyOrder || below === undefined || key < below);
  }

  #isWatched(key: string): boolean {
    return key >= this.#from && (this.#until === "" || key < this.#until);
  }

  /** Lists the next keys with their values. */
  #list(watch: SlotWatch, from: string, owner: SlotOwner, reply: ReplyRoom): Stretch {
    const { engine } = this.watches;
    const entries: ListedEntry[] = [];
    let next: string | undefined;
    for (const key of engine.keysFrom(watch.slot, from, this.#until)) {
      if (reply.isFull && entries.length > 0) {
        next = key;
        break;
      }
      const entry = known(engine.readAside(watch.slot, key), "the entry of a listed key");
      entries.push(listed(key, entry, owner));
      reply.listed(key.length + entry.value.length);
    }
    owner.checkAnswer();
    watch.below = next;
    return { from: bytesFromBinary(from), until: bytesFromBinary(next ?? ""), entries };
  }

  /** Lists further keys of those that were there at the first stretch. Changes tell of all others. */
  #listAny(watch: SlotWatch, owner: SlotOwner, reply: ReplyRoom): Stretch {
    const { engine } = this.watches;
    const from = watch.untold === undefined ? bytesFromBinary(this.#from) : EMPTY;
    const untold = watch.untold ??= engine.anyKeys(watch.slot);
    const entries: ListedEntry[] = [];
    while (!reply.isFull) {
      const { done, value: key } = untold.next();
      if (done) {
        owner.checkAnswer();
        watch.below = undefined;
        return { from, until: EMPTY, entries };
      }
      const entry = this.#isWatched(key) ? engine.readAside(watch.slot, key) : undefined;
      if (entry !== undefined) entries.push(listed(key, entry, owner));
      reply.listed(key.length + (entry?.value.length ?? 0));
    }
    return { from, until: MORE, entries };
  }
}

function listed(key: string, { value, version, dueMs }: Entry, owner: SlotOwner): ListedEntry {
  return { key: bytesFromBinary(key), value, version, ttlMs: owner.ttlToTell(dueMs) };
}

function changeOf({ kind, key, value, lsn, outcome }: EncodedRecord, ttlMs: number): Change {
  const deleted = kind === RecordKind.Delete;
  return {
    key: bytesFromBinary(key),
    value,
    version: lsn,
    deleted,
    expired: outcome === Outcome.Expired,
    ttlMs,
  };
}

/** Tells when a reply is full. Changes count by their bytes alone: they come from memory. */
class ReplyRoom {
  readonly startMs: number;
  bytesLeft = REPLY_BYTES;

  constructor(private readonly clock: Clock, private entriesLeft: number) {
    this.startMs = clock.monotonicMs();
  }

  get isFull(): boolean {
    return this.bytesLeft <= 0 || this.entriesLeft <= 0;
  }

  listed(bytes: number): void {
    this.bytesLeft -= bytes;
    this.entriesLeft--;
    if (this.clock.monotonicMs() - this.startMs >= REPLY_MS) this.entriesLeft = 0;
  }
}
