/** When a follower may show what its replica has. See README.md. */

import type { ForwardReason } from "../../keyspace/redis/direct_path.ts";
import { type Row, rowName } from "../../keyspace/rows.ts";
import { dueTimeOf } from "../../keyspace/tree/timers.ts";
import type { ReadLeases } from "../../replication/read_lease.ts";
import type { PackedKey } from "../../storage/packed_key.ts";
import { isWhole, type NodeParts } from "../slot.ts";
import { GrantedNames } from "./granted_names.ts";

/** A reading of the monotonic clock and the wall clock, made after the request had arrived. */
export interface ClockReadings {
  nowMs: number;
  wallMs: number;
}

export interface FollowedParts extends Pick<NodeParts, "engine" | "config" | "ownership"> {
  readonly readLeases: Pick<ReadLeases, "want" | "whyNot" | "clockLeadMs" | "noteRead">;
}

/**
 * The slots that this node follows, as direct reads see them. Under a read lease, every committed record is in the
 * replica's log. So an applied row is the latest, unless an unapplied record changes it or another slot holds its key.
 */
export class FollowedSlots {
  /** The grants of each slot that has been read here. */
  readonly #granted: (GrantedNames | undefined)[] = [];

  constructor(private readonly parts: FollowedParts) {
    parts.engine.onGrantRow((slot, holder) => this.#granted[slot]?.changed(holder));
  }

  /** Returns why no key of the slot can be read here at this time, or undefined if some can. It asks for a lease. */
  whyNotSlot(slot: number, { nowMs, wallMs }: ClockReadings): ForwardReason | undefined {
    const { readLeases, engine } = this.parts;
    readLeases.want();
    if (readLeases.whyNot(slot, nowMs, wallMs) !== undefined) return "no_lease";
    return isWhole(engine, slot, 0) ? undefined : "storage";
  }

  /** Returns why the key's applied row may not be its latest, or undefined if it is. Its slot must have been checked. */
  whyNotKey(slot: number, space: number, key: PackedKey): ForwardReason | undefined {
    if (this.parts.engine.isDirty(slot, space, key)) return "uncommitted";
    const granted = this.#granted[slot] ??= new GrantedNames(this.parts, slot);
    return granted.covers(space, key.text) ? "delegated" : undefined;
  }

  /** Whether the key, or a field of it, may have expired by the owner's clock, which can be ahead of this node's. */
  mayBeDue(slot: number, row: Row): boolean {
    const { ownership, readLeases } = this.parts;
    const dueMs = dueTimeOf(row);
    return dueMs < Infinity && dueMs <= ownership.clocks.now(slot) + readLeases.clockLeadMs;
  }

  /** Offers a key that was used to the sample from which the owner's eviction learns of reads. */
  noteUse(slot: number, space: number, key: string): void {
    const { engine, readLeases } = this.parts;
    if (engine.victims.ranksByReads) readLeases.noteRead(slot, rowName(space, key));
  }
}
