/** The calls of a data node that read keys in order: List, Count and Browse. Describe is the same for one key. */

import { Browsing } from "./browse.ts";
import { KeyMerge } from "./key_merge.ts";
import { listedEntry } from "./listed.ts";
import { flattened, pagedLength } from "./paged_strings.ts";
import type { Settle } from "./settle.ts";
import { databaseRefusal } from "../acl/rights.ts";
import { RowType, STORED_TYPE_NAMES } from "../keyspace/rows.ts";
import { isAttached } from "../keyspace/session_rows.ts";
import { lacksId } from "../keyspace/tree/collection.ts";
import { known } from "../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KEY_BYTES_MAX, type KeyLayout } from "../platform/limits.ts";
import type { Call, Caller, Services } from "../platform/ports.ts";
import { checkDatabase } from "../platform/spaces.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkWholeCopy } from "../ring/following.ts";
import { checkSlots, slotOfBytes } from "../ring/keys.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import { databases, kv } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type {
  BrowsedEntry,
  BrowseReply,
  BrowseRequest,
  DescribeRequest,
} from "../../proto/gen/kv/v1/databases.ts";
import type {
  CountReply,
  ErrorDetail,
  ListedEntry,
  ListReply,
  ListRequest,
} from "../../proto/gen/kv/v1/kv.ts";

/** A page without values, or for a tool that reads all keys, may have this many times the usual entries (`listedMax`). */
const KEYS_PER_ENTRY = 8;
/** A page ends after the entry that reaches this size. With the largest value it still fits into a message. */
const PAGE_BYTES = 256 * 1024;
/** The longest time for filling one page. Reading values from the disk blocks the event loop. */
const PAGE_MS = 8;

/**
 * A request to list keys waits at most this long for the slots' sorted key indexes to be built. The reply then reports
 * an error for each slot that still lacks one.
 */
const SORT_WAIT_MS = 1000;
/**
 * The largest share of the caller's remaining time that a request waits for slots to be sorted. The remainder is for
 * the reply.
 */
const SORT_WAIT_SHARE = 0.75;

const EMPTY = new Uint8Array(0);
const DIRECTORY = { type: "", version: 0, ttlMs: 0, bytes: 0, value: EMPTY };

/** The part of `Ownership` that lists need. */
type ListedSlots = Pick<Ownership, "owned"> & Partial<Pick<Ownership, "ring">> & {
  ownerAt(slot: number): Pick<SlotOwner, "checkServing" | "confirm" | "wireTtlMs">;
};

/**
 * Lists and counts the keys of the slots that this node owns. An expired key is included until its delete commits.
 * A count includes collections; a list has them on request.
 * While the copy of a Redis is partial, only its load is answered, which looks for the keys to replace.
 */
export class Lists {
  constructor(
    private readonly engine: Engine,
    private readonly slots: ListedSlots,
    private readonly layout: KeyLayout,
    private readonly settle: Settle,
  ) {}

  bind(services: Services): void {
    services.unary(kv.list, (request, caller, call) => this.list(request, caller, call));
    services.unary(kv.count, (request, caller, call) => this.count(request, caller, call));
    services.unary(databases.browse, (request, caller, call) => this.browse(request, caller, call));
    services.unary(databases.describe, (request, caller, call) => this.describe(request, caller, call));
  }

  async list(request: ListRequest, caller: Caller, call: Call): Promise<ListReply> {
    const { asked, from, until } = this.#admit(request, caller);
    await this.#sort(asked, call, request.db);
    await this.#settle(asked, from, until, call, request.db);
    await this.#confirm(asked);
    if (!request.takesPartialCopy) checkWholeCopy(this.slots.ring);
    const { entries, next } = this.#page(request, asked, from, until);
    const refused = this.#checkServing(asked);
    const given = entries.filter(({ slot }) => !refused.has(slot)).map(({ entry }) => entry);
    return { entries: given, next, refused: [...refused.values()] };
  }

