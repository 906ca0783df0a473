/** The server side of `KV.Watch`: an initial listing of a key range, then its committed changes. */

import { Superseded } from "./paged_strings.ts";
import type { Settle } from "./settle.ts";
import { StreamCut, termAt } from "./stream_cut.ts";
import { boundOf, WatchView, wireSpace } from "./watch_view.ts";
import { type RowName, rowName } from "../keyspace/rows.ts";
import { known } from "../platform/assert.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { UNTAKEN_MAX } from "../platform/limits.ts";
import type { Caller, Cancel, Clock, Incoming, Replies, Services } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkSlots } from "../ring/keys.ts";
import { SKIPPED_LSNS } from "../ring/ring.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { RowScan } from "../storage/entries/row_scan.ts";
import { effectsOf } from "../storage/log/effects.ts";
import { type EncodedRecord, RecordKind } from "../storage/log/record.ts";
import type { Transactions } from "../txn/transactions.ts";
import type {
  Change,
  CutNote,
  ListedEntry,
  Resumption,
  SlotNews,
  Stretch,
  WatchPlace,
  WatchReply,
  WatchRequest,
} from "../../proto/gen/kv/v1/kv.ts";

/** The minimum interval between two replies with changes, so that busy keys share replies. */
const BATCH_MS = 5;
/**
 * If a slot's log has grown without a change of a watched key, the client is told the new position after this time. A
 * client resumes from its last reported position, and the next owner's log may not reach back far.
 */
const PROGRESS_MS = 500;
/** A reply is full at this size. It exceeds it by one entry at most, which keeps it below the message limit. */
const REPLY_BYTES = 64 * 1024;
/**
 * A reply to a backup's watch may have this many times the bytes, entries and time of another. A backup must keep up
 * with all writes, and sending a small reply costs as much as filling it.
 */
const BACKUP_REPLY_FACTOR = 4;
/** The time of work after which a reply is full, whatever its size. Values may have to come from the disk. */
const REPLY_MS = 0.8;
/** After a full reply, a stream yields for this multiple of the time that the reply took. */
const THROTTLE_FACTOR = 2;
/**
 * The most bytes of values that a watch sends for one record. Long strings, which are stored in pages, may exceed it.
 * No reply can hold those, so the watch lists its keys anew.
 */
const CHANGES_BYTES_MAX = 3 << 20;

const EMPTY = new Uint8Array(0);
/**
 * A watch may list its existing keys in no particular order, and then has no last key to report. A reply has this
 * placeholder in its field `until` to say that more keys follow.
 */
const MORE = Uint8Array.of(0);

/** All watches on this node's slots. Nothing is buffered for a watcher: it reads from the owner's recent records. */
export class Watches {
  /** The watches of each slot. A slot keeps its set once it has been watched. */
  readonly #slots = new Map<number, Set<SlotWatch>>();

