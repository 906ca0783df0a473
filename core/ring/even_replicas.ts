/**
 * Evens out how many replicas the nodes store, where zones have several nodes. Placement takes the next node of each
 * further zone, which is the same one for many slots, and the fullest node limits the whole cluster.
 */

import { membersOf, NO_LABEL, type NodeRef, type Ring, zoneOf } from "./ring.ts";

/** A node that may store replicas. */
interface Store {
  readonly ref: NodeRef;
  readonly zone: string;
  readonly isStandby: boolean;
  /** The number of slots that it owns or follows. */
  load: number;
}

/**
 * Returns the followers of each slot, after moving replicas from fuller nodes to emptier ones. A replica moves only if
 * that narrows a gap, so a placement that is even stays as it is. No slot loses a zone.
 */
export function evenFollowers(
  ring: Ring,
  owners: readonly (NodeRef | undefined)[],
  followers: readonly (readonly NodeRef[])[],
): readonly (readonly NodeRef[])[] {
  const stores = membersOf(ring).filter(({ leaving }) => !leaving).map((member): Store => (
    { ref: member.ref, zone: zoneOf(member), isStandby: member.label === NO_LABEL, load: 0 }
  ));
  const zones = new Set(stores.map(({ zone }) => zone)).size;
  if (zones === 1 || zones === stores.length || owners.includes(undefined)) return followers;
  const byId = new Map(stores.map((store) => [store.ref.id, store]));
  const slots = followers.map((refs, slot) => [owners[slot]!, ...refs].map(({ id }) => byId.get(id)!));
  for (const store of slots.flat()) store.load++;
  // Each move lowers the sum of the squares of the loads, so this ends.
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const replicas of slots) hasMoved = moveFollower(replicas, stores) || hasMoved;
  }
  return slots.map((replicas) => replicas.slice(1).map(({ ref }) => ref));
}

/** Replaces one follower among a slot's replicas, the first of which is its owner. Returns false if that gains nothing. */
function moveFollower(replicas: Store[], stores: readonly Store[]): boolean {
  for (let i = 1; i < replicas.length; i++) {
    const from = replicas[i]!;
    const mayTake = (to: Store) =>
      to.load + 1 < from.load && to.isStandby === from.isStandby && !replicas.includes(to) &&
      (to.zone === from.zone || replicas.every(({ zone }) => zone !== to.zone));
    const [to] = stores.filter(mayTake).sort((a, b) => a.load - b.load);
    if (to === undefined) continue;
    from.load--;
    to.load++;
    replicas[i] = to;
    return true;
  }
  return false;
}