  async count(request: ListRequest, caller: Caller, call: Call): Promise<CountReply> {
    const { asked, from, until } = this.#admit(request, caller);
    await this.#sort(asked, call, request.db);
    await this.#settle(asked, from, until, call, request.db);
    await this.#confirm(asked);
    checkWholeCopy(this.slots.ring);
    const counts = new Map<number, number>();
    for (const slot of asked.slots) {
      asked.attempt(
        slot,
        () =>
          counts.set(
            slot,
            this.engine.sorted.countKeys(slot, from, until, request.withoutWaiters, request.db),
          ),
      );
    }
    const refused = this.#checkServing(asked);
    let keys = 0;
    for (const [slot, count] of counts) if (!refused.has(slot)) keys += count;
    return { keys, refused: [...refused.values()] };
  }

  async browse(request: BrowseRequest, caller: Caller, call: Call): Promise<BrowseReply> {
    checkSlots(request.slots, this.layout.msn);
    const browsing = new Browsing(this.engine, request, caller);
    const asked = this.#owned(request.slots);
    await this.#sort(asked, call, request.db);
    await this.#settle(asked, browsing.span.from, browsing.span.until, call, request.db);
    await this.#confirm(asked);
    if (!request.takesPartialCopy) checkWholeCopy(this.slots.ring);
    const page = this.#foldedPage(request, browsing, asked);
    const refused = this.#checkServing(asked);
    const entries: BrowsedEntry[] = [];
    for (const parts of page.entries) {
      const given = parts.filter(({ slot }) => !refused.has(slot)).map(({ entry }) => entry);
      if (given[0] !== undefined) {
        entries.push({
          ...given[0],
          keys: given.reduce((sum, { keys }) => sum + keys, 0),
        });
      }
    }
    return { entries, next: page.next, refused: [...refused.values()] };
  }

  /** Returns the type, size, version and TTL of one key, and on request its value. It needs no sorted index. */
  async describe(request: DescribeRequest, caller: Caller, call: Call): Promise<BrowseReply> {
    const { db, key, value, knownVersion } = request;
    checkDatabase(db);
    const refusal = caller.refusal("read", key) ?? databaseRefusal(caller, db);
    if (refusal !== undefined) throw refusal;
    const slot = slotOfBytes(this.layout, key);
    const name = readBinary(shortened(key));
    const asked = this.#owned([slot]);
    await this.#settle(asked, name, `${name}\0`, call, db);
    await this.#confirm(asked);
    if (!request.takesPartialCopy) checkWholeCopy(this.slots.ring);
    const entries: BrowsedEntry[] = [];
    asked.attempt(slot, () => {
      if (request.withoutSessions && isAttached(this.engine, slot, db, name)) return;
      const row = this.engine.rowInfo(slot, db, name);
      if (row !== undefined) {
        entries.push(this.#described(slot, db, name, value && row.version !== knownVersion));
      }
    });
    const refused = [...this.#checkServing(asked).values()];
    return { entries: refused.length > 0 ? [] : entries, next: EMPTY, refused };
  }

  /** Validates the request and checks the caller's rights. Throws KvError `invalid` or `forbidden`. */
  #admit(request: ListRequest, caller: Caller): { asked: AskedSlots; from: string; until: string } {
    checkSlots(request.slots, this.layout.msn);
    checkDatabase(request.db ?? 0);
    const from = shortened(request.from);
    const until = shortened(request.until);
    const refusal = caller.refusalOfAll(from, until) ?? databaseRefusal(caller, request.db ?? 0);
    if (refusal !== undefined) throw refusal;
    return { asked: this.#owned(request.slots), from: readBinary(from) || "\0", until: readBinary(until) };
  }

  /** The slots of a request, with those that this node does not own refused. An empty list means all that it owns. */
  #owned(slots: readonly number[]): AskedSlots {
    const asked = new AskedSlots(slots.length > 0 ? slots : [...this.slots.owned]);
    for (const slot of asked.slots) asked.attempt(slot, () => this.slots.ownerAt(slot));
    return asked;
  }

  /**
   * Builds the sorted key index of each requested slot that lacks one, and waits a limited time for that. After that
   * time, or once the caller has gone, no further index is begun.
   */
  async #sort({ slots, refused }: AskedSlots, call: Call, space = 0): Promise<void> {
    const { engine } = this;
    const unsorted = slots.filter((slot) => !refused.has(slot) && !engine.sorted.isOrdered(slot, space));
    if (unsorted.length === 0) return;
    const waitMs = Math.min(SORT_WAIT_MS, SORT_WAIT_SHARE * call.timeLeftMs());
    const late = Promise.withResolvers<void>();
    const cancel = engine.options.clock.after(waitMs, late.resolve);
    let isWaiting = true;
    const isWanted = () => isWaiting && call.timeLeftMs() > 0;
    await Promise.race([
      late.promise,
      Promise.all(unsorted.map((slot) => engine.sorted.order(slot, isWanted, space))),
    ]);
    isWaiting = false;
    cancel();
  }

