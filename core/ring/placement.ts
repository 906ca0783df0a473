/**
 * Placement: which nodes should own and replicate each slot. The ring says which do now, and nodes move slots
 * towards the placement. It depends only on the ring, so every process computes the same result.
 */

import { hasRanges, SINGLE_SLOT } from "../platform/limits.ts";
import { known } from "../platform/assert.ts";
import { bytesFromText } from "../platform/bytes.ts";
import { evenFollowers } from "./even_replicas.ts";
import { fnv1a32 } from "./keys.ts";
import {
  asMember,
  membersOf,
  NO_LABEL,
  type NodeRef,
  type Ring,
  type RingMember,
  type RingNode,
  sameRef,
  zoneOf,
} from "./ring.ts";

/** The target state of the ring. */
export interface Placement {
  /**
   * For each slot, the node that should own it; undefined while no node is eligible. It is a standby only in place of
   * an unfit node.
   */
  readonly wanted: readonly (RingNode | undefined)[];
  /**
   * For each slot, the nodes that should follow that owner. Nodes in zones without a replica come first, then all
   * others. Within each group, standbys come before data nodes, and near labels before far ones. So a standby on the
   * owner's host is used only when no other host is left. Among shards, data nodes come before standbys. If the
   * owners have even shares, `even_replicas.ts` then evens out the followers.
   */
  readonly copies: readonly (readonly NodeRef[])[];
}

/** Computes the ring's placement. Leaving members get nothing. */
export function placementOf(ring: Ring): Placement {
  let placement = placements.get(ring);
  if (placement !== undefined) return placement;
  const { settings, nodes, standbys, assigned, copies } = ring;
  const cacheKey = JSON.stringify([settings, nodes, standbys, assigned, copies]);
  placement = cacheKey === last?.cacheKey ? last.placement : computePlacement(ring);
  // Where no owner is wanted, the followers depend on the current owner, which the cache key omits.
  if (!placement.wanted.includes(undefined)) last = { cacheKey, placement };
  placement = aroundUnfit(ring, placement);
  placements.set(ring, placement);
  return placement;
}

/**
 * Lets each unfit owner change places with a fit follower, so that the slot's replicas stay where they are. The
 * follower must be in sync. If it has taken the slot already, it keeps it.
 */
function aroundUnfit(ring: Ring, placement: Placement): Placement {
  if (ring.nodes.every(({ unfit }) => unfit === undefined)) return placement;
  const fit = new Map(membersOf(ring).flatMap((each) => each.unfit ? [] : [[each.ref.id, each]]));
  const wanted = [...placement.wanted];
  const copies = [...placement.copies];
  for (const [slot, node] of placement.wanted.entries()) {
    if (node?.unfit === undefined) continue;
    const { owner, isr } = ring.slots[slot]!;
    const able = copies[slot]!.filter(({ id }) => fit.has(id));
    const inSync = able.filter((ref) => isr.some((member) => sameRef(member, ref)));
    const substitute = inSync.find((ref) => sameRef(ref, owner)) ?? inSync[0];
    if (substitute === undefined) continue;
    wanted[slot] = fit.get(substitute.id);
    copies[slot] = copies[slot]!.map((ref) => ref === substitute ? node.ref : ref);
  }
  return { wanted, copies };
}

/** A cache of each ring's placement. Rings are immutable, and each one is queried many times. */
const placements = new WeakMap<Ring, Placement>();
/**
 * The placement that was computed last, and its inputs. Most rings differ from their predecessor only in their slots,
 * which leaves the placement unchanged.
 */
let last: { readonly cacheKey: string; readonly placement: Placement } | undefined;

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
    const isShard = settings.hash === "crc16";
    const preferred = isShard && node !== undefined ? labelsAfter(node.label, labels) : near[slot]!;
    const neighbours = preferred.map((label) => nodeAt(label).ref);
    const standbys = standbysFor(ring, slot, owner);
    const others = neighbours.filter(({ id }) => id !== owner?.id);
    // Among shards a standby is a spare. If it came first, the one machine too many would store all data.
    const free = isShard ? [...others, ...standbys] : [...standbys, ...others];
    return freshZonesFirst(free, owner, zones).slice(0, ring.copies - 1);
  });
  // The nearest-label rule gives unequal shares by design.
  const isEven = settings.hash === "crc16" || assigned.length > 0;
  return { wanted, copies: isEven ? evenFollowers(ring, wanted.map((node) => node?.ref), copies) : copies };
}

