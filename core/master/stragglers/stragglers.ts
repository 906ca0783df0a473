/** Finds the _stragglers_: nodes that are much slower than the other replicas of their slots. */

import { SLOW_CPU, toProbeCpus } from "./cpu.ts";
import { SLOW_DISK } from "./disk.ts";
import { SLOW_LINK } from "./network.ts";
import type { Check, Evidence } from "../fitness.ts";
import { answerOf, type Inspections } from "../view.ts";
import type { Config } from "../../platform/config.ts";
import { IN_SYNC_MIN_WITHOUT_SICK, isStraggler, membersOf } from "../../ring/ring.ts";

/** The checks, in order of precedence. A lack of CPU time comes first, since it delays fsyncs and replies too. */
const CHECKS = [SLOW_CPU, SLOW_DISK, SLOW_LINK];

/** The measurements that the master asks of the nodes, beyond those that they always make. */
export interface Probes {
  /** Whether some node seems slow. All nodes then sample their event loops, and idle ones time an fsync. */
  readonly isComparing: boolean;
  /** The IDs of the nodes that should probe their CPUs. */
  readonly cpus: ReadonlySet<string>;
}

/** What the master asks for while no node seems slow. */
export const NO_PROBES: Probes = { isComparing: false, cpus: new Set() };

/** The rule by which stragglers step aside. */
export class Stragglers {
  /** The fitness checks. If the operator has turned the rule off, every node passes them. */
  readonly checks: readonly Check[] = CHECKS.map((check) => ({
    cause: check.cause,
    afterMs: check.afterMs,
    find: (ref, evidence) => {
      if (!this.#applies(evidence)) return "fit";
      const own = answerOf(evidence.known, ref) ?? answerOf(this.overdue(), ref);
      return own === undefined ? "unclear" : check.find(own, evidence);
    },
  }));

  /**
   * Takes the master's setting, and a source of the last replies of the nodes whose next ones are overdue. A straggler
   * is often among those.
   */
  constructor(private readonly setting: Config["stragglers"], private readonly overdue: () => Inspections) {}

  /** The measurements that the checks need now. */
  probes(evidence: Evidence): Probes {
    const checks = this.#applies(evidence) ? CHECKS : [];
    const members = membersOf(evidence.ring);
    const reports = members.flatMap(({ ref }) =>
      answerOf(evidence.known, ref) ?? answerOf(this.overdue(), ref) ?? []
    );
    const isComparing = checks.some((check) =>
      members.some(isStraggler) || reports.some((own) => check.suspects(own, evidence))
    );
    if (!isComparing) return NO_PROBES;
    const cpus = checks.includes(SLOW_CPU) ? toProbeCpus(reports, evidence) : [];
    return { isComparing, cpus: new Set(cpus.map(({ ref }) => ref.id)) };
  }

  #applies({ ring }: Evidence): boolean {
    const replicas = Math.min(ring.copies, ring.nodes.length + ring.standbys.length);
    return this.setting === "step-aside" && replicas > IN_SYNC_MIN_WITHOUT_SICK;
  }
}
