/** An orderly shutdown of three machines with `minInSync: 2`, after which only two of them return. */

import type { DataNode } from "../../../core/node/data_node.ts";
import type { Machine } from "../machine.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Fault } from "./fault.ts";
import { Script } from "./script.ts";

/** Less than `waitForCopiesMs`. It is for the old sessions to expire, and for the missing member to leave the in-sync sets. */
const START_MS_MAX = 30_000;

export const SHUTDOWN_FAULTS: readonly Fault[] = [
  {
    name: "all machines stopped in order, and one does not return",
    group: "shutdown",
    inject: (cluster, random) => {
      const isWhole = cluster.rings.ring?.slots.every(({ isr }) => isr.length === cluster.nodes.length);
      if (!isWhole || !cluster.nodes.every(({ ready }) => ready)) return undefined;
      return Script.play(cluster, (script) => shutDownAndStartTwo(script, random));
    },
  },
];

async function shutDownAndStartTwo(script: Script, random: SeededRandom): Promise<void> {
  const { cluster } = script;
  const order = random.sample(3, 3).map((i) => cluster.nodes[i]!);
  await (random.chance(0.5) ? stopWithCoordinator : stopWithoutCoordinator)(script, random, order);
  await script.until(() => order.every(({ alive }) => !alive));
  cluster.ensemble.outage(false);
  const missing = random.pick(order);
  const returning = order.filter((machine) => machine !== missing);
  for (const machine of returning) machine.startIn(random.below(2000));
  const isServed = (slot: number) => returning.some(({ program }) => program?.replica(slot)?.owner?.canServe);
  if (!await script.until(() => cluster.slots.every(isServed), START_MS_MAX)) {
    cluster.violated(`after an orderly shutdown, the slots are not served without ${missing.name}`);
  }
  missing.start();
}

/** As with `kv server --peers`: the coordinator loses its majority with the second machine. The stops may overlap. */
async function stopWithCoordinator(
  script: Script,
  random: SeededRandom,
  [first, second, last]: readonly Machine<DataNode>[],
): Promise<void> {
  stop(first!);
  await script.pass(random.pick([0, 100, 5000]) * random.number());
  stop(second!);
  script.cluster.scheduler.after(random.pick([0, 500, 10_000]) * random.number(), () => stop(last!));
  await script.until(() => !first!.alive && !second!.alive);
  await script.pass(random.below(1000));
  script.cluster.ensemble.outage(true);
}

/** As with `--zk`: the coordinator and the masters outlive the nodes, which stop one after the other. */
async function stopWithoutCoordinator(
  script: Script,
  random: SeededRandom,
  order: readonly Machine<DataNode>[],
): Promise<void> {
  for (const machine of order) {
    stop(machine);
    await script.until(() => !machine.alive);
    await script.pass(random.pick([0, 2000, 10_000]) * random.number());
  }
}

/** The machine stays down until it is started. */
function stop(machine: Machine<DataNode>): void {
  machine.restartAfterMs = 3_600_000;
  void machine.program?.stop();
}