/**
 * Returns the labels other than `own`, in the order in which they follow it around the circle of slots. If each owner's
 * followers are the first of these, all nodes store equally much.
 */
function labelsAfter(own: number, ascending: readonly number[]): number[] {
  return [...ascending.filter((label) => label > own), ...ascending.filter((label) => label < own)];
}

/** Reorders the nodes: first one from each zone other than the owner's, then the rest. */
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

/** The nodes that should receive the slot's records: the in-sync set, the placed followers, and the wanted owner. */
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

/** The slots that the node should own or follow, and with which it is not in sync. */
export function slotsToCatchUp(ring: Ring, node: NodeRef): number[] {
  const { wanted, copies } = placementOf(ring);
  const isNode = (ref: NodeRef | undefined) => sameRef(ref, node);
  return [...ring.slots.keys()].filter((slot) => {
    const { owner, isr } = ring.slots[slot]!;
    const isPlaced = isNode(wanted[slot]?.ref) || copies[slot]!.some(isNode);
    return owner !== undefined && isPlaced && !isr.some(isNode);
  });
}

/** The replicas that can be removed once all other {@link followersOf} the slot are in sync. */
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

/** Whether the node should have a replica of the slot, whichever of its incarnations runs. */
export function hasUseFor(ring: Ring, slot: number, id: string, placement: Placement): boolean {
  return ring.slots[slot]!.owner?.id === id ||
    followersOf(ring, slot, placement).some((ref) => ref.id === id);
}

/**
 * The nearest-label rule: a slot belongs to the nearest label on the ring, and ties go to the smaller label.
 * `labels` are distinct, in any order. Without labels, every entry is -1.
 */
export function ruleOwners(labels: readonly number[], msn: number): Int32Array {
  return Int32Array.from(nearestLabels(labels, msn, 1), ([nearest = -1]) => nearest);
}

/**
 * For each slot, the `count` nearest labels, nearest first. Labels in further zones follow, until `count` zones are
 * covered.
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
  // The index of the first label at or above the slot. Two cursors walk up and down from there, and the nearer one
  // wins.
  let after = 0;
  return Array.from({ length: msn }, (_, slot) => {
    while (after < all && sorted[after]! < slot) after++;
    const near: number[] = [];
    const found = new Set<string>();
    for (let up = after, down = after - 1 + all; near.length < least || found.size < leastZones;) {
      const above = sorted[up % all]!;
      const below = sorted[down % all]!;
      const difference = (above - slot + msn) % msn - (slot - below + msn) % msn;
      const goesUp = difference === 0 ? above <= below : difference < 0;
      const zone = zones[(goesUp ? up++ : down--) % all]!;
      if (near.length < least || !found.has(zone)) near.push(goesUp ? above : below);
      found.add(zone);
    }
    return near;
  });
}

/** The distance between two positions, the shorter way around the ring. */
function ringDistance(a: number, b: number, msn: number): number {
  const apart = Math.abs(a - b);
  return Math.min(apart, msn - apart);
}

function stayingLabels(nodes: readonly RingNode[]): number[] {
  return nodes.filter(({ leaving }) => !leaving).map(({ label }) => label);
}

/**
 * The standbys that may replicate the slot, by descending weight (rendezvous hashing, Thaler and Ravishankar 1998).
 * When a standby joins or leaves, only its own replicas move.
 */
function standbysFor({ standbys }: Ring, slot: number, owner: NodeRef | undefined): NodeRef[] {
  const refs = standbys.filter(({ ref, leaving }) => !leaving && ref.id !== owner?.id).map(({ ref }) => ref);
  const weighed = refs.map((ref) => ({ ref, weight: weightOf(slot, ref.id) }));
  weighed.sort((a, b) => b.weight - a.weight || (a.ref.id < b.ref.id ? -1 : 1));
  return weighed.map(({ ref }) => ref);
}

