/**
 * A rolling upgrade within a run. The servers begin as those of the previous release: they run today's code, but announce
 * a lower ring level. They restart one at a time as this release, and the master then raises the level.
 */

import { LEVEL, OLDEST_LEVEL } from "../../core/ring/features.ts";
import type { Cluster } from "./cluster.ts";
import type { Machine, Program } from "./machine.ts";
import { drawProfile, isScripted, type Plan } from "./plan.ts";
import type { SeededRandom } from "./world/random.ts";

/** Of the seeds whose profile allows an upgrade. That is a fifth of all seeds. */
const UPGRADE_SHARE = 0.25;
const POLL_MS = 50;
/** The operator waits this long for a server to be ready again, and then goes on with the next. */
const READY_WAIT_MS = 2000;
/** The upgrade begins after this time, even if faults hold up the load. */
const BEGIN_MS_MAX = 10_000;

/** The counters of a run's report. */
export const UPGRADE_COUNTS = {
  raisedUnderLoad: "ring level raised under load",
  raisedAtRest: "ring level raised after the faults",
} as const;

/** Whether the seed begins at a lower level. `clocks` allows no restart, and a scripted profile only its own. */
export function hasUpgrade(seed: SeededRandom): boolean {
  const profile = drawProfile(seed);
  if (profile === "clocks" || isScripted(profile)) return false;
  // The fork of this name takes none of the seeds in mutants/seeds.json.
  return seed.fork("has an early ring level").chance(UPGRADE_SHARE);
}

/** The plan of any other seed stays as it is. */
export function withUpgrade(plan: Plan, seed: SeededRandom): Plan {
  if (!hasUpgrade(seed)) return plan;
  const random = seed.fork("upgrade plan");
  return {
    ...plan,
    upgrade: { level: OLDEST_LEVEL, beginShare: random.between(0.1, 0.5) },
    // The load must outlast the restarts.
    thinkMs: Math.max(plan.thinkMs, 20 * plan.clients * plan.clientConcurrency),
  };
}

/** The operator who upgrades the servers: first the masters, and then the nodes in any order. */
export class Upgrade {
  #isDone = false;

  constructor(private readonly cluster: Cluster, private readonly random: SeededRandom) {}

  /**
   * Whether all servers are upgraded, and the level has risen. It need not rise if a slot is lost: the ring then keeps
   * the slot's in-sync members, which may never register again.
   */
  get isComplete(): boolean {
    const { rings: { ring }, invariants, slots } = this.cluster;
    if (!this.#isDone || ring === undefined) return false;
    return ring.level === LEVEL || slots.some((slot) => !invariants.hasCopy(slot));
  }

  async run({ beginShare }: NonNullable<Plan["upgrade"]>): Promise<void> {
    const { cluster, random } = this;
    const { masters, nodes, workload, plan, rings } = cluster;
    rings.onWrite((ring, before) => {
      if (before === undefined || ring.level <= before.level) return;
      cluster.trace(`the ring has level ${ring.level}`);
      if (ring.level < LEVEL) return;
      cluster.count(cluster.calm ? UPGRADE_COUNTS.raisedAtRest : UPGRADE_COUNTS.raisedUnderLoad);
    });
    await this.#until(() => workload.left <= (1 - beginShare) * plan.operations, BEGIN_MS_MAX);
    const shuffled = random.sample(nodes.length, nodes.length).map((i) => nodes[i]!);
    for (const machine of [...masters, ...shuffled]) await this.#replace(machine);
    // Clones of nodes may be left.
    cluster.outdated.clear();
    this.#isDone = true;
  }

  async #replace(machine: Machine<Program>): Promise<void> {
    const { cluster, random } = this;
    const { process, program } = machine;
    cluster.trace(`${machine.name}: upgraded`);
    cluster.outdated.delete(machine.name);
    if (process === undefined) return;
    const downMs = random.between(10, 200);
    if (machine.ready && random.chance(0.7)) {
      machine.restartAfterMs = downMs;
      void program!.stop();
      await this.#until(() => machine.process !== process, READY_WAIT_MS);
    }
    if (machine.process === process) {
      machine.kill("process");
      machine.startIn(downMs);
    }
    await this.#until(() => machine.ready, READY_WAIT_MS);
  }

  async #until(isDone: () => boolean, withinMs: number): Promise<void> {
    const { scheduler } = this.cluster;
    const untilMs = scheduler.nowMs + withinMs;
    while (!isDone() && scheduler.nowMs < untilMs) {
      await new Promise<void>((resolve) => scheduler.after(POLL_MS, resolve));
    }
  }
}
