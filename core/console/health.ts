/** Evaluates a cluster's health: its problems by severity, and what an operator can do about each. */

import type { ServerStatus } from "../client/api.ts";
import { brokenLinks, cutOffNodes } from "./broken_links.ts";
import { ClusterView, countOf, nameOf, slotsName } from "./cluster_view.ts";
import { sickDisks, slotsStoppedBy } from "./sick_disks.ts";
import { machineProblems, remediesFor, whyVoteIsNeeded } from "./machine_problems.ts";
import { duration } from "../platform/quantities.ts";
import { quoted } from "../platform/escapes.ts";
import { OUT_OF_MEMORY, UnreachableError } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import { placementOf } from "../ring/placement.ts";
import {
  addressOf,
  hasSickDisk,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
  slotRuns,
  unfitnessOf,
} from "../ring/ring.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";

/** Unavailable: some keys cannot be read or written. Degraded: all can, but a further failure could change that. */
export interface Health {
  readonly state: "healthy" | "degraded" | "unavailable";
  /** Problems that make keys unavailable come first. */
  readonly problems: readonly Problem[];
}

interface Problem {
  readonly state: "unavailable" | "degraded";
  readonly what: string;
  /** The next step for the operator. */
  readonly todo: string;
  /** The slots concerned, ascending; empty when it is not about slots. */
  readonly slots: readonly number[];
}

/** `ring` is undefined if no server returned it. */
export function healthOf(ring: Ring | undefined, servers: readonly ServerStatus[]): Health {
  const ofMachines = machineProblems(servers);
  const problems = ring === undefined ? [{ ...withoutRing(servers), ...ofMachines[0] }] : [
    ...ofMachines.map(({ what, todo }) => degraded(what, todo)),
    ...problemsOf(new ClusterView(ring, servers)),
  ];
  const isUnavailable = problems.some(({ state }) => state === "unavailable");
  return { state: isUnavailable ? "unavailable" : problems.length > 0 ? "degraded" : "healthy", problems };
}

/** The server has refused the password, or the two sides disagree about TLS. */
function isLoginProblem(error: ServerStatus["error"]): boolean {
  if (error instanceof UnreachableError) return /TLS|certificate/.test(error.absence ?? "");
  return error?.code === "forbidden";
}

function withoutRing(servers: readonly ServerStatus[]): Problem {
  // A server has a ring, but the client could not use it.
  if (servers.some(({ reply }) => reply?.active && reply.ringVersion > 0)) {
    const what = "the servers have a ring that this version of kv cannot read: they may be older";
    const todo = "upgrade the servers first, or use the kv command of their version";
    return { state: "unavailable", what, todo, slots: [] };
  }
  const answer = servers.some(({ reply }) => reply !== undefined);
  const refusal = servers.map(({ error }) => error).find(isLoginProblem);
  if (!answer && refusal !== undefined) {
    const what = `the servers run, but this command cannot log in: ${refusal.message}`;
    const todo = "give it the cluster's password in KV_REDIS_PASSWORD, or its certificates with --tls";
    return { state: "unavailable", what, todo, slots: [] };
  }
  return {
    state: "unavailable",
    what: answer ? "the cluster has no active master yet" : "no server answers",
    todo: answer
      ? "wait a few seconds; if this lasts, check ZooKeeper and the log of the masters"
      : "start a cluster with kv up, or name one with --addr",
    slots: [],
  };
}

function problemsOf(view: ClusterView): Problem[] {
  return [
    // Comes first: if the ring is an old one, so is everything that follows from it.
    ...oldRing(view),
    ...bySlots(view, whyUnserved),
    ...bySlots(view, whyReadOnly),
    ...bySlots(view, whyUnreadable),
    ...waitingKeys(view),
    ...refusedWrites(view),
    ...sickDisks(view).map(({ what, todo }) => degraded(what, todo)),
    ...lowMemory(view),
    ...quarantinedReplicas(view),
    ...brokenLinks(view).map((what) => degraded(what, REPAIR_LINK)),
    ...cutOffNodes(view).map((what) => degraded(what, REPAIR_NETWORK)),
    ...silentNodes(view),
    ...missingMasters(view),
    ...withoutCoordinator(view),
    ...missingReplicas(view),
    ...divergedReplicas(view),
    ...overloadedOwners(view),
  ];
}

const REPAIR_NETWORK = "repair the network or the firewall of that machine";
const REPAIR_LINK =
  "repair the network or the firewall between these two. Until then other nodes serve their slots";

function degraded(what: string, todo: string, slots: readonly number[] = []): Problem {
  return { state: "degraded", what, todo, slots };
}

/** The problem of one slot. In both texts SLOTS stands for the slots that have the same one. */
type Cause = Pick<Problem, "what" | "todo">;