function weightOf(slot: number, id: string): number {
  const hash = fnv1a32(bytesFromText(`${slot}/${id}`));
  // FNV leaves the last characters in the low bits. A multiplication spreads them.
  return Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> 0;
}

/**
 * Adds an explicit assignment to the ring. The nearest-label rule gives nodes unequal shares; an assignment names a
 * label for each slot so that shares differ by at most one slot. It moves as few slots as possible.
 *
 * @param undo removes the assignment, so that the rule applies again
 * @returns the same ring if nothing changes, or a string if the request is refused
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

/**
 * Returns the label that should own each slot (`Ring.assigned`), evened out again after the ring's nodes have changed.
 * An empty assignment stays empty.
 */
export function keptEven({ nodes, assigned }: Pick<Ring, "nodes" | "assigned">): readonly number[] {
  return evenedOut(assigned, stayingLabels(nodes));
}

/**
 * The assignment closest to `from` in which the shares of `labels` differ by at most one slot; `from` itself if it
 * qualifies. Slots of other labels are reassigned.
 */
export function evenedOut(from: readonly number[], labels: readonly number[]): readonly number[] {
  if (from.length === 0 || labels.length === 0) return from;
  const { free, capacity } = trimmed(from, labels);
  if (free.length === 0) return from;
  const assigned = [...from];
  for (const slot of free.toSorted((a, b) => a - b)) {
    const label = nearest(slot, capacity.keys(), from.length);
    assigned[slot] = label;
    const left = known(capacity.get(label), "the room of a label that gets a slot") - 1;
    if (left > 0) capacity.set(label, left);
    else capacity.delete(label);
  }
  return assigned;
}

/**
 * Trims each label's slots in the assignment `from` to an even share. Returns the slots that then need another label,
 * and how many more slots each label can take.
 */
function trimmed(
  from: readonly number[],
  labels: readonly number[],
): { free: number[]; capacity: Map<number, number> } {
  const shares = new Map(labels.map((label): [number, number[]] => [label, []]));
  const free: number[] = [];
  for (const [slot, label] of from.entries()) (shares.get(label) ?? free).push(slot);
  const least = Math.floor(from.length / labels.length);
  const larger = from.length % labels.length;
  // The labels with the most slots keep the larger shares, which avoids needless moves.
  const sized = [...shares].toSorted(([a, hasA], [b, hasB]) => hasB.length - hasA.length || a - b)
    .map(([label, share], i) => ({ label, share, size: least + (i < larger ? 1 : 0) }));
  const lacking = sized.filter(({ share, size }) => share.length < size);
  const capacity = new Map(lacking.map(({ label, share, size }) => [label, size - share.length]));
  for (const { label, share, size } of sized) {
    if (share.length <= size) continue;
    free.push(...movableFirst(share, label, capacity, from.length).slice(0, share.length - size));
  }
  return { free, capacity };
}

/**
 * Sorts the slots of the label `own` in the order in which it should give them up: first those far from it, and near a
 * label that can take more. That keeps each label's slots contiguous.
 */
function movableFirst(
  slots: readonly number[],
  own: number,
  capacity: ReadonlyMap<number, number>,
  msn: number,
): number[] {
  const detour = (slot: number) =>
    ringDistance(slot, nearest(slot, capacity.keys(), msn), msn) - ringDistance(slot, own, msn);
  const sorted = slots.map((slot) => ({ slot, by: detour(slot) })).sort((a, b) =>
    a.by - b.by || a.slot - b.slot
  );
  return sorted.map(({ slot }) => slot);
}

/** The label nearest to the slot, or the smaller of two equally near ones; -1 if there are no labels. */
export function nearest(slot: number, labels: Iterable<number>, msn: number): number {
  let best = -1;
  let bestDistance = Infinity;
  for (const label of labels) {
    const distance = ringDistance(slot, label, msn);
    if (distance > bestDistance || (distance === bestDistance && label > best)) continue;
    best = label;
    bestDistance = distance;
  }
  return best;
}

