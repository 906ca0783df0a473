/**
 * The inputs of the master's decisions. Each decision is a pure function from a view and the nodes' replies to a new
 * ring.
 */

import type { Registered } from "../cluster/registry.ts";
import type { RingMark } from "../ring/document.ts";
import { placementOf } from "../ring/placement.ts";
import {
  addressOf,
  keyOf,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
  type Unfitness,
} from "../ring/ring.ts";
import type { CpuReport, DiskReport, LinkDelays } from "../../proto/gen/kv/v1/cluster.ts";
import type { Succession } from "../../proto/gen/kv/v1/cluster.ts";

/** The cluster as the master knows it before it inspects any node. */
export interface View {
  readonly ring: Ring;
  /** The configured replication factor. */
  readonly copies: number;
  /** The registrations of data nodes and standbys. */
  readonly registered: readonly Registered[];
  /** The ring members that are lost, by node ID. */
  readonly lost: ReadonlyMap<string, Loss>;
  /** The processes (see `keyOf`) at whose address nothing listens, or another process does. */
  readonly ended: ReadonlySet<string>;
  /** How long each dead ring member has not replied, by node ID. */
  readonly silentMs: ReadonlyMap<string, number>;
  /** A member that is silent for this long is given up, and its replicas are rebuilt elsewhere. */
  readonly healAfterMs: number;
  /** The most recent reply of each process. */
  readonly known: Inspections;
  /**
   * The live members that the master now finds unfit to own slots, with the cause, by node ID. The ring may still have
   * earlier verdicts.
   */
  readonly unfit: ReadonlyMap<string, Unfitness>;
  readonly policy?: MachinePolicy | undefined;
}

/** What a master does differently if the nodes are the machines of `kv server --peers`. */
export interface MachinePolicy {
  /** Whether the machines run ZooKeeper themselves, and so are its voters. */
  readonly hasVoters: boolean;
}

/** A process is lost if it does not reply ("dead"), or replies that it cannot write ("stuck"). */
export type Loss = "dead" | "stuck";

/** Replies to `Inspect`, by process: see `keyOf`. */
export type Inspections = ReadonlyMap<string, Inspection>;

export interface Inspection {
  readonly ref: NodeRef;
  /** Whether the process cannot write, and so must be replaced. */
  readonly stuck: boolean;
  /** The slots whose replica is corrupt. */
  readonly unusable: ReadonlySet<number>;
  /** The slots in which the node could not answer all searches at once. */
  readonly unbuilt?: readonly number[] | undefined;
  /** The slots that the node can serve, except for corrupt values that no other replica has sent. */
  readonly withLostValues?: readonly number[];
  /** What the node reports for failovers, such as the slots whose elections wait. */
  readonly succession?: Succession | undefined;
  /**
   * The slots whose replica may lack acknowledged writes: the node has restarted, and no owner has confirmed it
   * since.
   */
  readonly unconfirmed: ReadonlySet<number>;
  /** The nodes that this node cannot reach, although a third node can. */
  readonly unreached?: readonly NodeRef[];
  /** The free space and fsync latency of the node's disk. */
  readonly disk?: DiskReport | undefined;
  /** The lag of its event loop, and the CPU time that it can get. */
  readonly cpu?: CpuReport | undefined;
  /** How long other nodes take to answer it. */
  readonly delays?: LinkDelays | undefined;
  /** The share of its memory budget that is in use. */
  readonly memoryShare?: number | undefined;
  /** The total time for which the process has been held up since its start. */
  readonly pausedMs?: number | undefined;
  /** The newest ring that the process knows. */
  readonly ring?: RingMark;
}

/** Counts the slots by state, for metrics. A slot may be in several states. */
export function slotStates({ ring, lost }: Pick<View, "ring" | "lost">): Readonly<Record<string, number>> {
  const { wanted } = placementOf(ring);
  const isLiving = ({ id }: NodeRef) => !lost.has(id);
  const living = membersOf(ring).filter(({ ref, leaving }) => !leaving && isLiving(ref)).length;
  const served = ring.slots.filter(({ owner }) => owner !== undefined && isLiving(owner));
  return {
    served: served.length,
    unserved: ring.slots.length - served.length,
    "too-few-copies":
      served.filter(({ isr }) => isr.filter(isLiving).length < Math.min(ring.copies, living)).length,
    moving: ring.slots.filter(({ owner }, slot) => !sameRef(owner, wanted[slot]?.ref)).length,
  };
}

/** An empty set of replies, for decisions that use only what the master already knows. */
export const NO_ANSWERS: Inspections = new Map();

/** The parts of a ring that a decision changes. The ring writer adds the version, writer and nonce. */
export type RingChange = Pick<
  Ring,
  | "nodes"
  | "standbys"
  | "copies"
  | "assigned"
  | "slots"
  | "forced"
  | "level"
  | "versionsAbove"
  | "departed"
  | "peakNodes"
>;

/** The reply of exactly this process, not of another incarnation of its node. */
export function answerOf(answers: Inspections, ref: NodeRef | undefined): Inspection | undefined {
  return ref && answers.get(keyOf(ref));
}

/** Whether the process has replied that it can take the slot. */
export function canHave(answers: Inspections, ref: NodeRef, slot: number): boolean {
  const answer = answerOf(answers, ref);
  return answer !== undefined && !answer.stuck && !answer.unusable.has(slot);
}

/** Returns those of the processes that have the slot's search indexes built, or all if none has. */
export function builtIfAny(answers: Inspections, refs: readonly NodeRef[], slot: number): readonly NodeRef[] {
  const built = refs.filter((ref) => !answerOf(answers, ref)?.unbuilt?.includes(slot));
  return built.length > 0 ? built : refs;
}

/**
 * Whether the process is dead, unable to write, or not in the ring. If `answers` has a fresh reply from it, that
 * decides, instead of the failure detector's earlier verdict.
 */
export function isLost({ ring, lost }: View, answers: Inspections, ref: NodeRef): boolean {
  const answer = answerOf(answers, ref);
  if (answer !== undefined) return answer.stuck;
  return lost.has(ref.id) || addressOf(ring, ref) === undefined;
}

/** The newest accepted registration of each node. That of an earlier process may not have expired yet. */
export function newestById(registered: readonly Registered[]): Map<string, Registered> {
  const newest = new Map<string, Registered>();
  for (const each of registered) {
    if (each.refused !== undefined) continue;
    const other = newest.get(each.ref.id);
    if (other === undefined || other.ref.incarnation < each.ref.incarnation) newest.set(each.ref.id, each);
  }
  return newest;
}

export function isIn(refs: readonly NodeRef[], id: string): boolean {
  return refs.some((ref) => ref.id === id);
}
