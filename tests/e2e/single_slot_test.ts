/** How a single-slot cluster changes its one data node. */

import { assertEquals, assertMatch } from "@std/assert";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

Deno.test(
  "single slot: a second data node stands by, takes over at a drain, and can be replaced by force",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const { addresses } = stack.use(await Ensemble.start(path, 1));
    const start = (...args: string[]) =>
      stack.use(new KvProcess([...args, "--zk", `${addresses}`, "--msn", "1", "--addr", "127.0.0.1:"]));
    const startData = (name: string) => start("data", "--data", `${path}/${name}`);
    const master = await start("master").ready("master");
    const kv = async (...args: string[]) => {
      const { code, out, err } = await runKv([...args, "--addr", master]);
      assertEquals(code, 0, out + err);
      return out.trim();
    };
    const shows = (pattern: RegExp) =>
      settles(
        `${pattern}`,
        async () => assertMatch((await runKv(["status", "--verbose", "--addr", master])).out, pattern),
        500,
      );

    const first = startData("a");
    const address = await first.ready("data");
    await kv("put", "a", "7");
    const second = startData("b");
    await second.errorLine(/a single-slot cluster has one data node/);
    await shows(/2 replicas in sync/);
    await kv("admin", "drain", address);
    await second.ready("data");
    await first.kill();
    await shows(/1 replica in sync/);
    assertEquals(await kv("get", "a"), "7");

    await second.kill();
    const third = await startData("c").ready("standby");
    await shows(/force-owner/);
    await kv(
      "admin",
      "force-owner",
      "0",
      third,
      "--accept-data-loss",
      "--accept-empty",
      "--owner-is-dead",
      "--yes",
    );
    assertEquals(await kv("add", "a"), "1");
  },
);
