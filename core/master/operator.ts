/**
 * The operations that only an operator may request: forcing an owner, replacing the coordinator's ring, raising
 * versions.
 */

import type { Met } from "./node_watch.ts";
import { answerOf, type Inspections, isLost, newestById, type RingChange, type View } from "./view.ts";
import { known } from "../platform/assert.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import type { Transport, World } from "../platform/ports.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import { departureOf, withDepartures } from "../ring/departures.ts";
import { RING_REQUEST, ringFromMessage } from "../ring/document.ts";
import {
  addressOf,
  FORCED_MAX,
  type ForcedOwner,
  isBlank,
  lineageAfter,
  membersOf,
  type NodeRef,
  RAISED_VERSION_MAX,
  type Ring,
  sameRef,
  SKIPPED_LSNS,
  type SlotEntry,
} from "../ring/ring.ts";
import { admin, routing } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { ForceOwnerRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Succession } from "../../proto/gen/kv/v1/cluster.ts";

const NEW_OWNER = "the new owner";

/** How the master reaches the nodes. */
interface Nodes extends Pick<World, "clock" | "transport"> {
  readonly ask: (refs: readonly NodeRef[]) => Promise<Inspections>;
}

/**
 * Forces an owner on slots that have no live, complete replica. Acknowledged writes that the new owner lacks are
 * lost, so this is refused wherever the cluster can still recover by itself. Resolves once the previous owners have
 * confirmed that they stopped serving, or the operator has vouched for that. Rejects with `refused` and the reason.
 */
export async function force(view: View, request: ForceOwnerRequest, nodes: Nodes): Promise<RingChange> {
  const { transport, clock } = nodes;
  const refusal = forceRefusal(view, await nodes.ask(toAskForForce(view, request)), request);
  if (refusal !== undefined) throw new KvError("refused", refusal);
  if (!request.acceptEmpty) await checkNotEmpty(view, request, transport);
  // Stopping cannot be undone. So first send all owners an empty request, to see whether they all reply.
  if (!request.ownerIsDead) await stopOwners(view, request, [], transport);
  await stopOwners(view, request, request.slots, transport);
  return forced(view, request, clock.wallMs());
}

/**
 * The processes to inspect before an owner is forced on slots: the new owner, and all whose replicas would be
 * discarded.
 */
export function toAskForForce({ ring }: View, { node, slots }: ForceOwnerRequest): NodeRef[] {
  const asked = new Map<string, NodeRef>();
  for (const { slot } of slots) for (const ref of ring.slots[slot]?.isr ?? []) asked.set(ref.id, ref);
  if (node !== undefined) asked.set(node.id, node);
  return [...asked.values()];
}

/**
 * Returns why an operator's request to force an owner on slots is refused, or undefined if it may proceed once the
 * current owners have stopped.
 */
