/** BullMQ, unchanged and with its default options, while data nodes are killed. Every job runs exactly once. */

import { assertSucceeds, killInTurn, startStage } from "./redis/failovers.ts";
import { portOf, startLibraries } from "./redis/programs.ts";
import { needs } from "../runner/tools.ts";

const WORKLOADS = ["jobs, delays and retries", "priorities", "flows across queues"];

Deno.test("BullMQ while data nodes are killed", needs("zookeeper"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const stage = await startStage(stack);
  // The last data node is not killed.
  const other = portOf(await stage.cluster.dataNodes[2]!.process.ready("redis"));
  const program = stack.use(startLibraries("bullmq.mjs", stage.port, other));
  await killInTurn(stage, new Map(WORKLOADS.map((name) => [name, program])), { kills: 2, rounds: 2 });
  program.signal("SIGTERM");
  for (const name of WORKLOADS) await t.step(name, () => assertSucceeds(name, program));
});