/**
 * The label for a new data node. The first gets 0, and each later one the middle of the widest gap between adjacent
 * labels: {0} -> 68 and {0, 68} -> 102 with 137 slots. The gap that wraps around counts too, and ties go to the
 * lowest gap.
 *
 * `labels` are distinct, in any order. Returns undefined if every label is taken.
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
 * Adds a data node to the ring. It immediately owns those of its slots that have never had an owner. The owners of
 * its other slots see in the new ring that it should follow them.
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
 * Marks a member as leaving, so that its slots and replicas move to others.
 *
 * @param isLost identifies lost nodes, which cannot take slots
 * @returns the same ring if nothing changes, or a string if the request is refused
 */
export function withoutMember(ring: Ring, ref: NodeRef, isLost = (_: NodeRef) => false): Ring | string {
  const marked = <T extends RingMember>(each: T): T =>
    sameRef(each.ref, ref) ? { ...each, leaving: true } : each;
  const member = membersOf(ring).find((each) => sameRef(each.ref, ref));
  const hasLabel = member?.label !== NO_LABEL;
  if (member === undefined || member.leaving) return ring;
  if (hasLabel && ring.slots.length === SINGLE_SLOT) return withLabelPassedOn(ring, isLost);
  if (hasLabel && takesOnlyStandbys(ring)) {
    const heir = heirAmongShards(ring, ref, isLost);
    if (heir !== undefined) {
      return withLabelAt({ ...ring, nodes: ring.nodes.map(marked) }, heir, member.label);
    }
  }
  const others = ring.nodes.filter((each) => each !== member && !each.leaving);
  // A standby counts too, because it inherits the label of a lost data node.
  const stays = (each: RingMember) => !each.leaving && !isLost(each.ref);
  if (hasLabel && (others.length === 0 || ![...others, ...ring.standbys].some(stays))) {
    return "it is the last data node: there is no other that could take its slots";
  }
  return { ...ring, nodes: ring.nodes.map(marked), standbys: ring.standbys.map(marked) };
}

/**
 * The standby that takes the label of a leaving node, so that its shard moves only once. One that is in sync is
 * preferred.
 */
function heirAmongShards(
  ring: Ring,
  leaver: NodeRef,
  isLost: (ref: NodeRef) => boolean,
): RingMember | undefined {
  const able = ring.standbys.filter(({ ref, leaving, unfit }) =>
    !leaving && unfit === undefined && !isLost(ref)
  );
  const inSync = ring.slots.filter(({ owner }) => sameRef(owner, leaver)).flatMap(({ isr }) => isr);
  return able.find(({ ref }) => inSync.some((each) => sameRef(each, ref))) ?? able[0];
}

/**
 * Lets the data node of a single-slot cluster leave: an in-sync standby gets its label, and it leaves as a standby. No
 * second data node could join first. Returns a message if that is refused.
 */
function withLabelPassedOn(ring: Ring, isLost: (ref: NodeRef) => boolean): Ring | string {
  const { isr } = ring.slots[0]!;
  const heir = ring.standbys.find(({ ref, leaving }) =>
    !leaving && !isLost(ref) && isr.some((each) => sameRef(each, ref))
  );
  if (heir === undefined) {
    return "it is the data node of a single-slot cluster, and no standby is in sync: start one first";
  }
  return withLabelAt({ ...ring, nodes: [{ ...ring.nodes[0]!, leaving: true }] }, heir);
}

/** Gives a label to a standby, for good. Its former holder becomes a standby. */
export function withLabelAt(ring: Ring, heir: RingMember, label = 0): Ring {
  const standbys = [
    ...ring.standbys.filter(({ ref }) => ref.id !== heir.ref.id),
    ...ring.nodes.filter((node) => node.label === label).map(asMember),
  ];
  const nodes = [...ring.nodes.filter((node) => node.label !== label), { ...asMember(heir), label }];
  return {
    ...ring,
    nodes: nodes.sort((a, b) => a.label - b.label),
    standbys: standbys.sort((a, b) => a.ref.id < b.ref.id ? -1 : 1),
  };
}

/**
 * Whether further data nodes serve as standbys: a single slot or a cluster of shards has a label for each slot, and all are
 * taken for good.
 */
export function takesOnlyStandbys({ settings, nodes }: Ring): boolean {
  return hasRanges(settings) && nodes.filter(({ standIn }) => !standIn).length === settings.msn;
}
