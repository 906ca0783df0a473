/** BullMQ, unchanged and with its default options, while data nodes are killed. Every job runs exactly once. */

import { assertSucceeds, killInTurn, startBullMq, startStage } from "./redis/failovers.ts";
import { portOf } from "./redis/programs.ts";
import { needs } from "../runner/tools.ts";

Deno.test("BullMQ while data nodes are killed", needs("zookeeper"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const stage = await startStage(stack);
  // The last data node is not killed.
  const other = portOf(await stage.cluster.dataNodes[2]!.process.ready("redis"));
  const { program, workloads } = startBullMq(stack, stage.port, other);
  await killInTurn(stage, workloads, { kills: 2, rounds: 2 });
  program.signal("SIGTERM");
  for (const name of workloads.keys()) await t.step(name, () => assertSucceeds(name, program));
});
