/** Keeps a sink up to date with all rows of a cluster, by one watch at each node. */

import type { SavedRow, SnapshotSink } from "../api.ts";
import type { Cut } from "./cut.ts";
import type { CallContext } from "../owners.ts";
import { isPermanent } from "../operation.ts";
import { known } from "../../platform/assert.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { UNTAKEN_MAX } from "../../platform/limits.ts";
import type { Address, Outgoing } from "../../platform/ports.ts";
import { rangeOf } from "../../ring/keys.ts";
import { ownerAddress, type Ring, STORED_TIMES_LEVEL } from "../../ring/ring.ts";
import { isTicket } from "../../ring/tickets.ts";
import { errorFromDetail } from "../../rpc/errors.ts";
import { kv } from "../../rpc/messages.ts";
import type { ListedEntry, SlotNews, WatchReply, WatchRequest } from "../../../proto/gen/kv/v1/kv.ts";

const EMPTY = new Uint8Array(0);
const ALL_ROWS = { ...rangeOf(EMPTY), anyOrder: true, rows: true, pages: true, longValues: true };
/** An owner lists a slot anew when its log no longer reaches back to the watch. That must not go on for ever. */
const LISTINGS_MAX = 30;

/** The stream from one node. */
interface Feed {
  readonly address: Address;
  readonly stream: Outgoing<WatchRequest>;
}

interface MirroredSlot {
  readonly slot: number;
  /** Undefined until the next check subscribes. */
  feed: Feed | undefined;
  asking: number;
  /** All rows have come, and all changes through `lsn`. */
  isListed: boolean;
  lsn: number;
  /** Where its listing continues after `lsn`. Undefined: from the start, unless it is listed. */
  cursor: number | undefined;
  listings: number;
  /** The slot's forced owners and unclean elections. An LSN means the same only while they stay the same. */
  history: string;
  /** Since when it has been waited for in vain, and why. */
  waitedSinceMs: number | undefined;
  trouble: string;
}

/** Does nothing by itself but take replies: call {@link check} periodically. */
export class Mirror {
  readonly #slots: readonly MirroredSlot[];
  readonly #feeds = new Map<Address, Feed>();
  /** While the sink is frozen: what it has yet to get, and when that came. */
  #backlog: { readonly slot: number; readonly news: SlotNews; readonly atMs: number }[] | undefined;
  #failure: Error | undefined;
  /** Otherwise some owners send only TTLs. Those count from when they are read, and a stall lengthens them. */
  readonly #hasStoredTimes: boolean;

