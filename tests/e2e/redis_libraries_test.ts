/** Unchanged Redis clients and libraries behind one front end, while data nodes are killed. */

import { assertEquals, assertMatch } from "@std/assert";
import { KvProcess } from "./harness/process.ts";
import { assertSucceeds, killInTurn, startStage } from "./redis/failovers.ts";
import { portOf, redisCli, startLibraries } from "./redis/programs.ts";
import { isAvailable, needs, PYTHON } from "../runner/tools.ts";

const OF_NPM = [
  "ioredis",
  "node-redis",
  "clientSideCache",
  "connect-redis",
  "rate-limiter-flexible",
  "redlock",
  "@socket.io/redis-adapter",
];

Deno.test("Redis libraries while data nodes are killed", needs("zookeeper"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const stage = await startStage(stack);
  const { cluster, frontEnd, port } = stage;

  const npm = stack.use(startLibraries("libraries.mjs", port));
  const workloads = new Map(OF_NPM.map((name) => [name, npm]));
  if (isAvailable("redis-py")) {
    const args = ["-B", `${import.meta.dirname}/redis/redis_py.py`, port];
    workloads.set("redis-py", stack.use(new KvProcess(args, { program: PYTHON })));
  }
  const counting = ["-p", port, "-r", "-1", "-i", "0.05", "incr", "cli"];
  const cli = isAvailable("redis") ? stack.use(new KvProcess(counting, { program: "redis-cli" })) : undefined;

  await killInTurn(stage, workloads, { kills: 2, rounds: 4 });
  for (const program of new Set(workloads.values())) program.signal("SIGTERM");
  await cli?.kill();

  for (const name of OF_NPM) await t.step(name, () => assertSucceeds(name, npm));
  await t.step({
    name: "redis-py",
    ...needs("redis-py"),
    fn: () => assertSucceeds("redis-py", workloads.get("redis-py")!),
  });
  await t.step({
    name: "redis-cli, also at the ports of the data nodes",
    ...needs("redis"),
    async fn() {
      const counts = cli!.out.trim().split("\n");
      assertEquals(counts, counts.map((_, i) => `${i + 1}`));
      const sets = Array.from({ length: 500 }, (_, i) => `SET bulk:${i} ${i}\r\n`).join("");
      assertMatch(await redisCli(["-p", port, "--pipe"], sets), /errors: 0, replies: 500$/);
      for (const { process } of cluster.dataNodes) {
        const own = portOf(await process.ready("redis"));
        assertEquals(await redisCli(["-p", own, "mget", "bulk:1", "bulk:2", "bulk:499"]), "1\n2\n499");
      }
      assertEquals((await redisCli(["-p", port, "--scan", "--pattern", "bulk:*"])).split("\n").length, 500);
    },
  });
  await t.step("the front end stops at a signal", async () => {
    frontEnd.signal("SIGTERM");
    assertEquals(await frontEnd.ended(), 0, frontEnd.err);
  });
});
