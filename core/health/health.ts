/** The verdict on a cluster: its problems, and what an operator can do about each. The checks are beside this file. */

import { ClusterView } from "./cluster_view.ts";
import { archiveProblems } from "./archive.ts";
import { asideFor } from "./aside.ts";
import { commandsIn } from "./commands.ts";
import { fullDisks } from "./disks.ts";
import type { Finding } from "./finding.ts";
import { displacedNodes } from "./foreign.ts";
import { failedIndexes } from "./indexes.ts";
import { brokenLinks, cutOffNodes } from "./links.ts";
import { unfinishedLoad } from "./loading.ts";
import { fullMemory, lowMemory, reachedMaxmemory } from "./memory.ts";
import { notesOn } from "./notes.ts";
import { Pods } from "./pods.ts";
import { divergedReplicas, missingReplicas, overloadedOwners, quarantinedReplicas } from "./replicas.ts";
import { unfinishedMove } from "./seal.ts";
import { noActiveMaster, oldRing, silentNodes, weakFailover, whyNoRing } from "./servers.ts";
import { unavailableKeys } from "./slots.ts";
import { singlePointsOfFailure } from "./survival.ts";
import { machineProblems } from "./voters.ts";
import type { ServerStatus } from "../client/api.ts";
import type { Ring } from "../ring/ring.ts";
import { type TroubleFinding, troubleFindings } from "./troubles.ts";
import { TROUBLE_TYPES } from "../platform/trouble_types.ts";
import { outdatedCertificates, unlessOutdated } from "./certificates.ts";

/**
 * The verdicts on a cluster. A _healthy_ one survives the failures that it is built for. In a _degraded_ one all keys
 * can be read and written, but a further failure could change that. In an _unavailable_ one some keys cannot be read or
 * written.
 */
export const VERDICTS = ["healthy", "degraded", "unavailable"] as const;

export interface Health {
  readonly state: typeof VERDICTS[number];
  /**
   * What is wrong. Causes come before their effects, and otherwise the problems that make keys unavailable come first.
   */
  readonly problems: readonly Problem[];
  /** Sentences about what is no problem, such as a drain in progress. */
  readonly notes: readonly string[];
}

interface Problem extends Finding {
  /** What the problem is about: one of {@link PROBLEM_KINDS}. */
  readonly kind: string;
  /** The commands that `todo` names. */
  readonly commands: readonly string[];
}

/**
 * The health checks, in the order in which their problems are listed. Certificates, voters and an old ring come first, because all
 * else may be their effect.
 */
const CHECKS: readonly (readonly [kind: string, check: (view: ClusterView) => Finding[]])[] = [
  ["certificates", ({ servers }) => outdatedCertificates(servers)],
  ["voters", ({ servers }) => machineProblems(servers)],
  ["coordinator", oldRing],
  ["coordinator", displacedNodes],
  ["keys", unfinishedLoad],
  ["seal", unfinishedMove],
  ["keys", unavailableKeys],
  ["disks", fullDisks],
  ["memory", fullMemory],
  ["memory", reachedMaxmemory],
  ["coordinator", noActiveMaster],
  ["disks", asideFor("full-disk")],
  ["disks", asideFor("slow-disk")],
  ["memory", lowMemory],
  ["quarantine", quarantinedReplicas],
  ["links", brokenLinks],
  ["links", cutOffNodes],
  ["links", asideFor("slow-link")],
  ["servers", silentNodes],
  ["servers", asideFor("slow-cpu")],
  ["coordinator", weakFailover],
  ["replicas", missingReplicas],
  ["replicas", divergedReplicas],
  ["balance", overloadedOwners],
  ["archive", archiveProblems],
  ["indexes", failedIndexes],
];

/** What a problem can be about. The metrics count the problems by these. */
export const PROBLEM_KINDS: readonly string[] = [
  ...new Set([...CHECKS.map(([kind]) => kind), ...Object.values(TROUBLE_TYPES).map(({ kind }) => kind)]),
];

/** Judges the cluster by its ring and its servers' statuses. `ring` is undefined if no server returned it. */
export function healthOf(ring: Ring | undefined, servers: readonly ServerStatus[]): Health {
  if (ring === undefined) {
    const [outdated] = outdatedCertificates(servers);
    const { what, todo } = outdated ?? machineProblems(servers)[0] ?? whyNoRing(servers);
    const kind = outdated === undefined ? "servers" : "certificates";
    const problem = problemOf(kind, { state: "unavailable", what, todo, slots: [] }, Pods.of(servers));
    return { state: "unavailable", problems: withTroubles([problem], servers), notes: [] };
  }
  const view = new ClusterView(ring, servers);
  const checked = CHECKS.flatMap(([kind, check]) =>
    check(view).map((finding) =>
      problemOf(kind, kind === "certificates" ? finding : unlessOutdated(finding, servers), view.pods)
    )
  );
  const found = withTroubles(checked, servers);
  const problems = found.length > 0
    ? found
    : singlePointsOfFailure(view).map((each) => problemOf("replicas", each, view.pods));
  const isAvailable = problems.every(({ state }) => state !== "unavailable");
  const state = !isAvailable ? "unavailable" : problems.length > 0 ? "degraded" : "healthy";
  return { state, problems, notes: notesOn(view, isAvailable) };
}

/**
 * Adds the servers' own troubles to the problems that the checks have found. They come first, since they are causes. One
 * whose cause a check has quoted is left out.
 */
function withTroubles(checked: readonly Problem[], servers: readonly ServerStatus[]): Problem[] {
  const problemsOf = (troubles: readonly TroubleFinding[]) =>
    troubles.map(({ kind, state, what, todo, slots }) =>
      problemOf(kind, { state, what, todo, slots }, Pods.of(servers))
    );
  const troubles = troubleFindings(servers);
  const isQuoted = ({ cause }: TroubleFinding) => checked.some(({ what }) => what.includes(cause));
  const problems = [...problemsOf(troubles.filter((each) => !each.isSymptom && !isQuoted(each))), ...checked];
  return problems.length > 0 ? problems : problemsOf(troubles);
}

function problemOf(kind: string, finding: Finding, pods: Pods | undefined): Problem {
  const todo = pods?.complete(kind, finding.todo) ?? finding.todo;
  return { ...finding, todo, kind, commands: commandsIn(todo) };
}
