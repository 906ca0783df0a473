/**
 * Keeps the place of a closed connection's writes. Their client may go on through another connection, and what it writes
 * there must not come first. So the owners of their keys pin those, by a _placeholder_, until the writes have run.
 */

import { mayWrite } from "../keyspace/redis/command.ts";
import { commandNamed } from "../keyspace/redis/table.ts";
import { declaredKeys, keysOfCall, newUnit } from "../keyspace/redis/unit.ts";
import { keyOfName, type RowName, spaceOfName } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import { TextSet } from "../platform/text_map.ts";
import type { LaneListener, PlaceState, Unstarted } from "./backend.ts";
import type { Order } from "./order.ts";
import type { PendingUnit } from "./pending_unit.ts";
import type { Response, Upstream } from "./upstream.ts";
import type { Upstreams } from "./upstreams.ts";
import type { PlaceholderRequest, RedisUnit } from "../../proto/gen/kv/v1/redis.ts";

/** The limits of what one connection may pin. With more keys or slots, its writes keep no place. */
const KEYS_MAX = 10_000;
const KEY_BYTES_MAX = 1 << 20;
const SLOTS_MAX = 64;
const RENEWAL_MS = 250;
/** An owner that has not replied for this long may be gone, and so the place counts as not kept meanwhile. */
const SILENCE_MS_MAX = 1000;
/** An upper bound on the encoded size of a request, and of each of its keys beside the name. */
const FIELDS_BYTES = 48;

/** What the placeholders need of their lane's queue. */
interface PlacedLane {
  readonly id: number;
  readonly order: Order;
  readonly units: readonly PendingUnit[];
  readonly listener?: LaneListener | undefined;
  wake(): void;
}

/** The router's side of the placeholder at one slot. */
interface SlotPlace {
  readonly slot: number;
  /** The keys that the owner has not been sent. */
  unsent: RowName[];
  /** The owner that has got the first request. */
  upstream: Upstream | undefined;
  /** The placeholder's age, or undefined before the owner's first reply. */
  age: number | undefined;
  /** Since when the owner has owed a reply, if it does. At most one request is in flight. */
  owedSinceMs: number | undefined;
  isInFlight: boolean;
}

/** The placeholders of one lane, from its client's close until its last write has ended. */
export class Placeholders {
  #state: PlaceState = "kept";
  /** The places by slot. It is empty unless the state is `kept`. */
  readonly #places = new Map<number, SlotPlace>();
  readonly #keys = new TextSet();
  #keyBytes = 0;
  /** The keys whose slots are not known, because the router has no ring yet. */
  #unplaced: RowName[] = [];
  /** Whether the connection may still pass further writes to the lane. */
  readonly #expectsMore: boolean;
  readonly #beganMs: number;
  readonly #cancelRenewals: Cancel;

