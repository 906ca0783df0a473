/** The manual's move to another layout, from three machines with TLS and a password. */

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { allProgress, assertSucceeds } from "../redis/failovers.ts";
import { redisReplies } from "../redis/inline.ts";
import { startLibraries } from "../redis/programs.ts";
import { needs } from "../../runner/tools.ts";

const OLD = [1, 2, 3].map(ownHost);
const NEW = [ownHost(4)];
const PASSWORD = crypto.randomUUID();
const SENTINEL = ["--sentinel-port", "26379"];
const POLL_MS = 200;

Deno.test(
  "clients of all kinds keep their addresses and logins through a move",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    for (const words of [["ca"], ["node", ...OLD, ...NEW]]) await runKv(["cert", ...words], { cwd: path });
    const tls = ["--tls", `${path}/certs/node`];
    const caFile = `${path}/certs/ca.crt`;
    async function found(hosts: readonly string[], ...flags: string[]): Promise<ServerMachine[]> {
      const common = [
        ...tls,
        "--requirepass",
        PASSWORD,
        "--memory-bytes-max",
        "1GiB",
      ];
      const machines = hosts.map((host) =>
        stack.use(new ServerMachine([...common, "--bind", host, "--dir", `${path}/${host}`, ...flags]))
      );
      await Promise.all(machines.map(({ process }) => process.ready("redis")));
      return machines;
    }
    const old = await found(
      OLD,
      "--peers",
      OLD.join(),
      "--shards",
      "3",
      "--shard-port",
      "7000",
      "--notify-keyspace-events",
      "Ex",
      ...SENTINEL,
    );
    await found(NEW, "--shards", "6", "--addr", `${NEW[0]}:9666`);
    const atOld = ["--addr", OLD.join(), ...tls];
    const ask = (login: string, command: string, port = 6379) =>
      redisReplies(
        { address: `${OLD[0]}:${port}`, ca: Deno.readTextFileSync(caFile) },
        `AUTH ${login}`,
        command,
      ).catch(String);
    const succeeds = async (login: string, command: string) => await ask(login, command) === "+OK +OK";
    await eventually("the user exists", () => succeeds(PASSWORD, "ACL SETUSER app on >hush ~app:* +@all"));
    const token = (await runKv(["user", "add", "native", "--token", ...atOld])).out.trim().split("=")[1]!;

    const acknowledged: string[] = [];
    async function write(): Promise<boolean> {
      const key = `app:${crypto.randomUUID()}`;
      return await succeeds("app hush", `SET ${key} 1`) && acknowledged.push(key) > 0;
    }
    await eventually("the old cluster takes a write", write);
    const setup = { hosts: OLD, port: 7000, shards: 3, shardsAfterMove: 1, password: PASSWORD, caFile };
    const program = stack.use(startLibraries("cluster_clients.mjs", JSON.stringify(setup), ...OLD));
    const workloads = new Map(["ioredis", "node-redis", "BullMQ"].map((name) => [name, program]));
    await allProgress(workloads, 1);

    const flags = ["--follow", "--final", "--pause-max", "1m", "--target-ca", caFile, ...atOld];
    const move = stack.use(new KvProcess(["export", `rediss://:${PASSWORD}@${NEW[0]}`, ...flags]));
    await eventually("the export ends", () => write().then(() => move.hasEnded), POLL_MS);
    assertEquals(await move.ended(), 0, move.err);
    assertNotMatch(move.err, /warning: .*the user/);

    await Promise.all(old.map((machine) => machine.stop()));
    const replacing = ["--addr", NEW.join(), ...tls, ...SENTINEL, "--shard-port", "7000-7002"];
    await Promise.all(
      OLD.map((host) =>
        stack.use(new KvProcess(["redis", "--listen", `${host}:6379`, ...replacing])).ready("redis")
      ),
    );
    await eventually("the new cluster takes a write", write);
    await settles("the old addresses serve all that has moved", async () => {
      assertEquals(await ask(PASSWORD, `EXISTS ${acknowledged.join(" ")}`), `+OK :${acknowledged.length}`);
      assertMatch(await ask(token, "ACL WHOAMI"), /^\+OK .*native$/);
      assertMatch(await ask(PASSWORD, "CONFIG GET notify-keyspace-events"), / xE$/);
      assertMatch(
        await ask(PASSWORD, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", 26379),
        new RegExp(`${OLD[0]} .*6379$`),
      );
    }, POLL_MS);
    assertMatch(await ask("wrong", "CLUSTER SLOTS", 7001), /-NOAUTH/);
    await allProgress(workloads, 3).catch((cause) => {
      throw new Error([...new Set(program.out.split("\n").slice(-50)), program.err].join("\n"), { cause });
    });
    program.signal("SIGTERM");
    for (const name of workloads.keys()) await assertSucceeds(name, program);
  },
);
