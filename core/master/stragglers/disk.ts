/** The check for a slow disk. */

import {
  isCatchingUp,
  isLoopBlameless,
  LASTING_MS,
  RECOVERED_TIMES,
  SLOW_TIMES,
  type StragglerCheck,
  trails,
  worseOf,
} from "./comparison.ts";
import { type Evidence, type Finding, peersBySlot } from "../fitness.ts";
import type { Inspection } from "../view.ts";
import { SLOW_SYNC_MS } from "../../platform/timing.ts";

/** A disk may count as slow if most of its fsyncs take this long. */
const SLOW_MEDIAN_MS = 20;
/** A disk has recovered if most of its fsyncs take less than this, however fast the others are. */
const RECOVERED_MEDIAN_MS = 16;

/** Finds a disk of which some fsyncs take very long, or most take rather long. */
export const SLOW_DISK: StragglerCheck = {
  cause: "slow-disk",
  afterMs: LASTING_MS,
  suspects: (own, evidence) => (own.disk?.syncMs ?? 0) >= SLOW_SYNC_MS || hasSlowMedian(own, evidence),
  find: (own, evidence) => worseOf(findByMean(own, evidence), findByMedian(own, evidence)),
};

function findByMean(own: Inspection, evidence: Evidence): Finding {
  if (own.disk === undefined) return "unclear";
  const { syncMs } = own.disk;
  if (syncMs < SLOW_SYNC_MS / 2) return "fit";
  const isFaster = (other: Inspection | undefined) =>
    other?.disk !== undefined && !other.disk.isFull && other.disk.syncMs * SLOW_TIMES <= syncMs;
  if (syncMs >= SLOW_SYNC_MS && trails(own, evidence, isFaster)) return "unfit";
  const mayBeFaster = (other: Inspection | undefined) =>
    (other?.disk?.syncMs ?? 0) * RECOVERED_TIMES <= syncMs;
  return trails(own, evidence, mayBeFaster) ? "unclear" : "fit";
}

function findByMedian(own: Inspection, evidence: Evidence): Finding {
  const medianMs = medianOf(own);
  if (medianMs < RECOVERED_MEDIAN_MS) return "fit";
  if (hasSlowMedian(own, evidence) && isLoopBlameless(own, medianMs) && !isCatchingUp(own, evidence)) {
    return "unfit";
  }
  return trails(own, evidence, (other) => medianOf(other) * RECOVERED_TIMES <= medianMs) ? "unclear" : "fit";
}

/**
 * Whether the node's typical fsync is so slow that a slot can do without it. Each of its other slots must have a faster
 * replica too, because heavy writes to one of them can slow a sound disk this much.
 */
function hasSlowMedian(own: Inspection, evidence: Evidence): boolean {
  const medianMs = medianOf(own);
  if (medianMs < SLOW_MEDIAN_MS) return false;
  const isFaster = (other: Inspection | undefined) =>
    other?.disk?.isFull === false && medianOf(other) * SLOW_TIMES <= medianMs;
  return trails(own, evidence, isFaster) &&
    peersBySlot(own.ref, evidence).every((peers) => peers.some(isFaster));
}

/** The duration of the node's typical fsync. If it has made none lately, its last ones stand in. */
function medianOf(report: Inspection | undefined): number {
  return report?.disk?.medianSyncMs ?? report?.disk?.syncMs ?? 0;
}
