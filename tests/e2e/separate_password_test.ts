/** A password guards every port of separate processes and of kv up, and ZooKeeper. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { redisReplies } from "./redis/inline.ts";
import { Credentials } from "../../core/cluster/credentials.ts";
import { CoordinatorError } from "../../core/coordination/coordinator.ts";
import { zookeeperCoordinator } from "../../core/coordination/zookeeper.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";
import { needs } from "../runner/tools.ts";
import { temporaryEnsemble } from "../zookeeper/ensemble.ts";

const newAddress = () => `127.0.0.1:${freePort()}`;

/** The addresses of one process. */
const newPlace = () => ({ grpc: newAddress(), redis: newAddress(), http: newAddress() });

function kv(password: string, ...args: string[]) {
  return runKv(args, { via: ["env", `KV_REDIS_PASSWORD=${password}`] });
}

async function metricsStatus(address: string, password: string): Promise<number> {
  const response = await fetch(`http://${address}/metrics`, {
    headers: { authorization: `Bearer ${password}` },
  });
  await response.body?.cancel();
  return response.status;
}

/** Reads a znode as a client that knows these secrets. */
async function readZnode(zk: string, path: string, ...secrets: string[]): Promise<string> {
  const ports = { clock: systemClock, random: systemRandom, log: () => {} };
  const login = { secrets: () => secrets, isRequired: () => false };
  const options = { servers: [zk], sessionTimeoutMs: 10_000, callTimeoutMs: 10_000, login };
  const session = await zookeeperCoordinator({ ...ports, ...options }).open();
  return (await session.get(path).finally(() => session.close()))?.data ?? "";
}

Deno.test(
  "separate processes: a later password closes every door, and shuts no server out",
  needs("zookeeper"),
  async (t) => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const zk = stack.use(await temporaryEnsemble(1)).addresses;
    const places = { master: newPlace(), data: newPlace(), standby: newPlace() };
    const { master, data, standby } = places;
    const start = (role: keyof typeof places, password = "", state = "state") => {
      const { grpc, redis, http } = places[role];
      const own = role === "master" ? [] : ["--data", `${path}/${role}`, "--redis", redis];
      const args = [role, "--addr", grpc, "--http", http, "--zk", zk, "--msn", "1", ...own];
      const via = ["env", `KV_REDIS_PASSWORD=${password}`, `XDG_STATE_HOME=${path}/${state}`];
      return stack.use(new KvProcess(args, { via }));
    };
    let running = [start("master"), start("data")];
    const killAll = () => Promise.all(running.map((process) => process.kill()));
    await running[1]!.ready("redis");

    await t.step("CONFIG SET requirepass", async () => {
      const readable = await readZnode(zk, "/kv/secret");
      assertMatch(readable, /^[0-9a-f]{64}$/);
      assertEquals(await redisReplies(data.redis, "SET a 1", "CONFIG SET requirepass first"), "+OK +OK");
      for (const znode of ["secret", "ring", `data/${data.grpc}`]) {
        await settles(
          znode,
          () => assertRejects(() => readZnode(zk, `/kv/${znode}`, readable), CoordinatorError, "ACL denies"),
        );
      }
      for (const { grpc, http } of [master, data]) {
        assertMatch((await kv("", "get", "a", "--addr", grpc)).err, /password is needed/);
        assertEquals([await metricsStatus(http, ""), await metricsStatus(http, "first")], [401, 200]);
      }
      assertEquals((await kv("first", "get", "a", "--addr", master.grpc)).out.trim(), "1");
    });

    await t.step("a new node needs the password", async () => {
      const stranger = start("standby", "wrong");
      await stranger.errorLine(/ZooKeeper refuses this server.*do not accept.*KV_REDIS_PASSWORD/);
      await stranger.kill();
      running.push(start("standby", "first"));
      await running[2]!.ready("redis");
      assertEquals(
        await redisReplies(standby.redis, "AUTH first", "CONFIG SET requirepass second"),
        "+OK +OK",
      );
    });

    await t.step("a full restart needs none", async () => {
      await killAll();
      running = [start("master"), start("data"), start("standby", "first")];
      await Promise.all(running.slice(1).map((node) => node.ready("redis")));
      assertMatch(
        await redisReplies(standby.redis, "AUTH first", "AUTH second", "INCR a"),
        /^-WRONGPASS.* \+OK :2$/,
      );
    });

    await t.step("a full restart with another one, where the master has lost its secret", async () => {
      await killAll();
      running = [start("master", "third", "lost"), start("data", "third"), start("standby", "third")];
      await Promise.all(running.slice(1).map((node) => node.ready("redis")));
      await settles(
        "the change",
        async () => assertMatch(await redisReplies(data.redis, "AUTH second"), /^-WRONGPASS/),
      );
      assertEquals(await redisReplies(data.redis, "AUTH third", "INCR a"), "+OK :3");
    });

    await t.step("the metrics of a proxy", async () => {
      const { redis, http } = newPlace();
      const args = ["redis", "--listen", redis, "--http", http, "--addr", master.grpc];
      await stack.use(new KvProcess(args, { via: ["env", "KV_REDIS_PASSWORD=third"] })).ready("redis");
      assertEquals([await metricsStatus(http, ""), await metricsStatus(http, "third")], [401, 200]);
    });
  },
);

