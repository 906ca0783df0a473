/** The ring's record of the members that are drained or given up, and the rule for who may leave. */

import { minInSyncOf, stayingMembersOf, withoutOneNode } from "./node_count.ts";
import { withoutMember } from "./placement.ts";
import { type Departure, membersOf, type NodeRef, type Ring, type RingMember } from "./ring.ts";
import type { Config } from "../platform/config.ts";

/** The ring remembers this many former members, which bounds its size. */
export const DEPARTURES_MAX = 256;

/** Whether an operator has removed the node. It may still be handing its data over. */
export function isDrained({ departed = [] }: Ring, id: string): boolean {
  return departed.some((each) => each.id === id && each.isDrained);
}

/** Whether the node was drained, and the cluster no longer needs its data. It cannot join while that is recorded. */
export function hasLeft(ring: Ring, id: string): boolean {
  return isDrained(ring, id) && !membersOf(ring).some(({ ref }) => ref.id === id);
}

/**
 * The number of nodes that have gone without a drain, so that nobody has looked at their replicas. They are those that
 * the master has given up, and those that it still lists beside their replacements.
 */
export function vanishedCountOf(ring: Ring): number {
  const staying = stayingMembersOf(ring);
  const known = new Set([
    ...membersOf(ring).map(({ ref }) => ref.id),
    ...(ring.departed ?? []).map(({ id }) => id),
  ]);
  for (const { ref } of staying) known.delete(ref.id);
  const givenUp = [...known].filter((id) => !isDrained(ring, id)).length;
  return givenUp + Math.max(0, staying.length - (ring.peakNodes ?? Infinity));
}

export function departureOf({ ref, address }: RingMember, isDrained: boolean): Departure {
  return { id: ref.id, address, isDrained };
}

/** Records the departures, in place of earlier ones of the same nodes. */
export function withDepartures(ring: Ring, added: readonly Departure[]): Ring {
  if (added.length === 0) return ring;
  const others = (ring.departed ?? []).filter(({ id }) => !added.some((each) => each.id === id));
  const departed = [...others, ...added];
  const forgotten = new Set(toForget(ring, departed));
  return { ...ring, departed: departed.filter((each) => !forgotten.has(each)) };
}

/**
 * Returns the records of former members to drop, so that the ring keeps at most `DEPARTURES_MAX`. Nodes that the master
 * has given up go before drained ones, each oldest first. The record of a drain in progress is never dropped.
 */
function toForget(ring: Ring, departed: readonly Departure[]): Departure[] {
  const members = new Set(membersOf(ring).map(({ ref }) => ref.id));
  const forgettable = departed.filter(({ id, isDrained }) => !(isDrained && members.has(id)));
  const givenUpFirst = forgettable.toSorted((a, b) => Number(a.isDrained) - Number(b.isDrained));
  return givenUpFirst.slice(0, -DEPARTURES_MAX);
}

/** Whether an operator has put `ring` in the place of the cluster of `former`, and so drained that cluster's members. */
export function hasReplaced(ring: Ring, former: Ring): boolean {
  return ring.clusterId !== former.clusterId && membersOf(former).some(({ ref }) => isDrained(ring, ref.id));
}

/** The live members that would remain without this node. */
export function remainingWithout(ring: Ring, id: string, isLost = (_: NodeRef) => false): RingMember[] {
  return membersOf(ring).filter(({ ref, leaving }) => ref.id !== id && !leaving && !isLost(ref));
}

/**
 * Marks the member as leaving, unless the live nodes that remain could not take its slots, or accept writes. Returns a
 * string if that is refused.
 *
 * @param settings the servers' values of `minInSync`. With `auto`, the number of nodes after the drain decides, and a
 * node that is down may always go: that stops no write, and is how the last node gets to take writes again.
 */
export function withDrainBegun(
  ring: Ring,
  ref: NodeRef,
  isLost: (ref: NodeRef) => boolean,
  settings: readonly Config["minInSync"][],
): Ring | string {
  const marked = withoutMember(ring, ref, isLost);
  if (typeof marked === "string") return marked;
  const after = isDrained(ring, ref.id) ? marked : withoutOneNode(marked);
  const binding = settings.filter((setting) => setting !== "auto" || !isLost(ref));
  const minInSync = Math.max(1, ...binding.map((setting) => minInSyncOf(after, setting)));
  const remaining = remainingWithout(ring, ref.id, isLost).length;
  if (remaining >= minInSync) return after;
  const otherwise = settings.includes(minInSync) ? "" : ". If they are gone for good, drain them first";
  return `a write needs ${minInSync} servers (minInSync), and only ${remaining} would be left running. ` +
    `Add a server first, or start those that are down${otherwise}`;
}
