/** Chooses the slot for a unit. Any slot can run any unit, so this is for speed only. */

import { commandNamed } from "../keyspace/redis/table.ts";
import { groupOf } from "../keyspace/groups.ts";
import type { PendingUnit } from "./pending_unit.ts";
import type { Upstreams } from "./upstreams.ts";
import { keyOfName } from "../keyspace/rows.ts";

const REMEMBERED_MAX = 10_000;
/**
 * The longest route (the keys or script that identify similar units) that is remembered. Keys may have any length, and
 * longer routes are not worth their memory.
 */
const ROUTE_BYTES_MAX = 1024;
/**
 * The most times that owners may redirect a unit to another slot. After that it runs at the slot that it has reached.
 */
const REDIRECTS_MAX = 2;
/**
 * How long all connections of a router keep sending their gatherings (a pipeline's writes in one batch) to the same
 * slot. It counts from the last gathering there, or from when a slow one made them all move to slot 0.
 */
const SHARED_SLOT_MS = 30_000;
/**
 * The slot to which a front end moves its gathered batches when they are slow. Front ends that take keys from each
 * other stop doing so when they all gather here.
 */
const MEETING_SLOT = 0;
/**
 * The slot that runs all writes without keys in strict order, so that messages to any channels share a log and a
 * commit.
 */
export const KEYLESS_SLOT = 0;

/**
 * Returns the slot that runs a write without keys in strict order. A shard port's messages and scripts stay at its shard.
 * Other such writes, as FUNCTION LOAD, change rows that all shards share. Clients send them to all masters at once, which
 * would take those rows from each other.
 */
export function keylessSlotOf({ content: { shard, calls } }: PendingUnit): number {
  if (shard === undefined) return KEYLESS_SLOT;
  const changesSharedRows = calls.some(([name]) => commandNamed(name)?.flags.includes("write"));
  return changesSharedRows ? KEYLESS_SLOT : shard;
}

/** Chooses the slot for each unit, and remembers where owners have redirected earlier ones. */
export class Routes {
  readonly #slots = new Map<string, number>();
  /**
   * The groups (keys with one prefix, such as those of a queue) for which owners have redirected units, each with the
   * slot that holds its keys.
   */
  readonly #busyGroups = new Map<string, number>();
  /**
   * For each script, whether it works on a whole group of keys with one prefix. A redirect to the slot that holds the
   * group shows that it does. Once true, it stays true.
   */
  readonly #usesGroup = new Map<string, boolean>();
  #shared: { readonly slot: number; readonly untilMs: number } | undefined;

  constructor(private readonly upstreams: Pick<Upstreams, "slotOf" | "slotCount" | "layout">) {}

  /** Returns the slot to send the unit to, or undefined before the first ring. */
  slotFor(unit: PendingUnit): number | undefined {
    if (unit.slot !== undefined) return unit.slot;
    const remembered = unit.stay || this.#slots.size === 0 ? undefined : this.#slots.get(this.#routeOf(unit));
    return remembered ?? this.homeOf(unit);
  }

  /**
   * Returns the unit's anchor: the only slot where it may be gathered, or undefined if any will do. A channel's
   * messages are ordered by one slot's log, and only a group's home finds the undeclared keys of a script without
   * asking for each.
   */
  anchorOf(unit: PendingUnit): number | undefined {
    if (unit.bareKeys.length === 0) return this.slotFor(unit);
    const mayUseGroup = unit.isScripted && this.#usesGroup.get(unit.name) !== false;
    return mayUseGroup && this.#firstGroupOf(unit) !== undefined ? this.slotFor(unit) : undefined;
  }

  /**
   * Returns the slot that should run a pipeline's writes in one batch, if none of them needs a particular slot. Writes
   * to a group of keys that scripts are using go to the slot that holds it. Otherwise connections share one slot, since
   * several would take keys from each other.
   */
  slotForAll(units: readonly PendingUnit[], nowMs: number): number | undefined {
    for (const unit of this.#busyGroups.size > 0 ? units : []) {
      const home = this.#busyGroups.get(this.#firstGroupOf(unit) ?? "");
      if (home !== undefined) return home;
    }
    const shared = this.#shared;
    if (shared?.slot === MEETING_SLOT && nowMs < shared.untilMs) return MEETING_SLOT;
    const slot = shared !== undefined && nowMs < shared.untilMs ? shared.slot : this.slotFor(units[0]!);
    if (slot !== undefined) this.#shared = { slot, untilMs: nowMs + SHARED_SLOT_MS };
    return slot;
  }

