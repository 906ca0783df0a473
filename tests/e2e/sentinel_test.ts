/** The Sentinel modes of real clients, on a single-slot cluster whose owners die with their front ends. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Cluster } from "./harness/cluster.ts";
import { inSync } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { eventually, KvProcess, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { allProgress, assertSucceeds } from "./redis/failovers.ts";
import { redisReplies } from "./redis/inline.ts";
import { portOf, redisCli, startLibraries } from "./redis/programs.ts";
import { needs, PYTHON } from "../runner/tools.ts";
import { addressOf, ownerAddress } from "../../core/ring/ring.ts";

Deno.test(
  "Sentinel: clients follow the owner's front end",
  needs("zookeeper", "redis", "redis-py", "sidekiq"),
  async (t) => {
    await using stack = new AsyncDisposableStack();
    Deno.env.set("KV_REDIS_PASSWORD", crypto.randomUUID());
    stack.defer(() => Deno.env.delete("KV_REDIS_PASSWORD"));
    const directory = stack.use(await TempDirectory.make()).path;
    const { addresses: zk } = stack.use(await Ensemble.start(directory, 1));
    // By default the last of three nodes would refuse writes.
    const nodeFlags = ["--redis", "127.0.0.1:", "--min-in-sync", "1"];
    const shape = { msn: 1, masters: 1, data: 1, standbys: 2, nodeFlags };
    const { nodes, masterAddresses } = stack.use(await Cluster.start({ zk, directory, ...shape }));
    const observer = stack.use(openObserver(masterAddresses));
    await inSync(observer, nodes, 3);
    const ports = await Promise.all(nodes.map(async ({ process }) => portOf(await process.ready("redis"))));
    const ask = (port: string, ...words: string[]) => redisCli(["-p", port, "sentinel", ...words]);
    const owner = async () => {
      const address = ownerAddress(await observer.client.ring(), 0);
      return nodes.findIndex((node) => node.address === address);
    };
    const names = (port: string) =>
      eventually(
        "it names the owner's front end",
        async () =>
          await ask(port, "get-master-addr-by-name", "mymaster") === `127.0.0.1\n${ports[await owner()]}`,
      );

    await t.step("discovery needs no password, and opens nothing else", async () => {
      for (const port of ports) {
        await names(port);
      }
      await eventually(
        "it lists the others",
        async () => (await ask(ports[0]!, "sentinels", "mymaster")).includes(ports[2]!),
      );
      assertEquals(await ask(ports[0]!, "get-master-addr-by-name", "other"), "");
      assertMatch(await ask(ports[0]!, "master", "other"), /No such master/);
      for (const command of ["GET a", "PING", "PSUBSCRIBE *", "SUBSCRIBE +switch-master news"]) {
        assertMatch(await redisReplies(`127.0.0.1:${ports[0]}`, command), /^-NOAUTH/);
      }
    });

    const env = [`SENTINELS=${ports}`, "PYTHONDONTWRITEBYTECODE=1"];
    const start = (...command: string[]) =>
      stack.use(
        new KvProcess([...env, ...command], {
          program: "env",
          cwd: `${import.meta.dirname}/redis`,
          group: true,
        }),
      );
    const ioredis = stack.use(startLibraries("sentinel.mjs", ...ports));
    const worker = start("sidekiq", "--require", "./sentinel.rb");
    const workloads = new Map([
      ["ioredis", ioredis],
      ["failoverDetector", ioredis],
      ["redis-py", start(PYTHON, "sentinel.py", ...ports)],
      ["Sidekiq", start("ruby", "sentinel.rb")],
    ]);
    const subscribers = ports.map((port) => start("redis-cli", "-p", port, "subscribe", "+switch-master"));
    for (const subscriber of subscribers) await subscriber.line(/^1$/);

    await t.step("two owners die in turn", async () => {
      for (const _ of [1, 2]) {
        await allProgress(workloads, 5);
        // A slow follower may have left the in-sync set, and could not take over.
        await eventually("all live nodes are in sync", async () => {
          const ring = await observer.client.ring();
          const synced = ring.slots[0]!.isr.map((ref) => addressOf(ring, ref));
          return nodes.every(({ address, process }) => process.hasEnded || synced.includes(address));
        });
        const former = await owner();
        await nodes[former]!.process.kill();
        const witness = nodes.findIndex(({ process }) => !process.hasEnded);
        await subscribers[witness]!.line(new RegExp(`^mymaster 127.0.0.1 ${ports[former]} 127.0.0.1 \\d+$`));
        await names(ports[witness]!);
      }
      await allProgress(workloads, 5);
      for (const program of new Set(workloads.values())) program.signal("SIGTERM");
      for (const workload of workloads) await assertSucceeds(...workload);
      assert(!worker.hasEnded, worker.err);
    });
  },
);
