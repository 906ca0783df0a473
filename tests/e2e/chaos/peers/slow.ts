/** The episodes in which machines stay slow. */

import type { Machine } from "./machine.ts";
import type { Stage } from "./stage.ts";
import { type Repair, start, takeDown } from "./steps.ts";
import { type Slowdown, SLOWDOWNS } from "../slowdowns.ts";

/** The owner is slow first, and then a follower. One of them lacks CPU time, and the other bandwidth. */
export async function slowMachines(stage: Stage, turn: number): Promise<void> {
  const kinds = turn % 2 === 0 ? ["cpu", "network"] as const : ["network", "cpu"] as const;
  for (const [place, kind] of kinds.entries()) {
    const machines = await stage.ownerFirst();
    await using slowness = new AsyncDisposableStack();
    slowness.defer(await slowDown(stage, machines[place]!, SLOWDOWNS[kind]));
    await stage.served("unaided");
    // Whether little bandwidth makes a straggler depends on the load.
    if (kind === "cpu") await stage.untilReported(/has stepped aside for a slow CPU/);
    await stage.linger(10_000, 20_000);
    await stage.served("unaided");
  }
}

/** The faults that strike a sound machine while another one stands aside. Those of a disk need a volume. */
const SECOND_FAULTS: readonly ((stage: Stage, machine: Machine) => Promise<Repair | undefined>)[] = [
  async (stage, machine) => {
    await takeDown(stage, "is killed", machine);
    return () => start(stage, machine);
  },
  async (stage, { name, volume }) => {
    if (volume === undefined) return undefined;
    await stage.step(`the disk of ${name} hangs`, () => volume.freeze());
    return () => stage.step(`the disk of ${name} works again`, () => volume.thaw());
  },
  async (stage, { name, volume }) => {
    if (volume === undefined) return undefined;
    await stage.step(`the disk of ${name} is full`, () => volume.fill());
    return () => stage.step(`the disk of ${name} has room again`, () => volume.unfill());
  },
  (stage, machine) => slowDown(stage, machine, SLOWDOWNS.network),
];

/**
 * A follower lacks CPU time, and stands aside. Meanwhile each kind of second fault strikes one of the other machines, so
 * that writes need the follower again.
 */
export async function secondFaults(stage: Stage, turn: number): Promise<void> {
  const [owner, slow, other] = await stage.ownerFirst();
  await using slowness = new AsyncDisposableStack();
  slowness.defer(await slowDown(stage, slow, SLOWDOWNS.cpu));
  for (const [i, strike] of SECOND_FAULTS.entries()) {
    await stage.untilReported(/has stepped aside for a slow CPU.*Writes go on without it/);
    await stage.served("unaided");
    await using fault = new AsyncDisposableStack();
    const repair = await strike(stage, (turn + i) % 2 === 0 ? owner : other);
    if (repair === undefined) continue;
    fault.defer(repair);
    // Writes that were in flight, or that fit into the last free space, prove nothing.
    await stage.linger(2000, 4000);
    await stage.served("unaided");
  }
}

async function slowDown(stage: Stage, machine: Machine, { description, begin }: Slowdown): Promise<Repair> {
  const slowdown = new AsyncDisposableStack();
  await stage.step(`${machine.name} ${description}`, () => slowdown.use(begin(machine.peer.place)));
  return () => stage.step(`${machine.name} is fast again`, () => slowdown.disposeAsync());
}