  constructor(private readonly context: CallContext, private readonly sink: SnapshotSink, ring: Ring) {
    this.#hasStoredTimes = ring.level >= STORED_TIMES_LEVEL;
    this.#slots = ring.slots.map((_, slot) => ({
      ...{ slot, feed: undefined, asking: 0, isListed: false, lsn: 0, listings: 0, history: "" },
      ...{ cursor: undefined, waitedSinceMs: undefined, trouble: "" },
    }));
  }

  /** The sink has all slots, and their changes keep coming. */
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
    for (const { slot, waitedSinceMs = Infinity, trouble } of this.#slots) {
      if (clock.monotonicMs() - waitedSinceMs < timeoutMs) continue;
      throw new KvError("unavailable", `slot ${slot} cannot be read now (${trouble}): see kv status`, {
        slot,
      });
    }
  }

  /** The sink gets nothing until {@link thaw}. */
  freeze(): void {
    this.#backlog = [];
  }

  /** The slots whose changes have not come through their LSN. Throws if the frozen sink cannot be brought to that cut. */
  behind(cut: readonly number[]): number[] {
    const listed = this.#backlog!.find(({ news }) => news.stretch !== undefined) ??
      this.#slots.find(({ isListed }) => !isListed);
    if (listed !== undefined) throw new KvError("unavailable", `slot ${listed.slot} had to be read again`);
    return this.#slots.filter(({ slot, lsn }) => lsn < cut[slot]!).map(({ slot }) => slot);
  }

  /** Gives the sink what has come meanwhile. */
  thaw(): void {
    const backlog = this.#backlog ?? [];
    this.#backlog = undefined;
    for (const { slot, news, atMs } of backlog) this.#apply(slot, news, atMs);
  }

  /** Brings the frozen sink to the cut. It stays frozen, and the changes beyond the cut wait. */
  stopAt({ lsns, aheadMs }: Cut): void {
    this.#backlog = this.#backlog!.map(({ slot, news, atMs }) => {
      this.#apply(slot, news, atMs, lsns[slot]);
      const changes = news.changes.filter(({ version }) => version > lsns[slot]!);
      return { slot, news: { ...news, changes }, atMs };
    });
    for (const each of this.#slots) each.listings = 0;
    if (this.#hasStoredTimes) this.sink.setClocks(aheadMs);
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
      if (each.history !== history) {
        Object.assign(each, { history, isListed: false, cursor: undefined, feed: undefined });
      }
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
    // An owner confirms a resumed watch only by its next change.
    if (each.isListed) each.waitedSinceMs = undefined;
    else if (each.waitedSinceMs === undefined) this.#await(each, `${address} does not answer`);
    const { stream } = each.feed = this.#feeds.get(address) ?? this.#open(address);
    const { slot, cursor } = each;
    const lsn = each.isListed || cursor !== undefined ? each.lsn : 0;
    // An older owner ignores the cursor, and starts over.
    const place = {
      slot,
      lsn,
      below: cursor === undefined ? EMPTY : ALL_ROWS.from,
      cursor,
      asking: ++each.asking,
    };
    stream.send({ ...ALL_ROWS, places: [place], taken: 0 });
  }

  #await(each: MirroredSlot, trouble: string): void {
    each.waitedSinceMs ??= this.context.clock.monotonicMs();
    each.trouble = trouble;
  }

  #open(address: Address): Feed {
    const stream = this.context.transport.stream(address, kv.watch, {
      message: (reply) => this.#receive(feed, reply),
      closed: (error) => this.#lost(feed, error ?? new Error(`${address} has ended the stream`)),
    });
    const feed = { address, stream };
    this.#feeds.set(address, feed);
    return feed;
  }

  #lost(feed: Feed, cause: Error): void {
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

  #receive(feed: Feed, { number, news }: WatchReply): void {
    if (this.#feeds.get(feed.address) !== feed || this.#failure !== undefined) return;
    if (number % (UNTAKEN_MAX / 2) === 0) feed.stream.send({ ...ALL_ROWS, places: [], taken: number });
    try {
      for (const ofSlot of news) {
        const each = this.#slots[ofSlot.place?.slot ?? -1];
        if (each?.feed === feed && each.asking === ofSlot.place!.asking) this.#take(each, ofSlot);
      }
    } catch (error) {
      this.#failure = error as Error;
    }
  }

  #take(each: MirroredSlot, news: SlotNews): void {
    const { clock, source } = this.context;
    const { slot } = each;
    const { place, refused, stretch } = news;
    if (refused !== undefined) return this.#interrupt(each, errorFromDetail(refused));
    if (isFirst(news) && ++each.listings > LISTINGS_MAX) {
      const message = `slot ${slot} changes faster than this client reads it: give the client more CPU time`;
      throw new KvError("unavailable", message, { slot });
    }
    if (this.#backlog === undefined) this.#apply(slot, news, clock.wallMs());
    else this.#backlog.push({ slot, news, atMs: clock.wallMs() });
    each.lsn = place!.lsn;
    each.cursor = place!.cursor;
    if (stretch !== undefined) each.isListed = stretch.until.length === 0;
    each.waitedSinceMs = undefined;
    if (!each.isListed) return this.#await(each, `${each.feed!.address} does not answer`);
    if (stretch === undefined) return;
    this.#subscribe(source.current!);
  }

  #apply(slot: number, news: SlotNews, atMs: number, throughLsn = Infinity): void {
    const { sink } = this;
    const put = (entry: ListedEntry) => {
      if (entry.space !== undefined || !isTicket(entry.key)) sink.put(slot, this.#rowOf(entry, atMs));
    };
    for (const change of news.changes) {
      if (change.version > throughLsn) break;
      if (change.deleted) sink.delete(slot, change.space ?? 0, change.key, change.expired);
      else put(change);
    }
    if (isFirst(news)) sink.clear(slot);
    news.stretch?.entries.forEach(put);
  }

  #rowOf({ space = 0, key, value, version, type, ttlMs, expiresAtMs }: ListedEntry, atMs: number): SavedRow {
    const expiresMs = ttlMs === 0
      ? undefined
      : this.#hasStoredTimes
      ? known(expiresAtMs, "an expiry time")
      : atMs + ttlMs;
    return { space, key, value, version, type, expiresMs };
  }
}

/** Whether a listing begins here. */
function isFirst({ stretch }: SlotNews): boolean {
  return stretch !== undefined && readBinary(stretch.from) === readBinary(ALL_ROWS.from);
}
