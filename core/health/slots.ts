/** Why keys cannot be read or written. */

import { whySlotWaits } from "./awaited.ts";
import type { Cause, Finding } from "./finding.ts";
import { brokenLinks, cutOffNodes } from "./links.ts";
import { remediesFor } from "./remedies.ts";
import { oldRing, whyNoMaster } from "./servers.ts";
import { type ClusterView, slotsName } from "./cluster_view.ts";
import type { ServerStatus } from "../client/api.ts";
import { isLoginProblem } from "../platform/errors.ts";
import { quoted } from "../platform/escapes.ts";
import { countOf, duration } from "../platform/quantities.ts";
import { isDrained } from "../ring/departures.ts";
import { placementOf } from "../ring/placement.ts";
import { addressOf, membersOf, type NodeRef, sameRef, slotRuns } from "../ring/ring.ts";

/** The slots that are unserved, read-only or corrupt, and the keys that wait for such slots. */
export function unavailableKeys(view: ClusterView): Finding[] {
  return [
    ...bySlots(view, whyUnserved),
    ...readOnlySlots(view),
    ...bySlots(view, whyUnreadable),
    ...waitingKeys(view),
  ];
}

/** The slots that serve reads, but lack the replicas that a write needs. */
export function readOnlySlots(view: ClusterView): Finding[] {
  return bySlots(view, whyReadOnly);
}

/**
 * Groups the slots by the cause that `causeOf` finds, and returns one problem for each cause. The word SLOTS in its
 * advice is replaced by those slots.
 */
function bySlots(
  view: ClusterView,
  causeOf: (view: ClusterView, slot: number) => Cause | undefined,
): Finding[] {
  const groups = new Map<string, Cause & { readonly slots: number[] }>();
  for (const slot of view.ring.slots.keys()) {
    const cause = causeOf(view, slot);
    if (cause === undefined) continue;
    const key = `${cause.what}\n${cause.todo}`;
    const group = groups.get(key) ?? { ...cause, slots: [] };
    groups.set(key, group);
    group.slots.push(slot);
  }
  return [...groups.values()].map(({ what, todo, slots }) => ({
    state: "unavailable",
    what: `${slotsName(slots)}: ${what}`,
    todo: todo.replace("SLOTS", slotRuns(slots).replaceAll(" ", "")),
    slots,
  }));
}

function whyUnserved(view: ClusterView, slot: number): Cause | undefined {
  const { ring } = view;
  const { owner, isr } = ring.slots[slot]!;
  if (view.isServed(slot)) return undefined;
  if (owner === undefined) {
    // An empty node would found a new cluster in the place of the lost one.
    const [lost] = oldRing(view);
    if (lost !== undefined) return { what: "the stored ring has no data node", todo: lost.todo };
    return { what: "no data node has joined yet", todo: remediesFor(view).startNode };
  }
  const name = view.nameOf(owner);
  const others = isr.filter((ref) => !sameRef(ref, owner));
  if (view.isAlive(owner)) return whyOwnerDoesNotServe(view, slot, owner, others);
  const successor = [owner, ...others].find((ref) => view.answers(ref));
  if (successor === undefined) return whyNoReplica(view, slot, [owner, ...others]);
  return {
    what: successor === owner
      ? `${name} has restarted, and does not serve yet`
      : `${name} does not answer; ${view.nameOf(successor)} has an in-sync replica`,
    todo: view.hasActiveMaster
      ? "wait a few seconds: it is about to take over"
      : `it can take over only when a master is active: ${whyNoMaster(view).todo}`,
  };
}

const RECONNECT = "start the servers that are down, and check that all can reach each other";
const REPAIR_FIRST = "first repair the other problems that the status names";

/**
 * Whether a known fault, such as a broken link or a refused login, may hide a running replica. Repairing that loses
 * nothing, unlike forcing an owner.
 */
function hasHarmlessCause(view: ClusterView): boolean {
  const isHidden = ({ reply, error, address }: ServerStatus) =>
    reply?.machine?.problem?.isCertain ||
    (isLoginProblem(error) && membersOf(view.ring).some((member) => member.address === address));
  return view.servers.some(isHidden) || brokenLinks(view).length + cutOffNodes(view).length > 0;
}

