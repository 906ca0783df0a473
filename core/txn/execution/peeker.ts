/** What a run needs in order to peek, and the peeks that need no validation. */

import type { RowName } from "../../keyspace/rows.ts";
import type { Cell, Peek } from "./cell.ts";
import type { ForeignRows } from "../delegation/foreign_rows.ts";
import type { NodeParts } from "../slot.ts";

/** Decides which keys a run peeks at, and gets what its peeks miss. */
export interface Peeker {
  /** Returns a peek at the key, or undefined if the run's slot must hold the key instead. */
  peek(key: RowName, slot: number): Peek | undefined;
  /** Makes the next run borrow the key, because a peek at it is not enough. */
  borrow(key: RowName): void;
  /** Whether a pipelined unit may run here, although all its keys are elsewhere. */
  carries(keys: readonly RowName[]): boolean;
  /**
   * Requests what a peek lacks from another node: rows, or without `pollRows` its slot's clock. Returns whether the run
   * need wait no longer.
   */
  poll(claim: Cell, pollRows?: (rows: ForeignRows) => boolean): boolean;
}

/**
 * The most keys that a short read peeks at. A read of more keys is long at once, since trying it first would load them
 * twice.
 */
export const SHORT_KEYS_MAX = 4096;

/**
 * Whether this node serves the key's slot, and has its committed state. That is the latest state in this turn, if the
 * slot's owner is confirmed afterwards.
 */
export function isCurrent(parts: NodeParts, key: RowName, slot: number, nowMs: number): boolean {
  const owner = parts.ownership.owners.get(slot);
  return owner !== undefined && owner.canServeAt(nowMs) && parts.isHome(owner, key);
}
