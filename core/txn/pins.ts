/** Ages, which decide every conflict, and the pins by which a waiting unit defends the keys that it has touched. */

import { groupOf } from "../keyspace/groups.ts";
import type { RowName } from "../keyspace/rows.ts";
import { type KeyLayout, MSN_MAX } from "../platform/limits.ts";
import { TextMap, TextSet } from "../platform/text_map.ts";
import { type GrantScope, isGroup, isPrefix, partOf, startOf } from "./delegation/names.ts";
import type { PausedRuns } from "./execution/slices.ts";
import type { UsedKey } from "./execution/used_keys.ts";

/**
 * The highest value to which an age sent by a client can advance the node's Lamport clock. A priority packs an age and
 * a slot into one number, which would lose precision at twice this age.
 */
const CLAIMED_MAX = Math.floor(Number.MAX_SAFE_INTEGER / MSN_MAX / 2);

/** A node's Lamport clock. A unit that has to wait gets an age from it, and keeps that through all its attempts. */
export class Ages {
  now = 0;

  stamp(): number {
    return ++this.now;
  }

  /**
   * Returns the age that a client has sent back, or a new one. The result is never ahead of the clock, even if it comes
   * from a former owner: all later units would count as older, and could starve this one.
   */
  of(claimed: number): number {
    if (claimed <= CLAIMED_MAX) this.heard(claimed);
    return claimed > 0 && claimed <= this.now ? claimed : this.stamp();
  }

  /** Advances this Lamport clock to another node's, if that is ahead. */
  heard(other: number): void {
    this.now = Math.max(this.now, other);
  }
}

/**
 * Returns the priority of a unit of this age at this slot; the lower number wins. One unit may wait at two slots, so
 * the slot breaks ties.
 */
export function priorityOf(age: number, slot: number): number {
  return age * MSN_MAX + slot;
}

/** The age that a priority was made from. */
export function ageOf(priority: number): number {
  return Math.floor(priority / MSN_MAX);
}

export interface Pinner {
  readonly priority: number;
  /** The age of a placeholder, and undefined for any other pinner. */
  readonly placeholderAge?: number;
  /** Called when one of its pins makes a younger write wait. */
  heldUp?(): void;
  /**
   * The keys that this waiter has pinned, and for each key in a group also `partOf(group, slot)`. {@link Pins}
   * maintains the set.
   */
  pinned?: TextSet | undefined;
}

/** A pinner that does not name its keys. */
export interface WidePinner extends Pinner {
  covers(name: GrantScope): boolean;
}

/**
 * The pins at one slot, on its own keys and on those of other slots. They affect order and progress, never atomicity. A waiter
 * adds its pins one by one, and a sliced run pins all keys that it has used.
 */
export class Pins {
  /**
   * The waiters that have pinned each key. A key in a group is also entered under `partOf(group, slot)`, so that a
   * recall of the group finds its pins. No set is empty.
   */
  readonly #pinners = new TextMap<Set<Pinner>>();
  readonly #wide = new Set<WidePinner>();
  /** The placeholders among `#pinners`. */
  readonly #placeholders = new Set<Pinner>();

  constructor(private readonly layout: KeyLayout, private readonly runs: PausedRuns) {}

