/** The ring's record of the machines of `kv server --peers` that have left, and the rule for who may leave. */

import { type Departure, membersOf, type NodeRef, type Ring, type RingMember } from "./ring.ts";

/** The ring forgets older departures, which bounds its size. */
const DEPARTURES_MAX = 64;

/** Whether an operator has removed the node. It may still be handing its data over. */
export function isDrained({ departed = [] }: Ring, id: string): boolean {
  return departed.some((each) => each.id === id && each.isDrained);
}

/** Whether the node was drained, and the cluster no longer needs its data. It can never join again. */
export function hasLeft(ring: Ring, id: string): boolean {
  return isDrained(ring, id) && !membersOf(ring).some(({ ref }) => ref.id === id);
}

export function departureOf({ ref, address }: RingMember, isDrained: boolean): Departure {
  return { id: ref.id, address, isDrained };
}

/** Records the departures, in place of earlier ones of the same nodes. */
export function withDepartures(ring: Ring, added: readonly Departure[]): Ring {
  if (added.length === 0) return ring;
  const others = (ring.departed ?? []).filter(({ id }) => !added.some((each) => each.id === id));
  return { ...ring, departed: [...others, ...added].slice(-DEPARTURES_MAX) };
}

/** The live members that would remain without this node. */
export function remainingWithout(ring: Ring, id: string, isLost = (_: NodeRef) => false): RingMember[] {
  return membersOf(ring).filter(({ ref, leaving }) => ref.id !== id && !leaving && !isLost(ref));
}

/** Why these members could take no write on their own; undefined if they could. */
export function whyTooFew({ length }: readonly RingMember[], minInSync: number): string | undefined {
  if (length >= minInSync) return undefined;
  return `a write needs ${minInSync} servers (minInSync), and only ${length} would be left running. ` +
    "Add a server first, or start those that are down";
}