  constructor(
    readonly engine: Engine,
    readonly ownership: Pick<Ownership, "clocks" | "ownerAt" | "onEnd">,
    readonly transactions: Transactions,
    readonly clock: Clock,
    readonly msn: number,
    readonly settle: Settle,
  ) {
    ownership.onEnd((slot) => this.#slots.get(slot)?.forEach((watch) => watch.stream.wake(watch)));
  }

  bind(services: Services): void {
    services.stream(kv.watch, (replies, caller) => new WatchStream(this, replies, caller));
  }

  /**
   * Tells the slot's watches of committed records. Returns whether the slot has ever been watched. If so, its records
   * are worth keeping: a watcher may reconnect.
   */
  committed(slot: number, records: readonly EncodedRecord[]): boolean {
    const watches = this.#slots.get(slot);
    if (watches === undefined) return false;
    let names: RowName[] | undefined;
    const written = () =>
      names ??= records.flatMap(effectsOf).map(({ space, key }) => rowName(space, key)).sort();
    for (const watch of watches) watch.stream.committed(watch, records, written);
    return true;
  }

  add(watch: SlotWatch): void {
    this.#slots.set(watch.slot, (this.#slots.get(watch.slot) ?? new Set<SlotWatch>()).add(watch));
  }

  remove(watch: SlotWatch): void {
    this.#slots.get(watch.slot)?.delete(watch);
  }
}

/** One stream's position in one slot; see `WatchPlace`. */
interface SlotWatch {
  readonly stream: WatchStream;
  readonly slot: number;
  readonly asking: number;
  /** All changes through this LSN have been sent. */
  lsn: number;
  /**
   * For a backup's watch, the ID of the log term that contains the last record sent, if there is one. It lets the
   * slot's next owner check that its log has the same history. A resumable watch has its client's term here, until
   * the owner has checked it.
   */
  term: string | undefined;
  /**
   * The initial listing sends only the keys, without the values, of rows up to this version, because the client has
   * those values already.
   */
  namesThrough: number;
  /**
   * The ID of the cut that a backup has asked for, if any. `cut` is the search for it, which begins when the initial
   * listing is complete.
   */
  wantedCut: number | undefined;
  cut: StreamCut | undefined;
  /** The last LSN that was reported to the client as its position, or -1 if it awaits a reply in any case. */
  reportedLsn: number;
  /**
   * The key at which the initial listing continues, or undefined once that is complete. It is never below the start of
   * the watched range.
   */
  below: string | undefined;
  /**
   * The scan position at which an unordered initial listing would resume. It is undefined before the listing begins,
   * and after it ends.
   */
  cursor: number | undefined;
  /** The scan over the rows that an unordered initial listing has yet to send, once `owner` has begun it. */
  unlisted: RowScan | undefined;
  owner: SlotOwner | undefined;
  /** For a backup's watch, the function that lets the owner drop the records after `lsn`, which it keeps until then. */
  release: Cancel | undefined;
  /** Whether the waits before the watch's start are over, or the error that has ended them. */
  settled: "no" | "waiting" | "yes" | KvError;
}

/**
 * One client's watch of a key range. For each slot it sends, in one turn, the changes of the keys listed so far, and then
 * further keys in their current state. So no change is missed, and no older state follows a newer one.
 */
class WatchStream implements Incoming<WatchRequest> {
  /** What the client sees. Its first request sets that, before any slot is watched. */
  #requestedView: WatchView | undefined;
  readonly #slots = new Map<number, SlotWatch>();
  /** Watches that may have something to send. */
  #awake = new Set<SlotWatch>();
  /** The number of the last reply, and of the last one that the client has consumed. */
  #number = 0;
  #taken = 0;
  #blocked = false;
  #flushScheduled = false;
  #throttled = false;
  #flushedMs = -Infinity;
  #cancelProgress: Cancel | undefined;
  #closed = false;

  constructor(
    private readonly watches: Watches,
    private readonly outgoing: Replies<WatchReply>,
    private readonly caller: Caller,
  ) {}

  message(request: WatchRequest): void {
    const { places, taken, cut } = request;
    if (this.#slots.size === 0 && this.#number === 0) {
      this.#requestedView = new WatchView(this.watches, this.caller, request);
    }
    checkSlots(places.map(({ slot }) => slot), this.watches.msn);
    this.#taken = Math.max(this.#taken, taken);
    for (const place of places) this.#resumeAt(place);
    if (cut !== undefined) this.#askForCut(cut);
    this.#flush();
  }

  get #view(): WatchView {
    return known(this.#requestedView, "the view of a watch");
  }

  #askForCut(id: number): void {
    if (!this.#view.pages || this.watches.msn > 1) {
      throw new KvError("invalid", "only a watch of the pages of a single-slot cluster brings cuts");
    }
    for (const watch of this.#slots.values()) {
      dropCut(watch);
      watch.wantedCut = id;
      this.#awake.add(watch);
    }
  }

