/** Hands the slots of a stopping node over, and takes it out of the in-sync sets. */

import type { NodeSlots } from "./slots.ts";
import { Successors } from "../cluster/successors.ts";
import type { HandOverState } from "../platform/graceful_stop.ts";
import type { Address, World } from "../platform/ports.ts";
import { followersOf, placementOf } from "../ring/placement.ts";
import { addressOf, type NodeRef, type Ring, sameRef } from "../ring/ring.ts";

/** The time that the slots get, even if the earlier steps of a stop were slow. Clients depend on this hand-over. */
export const SLOTS_MS_MIN = 2000;

interface HandOverParts {
  readonly world: Pick<World, "clock" | "transport">;
  readonly slots: Pick<NodeSlots, "self" | "retire" | "replicator" | "peers" | "ownership">;
  /** Returns the addresses of the registered masters. */
  readonly masters: () => readonly Address[];
  /** Returns whether the machines' own ZooKeeper has a majority of its voters, so that a master will become active. */
  readonly hasVoters: () => boolean;
}

export class SlotHandOver {
  readonly #successors: Successors;
  /** Whether the node has asked the others to take over. It does so only once a master is there to decide that. */
  #hasBegun = false;
  #ringVersion = 0;

  constructor(private readonly parts: HandOverParts) {
    this.#successors = new Successors(parts.world);
  }

  /** Begins the hand-over as soon as it can succeed, and returns its state by the newest ring. */
  advance(ring: Ring): HandOverState {
    const { slots, hasVoters } = this.parts;
    const successors = this.#successors;
    const masters = [ring.writer, ...this.parts.masters()];
    const hasMaster = masters.filter((address) => successors.isActiveMaster(address)).length > 0;
    if (hasMaster && !this.#hasBegun) {
      this.#hasBegun = true;
      slots.retire();
    }
    const needing = slotsThatNeed(ring, slots.self);
    const canMove = this.#canMoveAny(ring, needing);
    const isMasterAwaited = successors.isAwaited(ring.writer);
    if (this.#hasBegun) {
      if (needing.length === 0 && !slots.replicator.hasStoppedToAdd) return "over";
    } else {
      // The last node to stop reaches no other one, but may still reach a master.
      if (slots.peers.isCutOff && !slots.replicator.hasStoppedToAdd) return "over";
      if (isMasterAwaited) return "moving";
      if (!canMove || !masters.some((address) => successors.runs(address))) return "over";
    }
    const isRingNew = ring.version > this.#ringVersion;
    this.#ringVersion = ring.version;
    return isRingNew || (canMove && (hasMaster || isMasterAwaited || hasVoters())) ? "moving" : "stuck";
  }

  /** Whether one of these slots has the nodes that it needs to go on without this one. */
  #canMoveAny(ring: Ring, needing: readonly number[]): boolean {
    const { self, ownership: { minInSync } } = this.parts.slots;
    const placement = placementOf(ring);
    const stays = (ref: NodeRef) => {
      const address = sameRef(ref, self) ? undefined : addressOf(ring, ref);
      return address !== undefined && this.#successors.stays(address);
    };
    return needing.some((slot) => {
      const { owner, isr } = ring.slots[slot]!;
      if (owner === undefined || sameRef(owner, self)) return isr.some(stays);
      return stays(owner) && 1 + followersOf(ring, slot, placement).filter(stays).length >= minInSync;
    });
  }
}

/** The slots in whose in-sync sets the process still is, beside other members. */
export function slotsThatNeed({ slots }: Ring, self: NodeRef): number[] {
  return slots.flatMap(({ isr }, slot) =>
    isr.length > 1 && isr.some((ref) => sameRef(ref, self)) ? slot : []
  );
}
