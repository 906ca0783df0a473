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

/** The limits of what one connection pins by name. With more keys, its placeholders are wide. */
const KEYS_MAX = 50_000;
const KEY_BYTES_MAX = 1 << 20;
const RENEWAL_MS = 250;
/** The place is lost if a first request has found no owner within this many renewals. */
const UNSENT_RENEWALS_MAX = 4;
/**
 * It is also lost if one of several owners has let this many renewals pass without a reply. Its placeholder is about to
 * lapse, which the other slots would not notice. A single owner may take any time, since it runs no unit whose
 * placeholder is lost. Renewals are counted, so that a stall of this process does not count against an owner.
 */
const SILENT_RENEWALS_MAX = 10;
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
  /** The number of the renewal at which the owner has last replied, or at which the place was added. */
  heardAt: number;
  /** At most one request is in flight. */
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
  /** Whether the lane may write keys that are not known, so that each slot pins all its keys. */
  #isWide = false;
  /** Whether the placeholders end as soon as they hold up another write. */
  readonly #givesWay: boolean;
  /** Whether a write was sent to a slot that has no placeholder, and so cannot see the loss of one. */
  #hasStrayed = false;
  #renewals = 0;
  readonly #cancelRenewals: Cancel;

  constructor(
    private readonly lane: PlacedLane,
    private readonly upstreams: Upstreams,
    private readonly clock: Clock,
    unstarted: Unstarted,
  ) {
    this.#cancelRenewals = clock.every(RENEWAL_MS, () => this.#renew());
    const { calls, db, isOverloaded } = unstarted;
    this.#expectsMore =
      calls?.every(([name]) => commandNamed(name)?.flags.includes("readonly") ?? true) !== true;
    const writes = this.#writes();
    this.#isWide = calls === undefined || !writes.every(({ content }) => this.#add(content)) ||
      !this.#add({ calls, db });
    // A wide placeholder behind a large command would make all writes of the cluster wait for that.
    this.#givesWay = isOverloaded || (this.#isWide && writes.some(({ isBehindLong }) => isBehindLong));
    if (this.#isWide) this.#unplaced = [];
    // Such a write may run at a slot that has none of its keys, and that must learn of the close too.
    for (const { isWriteInFlight, isScripted, isLong, sentTo } of writes) {
      if (isWriteInFlight && (isScripted || isLong)) this.#placeAt(sentTo!);
    }
    this.#sendKeys();
  }

  get state(): PlaceState {
    if (this.#state !== "kept") return this.#state;
    return this.#givesWay || this.#places.size === 0 ? "none" : "kept";
  }

  /** Whether the lane's units must wait, since they would be younger than a placeholder whose age is not known yet. */
  get isPending(): boolean {
    return this.#lacksRing || this.#places.values().some(({ age }) => age === undefined);
  }

  /** The lowest age among the placeholders, or Infinity if none has one. */
  get age(): number {
    return this.#places.values().reduce((lowest, { age = Infinity }) => Math.min(lowest, age), Infinity);
  }

  get #lacksRing(): boolean {
    return this.#unplaced.length > 0 || (this.#state === "kept" && this.#isWide && this.#places.size === 0);
  }

  /** Pins the keys of a write that has come after the close, unless they are pinned already. */
  cover({ content }: PendingUnit): void {
    if (this.#isWide || this.#state !== "kept") return;
    if (this.#add(content)) this.#sendKeys();
    else this.end("lost");
  }

  /** Makes an attempt at this slot old enough to pass the lane's own pins, and ties a write to their placeholder. */
  mark(attempt: RedisUnit, unit: PendingUnit, slot: number): void {
    if (this.#state !== "kept" || unit.patience !== "limited") return;
    if (this.#places.size > 0) attempt.age = Math.min(attempt.age || Infinity, this.age);
    if (!unit.writes) return;
    attempt.isLeftBehind = (unit.isScripted && !this.#isWide) || undefined;
    const place = this.#places.get(slot);
    this.#hasStrayed ||= place === undefined;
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
    this.#wake();
  }

  #wake(): void {
    if (this.lane.units.length > 0) this.lane.wake();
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

  /** Adds the keys that the unit's writes declare. Returns false if those are too many, or do not tell what it writes. */
  #add(unit: Pick<RedisUnit, "calls" | "db">): boolean {
    const keys = keysToPin(unit);
    for (const key of keys ?? []) {
      if (this.#keys.has(key)) continue;
      this.#keyBytes += key.length;
      if (this.#keys.add(key).size > KEYS_MAX || this.#keyBytes > KEY_BYTES_MAX) return false;
      this.#unplaced.push(key);
    }
    return keys !== undefined;
  }

  readonly #sendKeys = (): void => {
    const { upstreams } = this;
    if (this.#state !== "kept") return;
    if (upstreams.layout === undefined) return upstreams.afterChange(this.#sendKeys);
    if (!upstreams.hasPlaceholders) return this.end("none");
    for (const key of this.#unplaced.splice(0)) {
      this.#placeAt(upstreams.slotOf(keyOfName(key))!).unsent.push(key);
    }
    for (let slot = 0; this.#isWide && slot < upstreams.slotCount; slot++) this.#placeAt(slot);
    for (const place of this.#places.values()) {
      if (place.unsent.length > 0 || place.upstream === undefined) this.#send(place);
    }
    this.#wake();
  };

  #placeAt(slot: number): SlotPlace {
    const place = this.#places.get(slot) ??
      { slot, unsent: [], upstream: undefined, age: undefined, heardAt: this.#renewals, isInFlight: false };
    this.#places.set(slot, place);
    return place;
  }

  #renew(): void {
    const isNeeded = this.#expectsMore || this.lane.units.some(isUnfinishedWrite);
    // A client that lets its replies pile up has only half-closed, and could keep the keys for ever.
    if (!isNeeded || this.lane.listener?.waitsForReader) return this.end("none");
    this.#renewals++;
    if (this.#isOverdue) return this.end("lost");
    for (const place of this.#places.values()) this.#send(place);
  }

  get #isOverdue(): boolean {
    if (this.#lacksRing) return this.#renewals >= UNSENT_RENEWALS_MAX;
    const silentMax = this.#places.size > 1 || this.#hasStrayed ? SILENT_RENEWALS_MAX : Infinity;
    return this.#places.values().some(({ upstream, heardAt }) =>
      this.#renewals - heardAt >= (upstream === undefined ? UNSENT_RENEWALS_MAX : silentMax)
    );
  }

  #send(place: SlotPlace): void {
    if (place.isInFlight) return;
    const { slot } = place;
    const nowMs = this.clock.monotonicMs();
    const isRenewal = place.upstream !== undefined;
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
      isWide: this.#isWide,
      givesWay: this.#givesWay,
    };
  }

  #replied(place: SlotPlace, response: Response | KvError): void {
    if (this.#state !== "kept") return;
    if (response instanceof KvError || response.$case !== "placeholderAge") return this.end("lost");
    if (response.placeholderAge === 0) return this.end("none");
    place.age = response.placeholderAge;
    place.heardAt = this.#renewals;
    place.isInFlight = false;
    if (place.unsent.length > 0) this.#send(place);
    this.#wake();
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
