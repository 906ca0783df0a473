/** Unchanged Redis clients and libraries behind one front end, while data nodes are killed. */

import { assertEquals, assertMatch } from "@std/assert";
import { Cluster } from "./harness/cluster.ts";
import { inSync } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { eventually, KvProcess, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { hasRedisCli, hasRedisPy, portOf, PYTHON, redisCli, startLibraries } from "./redis/programs.ts";

const OF_NPM = [
  "ioredis",
  "node-redis",
  "connect-redis",
  "rate-limiter-flexible",
  "redlock",
  "@socket.io/redis-adapter",
];
/** Each client makes this many rounds between two faults. */
const ROUNDS = 4;

/** Waits until the workload has made some more rounds, or has failed. */
async function progress(program: KvProcess, name: string): Promise<void> {
  const rounds = () => program.out.split(`round ${name}\n`).length;
  const wanted = rounds() + ROUNDS;
  await eventually(
    `${name} goes on`,
    () => rounds() >= wanted || program.hasEnded || program.out.includes(`failed ${name}`) || undefined,
  );
}

Deno.test("Redis libraries while data nodes are killed", async (t) => {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await TempDirectory.make()).path;
  const { addresses: zk } = stack.use(await Ensemble.start(directory, 1));
  const nodeFlags = ["--redis", "127.0.0.1:"];
  const cluster = stack.use(await Cluster.start({ zk, directory, masters: 1, data: 3, nodeFlags }));
  const observer = stack.use(openObserver(cluster.masterAddresses));
  await inSync(observer, cluster.nodes, 3);
  // On a busy machine a failover may take longer than the default timeout.
  const flags = ["--listen", "127.0.0.1:", "--addr", cluster.masterAddresses.join(), "--timeout-ms", "60000"];
  const frontEnd = stack.use(new KvProcess(["redis", ...flags]));
  const port = portOf(await frontEnd.ready("redis"));

  const npm = stack.use(startLibraries("libraries.mjs", port));
  const workloads = new Map(OF_NPM.map((name) => [name, npm]));
  if (hasRedisPy) {
    const args = [`${import.meta.dirname}/redis/redis_py.py`, port];
    workloads.set("redis-py", stack.use(new KvProcess(args, { program: PYTHON })));
  }
  const counting = ["-p", port, "-r", "-1", "-i", "0.05", "incr", "cli"];
  const cli = hasRedisCli ? stack.use(new KvProcess(counting, { program: "redis-cli" })) : undefined;
  const allProgress = () => Promise.all([...workloads].map(([name, program]) => progress(program, name)));

  await allProgress();
  for (const node of cluster.dataNodes.slice(0, 2)) {
    await node.process.kill();
    await allProgress();
    await cluster.restart(node);
    await inSync(observer, cluster.nodes, 3);
  }
  await allProgress();
  for (const program of new Set(workloads.values())) program.signal("SIGTERM");
  await cli?.kill();

  for (const name of [...OF_NPM, "redis-py"]) {
    const program = workloads.get(name);
    const fn = async () =>
      assertEquals((await program!.line(new RegExp(`^(ok|failed) ${name}.*`)))[0], `ok ${name}`);
    await t.step({ name, ignore: program === undefined, fn });
  }
  await t.step({
    name: "redis-cli, also at the ports of the data nodes",
    ignore: cli === undefined,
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