  constructor(
    private readonly lane: PlacedLane,
    private readonly upstreams: Upstreams,
    private readonly clock: Clock,
    unstarted: Unstarted,
  ) {
    this.#beganMs = clock.monotonicMs();
    this.#cancelRenewals = clock.every(RENEWAL_MS, () => this.#renew());
    this.#expectsMore = unstarted.isPreparing ||
      unstarted.calls.some(([name]) => commandNamed(name)?.flags.includes("readonly") === false);
    for (const { content } of this.#writes()) this.#add(content);
    this.#add(unstarted);
    this.#sendKeys();
  }

  get state(): PlaceState {
    if (this.#state !== "kept") return this.#state;
    const overdueMs = this.clock.monotonicMs() - SILENCE_MS_MAX;
    const isSilent = (this.#unplaced.length > 0 && this.#beganMs <= overdueMs) ||
      this.#places.values().some(({ owedSinceMs = Infinity }) => owedSinceMs <= overdueMs);
    return isSilent || this.#keys.size === 0 ? "none" : "kept";
  }

  /** Whether the lane's units must wait, since they would be younger than a placeholder whose age is not known yet. */
  get isPending(): boolean {
    return this.#unplaced.length > 0 || this.#places.values().some(({ age }) => age === undefined);
  }

  /** Pins the keys of a write that has come after the close, unless they are pinned already. */
  cover({ content }: PendingUnit): void {
    this.#add(content);
    this.#sendKeys();
  }

  /** Makes a write's attempt at this slot old enough to pass the lane's own pins, and ties it to their placeholder. */
  mark(attempt: RedisUnit, unit: PendingUnit, slot: number): void {
    if (!unit.writes || unit.patience !== "limited") return;
    for (const { age = Infinity } of this.#places.values()) {
      attempt.age = Math.min(attempt.age || Infinity, age);
    }
    const place = this.#places.get(slot);
    if (place === undefined) return;
    attempt.hasPlaceholder = true;
    const isLast = this.lane.order === "strict" && !this.#expectsMore &&
      this.lane.units.findLast(isUnfinishedWrite) === unit;
    attempt.endsPlaceholder = isLast || undefined;
    if (unit.age > 0 && unit.age < place.age! && this.#ageOfOnlyWrite() > 0) this.#send(place);
  }

  /** Releases the keys. The lane's further units go as those of any connection, unless the front end drops them. */
  end(state: "none" | "lost"): void {
    if (this.#state !== "kept") return;
    this.#state = state;
    this.#cancelRenewals();
    for (const { slot, upstream } of this.#places.values()) {
      if (!upstream?.isOpen) continue;
      const placeholder = { ...this.#requestAt(slot), isOver: true };
      upstream.request({ $case: "placeholder", placeholder }, FIELDS_BYTES, undefined, () => {});
    }
    this.#places.clear();
    this.#unplaced = [];
    this.lane.wake();
  }

  #writes(): PendingUnit[] {
    return this.lane.units.filter(isUnfinishedWrite);
  }

  /**
   * Returns the age of the lane's one write, or 0 if it has none or several. Only then may a placeholder be older than
   * the close: a further write would pass the placeholders of connections that had closed before it was sent.
   */
  #ageOfOnlyWrite(): number {
    const writes = this.#writes();
    return writes.length === 1 && !this.#expectsMore ? writes[0]!.age : 0;
  }

  #add(unit: Pick<RedisUnit, "calls" | "db">): void {
    if (this.#state !== "kept") return;
    const keys = keysToPin(unit);
    if (keys === undefined) return this.end("none");
    for (const key of keys) {
      if (this.#keys.has(key)) continue;
      this.#keyBytes += key.length;
      if (this.#keys.add(key).size > KEYS_MAX || this.#keyBytes > KEY_BYTES_MAX) return this.end("none");
      this.#unplaced.push(key);
    }
  }

  readonly #sendKeys = (): void => {
    const { upstreams } = this;
    if (this.#state !== "kept") return;
    if (upstreams.layout === undefined) return upstreams.afterChange(this.#sendKeys);
    if (!upstreams.hasPlaceholders) return this.end("none");
    for (const key of this.#unplaced.splice(0)) {
      this.#placeAt(upstreams.slotOf(keyOfName(key))!).unsent.push(key);
    }
    if (this.#places.size > SLOTS_MAX) return this.end("none");
    for (const place of this.#places.values()) if (place.unsent.length > 0) this.#send(place);
    this.lane.wake();
  };

  #placeAt(slot: number): SlotPlace {
    const place = this.#places.get(slot) ??
      { slot, unsent: [], upstream: undefined, age: undefined, owedSinceMs: undefined, isInFlight: false };
    this.#places.set(slot, place);
    return place;
  }

  #renew(): void {
    const isNeeded = this.#expectsMore || this.lane.units.some(isUnfinishedWrite);
    // A client that lets its replies pile up has only half-closed, and could keep the keys for ever.
    if (!isNeeded || this.lane.listener?.waitsForReader) return this.end("none");
    for (const place of this.#places.values()) this.#send(place);
  }

  #send(place: SlotPlace): void {
    if (place.isInFlight) return;
    const { slot } = place;
    const nowMs = this.clock.monotonicMs();
    const isRenewal = place.upstream !== undefined;
    place.owedSinceMs ??= nowMs;
    const upstream = place.upstream ??= this.upstreams.ready(slot, this.#sendKeys);
    if (upstream === undefined) return;
    if (upstream !== this.upstreams.ownerOf(slot) || !upstream.isOpen) return this.end("lost");
    const keys = place.unsent.splice(0).map((name) => (
      { db: spaceOfName(name), key: bytesFromBinary(keyOfName(name)), position: 0 }
    ));
    const placeholder = {
      ...this.#requestAt(slot),
      keys,
      isRenewal,
      age: this.#ageOfOnlyWrite(),
      areAllSent: this.lane.order === "strict" && !this.#expectsMore &&
        this.#writes().every(({ isWriteInFlight }) => isWriteInFlight),
      deadlineMs: isRenewal ? undefined : upstream.deadlines.after(nowMs),
    };
    const bytes = keys.reduce((sum, { key }) => sum + key.length + FIELDS_BYTES, FIELDS_BYTES);
    place.isInFlight = true;
    upstream.request(
      { $case: "placeholder", placeholder },
      bytes,
      slot,
      (reply) => this.#replied(place, reply),
    );
  }

  #requestAt(slot: number): PlaceholderRequest {
    return {
      slot,
      connection: this.lane.id,
      keys: [],
      age: 0,
      isRenewal: false,
      areAllSent: false,
      isOver: false,
    };
  }

  #replied(place: SlotPlace, response: Response | KvError): void {
    if (this.#state !== "kept") return;
    if (response instanceof KvError || response.$case !== "placeholderAge") return this.end("lost");
    if (response.placeholderAge === 0) return this.end("none");
    place.age = response.placeholderAge;
    place.owedSinceMs = undefined;
    place.isInFlight = false;
    if (place.unsent.length > 0) this.#send(place);
    this.lane.wake();
  }
}

/** The try of a blocking command does not count, since it ends with its connection. */
function isUnfinishedWrite({ writes, state, patience }: PendingUnit): boolean {
  return writes && state !== "over" && patience === "limited";
}

/** Returns the keys that the writes among the calls declare, or undefined if one may change keys without naming any. */
function keysToPin({ calls, db }: Pick<RedisUnit, "calls" | "db">): RowName[] | undefined {
  const relevant = [];
  for (const args of calls) {
    const command = commandNamed(args[0]);
    if (command === undefined || !(mayWrite(command) || command.selectsDatabase)) continue;
    const hasUnknownKeys = command.isScripted || command.readsByPattern?.(args);
    if (hasUnknownKeys && keysOfCall(args).length === 0) return undefined;
    relevant.push(args);
  }
  return declaredKeys(newUnit(relevant, db));
}
