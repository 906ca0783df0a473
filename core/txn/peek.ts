/** A *peek* reads a key of another slot without a grant, from that slot's committed state. */

import { type ClockReading, NO_SKEW } from "../keyspace/context.ts";
import type { RowName } from "../keyspace/rows.ts";
import type { AppendedRow } from "../replication/appender.ts";
import { fnv1a32Binary } from "../ring/keys.ts";
import type { KeyClaim } from "./claims.ts";
import type { Need } from "./foreign_rows.ts";
import { committedRow, isFileFree, type NodeParts } from "./slot.ts";

/** One unit's view of one key. */
export interface Peek {
  /** In the log of the key's slot. The rows are those of this position. */
  readonly lsn: number;
  /** The slot's clock less Unix time. */
  readonly offsetMs: number;
  /** The key's row, or one of its pages. Undefined: it is a miss. */
  read(claim: KeyClaim, space: number, key: string, need: Need): AppendedRow | undefined;
  clock(): ClockReading | undefined;
}

/** Decides which keys a run peeks at. */
export interface Peeker {
  /** Undefined: the key must be borrowed. */
  peek(key: RowName, slot: number): Peek | undefined;
  /** A peek will not do for this key, so the next run borrows it. */
  borrow(key: RowName): void;
}

/** Whether this node has the latest committed state of the key, and may show it in this turn. */
export function isCurrent(parts: NodeParts, key: RowName, slot: number): boolean {
  const owner = parts.ownership.owners.get(slot);
  return owner !== undefined && owner.canServe && !owner.mustConfirm && parts.isHome(owner, key);
}

/** The clock of a slot that this node owns, in Unix time. */
export function readingOf(
  { ownership: { clocks } }: NodeParts,
  slot: number,
  offsetMs: number,
): ClockReading {
  const latestMs = Math.ceil(clocks.expiryAfter(slot, 0) - offsetMs);
  return { earliestMs: Math.floor(clocks.now(slot) - offsetMs), latestMs, skew: NO_SKEW };
}

/** Of a slot that this node owns. */
export class LocalPeek implements Peek {
  readonly lsn: number;
  #offsetMs: number | undefined;
  #reading: ClockReading | undefined;

  constructor(private readonly parts: NodeParts, private readonly slot: number) {
    this.lsn = parts.engine.slot(slot).committedLsn;
  }

  get offsetMs(): number {
    return this.#offsetMs ??= this.parts.ownership.clocks.offsetMs(this.slot);
  }

  read(claim: KeyClaim, space: number, key: string, need: Need): AppendedRow | undefined {
    const { engine } = this.parts, hash = space === claim.space ? claim.hash : fnv1a32Binary(key);
    if (!isFileFree(engine, key, "read", hash)) return undefined;
    return committedRow(engine, this.slot, space, key, need === "head", hash);
  }

  clock(): ClockReading {
    return this.#reading ??= readingOf(this.parts, this.slot, this.offsetMs);
  }
}

/** For a unit that replies in its turn or not at all. Its peeks need no validation. */
export class CurrentPeeker implements Peeker {
  constructor(private readonly parts: NodeParts) {}

  peek(key: RowName, slot: number): Peek | undefined {
    return isCurrent(this.parts, key, slot) ? new LocalPeek(this.parts, slot) : undefined;
  }

  borrow(): void {}
}
