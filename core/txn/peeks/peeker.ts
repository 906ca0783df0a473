/** What a run needs in order to peek, and the peeks that need no validation. */

import type { RowName } from "../../keyspace/rows.ts";
import type { KeyClaim, Peek } from "../claims.ts";
import type { ForeignRows } from "../foreign_rows.ts";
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
  /** Polls what a peek lacks of another node: its clock, and, if its rows are fetched, what `pollRows` does. */
  poll(claim: KeyClaim, pollRows: (rows: ForeignRows) => boolean): boolean;
}

/** Whether this node has the latest committed state of the key, and may show it in this turn. */
export function isCurrent(parts: NodeParts, key: RowName, slot: number): boolean {
  const owner = parts.ownership.owners.get(slot);
  return owner !== undefined && owner.canServe && !owner.mustConfirm && parts.isHome(owner, key);
}

/** For a unit that replies in its turn or not at all. */
export class CurrentPeeker implements Peeker {
  constructor(private readonly parts: SlotParts) {}

  peek(key: RowName, slot: number): Peek | undefined {
    const { parts } = this;
    return slot !== parts.owner.slot && isCurrent(parts, key, slot)
      ? new LocalPeek(parts, slot, true)
      : undefined;
  }

  borrow(): void {}

  carries(): boolean {
    return false;
  }

  poll(): boolean {
    return false;
  }
}
