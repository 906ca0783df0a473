/** Makes the first ring of a generation from the data that the machines have. */

import { known } from "../platform/assert.ts";
import type { Address } from "../platform/ports.ts";
import { checkRing } from "../ring/document.ts";
import { withNodesAtMost } from "../ring/node_count.ts";
import { withFormerPrimary } from "../ring/primary.ts";
import {
  asMember,
  FORCED_MAX,
  type ForcedOwner,
  lineageAfter,
  type NodeRef,
  type Ring,
  SKIPPED_LSNS,
  type SlotEntry,
} from "../ring/ring.ts";
import type { CopyState } from "../../proto/gen/kv/v1/admin.ts";

/**
 * The number of epochs that are skipped when a new ZooKeeper ensemble gets its ring from the machines' disks. A missing
 * machine, or one whose disk was copied, may have used higher epochs than any of those disks shows.
 */
const SKIPPED_EPOCHS = 1000;
const SKIPPED_RING_VERSIONS = 1_000_000;

/** A machine with data of the cluster. */
export interface Holder {
  readonly ref: NodeRef;
  readonly address: Address;
  readonly ring: Ring | undefined;
  /** Where the machine's log of each slot ends, and whether it is usable, indexed by slot. */
  readonly replicas: readonly Pick<CopyState, "lastEpoch" | "lastLsn" | "unusable">[];
  readonly highestEpoch: number;
}

export interface Founding extends Pick<Ring, "writer" | "nonce"> {
  readonly nowMs: number;
  /**
   * The name of the operator who has run `kv admin recover` to go on without some machines, or undefined if no machine
   * is missing.
   */
  readonly recoveredBy: string | undefined;
}

/**
 * Builds the ring for a new ZooKeeper ensemble from the newest ring of the machines that have data, with only them as
 * members. A saved ring can be a second old, so the logs decide who owns each slot. The owner alone is in sync at
 * first.
 */
export function firstRing(holders: readonly Holder[], founding: Founding): Ring {
  const { writer, nonce, nowMs, recoveredBy } = founding;
  const rings = holders.flatMap(({ ring }) => ring ?? []);
  const newest = known(rings.toSorted((a, b) => b.version - a.version)[0], "a ring of a holder");
  // As after a restore: clients may have seen versions, and hold fencing tokens, that no log here has.
  const versionsAbove = Math.max(newest.versionsAbove ?? 0, 1000 * Math.floor(nowMs) + SKIPPED_LSNS);
  const epochs = [
    ...holders.map(({ highestEpoch }) => highestEpoch),
    ...newest.slots.map(({ epoch }) => epoch),
  ];
  const highestEpoch = Math.max(...epochs);
  const lineage = recoveredBy === undefined
    ? undefined
    : lineageAfter(highestEpoch, versionsAbove) + SKIPPED_EPOCHS;
  const slots = newest.slots.map((entry, slot): SlotEntry => {
    if (entry.owner === undefined) return entry;
    const { ref: owner } = bestHolder(holders, slot, entry);
    const owned = { owner, isr: [owner], isrSeq: entry.isrSeq + 1 };
    if (lineage !== undefined) return { ...owned, epoch: lineage, lineage };
    return { ...entry, ...owned, epoch: highestEpoch + SKIPPED_EPOCHS };
  });
  const ring = withFormerPrimary(newest, {
    ...withNodesAtMost(newest, holders.length),
    ...membersAmong(holders, newest),
    // A drained machine that takes part may have the only replica of a slot, so it is a member again.
    departed: (newest.departed ?? []).filter(({ id }) => !holders.some(({ ref }) => ref.id === id)),
    lastMember: undefined,
    version: newest.version + SKIPPED_RING_VERSIONS,
    slots,
    versionsAbove,
    writer,
    nonce,
    previousNonce: "",
  });
  checkRing(ring);
  if (recoveredBy === undefined) return ring;
  const records = auditRecords(newest, ring, recoveredBy, nowMs);
  return { ...ring, forced: [...newest.forced ?? [], ...records].slice(-FORCED_MAX) };
}

/**
 * Returns the machine whose log of the slot goes furthest, to be its owner. If every in-sync replica is corrupt, one of
 * them stays the owner: the slot then waits for an operator instead of silently going back to a stale replica.
 */
function bestHolder(holders: readonly Holder[], slot: number, { isr, owner }: SlotEntry): Holder {
  const replicaOf = (holder: Holder) => known(holder.replicas[slot], "a holder's replica of each slot");
  const usable = holders.filter((holder) => replicaOf(holder).unusable === "");
  const inSync = holders.filter(({ ref }) => isr.some(({ id }) => id === ref.id));
  const areAllCorrupt = inSync.length > 0 && !inSync.some((holder) => usable.includes(holder));
  const candidates = areAllCorrupt ? inSync : usable.length > 0 ? usable : holders;
  const wasOwner = ({ ref }: Holder) => ref.id === owner?.id ? 1 : 0;
  return candidates.toSorted((a, b) =>
    replicaOf(b).lastEpoch - replicaOf(a).lastEpoch ||
    replicaOf(b).lastLsn - replicaOf(a).lastLsn ||
    wasOwner(b) - wasOwner(a)
  )[0]!;
}

/**
 * Returns the machines that have data as the members of a ring. Each keeps its label if `before` gives it one, and is a
 * standby otherwise.
 */
function membersAmong(holders: readonly Holder[], before: Ring): Pick<Ring, "nodes" | "standbys"> {
  const nodes = before.nodes.flatMap((node) => {
    const holder = holders.find(({ ref }) => ref.id === node.ref.id);
    return holder === undefined
      ? []
      : [{ ...node, ref: holder.ref, address: holder.address, leaving: false }];
  });
  const standbys = holders
    .filter(({ ref }) => !nodes.some((node) => node.ref.id === ref.id))
    .map(({ ref, address }) => {
      const zone = before.standbys.find((standby) => standby.ref.id === ref.id)?.zone;
      return asMember({ ref, address, zone });
    });
  return { nodes, standbys: standbys.toSorted((a, b) => a.ref.id < b.ref.id ? -1 : 1) };
}

/**
 * Returns the records of forced owners that a recovery leaves in the ring: one for each pair of a former and a new
 * owner.
 */
function auditRecords(before: Ring, after: Ring, by: string, atMs: number): ForcedOwner[] {
  const records = new Map<string, ForcedOwner & { slots: number[] }>();
  for (const [slot, { owner: to }] of after.slots.entries()) {
    const from = before.slots[slot]!.owner;
    if (from === undefined || to === undefined) continue;
    const pair = `${from.id} ${to.id}`;
    const record = records.get(pair) ?? { slots: [], from, to, by, atMs, ringVersion: after.version };
    record.slots.push(slot);
    records.set(pair, record);
  }
  return [...records.values()];
}