Deno.test(
  "separate processes: a master alone closes ZooKeeper, and gets back in without its disk",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const zk = stack.use(await temporaryEnsemble(1)).addresses;
    const master = newAddress();
    const start = (role: string, address: string, directory: string) => {
      const args = [role, "--addr", address, "--zk", zk, "--msn", "1", "--data", `${path}/${directory}`];
      return stack.use(new KvProcess(args, { via: ["env", "KV_REDIS_PASSWORD=pw"] }));
    };
    const first = start("master", master, "lost");
    await first.ready("master");
    for (const znode of ["secret", "ring"]) {
      await settles(
        znode,
        () => assertRejects(() => readZnode(zk, `/kv/${znode}`), CoordinatorError, "ACL denies"),
      );
    }
    const founding = Credentials.ofSeparateProcess("pw", false).foundingSecret!;
    assertMatch(await readZnode(zk, "/kv/secret", founding), /^closed /);
    await first.kill();
    await start("master", master, "new").ready("master");
    await start("data", newAddress(), "data").ready("data");
    assertEquals((await kv("pw", "put", "a", "1", "--addr", master)).code, 0);
    await settles(
      "the founding secret",
      () => assertRejects(() => readZnode(zk, "/kv/ring", founding), CoordinatorError, "ACL denies"),
    );
  },
);

for (const mode of [[], ["--zookeeper"]]) {
  const name = `${["kv up", ...mode].join(" ")}: a later password closes its ports, also after a restart`;
  Deno.test(name, mode.length > 0 ? needs("zookeeper") : {}, async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const zk = mode.length > 0 ? ["--zk", stack.use(await temporaryEnsemble(1)).addresses] : [];
    const { grpc, redis, http } = newPlace();
    const size = ["--masters", "1", "--data", "1", "--msn", "13"];
    const args = [
      "up",
      ...mode,
      ...zk,
      ...size,
      "--dir",
      path,
      "--addr",
      grpc,
      "--redis",
      redis,
      "--http",
      http,
    ];
    {
      await using up = new KvProcess([...args, "--standbys", "0"]);
      await up.errorLine(/^kv is ready/);
      assertEquals(await redisReplies(redis, "SET a 1", "CONFIG SET requirepass pw"), "+OK +OK");
      await settles("the metrics", async () => assertEquals(await metricsStatus(http, ""), 401));
      assertMatch((await kv("", "get", "a", "--addr", grpc)).err, /password is needed/);
      assertEquals(await redisReplies(redis, "AUTH pw", "INCR a"), "+OK :2");
      await settles("the secret", () => assert(Deno.statSync(`${path}/operator-password`).isFile));
    }
    const { code, out, err } = await runKv([...args, "--standbys", "1"], { stdin: "get a\n" });
    assertEquals([code, out.trim().split("\n").at(-1)], [0, "2"], err);
  });
}
