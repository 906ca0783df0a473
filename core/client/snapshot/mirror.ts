/** Keeps a sink up to date with all rows of a cluster, by one watch at each node. */

import type { Cut, LogPosition, SavedRow, SnapshotSink } from "../api.ts";
import { skewOf } from "./cut.ts";
import type { CallContext } from "../owners.ts";
import { isPermanent } from "../operation.ts";
import { known } from "../../platform/assert.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { UNTAKEN_MAX } from "../../platform/limits.ts";
import type { Address, Outgoing } from "../../platform/ports.ts";
import { isDatabase, spaceWithNumber } from "../../platform/spaces.ts";
import { rangeOf } from "../../ring/keys.ts";
import { ownerAddress, type Ring } from "../../ring/ring.ts";
import { isTicket } from "../../ring/tickets.ts";
import { errorFromDetail } from "../../rpc/errors.ts";
import { kv } from "../../rpc/messages.ts";
import type {
  CutNote,
  ListedEntry,
  Resumption,
  SlotNews,
  WatchReply,
  WatchRequest,
} from "../../../proto/gen/kv/v1/kv.ts";

const EMPTY = new Uint8Array(0);
const ALL_ROWS = {
  ...rangeOf(EMPTY),
  anyOrder: true,
  rows: true,
  pages: true,
  longValues: true,
  wideTags: true,
  storedDeadlines: true,
};
/**
 * The snapshot fails if all rows of a slot are sent more often than this before a cut. An owner sends them again when
 * its log no longer reaches back to the last change that it has sent.
 */
const LISTINGS_MAX = 30;

/** The error that says that the cluster's history lacks a position which a sink with `continuity` has reached. */
export class ForkedHistory extends KvError {
  constructor(slot: number) {
    super("refused", `slot ${slot} does not have the writes that were read from it before`, { slot });
  }
}

/** The stream on which one node sends the rows and changes of the slots that it owns. */
interface NodeWatch {
  readonly address: Address;
  readonly stream: Outgoing<WatchRequest>;
  /** The number of the last reply received, and of the last one acknowledged to the node. */
  received: number;
  acknowledged: number;
}

interface MirroredSlot {
  readonly slot: number;
  /** The stream from the slot's owner, or undefined until the next check subscribes. */
  feed: NodeWatch | undefined;
  asking: number;
  /**
   * Whether the owner has sent all rows of the slot, and all their changes through the log position in the field `lsn`.
   */
  isListed: boolean;
  lsn: number;
  /** The term that has `lsn`, by which an owner checks that it has the same history. */
  term: string | undefined;
  /**
   * The slot's LSN in the last cut that the sink has reached, if the sink has `continuity`. `namesThrough` is this LSN
   * as it was last sent to the owner, which leaves out the values of rows that are not newer.
   */
  cutLsn: number;
  namesThrough: number;
  /**
   * The scan position from which the owner goes on sending the slot's existing rows after a reconnect. It is undefined
   * if all have been sent, or if the owner has to start from the first.
   */
  cursor: number | undefined;
  listings: number;
  /**
   * The ring's record of the slot's forced owners and unclean elections, as JSON. If the owner reports no terms, the
   * mirror can resume at an LSN only while this stays the same.
   */
  history: string;
  /** The time since which the mirror has waited for this slot, or undefined if it does not wait. `trouble` says why. */
  waitedSinceMs: number | undefined;
  trouble: string;
}

/** Keeps a sink up to date with the rows of all slots. It has no timer of its own: call {@link check} periodically. */
export class Mirror {
  readonly #slots: readonly MirroredSlot[];
  readonly #feeds = new Map<Address, NodeWatch>();
  /**
   * The rows and changes that have arrived while delivery to the sink is paused (frozen) for a cut. It is undefined
   * while delivery runs.
   */
  #backlog: { readonly slot: number; readonly news: SlotNews }[] | undefined;
  /** The term of each slot at the moment when delivery to the sink was paused for a cut. */
  #frozenTerms: readonly (string | undefined)[] = [];
  #failure: Error | undefined;
  /** The slots whose owners have yet to confirm the position that the sink began with. */
  readonly #unconfirmed = new Set<number>();
  #isSameEpoch = false;
  /**
   * The mirror's latest request to the owner of a single-slot cluster for a cut: its ID, when it was last sent, and the
   * cut once it has arrived.
   */
  #wanted: { readonly id: number; askedMs: number; cut?: Cut } | undefined;
  #heardMs = -Infinity;

