/** The List and Count calls of a data node. */

import { listedEntry } from "./listed.ts";
import type { Settle } from "./settle.ts";
import { RowType } from "../keyspace/rows.ts";
import { known } from "../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import type { Call, Caller, Services } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkSlots } from "../ring/keys.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type {
  CountReply,
  ErrorDetail,
  ListedEntry,
  ListReply,
  ListRequest,
} from "../../proto/gen/kv/v1/kv.ts";

/** A page without values may have this many times more entries. */
const KEYS_PER_ENTRY = 8;
/** A page ends after the entry that reaches this size. With the largest value it still fits into a message. */
const PAGE_BYTES = 256 * 1024;
/** A page also ends after this time: reading values from the disk blocks the event loop. */
const PAGE_MS = 8;

/** A request waits at most this long for slots to be sorted. The reply then refuses the unsorted ones. */
const SORT_WAIT_MS = 1000;
/** It also waits at most this share of the caller's remaining time. The remainder is for the reply. */
const SORT_WAIT_SHARE = 0.75;

const EMPTY = new Uint8Array(0);

/** The part of `Ownership` that lists need. */
type ListedSlots = Pick<Ownership, "owned" | "refuse"> & {
  readonly owners: ReadonlyMap<number, Pick<SlotOwner, "checkLease" | "confirm" | "wireTtlMs">>;
};

/**
 * Lists and counts the keys of the slots that this node owns. An expired key is included until its delete commits.
 * Both see database 0 only. A count includes collections; a list has them on request.
 */
export class Lists {
  constructor(
    private readonly engine: Engine,
    private readonly slots: ListedSlots,
    private readonly msn: number,
    private readonly settle: Settle,
  ) {}

  bind(services: Services): void {
    services.unary(kv.list, (request, caller, call) => this.list(request, caller, call));
    services.unary(kv.count, (request, caller, call) => this.count(request, caller, call));
  }

  async list(request: ListRequest, caller: Caller, call: Call): Promise<ListReply> {
    const { asked, from, until } = this.#admit(request, caller);
    await this.#sort(asked, call);
    await this.#settle(asked, from, until, call);
    await this.#confirm(asked);
    const { entries, next } = this.#page(request, asked, from, until);
    const refused = this.#checkLeases(asked);
    const given = entries.filter(({ slot }) => !refused.has(slot)).map(({ entry }) => entry);
    return { entries: given, next, refused: [...refused.values()] };
  }

  async count(request: ListRequest, caller: Caller, call: Call): Promise<CountReply> {
    const { asked, from, until } = this.#admit(request, caller);
    await this.#sort(asked, call);
    await this.#settle(asked, from, until, call);
    await this.#confirm(asked);
    const counts = new Map<number, number>();
    for (const slot of asked.slots) {
      asked.attempt(
        slot,
        () => counts.set(slot, this.engine.countKeys(slot, from, until, request.withoutWaiters)),
      );
    }
    const refused = this.#checkLeases(asked);
    let keys = 0;
    for (const [slot, count] of counts) if (!refused.has(slot)) keys += count;
    return { keys, refused: [...refused.values()] };
  }

  /** Validates the request and checks the caller's rights. Throws KvError `invalid` or `forbidden`. */
  #admit(request: ListRequest, caller: Caller): { asked: AskedSlots; from: string; until: string } {
    checkSlots(request.slots, this.msn);
    const [from, until] = [shortened(request.from), shortened(request.until)];
    const refusal = caller.refusalOfAll(from, until);
    if (refusal !== undefined) throw refusal;
    const asked = new AskedSlots(request.slots.length > 0 ? request.slots : [...this.slots.owned]);
    for (const slot of asked.slots) asked.attempt(slot, () => this.#ownerOf(slot));
    return { asked, from: readBinary(from), until: readBinary(until) };
  }

