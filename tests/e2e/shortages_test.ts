/** A real `kv server` that is short of file descriptors or of memory says so, and recovers by itself. */

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { runKv, settles, type SpawnOptions, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { Connection } from "../differential/resp.ts";
import { SINGLE_SLOT_KEYS_MAX } from "../../core/txn/execution/run_misses.ts";

const SCRIPT = ["eval", "return 1", "0"];
/** A command on this many keys runs in a thread. */
const MANY_KEYS = SINGLE_SLOT_KEYS_MAX + 1000;
/** It needs a thread, and Lua in that thread. */
const LARGE = ["eval", `for i = 1, ${MANY_KEYS} do redis.call('set', i, i) end return 1`, "0"];
const OPEN_FILES = 400;

/** A server with every kind of port, and one client. Its log is a file, which it must be able to write at any time. */
async function startServer(cleanup: AsyncDisposableStack, options: SpawnOptions = {}) {
  const { path } = cleanup.use(await TempDirectory.make());
  const ports = { redis: freePort(), own: freePort(), http: freePort() };
  const directives =
    `--bind 127.0.0.1 --port ${ports.redis} --unixsocket socket --unixsocketperm 770 --logfile log`;
  const addresses = `--addr 127.0.0.1:${ports.own} --http 127.0.0.1:${ports.http}`;
  const server = cleanup.use(
    new ServerMachine(["--dir", path, ...`${directives} ${addresses}`.split(" ")], options),
  );
  await server.process.ready("redis");
  const client = cleanup.use(await Connection.open(ports.redis));
  const send = async (...words: string[]) => (await client.send([words]))[0]!;
  // The reply shows that the server has accepted the connection.
  await send("ping");
  return {
    server,
    ports,
    path,
    client,
    send,
    ask: async (...words: string[]) => (await send(...words)).text!,
    logs: (line: RegExp) => settles(`${line}`, () => assertMatch(Deno.readTextFileSync(`${path}/log`), line)),
    /** Sets a soft limit of the process, and returns the one before. */
    async limit(resource: string, value: string | number): Promise<string> {
      const pid = ["--pid", `${server.process.pid}`];
      const before = await runKv([...pid, `--${resource}`, "-o", "SOFT", "--noheadings"], {
        program: "prlimit",
      });
      assertEquals((await runKv([...pid, `--${resource}=${value}:`], { program: "prlimit" })).code, 0);
      return before.out.trim();
    },
  };
}

async function readinessAt(port: number): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/readyz`);
  await response.body?.cancel();
  return response.statusText;
}

Deno.test("shortages: more clients than open files leave the storage what it needs", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, ports, path, send, ask, logs } = await startServer(cleanup, {
    via: ["prlimit", `--nofile=${OPEN_FILES}`],
  });
  const most = Number((await send("config", "get", "maxclients")).items![1]!.text);
  await logs(new RegExp(`maxclients is lowered from 10000 to ${most},`));
  assertMatch(await ask("config", "set", "maxclients", "1000"), /not able to handle .* try with \d+$/);
  {
    using crowd = new DisposableStack();
    const fill = async (port: number) => {
      for (let i = 0; i < OPEN_FILES; i++) crowd.use(await Connection.open(port));
      return crowd.use(await Connection.open(port));
    };
    assertMatch((await (await fill(ports.redis)).next()).text!, /^ERR max number of clients reached/);
    await settles("the HTTP port", async () => assertEquals(await readinessAt(ports.http), "OK"));
    await fill(ports.own);
    await fill(ports.http);
    await logs(/connections were turned away/);
    assertEquals([await ask(...SCRIPT), await ask(...LARGE)], ["1", "1"]);
  }
  await server.replies("SAVE", /^\+OK$/);
  assertNotMatch(Deno.readTextFileSync(`${path}/log`), /out of file descriptors|Too many open files/);
});

Deno.test("shortages: no failure outlasts a time without any file descriptor", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, ports, path, client, ask, logs, limit } = await startServer(cleanup);
  const unixSocket = { transport: "unix", path: `${path}/socket` } as const;
  const before = await limit("nofile", 3);
  // On each port an accept fails.
  for (const port of Object.values(ports)) cleanup.use(await Connection.open(port));
  cleanup.use(await Deno.connect(unixSocket));
  await logs(/the process is out of file descriptors/);
  assertEquals(await ask("set", "key", "value"), "OK");
  const pairs = Array.from({ length: 2 * MANY_KEYS }, (_, i) => `${i}`);
  // They need Lua, a file and a thread.
  for (const command of [SCRIPT, ["save"], ["msetnx", ...pairs]]) {
    assertMatch((await client.send([command]))[0]!.text!, /out of file descriptors/, command[0]);
  }

  await limit("nofile", before);
  await logs(/has file descriptors again/);
  assertEquals([await ask(...SCRIPT), await ask("save"), await ask(...LARGE)], ["1", "OK", "1"]);
  assertEquals(await server.ask("GET key"), "$5 value");
  assertEquals((await runKv(["get", "key", "--addr", `127.0.0.1:${ports.own}`])).out.trim(), "value");
  assertEquals(await readinessAt(ports.http), "OK");
  using local = await Deno.connect(unixSocket);
  await local.write(new TextEncoder().encode("PING\r\nQUIT\r\n"));
  assertEquals(
    await new Response(local.readable.pipeThrough(new TransformStream())).text(),
    "+PONG\r\n+OK\r\n",
  );
  assertEquals(Deno.statSync(unixSocket.path).mode! & 0o777, 0o770);
});

Deno.test("shortages: without memory for a thread, a large command is refused until there is some", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, ask, logs, limit } = await startServer(cleanup);
  const status = await runKv([`/proc/${server.process.pid}/status`], { program: "cat" });
  const mappedBytes = 1024 * Number(/^VmData:\s*(\d+) kB/m.exec(status.out)![1]);
  const before = await limit("data", mappedBytes + (400 << 20));
  assertMatch(await ask(...LARGE), /^TRYAGAIN .* cannot start a thread/);
  await logs(/cannot start a thread/);
  assertEquals(await ask("dbsize"), "0");
  await limit("data", before);
  assertEquals(await ask(...LARGE), "1");
});