  constructor(private readonly context: CallContext, private readonly sink: SnapshotSink, ring: Ring) {
    const from = sink.continuity?.from;
    if (from !== undefined && from.length !== ring.slots.length) throw new ForkedHistory(0);
    this.#slots = ring.slots.map((_, slot) => mirroredSlot(slot, from?.[slot]));
    for (const slot of from?.keys() ?? []) this.#unconfirmed.add(slot);
  }

  /** Whether the sink has the rows of all slots, and their changes keep coming. */
  get isComplete(): boolean {
    return this.#slots.every(({ isListed, feed }) => isListed && feed !== undefined);
  }

  /** Subscribes slots at their present owners. Throws if the mirror cannot become complete. */
  check(): void {
    const { clock, signal, source, timeoutMs } = this.context;
    signal.throwIfAborted();
    if (source.replacement !== undefined) throw source.replacement;
    if (this.#failure !== undefined) throw this.#failure;
    this.#subscribe(source.current!);
    if (this.sink.hasRoom?.() === false) return this.#waitForSink();
    for (const feed of this.#feeds.values()) this.#acknowledge(feed);
    for (const { slot, waitedSinceMs = Infinity, trouble } of this.#slots) {
      if (clock.monotonicMs() - waitedSinceMs < timeoutMs) continue;
      throw new KvError("unavailable", `slot ${slot} cannot be read now (${trouble}): see kv status`, {
        slot,
      });
    }
  }

  /**
   * Restarts the mirror's timeouts for silent owners while the sink can take no more rows. The owners then stop sending
   * because of backpressure, which is not a failure.
   */
  #waitForSink(): void {
    this.#heardMs = this.context.clock.monotonicMs();
    for (const each of this.#slots) {
      if (each.feed !== undefined && each.waitedSinceMs !== undefined) each.waitedSinceMs = this.#heardMs;
    }
  }

  /**
   * Asks the owner of a single-slot cluster for a cut. When the sink has all changes up to it, delivery pauses, and
   * {@link cut} is defined.
   */
  askForCut(): void {
    const { clock } = this.context;
    const id = (this.#wanted?.id ?? 0) + 1;
    this.#wanted = { id, askedMs: clock.wallMs() };
    this.#heardMs = clock.monotonicMs();
    this.#slots[0]!.feed?.stream.send({ ...ALL_ROWS, places: [], taken: 0, cut: id });
  }

  get cut(): Cut | undefined {
    return this.#wanted?.cut;
  }

  /** The time since the mirror last heard from an owner, or sent one a request. */
  get silentMs(): number {
    return this.context.clock.monotonicMs() - this.#heardMs;
  }

  /** Pauses delivery to the sink. Rows and changes that arrive wait in memory until {@link thaw}. */
  freeze(): void {
    this.#backlog = [];
    this.#frozenTerms = this.#slots.map(({ term }) => term);
  }

  /**
   * Returns the slots whose changes have not yet arrived up to the cut. Throws if the frozen sink cannot be brought to
   * that cut.
   */
  behind(cut: readonly LogPosition[]): number[] {
    const listed = this.#backlog!.find(({ news }) => news.stretch !== undefined) ??
      this.#slots.find(({ isListed }) => !isListed);
    if (listed !== undefined) throw new KvError("unavailable", `slot ${listed.slot} had to be read again`);
    const late = this.#slots.filter(({ slot, lsn }) => lsn < cut[slot]!.lsn).map(({ slot }) => slot);
    if (late.length === 0) this.#checkTerms(cut);
    return late;
  }

  /**
   * Checks that each slot's term in the cut is one that its owner's stream has reported, and otherwise reconnects and
   * throws. A stream may have broken silently, and the cut may come from a new owner whose log has diverged.
   */
  #checkTerms(cut: readonly LogPosition[]): void {
    for (const [slot, { term }] of cut.entries()) {
      if (term === this.#frozenTerms[slot]) continue;
      if (this.#backlog!.some((each) => each.slot === slot && each.news.place!.term === term)) continue;
      this.reconnect(slot);
      throw new KvError("unavailable", `slot ${slot} has begun another term`);
    }
  }

  /** Resumes delivery to the sink, beginning with the rows and changes that have waited since {@link freeze}. */
  thaw(): void {
    const backlog = this.#backlog ?? [];
    this.#backlog = undefined;
    for (const { slot, news } of backlog) this.#apply(slot, news);
  }

  /** Gives the sink the waiting changes up to the cut. Delivery stays paused, so the changes beyond the cut wait on. */
  stopAt({ positions, aheadMs }: Cut): void {
    this.#backlog = this.#backlog!.map(({ slot, news }) => {
      const { lsn } = positions[slot]!;
      this.#apply(slot, news, lsn);
      const changes = news.changes.filter(({ version }) => version > lsn);
      return { slot, news: { ...news, changes } };
    });
    for (const each of this.#slots) {
      each.listings = 0;
      if (this.sink.continuity !== undefined) each.cutLsn = positions[each.slot]!.lsn;
    }
    this.sink.setClocks(aheadMs);
  }

  /** Replaces the stream of this slot, which may have broken in silence. */
  reconnect(slot: number): void {
    const { feed } = this.#slots[slot]!;
    if (feed === undefined) return;
    this.#lost(feed, new Error(`${feed.address} does not answer`));
    feed.stream.cancel();
  }

  close(): void {
    const feeds = [...this.#feeds.values()];
    this.#feeds.clear();
    for (const { stream } of feeds) stream.cancel();
  }

  #subscribe(ring: Ring): void {
    for (const each of this.#slots) {
      const { lineage, alone } = ring.slots[each.slot]!;
      const history = JSON.stringify([lineage, alone]);
      if (each.history !== history && each.term === undefined) {
        Object.assign(each, { isListed: false, cursor: undefined, feed: undefined });
      }
      each.history = history;
      if (each.feed?.address !== ownerAddress(ring, each.slot)) each.feed = undefined;
    }
    // A node lists one slot at a time. More would crowd the changes of busy slots out of its stream.
    const listing = new Set(this.#slots.flatMap(({ feed, isListed }) => isListed ? [] : feed?.address ?? []));
    for (const each of this.#slots) {
      if (each.feed !== undefined) continue;
      const address = ownerAddress(ring, each.slot);
      if (address === undefined) this.#await(each, "it has no owner");
      else if (each.isListed || !listing.has(address)) {
        if (!each.isListed) listing.add(address);
        this.#ask(each, address);
      } else each.waitedSinceMs = undefined;
    }
  }

  #ask(each: MirroredSlot, address: Address): void {
    const { clock } = this.context;
    // Without a term, the owner confirms a resumed watch only by its next change.
    if (each.isListed && each.term === undefined) each.waitedSinceMs = undefined;
    else if (each.waitedSinceMs === undefined) this.#await(each, `${address} does not answer`);
    const { stream } = each.feed = this.#feeds.get(address) ?? this.#open(address);
    const { slot, cursor } = each;
    const lsn = each.isListed || cursor !== undefined ? each.lsn : 0;
    each.namesThrough = each.cutLsn;
    const place = {
      slot,
      lsn,
      below: cursor === undefined ? EMPTY : ALL_ROWS.from,
      cursor,
      asking: ++each.asking,
      term: lsn > 0 ? each.term : undefined,
      namesThrough: each.namesThrough,
    };
    const wanted = this.cut === undefined ? this.#wanted : undefined;
    if (wanted !== undefined) wanted.askedMs = clock.wallMs();
    this.#heardMs = clock.monotonicMs();
    stream.send({ ...ALL_ROWS, places: [place], taken: 0, cut: wanted?.id });
  }

  #await(each: MirroredSlot, trouble: string): void {
    each.waitedSinceMs ??= this.context.clock.monotonicMs();
    each.trouble = trouble;
  }

