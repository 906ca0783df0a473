/** Three machines change their password and their secret under writes. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Counter } from "../harness/counter.ts";
import {
  CLIENT_TIMEOUT_MS,
  eventually,
  KvProcess,
  runKv,
  settles,
  TempDirectory,
} from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { Connection } from "../../releases/connection.ts";
import { needs } from "../../runner/tools.ts";
import type { Session } from "../../../core/coordination/coordinator.ts";
import { zookeeperCoordinator } from "../../../core/coordination/zookeeper.ts";
import { systemClock, systemRandom } from "../../../core/platform/system.ts";

const HOSTS = [1, 2, 3].map(ownHost);

class Machines {
  readonly all: ServerMachine[];
  readonly #tls: string[];

  constructor(private readonly stack: AsyncDisposableStack, readonly path: string, hasTls: boolean) {
    this.#tls = hasTls ? ["--tls", `${path}/certs/node`] : [];
    this.all = HOSTS.map((host) => stack.use(new ServerMachine(this.#argsOf(host, "old"))));
  }

  kv(password: string, ...args: string[]) {
    return runKv([...args, "--addr", HOSTS.join(), ...this.#tls], {
      via: ["env", `KV_REDIS_PASSWORD=${password}`],
    });
  }

  async healthy(password: string): Promise<void> {
    await Promise.all(this.all.map(({ process }) => process.ready("redis")));
    await eventually(
      "healthy",
      async () => (await this.kv(password, "status")).out.startsWith("verdict: healthy"),
      500,
    );
  }

  async restart(i: number, password: string): Promise<void> {
    const machine = this.all[i]!;
    await machine.stop();
    machine.args = this.#argsOf(HOSTS[i]!, password);
    machine.start();
  }

  /** Through a `kv redis`, which with TLS has no password of its own. */
  async connect(password: string): Promise<Connection> {
    const flags = this.#tls.length > 0 ? [...this.#tls, "--plain"] : [];
    const args = [
      "redis",
      "--listen",
      "127.0.0.1:",
      "--addr",
      HOSTS.join(),
      "--timeout-ms",
      `${CLIENT_TIMEOUT_MS}`,
    ];
    const via = ["env", `KV_REDIS_PASSWORD=${flags.length > 0 ? "" : password}`];
    const proxy = this.stack.use(new KvProcess([...args, ...flags], { via }));
    const redis = this.stack.use(new Connection(await proxy.ready("redis")));
    await redis.send("AUTH", password);
    return redis;
  }

  ask(i: number, ...commands: string[]): Promise<string> {
    const address = `${HOSTS[i]}:6379`;
    if (this.#tls.length === 0) return redisReplies(address, ...commands);
    return redisReplies({ address, ca: Deno.readTextFileSync(`${this.path}/certs/ca.crt`) }, ...commands);
  }

  #argsOf(host: string, password: string): string[] {
    const limits = ["--memory-bytes-max", "1GiB", "--timeout-ms", `${CLIENT_TIMEOUT_MS}`];
    const own = ["--bind", host, "--dir", `${this.path}/${host}`, "--requirepass", password];
    return [...own, "--peers", HOSTS.join(), ...limits, ...this.#tls];
  }
}

for (const hasTls of [false, true]) {
  Deno.test(
    `passwords: a rotation ${hasTls ? "with" : "without"} TLS fails no request`,
    needs("zookeeper"),
    async () => {
      await using stack = new AsyncDisposableStack();
      const { path } = stack.use(await TempDirectory.make());
      for (const words of hasTls ? [["ca"], ["node", ...HOSTS]] : []) {
        await runKv(["cert", ...words], { cwd: path });
      }
      const machines = new Machines(stack, path, hasTls);
      await machines.healthy("old");
      await (await machines.connect("old")).send("ACL", "SETUSER", "default", ">new");
      const counter = stack.use(new Counter(await machines.connect("new")));
      for (const i of HOSTS.keys()) {
        assertMatch(await machines.ask(i, "AUTH old", "INCR other"), /^\+OK :\d+$/);
        await machines.restart(i, "new");
        await machines.healthy("new");
      }
      for (const i of HOSTS.keys()) {
        assertMatch(await machines.ask(i, "AUTH old", "AUTH new", "INCR other"), /^-WRONGPASS.* \+OK :\d+$/);
      }
      await counter[Symbol.asyncDispose]();
      assertEquals(counter.failures, []);
    },
  );
}

/** No server creates this znode anew, as it does its own when its session has expired. */
const OTHER_ZNODE = "/kv/other";

function sessionWith(secret: string): Promise<Session> {
  const ports = { clock: systemClock, random: systemRandom, log: () => {} };
  const options = { servers: [`${HOSTS[0]}:11666`], sessionTimeoutMs: 10_000, callTimeoutMs: 10_000 };
  return zookeeperCoordinator({
    ...ports,
    ...options,
    login: { secrets: () => [secret], isRequired: () => true },
  }).open();
}

async function readZnodes(secret: string): Promise<PromiseSettledResult<unknown>[]> {
  const session = await sessionWith(secret);
  const read = async (path: string) => assert(await session.get(path), path);
  return await Promise.allSettled(["/kv/ring", OTHER_ZNODE].map(read)).finally(() => session.close());
}

Deno.test(
  "passwords: after a leak, neither the password nor the former secret opens a znode",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const machines = new Machines(stack, path, false);
    await machines.healthy("old");
    const secret = () => Deno.readTextFileSync(`${path}/${HOSTS[0]}/kv-server/secrets`).split("\n")[0]!;
    const outcomes = async (secret: string) => (await readZnodes(secret)).map(({ status }) => status).join();
    const leaked = secret();
    const session = await sessionWith(leaked);
    await session.create(OTHER_ZNODE, "", "persistent").finally(() => session.close());
    assertEquals(await outcomes(leaked), "fulfilled,fulfilled");

    assertEquals(await machines.ask(0, "AUTH old", "CONFIG SET requirepass new"), "+OK +OK");
    const own = stack.use(new Connection(`${HOSTS[1]}:6379`));
    await own.send("AUTH", "new");
    const counter = stack.use(new Counter(own));
    const { code, err } = await machines.kv("new", "admin", "rotate-secret");
    assertEquals(code, 0, err);
    await settles(
      "ZooKeeper serves",
      async () => assertEquals(await outcomes(secret()), "fulfilled,fulfilled"),
    );
    assertEquals(await outcomes(leaked), "rejected,rejected");

    await machines.restart(0, "old");
    await machines.healthy("new");
    await machines.all[0]!.process.errorLine(/configured password is not valid/);
    assertMatch((await machines.kv("old", "get", "counter")).err, /password is another/);
    await assertRejects(
      () => stack.use(new Connection(`${HOSTS[0]}:6379`)).send("AUTH", "old"),
      Error,
      "WRONGPASS",
    );
    await counter[Symbol.asyncDispose]();
    assertEquals(counter.failures, []);
  },
);
