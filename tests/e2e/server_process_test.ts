/** `kv server` and `kv redis` as processes: what scripts, supervisors and monitors expect of redis-server. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { assertInForeground } from "./harness/foreground.ts";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, pause, runKv, settles, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { needs } from "../runner/tools.ts";

function processTest(name: string, test: (dir: string, address: string, flags: string[]) => Promise<void>) {
  Deno.test(`process: ${name}`, async () => {
    await using directory = await TempDirectory.make();
    const port = `${freePort()}`;
    await test(directory.path, `127.0.0.1:${port}`, [
      "--dir",
      directory.path,
      "--port",
      port,
      "--bind",
      "127.0.0.1",
    ]);
  });
}

/** Runs the test while a daemon runs, and ends that by its PID file. */
async function withDaemon(pidFile: string, test: () => Promise<void>): Promise<void> {
  try {
    await test();
  } finally {
    if (existsSync(pidFile)) Deno.kill(Number(Deno.readTextFileSync(pidFile)), "SIGTERM");
    await eventually("the daemon has ended", () => !existsSync(pidFile));
  }
}

processTest(
  "SIGHUP stops neither a server nor a proxy, and SIGTERM may come twice",
  async (dir, _, flags) => {
    const node = `127.0.0.1:${freePort()}`;
    await using server = new ServerMachine([...flags, "--addr", node, "--logfile", "log"]);
    await server.process.ready("redis");
    await using proxy = new KvProcess(["redis", "--addr", node, "--listen", "127.0.0.1:"]);
    const address = await proxy.ready("redis");
    proxy.signal("SIGHUP");
    server.process.signal("SIGHUP");
    assertEquals(await redisReplies(address, "SET a 1"), "+OK");
    assertEquals(await server.ask("GET a"), "$1 1");

    Deno.writeTextFileSync(`${dir}/temp-kv-dump.rdb`, "the start of a save");
    server.process.signal("SIGTERM");
    await server.process.errorLine(/^stopping/);
    await server.stop();
    assertMatch(Deno.readTextFileSync(`${dir}/log`), /shutting down cause=SIGTERM/);
    assertEquals(Deno.statSync(`${dir}/log`).mode! & 0o007, 0, "other users cannot read the log");
    assert(!existsSync(`${dir}/temp-kv-dump.rdb`));
  },
);

processTest("daemonize in a file or on standard input returns", async (dir, address, flags) => {
  const lines = "daemonize yes\npidfile pid\nmaxclients 77\n";
  Deno.writeTextFileSync(`${dir}/redis.conf`, lines);
  for (const source of [`${dir}/redis.conf`, "-"]) {
    await withDaemon(`${dir}/pid`, async () => {
      const { code, err } = await runKv(["server", source, ...flags], { stdin: lines });
      assertEquals(code, 0, err);
      assertMatch(
        await redisReplies(address, "CONFIG GET maxclients", "CONFIG GET daemonize"),
        / 77 .* yes$/,
      );
    });
  }
});

processTest("daemonize returns while a machine waits for others", async (dir, _, flags) => {
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const waiting = ["--zk", `127.0.0.1:${silent.addr.port}`, "--daemonize", "yes", "--pidfile", "pid"];
  await withDaemon(`${dir}/pid`, async () => {
    const { code, err } = await runKv(["server", ...flags, ...waiting]);
    assertEquals(code, 0, err);
    assert(existsSync(`${dir}/pid`));
  });
});

processTest("under systemd, daemonize leaves it in the foreground", async (dir, address, flags) => {
  const conf = `${dir}/redis.conf`;
  Deno.writeTextFileSync(conf, "daemonize yes\n");
  const args = ["server", conf, "--daemonize", "yes", "--supervised", "systemd", ...flags];
  await using server = new KvProcess(args, { via: ["env", `NOTIFY_SOCKET=${dir}/notify`] });
  await assertInForeground(server, address);
});

processTest("INFO has what monitors read, and -v gives its version", async (dir, _, flags) => {
  const sentinel = freePort();
  Deno.writeTextFileSync(`${dir}/redis.conf`, "hz 20\n");
  await using server = new ServerMachine([`${dir}/redis.conf`, ...flags, "--sentinel-port", `${sentinel}`]);
  const info = await server.ask("INFO");
  assertStringIncludes(info, ` config_file:${dir}/redis.conf `);
  assertMatch(info, / executable:\/\S+ .* hz:20 .* master_replid:[0-9a-f]{40} /);
  const names = "used_memory_lua used_memory_dataset aof_current_size repl_backlog_first_byte_offset";
  for (const name of names.split(" ")) assertMatch(info, new RegExp(` ${name}:\\d+ `));
  // As in Redis, each module has a line of that one name.
  const fields = info.match(/(?<= )\w+(?=:)/g)!.filter((name) => name !== "module");
  assertEquals(fields.filter((name, i) => fields.indexOf(name) < i), []);
  assert(!(await redisReplies(`127.0.0.1:${sentinel}`, "INFO")).includes(dir));

  for (const flag of ["-v", "--version"]) {
    const { code, out } = await runKv(["server", flag]);
    assertEquals(code, 0);
    assertStringIncludes(info, ` redis_version:${/^Redis server v=(\S+) /.exec(out)![1]} `);
  }
});

Deno.test("process: SIGUSR1 leaves no debugger open", needs("network"), async () => {
  await using directory = await TempDirectory.make();
  // The debugger's port is fixed, so the server gets a network of its own.
  const via = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
  await using server = new ServerMachine(["--dir", directory.path], { via });
  await server.process.ready("redis");
  const listeners = async () => {
    const { out } = await runKv([`/proc/${server.process.pid}/net/tcp`], { program: "cat" });
    return out.match(/ 0A /g)?.length;
  };
  const before = await listeners();
  server.process.signal("SIGUSR1");
  await pause(1500);
  await settles("the port is closed", async () => assertEquals(await listeners(), before));
  await server.stop();
});

processTest(
  "a server with one core has a backlog that it gets through in time",
  async (_, address, flags) => {
    // Deno reads /proc only with all permissions.
    const status = await new Deno.Command("cat", { args: ["/proc/self/status"] }).output();
    const core = new TextDecoder().decode(status.stdout).match(/Cpus_allowed_list:\s*(\d+)/)![1]!;
    await using server = new KvProcess(["server", ...flags], { via: ["taskset", "-c", core] });
    await server.ready("redis");
    assertEquals(await redisReplies(address, "CONFIG GET tcp-backlog"), "*2 $11 tcp-backlog $3 128");
  },
);
