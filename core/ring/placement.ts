/**
 * The ring says who owns and copies a slot now. The functions here say who should, and nodes move slots there. They
 * depend on the ring alone, so that everybody gets the same answer.
 */

import { known } from "../platform/assert.ts";
import { bytesFromText } from "../platform/bytes.ts";
import { fnv1a32 } from "./keys.ts";
import {
  membersOf,
  type NodeRef,
  type Ring,
  type RingMember,
  type RingNode,
  sameRef,
  zoneOf,
} from "./ring.ts";

/** The state that nodes move the ring to. */
export interface Placement {
  /** By slot: the node that should own it; undefined while no node may. */
  readonly wanted: readonly (RingNode | undefined)[];
  /**
   * By slot: the nodes that should copy it from that one. First only nodes in zones without a copy are taken, then any.
   * Both times standbys go before data nodes, and near labels before far ones. Different hosts go before standbys: a
   * standby on the owner's host waits until no other host is left.
   */
  readonly copies: readonly (readonly NodeRef[])[];
}

/** Members that leave get nothing. */
export function placementOf(ring: Ring): Placement {
  let placement = placements.get(ring);
  if (placement !== undefined) return placement;
  const { settings, nodes, standbys, assigned, copies } = ring;
  const given = JSON.stringify([settings.msn, nodes, standbys, assigned, copies]);
  placement = given === last?.given ? last.placement : computePlacement(ring);
  // Where no owner is wanted, the copies depend on the present one.
  if (!placement.wanted.includes(undefined)) last = { given, placement };
  placements.set(ring, placement);
  return placement;
}

/** Rings never change, and each is asked about many times. */
const placements = new WeakMap<Ring, Placement>();
/** Most rings differ from the one before only in their slots. */
let last: { readonly given: string; readonly placement: Placement } | undefined;

function computePlacement(ring: Ring): Placement {
  const { settings, assigned } = ring;
  const byLabel = new Map(ring.nodes.filter(({ leaving }) => !leaving).map((node) => [node.label, node]));
  const labels = [...byLabel.keys()];
  const wantedLabels = assigned.length === 0 ? ruleOwners(labels, settings.msn) : evenedOut(assigned, labels);
  const wanted = Array.from(wantedLabels, (label) => byLabel.get(label));
  const zones = new Map(membersOf(ring).map((member) => [member.ref.id, zoneOf(member)]));
  const nodeAt = (label: number) => known(byLabel.get(label), "the node at a label");
  const near = nearestLabels(labels, settings.msn, ring.copies, (label) => zoneOf(nodeAt(label)));
  const copies = wanted.map((node, slot) => {
    const owner = node?.ref ?? ring.slots[slot]!.owner;
    const neighbours = near[slot]!.map((label) => nodeAt(label).ref);
    const free = [...standbysFor(ring, slot, owner), ...neighbours.filter(({ id }) => id !== owner?.id)];
    return freshZonesFirst(free, owner, zones).slice(0, ring.copies - 1);
  });
  return { wanted, copies };
}

/** Sorts the nodes: first one of each zone other than the owner's, then the rest. */
function freshZonesFirst(
  nodes: readonly NodeRef[],
  owner: NodeRef | undefined,
  zones: ReadonlyMap<string, string>,
): NodeRef[] {
  const taken = new Set([zones.get(owner?.id ?? "")]);
  const fresh: NodeRef[] = [];
  const others: NodeRef[] = [];
  for (const ref of nodes) {
    const zone = zones.get(ref.id);
    (taken.has(zone) ? others : fresh).push(ref);
    taken.add(zone);
  }
  return [...fresh, ...others];
}

/** The nodes that copy the slot from its owner: members in sync, the chosen copies, and the wanted owner. */
export function followersOf(ring: Ring, slot: number, placement: Placement): NodeRef[] {
  const { owner, isr } = ring.slots[slot]!;
  const found = new Map<string, NodeRef>();
  for (const ref of isr) found.set(ref.id, ref);
  for (const ref of placement.copies[slot]!) found.set(ref.id, ref);
  const wanted = placement.wanted[slot];
  if (wanted !== undefined) found.set(wanted.ref.id, wanted.ref);
  if (owner !== undefined) found.delete(owner.id);
  return [...found.values()];
}

/** The copies that can be removed as soon as all other {@link followersOf} the slot are in sync. */
export function superfluousOf(
  ring: Ring,
  slot: number,
  placement: Placement,
  members: readonly NodeRef[],
): NodeRef[] {
  const { owner } = ring.slots[slot]!;
  return members.filter((ref) =>
    !sameRef(ref, owner) && !sameRef(ref, placement.wanted[slot]?.ref) &&
    !placement.copies[slot]!.some((copy) => sameRef(copy, ref))
  );
}

/** Whether the node should have a copy of the slot. It does not matter which process of the node runs. */
export function hasUseFor(ring: Ring, slot: number, id: string, placement: Placement): boolean {
  return ring.slots[slot]!.owner?.id === id ||
    followersOf(ring, slot, placement).some((ref) => ref.id === id);
}

