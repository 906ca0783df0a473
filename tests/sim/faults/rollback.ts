/**
 * The coordinator comes back from an old copy, with only the nodes that know no better. It hands out epochs a second
 * time, so two histories of a slot come about. Whichever wins, the committed writes of the other must be quarantined.
 */

import type { DataNode } from "../../../core/node/data_node.ts";
import { sharedLsn } from "../../../core/replication/history.ts";
import { ringToJson } from "../../../core/ring/document.ts";
import { minInSyncOf } from "../../../core/ring/node_count.ts";
import type { Ring } from "../../../core/ring/ring.ts";
import { type History, historyOf } from "../../../core/storage/log/terms.ts";
import type { Cluster } from "../cluster.ts";
import { forceOwner } from "../forcing.ts";
import type { Machine } from "../machine.ts";
import { SimCoordinator } from "../world/coordinator.ts";
import type { SeededRandom } from "../world/random.ts";
import { SimProcess } from "../world/scheduler.ts";
import type { Fault } from "./fault.ts";
import { Script } from "./script.ts";

type Node = Machine<DataNode>;

/** A committed write, with its log up to it, and the machines that have it. */
interface Committed {
  readonly slot: number;
  readonly history: History;
  readonly holders: readonly Node[];
}

/** Followers hear of a commit with the next heartbeat, and log it soon after. */
const COMMIT_NOTED_MS = 1000;
const SETTLE_MS_MAX = 120_000;
const OPERATOR_EVERY_MS = 1000;

export const ROLLBACK_FAULTS: readonly Fault[] = [
  {
    name: "coordinator rolled back, and the nodes that know better are late",
    group: "rollback",
    inject: (cluster, random) => {
      const { nodes, rings: { ring } } = cluster;
      const isWhole = ring?.slots.every(({ isr }) => isr.length === nodes.length);
      if (ring === undefined || !isWhole || !cluster.machines.every(({ ready }) => ready)) return undefined;
      return Script.play(cluster, (script) => rollBack(script, random, ring));
    },
  },
];

async function rollBack(script: Script, random: SeededRandom, old: Ring): Promise<void> {
  const { cluster } = script;
  const [stale, restored, late] = random.sample(3, 3).map((i) => cluster.nodes[i]!) as [Node, Node, Node];
  const oldDisk = restored.disk!.copy();
  stale.kill("process");
  await restartAtRandom(script, random, [restored, late]);
  const forgotten = await writeToAll(script, [late]);
  await script.pass(COMMIT_NOTED_MS);

  for (const machine of cluster.machines) machine.kill("process");
  cluster.forgetHistory();
  restored.disk!.putBack(oldDisk);
  await overwriteRing(cluster, old);
  // With one node, the ring records an unclean election. With two, nothing shows that anything is amiss.
  const early = random.chance(0.8) ? [stale, restored] : [stale];
  const others = cluster.machines.filter((machine) => !cluster.nodes.includes(machine as Node));
  for (const machine of [...others, ...early]) machine.start();
  await operateUntil(script, () => cluster.slots.every((slot) => servingOwner(cluster, slot) !== undefined));
  await restartAtRandom(script, random, early);
  const minInSync = minInSyncOf(cluster.rings.ring, cluster.plan.config.minInSync);
  const written = early.length < minInSync ? [] : await writeToAll(script, early);
  await script.pass(COMMIT_NOTED_MS);

  for (const machine of cluster.nodes) machine.start();
  const isWhole = (slot: number) => {
    const owner = servingOwner(cluster, slot)?.replica(slot)?.owner;
    return owner?.effectiveIsr.length === 3 && cluster.rings.ring!.slots[slot]!.isr.length === 3;
  };
  await script.pass(random.between(5000, 10_000));
  if (!await operateUntil(script, () => cluster.slots.every(isWhole))) {
    return cluster.violated("after a rollback of the coordinator, the slots do not get their replicas back");
  }
  for (const write of [...forgotten, ...written].filter((each) => !isKept(cluster, each))) {
    cluster.violated(`slot ${write.slot}: the committed LSN ${write.history.lastLsn} was dropped silently`);
  }
}

