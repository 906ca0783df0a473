/** Nodes that return with less data than they acknowledged, and nodes started on cloned directories. */

import type { DataNode } from "../../../core/node/data_node.ts";
import { membersOf, type RingNode, sameRef } from "../../../core/ring/ring.ts";
import type { Cluster } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { copiesWaitMs } from "../plan.ts";
import type { SeededRandom } from "../world/random.ts";
import type { End, Fault } from "./fault.ts";

/** Below `waitForCopiesMs`, so that a replica that waits for the others sees them return. */
function awayMs(random: SeededRandom): number {
  return random.pick([50, 500, 2000, 5000]) * (0.5 + random.number());
}

/** Acknowledged writes between two of these faults, so that there is something to lose. */
const WRITES_BETWEEN = 20;

/** Picks a node whose disk may lose data. */
function pickNode(cluster: Cluster, random: SeededRandom): Machine<DataNode> | undefined {
  const written = cluster.history.answers.get("written") ?? 0;
  if (written < cluster.writtenBefore + WRITES_BETWEEN) return undefined;
  const machines = cluster.nodes.filter((machine) => machine.ready && cluster.mayReduce(machine));
  if (machines.length === 0) return undefined;
  cluster.writtenBefore = written;
  return random.pick(machines);
}

/** Kills a node, and often all others too. Then no survivor knows which replica is complete. */
function endSome(cluster: Cluster, random: SeededRandom, machine: Machine<DataNode>): void {
  const others = random.chance(0.5) ? cluster.nodes.filter((each) => each !== machine && each.alive) : [];
  for (const each of [machine, ...others]) {
    each.kill("power");
    each.startIn(awayMs(random));
  }
}

/**
 * The node returns with less data. `harm` damages its disk right before the start, when the master has decided all
 * requests of the earlier process.
 */
function returnsWithLess(
  cluster: Cluster,
  random: SeededRandom,
  machine: Machine<DataNode>,
  name: string,
  harm: () => boolean,
): void {
  endSome(cluster, random, machine);
  machine.beforeStart = () => {
    if (!cluster.mayReduce(machine) || !harm()) return;
    cluster.reduced(machine);
    cluster.count(name);
    cluster.trace(`${machine.name}: ${name}`);
  };
}

export const RETURN_FAULTS: readonly Fault[] = [
  {
    name: "log lost its end",
    group: "returns",
    inject: (cluster, random) => {
      const machine = pickNode(cluster, random);
      if (machine === undefined) return undefined;
      const harm = () => machine.disk!.loseLogEnd();
      returnsWithLess(cluster, random, machine, "came back without the end of its log", harm);
      return true;
    },
  },
  {
    name: "log files missing",
    group: "returns",
    inject: (cluster, random) => {
      const machine = pickNode(cluster, random);
      if (machine === undefined) return undefined;
      const harm = () => machine.disk!.loseLogs();
      returnsWithLess(cluster, random, machine, "came back without its log", harm);
      return true;
    },
  },
  {
    name: "older folder put back",
    group: "returns",
    inject: (cluster, random) => {
      const machine = pickNode(cluster, random);
      if (machine === undefined) return undefined;
      const disk = machine.disk!;
      const copy = disk.copy();
      cluster.scheduler.after(random.pick([50, 1000, 5000, 20_000]) * random.number(), () => {
        const harm = () => {
          // The machine may have a new disk by now, and so be another node.
          if (machine.disk !== disk) return false;
          disk.putBack(copy);
          return true;
        };
        if (!cluster.calm) returnsWithLess(cluster, random, machine, "came back with an older folder", harm);
      });
      return true;
    },
  },
  { name: "copy of a folder started", group: "returns", lastsMs: 3000, inject: startCopy },
];

/** At most once per run: a second loss could hit the last replica that has what the first one lacks. */
export const LATE_FAULTS: readonly Fault[] = [
  {
    name: "owner back on an older folder, the complete copies late",
    group: "late",
    inject: returnBeforeOthers,
  },
];

/**
 * All nodes fail, and the masters are down for a while. The owner returns with less data. The complete replicas
 * return after it has continued without them, or just before.
 */
function returnBeforeOthers(cluster: Cluster, random: SeededRandom): true | undefined {
  const { invariants, scheduler, masters, nodes } = cluster;
  const waitMs = copiesWaitMs(cluster.plan);
  const owner = nodes.find((machine) => machine === cluster.busiestOwner());
  if (invariants.mayPart || owner === undefined || !cluster.mayReduce(owner)) return undefined;
  const disk = owner.disk!;
  const older = disk.copy();
  scheduler.after(random.pick([100, 1000, 5000]) * random.number(), () => {
    if (
      cluster.calm || invariants.mayPart || !owner.ready || owner.disk !== disk || !cluster.mayReduce(owner)
    ) return;
    const before = owner.program!.self;
    for (const machine of nodes) {
      machine.kill("process");
      // Sometimes one of them returns in time.
      machine.startIn((random.chance(0.9) ? waitMs : 100) * (1 + 3 * random.number()));
    }
    invariants.mayPart = true;
    disk.putBack(older);
    cluster.reduced(owner);
    owner.startIn(50);
    cluster.count("came back with an older folder before the complete copies");
    // The owner's wait starts when the ring lists it. Only a master can remove the replicas that do not return.
    const stopListening = cluster.rings.onWrite((ring) => {
      if (!membersOf(ring).some(({ ref }) => ref.id === before.id && !sameRef(ref, before))) return;
      stopListening();
      scheduler.after(1000 * random.number(), () => {
        for (const machine of masters) {
          machine.kill("process");
          machine.startIn(waitMs * (1 + 3 * random.number()));
        }
      });
    });
    if (random.chance(0.5)) return;
    scheduler.after(waitMs * 3 * random.number(), () => {
      owner.kill("process");
      owner.startIn(50);
    });
  });
  return true;
}

/** Starts a machine on a clone of a node's disk. While the original is alive, no ring may list the clone. */
function startCopy(cluster: Cluster, random: SeededRandom): End | undefined {
  const running = cluster.nodes.filter(({ ready, borrows }) => ready && !borrows);
  if (running.length === 0) return undefined;
  const original = random.pick(running);
  const { machine, host } = cluster.copyOf(original);
  const end = () => {
    stopListening();
    machine.kill("process");
    machine.retired = true;
  };
  const stopListening = cluster.rings.onWrite((ring, before) => {
    const listed = membersOf(ring).find(({ address }) => address.startsWith(`${host}:`));
    if (listed === undefined) return;
    const wasListed = ({ ref }: RingNode) => sameRef(ref, original.program?.self);
    // With an empty disk, the machine is another node by now.
    const isSame = cluster.isSeenAlive(original) && listed.ref.id === original.program?.self.id;
    if (
      isSame && before !== undefined && membersOf(before).some(wasListed)
    ) {
      cluster.violated(`${machine.name} is listed, although the node that it clones is alive`);
    }
    // The clone may replace a node that is silent for long. It exits before it learns of that, and the original
    // returns.
    cluster.count("a clone replaced a silent node");
    end();
  });
  machine.start();
  return end;
}
