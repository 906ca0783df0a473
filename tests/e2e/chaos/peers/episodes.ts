/** The episodes of a run. Each begins with a whole cluster, and ends with all machines running and connected. */

import { returnWithOldWrites } from "./hangs.ts";
import type { Machine } from "./machine.ts";
import { deafOwners, forgetfulFirewall, wrongMtu } from "./networks.ts";
import { overlappingFaults } from "./overlap.ts";
import { secondFaults, slowMachines } from "./slow.ts";
import type { Stage } from "./stage.ts";
import {
  drawEnd,
  type End,
  loseDirectory,
  restoreSnapshot,
  start,
  takeDown,
  takeSnapshot,
  unplug,
} from "./steps.ts";
import { takeAtItsWord } from "./verdict.ts";

export interface Episode {
  /** How often it comes in a round. */
  readonly weight: number;
  /** It loses acknowledged writes, as the guarantees say. They must then be in a quarantine that the status reports. */
  readonly mayQuarantine?: true;
  /** @param turn counts the episodes of this kind, from a random number on */
  play(stage: Stage, turn: number): Promise<void>;
}

export const EPISODES: Readonly<Record<string, Episode>> = {
  "overlap": { weight: 4, play: overlappingFaults },
  "verdict": { weight: 3, play: takeAtItsWord },
  "restart": { weight: 3, play: restartAll },
  "power-loss": { weight: 1, play: losePower },
  "empty-and-stale": { weight: 1, play: emptyBesideStale },
  "two-empty": { weight: 1, play: twoEmpty },
  "old": { weight: 1, play: oldDirectory },
  "old-and-stale": { weight: 1, play: oldBesideStale, mayQuarantine: true },
  "firewall": { weight: 1, play: forgetfulFirewall },
  "mtu": { weight: 1, play: wrongMtu },
  "deaf": { weight: 1, play: deafOwners },
  "old-writes": { weight: 1, play: returnWithOldWrites },
  "slow": { weight: 1, play: slowMachines },
  "second-faults": { weight: 1, play: secondFaults },
};

const ORDERS = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] as const;

type Order = typeof ORDERS[number];

/** Both orders change with each turn, and any 36 turns in a row have every pair of them. */
export function ordersOf(turn: number): { readonly stops: Order; readonly starts: Order } {
  const count = ORDERS.length;
  return { stops: ORDERS[turn % count]!, starts: ORDERS[(turn + Math.floor(turn / count)) % count]! };
}

/** The machines stop one after the other, and start in some order. */
async function restartAll(stage: Stage, turn: number): Promise<void> {
  const { stops, starts } = ordersOf(turn);
  const end: End = stage.random.chance(0.5) ? "gets SIGTERM" : drawEnd(stage);
  for (const i of stops) {
    await takeDown(stage, end, stage.machines[i]!);
    await stage.linger(0, 2000);
  }
  await startInTurn(stage, starts.map((i) => stage.machines[i]!));
}

async function losePower(stage: Stage): Promise<void> {
  await takeDown(stage, "loses power", ...stage.machines);
  await startInTurn(stage, stage.shuffled());
}

/** Two that have their data must serve without the third. */
async function startInTurn(stage: Stage, machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) {
    await start(stage, machine);
    await stage.checkService();
    await stage.linger(0, 4000);
  }
}

/** An empty machine and a stale one must wait for the only one that has the latest writes. */
async function emptyBesideStale(stage: Stage): Promise<void> {
  const [stale, empty, complete] = stage.shuffled();
  await meetWithoutThird(stage, stale, empty, complete, loseDirectory);
}

/**
 * An old copy and a stale machine cannot be told from two sound ones. They serve, and the third has more. The stale one
 * is ZooKeeper's leader at first, so that both pairs elect a leader, and give their different epochs the same number.
 */
async function oldBesideStale(stage: Stage): Promise<void> {
  const [stale, old, complete] = await stage.leaderFirst();
  await takeSnapshot(stage, old);
  await meetWithoutThird(stage, stale, old, complete, restoreSnapshot);
}

/** `stale` misses some writes, `harmed` then loses them, and these two run for a while before `complete` returns. */
async function meetWithoutThird(
  stage: Stage,
  stale: Machine,
  harmed: Machine,
  complete: Machine,
  harm: typeof loseDirectory,
): Promise<void> {
  const plugIn = await unplug(stage, stale);
  await stage.served();
  await takeDown(stage, "loses power", harmed, complete);
  await harm(stage, harmed);
  await plugIn();
  await start(stage, harmed);
  await stage.linger(15_000, 40_000);
  await start(stage, complete);
}

/** Two disks are lost, one after the other. The writes in between prove that the survivor has them all. */
async function twoEmpty(stage: Stage): Promise<void> {
  const [first, second, survivor] = stage.shuffled();
  await takeDown(stage, drawEnd(stage), first);
  await stage.served();
  await takeDown(stage, "loses power", ...stage.random.chance(0.5) ? [second] : [second, survivor]);
  await loseDirectory(stage, first);
  await loseDirectory(stage, second);
  await startInTurn(stage, stage.shuffled().filter(({ isDown }) => isDown));
}

/** One machine returns with an old copy of its directory: beside two that run, or after all have been down. */
async function oldDirectory(stage: Stage): Promise<void> {
  const [old] = stage.shuffled();
  await takeSnapshot(stage, old);
  await stage.served();
  await takeDown(stage, drawEnd(stage), ...stage.random.chance(0.5) ? [old] : stage.machines);
  await restoreSnapshot(stage, old);
  await startInTurn(stage, stage.shuffled().filter(({ isDown }) => isDown));
}
