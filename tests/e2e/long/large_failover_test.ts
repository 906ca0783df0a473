/** BullMQ on the systemd units' command lines, while three data nodes with KV_KEYS keys (1,500,000) are killed in turn. */

import { assertEquals } from "@std/assert";
import { needs } from "../../runner/tools.ts";
import { Machine, Unit } from "../harness/deployment.ts";
import { inSync } from "../harness/health.ts";
import { openObserver } from "../harness/load.ts";
import { runKv, TempDirectory } from "../harness/process.ts";
import { allProgress, assertSucceeds, startBullMq } from "../redis/failovers.ts";
import { portOf } from "../redis/programs.ts";

const KEYS = Number(Deno.env.get("KV_KEYS") ?? 1_500_000);
/** Each import gets the harness's whole timeout. */
const KEYS_PER_IMPORT = 250_000;
const ROUNDS = 5;

async function kv(master: Unit, args: readonly string[], stdin = ""): Promise<string> {
  const { code, out, err } = await runKv([...args, "--addr", master.address], { stdin });
  assertEquals(code, 0, err);
  return out;
}

async function fill(master: Unit): Promise<void> {
  for (let first = 0; first < KEYS; first += KEYS_PER_IMPORT) {
    const line = (i: number) => `{"key":"${i}","value":"${`${first + i}`.padEnd(100, ".")}"}\n`;
    const lines = Array.from({ length: Math.min(KEYS_PER_IMPORT, KEYS - first) }, (_, i) => line(i));
    await kv(master, ["import", "--prefix", `filled/${first}/`], lines.join(""));
  }
}

Deno.test(
  "deployed nodes with many keys are killed in turn, and each job runs once",
  needs("debian-zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const first = new Machine(`${path}/0`);
    const others = [1, 2].map((i) => new Machine(`${path}/${i}`));
    Deno.writeTextFileSync(first.cfg, `minInSync: ${Deno.env.get("KV_MIN_IN_SYNC") ?? 2}\n`, {
      append: true,
    });
    for (const { cfg } of others) Deno.copyFileSync(first.cfg, cfg);
    stack.use(first.startZooKeeper());
    const master = new Unit("kv-master", first);
    await stack.use(master.start()).ready("master");
    const nodes = [first, ...others].map((machine) => {
      const unit = new Unit("kv-node@data", machine);
      return { name: unit.address, announced: unit, unit, process: stack.use(unit.start()) };
    });
    const observer = stack.use(openObserver([master.address]));
    await inSync(observer, nodes, 3);
    await fill(master);

    const frontEnd = stack.use(new Unit("kv-redis", first, master.address).start());
    const { program, workloads } = startBullMq(stack, portOf(await frontEnd.ready("redis")));
    for (const { unit, process } of nodes) {
      await allProgress(workloads, ROUNDS);
      await inSync(observer, nodes, 3);
      await process.kill();
      await allProgress(workloads, ROUNDS);
      await stack.use(unit.start()).ready("data");
    }
    await inSync(observer, nodes, 3);
    await allProgress(workloads, ROUNDS);
    program.signal("SIGTERM");
    for (const name of workloads.keys()) await assertSucceeds(name, program);
    assertEquals(Number(await kv(master, ["count", "filled/"])), KEYS);
  },
);