function whyNoReplica(view: ClusterView, slot: number, inSync: readonly NodeRef[]): Cause {
  const { ring } = view;
  const what = `no server with an in-sync replica answers: ${
    inSync.map((ref) => view.nameOf(ref)).join(" or ")
  }`;
  const start = "start these servers again on their data directories: nothing is lost then";
  // A node that should follow the slot is the most likely to have some of its data.
  const candidates = [...placementOf(ring).copies[slot]!, ...membersOf(ring).map(({ ref }) => ref)];
  const heir = mostComplete(view, slot, candidates.filter((ref) => view.isAlive(ref)));
  if (heir === undefined || !view.hasActiveMaster) return { what, todo: start };
  if (hasHarmlessCause(view)) return { what, todo: `${REPAIR_FIRST}, and ${start}` };
  const force = `kv admin force-owner SLOTS ${addressOf(ring, heir)} --accept-data-loss --owner-is-dead`;
  return {
    what,
    todo:
      `${start}. Only if they have stopped, and none of them can ever come back: ${force} goes on without them. ` +
      "That loses for good every acknowledged write that only they had",
  };
}

/**
 * The first of the nodes whose log of the slot goes furthest. If a write needed two replicas, the last follower to leave
 * the in-sync set still has every acknowledged write.
 */
function mostComplete(view: ClusterView, slot: number, refs: readonly NodeRef[]): NodeRef | undefined {
  const ends = refs.map((ref) => {
    const end = view.replyOf(ref)?.outOfSync?.ends.find((each) => each.slot === slot);
    return { ref, lastEpoch: end?.lastEpoch ?? 0, lastLsn: end?.lastLsn ?? 0 };
  });
  return ends.toSorted((a, b) => b.lastEpoch - a.lastEpoch || b.lastLsn - a.lastLsn)[0]?.ref;
}

function whyOwnerDoesNotServe(
  view: ClusterView,
  slot: number,
  owner: NodeRef,
  others: readonly NodeRef[],
): Cause {
  const report = view.reportOn(slot);
  const what = `not served by ${view.nameOf(owner)}: ${report?.reason || "it has not taken over yet"}`;
  if (report?.forceable !== undefined) return whyOwnerWaits(view, slot, what, report.forceable);
  const isCutOff = view.replyOf(owner)?.links?.isCutOff ?? false;
  if (isCutOff && view.hasActiveMaster) return { what, todo: RECONNECT };
  const waiting = whySlotWaits(view, slot);
  if (waiting !== undefined) return waiting;
  if (isCutOff) return { what, todo: RECONNECT };
  if (!report?.damaged) {
    return { what, todo: "wait a few seconds; if this lasts, check the log of that node" };
  }
  const names = others.map((ref) => view.nameOf(ref)).join(" or ");
  const better = names === "" ? "" : `start ${names} again on its data directory. If that cannot be done: `;
  return { what, todo: `${better}kv admin salvage SLOTS saves everything that can still be read` };
}

/** Explains why a restarted owner waits: it cannot show that its replica is complete, or knows that it is not. */
function whyOwnerWaits(view: ClusterView, slot: number, what: string, forceable: NodeRef): Cause {
  const { ring } = view;
  const { owner, isr } = ring.slots[slot]!;
  if (hasHarmlessCause(view)) return { what, todo: `${REPAIR_FIRST}, and start all servers that are down` };
  const force = (ref: NodeRef) =>
    `kv admin force-owner SLOTS ${addressOf(ring, ref) ?? ref.id} --accept-data-loss`;
  if (view.reportOn(slot)?.lacksMajority && sameRef(forceable, owner)) {
    return {
      what,
      todo: "start the servers that are down on their data directories: nothing is lost then. " +
        `To go on without them, and without any write that only they have: ${force(forceable)}`,
    };
  }
  if (sameRef(forceable, owner)) {
    const others = isr.filter((ref) => !sameRef(ref, owner)).map((ref) => view.nameOf(ref)).join(" or ");
    return {
      what,
      todo: `start ${others} again, or wait for waitForCopiesMs. To go on without them now: ${
        force(forceable)
      }`,
    };
  }
  return {
    what: `${what}. That replica is on ${view.nameOf(forceable)}`,
    todo:
      "start all servers that are down: an in-sync one may have more still. If the slots go on waiting, " +
      `${force(forceable)} gives them to that replica`,
  };
}