  /**
   * Sends all gatherings (a pipeline's writes in one batch) to slot 0 for a while, because one was slow. Another front
   * end may want the same keys, and the two stop taking them from each other once both use that slot.
   */
  meet(nowMs: number): void {
    this.#shared = { slot: MEETING_SLOT, untilMs: nowMs + SHARED_SLOT_MS };
  }

  /** Stops gathering at a slot that does not work, so that units on other slots' keys do not go there. */
  avoid(slot: number): void {
    if (this.#shared?.slot === slot) this.#shared = undefined;
    for (const [group, home] of this.#busyGroups) if (home === slot) this.#busyGroups.delete(group);
  }

  /**
   * Notes that a script has run. If it ran elsewhere than at the slot that holds its group (the keys with its first
   * key's prefix), later calls of it need not go to that slot.
   */
  ran(unit: PendingUnit): void {
    if (this.#usesGroup.has(unit.name)) return;
    const group = this.#firstGroupOf(unit);
    if (group === undefined || this.slotFor(unit) === this.upstreams.slotOf(keyOfName(group))) return;
    remember(this.#usesGroup, unit.name, false);
  }

  redirect(unit: PendingUnit, slot: number): void {
    unit.slot = slot;
    unit.stay = ++unit.redirects >= REDIRECTS_MAX;
    if (slot === this.homeOf(unit)) this.#slots.delete(this.#routeOf(unit));
    else remember(this.#slots, this.#routeOf(unit), slot);
    const group = this.#firstGroupOf(unit);
    if (group === undefined || slot !== this.upstreams.slotOf(keyOfName(group))) return;
    remember(this.#busyGroups, group, slot);
    if (unit.isScripted) remember(this.#usesGroup, unit.name, true);
  }

  /**
   * Marks a unit that has turned out long, so that it goes again alone. A command on one key then runs at that key's
   * slot, which need not fetch its pages.
   */
  lengthen(unit: PendingUnit, needsWorker: boolean): void {
    unit.isLong = unit.goesAlone = true;
    const [first] = unit.bareKeys;
    const hasOneKey = unit.bareKeys.every((key) => key === first) && unit.keys.length === 1;
    if (hasOneKey && !unit.isScripted) {
      unit.slot = undefined;
      unit.stay = true;
    } else unit.needsWorker = needsWorker;
  }

  /** Returns the unit's default slot: the lowest slot of its keys, so that units on the same keys meet. */
  homeOf(unit: PendingUnit): number | undefined {
    if (unit.home !== undefined) return unit.home;
    if (this.upstreams.slotCount === 1) return 0;
    const { routingKeys: keys, subject } = unit;
    let home = this.upstreams.slotOf(keys[0] ?? subject);
    if (home === undefined) return undefined;
    for (let i = 1; i < keys.length; i++) home = Math.min(home, this.upstreams.slotOf(keys[i]!)!);
    return unit.home = home;
  }

  #firstGroupOf({ keys: [first] }: PendingUnit): string | undefined {
    const { layout } = this.upstreams;
    return first === undefined || layout === undefined ? undefined : groupOf(first, layout);
  }

  /**
   * Returns the unit's route: a text made of its first keys, or its script and group. Units with the same route are
   * likely to be redirected alike.
   */
  #routeOf(unit: PendingUnit): string {
    const { keys: [first = "", second], isScripted, name } = unit;
    if (isScripted) return `${name} ${this.#firstGroupOf(unit) ?? first}`;
    return second === undefined ? first : `${first} ${second}`;
  }
}

function remember<T>(map: Map<string, T>, key: string, value: T): void {
  if (key.length > ROUTE_BYTES_MAX) return;
  map.delete(key);
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value!);
}
