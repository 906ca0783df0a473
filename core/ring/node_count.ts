/**
 * How many nodes a cluster has, and how many replicas a write therefore needs. The members of the ring do not tell
 * that: the master removes nodes that stay silent, and lists a dead node beside its replacement.
 */

import { countsNodes } from "./features.ts";
import { membersOf, type Ring, type RingMember } from "./ring.ts";
import type { Config } from "../platform/config.ts";

/** With this many replicas, two are left after a failure. With fewer, a write must make do with one. */
export const REPLICAS_TO_SPARE_ONE = 3;

/** The parts of a ring that decide how many replicas a write needs. */
export type NodeCount = Pick<Ring, "copies" | "peakNodes" | "lastMember">;

/** The number of replicas that a write needs. An operator who has kept only one machine has accepted a single one. */
export function minInSyncOf(ring: NodeCount | undefined, setting: Config["minInSync"]): number {
  if (ring?.lastMember !== undefined) return 1;
  if (setting !== "auto") return setting;
  return ring !== undefined && Math.min(ring.copies, ring.peakNodes ?? 0) >= REPLICAS_TO_SPARE_ONE ? 2 : 1;
}

/** The value of a node's setting `minInSync`, from what the node reports. */
export function minInSyncSettingOf(
  report: { readonly minInSync: number; readonly isMinInSyncAuto?: boolean | undefined } | undefined,
): Config["minInSync"] {
  return report?.isMinInSyncAuto ? "auto" : report?.minInSync ?? 1;
}

/** The number of replicas that each slot has while all nodes run. A ring without a count goes by its members. */
export function replicaCountOf(ring: Ring): number {
  return Math.min(ring.copies, ring.peakNodes ?? stayingMembersOf(ring).length);
}

/** The members that are neither drained nor given up. */
export function stayingMembersOf(ring: Ring): RingMember[] {
  return membersOf(ring).filter(({ leaving }) => !leaving);
}

/** Whether the ring would record it if this many nodes ran at one time. */
export function isNewPeak(ring: Ring, running: number): boolean {
  return countsNodes(ring) && running > (ring.peakNodes ?? 0);
}

/**
 * Lowers the count for a node that an operator has just drained, and that `ring` no longer has among its staying
 * members. If another node has replaced that one, the cluster is as large as before.
 */
export function withoutOneNode(ring: Ring): Ring {
  if (ring.peakNodes === undefined) return ring;
  return withNodesAtMost(ring, Math.max(1, ring.peakNodes - 1, stayingMembersOf(ring).length));
}

/** Lowers the count to the number of nodes that a removal has left. */
export function withNodesAtMost(ring: Ring, count: number): Ring {
  return (ring.peakNodes ?? 0) > count ? { ...ring, peakNodes: count } : ring;
}