/**
 * The rule: a slot belongs to the nearest label on the ring, of two equally near ones to the smaller.
 * `labels` are distinct, in any order. Without labels every entry is -1.
 */
export function ruleOwners(labels: readonly number[], msn: number): Int32Array {
  return Int32Array.from(nearestLabels(labels, msn, 1), ([nearest = -1]) => nearest);
}

/**
 * By slot: the labels that own it by the rule, then those that would if the ones before were gone. After the first `count`
 * come only labels in further zones, until there are `count` zones too.
 */
function nearestLabels(
  labels: readonly number[],
  msn: number,
  count: number,
  zoneAt: (label: number) => string = () => "",
): number[][] {
  const sorted = labels.toSorted((a, b) => a - b);
  const all = sorted.length;
  const zones = sorted.map(zoneAt);
  const least = Math.min(count, all);
  const leastZones = Math.min(count, new Set(zones).size);
  // The first label at or above the slot. From there one walks up and one down, and the nearer is taken.
  let after = 0;
  return Array.from({ length: msn }, (_, slot) => {
    while (after < all && sorted[after]! < slot) after++;
    const near: number[] = [];
    const found = new Set<string>();
    for (let up = after, down = after - 1 + all; near.length < least || found.size < leastZones;) {
      const [above, below] = [sorted[up % all]!, sorted[down % all]!];
      const difference = (above - slot + msn) % msn - (slot - below + msn) % msn;
      const goesUp = difference === 0 ? above <= below : difference < 0;
      const zone = zones[(goesUp ? up++ : down--) % all]!;
      if (near.length < least || !found.has(zone)) near.push(goesUp ? above : below);
      found.add(zone);
    }
    return near;
  });
}

/** From one label to another, the shorter way round. */
function ringDistance(a: number, b: number, msn: number): number {
  const apart = Math.abs(a - b);
  return Math.min(apart, msn - apart);
}

function stayingLabels(nodes: readonly RingNode[]): number[] {
  return nodes.filter(({ leaving }) => !leaving).map(({ label }) => label);
}

/**
 * The standbys that may copy the slot, those with the highest weights first (rendezvous hashing, Thaler and Ravishankar
 * 1998). When a standby comes or goes, only its own copies move.
 */
function standbysFor({ standbys }: Ring, slot: number, owner: NodeRef | undefined): NodeRef[] {
  const refs = standbys.filter(({ ref, leaving }) => !leaving && ref.id !== owner?.id).map(({ ref }) => ref);
  const weighed = refs.map((ref) => ({ ref, weight: weightOf(slot, ref.id) }));
  weighed.sort((a, b) => b.weight - a.weight || (a.ref.id < b.ref.id ? -1 : 1));
  return weighed.map(({ ref }) => ref);
}

function weightOf(slot: number, id: string): number {
  const hash = fnv1a32(bytesFromText(`${slot}/${id}`));
  // FNV leaves the last characters in the low bits; a multiplication spreads them.
  return Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> 0;
}

/**
 * The ring with an assignment. The rule gives the nodes shares of different size; an assignment names a label for
 * each slot, so that no node has more than one slot more than another. It moves as few slots as possible from where
 * they are.
 *
 * @param undo without an assignment, so that the rule counts again
 * @returns the ring itself if there is nothing to change; a text is the reason for a refusal
 */
export function rebalanced(ring: Ring, undo: boolean): Ring | string {
  if (undo === (ring.assigned.length === 0)) return ring;
  if (undo) return { ...ring, assigned: [] };
  const labels = stayingLabels(ring.nodes);
  if (labels.length === 0) return "there is no data node that could own slots";
  const byRule = ruleOwners(labels, ring.settings.msn);
  const byId = new Map(ring.nodes.map(({ ref, label, leaving }) => [ref.id, leaving ? undefined : label]));
  const present = ring.slots.map(({ owner }, slot) => byId.get(owner?.id ?? "") ?? byRule[slot]!);
  return { ...ring, assigned: evenedOut(present, labels) };
}

/** The assignment of a ring whose nodes have changed; empty if it had none. */
export function keptEven({ nodes, assigned }: Pick<Ring, "nodes" | "assigned">): readonly number[] {
  return evenedOut(assigned, stayingLabels(nodes));
}

/**
 * The nearest assignment to `from` in which the shares of `labels` differ by one slot at most; `from` itself if it is
 * one. Slots of other labels are free to be assigned.
 */
export function evenedOut(from: readonly number[], labels: readonly number[]): readonly number[] {
  if (from.length === 0 || labels.length === 0) return from;
  const { free, room } = trimmed(from, labels);
  if (free.length === 0) return from;
  const assigned = [...from];
  for (const slot of free.toSorted((a, b) => a - b)) {
    const label = nearest(slot, room.keys(), from.length);
    assigned[slot] = label;
    const left = known(room.get(label), "the room of a label that gets a slot") - 1;
    if (left > 0) room.set(label, left);
    else room.delete(label);
  }
  return assigned;
}

