/** The nodes that have stepped aside because they are slow, or their disks are full. */

import { degraded, type Finding } from "./finding.ts";
import type { ClusterView } from "./cluster_view.ts";
import { duration } from "../platform/quantities.ts";
import { membersOf, type NodeRef, sameRef, type Straggling } from "../ring/ring.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

type Cause = Straggling | "full-disk";

interface Wording {
  readonly symptom: (reply: Partial<StatusReply>) => string;
  readonly remedy: string;
  /** When the node returns. */
  readonly returns: string;
}

const WORDINGS: Readonly<Record<Cause, Wording>> = {
  "full-disk": {
    symptom: ({ refusesWrites }) => `a full disk${refusesWrites ? `: ${refusesWrites}` : ""}`,
    remedy: "free space on that disk or enlarge it, to a quarter more than reserveBytes",
    returns: "10 to 80 s after its disk has recovered",
  },
  "slow-disk": {
    symptom: ({ syncMs = 0 }) => `a slow disk: an fsync now takes ${duration(syncMs)}`,
    remedy: "find out what else uses that disk, or replace it",
    returns: "10 to 80 s after its disk has recovered",
  },
  "slow-cpu": {
    symptom: () => "a slow CPU: it got far less CPU time than the other replicas",
    remedy: "raise its CPU limit, or find out what else runs on that machine, and whether it swaps",
    returns: "10 to 90 s after it has got enough CPU time",
  },
  "slow-link": {
    symptom: () => "a slow network: its messages took far longer than those between the other replicas",
    remedy: "check the latency, bandwidth and packet loss between that machine and the others. " +
      "If it is meant to be so far away, set stragglers to stay",
    returns: "10 to 80 s after its network has recovered",
  },
};

/** Returns the check that reports the nodes which have stepped aside for this cause. */
export function asideFor(cause: Cause): (view: ClusterView) => Finding[] {
  const { symptom, remedy, returns } = WORDINGS[cause];
  return (view) =>
    membersOf(view.ring).filter(({ ref, unfit }) => unfit === cause && view.isAlive(ref)).map(({ ref }) =>
      degraded(
        `${view.nameOf(ref)} has stepped aside for ${symptom(view.replyOf(ref) ?? {})}. ${
          effectOf(view, ref)
        }`,
        `${remedy}. The node returns by itself, ${returns}`,
      )
    );
}

function effectOf({ ring }: ClusterView, ref: NodeRef): string {
  const isNeeded = ring.slots.some(({ isr }) => isr.some((member) => sameRef(member, ref)));
  return isNeeded
    ? "Writes still wait for it where too few other replicas are in sync"
    : "Writes go on without it, with one replica fewer";
}
