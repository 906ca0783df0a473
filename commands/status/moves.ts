/** Estimates and describes what a change of the ring would move: slots, keys, bytes and time. */

import { type ClusterView, nameOf, slotsName } from "../../core/health/cluster_view.ts";
import { KvError } from "../../core/platform/errors.ts";
import { countOf, duration, size } from "../../core/platform/quantities.ts";
import { stayingMembersOf } from "../../core/ring/node_count.ts";
import { followersOf, nextLabel, placementOf, rebalanced, withNode } from "../../core/ring/placement.ts";
import {
  membersOf,
  type NodeRef,
  type Ring,
  type RingMember,
  type RingNode,
  sameRef,
  zoneOf,
} from "../../core/ring/ring.ts";

export interface Moves {
  readonly moves: readonly Move[];
  /** Slots that would be copied, and whose owner has not reported their size. */
  readonly sizeUnknown: readonly number[];
  /** The estimated duration of the moves, if all nodes send at the same time at their configured rates. */
  readonly seconds: number;
  /** The nodes that would get slots or replicas, and are left out because they do not answer. */
  readonly down: readonly NodeRef[];
}

/** The slots and data that would move from one node to another. */
interface Move {
  readonly from: NodeRef;
  readonly to: NodeRef;
  /** Slots that get a new owner, ascending. */
  readonly handedOver: readonly number[];
  /** Slots whose data must be copied, ascending; the new owner already has a replica of the others. */
  readonly copied: readonly number[];
  /** Keys and bytes in the copied slots, as far as their owners have reported them. */
  readonly keys: number;
  readonly bytes: number;
}

type OpenMove = { -readonly [K in keyof Move]: Move[K] extends readonly number[] ? number[] : Move[K] };

/**
 * Everything that must be copied and handed over until the cluster is as in `planned`, moves in progress included. The
 * share of a node that does not answer goes to the others, as it will when the master gives that node up.
 */
export function movesFor(planned: Ring, view: ClusterView): Moves {
  const down = stayingMembersOf(planned).map(({ ref }) => ref)
    .filter((ref) => !sameRef(ref, NEWCOMER) && !view.answers(ref));
  const after = withGivenUp(planned, down);
  const moves = new Map<string, OpenMove>();
  const move = (from: NodeRef, to: NodeRef): OpenMove => {
    const key = `${from.id}>${to.id}`;
    const found = moves.get(key) ?? { from, to, handedOver: [], copied: [], keys: 0, bytes: 0 };
    moves.set(key, found);
    return found;
  };
  const sizeUnknown = new Set<number>();
  const placement = placementOf(after);
  for (const [slot, { owner, isr }] of view.ring.slots.entries()) {
    if (owner === undefined) continue;
    for (const ref of followersOf(after, slot, placement)) {
      if (isr.some((member) => sameRef(member, ref))) continue;
      const report = view.reportOn(slot);
      if (report === undefined) sizeUnknown.add(slot);
      const copy = move(owner, ref);
      copy.copied.push(slot);
      copy.keys += report?.keys ?? 0;
      copy.bytes += report?.bytes ?? 0;
    }
    const wanted = placement.wanted[slot]?.ref;
    if (wanted !== undefined && !sameRef(wanted, owner)) move(owner, wanted).handedOver.push(slot);
  }
  const seconds = new Map<string, number>();
  for (const { from, bytes } of moves.values()) {
    const rate = view.replyOf(from)?.transferBytesPerSecond ?? 0;
    if (rate > 0) seconds.set(from.id, (seconds.get(from.id) ?? 0) + bytes / rate);
  }
  return {
    moves: [...moves.values()],
    sizeUnknown: [...sizeUnknown],
    seconds: Math.max(0, ...seconds.values()),
    down,
  };
}

function withGivenUp(ring: Ring, refs: readonly NodeRef[]): Ring {
  const marked = <T extends RingMember>(member: T): T =>
    refs.includes(member.ref) ? { ...member, leaving: true } : member;
  return { ...ring, nodes: ring.nodes.map(marked), standbys: ring.standbys.map(marked) };
}

/** A placeholder for a node that has not joined yet. */
const NEWCOMER: NodeRef = { id: "new", incarnation: 1 };

/** The ring with one more data node; undefined if every label is taken. */
export function ringWithNewcomer(ring: Ring): { ring: Ring; node: RingNode } | undefined {
  const label = nextLabel(ring.nodes.map((node) => node.label), ring.settings.msn);
  if (label === undefined) return undefined;
  // Where all nodes are on one host, the new one will be there too.
  const zones = [...new Set(membersOf(ring).map(zoneOf))];
  const zone = zones.length === 1 ? zones[0] : undefined;
  const node = { ref: NEWCOMER, address: "(new)", zone, label, leaving: false };
  return { ring: withNode(ring, node), node };
}

/** Returns the ring after `kv admin rebalance`, or after its `--undo`, and a description of that change. */
export function rebalancedRing(ring: Ring, undo: boolean): { what: string; after: Ring } {
  const after = ring.slots.length === 1
    ? "a single-slot cluster has one data node, and standbys"
    : rebalanced(ring, undo);
  if (typeof after === "string") throw new KvError("refused", `there is nothing to rebalance: ${after}`);
  return { what: undo ? "each slot with the nearest label" : "even shares", after };
}

/** Formats the moves as a line for each pair of nodes, and a total. `after` is the ring that the moves lead to. */
export function movesText(after: Ring, what: string, { moves, sizeUnknown, seconds, down }: Moves): string {
  const lines = moves.map(({ from, to, handedOver, copied, keys, bytes }) => {
    const parts = [
      ...(handedOver.length === 0 ? [] : [`hands over ${slotsName(handedOver)}`]),
      ...(copied.length === 0
        ? []
        : [`copies ${countOf(copied.length, "slot")}: ${countOf(keys, "key")}, ${size(bytes)}`]),
    ];
    return `${nameOf(after, from)} -> ${nameOf(after, to)}: ${parts.join("; ")}\n`;
  });
  const handedOver = moves.reduce((sum, move) => sum + move.handedOver.length, 0);
  const bytes = moves.reduce((sum, move) => sum + move.bytes, 0);
  const unknown = sizeUnknown.length === 0 ? "" : `; the size of ${slotsName(sizeUnknown)} is not known`;
  const sum = moves.length === 0
    ? "nothing moves"
    : `${countOf(handedOver, "slot changes", "slots change")} the owner, ${size(bytes)} to copy, ` +
      `about ${duration(1000 * Math.ceil(seconds))}${unknown}`;
  const leftOut = down.map((ref) =>
    `${nameOf(after, ref)} does not answer, and gets nothing unless it returns\n`
  );
  return `${[...leftOut, ...lines].join("")}${what}: ${sum}\n`;
}
