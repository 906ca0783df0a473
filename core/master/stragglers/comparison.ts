/** What the checks for slow disks, CPUs and links have in common: each judges a node beside the other replicas. */

import { type Evidence, type Finding, isOutdone } from "../fitness.ts";
import type { Inspection } from "../view.ts";
import { slotsToCatchUp } from "../../ring/placement.ts";
import { IN_SYNC_MIN_WITHOUT_SICK, type Straggling } from "../../ring/ring.ts";

/** A straggler is this many times as slow as the other replicas. */
export const SLOW_TIMES = 4;
/** A straggler has recovered when it is less than this many times as slow as they are. */
export const RECOVERED_TIMES = 2;
/** How long a node must seem slow. That is longer than the nodes keep their samples, so no single stall counts. */
export const LASTING_MS = 4000;
/** A node's event loop may be the cause of a delay that is up to this many times its lag. */
const LAGS_PER_DELAY = 4;

/** Looks for one cause of slowness. `own` is the report of the node that it judges. */
export interface StragglerCheck {
  readonly cause: Straggling;
  /** How long a member must fail the check before it is unfit. */
  readonly afterMs: number;
  /** Whether the node may be slow, so that all nodes should measure what `find` needs. */
  suspects(own: Inspection, evidence: Evidence): boolean;
  find(own: Inspection, evidence: Evidence): Finding;
}

/** The number of replicas that must stay in sync if the node steps aside. */
export function neededWithout({ disk }: Inspection): number {
  return Math.max(IN_SYNC_MIN_WITHOUT_SICK, disk?.minInSync ?? 0);
}

/** Whether one of the node's slots has so many replicas for which `isBetter` holds that it can do without the node. */
export function trails(
  own: Inspection,
  evidence: Evidence,
  isBetter: (other: Inspection | undefined) => boolean,
): boolean {
  return isOutdone(own.ref, evidence, neededWithout(own), isBetter);
}

/**
 * Whether the node's event loop is known to be too prompt to have caused a delay. An overloaded node notices all fsyncs
 * and messages late, and its successor would do the same.
 */
export function isLoopBlameless({ cpu }: Inspection, delayMs: number): boolean {
  return cpu?.lagMs !== undefined && LAGS_PER_DELAY * cpu.lagMs <= delayMs;
}

/** Whether the node has replicas to fetch, which gives its disk and its links more work than the others have. */
export function isCatchingUp({ ref }: Inspection, { ring }: Evidence): boolean {
  return slotsToCatchUp(ring, ref).length > 0;
}

/** Combines two findings on one node. It is unfit if either says so, and fit only if both do. */
export function worseOf(first: Finding, second: Finding): Finding {
  return first === "unfit" || second === "fit" ? first : second;
}
