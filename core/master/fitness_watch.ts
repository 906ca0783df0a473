/** Runs the checks for unfit nodes at a steady pace, and has the nodes measure what those checks need. */

import { FULL_DISK } from "./disks.ts";
import { type Evidence, Fitness } from "./fitness.ts";
import { LINK_CHECK } from "./links.ts";
import { FULL_MEMORY } from "./memory.ts";
import type { NodeWatch } from "./node_watch.ts";
import { Stragglers } from "./stragglers/stragglers.ts";
import type { Config } from "../platform/config.ts";
import type { Clock } from "../platform/ports.ts";
import type { Ring, Unfitness } from "../ring/ring.ts";

const PERIOD_MS = 1000;
/** Of the time between two runs of the checks, at most this much counts towards a finding. */
const GAP_MS_MAX = 1.5 * PERIOD_MS;

/** It also runs between the master's passes, because one pass on a straggler's own machine takes many seconds. */
export class FitnessWatch {
  readonly #stragglers: Stragglers;
  readonly #fitness: Fitness;
  /** When the checks last ran, by the monotonic clock. */
  #judgedMs = -Infinity;
  /**
   * The clock of the checks. It leaves out most of a long pause of this process, but not many short ones: a starved
   * master must find its own machine slow in good time.
   */
  #observedMs = 0;

  /** Runs until `nodes` stops. `ringToJudge` returns undefined while the master is not in charge. */
  constructor(
    private readonly clock: Clock,
    config: Pick<Config, "stragglers">,
    private readonly nodes: NodeWatch,
    ringToJudge: () => Ring | undefined,
  ) {
    this.#stragglers = new Stragglers(config.stragglers, () => nodes.overdue());
    this.#fitness = new Fitness([FULL_DISK, FULL_MEMORY, ...this.#stragglers.checks, LINK_CHECK]);
    nodes.onTick(() => {
      if (clock.monotonicMs() - this.#judgedMs < PERIOD_MS) return;
      const ring = ringToJudge();
      if (ring !== undefined) this.judge({ ring, known: nodes.known() });
    });
  }

  /** The members that the next ring should mark as unfit, by node ID. */
  judge(evidence: Evidence): Map<string, Unfitness> {
    const nowMs = this.clock.monotonicMs();
    this.#observedMs += Math.min(nowMs - this.#judgedMs, GAP_MS_MAX);
    this.#judgedMs = nowMs;
    this.nodes.probes = this.#stragglers.probes(evidence);
    return this.#fitness.judge(evidence, this.#observedMs);
  }
}
