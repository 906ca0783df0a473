/** An episode that takes the status at its word: a machine that it calls dispensable is killed, and the others must serve. */

import type { Machine } from "./machine.ts";
import { anyFault } from "./overlap.ts";
import type { Stage } from "./stage.ts";
import { start, takeDown } from "./steps.ts";

/** The machines notice a broken link or a lost vote within this time. Until then no verdict can know of it. */
const NOTICED_MS = 10_000;

export async function takeAtItsWord(stage: Stage): Promise<void> {
  const repair = await anyFault(stage);
  await stage.served();
  await stage.linger(NOTICED_MS, NOTICED_MS + 2000);
  const victim = await dispensableIn(stage);
  if (victim !== undefined) await killAndExpectService(stage, victim);
  await repair();
  if (victim !== undefined) await start(stage, victim);

  // The first healthy verdict after a repair is the one that is most likely to come too early.
  await stage.untilHealthy();
  const [any] = stage.shuffled();
  await stage.step("the verdict is healthy", () => killAndExpectService(stage, any));
  await start(stage, any);
}

/** A running machine that may fail although the fault lasts, by the verdict or by `can-stop`. */
async function dispensableIn(stage: Stage): Promise<Machine | undefined> {
  const running = stage.shuffled().filter(({ state }) => state === "running");
  if (await stage.isHealthy()) return running[0];
  for (const machine of running) {
    if (await stage.canStop(machine)) return machine;
  }
  return undefined;
}

async function killAndExpectService(stage: Stage, machine: Machine): Promise<void> {
  await takeDown(stage, stage.random.pick(["is killed", "loses power"] as const), machine);
  await stage.served("unaided");
}