  #open(address: Address): NodeWatch {
    const stream = this.context.transport.stream(address, kv.watch, {
      message: (reply) => this.#receive(feed, reply),
      closed: (error) => this.#lost(feed, error ?? new Error(`${address} has ended the stream`)),
    });
    const feed = { address, stream, received: 0, acknowledged: 0 };
    this.#feeds.set(address, feed);
    return feed;
  }

  #lost(feed: NodeWatch, cause: Error): void {
    if (this.#feeds.get(feed.address) !== feed) return;
    this.#feeds.delete(feed.address);
    for (const each of this.#slots) if (each.feed === feed) this.#interrupt(each, cause);
  }

  #interrupt(each: MirroredSlot, cause: Error): void {
    each.feed = undefined;
    this.#await(each, messageOf(cause));
    if (isPermanent(cause)) this.#failure ??= cause;
    void this.context.source.ask();
  }

  #receive(feed: NodeWatch, { number, news }: WatchReply): void {
    if (this.#feeds.get(feed.address) !== feed || this.#failure !== undefined) return;
    feed.received = number;
    this.#heardMs = this.context.clock.monotonicMs();
    if (this.sink.hasRoom?.() !== false) this.#acknowledge(feed);
    try {
      for (const ofSlot of news) {
        const each = this.#slots[ofSlot.place?.slot ?? -1];
        if (each?.feed === feed && each.asking === ofSlot.place!.asking) this.#take(each, ofSlot);
      }
    } catch (error) {
      this.#failure = error as Error;
    }
  }

  #acknowledge(feed: NodeWatch): void {
    if (feed.received - feed.acknowledged < UNTAKEN_MAX / 2) return;
    feed.acknowledged = feed.received;
    feed.stream.send({ ...ALL_ROWS, places: [], taken: feed.acknowledged });
  }

  #take(each: MirroredSlot, news: SlotNews): void {
    const { source } = this.context;
    const { slot } = each;
    const { place, refused, stretch, resumption, cut } = news;
    if (refused !== undefined) return this.#interrupt(each, errorFromDetail(refused));
    if (resumption !== undefined) this.#resumed(slot, resumption);
    if (isFirst(news) && each.namesThrough < each.cutLsn) {
      // The owner knows only an old cut of the sink. With the last one, it can leave more values out.
      return this.#ask(each, each.feed!.address);
    }
    if (isFirst(news) && ++each.listings > LISTINGS_MAX) {
      const message = `slot ${slot} changes faster than this client reads it: give the client more CPU time`;
      throw new KvError("unavailable", message, { slot });
    }
    if (this.#backlog === undefined) this.#apply(slot, news);
    else this.#backlog.push({ slot, news });
    each.lsn = place!.lsn;
    each.term = place!.term;
    each.cursor = place!.cursor;
    if (cut !== undefined) this.#reached(cut);
    if (stretch !== undefined) each.isListed = stretch.until.length === 0;
    each.waitedSinceMs = undefined;
    if (!each.isListed) return this.#await(each, `${each.feed!.address} does not answer`);
    if (stretch === undefined) return;
    this.#subscribe(source.current!);
  }

  #resumed(slot: number, { isContained, isSameEpoch }: Resumption): void {
    const { continuity } = this.sink;
    if (continuity === undefined) return;
    if (!isContained) throw new ForkedHistory(slot);
    if (!this.#unconfirmed.delete(slot)) return;
    this.#isSameEpoch ||= isSameEpoch;
    if (this.#unconfirmed.size === 0) continuity.resumed(this.#isSameEpoch);
  }

  #reached({ id, lsn, slot, offsetMs, wallMs, waitedMs, failure }: CutNote): void {
    const wanted = this.#wanted;
    if (wanted?.id !== id || wanted.cut !== undefined) return;
    if (failure !== undefined) throw errorFromDetail(failure);
    const skewMs = skewOf(wallMs - waitedMs, wanted.askedMs, this.context.clock.wallMs());
    wanted.cut = {
      positions: [{ lsn, term: slot!.term }],
      aheadMs: [skewMs + offsetMs],
      atMs: wallMs,
      skewMs,
      keys: slot!.keys,
      seal: slot!.seal,
      heldMs: 0,
    };
    this.freeze();
    this.stopAt(wanted.cut);
  }

  #apply(slot: number, news: SlotNews, throughLsn = Infinity): void {
    const { sink } = this;
    const put = (entry: ListedEntry) => {
      if (isTicket(entry.key) && isDatabase(spaceOf(entry))) return;
      if (entry.isKept) sink.continuity!.keep(slot, spaceOf(entry), entry.key, entry.version);
      else sink.put(slot, rowOf(entry));
    };
    for (const change of news.changes) {
      if (change.version > throughLsn) break;
      if (change.deleted) sink.delete(slot, spaceOf(change), change.key, change.expired);
      else put(change);
    }
    if (isFirst(news)) sink.clear(slot);
    news.stretch?.entries.forEach(put);
  }
}