  /** Pins the key for the pinner, which keeps younger units from changing it. `slot` is the key's own slot. */
  add(pinner: Pinner, key: RowName, slot: number): void {
    const pinned = pinner.pinned ??= new TextSet();
    if (pinned.has(key)) return;
    if (pinner.placeholderAge !== undefined) this.#placeholders.add(pinner);
    const group = groupOf(key, this.layout);
    for (const id of group === undefined ? [key] : [key, partOf(group, slot)]) {
      (this.#pinners.get(id) ?? this.#pinners.set(id, new Set()).get(id)!).add(pinner);
      pinned.add(id);
    }
  }

  /** Pins all keys that the pinner covers, of whichever slot. */
  addWide(pinner: WidePinner): void {
    this.#wide.add(pinner);
  }

  release(pinner: Pinner): void {
    if (this.#wide.size > 0) this.#wide.delete(pinner as WidePinner);
    if (this.#placeholders.size > 0) this.#placeholders.delete(pinner);
    for (const id of pinner.pinned ?? []) {
      const pinners = this.#pinners.get(id)!;
      pinners.delete(pinner);
      if (pinners.size === 0) this.#pinners.delete(id);
    }
    pinner.pinned = undefined;
  }

  /**
   * Whether the unit of this priority must leave the name alone: an older unit, or a run with precedence, has pinned a
   * key that the name covers in this slot.
   */
  defends(name: GrantScope, slot: number, priority: number): boolean {
    return (this.#heedsWaiters(priority) && this.#holdsUp(name, slot, priority)) ||
      this.runs.defend(name, slot, priority);
  }

  /**
   * Whether this slot must keep a borrowed name, against a recall of this priority. Unlike for {@link defends}, wide
   * pins do not count: the name's own slot has one too.
   */
  keeps(name: GrantScope, slot: number, priority: number): boolean {
    return (this.#heedsWaiters(priority) && this.#olderPinner(name, slot, priority) !== undefined) ||
      this.runs.defend(name, slot, priority);
  }

  /** Like {@link defends}, for a key of a run. It builds the key's name only if waiters have pins. */
  defendsKey(key: UsedKey, priority: number): boolean {
    return (this.#heedsWaiters(priority) && this.#holdsUp(key.rowName, key.slot, priority)) ||
      (!this.runs.isEmpty && this.runs.defendKey(key.space, key.packed, priority));
  }

  /**
   * Whether a unit of this age would overtake a placeholder, other than the `used` ones, by writing the claimed keys.
   * {@link defends} does not tell, since a unit has the priority of the oldest one in its batch.
   */
  overtakes(
    claims: readonly { readonly rowName: RowName; readonly writes: boolean }[],
    age: number,
    used?: ReadonlySet<Pinner>,
  ): boolean {
    const isAhead = (pinner: Pinner) => (pinner.placeholderAge ?? Infinity) < age && !used?.has(pinner);
    return claims.some(({ rowName, writes }) =>
      writes && heldUpBy(this.#pinners.get(rowName)?.values().find(isAhead) ?? this.#wideOn(rowName, isAhead))
    );
  }

  /** Whether a placeholder pins a key by its name. */
  get hasPlaceholders(): boolean {
    return this.#placeholders.size > 0;
  }

  /** Returns the age of the oldest placeholder that pins this key, or a key of this group in the slot, by its name. */
  placeholderAgeOf(name: GrantScope, slot: number): number | undefined {
    if (!this.hasPlaceholders) return undefined;
    let oldest = Infinity;
    for (const { placeholderAge } of this.#pinners.get(isGroup(name) ? partOf(name, slot) : name) ?? []) {
      oldest = Math.min(oldest, placeholderAge ?? Infinity);
    }
    return oldest < Infinity ? oldest : undefined;
  }

  /** Whether no waiter has pinned a key. */
  get isEmpty(): boolean {
    return this.#pinners.size === 0 && this.#wide.size === 0;
  }

  /** A run with precedence began when no older waiter had pinned its keys. Pins that came later do not stop it. */
  #heedsWaiters(priority: number): boolean {
    return !this.isEmpty && !this.runs.isPrecedent(priority);
  }

  #holdsUp(name: GrantScope, slot: number, priority: number): boolean {
    return heldUpBy(
      this.#olderPinner(name, slot, priority) ?? this.#wideOn(name, (pinner) => pinner.priority < priority),
    );
  }

  #wideOn(name: GrantScope, isAhead: (pinner: Pinner) => boolean): Pinner | undefined {
    if (this.#wide.size === 0) return undefined;
    return this.#wide.values().find((pinner) => isAhead(pinner) && pinner.covers(name));
  }

  #olderPinner(name: GrantScope, slot: number, priority: number): Pinner | undefined {
    if (isPrefix(name)) {
      const start = startOf(name);
      for (const key of this.#pinners.keys()) {
        const pinner = key.startsWith(start) ? this.#olderPinner(key, slot, priority) : undefined;
        if (pinner !== undefined) return pinner;
      }
      return undefined;
    }
    for (const pinner of this.#pinners.get(isGroup(name) ? partOf(name, slot) : name) ?? []) {
      if (pinner.priority < priority) return pinner;
    }
    return undefined;
  }
}

/** Tells the pinner that a write waits for it, and returns whether there is one. */
function heldUpBy(pinner: Pinner | undefined): boolean {
  pinner?.heldUp?.();
  return pinner !== undefined;
}