/** Slots that are unavailable for the same reason are one problem. */
function bySlots(
  view: ClusterView,
  causeOf: (view: ClusterView, slot: number) => Cause | undefined,
): Problem[] {
  const groups = new Map<string, Cause & { readonly slots: number[] }>();
  for (const slot of view.ring.slots.keys()) {
    const cause = causeOf(view, slot);
    if (cause === undefined) continue;
    const group = groups.get(cause.what) ?? { ...cause, slots: [] };
    groups.set(cause.what, group);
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
    return { what: "no data node has joined yet", todo: "start one with kv data --data DIR" };
  }
  const name = nameOf(ring, owner);
  const others = isr.filter((ref) => !sameRef(ref, owner));
  if (view.isAlive(owner)) return whyOwnerDoesNotServe(view, slot, name, others);
  const successor = [owner, ...others].find((ref) => view.answers(ref));
  if (successor !== undefined) {
    const { startMaster } = remediesFor(view);
    return {
      what: successor === owner
        ? `${name} has restarted, and does not serve yet`
        : `${name} does not answer; ${nameOf(ring, successor)} has an in-sync replica`,
      todo: `wait a few seconds: the active master lets it take over. Without a master, ${startMaster}`,
    };
  }
  const names = [owner, ...others].map((ref) => nameOf(ring, ref)).join(" or ");
  return {
    what: `no server with an in-sync replica answers: ${names}`,
    todo:
      "start these servers again on their data directories: nothing is lost then. Only if none of them can ever come " +
      "back: kv admin force-owner SLOTS NODE gives the slots to another node. That loses for good every acknowledged " +
      "write that only they had",
  };
}

function whyOwnerDoesNotServe(
  view: ClusterView,
  slot: number,
  name: string,
  others: readonly NodeRef[],
): Cause {
  const report = view.reportOn(slot);
  const what = `not served by ${name}: ${report?.reason || "it has not taken over yet"}`;
  if (report?.forceable !== undefined) return whyOwnerWaits(view, slot, what, report.forceable);
  if (!report?.damaged) {
    return { what, todo: "wait a few seconds; if this lasts, check the log of that node" };
  }
  const names = others.map((ref) => nameOf(view.ring, ref)).join(" or ");
  const better = names === "" ? "" : `start ${names} again on its data directory. If that cannot be done: `;
  return { what, todo: `${better}kv admin salvage SLOTS saves everything that can still be read` };
}

/** A restarted owner cannot show that its replica is complete, or knows that it is not. */
function whyOwnerWaits({ ring }: ClusterView, slot: number, what: string, forceable: NodeRef): Cause {
  const { owner, isr } = ring.slots[slot]!;
  const force = (ref: NodeRef) =>
    `kv admin force-owner SLOTS ${addressOf(ring, ref) ?? ref.id} --accept-data-loss`;
  if (sameRef(forceable, owner)) {
    const others = isr.filter((ref) => !sameRef(ref, owner)).map((ref) => nameOf(ring, ref)).join(" or ");
    return {
      what,
      todo: `start ${others} again, or wait for waitForCopiesMs. To go on without them now: ${
        force(forceable)
      }`,
    };
  }
  return {
    what: `${what}. That replica is on ${nameOf(ring, forceable)}`,
    todo:
      "start all servers that are down: an in-sync one may have more still. If the slots go on waiting, " +
      `${force(forceable)} gives them to that replica`,
  };
}