function rowOf(entry: ListedEntry): SavedRow {
  const { key, value, version, type, ttlMs, expiresAtMs } = entry;
  const expiresMs = ttlMs === 0 ? undefined : known(expiresAtMs, "an expiry time");
  const row = { space: spaceOf(entry), key, value, version, type, expiresMs };
  return type === "hash" ? { ...row, hasStoredDeadlines: true } : row;
}

function spaceOf({ space }: Pick<ListedEntry, "space">): number {
  return spaceWithNumber(space ?? 0);
}

/** Returns the initial state of a slot. `from` is the position as of which the sink already has the slot's rows. */
function mirroredSlot(slot: number, from: LogPosition | undefined): MirroredSlot {
  return {
    slot,
    feed: undefined,
    asking: 0,
    isListed: from !== undefined,
    lsn: from?.lsn ?? 0,
    term: from?.term,
    cutLsn: from?.lsn ?? 0,
    namesThrough: 0,
    cursor: undefined,
    listings: 0,
    history: "",
    waitedSinceMs: undefined,
    trouble: "",
  };
}

/** Whether this message from an owner begins to send all rows of the slot, from the first one. */
function isFirst({ stretch }: SlotNews): boolean {
  return stretch !== undefined && readBinary(stretch.from) === readBinary(ALL_ROWS.from);
}
