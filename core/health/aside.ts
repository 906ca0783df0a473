/** The nodes that have stepped aside because they are slow, or their disks are full. */

import { degraded, type Finding } from "./finding.ts";
import type { ClusterView } from "./cluster_view.ts";
import { overloadAdvice } from "./links.ts";
import { readOnlySlots } from "./slots.ts";
import { duration, size } from "../platform/quantities.ts";
import { placementOf } from "../ring/placement.ts";
import { membersOf, type NodeRef, sameRef, type Straggling } from "../ring/ring.ts";
import { troubleAt } from "./troubles.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

type Cause = Straggling | "full-disk";

interface Wording {
  readonly symptom: (reply: Partial<StatusReply>) => string;
  readonly remedy: (reply: Partial<StatusReply>) => string;
  /** When the node returns. */
  readonly returns: string;
}

/** The committed writes that a node lacks. */
interface Backlog {
  readonly bytes: number;
  /** How long the node needs for them; undefined if its speed is not known yet. */
  readonly catchUpMs: number | undefined;
}

const WORDINGS: Readonly<Record<Cause, Wording>> = {
  "full-disk": {
    symptom: ({ refusesWrites }) => `a full disk${refusesWrites ? `: ${refusesWrites}` : ""}`,
    remedy: () => "free space on that disk or enlarge it, to a quarter more than reserveBytes",
    returns: "10 to 80 s after its disk has recovered",
  },
  "slow-disk": {
    symptom: ({ syncMs = 0 }) => `a slow disk: an fsync now takes ${duration(syncMs)}`,
    remedy: () => "find out what else uses that disk, or replace it",
    returns: "10 to 80 s after its disk has recovered",
  },
  "slow-cpu": {
    symptom: () => "a slow CPU: it got far less CPU time than the other replicas",
    remedy: () => "raise its CPU limit, or find out what else runs on that machine, and whether it swaps",
    returns: "10 to 90 s after it has got enough CPU time",
  },
  "slow-link": {
    symptom: () => "a slow network: its messages took far longer than those between the other replicas",
    remedy: (reply) =>
      overloadAdvice(reply) ??
        "check the latency, bandwidth and packet loss between that machine and the others. " +
          "If it is meant to be so far away, set stragglers to stay",
    returns: "10 to 80 s after its network has recovered",
  },
};

/** Returns the check that reports the nodes which have stepped aside for this cause. */
export function asideFor(cause: Cause): (view: ClusterView) => Finding[] {
  const { symptom, remedy, returns } = WORDINGS[cause];
  // The master takes a disk that has lost files for a full one. The node's own report has the true cause.
  const isExplained = (view: ClusterView, ref: NodeRef) =>
    troubleAt(view.replyOf(ref), "files-gone") !== undefined;
  return (view) =>
    membersOf(view.ring).filter(({ ref, unfit }) =>
      unfit === cause && view.isAlive(ref) && !isExplained(view, ref)
    ).map(({ ref }) => {
      const reply = view.replyOf(ref) ?? {};
      return degraded(
        `${view.nameOf(ref)} has stepped aside for ${symptom(reply)}. ${effectOf(view, ref)}`,
        `${remedy(reply)}. The node returns by itself, ${returns}`,
      );
    });
}

function effectOf(view: ClusterView, ref: NodeRef): string {
  if (readOnlySlots(view).some(({ slots }) => slots.some((slot) => isAwaitedBy(view, slot, ref)))) {
    return `Writes wait until it has caught up${backlogText(view, ref, "That takes")}`;
  }
  const isNeeded = view.ring.slots.some(({ isr }) => isr.some((member) => sameRef(member, ref)));
  if (isNeeded) return "Writes still wait for it where too few other replicas are in sync";
  const cost = view.replyOf(ref)?.minInSync === 1 ? "writes have one replica" : "writes pause";
  const backlog = backlogText(view, ref, `If another replica fails, ${cost} while it catches up, for`);
  return `Writes go on without it, with one replica fewer${backlog}`;
}

/** Whether the node has a replica of the slot that is not in sync. */
function isAwaitedBy({ ring }: ClusterView, slot: number, ref: NodeRef): boolean {
  const isIt = (other: NodeRef) => sameRef(other, ref);
  return placementOf(ring).copies[slot]!.some(isIt) && !ring.slots[slot]!.isr.some(isIt);
}

/** Says how far behind the node is, as further sentences. `beforeTime` leads up to the time that it needs. */
function backlogText(view: ClusterView, ref: NodeRef, beforeTime: string): string {
  const backlog = backlogOf(view, ref);
  if (backlog === undefined) return "";
  const { bytes, catchUpMs } = backlog;
  if (bytes === 0) return ". It has all writes";
  const time = catchUpMs === undefined ? "" : `. ${beforeTime} about ${duration(catchUpMs)}`;
  return `. It is ${size(bytes)} behind${time}`;
}

/** What a node lacks of all owners' writes. The owners send at the same time, so the slowest one sets the time. */
function backlogOf({ servers }: ClusterView, ref: NodeRef): Backlog | undefined {
  const reports = servers.flatMap(({ reply }) => reply?.followers ?? [])
    .filter(({ node, lagBytes }) => sameRef(node, ref) && lagBytes !== undefined);
  if (reports.length === 0) return undefined;
  const bytes = reports.reduce((sum, { lagBytes = 0 }) => sum + lagBytes, 0);
  const times = reports.flatMap(({ catchUpMs }) => catchUpMs ?? []);
  return { bytes, catchUpMs: times.length === reports.length ? Math.max(...times) : undefined };
}