function whyReadOnly(view: ClusterView, slot: number): Cause | undefined {
  const { owner, isr } = view.ring.slots[slot]!;
  const least = owner === undefined ? 0 : view.replyOf(owner)?.minInSync ?? 0;
  if (!view.isServed(slot)) return undefined;
  const { addReplica } = remediesFor(view);
  const stalled = view.reportOn(slot)?.stalled;
  if (stalled !== undefined) {
    return {
      what: `no writes, only reads: ${
        nameOf(view.ring, stalled)
      } does not keep up, and minInSync is ${least}`,
      todo: `check that server and its disk, or ${addReplica}`,
    };
  }
  if (isr.length >= least) return undefined;
  return {
    what: `no writes, only reads: ${
      countOf(isr.length, "replica is", "replicas are")
    } in sync, minInSync is ${least}`,
    todo: `wait until more replicas have caught up, or ${addReplica}`,
  };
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

/** Keys of available slots that a transaction at an unavailable one holds. */
function waitingKeys({ servers }: ClusterView): Problem[] {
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

const MORE_MEMORY = "give it more memory (memoryBytesMax)";

function lowMemory({ ring, servers }: ClusterView): Problem[] {
  return servers.flatMap(({ reply }) => {
    const { node, memoryBytes = 0, memoryBytesMax = Infinity } = reply ?? {};
    const share = memoryBytes / memoryBytesMax;
    if (node === undefined || share < MEMORY_SHARES.low || share >= MEMORY_SHARES.full) return [];
    const what = `${nameOf(ring, node)} has used ${Math.floor(100 * share)} % of its memory budget`;
    return [{
      state: "degraded",
      what,
      todo: `${MORE_MEMORY}, or delete keys, before it refuses writes`,
      slots: [],
    }];
  });
}

function refusedWrites(view: ClusterView): Problem[] {
  const { ring, servers } = view;
  return servers.flatMap(({ reply }) => {
    if (reply?.node === undefined || reply.refusesWrites === "") return [];
    const { node, refusesWrites } = reply;
    const stopped = slotsStoppedBy(view, node, reply);
    // `sickDisks` reports a node that has stepped aside for this reason.
    if (stopped.length === 0 && unfitnessOf(ring, node) === "full-disk") return [];
    return [{
      state: stopped.length > 0 ? "unavailable" : "degraded",
      what: `${nameOf(ring, node)} refuses writes: ${refusesWrites}`,
      todo: `${
        refusesWrites.startsWith(OUT_OF_MEMORY) ? MORE_MEMORY : "free space on that disk"
      }, or delete keys. Writes then resume`,
      slots: stopped,
    }];
  });
}

/** A node came back with writes that the others lack, when they had gone on without it. */
function quarantinedReplicas({ ring, servers }: ClusterView): Problem[] {
  return servers.flatMap(({ reply }) => {
    if (reply?.node === undefined || reply.aside.length === 0) return [];
    const what = `${nameOf(ring, reply.node)} keeps quarantined replicas of ${slotsName(reply.aside)}, ` +
      "which may have acknowledged writes that are lost elsewhere";
    const todo = "kv admin bring-back ASIDE writes them again; ASIDE is aside/ in its data directory. " +
      "Then delete ASIDE";
    return [degraded(what, todo, reply.aside)];
  });
}

function silentNodes(view: ClusterView): Problem[] {
  const { ring } = view;
  return membersOf(ring).filter(({ ref }) => !view.isAlive(ref)).map(({ ref }) => {
    const name = nameOf(ring, ref);
    if (!view.answers(ref)) {
      const todo = `start it again on its data directory, or ${remediesFor(view).replaceNode}`;
      const isStandby = ring.standbys.some((each) => sameRef(each.ref, ref));
      const note = isStandby ? ". A data node that has failed and been replaced counts as a standby" : "";
      return degraded(`${name} does not answer`, todo + note);
    }
    return degraded(`${name} has restarted, and is not in the ring yet`, "wait a few seconds");
  });
}

function oldRing({ masters }: ClusterView): Problem[] {
  const halted = masters.find(({ reply }) => (reply?.halted ?? "") !== "");
  if (halted === undefined) return [];
  return [degraded(
    `master ${halted.address} has stopped its work, because ZooKeeper seems to have old data: ${halted.reply?.halted}`,
    "start all nodes that can be started. Then kv admin accept-ring restores the newest state that the nodes know",
  )];
}

/** The server did not refuse the connection, but does not answer. */
function hangs({ error }: ServerStatus): boolean {
  return error instanceof UnreachableError && error.absence === undefined;
}

function missingMasters(view: ClusterView): Problem[] {
  const { masters } = view;
  const silent = masters.filter(({ reply }) => reply === undefined)
    .map((master) => `${master.address}${hangs(master) ? ", which hangs" : ""}`).join(", ");
  const answering = masters.filter(({ reply }) => reply !== undefined);
  if (!answering.some(({ reply }) => reply?.active)) {
    return [degraded(
      `no active master answers${
        silent === "" ? "" : ` (${silent})`
      }. Until one does, failed servers are not ` +
        "replaced, and no server can join or leave",
      `${remediesFor(view).startMaster}, or name the others with --addr`,
    )];
  }
  const hanging = masters.some(hangs);
  if (answering.length * 2 > masters.length && !hanging) return [];
  const count = `${answering.length} of ${masters.length} masters`;
  return [
    degraded(
      `only ${count} ${answering.length === 1 ? "answers" : "answer"}, not ${silent}`,
      hanging ? "kill the process that hangs, and start it again" : "start them again",
    ),
  ];
}

function withoutCoordinator(view: ClusterView): Problem[] {
  const without = view.servers.filter(({ reply }) =>
    reply !== undefined && reply.coordinator !== "connected"
  );
  if (without.length === 0) return [];
  const names = without.map(({ address }) => address).join(", ");
  return [degraded(
    `ZooKeeper does not answer to ${names}. Until it does, failed servers are not replaced`,
    remediesFor(view).checkZooKeeper,
  )];
}

function missingReplicas(view: ClusterView): Problem[] {
  const { ring } = view;
  const { copies } = placementOf(ring);
  const members = [...ring.nodes, ...ring.standbys];
  const problems = members.filter((member) => view.isAlive(member.ref) && !hasSickDisk(member)).flatMap(
    ({ ref }) => {
      const slots = [...ring.slots.keys()].filter((slot) => {
        const { owner, isr } = ring.slots[slot]!;
        const has = (refs: readonly NodeRef[]) => refs.some((each) => sameRef(each, ref));
        return owner !== undefined && has(copies[slot]!) && !has(isr);
      });
      if (slots.length === 0) return [];
      return [degraded(`${nameOf(ring, ref)} has not caught up yet with ${slotsName(slots)}`, "wait", slots)];
    },
  );
  if (members.length >= ring.copies) return problems;
  const what = `there should be ${ring.copies} replicas of each key, but there ${
    members.length === 1 ? "is only 1 node" : `are only ${members.length} nodes`
  }`;
  return [...problems, degraded(what, remediesFor(view).addReplica)];
}

function divergedReplicas({ ring, servers }: ClusterView): Problem[] {
  return servers.flatMap(({ reply }) => reply?.mismatches ?? []).map(({ slot, wrong, agoMs }) => {
    const names = wrong.map((ref) => nameOf(ring, ref)).join(", ");
    const ago = countOf(Math.round(agoMs / 60_000), "minute");
    return degraded(
      `${ago} ago, the replica of ${
        slotsName([slot])
      } on ${names} was found to differ from the others. kv replaces it`,
      "check the memory and the disk of that machine, and keep its log",
      [slot],
    );
  });
}

/** Counts the slots that each node is meant to own, because moves in progress will finish. */
function overloadedOwners({ ring }: ClusterView): Problem[] {
  // The slots of unfit nodes return by themselves.
  if (ring.nodes.some(({ unfit }) => unfit !== undefined)) return [];
  const { wanted } = placementOf(ring);
  const mean = wanted.length / ring.nodes.length;
  return ring.nodes.flatMap(({ ref }) => {
    const slots = wanted.filter((node) => sameRef(node?.ref, ref)).length;
    if (slots <= 2 * mean) return [];
    return [degraded(
      `${nameOf(ring, ref)} has ${slots} slots, more than twice the mean of ${Math.round(mean)}`,
      "kv admin rebalance gives all data nodes the same share",
    )];
  });
}

/**
 * The reasons not to stop a data node or standby now: some slots would become unavailable or read-only, or already lack a
 * replica. Empty if it may stop.
 */
export function reasonsAgainstStop(view: ClusterView, ref: NodeRef): string[] {
  const { ring } = view;
  const only: number[] = [];
  const tooFew = new Map<string, number[]>();
  // One replica of a slot may be down at a time. A server that is down now is expected back.
  const spare = Math.min(ring.copies, membersOf(ring).filter(({ leaving }) => !leaving).length) - 1;
  let owns = false;
  for (const [slot, { owner, isr }] of ring.slots.entries()) {
    if (owner === undefined || !isr.some((member) => sameRef(member, ref))) continue;
    owns ||= sameRef(owner, ref);
    const others = isr.filter((member) => !sameRef(member, ref) && view.isAlive(member)).length;
    const least = (view.replyOf(owner) ?? view.replyOf(ref))?.minInSync ?? 1;
    if (others === 0) only.push(slot);
    else if (others < Math.max(least, spare)) {
      const left = countOf(others, "replica", "replicas");
      const what = others < least
        ? `writes would stop: ${left} would be in sync, minInSync is ${least}`
        : `${left} would be left. Wait until another server has caught up`;
      tooFew.set(what, [...tooFew.get(what) ?? [], slot]);
    }
  }
  const reasons = [...tooFew].map(([what, slots]) => `${slotsName(slots)}: ${what}`);
  if (only.length > 0) reasons.unshift(`${slotsName(only)}: no other server with an in-sync replica answers`);
  if (owns && !view.masters.some(({ reply }) => reply?.active)) {
    reasons.push("no active master answers, so no other node would take over its keys");
  }
  const vote = whyVoteIsNeeded(view, addressOf(ring, ref) ?? "");
  return vote === undefined ? reasons : [...reasons, vote];
}

/** The same for a master. */
export function reasonsAgainstMasterStop(view: ClusterView, address: Address): string[] {
  const others = view.masters.filter((each) => each.address !== address && each.reply !== undefined);
  if (others.length > 0) return [];
  return [
    "no other master answers at the addresses in --addr. Without a master, failed servers are not replaced",
  ];
}
