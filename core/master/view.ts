/** The facts that the master decides on. Each decision is a pure function from a view and answers to a changed ring. */

import type { Registered } from "../cluster/registry.ts";
import type { RingMark } from "../ring/document.ts";
import { placementOf } from "../ring/placement.ts";
import { addressOf, keyOf, membersOf, type NodeRef, type Ring, sameRef } from "../ring/ring.ts";

/** The cluster as the master knows it before it asks anybody. */
export interface View {
  readonly ring: Ring;
  /** Copies of each slot, from the configuration. */
  readonly copies: number;
  /** The registrations of data nodes and of standbys. */
  readonly registered: readonly Registered[];
  /** By id: the processes of the ring that are lost. */
  readonly lost: ReadonlyMap<string, Loss>;
  /** By process, see `keyOf`: nobody listens at its address, or another process does. */
  readonly ended: ReadonlySet<string>;
  /** By id: how long each dead process of the ring has not answered. */
  readonly silentMs: ReadonlyMap<string, number>;
  /** A process that is silent for so long is given up. From the configuration. */
  readonly healAfterMs: number;
  /** The last answers, from a moment ago. */
  readonly known: Inspections;
}

/** A process is lost if it does not answer, or if it answers that it cannot write. */
export type Loss = "dead" | "stuck";

/** Answers to `Inspect`, by process: see `keyOf`. */
export type Inspections = ReadonlyMap<string, Inspection>;

export interface Inspection {
  readonly ref: NodeRef;
  /** It cannot write, so another process must replace it. */
  readonly stuck: boolean;
  /** Slots of which its copy is damaged. */
  readonly unusable: ReadonlySet<number>;
  /** Slots of which its copy may lack acknowledged writes: it was started again, and no owner has confirmed it since. */
  readonly unconfirmed: ReadonlySet<number>;
  /** The newest ring that it knows. */
  readonly ring?: RingMark;
}

/** Counts the slots by their state. One may be in several. */
export function slotStates({ ring, lost }: View): Readonly<Record<string, number>> {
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

/** For decisions on what is known already. */
export const NO_ANSWERS: Inspections = new Map();

/** The parts of a ring that a decision changes. The writer adds version, writer and nonce. */
export type RingChange = Pick<
  Ring,
  "nodes" | "standbys" | "copies" | "assigned" | "slots" | "forced" | "level" | "versionsAbove"
>;

/** Returns the process's answer, and not that of another one of the same node. */
export function answerOf(answers: Inspections, ref: NodeRef | undefined): Inspection | undefined {
  return ref && answers.get(keyOf(ref));
}

/** Whether it has answered that it can be given the slot. */
export function canHave(answers: Inspections, ref: NodeRef, slot: number): boolean {
  const answer = answerOf(answers, ref);
  return answer !== undefined && !answer.stuck && !answer.unusable.has(slot);
}

/** Whether the process is lost, and has not answered otherwise in this decision. */
export function isLost({ ring, lost }: View, answers: Inspections, ref: NodeRef): boolean {
  const answer = answerOf(answers, ref);
  if (answer !== undefined) return answer.stuck;
  return lost.has(ref.id) || addressOf(ring, ref) === undefined;
}

/** The newest registration of each node that is not refused. That of a former process may still be there. */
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
