/** CPU starvation. */

import type { Cluster } from "../cluster.ts";
import type { Machine, Program } from "../machine.ts";
import type { SeededRandom } from "../world/random.ts";
import type { End, Fault } from "./fault.ts";

/** Other programs occupy the CPU: processes run briefly, then wait for their next time slice. */
export const BUSY_FAULTS: readonly Fault[] = [
  {
    name: "machine busy",
    group: "busy",
    lastsMs: 10_000,
    inject: (cluster, random) => keepBusy(cluster, [random.pick(cluster.machines)], random),
  },
  {
    name: "all machines busy",
    group: "busy",
    lastsMs: 10_000,
    inject: (cluster, random) => keepBusy(cluster, cluster.machines, random),
  },
];

/** The mean length of a time slice. */
const RUN_MS = 20;
const HELD_MS_MIN = 50;

/** The machines that are starved now. Starving one twice would amount to a pause. */
const busy = new WeakSet<Machine<Program>>();

/** Starves the machines: each wait for the CPU takes up to `heldMsMax`. */
export function keepBusy(
  { scheduler }: Cluster,
  some: readonly Machine<Program>[],
  random: SeededRandom,
  heldMsMax = random.pick([100, 300, 400]),
): End | undefined {
  const machines = some.filter((machine) => !busy.has(machine));
  if (machines.length === 0) return undefined;
  const cores = RUN_MS / (RUN_MS + (HELD_MS_MIN + heldMsMax) / 2);
  let over = false;
  const wait = (machine: Machine<Program>) => {
    if (over) return;
    const heldMs = random.between(HELD_MS_MIN, heldMsMax);
    if (machine.process !== undefined) {
      machine.process.heldUntilMs = scheduler.nowMs + heldMs;
      machine.process.cores = cores;
    }
    scheduler.after(heldMs + random.between(RUN_MS / 2, 1.5 * RUN_MS), () => wait(machine));
  };
  for (const machine of machines) {
    busy.add(machine);
    wait(machine);
  }
  return () => {
    over = true;
    for (const machine of machines) {
      busy.delete(machine);
      if (machine.process !== undefined) machine.process.cores = 1;
    }
  };
}
