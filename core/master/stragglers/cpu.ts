/**
 * The check for a node that gets too little CPU time. A late event loop does not prove that: an overloaded owner has one
 * too, and its load would follow its slots. So the nodes probe how much of a core they can get, and those shares decide.
 */

import { RECOVERED_TIMES, type StragglerCheck, trails } from "./comparison.ts";
import type { Evidence, Finding } from "../fitness.ts";
import type { Inspection } from "../view.ts";
import { unfitnessOf } from "../../ring/ring.ts";

/** A node whose event loop lags by less than this holds nobody up, however little CPU time it has. */
const SLOW_LAG_MS = 20;
/** A starved node gets at most this share of a core. */
const STARVED_CORES = 0.25;
/** A node has recovered if it gets this share of a core, however much the others get. */
const RECOVERED_CORES = 0.4;
/** The other replicas get this many times as much. It compares their worst probes with the node's best. */
const MORE_TIMES = 3;

/** Finds a starved node. It waits less than the other checks, because the probes have taken seconds already. */
export const SLOW_CPU: StragglerCheck = {
  cause: "slow-cpu",
  afterMs: 2000,
  suspects: lags,
  find,
};

/**
 * Returns those of the members that should probe their CPUs. A probe costs an idle node CPU time. So a lagging node goes
 * first, and the others follow only if they could do clearly better.
 */
export function toProbeCpus(members: readonly Inspection[], evidence: Evidence): readonly Inspection[] {
  if (members.some(({ ref }) => unfitnessOf(evidence.ring, ref) === "slow-cpu")) return members;
  const lagging = members.filter((own) => lags(own, evidence));
  return lagging.some(getsLittle) ? members : lagging;
}

function find(own: Inspection, evidence: Evidence): Finding {
  const cores = coresOf(own);
  if (cores === undefined) return "unclear";
  if (cores.least >= RECOVERED_CORES) return "fit";
  const hasMore = (other: Inspection | undefined) => (coresOf(other)?.least ?? -1) >= MORE_TIMES * cores.most;
  if (getsLittle(own) && lags(own, evidence) && trails(own, evidence, hasMore)) return "unfit";
  // The lag does not count here, since it may have ended only because the node has lost its load.
  const mayHaveMore = (other: Inspection | undefined) =>
    (coresOf(other)?.least ?? 1) >= RECOVERED_TIMES * cores.most;
  return trails(own, evidence, mayHaveMore) ? "unclear" : "fit";
}

function getsLittle(own: Inspection): boolean {
  return (coresOf(own)?.most ?? 1) <= STARVED_CORES;
}

/** Whether the node's event loop is late, and clearly more so than those of other replicas. */
function lags(own: Inspection, evidence: Evidence): boolean {
  const lagMs = own.cpu?.lagMs ?? 0;
  const isPrompter = (other: Inspection | undefined) =>
    other !== undefined && (other.cpu?.lagMs ?? 0) * RECOVERED_TIMES <= lagMs;
  return lagMs >= SLOW_LAG_MS && trails(own, evidence, isPrompter);
}

/** The range of the node's latest probes; undefined if it reports none. */
function coresOf(report: Inspection | undefined): { least: number; most: number } | undefined {
  const cores = report?.cpu?.cores ?? [];
  return cores.length === 0 ? undefined : { least: Math.min(...cores), most: Math.max(...cores) };
}