/** The slots that need another label, and how many each label may get. */
function trimmed(
  from: readonly number[],
  labels: readonly number[],
): { free: number[]; room: Map<number, number> } {
  const shares = new Map(labels.map((label): [number, number[]] => [label, []]));
  const free: number[] = [];
  for (const [slot, label] of from.entries()) (shares.get(label) ?? free).push(slot);
  const least = Math.floor(from.length / labels.length);
  const larger = from.length % labels.length;
  // The labels with most slots keep the larger shares: so nothing moves for their sake.
  const sized = [...shares].toSorted(([a, hasA], [b, hasB]) => hasB.length - hasA.length || a - b)
    .map(([label, share], i) => ({ label, share, size: least + (i < larger ? 1 : 0) }));
  const lacking = sized.filter(({ share, size }) => share.length < size);
  const room = new Map(lacking.map(({ label, share, size }) => [label, size - share.length]));
  for (const { label, share, size } of sized) {
    if (share.length <= size) continue;
    free.push(...movableFirst(share, label, room, from.length).slice(0, share.length - size));
  }
  return { free, room };
}

/** Sorts slots so that shares stay together: first those near to a label with room, and far from their own. */
function movableFirst(
  slots: readonly number[],
  own: number,
  room: ReadonlyMap<number, number>,
  msn: number,
): number[] {
  const detour = (slot: number) =>
    ringDistance(slot, nearest(slot, room.keys(), msn), msn) - ringDistance(slot, own, msn);
  const sorted = slots.map((slot) => ({ slot, by: detour(slot) })).sort((a, b) =>
    a.by - b.by || a.slot - b.slot
  );
  return sorted.map(({ slot }) => slot);
}

/** The label that the rule gives the slot to; -1 without labels. */
export function nearest(slot: number, labels: Iterable<number>, msn: number): number {
  let best = -1;
  let bestDistance = Infinity;
  for (const label of labels) {
    const distance = ringDistance(slot, label, msn);
    if (distance > bestDistance || distance === bestDistance && label > best) continue;
    [best, bestDistance] = [label, distance];
  }
  return best;
}

/**
 * The label for one more data node. The first gets 0, a further one the middle of the widest gap between adjacent
 * labels: {0} -> 68 and {0, 68} -> 102 at 137 slots. The gap over the seam counts too. Of equal gaps, the one that
 * starts lowest is taken.
 *
 * `labels` are distinct, in any order. Undefined if every label is taken.
 */
export function nextLabel(labels: readonly number[], msn: number): number | undefined {
  const sorted = labels.toSorted((a, b) => a - b);
  const lowest = sorted[0];
  if (lowest === undefined) return 0;
  let widest = 1;
  let middle: number | undefined;
  for (const [i, start] of sorted.entries()) {
    const gap = (sorted[i + 1] ?? lowest + msn) - start;
    if (gap > widest) {
      widest = gap;
      middle = (start + Math.floor(gap / 2)) % msn;
    }
  }
  return middle;
}

/**
 * The ring with one more data node. It owns at once those of its slots that nobody ever owned. The owners of all
 * others see in the new ring that it should follow them.
 */
export function withNode(ring: Ring, node: RingNode): Ring {
  const nodes = [...ring.nodes, node].toSorted((a, b) => a.label - b.label);
  const standbys = ring.standbys.filter(({ ref }) => ref.id !== node.ref.id);
  const joined = { ...ring, nodes, standbys };
  const { wanted } = placementOf(joined);
  const own = { owner: node.ref, epoch: 1, isr: [node.ref], isrSeq: 1 };
  const slots = joined.slots.map((entry, slot) =>
    entry.owner === undefined && sameRef(wanted[slot]?.ref, node.ref) ? own : entry
  );
  return { ...joined, slots };
}

/**
 * The ring in which a member is marked as leaving, so that its slots and copies go to others.
 *
 * @param isLost nodes that are lost, and so can take no slots
 * @returns the ring itself if there is nothing to change; a text is the reason for a refusal
 */
export function withoutMember(ring: Ring, ref: NodeRef, isLost = (_: NodeRef) => false): Ring | string {
  const marked = <T extends RingMember>(each: T): T =>
    sameRef(each.ref, ref) ? { ...each, leaving: true } : each;
  const member = [...ring.nodes, ...ring.standbys].find((each) => sameRef(each.ref, ref));
  if (member === undefined || member.leaving) return ring;
  const others = ring.nodes.filter((each) => each !== member && !each.leaving);
  // A standby gets the label of a lost data node.
  const stays = (each: RingMember) => !each.leaving && !isLost(each.ref);
  if ("label" in member && (others.length === 0 || ![...others, ...ring.standbys].some(stays))) {
    return "it is the last data node: there is no other that could take its slots";
  }
  return { ...ring, nodes: ring.nodes.map(marked), standbys: ring.standbys.map(marked) };
}
