/** Commands of a million keys and of 500 MiB, on three nodes of each layout, through the death of a node. */

import { assertEquals } from "@std/assert";
import { Connection } from "../../differential/resp.ts";
import { LAYOUTS, MSN_OF } from "../../layouts.ts";
import { needs } from "../../runner/tools.ts";
import { Cluster } from "../harness/cluster.ts";
import { inSync } from "../harness/health.ts";
import { openObserver } from "../harness/load.ts";
import { KvProcess, TempDirectory } from "../harness/process.ts";
import { Ensemble } from "../harness/zookeepers.ts";
import { portOf } from "../redis/programs.ts";

const APPEND = `local value = string.rep('x', ARGV[2])
  for i = 1, ARGV[1] do redis.call('append', 'big' .. i, value) end return 'done'`;
const COUNT = `local count, length = 0, tonumber(ARGV[2])
  for i = 1, ARGV[1] do if redis.call('strlen', 'big' .. i) == length then count = count + 1 end end
  return count`;

for (const layout of LAYOUTS) {
  for (const [keys, bytes] of [["1000000", "8"], ["64000", "8192"]] as const) {
    Deno.test(
      `a script writes ${keys} keys of ${bytes} bytes once, though a node dies at its commit: ${layout}`,
      needs("zookeeper"),
      async () => {
        await using stack = new AsyncDisposableStack();
        const directory = stack.use(await TempDirectory.make()).path;
        const { addresses: zk } = stack.use(await Ensemble.start(directory, 1));
        const shape = { msn: MSN_OF[layout], masters: 1, data: 1, standbys: 2 };
        const cluster = stack.use(await Cluster.start({ zk, directory, ...shape }));
        await inSync(stack.use(openObserver(cluster.masterAddresses)), cluster.nodes, 3);
        const flags = ["--listen", "127.0.0.1:", "--addr", cluster.masterAddresses.join()];
        const port = portOf(await stack.use(new KvProcess(["redis", ...flags])).ready("redis"));
        const redis = stack.use(await Connection.open(Number(port)));
        const call = async (...words: string[]) => (await redis.send([words]))[0]!.text;

        assertEquals(await call("EVAL", APPEND, "0", keys, bytes), "done");
        await cluster.dataNodes[0]!.process.kill();
        assertEquals(await call("EVAL", COUNT, "0", keys, bytes), keys);
      },
    );
  }
}