  /** Waits a limited time for the slots to be sorted. After that, or once the caller has gone, no further slot is begun. */
  async #sort({ slots, refused }: AskedSlots, call: Call): Promise<void> {
    const { engine } = this;
    const unsorted = slots.filter((slot) => !refused.has(slot) && !engine.isOrdered(slot));
    if (unsorted.length === 0) return;
    const waitMs = Math.min(SORT_WAIT_MS, SORT_WAIT_SHARE * call.timeLeftMs());
    const late = Promise.withResolvers<void>();
    const cancel = engine.options.clock.after(waitMs, late.resolve);
    let isWaiting = true;
    const isWanted = () => isWaiting && call.timeLeftMs() > 0;
    await Promise.race([
      late.promise,
      Promise.all(unsorted.map((slot) => engine.order(slot, isWanted))),
    ]);
    isWaiting = false;
    cancel();
  }

  /** Waits for the keys of the range that transactions of other slots are using. */
  async #settle(asked: AskedSlots, from: string, until: string, call: Call): Promise<void> {
    const isWanted = () => call.timeLeftMs() > 0;
    const waits = asked.slots.filter((slot) => !asked.refused.has(slot)).flatMap((slot) =>
      this.settle(slot, { space: 0, from, until }, isWanted)?.catch((error) => asked.refuse(slot, error)) ??
        []
    );
    await Promise.all(waits);
  }

  /** Waits until each slot's owner may serve reads. The keys are read in the turn after that. */
  async #confirm(asked: AskedSlots): Promise<void> {
    const confirm = (slot: number) =>
      new Promise<void>((resolve) => {
        const failed = (error: unknown) => resolve(asked.refuse(slot, error));
        asked.attempt(slot, () => this.#ownerOf(slot).confirm({ failed }, resolve));
        if (asked.refused.has(slot)) resolve();
      });
    await Promise.all(asked.slots.map(confirm));
  }

  /** Returns all refused slots. As for a get, the leases are checked after the read. */
  #checkLeases(asked: AskedSlots): ReadonlyMap<number, ErrorDetail> {
    for (const slot of asked.slots) asked.attempt(slot, () => this.#ownerOf(slot).checkLease());
    return asked.refused;
  }

  #ownerOf(slot: number) {
    return this.slots.owners.get(slot) ?? this.slots.refuse(slot);
  }

  #page(request: ListRequest, asked: AskedSlots, from: string, until: string): Page {
    const { listedMax } = this.engine.limits;
    const limit = Math.min(
      request.limit || Infinity,
      request.keysOnly ? KEYS_PER_ENTRY * listedMax : listedMax,
    );
    const merge = new KeyMerge();
    for (const slot of asked.slots) {
      asked.attempt(slot, () => merge.add(slot, this.engine.keysFrom(slot, from, until)));
    }
    const entries: Listed[] = [];
    let bytes = 0;
    let visited = 0;
    const { clock } = this.engine.options;
    const untilMs = clock.monotonicMs() + PAGE_MS;
    for (const { key, slot } of merge) {
      const isLate = visited++ > 0 && clock.monotonicMs() >= untilMs;
      if (entries.length === limit || bytes >= PAGE_BYTES || isLate) {
        return { entries, next: bytesFromBinary(key) };
      }
      asked.attempt(slot, () => {
        const entry = this.#entryOf(request, slot, key);
        if (entry === undefined) return;
        entries.push({ slot, entry });
        bytes += key.length + entry.value.length;
      });
      if (asked.refused.has(slot)) merge.dropCurrent();
    }
    return { entries, next: EMPTY };
  }

  /** Undefined for a collection that the request does not ask for. */
  #entryOf({ keysOnly, types }: ListRequest, slot: number, key: string): ListedEntry | undefined {
    const { engine } = this;
    const isString = engine.typeOf(slot, key) === RowType.String;
    if (!isString && !types) return undefined;
    const row = isString && !keysOnly ? engine.read(slot, key) : engine.rowInfo(slot, 0, key);
    const found = known(row, "the row of a listed key");
    return listedEntry(key, { value: EMPTY, ...found }, this.#ownerOf(slot).wireTtlMs(found.expiresAtMs));
  }
}

/** Bytes beyond the longest key and one more cannot change how a bound compares with any key. */
function shortened(bound: Uint8Array): Uint8Array {
  return bound.subarray(0, KEY_BYTES_MAX + 1);
}

/** The next key of a slot, and its remaining keys. */
interface Head {
  readonly slot: number;
  key: string;
  keys: Iterator<string>;
}

/** Merges the sorted keys of several slots. It reads one key ahead in each. */
class KeyMerge {
  /** A binary heap with the lowest key first, once the iteration has begun. */
  readonly #heads: Head[] = [];

  add(slot: number, keys: Iterator<string>): void {
    const first = keys.next();
    if (!first.done) this.#heads.push({ slot, key: first.value, keys });
  }

  *[Symbol.iterator](): Generator<Readonly<Head>> {
    const heads = this.#heads;
    for (let at = (heads.length >> 1) - 1; at >= 0; at--) this.#siftDown(at);
    for (let head = heads[0]; head !== undefined; head = heads[0]) {
      yield head;
      const next = head.keys.next();
      if (!next.done) head.key = next.value;
      else if (heads.length > 1) heads[0] = heads.pop()!;
      else return;
      this.#siftDown(0);
    }
  }

  /** Skips the remaining keys of the slot whose key was yielded last. */
  dropCurrent(): void {
    this.#heads[0]!.keys = [].values();
  }

  #siftDown(at: number): void {
    const heads = this.#heads;
    const head = heads[at]!;
    for (let child = 2 * at + 1; child < heads.length; at = child, child = 2 * at + 1) {
      if (child + 1 < heads.length && heads[child + 1]!.key < heads[child]!.key) child++;
      if (head.key < heads[child]!.key) break;
      heads[at] = heads[child]!;
    }
    heads[at] = head;
  }
}

interface Page {
  readonly entries: readonly Listed[];
  /** The first key of the next page; empty after the last page. */
  readonly next: Uint8Array;
}

interface Listed {
  readonly slot: number;
  readonly entry: ListedEntry;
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
