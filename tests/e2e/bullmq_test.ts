/** BullMQ, unchanged and with its default options, while data nodes are killed. Every job runs exactly once. */

import { assertSucceeds, killInTurn, startStage } from "./redis/failovers.ts";
import { startLibraries } from "./redis/programs.ts";

const WORKLOADS = ["jobs, delays and retries", "priorities", "flows across queues"];

Deno.test("BullMQ while data nodes are killed", async (t) => {
  await using stack = new AsyncDisposableStack();
  const stage = await startStage(stack);
  const program = stack.use(startLibraries("bullmq.mjs", stage.port));
  await killInTurn(stage, new Map(WORKLOADS.map((name) => [name, program])), { kills: 2, rounds: 3 });
  program.signal("SIGTERM");
  for (const name of WORKLOADS) await t.step(name, () => assertSucceeds(name, program));
});