  #resumeAt({ slot, lsn, below: bound, asking, cursor, term, namesThrough = 0 }: WatchPlace): void {
    const view = this.#view;
    // The client chooses `below`, and the listing starts there: it must not lead out of the range.
    const claimed = boundOf(bound);
    const below = claimed === "" ? undefined : claimed < view.from ? view.from : claimed;
    const before = this.#slots.get(slot);
    if (before !== undefined) this.#remove(before);
    const watch: SlotWatch = {
      stream: this,
      slot,
      asking,
      lsn,
      term: view.pages || view.isResumable ? term : undefined,
      namesThrough: view.pages && term !== undefined ? namesThrough : 0,
      wantedCut: undefined,
      cut: undefined,
      reportedLsn: view.isResumable ? -1 : lsn,
      below,
      cursor,
      unlisted: undefined,
      owner: undefined,
      release: undefined,
      settled: "no",
    };
    this.#slots.set(slot, watch);
    this.watches.add(watch);
    this.#awake.add(watch);
  }

  #remove(watch: SlotWatch): void {
    this.#slots.delete(watch.slot);
    this.#awake.delete(watch);
    this.watches.remove(watch);
    watch.release?.();
    dropCut(watch);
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
    this.#cancelProgress?.();
    for (const watch of this.#slots.values()) this.#remove(watch);
  }

  /**
   * Wakes the watch if the committed records may concern it. Otherwise it steps over them at once, so that it never
   * needs them later.
   *
   * @param written returns the rows that the records change, sorted
   */
  committed(watch: SlotWatch, records: readonly EncodedRecord[], written: () => readonly RowName[]): void {
    const isNext = watch.lsn > 0 && records[0]?.lsn === watch.lsn + 1;
    const isContiguous = records.at(-1)?.lsn === watch.lsn + records.length;
    if (!isNext || !isContiguous || this.#view.pages || this.#view.seesAny(watch.below, written())) {
      return this.wake(watch);
    }
    watch.lsn += records.length;
    this.#cancelProgress ??= this.watches.clock.after(PROGRESS_MS, () => this.#reportProgress());
  }

  #reportProgress(): void {
    this.#cancelProgress = undefined;
    for (const watch of this.#slots.values()) if (watch.lsn > watch.reportedLsn) this.#awake.add(watch);
    this.#flush();
  }

  /** Schedules a reply, because the watch may have something to send. */
  wake(watch: SlotWatch): void {
    if (this.#slots.get(watch.slot) !== watch) return;
    this.#awake.add(watch);
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    const { clock } = this.watches;
    const flush = () => {
      this.#flushScheduled = false;
      // A short listing does not delay the first change.
      if (this.#number > 0 || !this.#view.isOneKey) this.#flushedMs = clock.monotonicMs();
      this.#flush();
    };
    const delayMs = Math.max(0, this.#flushedMs + BATCH_MS - clock.monotonicMs());
    // The waiter of a lock watches one key, and even the shortest timer would be much of its wait.
    if (delayMs === 0 && this.#view.isOneKey) clock.afterTurn(flush);
    else clock.after(delayMs, flush);
  }

  #flush(): void {
    const { clock } = this.watches;
    while (this.#maySend && this.#awake.size > 0) {
      const news: SlotNews[] = [];
      const budget = new ReplyBudget(
        clock,
        this.watches.engine.limits.listedMax,
        this.#view.pages ? BACKUP_REPLY_FACTOR : 1,
      );
      // A copy, because emptying an old Set leaves long-lived garbage: see `NumberMap`.
      this.#awake = new Set(this.#awake);
      for (const watch of this.#awake) {
        if (budget.isSpent) break;
        this.#awake.delete(watch);
        const update = this.#updateOf(watch, budget);
        if (update !== undefined) news.push(update);
      }
      if (news.length === 0) continue;
      this.#blocked = !this.outgoing.send({ number: ++this.#number, news });
      // With one reply of changes for each turn, a backup would fall ever further behind a busy owner.
      const mayLag = !this.#view.pages || news.some(({ stretch }) => stretch !== undefined);
      if (budget.isSpent && mayLag) return this.#throttle(clock.monotonicMs() - budget.startMs);
    }
  }

  get #maySend(): boolean {
    return !this.#closed && !this.#blocked && !this.#throttled && this.#number - this.#taken < UNTAKEN_MAX;
  }

  /** Pauses the stream after a full reply, so that a long listing does not hold up other clients. */
  #throttle(tookMs: number): void {
    this.#throttled = true;
    this.watches.clock.after(THROTTLE_FACTOR * tookMs, () => {
      this.#throttled = false;
      this.#flush();
    });
  }

  /** The slot's part of the next reply; undefined if there is nothing to say. */
  #updateOf(watch: SlotWatch, budget: ReplyBudget): SlotNews | undefined {
    const view = this.#view;
    const { slot, asking } = watch;
    const { engine, ownership } = this.watches;
    try {
      const owner = ownership.ownerAt(slot);
      if (!this.#isSettled(watch, owner)) return undefined;
      view.checkReadable(slot);
      if (!view.anyOrder && !engine.sorted.isOrdered(slot, view.spaces[0])) {
        void engine.sorted.order(slot, () => this.#slots.get(slot) === watch, view.spaces[0]).then(() =>
          this.wake(watch)
        );
        return undefined;
      }
      const resumption = watch.owner === owner ? undefined : this.#meet(watch, owner);
      this.#seekCut(watch, owner);
      const changes = this.#changes(watch, owner, budget);
      const cut = takeCut(watch);
      // A stretch shows the current state, so all changes must precede it. And it brings at least one entry, for which
      // a reply full of changes has no space.
      const isUpToDate = watch.lsn === owner.committedLsn;
      const isListing = () => watch.below !== undefined && watch.unlisted?.prefetching === undefined;
      const mayList = isUpToDate && isListing() && !(budget.isSpent && changes.length > 0);
      const stretch = !mayList || watch.below === undefined
        ? undefined
        : view.anyOrder
        ? this.#listUnordered(watch, owner, budget)
        : this.#list(watch, watch.below, owner, budget);
      const awaitsNote = watch.lsn === watch.cut?.lsn;
      if ((!isUpToDate && !awaitsNote) || isListing()) this.#awake.add(watch);
      this.#seekCut(watch, owner);
      if ((stretch ?? resumption ?? cut) === undefined && watch.lsn === watch.reportedLsn) return undefined;
      watch.reportedLsn = watch.lsn;
      const place = {
        slot,
        lsn: watch.lsn,
        below: bytesFromBinary(watch.below ?? ""),
        asking,
        cursor: watch.cursor,
        term: view.isResumable ? termAt(owner, watch.lsn) : watch.term,
      };
      const news = { place, changes, stretch, refused: undefined, resumption, cut };
      return view.isResumable ? { ...news, isUpToDate: isUpToDate && !view.awaitsSweep(slot) } : news;
    } catch (error) {
      this.#remove(watch);
      const place = { slot, lsn: 0, below: EMPTY, asking };
      return { place, changes: [], stretch: undefined, refused: errorToDetail(asKvError(error)) };
    }
  }

  /**
   * Attaches the watch to the slot's present owner. If that owner's log does not contain the watch's position, the
   * watch lists all keys again. If the client has given the log term of its position, the result says whether it
   * resumes or starts over.
   */
  #meet(watch: SlotWatch, owner: SlotOwner): Resumption | undefined {
    const { lsn, term } = watch;
    // An owner that does not serve yet may not know of all commits.
    if (term !== undefined) owner.checkServing();
    watch.owner = owner;
    watch.unlisted = undefined;
    dropCut(watch);
    if (this.#view.pages) watch.release = owner.retention.retain(() => watch.lsn);
    if (term === undefined) return undefined;
    const isContained = lsn <= owner.committedLsn && termAt(owner, lsn) === term;
    if (!isContained) watch.lsn = 0;
    if (this.#view.isResumable) watch.term = undefined;
    // A salvage may have brought older versions of rows back.
    if (!isContained || watch.namesThrough < owner.lineage * SKIPPED_LSNS) watch.namesThrough = 0;
    return { isContained, isSameEpoch: isContained && lsn >= owner.startLsn };
  }

  #seekCut(watch: SlotWatch, owner: SlotOwner): void {
    if (watch.wantedCut === undefined || watch.lsn === 0 || watch.below !== undefined) return;
    watch.cut ??= new StreamCut(this.watches, owner, watch.wantedCut, () => this.wake(watch));
  }

  /**
   * Whether the watch may begin. If not, this starts the waits for other slots to write its keys back, and for the
   * followers to confirm the owner, since the first listing must have all acknowledged writes.
   */
  #isSettled(watch: SlotWatch, owner: SlotOwner): boolean {
    const view = this.#view;
    if (watch.settled instanceof KvError) throw watch.settled;
    if (watch.settled !== "no") return watch.settled === "yes";
    const range = {
      space: view.spaces.length > 1 ? undefined : view.spaces[0],
      from: view.from,
      until: view.until,
    };
    const isWanted = () => this.#slots.get(watch.slot) === watch;
    // A watch that resumes has waited before, unless its process is new. A backup's cut waits for the write-backs, and takes no key from a hot queue.
    const needsWriteBacks = (watch.lsn === 0 || view.isResumable) && !view.pages;
    const writtenBack = needsWriteBacks ? this.watches.settle(watch.slot, range, isWanted) : undefined;
    if (writtenBack === undefined && !owner.mustConfirm) {
      watch.settled = "yes";
      return true;
    }
    watch.settled = "waiting";
    const confirmed = new Promise<void>((resolve, failed) => owner.confirm({ failed }, resolve));
    void Promise.all([writtenBack, confirmed]).then(() => "yes" as const, asKvError).then((settled) => {
      watch.settled = settled;
      this.wake(watch);
    });
    return false;
  }

  /**
   * The changes after the watch's position, but none beyond a cut that it has yet to send. If the log does not reach back
   * that far, the listing starts over.
   */
  #changes(watch: SlotWatch, owner: SlotOwner, budget: ReplyBudget): Change[] {
    const view = this.#view;
    const { committedLsn } = owner;
    const changes: Change[] = [];
    let isKnown = watch.lsn > 0 && watch.lsn <= committedLsn;
    const throughLsn = watch.cut?.lsn ?? committedLsn;
    while (isKnown && watch.lsn < throughLsn && !budget.isSpent) {
      const record = owner.recordAt(watch.lsn + 1);
      // A record may skip any number of LSNs, which a lost history of the slot may have used.
      isKnown = record?.lsn === watch.lsn + 1;
      if (record === undefined || !isKnown) break;
      watch.lsn++;
      if (view.pages && record.kind === RecordKind.EpochStart) watch.term = termAt(owner, watch.lsn);
      const before = changes.length;
      let valueBytes = 0;
      // The budget ends a reply only between records, so the effects of a transaction arrive together.
      for (const effect of view.effectsOf(record)) {
        if (!isKnown || !view.isVisible(watch.below, effect.space, effect.key)) continue;
        try {
          changes.push(view.changeOf(effect, record.lsn, owner));
          valueBytes += effect.key.length + changes.at(-1)!.value.length;
          isKnown = valueBytes <= Math.max(CHANGES_BYTES_MAX, record.byteLength);
        } catch (error) {
          // A later change of the key follows.
          if (!(error instanceof Superseded)) throw error;
        }
      }
      if (view.pages || changes.length > before) budget.bytesLeft -= Math.max(record.byteLength, valueBytes);
    }
    if (isKnown) return changes;
    // An owner that does not serve yet may not know of all commits.
    owner.checkServing();
    watch.lsn = committedLsn;
    if (view.pages) watch.term = termAt(owner, committedLsn);
    dropCut(watch);
    watch.below = view.from;
    watch.cursor = watch.unlisted = undefined;
    return [];
  }

  /** Lists the next keys with their values. */
  #list(watch: SlotWatch, from: string, owner: SlotOwner, budget: ReplyBudget): Stretch {
    const view = this.#view;
    const { engine } = this.watches;
    const entries: ListedEntry[] = [];
    let next: string | undefined;
    let visited = 0;
    for (const key of engine.sorted.keysFrom(watch.slot, from || "\0", view.until, view.spaces[0])) {
      if (visited++ > 0 && budget.isSpent) {
        next = key;
        break;
      }
      const stored = known(
        engine.readUncached(watch.slot, key, view.spaces[0]),
        "the entry of a listed key",
      );
      const entry = view.shown(watch.slot, view.spaces[0]!, key, stored);
      if (view.shows(entry.type)) entries.push(view.entryOf(key, entry, owner));
      budget.spend(key.length + entry.value.length);
    }
    owner.checkServing();
    watch.below = next;
    return { from: bytesFromBinary(from), until: bytesFromBinary(next ?? ""), entries };
  }

  /**
   * Returns the next part of an unordered initial listing, which has the keys that existed when it began. Keys created
   * since arrive as changes.
   */
  #listUnordered(watch: SlotWatch, owner: SlotOwner, budget: ReplyBudget): Stretch {
    const view = this.#view;
    const { engine } = this.watches;
    const from = watch.cursor === undefined ? bytesFromBinary(view.from) : EMPTY;
    const spaces = { listed: view.spaces, hasHighDatabases: view.hasHighDatabases };
    const unlisted = watch.unlisted ??= engine.scans.rowScan(watch.slot, spaces, watch.cursor);
    const entries: ListedEntry[] = [];
    while (!budget.isSpent) {
      const key = unlisted.step();
      const space = unlisted.space;
      if (space === undefined) {
        owner.checkServing();
        watch.below = watch.cursor = watch.unlisted = undefined;
        return { from, until: EMPTY, entries };
      }
      if (unlisted.prefetching !== undefined) {
        void unlisted.prefetching.then(() => this.wake(watch));
        break;
      }
      if (key === undefined) {
        budget.spend(0);
        continue;
      }
      const listed = view.isInRange(key) ? this.#listedRow(watch, space, key, owner) : undefined;
      if (listed !== undefined) {
        entries.push(space === 0 ? listed : { ...listed, space: wireSpace(space) });
      }
      budget.spend(key.length + (listed?.value.length ?? 0));
    }
    watch.cursor = unlisted.cursor;
    return { from, until: MORE, entries };
  }

  #listedRow(watch: SlotWatch, space: number, key: string, owner: SlotOwner): ListedEntry | undefined {
    const { engine } = this.watches;
    const { slot, namesThrough } = watch;
    if (this.#view.leavesOut(slot, space, key)) return undefined;
    const version = namesThrough > 0 ? engine.rowInfo(slot, space, key)?.version : undefined;
    if (version !== undefined && version <= namesThrough) {
      return { key: bytesFromBinary(key), value: EMPTY, version, ttlMs: 0, isKept: true };
    }
    const stored = engine.readUncached(slot, key, space, watch.unlisted?.isDense);
    return stored && this.#view.entryOf(key, this.#view.shown(slot, space, key, stored), owner);
  }
}

