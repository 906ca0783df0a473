/** An episode in which machines stay slow. */

import type { Stage } from "./stage.ts";
import { start, takeDown } from "./steps.ts";
import { SLOWDOWNS } from "../slowdowns.ts";

/**
 * The owner is slow first, and then a follower. One of them lacks CPU time, and the other bandwidth. While the one
 * without CPU time stands aside, another machine dies, so writes need it again.
 */
export async function slowMachines(stage: Stage, turn: number): Promise<void> {
  const kinds = turn % 2 === 0 ? ["cpu", "network"] as const : ["network", "cpu"] as const;
  for (const [place, kind] of kinds.entries()) {
    const machines = await stage.ownerFirst();
    const slow = machines[place]!;
    const { description, begin } = SLOWDOWNS[kind];
    await using slowdown = new AsyncDisposableStack();
    await stage.step(`${slow.name} ${description}`, () => slowdown.use(begin(slow.peer.place)));
    await stage.served("unaided");
    // Whether little bandwidth makes a straggler depends on the load.
    if (kind === "cpu") {
      await stage.untilReported(/has stepped aside for a slow CPU/);
      await stage.served("unaided");
      await takeDown(stage, "is killed", machines[2]);
      await stage.served("unaided");
      await start(stage, machines[2]);
    }
    await stage.linger(10_000, 20_000);
    await stage.served("unaided");
    await stage.step(`${slow.name} is fast again`, () => slowdown.disposeAsync());
  }
}
