/** Job libraries with a backlog of KV_BACKLOG_JOBS (100,000) and payloads of 10 MB, on both layouts, while nodes die. */

import { assert, assertEquals } from "@std/assert";
import { inSync } from "../harness/health.ts";
import { eventually, KvProcess, pause } from "../harness/process.ts";
import { startStage } from "../redis/failovers.ts";
import { startLibraries } from "../redis/programs.ts";
import { LAYOUTS } from "../../layouts.ts";
import { needs, PYTHON } from "../../runner/tools.ts";
import { ownerAddress } from "../../../core/ring/ring.ts";

const SIZES = [Deno.env.get("KV_BACKLOG_JOBS") ?? "100000", "10000000"];
const STEP_PATIENCE_MS = 600_000;
/** So that the step's first command is in flight. */
const KILL_AFTER_MS = 300;

const run = (program: string, file: string) => (port: string) =>
  new KvProcess([`${import.meta.dirname}/../redis/backlog/${file}`, port, ...SIZES], { program });

const LIBRARIES = [
  ["BullMQ", needs("zookeeper"), (port: string) => startLibraries("backlog/bullmq.mjs", port, ...SIZES)],
  ["RQ", needs("zookeeper", "rq"), run(PYTHON, "rq_backlog.py")],
  ["Celery", needs("zookeeper", "celery", "redis-py"), run(PYTHON, "celery_backlog.py")],
  ["Sidekiq", needs("zookeeper", "sidekiq"), run("ruby", "sidekiq.rb")],
] as const;

for (const layout of LAYOUTS) {
  for (const [name, tools, start] of LIBRARIES) {
    Deno.test(`${name} gets through a backlog on a ${layout} cluster`, tools, async () => {
      await using stack = new AsyncDisposableStack();
      const { cluster, observer, port } = await startStage(stack, layout);
      const program = stack.use(start(port));
      const steps = () => program.out.match(/^step .*/gm) ?? [];
      const struck = new Set<string>();
      for (let seen = 0;; seen = steps().length) {
        await eventually(
          `the end of ${steps().at(-1)}`,
          () => steps().length > seen || program.hasEnded,
          50,
          STEP_PATIENCE_MS,
        );
        if (program.hasEnded) break;
        if (struck.has(steps().at(-1)!)) continue;
        struck.add(steps().at(-1)!);
        await pause(KILL_AFTER_MS);
        const owner = ownerAddress(await observer.client.ring(), 0);
        const node = cluster.nodes.find(({ address }, i) =>
          layout === "sharded" ? i === struck.size % 3 : address === owner
        )!;
        await node.process.kill();
        await cluster.restart(node);
        await inSync(observer, cluster.nodes, 3, STEP_PATIENCE_MS);
      }
      assertEquals(program.out.trim().split("\n").at(-1), `ok ${name}`, program.err.slice(-4000));
      assert(struck.size > 0);
    });
  }
}
