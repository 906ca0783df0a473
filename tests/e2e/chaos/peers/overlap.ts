/** An episode of random faults, each of which begins and ends whatever the others do. At most one directory is lost. */

import type { Machine } from "./machine.ts";
import type { Stage } from "./stage.ts";
import {
  drawEnd,
  dropPackets,
  loseDirectory,
  pauseMachine,
  type Repair,
  start,
  takeDown,
  unplug,
  type Way,
} from "./steps.ts";

const FAULTS_LEAST = 2;
const FAULTS_MOST = 5;
const AT_ONCE_MAX = 3;
/** In the other cases the next step comes while the cluster may still be reacting. */
const CHECKED_SHARE = 0.6;

/** Gets the machines in a random order. Returns undefined if their state does not allow it. */
type Fault = (stage: Stage, a: Machine, b: Machine, c: Machine) => Promise<Repair> | undefined;

const FAULTS: readonly Fault[] = [
  (stage, a) => a.isUnplugged ? undefined : unplug(stage, a),
  (stage, a) => a.state === "running" ? pauseMachine(stage, a) : undefined,
  (stage, a) => a.state === "running" ? goDown(stage, a) : undefined,
  (stage, a) => a.state === "running" && mayLoseDirectory(stage) ? comeBackEmpty(stage, a) : undefined,
  // The clients still reach a machine that has lost its peers.
  (stage, a, b, c) => partition(stage, [[a, b], [b, a], [a, c], [c, a]]),
  (stage, a, b, c) =>
    partition(stage, stage.random.pick<Way[]>([[[a, b], [a, c]], [[b, a], [c, a]], [[a, b]]])),
  (stage, a, b) => partition(stage, [[a, b], [b, a]]),
];

/** Begins one random fault, in a cluster that has none. */
export function anyFault(stage: Stage): Promise<Repair> {
  return stage.random.pick(FAULTS)(stage, ...stage.shuffled())!;
}

export async function overlappingFaults(stage: Stage): Promise<void> {
  const { random } = stage;
  const repairs: Repair[] = [];
  let faultsLeft = FAULTS_LEAST + random.below(FAULTS_MOST - FAULTS_LEAST + 1);
  while (faultsLeft > 0 || repairs.length > 0) {
    if (faultsLeft > 0 && random.chance(1 - repairs.length / AT_ONCE_MAX)) {
      const repair = await random.pick(FAULTS)(stage, ...stage.shuffled());
      if (repair === undefined) continue;
      repairs.push(repair);
      faultsLeft--;
    } else {
      await repairs.splice(random.below(repairs.length), 1)[0]!();
    }
    if (random.chance(CHECKED_SHARE)) await stage.checkService();
    await stage.linger(0, 4000);
  }
}

function mayLoseDirectory({ machines }: Stage): boolean {
  return machines.every(({ hasItsData }) => hasItsData);
}

/** A server that has only just started has no handler for SIGTERM yet. */
async function goDown(stage: Stage, machine: Machine): Promise<Repair> {
  const end = drawEnd(stage);
  const isStarting = machine.peer.process.err === "";
  await takeDown(stage, end === "gets SIGTERM" && isStarting ? "is killed" : end, machine);
  return () => start(stage, machine);
}

async function comeBackEmpty(stage: Stage, machine: Machine): Promise<Repair> {
  const repair = await goDown(stage, machine);
  await loseDirectory(stage, machine);
  return repair;
}

function partition(stage: Stage, ways: readonly Way[]): Promise<Repair> | undefined {
  return ways.some(([from, to]) => from.blocked.has(to)) ? undefined : dropPackets(stage, ways);
}
