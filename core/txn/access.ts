/**
 * Decides whether a slot may use a key now. If it may not, this recalls the key from its holder, or asks the key's own
 * slot for a grant.
 */

import type { RowName } from "../keyspace/rows.ts";
import { type Grantor, isAtLargeUnit, isOverdue } from "./delegation/grantor.ts";
import type { Holder } from "./delegation/holder.ts";
import type { GrantScope } from "./delegation/names.ts";
import { ageOf, type Pinner } from "./pins.ts";
import type { SlotParts } from "./slot.ts";
import { hasRanges } from "../platform/limits.ts";

/** A unit's claim on a key: its need to read or write that key at the slot where it runs. */
export interface Claim {
  readonly rowName: RowName;
  /** The key's own slot. */
  readonly slot: number;
  /** The name to ask a grant for if the key belongs to another slot: the key itself, or its group. */
  readonly name: GrantScope;
  readonly writes: boolean;
}

/** Decides whether one slot may use a key now. The slot's units and its native operations share one instance. */
export class KeyAccess {
  readonly #hasRanges: boolean;

  constructor(private readonly parts: SlotParts, readonly grantor: Grantor, readonly holder: Holder) {
    this.#hasRanges = hasRanges(parts.config);
  }

  /**
   * Whether only a pin can stand in the way of a claim on a key of this slot, because no key is lent out. It is always
   * false unless the cluster assigns keys to slots by ranges of hash slots.
   */
  get isUncontested(): boolean {
    return this.#hasRanges && this.grantor.isEmpty;
  }

  /**
   * Returns whether the claimed key may be used now, and otherwise recalls it or asks for its grant. Call it again
   * until it succeeds: each call repeats the recall or the ask.
   */
  acquire(claim: Claim, priority: number): boolean {
    return this.#isHere(claim, priority) && this.#isUnopposed(claim, priority);
  }

  #isUnopposed({ rowName: key, slot, writes }: Claim, priority: number): boolean {
    if (!writes) return true;
    if (this.parts.pins.defends(key, slot, priority)) return false;
    const holding = this.holder.find(slot);
    return holding === undefined || !(holding.isBacklogged || holding.overtakes(key, ageOf(priority)));
  }

  /**
   * Whether a unit of this age would overtake a placeholder by writing the claimed keys: one of this slot other than the
   * `used` ones, or one at the grantor of a borrowed key. {@link acquire} does not tell, since a unit has the priority of
   * the oldest one in its batch.
   */
  overtakes(claims: readonly Claim[], age: number, used?: ReadonlySet<Pinner>): boolean {
    const { holder, parts: { pins } } = this;
    if (!pins.isEmpty && pins.overtakes(claims, age, used)) return true;
    return holder.grantors > 0 &&
      claims.some(({ rowName, slot, writes }) => writes && holder.find(slot)?.overtakes(rowName, age));
  }

  /** Whether this slot alone may use the key now. Unlike {@link acquire}, it asks for nothing. */
  holds({ rowName: key, slot }: Claim): boolean {
    if (slot === this.parts.owner.slot) return this.grantor.delegationOf(key) === undefined;
    return this.holder.find(slot)?.has(key) === true;
  }

  /**
   * Whether the claimed key cannot be used here because its grantor or its holder does not reply, and not merely
   * because other units want it too.
   */
  isStuck({ rowName: key, slot }: Claim, nowMs: number): boolean {
    if (slot !== this.parts.owner.slot) return this.holder.find(slot)?.isStuck(key, nowMs) ?? false;
    const delegation = this.grantor.delegationOf(key);
    return delegation !== undefined && isOverdue(delegation, this.parts);
  }

  /**
   * Whether the claim has to wait because a large unit holds the key. For a key of another slot this is an estimate,
   * from that grantor's last reply.
   */
  isBehindLarge(claim: Claim, nowMs: number): boolean {
    if (claim.slot !== this.parts.owner.slot) {
      return this.holder.find(claim.slot)?.isBehindLarge === true && !this.holds(claim) &&
        !this.isStuck(claim, nowMs);
    }
    const delegation = this.grantor.delegationOf(claim.rowName);
    return delegation !== undefined && isAtLargeUnit(delegation, this.parts);
  }

  #isHere({ rowName: key, slot, name }: Claim, priority: number): boolean {
    if (slot === this.parts.owner.slot) {
      const delegation = this.grantor.delegationOf(key);
      if (delegation !== undefined) this.grantor.recall(delegation, priority);
      return delegation === undefined;
    }
    const holding = this.holder.of(slot);
    if (holding.has(key)) return true;
    holding.ask(name, priority);
    return false;
  }
}
