import { known } from "../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Caller, Services } from "../platform/ports.ts";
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

/** To tell a key without its value costs so many times less. */
const KEYS_PER_ENTRY = 8;
/** It ends behind the entry that makes it so long. */
const PAGE_BYTES = 256 * 1024;
/** It also ends after this time: values may have to come from the disk, and all others wait meanwhile. */
const PAGE_MS = 8;

/** The first list among millions of keys takes longer than a client waits. After this time it gets the slots that are ready. */
const ORDERING_MS = 1000;
const NOT_ORDERED = new KvError("unavailable", "the node is still putting its keys in order; try again");

const EMPTY = new Uint8Array(0);

/** The slots of the node, as far as lists need them. */
type ListedSlots = Pick<Ownership, "owned" | "refuse"> & {
  readonly owners: ReadonlyMap<number, Pick<SlotOwner, "checkAnswer" | "confirm" | "ttlToTell">>;
};

/** Lists and counts the keys of the slots that this node owns. A value whose time is over is there until it is deleted. */
export class Lists {
  constructor(
    private readonly engine: Engine,
    private readonly slots: ListedSlots,
    private readonly msn: number,
  ) {}

  bind(services: Services): void {
    const check = ({ slots, from, until }: ListRequest, caller: Caller) => {
      checkSlots(slots, this.msn);
      const refusal = caller.refusalOfAll(from, until);
      if (refusal !== undefined) throw refusal;
    };
    services.unary(kv.list, (request, caller) => {
      check(request, caller);
      return this.list(request);
    });
    services.unary(kv.count, (request, caller) => {
      check(request, caller);
      return this.count(request);
    });
  }

  async list(request: ListRequest): Promise<ListReply> {
    const asked = await this.#open(request);
    const { entries, next } = this.#page(request, asked);
    const refused = this.#close(asked);
    const given = entries.filter(({ slot }) => !refused.has(slot)).map(({ entry }) => entry);
    return { entries: given, next, refused: [...refused.values()] };
  }

  async count(request: ListRequest): Promise<CountReply> {
    const [from, until] = [readBinary(request.from), readBinary(request.until)];
    const asked = await this.#open(request);
    const counts = new Map<number, number>();
    for (const slot of asked.slots) {
      asked.attempt(slot, () => counts.set(slot, this.engine.countKeys(slot, from, until)));
    }
    const refused = this.#close(asked);
    let keys = 0;
    for (const [slot, count] of counts) if (!refused.has(slot)) keys += count;
    return { keys, refused: [...refused.values()] };
  }

  /** Waits until keys are in order, and answers of the slots' owners confirmed. What counts is the turn after that. */
  async #open({ slots }: ListRequest): Promise<AskedSlots> {
    const asked = new AskedSlots(slots.length > 0 ? slots : this.slots.owned);
    const { clock } = this.engine.options;
    const untilMs = clock.monotonicMs() + ORDERING_MS;
    for (const slot of asked.slots) {
      if (this.engine.isOrdered(slot)) continue;
      if (clock.monotonicMs() < untilMs) await this.engine.order(slot);
      else asked.refuse(slot, NOT_ORDERED);
    }
    const confirm = (slot: number) =>
      new Promise<void>((resolve) => {
        const failed = (error: unknown) => resolve(asked.refuse(slot, error));
        asked.attempt(slot, () => this.#ownerOf(slot).confirm({ failed }, resolve));
        if (asked.refused.has(slot)) resolve();
      });
    await Promise.all(asked.slots.map(confirm));
    return asked;
  }

  /** By slot why nothing may be told of it: promises are looked at after the keys were taken, as for a get. */
  #close(asked: AskedSlots): ReadonlyMap<number, ErrorDetail> {
    for (const slot of asked.slots) asked.attempt(slot, () => this.#ownerOf(slot).checkAnswer());
    return asked.refused;
  }

  #ownerOf(slot: number) {
    return this.slots.owners.get(slot) ?? this.slots.refuse(slot);
  }

  #page(request: ListRequest, asked: AskedSlots): { readonly entries: Listed[]; readonly next: Uint8Array } {
    const { listedMax } = this.engine.limits;
    const most = request.keysOnly ? KEYS_PER_ENTRY * listedMax : listedMax;
    const limit = Math.min(request.limit || Infinity, most);
    const { found, next } = this.#find(request, asked, limit);
    const entries: Listed[] = [];
    let bytes = 0;
    const { clock } = this.engine.options;
    const untilMs = clock.monotonicMs() + PAGE_MS;
    for (const { key, slot } of found) {
      const isLate = entries.length > 0 && clock.monotonicMs() >= untilMs;
      if (entries.length === limit || bytes >= PAGE_BYTES || isLate) {
        return { entries, next: bytesFromBinary(key) };
      }
      asked.attempt(slot, () => {
        const { version, value, dueMs } = request.keysOnly
          ? { version: this.engine.versionOf(slot, key), value: EMPTY, dueMs: this.engine.dueMsOf(slot, key) }
          : known(this.engine.read(slot, key), "the entry of a listed key");
        const ttlMs = this.#ownerOf(slot).ttlToTell(dueMs);
        entries.push({ slot, entry: { key: bytesFromBinary(key), value, version, ttlMs } });
        bytes += key.length + value.length;
      });
    }
    return { entries, next };
  }

  /**
   * The first keys of all slots together, in order, and where the next ones begin. Keys are spread evenly. So it takes
   * from each slot more than its share, and ends where the first slot may have more.
   */
  #find(request: ListRequest, asked: AskedSlots, limit: number): { found: Found[]; next: Uint8Array } {
    const [from, until] = [readBinary(request.from), readBinary(request.until)];
    const share = Math.min(limit, Math.ceil(2.5 * limit / asked.slots.length)) + 1;
    const found: Found[] = [];
    let next: string | undefined;
    for (const slot of asked.slots) {
      asked.attempt(slot, () => {
        const keys = this.engine.keysFrom(slot, from, until).take(share).toArray();
        for (const key of keys) found.push({ key, slot });
        const last = keys[share - 1];
        if (last !== undefined && (next === undefined || last < next)) next = last;
      });
    }
    found.sort((a, b) => a.key < b.key ? -1 : 1);
    if (next === undefined) return { found, next: EMPTY };
    const end = next;
    return { found: found.filter(({ key }) => key < end), next: bytesFromBinary(end) };
  }
}

interface Found {
  readonly key: string;
  readonly slot: number;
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
