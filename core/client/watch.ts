/** Watches of keys: what they are, and then each change, from whoever owns them. */

import type { Change } from "./api.ts";
import type { ListContext } from "./lists.ts";
import type { Range } from "../ring/keys.ts";
import { bytesFromBinary, copyOf, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { UNTAKEN_MAX } from "../platform/limits.ts";
import type { Address, Cancel, Outgoing } from "../platform/ports.ts";
import { addressOf, type Ring } from "../ring/ring.ts";
import { kv } from "../rpc/messages.ts";
import type { SlotNews, Stretch, WatchPlace, WatchReply, WatchRequest } from "../../proto/gen/kv/v1/kv.ts";

/** Between two looks whether slots have other owners. */
const LOOK_PERIOD_MS = 100;

/** A slot that is watched. */
interface Watched {
  place: WatchPlace;
  /** Its present owner, if that tells its news. */
  teller: Teller | undefined;
  /** The version of each key that was told. So the end of a gap in the log can be told as changes. */
  readonly versions: Map<string, number>;
  /** None of these keys is above. */
  highest: string;
}

/** The stream from one node. */
interface Teller {
  readonly address: Address;
  readonly stream: Outgoing<WatchRequest>;
  /** The number of the last reply, and of the last one that the node knows to be taken. */
  told: number;
  taken: number;
}

const EMPTY = new Uint8Array(0);

type Next = IteratorResult<Change, undefined>;

/** The keys of one range, from all owners of their slots. A slot whose owner is lost goes on at the next one. */
export class Watch implements AsyncIterableIterator<Change, undefined> {
  #slots: ReadonlyMap<number, Watched> = new Map();
  readonly #tellers = new Map<Address, Teller>();
  /** The caller has not got those from `#taken` on. */
  #changes: Change[] = [];
  #taken = 0;
  /** Calls of {@link next} without an answer. They exist only while there are no changes. */
  #waiting: { readonly resolve: (next: Next) => void; readonly reject: (error: KvError) => void }[] = [];
  #isReady = false;
  /** The ring at the last look, and how many slots have had no teller since. */
  #ring: Ring | undefined;
  #untold = 0;
  #state: "idle" | "running" | "ended" = "idle";
  #stopLooking: Cancel = () => {};

  /** @param slotsOf those that can have keys of the range */
  constructor(
    private readonly context: ListContext,
    private readonly range: Range,
    private readonly slotsOf: (ring: Ring) => Iterable<number>,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<Next> {
    if (this.#state === "idle") this.#start();
    const value = this.#changes[this.#taken];
    if (value !== undefined) {
      this.#taken++;
      return Promise.resolve({ value, done: false });
    }
    if (this.#state === "ended") return Promise.resolve({ value: undefined, done: true });
    this.#acknowledge();
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Ends the watch, also for calls of {@link next} that wait. */
  return(): Promise<Next> {
    this.#end();
    for (const { resolve } of this.#waiting.splice(0)) resolve({ value: undefined, done: true });
    return Promise.resolve({ value: undefined, done: true });
  }

  #start(): void {
    this.#state = "running";
    const { clock, signal, source, timeoutMs } = this.context;
    signal.addEventListener("abort", this.#closed);
    if (signal.aborted) return this.#closed();
    source.wait(timeoutMs).then((ring) => {
      if (this.#state === "ended") return;
      this.#slots = new Map(
        Array.from(this.slotsOf(ring), (slot) => {
          const place = { slot, lsn: 0, below: EMPTY, asking: 0 };
          return [slot, { place, teller: undefined, versions: new Map(), highest: "" }];
        }),
      );
      this.#stopLooking = clock.every(LOOK_PERIOD_MS, () => this.#look());
      this.#look();
    }, (error) => this.#fail(error));
  }

  readonly #closed = () => this.#fail(new KvError("unavailable", "the client was closed"));

  #fail(error: KvError): void {
    this.#end();
    // Somebody waits, as a rule. Otherwise the next call ends the loop.
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  #end(): void {
    this.#state = "ended";
    this.#changes = [];
    this.#stopLooking();
    this.context.signal.removeEventListener("abort", this.#closed);
    for (const { stream } of this.#tellers.values()) stream.cancel();
    this.#tellers.clear();
  }

  /** All that has come was taken: the nodes may send more. */
  #acknowledge(): void {
    this.#changes = [];
    this.#taken = 0;
    for (const teller of this.#tellers.values()) {
      if (teller.told - teller.taken < UNTAKEN_MAX / 2) continue;
      teller.taken = teller.told;
      teller.stream.send({ ...this.range, anyOrder: false, places: [], taken: teller.taken });
    }
  }

  /** Gives changes to those who wait. */
  #give(): void {
    while (this.#waiting.length > 0 && this.#taken < this.#changes.length) {
      this.#waiting.shift()!.resolve({ value: this.#changes[this.#taken++]!, done: false });
    }
    if (this.#waiting.length > 0) this.#acknowledge();
  }

  /** Has each slot told by its present owner. */
  #look(): void {
    const { source } = this.context;
    const ring = source.current;
    if (ring === undefined || ring === this.#ring && this.#untold === 0) return;
    this.#ring = ring;
    this.#untold = 0;
    const asked = new Map<Address, WatchPlace[]>();
    for (const [slot, watched] of this.#slots) {
      const owner = ring.slots[slot]?.owner;
      const address = owner && addressOf(ring, owner);
      if (address === undefined) this.#untold++;
      if (address === undefined || watched.teller?.address === address) continue;
      watched.place = { ...watched.place, asking: watched.place.asking + 1 };
      asked.set(address, [...asked.get(address) ?? [], watched.place]);
    }
    for (const [address, places] of asked) {
      const teller = this.#tellers.get(address) ?? this.#open(address);
      for (const { slot } of places) this.#slots.get(slot)!.teller = teller;
      teller.stream.send({ ...this.range, anyOrder: false, places, taken: teller.taken });
    }
  }

  /** Nobody tells the slot's news until the next look. */
  #leave(watched: Watched): void {
    watched.teller = undefined;
    this.#untold++;
  }

  #open(address: Address): Teller {
    const stream = this.context.transport.stream(address, kv.watch, {
      message: (reply) => this.#receive(teller, reply),
      closed: (error) => {
        if (error instanceof KvError && error.code === "forbidden") this.#fail(error);
        else this.#lost(teller);
      },
    });
    const teller: Teller = { address, stream, told: 0, taken: 0 };
    this.#tellers.set(address, teller);
    return teller;
  }

  #lost(teller: Teller): void {
    if (this.#tellers.get(teller.address) === teller) this.#tellers.delete(teller.address);
    for (const watched of this.#slots.values()) if (watched.teller === teller) this.#leave(watched);
    void this.context.source.ask();
  }

  #receive(teller: Teller, { number, news }: WatchReply): void {
    teller.told = number;
    for (const ofSlot of news) {
      const { place } = ofSlot;
      if (place === undefined) continue;
      const watched = this.#slots.get(place.slot);
      // If the slot was asked for again since, the answer to that has the same changes.
      if (watched?.place.asking === place.asking) this.#take(watched, place, ofSlot);
    }
    this.#isReady ||= this.#tellReady();
    this.#give();
  }

  #take(watched: Watched, place: WatchPlace, { refused, changes, stretch }: SlotNews): void {
    if (refused !== undefined) {
      this.#leave(watched);
      return void this.context.source.ask();
    }
    const before = watched.place;
    watched.place = { ...place, below: copyOf(place.below) };
    // It begins anew where the owner's log does not reach back to the place.
    const goesOn = stretch === undefined || readBinary(stretch.from) === readBinary(before.below);
    if (before.lsn > 0 && !goesOn) this.#changes.push({ type: "gap" });
    for (const { key, value, version, deleted, expired, ttlMs } of changes) {
      if (deleted) this.#deleted(watched, readBinary(key), copyOf(key), version, expired);
      else this.#put(watched, key, value, version, ttlMs);
    }
    if (stretch !== undefined) this.#takeStretch(watched, stretch, place.lsn);
  }

  /** Takes all keys of a part of the range. If one was told before, and is not there, it has been deleted. */
  #takeStretch(watched: Watched, { from, until, entries }: Stretch, lsn: number): void {
    const [first, end] = [readBinary(from), readBinary(until)];
    // The first time, all that was told lies below.
    if (first <= watched.highest) {
      const named = new Set(entries.map(({ key }) => readBinary(key)));
      for (const name of watched.versions.keys()) {
        if (name < first || end !== "" && name >= end || named.has(name)) continue;
        this.#deleted(watched, name, bytesFromBinary(name), lsn, false);
      }
    }
    for (const { key, value, version, ttlMs } of entries) this.#put(watched, key, value, version, ttlMs);
  }

  #put(watched: Watched, key: Uint8Array, value: Uint8Array, version: number, ttlMs: number): void {
    const name = readBinary(key);
    if (watched.versions.get(name) === version) return;
    watched.versions.set(name, version);
    if (name > watched.highest) watched.highest = name;
    const stay = ttlMs === 0 ? {} : { ttlMs };
    this.#changes.push({ type: "put", key: copyOf(key), value: copyOf(value), version, ...stay });
  }

  #deleted({ versions }: Watched, name: string, key: Uint8Array, version: number, expired: boolean): void {
    if (versions.delete(name)) this.#changes.push({ type: "delete", key, version, expired });
  }

  /** True once all that was there has been told. */
  #tellReady(): boolean {
    for (const { place: { lsn, below } } of this.#slots.values()) {
      if (lsn === 0 || below.length > 0) return false;
    }
    this.#changes.push({ type: "ready" });
    return true;
  }
}
