/** What a run needs in order to peek, and the peeks that need no validation. */

import { Abort } from "../../keyspace/context.ts";
import type { RowName } from "../../keyspace/rows.ts";
import type { KeyClaim, Peek } from "../execution/claims.ts";
import type { ForeignRows } from "../delegation/foreign_rows.ts";
import type { NodeParts, SlotParts } from "../slot.ts";
import { LocalPeek } from "./peek.ts";

/** Decides which keys a run peeks at, and gets what its peeks miss. */
export interface Peeker {
  /** Undefined: the run's slot must hold the key. */
  peek(key: RowName, slot: number): Peek | undefined;
  /** A peek will not do for this key, so the next run borrows it. */
  borrow(key: RowName): void;
  /** Whether a pipelined unit may run here, although all its keys are elsewhere. */
  carries(keys: readonly RowName[]): boolean;
  /** Polls what a peek lacks of another node: fetched rows, or without `pollRows` its clock. */
  poll(claim: KeyClaim, pollRows?: (rows: ForeignRows) => boolean): boolean;
}

/** A read of more keys is long. It is not tried first, which would load them twice. */
export const SHORT_KEYS_MAX = 4096;

/** One instance: it is thrown often, and never shown. */
const NOT_AT_HAND = new Abort("a key is not at hand");

/** A reading of both clocks, made after the request had arrived. */
export interface Moment {
  nowMs: number;
  wallMs: number;
}

/** Whether this node has the latest committed state of the key, and may show it in this turn. */
export function isCurrent(parts: NodeParts, key: RowName, slot: number, { nowMs, wallMs }: Moment): boolean {
  const owner = parts.ownership.owners.get(slot);
  return owner !== undefined && owner.canServeAt(nowMs, wallMs) && !owner.mustConfirm &&
    parts.isHome(owner, key);
}

/** For a unit that replies in its turn or not at all. It ends the unit at the first key that would make it wait. */
export class CurrentPeeker implements Peeker {
  /** @param at to be kept up to date by the caller */
  constructor(private readonly parts: SlotParts, private readonly at: Moment) {}

  peek(key: RowName, slot: number): Peek | undefined {
    if (slot === this.parts.owner.slot) return undefined;
    if (!isCurrent(this.parts, key, slot, this.at)) throw NOT_AT_HAND;
    return new LocalPeek(this.parts, slot, true);
  }

  borrow(): void {}

  carries(): boolean {
    return false;
  }

  poll(): boolean {
    return false;
  }
}