/** Each restart takes epochs and versions of the ring, so that either history may get further. */
async function restartAtRandom(script: Script, random: SeededRandom, nodes: readonly Node[]): Promise<void> {
  for (let left = random.pick([0, 0, 1, 3]); left > 0; left--) {
    const machine = random.pick([...nodes, ...script.cluster.masters]);
    machine.kill("process");
    machine.start();
    await script.pass(random.between(1000, 5000));
  }
}

/** Writes each key, and returns the newest committed write of each slot. */
async function writeToAll(script: Script, candidates: readonly Node[]): Promise<Committed[]> {
  const { cluster } = script;
  const { keys } = cluster.plan;
  const client = cluster.clients[0]!.program!;
  await Promise.all(keys.map((key) => client.operate(key, { kind: "put", value: client.value() }, 20_000)));
  return [...Map.groupBy(keys, (key) => cluster.slotOf(key))].flatMap(([slot, ofSlot]) => {
    const engine = servingOwner(cluster, slot)?.storage;
    if (engine === undefined) return [];
    const lastLsn = Math.max(...ofSlot.map((key) => engine.versionOf(slot, key)));
    const terms = historyOf(engine.slot(slot)).terms.filter(({ startLsn }) => startLsn <= lastLsn);
    const inSync = cluster.rings.ring!.slots[slot]!.isr.map(({ id }) => cluster.machineOf(id));
    const holders = candidates.filter((machine) => inSync.includes(machine));
    return lastLsn === 0 || holders.length === 0 ? [] : [{ slot, history: { terms, lastLsn }, holders }];
  });
}

function servingOwner({ nodes }: Cluster, slot: number): DataNode | undefined {
  return nodes.find(({ program }) => program?.replica(slot)?.owner?.canServe)?.program;
}

/** Whether the write is in the log of the slot's owner, or in a quarantine file of a machine that had it. */
function isKept(cluster: Cluster, { slot, history, holders }: Committed): boolean {
  const log = servingOwner(cluster, slot)!.storage.slot(slot);
  if (sharedLsn(historyOf(log), history) === history.lastLsn) return true;
  return holders.flatMap(({ disk }) => disk!.aside()).some((name) => {
    const [, of, lastLsn] = /^slot-(\d+)-epoch-\d+-lsn-(\d+)/.exec(name)!;
    return Number(of) === slot && Number(lastLsn) >= history.lastLsn;
  });
}

/** Puts an old ring back. No master may be running. */
export async function overwriteRing(cluster: Cluster, ring: Ring): Promise<void> {
  const { ensemble, scheduler, rings } = cluster;
  for (const { id } of ensemble.sessions) ensemble.expire(id);
  const session = await new SimCoordinator(ensemble, new SimProcess(scheduler, "backup"), () => {}).open();
  const { stat } = ensemble.truth.read(rings.paths.ring)!;
  rings.expectRollback();
  await session.set(rings.paths.ring, ringToJson(ring), stat.version);
  await session.close();
}

/** Meanwhile does what the status would ask of an operator. */
async function operateUntil(script: Script, isDone: () => boolean): Promise<boolean> {
  for (let ms = 0; ms < SETTLE_MS_MAX; ms += OPERATOR_EVERY_MS) {
    if (!operate(script.cluster) && isDone()) return true;
    await script.pass(OPERATOR_EVERY_MS);
  }
  return false;
}

/** Returns whether there was anything to do. */
function operate(cluster: Cluster): boolean {
  const { admin } = cluster.clients[0]!.program!.client;
  if (cluster.masters.some(({ program }) => program?.halted !== undefined)) {
    // If two nodes have different rings of one version, the operator must name one.
    const nodes = cluster.nodes.flatMap(({ ready, program }) => ready ? [program!] : []);
    const [newest] = nodes.sort((a, b) => (b.ring?.version ?? 0) - (a.ring?.version ?? 0));
    admin.acceptRing(undefined)
      .catch(() => admin.acceptRing(newest?.self))
      .then(() => cluster.count("ring accepted after a rollback"), () => {});
    return true;
  }
  const owners = cluster.nodes.flatMap(({ ready, program }) =>
    ready ? [...program!.ownership.owners.values()] : []
  );
  const outrun = owners.filter(({ election }) => election.outrunBy !== undefined);
  for (const { slot, election } of outrun) forceOwner(cluster, slot, election.outrunBy!);
  return outrun.length > 0;
}
