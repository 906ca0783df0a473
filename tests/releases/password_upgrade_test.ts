/** Separate processes of the last release have a password, and their doors close at the end of a rolling upgrade. */

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { LAST_RELEASE } from "./releases.ts";
import { checkOut } from "./sources.ts";
import { freePort } from "../e2e/harness/ports.ts";
import { KvProcess, runKv, settles, TempDirectory } from "../e2e/harness/process.ts";
import { Ensemble } from "../e2e/harness/zookeepers.ts";
import { redisReplies } from "../e2e/redis/inline.ts";
import { needs } from "../runner/tools.ts";

const ROLES = ["master", "standby", "data"] as const;

Deno.test(
  `a rolling upgrade from ${LAST_RELEASE} with a password`,
  needs("zookeeper", "history"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const released = `${await checkOut(LAST_RELEASE, path)}/scripts/kv`;
    const zk = stack.use(await Ensemble.start(path, 1)).addresses;
    const newAddress = () => `127.0.0.1:${freePort()}`;
    const addresses = { master: newAddress(), standby: newAddress(), data: newAddress() };
    const redis = { standby: newAddress(), data: newAddress() };
    const via = ["env", "KV_REDIS_PASSWORD=pw", `XDG_STATE_HOME=${path}/state`];
    const running = new Map<string, KvProcess>();
    const restart = async (role: typeof ROLES[number], program?: string) => {
      await running.get(role)?.[Symbol.asyncDispose]();
      const own = role === "master" ? [] : ["--data", `${path}/${role}`, "--redis", redis[role]];
      const args = [role, "--addr", addresses[role], "--zk", zk, "--msn", "1", ...own];
      const process = stack.use(new KvProcess(args, { program, via }));
      running.set(role, process);
      await process.ready(role === "master" ? "master" : "redis");
    };
    const status = async () => (await runKv(["status", "--addr", addresses.master], { via })).out;
    const assertServes = async () => {
      for (const address of Object.values(redis)) {
        await settles(
          "a write",
          async () => assertEquals(await redisReplies(address, "AUTH pw", "SET a 1"), "+OK +OK"),
        );
      }
    };

    await Promise.all(ROLES.map((role) => restart(role, released)));
    for (const role of ROLES.slice(0, -1)) {
      await restart(role);
      await assertServes();
      assertMatch(await status(), /anybody\s+who\s+reaches\s+the\s+gRPC\s+ports/);
    }
    await restart("data");
    await settles("the doors close", async () => {
      for (const address of Object.values(addresses)) {
        assertMatch((await runKv(["get", "a", "--addr", address])).err, /password is needed/);
      }
    });
    await assertServes();
    assertNotMatch(await status(), /anybody/);
  },
);