  /**
   * Waits until other slots have written back their changes to delegated keys in [from, until), so that a listing has
   * all acknowledged writes.
   */
  async #settle(asked: AskedSlots, from: string, until: string, call: Call, space = 0): Promise<void> {
    const isWanted = () => call.timeLeftMs() > 0;
    const waits = asked.slots.filter((slot) => !asked.refused.has(slot)).flatMap((slot) =>
      this.settle(slot, { space, from, until }, isWanted)?.catch((error) => asked.refuse(slot, error)) ??
        []
    );
    await Promise.all(waits);
  }

  /** Waits until each slot's owner may serve reads. The keys are read in the turn after that. */
  async #confirm(asked: AskedSlots): Promise<void> {
    const confirm = (slot: number) =>
      new Promise<void>((resolve) => {
        const failed = (error: unknown) => resolve(asked.refuse(slot, error));
        asked.attempt(slot, () => this.slots.ownerAt(slot).confirm({ failed }, resolve));
        if (asked.refused.has(slot)) resolve();
      });
    await Promise.all(asked.slots.map(confirm));
  }

  /**
   * Checks that this node still serves each slot whose keys it has just read. Returns all slots of the
   * request that cannot be served, each with its error.
   */
  #checkServing(asked: AskedSlots): ReadonlyMap<number, ErrorDetail> {
    for (const slot of asked.slots) asked.attempt(slot, () => this.slots.ownerAt(slot).checkServing());
    return asked.refused;
  }

  #page(request: ListRequest, asked: AskedSlots, from: string, until: string): Page {
    const { listedMax } = this.engine.limits;
    const limit = Math.min(
      request.limit || Infinity,
      request.keysOnly || request.roots ? KEYS_PER_ENTRY * listedMax : listedMax,
    );
    const { reverse = false, db } = request;
    const { sorted } = this.engine;
    const keysOf = (slot: number) =>
      reverse ? sorted.keysDown(slot, from, until, db) : sorted.keysFrom(slot, from, until, db);
    const merge = new KeyMerge(reverse);
    for (const slot of asked.slots) asked.attempt(slot, () => merge.add(slot, keysOf(slot)));
    const entries: Listed[] = [];
    let bytes = 0;
    let visited = 0;
    const { clock } = this.engine.options;
    const untilMs = clock.monotonicMs() + PAGE_MS;
    for (const { key, slot } of merge) {
      const isLate = visited++ > 0 && clock.monotonicMs() >= untilMs;
      if (entries.length === limit || bytes >= PAGE_BYTES || isLate) {
        return { entries, next: bytesFromBinary(reverse ? `${key}\0` : key) };
      }
      asked.attempt(slot, () => {
        const entry = this.#entryOf(request, slot, key);
        if (entry === undefined) return;
        entries.push({ slot, entry });
        bytes += key.length + entry.value.length;
      });
      if (asked.refused.has(slot)) merge.continueWith();
    }
    return { entries, next: EMPTY };
  }

  /**
   * Builds one page of a `Browse` reply, in which the keys that share a prefix up to a separator are folded into a
   * directory. Each entry has a part for every slot that contributes to it. A directory costs one step per slot,
   * whatever its size.
   */
  #foldedPage(request: BrowseRequest, browsing: Browsing, asked: AskedSlots): FoldedPage {
    const { db, limit, values, withoutSessions } = request;
    const { limits: { listedMax }, options: { clock } } = this.engine;
    const entriesMax = Math.min(limit || Infinity, values ? listedMax : KEYS_PER_ENTRY * listedMax);
    const merge = new KeyMerge();
    for (const slot of asked.slots) asked.attempt(slot, () => merge.add(slot, browsing.keys(slot)));
    const entries: Listed<BrowsedEntry>[][] = [];
    const untilMs = clock.monotonicMs() + PAGE_MS;
    let last = "";
    let bytes = 0;
    for (const { key, slot } of merge) {
      const directory = browsing.directoryOf(key);
      const name = directory ?? key;
      if (name !== last) {
        const isLate = entries.length > 0 && clock.monotonicMs() >= untilMs;
        if (entries.length === entriesMax || bytes >= PAGE_BYTES || isLate) {
          return { entries, next: bytesFromBinary(name) };
        }
        entries.push([]);
        last = name;
        bytes += name.length;
      }
      asked.attempt(slot, () => {
        if (withoutSessions && directory === undefined && isAttached(this.engine, slot, db, key)) return;
        const entry = directory === undefined
          ? this.#described(slot, db, key, values)
          : { ...DIRECTORY, key: bytesFromBinary(directory), keys: browsing.count(slot, directory) };
        entries.at(-1)!.push({ slot, entry });
        bytes += entry.value.length;
      });
      if (asked.refused.has(slot)) merge.continueWith();
      else if (directory !== undefined) merge.continueWith(browsing.keys(slot, directory));
    }
    return { entries, next: EMPTY };
  }

  #described(slot: number, db: number, key: string, withValue: boolean): BrowsedEntry {
    const { engine } = this;
    const info = known(engine.rowInfo(slot, db, key), "the row of a browsed key");
    const { type, version, expiresAtMs, valueBytes } = info;
    const isPaged = type === RowType.PagedString;
    const isFlat = type === RowType.String;
    const stored = isPaged || (isFlat && withValue)
      ? known(engine.readUncached(slot, key, db), "a browsed value").value
      : EMPTY;
    const shown = flattened(engine, { slot, space: db, key }, { type, version, value: stored }, withValue);
    return {
      key: bytesFromBinary(key),
      keys: 0,
      type: STORED_TYPE_NAMES[shown.type]!,
      version,
      ttlMs: this.slots.ownerAt(slot).wireTtlMs(expiresAtMs),
      bytes: isPaged ? pagedLength(stored) : isFlat ? valueBytes : 0,
      value: shown.type === RowType.String ? shown.value : EMPTY,
    };
  }

  /** The key's entry in a list, or undefined if the request does not ask for its kind of key. */
  #entryOf(
    { keysOnly, types, roots = false, db = 0, withoutSessions }: ListRequest,
    slot: number,
    key: string,
  ): ListedEntry | undefined {
    const { engine } = this;
    if (withoutSessions && isAttached(engine, slot, db, key)) return undefined;
    const type = engine.typeOf(slot, key, db);
    const isRead = type === RowType.PagedString || ((type === RowType.String || roots) && !keysOnly);
    const row = known(
      isRead
        ? (roots ? engine.readUncached(slot, key, db) : engine.read(slot, key, db))
        : engine.rowInfo(slot, db, key),
      "the row of a listed key",
    );
    const shown = flattened(engine, { slot, space: db, key }, { value: EMPTY, ...row }, !keysOnly);
    const isString = shown.type === RowType.String;
    if (!isString && !types) return undefined;
    const ttlMs = this.slots.ownerAt(slot).wireTtlMs(row.expiresAtMs);
    return listedEntry(key, shown, ttlMs, roots && lacksId(shown.value));
  }
}

/**
 * Truncates a range bound to one byte more than the longest key. Further bytes cannot change how it compares with any
 * key.
 */
function shortened(bound: Uint8Array): Uint8Array {
  return bound.subarray(0, KEY_BYTES_MAX + 1);
}

interface Page {
  readonly entries: readonly Listed[];
  /** The `from` of the next page, or in reverse its `until`; empty after the last page. */
  readonly next: Uint8Array;
}

interface FoldedPage {
  readonly entries: readonly (readonly Listed<BrowsedEntry>[])[];
  readonly next: Uint8Array;
}

interface Listed<Entry = ListedEntry> {
  readonly slot: number;
  readonly entry: Entry;
}

/** The slots of one request. Those that cannot be read are left out, each with the reason. */
class AskedSlots {
  readonly refused = new Map<number, ErrorDetail>();

  constructor(readonly slots: readonly number[]) {}

  attempt(slot: number, act: () => void): void {
    if (this.refused.has(slot)) return;
    try {
      act();
    } catch (error) {
      this.refuse(slot, error);
    }
  }

  refuse(slot: number, error: unknown): void {
    this.refused.set(slot, { ...errorToDetail(asKvError(error)), slot });
  }
}
