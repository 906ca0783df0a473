/** `kv server` on a network, with the command lines of the manual and the systemd unit. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { unitCommand } from "../harness/deployment.ts";
import { networkTest } from "../harness/network.ts";
import { KvProcess, runKv, TempDirectory } from "../harness/process.ts";
import { ServerMachine, settledOwner } from "../harness/servers.ts";
import { allProgress, assertSucceeds } from "../redis/failovers.ts";
import { redisReplies } from "../redis/inline.ts";
import { startLibraries } from "../redis/programs.ts";
import { manual } from "../runbook/manual.ts";

const PASSWORD = crypto.randomUUID();
const ROUNDS = 20;

networkTest(
  "machines: no job is lost when each is killed and cut off, and then all",
  import.meta.url,
  async (network, t) => {
    await using stack = new AsyncDisposableStack();
    Deno.env.set("KV_REDIS_PASSWORD", PASSWORD);
    const { path } = stack.use(await TempDirectory.make());
    const hosts = ["db1", "db2", "db3"].map((name) => network.addHost(name));
    const addresses = hosts.map(({ address }) => address);
    for (const line of manual.createCertificates(addresses.join(" "))) {
      assertEquals((await runKv(line.split(" ").slice(1), { cwd: path })).code, 0);
    }
    const tls = `${path}/certs/node`;
    const machines = hosts.map(({ name, address, enter }) => {
      const KV_ARGS = manual.unitArguments(address, addresses.join(), tls);
      return stack.use(
        new ServerMachine(unitCommand("kv-server", `${path}/${name}`, { KV_ARGS }).slice(2), { via: enter }),
      );
    });
    const owner = async () => addresses.indexOf(await settledOwner(addresses, ["--tls", tls]));
    await Promise.all(machines.map(({ process }) => process.ready("redis")));
    await owner();
    await t.step("kv redis takes the password", async () => {
      await using front = new KvProcess(["redis", "--plain", "--tls", tls, "--addr", addresses.join()], {
        via: ["env", "-u", "KV_REDIS_PASSWORD"],
      });
      assertMatch(
        await redisReplies(await front.ready("redis"), "AUTH guess", `AUTH ${PASSWORD}`, "SET a 1"),
        /^-WRONGPASS.* \+OK \+OK$/,
      );
    });
    const program = stack.use(startLibraries("bullmq_sentinel.mjs", `${tls}/ca.crt`, ...addresses));
    const progress = () => allProgress(new Map([["jobs", program]]), ROUNDS);
    const faults = {
      "killed": [(i: number) => machines[i]!.process.kill(), (i: number) => machines[i]!.start()],
      "cut off": [(i: number) => hosts[i]!.cut(), (i: number) => hosts[i]!.join()],
    } as const;
    for (const [name, [begin, end]] of Object.entries(faults)) {
      assert(
        await t.step(`each is ${name}, the owner first`, async () => {
          for (const left = new Set([0, 1, 2]); left.size > 0;) {
            const victim = [await owner(), ...left].find((i) => left.delete(i))!;
            await progress();
            await begin(victim);
            await progress();
            end(victim);
          }
        }),
      );
      assert(
        await t.step(`all are ${name}`, async () => {
          await owner();
          await Promise.all([0, 1, 2].map((i) => begin(i)));
          assert(
            (await runKv(["get", "a", "--timeout-ms", "8000", "--addr", addresses.join(), "--tls", tls]))
              .code > 1,
          );
          [0, 1, 2].forEach(end);
          await progress();
        }),
      );
    }
    await owner();
    program.signal("SIGTERM");
    await assertSucceeds("jobs", program);
  },
);

networkTest("machines: protected mode", import.meta.url, async (network) => {
  await using directory = await TempDirectory.make();
  const { address, enter } = network.addHost("lone");
  for (
    const [flags, wanted] of [
      [[], /^-DENIED/],
      [["--requirepass", PASSWORD], /^-NOAUTH.* \+OK \+PONG$/],
    ] as const
  ) {
    await using server = new ServerMachine(flags, { cwd: directory.path, via: enter });
    await server.process.ready("redis");
    assertMatch(await redisReplies(`${address}:6379`, "PING", `AUTH ${PASSWORD}`, "PING"), wanted);
    assertMatch((await runKv(["health", "--addr", address])).out, /^not ready/);
  }
});
