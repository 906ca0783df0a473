/** Process faults: crashes, pauses, suspended machines and clock steps. */

import type { Cluster } from "../cluster.ts";
import { hotKey } from "../client.ts";
import { downMs, type End, type Fault } from "./fault.ts";
import { both, cutAll } from "./network.ts";
import type { Machine, Program } from "../machine.ts";
import type { SeededRandom } from "../world/random.ts";

type Inject = Fault["inject"];

function killAndRestart(
  among: (cluster: Cluster) => readonly Machine<Program>[],
  how: "process" | "power",
): Inject {
  return (cluster, random) => {
    const machines = among(cluster).filter((machine) => machine.alive);
    if (machines.length === 0) return undefined;
    const machine = random.pick(machines);
    machine.kill(how);
    machine.startIn(downMs(random));
    return true;
  };
}

/** The machines whose process is alive and not paused. */
function running<P extends Program>(machines: readonly Machine<P>[]): Machine<P>[] {
  return machines.filter((machine) => machine.alive && !machine.process?.paused);
}

function pause(how: "paused" | "suspended" | "hidden", someMs: (random: SeededRandom) => number): Inject {
  return (cluster, random) => {
    const machines = running(cluster.machines);
    if (machines.length === 0) return undefined;
    const machine = random.pick(machines);
    machine.pause(how);
    // Each pause draws its own scale, so that one run has both short and very long ones.
    cluster.scheduler.after(someMs(random), () => machine.resume());
    return true;
  };
}

const LATE_READS = 6;
const LATE_READ_EVERY_MS = 30;

/**
 * Pauses and isolates an owner, so that it learns of its successor late. When it resumes, a client with a stale
 * ring reads from it at once.
 */
function pauseAndAsk(
  cluster: Cluster,
  random: SeededRandom,
  how: "paused" | "suspended" | "hidden",
): End | undefined {
  const { ring } = cluster.rings;
  const owner = cluster.busiestOwner();
  if (ring === undefined || owner === undefined || owner.process?.paused) return undefined;
  const key = hotKey(cluster.workload);
  const servers = [...cluster.masters, ...cluster.nodes].filter((machine) => machine !== owner);
  const heal = cutAll(cluster, servers.flatMap(({ name }) => both([owner.name, name])));
  cluster.ensemble.cut(owner.name, true);
  owner.pause(how);
  return () => {
    // Some reads are already queued when it resumes.
    cluster.scheduler.after(random.pick([0, 2]) * LATE_READ_EVERY_MS, () => owner.resume());
    const reader = random.pick(cluster.clients).program;
    for (let i = 0; i < LATE_READS; i++) {
      cluster.scheduler.after(i * LATE_READ_EVERY_MS, () => void reader?.readLate(key, ring));
    }
    cluster.scheduler.after(LATE_READS * LATE_READ_EVERY_MS, () => {
      heal();
      cluster.ensemble.cut(owner.name, false);
    });
  };
}

/** The clocks advance during these pauses, so the owner knows that its leases have lapsed. */
export const SEEN_PAUSES: readonly Fault[] = [
  {
    name: "owner paused, and asked by a client with an old ring",
    group: "aimed",
    lastsMs: 2500,
    inject: (cluster, random) => pauseAndAsk(cluster, random, random.pick(["paused", "suspended"])),
  },
];

/** Only the runs with the default, `reads: confirmed`, can have hidden pauses, so most of those should. */
const HIDDEN_PAUSE_ODDS = { chance: 0.8, everyMs: 2000 };

/** A hypervisor pauses the virtual machine, and neither of its clocks advances. */
export const HIDDEN_PAUSES: readonly Fault[] = [
  {
    name: "pause that no clock sees",
    group: "clock",
    reads: "confirmed",
    odds: HIDDEN_PAUSE_ODDS,
    inject: pause("hidden", (random) => random.pick([300, 1500, 5000]) * (0.5 + random.number())),
  },
  {
    name: "owner paused behind its clocks, and asked by a client with an old ring",
    group: "aimed",
    reads: "confirmed",
    odds: HIDDEN_PAUSE_ODDS,
    lastsMs: 4000,
    inject: (cluster, random) => pauseAndAsk(cluster, random, "hidden"),
  },
];

export const PROCESS_FAULTS: readonly Fault[] = [
  {
    name: "data node killed",
    group: "process",
    inject: killAndRestart(({ dataNodes }) => dataNodes, "process"),
  },
  {
    name: "standby killed",
    group: "process",
    inject: killAndRestart(({ standbys }) => standbys, "process"),
  },
  { name: "node without power", group: "process", inject: killAndRestart(({ nodes }) => nodes, "power") },
  { name: "master killed", group: "process", inject: killAndRestart(({ masters }) => masters, "process") },
  { name: "client killed", group: "process", inject: killAndRestart(({ clients }) => clients, "process") },
  {
    name: "all nodes without power",
    group: "process",
    inject: ({ nodes }, random) => {
      for (const machine of nodes.filter((machine) => machine.alive)) {
        machine.kill("power");
        machine.startIn(downMs(random));
      }
      return true;
    },
  },
  {
    name: "active master stopped",
    group: "process",
    inject: ({ masters }) => {
      const active = running(masters).find((machine) => machine.program?.active);
      void active?.program?.stop();
      return active && true;
    },
  },
  {
    name: "process paused",
    group: "process",
    inject: pause("paused", (random) => random.pick([30, 300, 1500, 4000, 12_000]) * (0.5 + random.number())),
  },
  {
    name: "machine suspended",
    group: "clock",
    inject: pause("suspended", (random) => random.pick([300, 1500, 5000]) * (0.5 + random.number())),
  },
  {
    name: "wall clock set",
    group: "clock",
    inject: ({ machines }, random) => {
      const { clock, process } = random.pick(machines);
      // Do not step the clock of a suspended machine: that would be indistinguishable from a shorter suspension.
      if (process?.paused) return undefined;
      clock?.wallJumps(random.pick([-3_600_000, -1000, 1000, 3_600_000]) * random.number());
      return clock && true;
    },
  },
];
