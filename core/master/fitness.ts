/** Decides which live members are unfit to own slots, and keeps that verdict from flapping. */

import { answerOf, type Inspection, type View } from "./view.ts";
import { followersOf, placementOf } from "../ring/placement.ts";
import {
  keyOf,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
  UNFIT_MAX,
  type Unfitness,
} from "../ring/ring.ts";

/** An unfit member is fit again when it has passed the check that it had failed for this long. */
const RECOVERY_MS = 10_000;
/**
 * The longest time for which an unfit member must pass its check to be fit again. That time doubles whenever the member
 * becomes unfit anew, up to this limit.
 */
const RECOVERY_MS_MAX = 80_000;
/** When a member has stayed fit for this long, the master forgets how often it was unfit before. */
const FORGET_MS = 600_000;

/**
 * The result of one fitness check, such as that for a slow disk, on one ring member. `unclear` changes nothing: a fit
 * member stays fit, and an unfit one unfit.
 */
export type Finding = "fit" | "unfit" | "unclear";

/** The input of a fitness check: the ring, and each node's latest report on its disk, memory and links. */
export type Evidence = Pick<View, "ring" | "known">;

/** Looks for one cause of unfitness. */
export interface Check {
  readonly cause: Unfitness;
  /** How long a member must fail the check before it is unfit. */
  readonly afterMs: number;
  find(ref: NodeRef, evidence: Evidence): Finding;
}

/**
 * Whether one of the slots of the member `ref` has at least `needed` other replicas on healthier nodes. `isBetter`
 * decides that from a node's latest report to the master, and gets undefined for a node that does not reply.
 */
export function isOutdone(
  ref: NodeRef,
  evidence: Evidence,
  needed: number,
  isBetter: (other: Inspection | undefined) => boolean,
): boolean {
  return peersBySlot(ref, evidence).some((peers) => peers.filter(isBetter).length >= needed);
}

/**
 * Returns, for each slot that the member owns or follows, the latest reports of the slot's other replicas. Slots with the
 * same replicas count once.
 */
export function peersBySlot(ref: NodeRef, { ring, known }: Evidence): (Inspection | undefined)[][] {
  return replicaSetsOf(ring).flatMap((replicas) => {
    const others = replicas.filter((each) => !sameRef(each, ref));
    return others.length < replicas.length ? [others.map((other) => answerOf(known, other))] : [];
  });
}

/** The checks run several times a second, and many slots have the same replicas. */
const replicaSets = new WeakMap<Ring, NodeRef[][]>();

/** The different sets of replicas that the ring's slots have. */
function replicaSetsOf(ring: Ring): NodeRef[][] {
  const cached = replicaSets.get(ring);
  if (cached !== undefined) return cached;
  const placement = placementOf(ring);
  const all = ring.slots.flatMap(({ owner }, slot) =>
    owner === undefined ? [] : [[owner, ...followersOf(ring, slot, placement)]]
  );
  const sets = [...new Map(all.map((replicas) => [replicas.map(keyOf).join(), replicas])).values()];
  replicaSets.set(ring, sets);
  return sets;
}

/** The latest result of one fitness check on one member, and since when that result has not changed. */
interface Streak {
  readonly finding: Finding;
  readonly sinceMs: number;
}

/** How long an unfit member must pass its check to be fit again, and when the ring last marked it as unfit. */
interface Probation {
  readonly recoveryMs: number;
  readonly unfitAtMs: number;
  readonly isUnfit: boolean;
}

/**
 * Decides which ring members are unfit, by checking their disks, CPUs, memory and links. It starts from the verdicts in the
 * ring, so a new master keeps them until it has watched the members for long enough itself.
 */
export class Fitness {
  /** The current finding of each check, by process and cause. */
  #streaks = new Map<string, Streak>();
  /** The probation of each member that was unfit lately, by node ID. */
  readonly #probations = new Map<string, Probation>();

  /** Takes the checks in order of precedence: if a member fails several, the first one names the cause. */
  constructor(private readonly checks: readonly Check[]) {}

  /** The members that the next ring should mark as unfit, by node ID. Call it about once a second, or more often. */
  judge(evidence: Evidence, nowMs: number): Map<string, Unfitness> {
    this.#observe(evidence, nowMs);
    this.#noteRelapses(evidence.ring, nowMs);
    const verdicts = new Map<string, Unfitness>();
    for (const { ref, unfit } of membersOf(evidence.ring)) {
      const failed = this.checks.find(({ cause, afterMs }) =>
        this.#heldMs(ref, cause, "unfit", nowMs) >= afterMs
      );
      const recoveryMs = this.#probations.get(ref.id)?.recoveryMs ?? RECOVERY_MS;
      const isStillUnfit = unfit !== undefined && this.#heldMs(ref, unfit, "fit", nowMs) < recoveryMs;
      const cause = failed?.cause ?? (isStillUnfit ? unfit : undefined);
      if (cause !== undefined && verdicts.size < UNFIT_MAX) verdicts.set(ref.id, cause);
    }
    return verdicts;
  }

  #observe(evidence: Evidence, nowMs: number): void {
    const before = this.#streaks;
    this.#streaks = new Map();
    for (const { ref } of membersOf(evidence.ring)) {
      for (const check of this.checks) {
        const key = streakKey(ref, check.cause);
        const finding = check.find(ref, evidence);
        const streak = before.get(key);
        this.#streaks.set(key, streak?.finding === finding ? streak : { finding, sinceMs: nowMs });
      }
    }
  }

  #noteRelapses(ring: Ring, nowMs: number): void {
    for (const [id, { unfitAtMs }] of this.#probations) {
      if (nowMs - unfitAtMs > FORGET_MS) this.#probations.delete(id);
    }
    for (const { ref, unfit } of membersOf(ring)) {
      const before = this.#probations.get(ref.id);
      if (unfit === undefined) {
        if (before !== undefined) this.#probations.set(ref.id, { ...before, isUnfit: false });
        continue;
      }
      const isRelapse = before !== undefined && !before.isUnfit;
      const recoveryMs = Math.min((before?.recoveryMs ?? RECOVERY_MS) * (isRelapse ? 2 : 1), RECOVERY_MS_MAX);
      this.#probations.set(ref.id, { recoveryMs, unfitAtMs: nowMs, isUnfit: true });
    }
  }

  /**
   * Returns for how many milliseconds the member's check for `cause` has had the result `finding`, or -1 if its latest
   * result is another.
   */
  #heldMs(ref: NodeRef, cause: Unfitness, finding: Finding, nowMs: number): number {
    const streak = this.#streaks.get(streakKey(ref, cause));
    return streak?.finding === finding ? nowMs - streak.sinceMs : -1;
  }
}

function streakKey(ref: NodeRef, cause: Unfitness): string {
  return `${keyOf(ref)} ${cause}`;
}