/**
 * Cancels the search for a log position at which a backup's watch can take a consistent cut. If the client still wants
 * a cut, another search begins later.
 */
function dropCut(watch: SlotWatch): void {
  watch.cut?.cancel();
  watch.cut = undefined;
}

/**
 * Returns the position and time of the cut that the client has asked for, and ends the request, if the watch has sent
 * exactly the changes up to that cut.
 */
function takeCut(watch: SlotWatch): CutNote | undefined {
  const note = watch.cut?.note;
  if (note?.lsn !== watch.lsn) return undefined;
  watch.wantedCut = undefined;
  watch.cut = undefined;
  return note;
}

/**
 * The bytes, entries and time that one reply of a watch may still use. Changes count by their bytes alone, because they
 * come from memory.
 */
class ReplyBudget {
  readonly startMs: number;
  bytesLeft: number;
  #entriesLeft: number;
  readonly #endMs: number;

  constructor(private readonly clock: Clock, entriesMax: number, factor: number) {
    this.startMs = clock.monotonicMs();
    this.bytesLeft = factor * REPLY_BYTES;
    this.#entriesLeft = factor * entriesMax;
    this.#endMs = this.startMs + factor * REPLY_MS;
  }

  get isSpent(): boolean {
    return this.bytesLeft <= 0 || this.#entriesLeft <= 0;
  }

  /** Accounts for a listed entry. */
  spend(bytes: number): void {
    this.bytesLeft -= bytes;
    this.#entriesLeft--;
    if (this.clock.monotonicMs() >= this.#endMs) this.#entriesLeft = 0;
  }
}