function whyReadOnly(view: ClusterView, slot: number): Cause | undefined {
  const { owner, isr } = view.ring.slots[slot]!;
  const least = owner === undefined ? 0 : view.replyOf(owner)?.minInSync ?? 0;
  if (!view.isServed(slot)) return undefined;
  const stalled = view.reportOn(slot)?.stalled;
  if (stalled !== undefined) {
    return {
      what: `no writes, only reads: ${view.nameOf(stalled)} does not keep up, and minInSync is ${least}`,
      todo: `check that server and its disk, or ${anotherReplica(view)}`,
    };
  }
  if (isr.length >= least) return whySlotWaits(view, slot);
  return {
    what: `no writes, only reads: ${
      countOf(isr.length, "replica is", "replicas are")
    } in sync, minInSync is ${least}`,
    todo: view.hasActiveMaster
      ? `wait until more replicas have caught up, or ${anotherReplica(view)}${fewerNodes(view, owner)}`
      : anotherReplica(view),
  };
}

/**
 * How the last node gets to take writes alone, as a further sentence. It is empty unless the number of replicas that a
 * write needs follows from the number of nodes.
 */
function fewerNodes(view: ClusterView, owner: NodeRef | undefined): string {
  const { ring } = view;
  if (owner === undefined || !view.replyOf(owner)?.isMinInSyncAuto) return "";
  const members = membersOf(ring);
  if (members.some(({ ref }) => ref.id !== owner.id && view.answers(ref))) return "";
  // A node whose address another one has taken cannot be named by it, and has been replaced.
  const givenUp = (ring.departed ?? []).filter(({ address }) =>
    !members.some((each) => each.address === address)
  );
  const dead = [...members.map(({ ref: { id }, address }) => ({ id, address })), ...givenUp.toReversed()]
    .find(({ id }) => id !== owner.id && !isDrained(ring, id));
  const drain = dead === undefined
    ? ""
    : `remove nodes that are gone for good until two are left, as with kv admin drain ${dead.address}, or `;
  return `. To take writes on this one disk, ${drain}restart its node with minInSync 1`;
}

/** How to get a further replica into an in-sync set. */
function anotherReplica(view: ClusterView): string {
  if (view.hasActiveMaster || view.isMachines) return remediesFor(view).addReplica;
  return `get an active master, without which no replica can join: ${whyNoMaster(view).todo}`;
}

function whyUnreadable(view: ClusterView, slot: number): Cause | undefined {
  const { lostValues = 0, damaged } = view.reportOn(slot) ?? {};
  if (lostValues === 0 || damaged) return undefined;
  return {
    what: `${countOf(lostValues, "value is", "values are")} corrupt, and no other replica has sent a copy`,
    todo:
      "start a server that has a replica. If there is none, overwrite or delete the strings that the owner's " +
      "log names, or let kv admin salvage SLOTS delete all corrupt values. Until then the slot gets no new replica",
  };
}

/** The most keys that one problem names. */
const KEYS_NAMED_MAX = 10;

/** Reports the keys of available slots that a transaction at an unavailable slot holds. */
function waitingKeys({ servers }: ClusterView): Finding[] {
  // The slots of a node that is cut off have other owners by now, or are reported as unserved.
  const all = servers.flatMap(({ reply }) => reply?.links?.isCutOff ? [] : reply?.waiting ?? []);
  if (all.length === 0) return [];
  const count = all.reduce((sum, { count }) => sum + count, 0);
  const ascending = (slots: number[]) => [...new Set(slots)].sort((a, b) => a - b);
  const holders = slotsName(ascending(all.flatMap(({ holders }) => holders)));
  const names = all.flatMap(({ named }) => named).sort((a, b) => b.waitedMs - a.waitedMs).slice(
    0,
    KEYS_NAMED_MAX,
  )
    .map(({ key, isPrefix, database, waitedMs }) =>
      `${isPrefix ? "prefix " : ""}${quoted(key)}${database > 0 ? ` in database ${database}` : ""} ` +
      `(${duration(waitedMs)})`
    );
  if (names.length > 0 && names.length < count) names.push(`and ${count - names.length} more`);
  const what = `${countOf(count, "key waits", "keys wait")} for transactions at ${holders}`;
  return [{
    state: "unavailable",
    what: names.length === 0 ? what : `${what}: ${names.join(", ")}`,
    todo:
      `make ${holders} available and writable, or repair the network between the nodes. The keys then return`,
    slots: ascending(all.flatMap(({ slots }) => slots)),
  }];
}
