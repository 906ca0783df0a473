/** Two of three nodes stall, and the third then loses its disk. With the defaults, that must lose no acknowledged write. */

import type { DataNode } from "../../../core/node/data_node.ts";
import { forceOwner } from "../forcing.ts";
import type { Machine } from "../machine.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Fault } from "./fault.ts";
import { Script } from "./script.ts";

type Node = Machine<DataNode>;

const WRITE_MS = 500;
const OPERATOR_EVERY_MS = 1000;
const OPERATOR_ROUNDS_MAX = 60;

export const STALL_FAULTS: readonly Fault[] = [
  {
    name: "two nodes stall, and the third loses its disk",
    group: "stalls",
    inject: (cluster, random) => {
      const isWhole = cluster.rings.ring?.slots.every(({ isr }) => isr.length === cluster.nodes.length);
      if (!isWhole || !cluster.machines.every(({ ready }) => ready)) return undefined;
      return Script.play(cluster, (script) => stallAndLose(script, random));
    },
  },
];

async function stallAndLose(script: Script, random: SeededRandom): Promise<void> {
  const { cluster } = script;
  const [last, ...stalled] = random.sample(3, 3).map((i) => cluster.nodes[i]!) as [Node, Node, Node];
  // The stalls begin together or in turn. Some end before a follower is removed, and some long after.
  for (const machine of stalled) {
    machine.pause("paused");
    await keepWriting(script, random.pick([0, 2000, 12_000]) * random.number());
  }
  await keepWriting(script, random.pick([1000, 8000]));
  const lostId = last.program!.self.id;
  cluster.lose(last);
  for (const slot of cluster.slots) {
    if (cluster.invariants.survives(slot, lostId)) continue;
    cluster.violated(`slot ${slot}: acknowledged writes were only on the disk of ${last.name}`);
  }
  for (const machine of stalled) machine.resume();
  last.startIn(random.below(5000));
  const orphaned = () =>
    cluster.slots.filter((slot) => cluster.rings.ring!.slots[slot]!.isr.every(({ id }) => id === lostId));
  for (let round = 0; round < OPERATOR_ROUNDS_MAX && orphaned().length > 0; round++) {
    await script.pass(OPERATOR_EVERY_MS);
    for (const slot of orphaned()) {
      forceOwner(cluster, slot, mostComplete(stalled, slot).self, { ownerIsDead: true });
    }
  }
}

async function keepWriting(script: Script, forMs: number): Promise<void> {
  const { cluster } = script;
  const client = cluster.clients[0]!.program!;
  const put = (key: string) => client.operate(key, { kind: "put", value: client.value() }, WRITE_MS);
  for (let leftMs = forMs; leftMs > 0; leftMs -= WRITE_MS) {
    await Promise.all([...cluster.plan.keys.map(put), script.pass(WRITE_MS)]);
  }
}

function mostComplete(machines: readonly Node[], slot: number): DataNode {
  const logOf = (node: DataNode) => node.storage.slot(slot);
  return machines.map(({ program }) => program!)
    .toSorted((a, b) => logOf(b).lastEpoch - logOf(a).lastEpoch || logOf(b).lastLsn - logOf(a).lastLsn)[0]!;
}