export function forceRefusal(
  view: View,
  answers: Inspections,
  request: ForceOwnerRequest,
): string | undefined {
  const { ring } = view;
  const { node, slots } = request;
  if (node === undefined || slots.length === 0) return "the request names no node, or no slot";
  if (addressOf(ring, node) === undefined) {
    return `node ${node.id}, incarnation ${node.incarnation}, is not in the ring`;
  }
  const successor = answerOf(answers, node);
  if (successor === undefined) return `${nameIn(view, node)} does not answer the master`;
  if (successor.stuck) return `${nameIn(view, node)} cannot write: its storage has failed, or hangs`;
  for (const { slot, epoch, isrSeq } of slots) {
    const entry = ring.slots[slot];
    const refusal = entry === undefined
      ? `there is no slot ${slot}: the last one is ${ring.slots.length - 1}`
      : entry.owner === undefined
      ? `slot ${slot} never had an owner: there is nothing to recover`
      : entry.epoch !== epoch || entry.isrSeq !== isrSeq
      ? `slot ${slot} has changed meanwhile (epoch ${epoch}, now ${entry.epoch}): check it and try again`
      : liveReplica(view, answers, slot, entry, node);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** Describes a member with a complete replica of the slot that is, or may be, alive. Undefined if there is none. */
function liveReplica(
  view: View,
  answers: Inspections,
  slot: number,
  { owner, isr }: SlotEntry,
  successor: NodeRef,
): string | undefined {
  const newest = newestById(view.registered);
  const { outrun = [], waiting = [] }: Partial<Succession> = answerOf(answers, owner)?.succession ?? {};
  // A replica outside the in-sync set has shown that those in it are not complete.
  if (outrun.includes(slot)) return undefined;
  for (const ref of isr) {
    const name = nameIn(view, ref);
    const answer = answerOf(answers, ref) ?? answerOf(view.known, ref);
    if ((newest.get(ref.id)?.ref.incarnation ?? 0) > ref.incarnation) {
      return `slot ${slot}: ${name} has restarted and is about to rejoin: wait for that`;
    }
    if (isLost(view, answers, ref) || answer?.unusable.has(slot)) continue;
    // Lost values justify a salvage, which keeps all else, but not another owner.
    if (sameRef(successor, owner) && answer?.withLostValues?.includes(slot)) continue;
    // The owner has restarted, and cannot know by itself whether its replica is complete.
    if (sameRef(ref, owner) && sameRef(successor, owner) && waiting.includes(slot)) continue;
    if (answer === undefined) return `slot ${slot}: ${name} is not known to be lost yet: wait a few seconds`;
    return sameRef(ref, owner)
      ? `slot ${slot} has its owner, ${name}, which is alive and has an intact replica`
      : `slot ${slot}: ${name} is alive and has a complete replica: it will become the owner automatically`;
  }
  return undefined;
}

function nameIn({ ring }: View, ref: NodeRef): string {
  return `node ${addressOf(ring, ref) ?? "(not listed now)"} (id ${ref.id}, incarnation ${ref.incarnation})`;
}

/** Rejects if the new owner has no data at all for one of the slots. */
async function checkNotEmpty(view: View, request: ForceOwnerRequest, transport: Transport): Promise<void> {
  const node = known(request.node, NEW_OWNER);
  const slots = request.slots.map(({ slot }) => slot);
  const address = known(addressOf(view.ring, node), "the new owner's address");
  const { copies } = await transport.call(address, admin.copies, { node, slots }, RPC_TIMEOUT_MS);
  const empty = copies.filter(({ lastLsn, keys, unusable }) =>
    lastLsn === 0 && keys === 0 && unusable === ""
  );
  if (empty.length === 0) return;
  throw new KvError(
    "refused",
    `node ${address} has no data for slot ${empty.map(({ slot }) => slot).join(", ")}: ` +
      "all keys there would be lost. Add --accept-empty to start with empty slots",
  );
}

/** Makes the current owners stop serving `slots`. Rejects at the first one that does not confirm. */
async function stopOwners(
  { ring }: View,
  request: ForceOwnerRequest,
  slots: ForceOwnerRequest["slots"],
  transport: Transport,
): Promise<void> {
  const owners = new Map(
    request.slots.map(({ slot }) => ownerBefore(ring.slots, slot)).map((ref) => [ref.id, ref]),
  );
  owners.delete(known(request.node, NEW_OWNER).id);
  for (const owner of owners.values()) {
    const own = slots.filter(({ slot }) => ownerBefore(ring.slots, slot).id === owner.id);
    const address = addressOf(ring, owner);
    const trouble = address === undefined
      ? "it is not in the ring, so its address is unknown"
      : await stopOwner(address, owner, own, transport);
    if (trouble === undefined || request.ownerIsDead) continue;
    throw new KvError(
      "refused",
      `the owner, node ${address ?? "(not listed now)"} (id ${owner.id}), has not ` +
        `confirmed that it has stopped: ${trouble}. If it is still running, two nodes will serve the same keys. ` +
        "Add --owner-is-dead if you are sure that it has stopped",
    );
  }
}

function ownerBefore(slots: Ring["slots"], slot: number): NodeRef {
  return known(slots[slot]?.owner, "the owner before");
}

/** Tells one owner to give up these slots. Resolves with the error's text if it has not confirmed that it stopped. */
async function stopOwner(
  address: string,
  node: NodeRef,
  own: ForceOwnerRequest["slots"],
  transport: Transport,
): Promise<string | undefined> {
  const request = { node, slots: own.map(({ slot }) => slot), epochs: own.map(({ epoch }) => epoch + 1) };
  try {
    await transport.call(address, cluster.giveUp, request, RPC_TIMEOUT_MS);
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}

/** Gives the slots to their new owner, in a new epoch and lineage, with no other node in sync. */
export function forced(
  { ring }: View,
  { node, slots: given, by }: ForceOwnerRequest,
  atMs: number,
): RingChange {
  const to = known(node, NEW_OWNER);
  const slots = [...ring.slots];
  const events = new Map<string, ForcedOwner & { slots: number[] }>();
  for (const { slot } of given.toSorted((a, b) => a.slot - b.slot)) {
    const entry = slots[slot]!;
    const epoch = lineageAfter(entry.epoch, ring.versionsAbove);
    slots[slot] = { owner: to, epoch, isr: [to], isrSeq: entry.isrSeq + 1, lineage: epoch };
    const from = ownerBefore(ring.slots, slot);
    const event = events.get(from.id) ?? { slots: [], from, to, by, atMs, ringVersion: ring.version + 1 };
    event.slots.push(slot);
    events.set(from.id, event);
  }
  return { ...ring, slots, forced: [...ring.forced ?? [], ...events.values()].slice(-FORCED_MAX) };
}

/**
 * Chooses the ring that replaces a stale one in the coordinator: that of the node `from`, or else the newest that
 * any node has. An empty node ID keeps the coordinator's ring. If that is blank, the coordinator has lost
 * everything, and a ring of any cluster is accepted. If it is not, and `from` is of another cluster, that cluster
 * replaces the coordinator's. Rejects with `refused` if no node replies, or if several rings are the newest.
 */
export async function ringToAccept(
  before: Ring,
  met: readonly Met[],
  from: NodeRef | undefined,
  transport: Transport,
): Promise<Ring> {
  const clusterId = met.find(({ ref }) => ref.id === from?.id)?.ring.clusterId ?? before.clusterId;
  const answers = await Promise.all(met.map(async ({ ref, address }) => {
    try {
      const ring = ringFromMessage(
        await transport.call(address, routing.getRing, RING_REQUEST, RPC_TIMEOUT_MS),
      );
      const fits = ring.clusterId === clusterId || isBlank(before);
      return fits && !isBlank(ring) ? [{ ref, address, ring }] : [];
    } catch {
      return [];
    }
  }));
  const all = answers.flat();
  if (from?.id === "" && isBlank(before)) {
    throw new KvError("refused", "ZooKeeper has no ring to keep: omit the argument zookeeper");
  }
  if (from?.id === "") return inNewEpochs(before, all.map(({ ring }) => ring));
  // A node of another cluster stands for that cluster. Its own ring may be stale, which would lose writes.
  const isReplaced = clusterId !== before.clusterId && !isBlank(before);
  const isNamed = ({ ref }: Pick<Met, "ref">) => ref.id === from?.id;
  const known = all.filter((each) => from === undefined || isReplaced || isNamed(each))
    .sort((a, b) => b.ring.version - a.ring.version || Number(isNamed(b)) - Number(isNamed(a)));
  const [newest] = known;
  if (newest === undefined) {
    throw new KvError("refused", "none of these nodes answers with a ring: start them, and try again");
  }
  if (isReplaced) return inPlaceOf(before, inNewEpochs(newest.ring, all.map(({ ring }) => ring)));
  const rival = known.find(({ ring: { clusterId, version, nonce } }) =>
    clusterId !== newest.ring.clusterId || (version === newest.ring.version && nonce !== newest.ring.nonce)
  );
  if (rival === undefined) return inNewEpochs(newest.ring, all.map(({ ring }) => ring));
  const different = rival.ring.clusterId === newest.ring.clusterId
    ? `different rings ${newest.ring.version}`
    : "rings of different clusters";
  throw new KvError(
    "refused",
    `${newest.address} and ${rival.address} have ${different}: name the node whose ring to accept, ` +
      `as in kv admin accept-ring ${newest.address}`,
  );
}

/**
 * Returns `ring` with the members of `replaced`, the cluster whose ring an operator discards, recorded as drained. They
 * then stop, and no longer take writes.
 */
function inPlaceOf(replaced: Ring, ring: Ring): Ring {
  const departures = membersOf(replaced).map((member) => departureOf(member, true));
  return withDepartures(ring, departures);
}

/**
 * Moves every slot to a new epoch. If other nodes know a later history of a slot, its writes must be discarded. The
 * slot then continues as after a forced owner: in an epoch above theirs, and in a new lineage.
 */
function inNewEpochs(chosen: Ring, others: readonly Ring[]): Ring {
  const rings = others.filter(({ clusterId }) => clusterId === chosen.clusterId);
  const versionsAbove = Math.max(...[chosen, ...rings].map((ring) => ring.versionsAbove ?? 0));
  const slots = chosen.slots.map((entry, slot) => {
    const { owner } = entry;
    const known = rings.map(({ slots }) => slots[slot]!);
    const isEarlierInEpoch = (other: SlotEntry) =>
      other.epoch === entry.epoch && other.isrSeq <= entry.isrSeq && sameRef(other.owner, owner);
    const isEarlier = (other: SlotEntry) => other.epoch < entry.epoch || isEarlierInEpoch(other);
    if (owner === undefined) return entry;
    // An absent node may know later epochs. Epochs identify a log's history, so skip those that it may have used.
    if (known.every(isEarlier)) return { ...entry, epoch: entry.epoch + 1000, isrSeq: entry.isrSeq + 1 };
    const epoch = lineageAfter(Math.max(...known.map((other) => other.epoch)), versionsAbove);
    const isrSeq = Math.max(...known.map((other) => other.isrSeq)) + 1;
    return { owner, epoch, isr: [owner], isrSeq, lineage: epoch };
  });
  const level = Math.max(...[chosen, ...rings].map((ring) => ring.level));
  return { ...chosen, slots, level, ...(versionsAbove > 0 && { versionsAbove }) };
}

/**
 * Returns the ring for a restore, in which new writes get key versions far above `above`, the backup's highest, because
 * the backup's cluster kept writing afterwards. Returns a string if that is refused.
 */
export function withHigherVersions(ring: Ring, above: number): Ring | string {
  const versionsAbove = above + SKIPPED_LSNS;
  if (versionsAbove <= (ring.versionsAbove ?? 0)) return ring;
  if (!(above <= RAISED_VERSION_MAX)) {
    return `versions cannot be raised above ${above}: the limit is ${RAISED_VERSION_MAX}`;
  }
  return { ...ring, versionsAbove };
}
