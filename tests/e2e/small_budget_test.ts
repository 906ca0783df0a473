/** A real server with the memory budget of a container of 192 MiB. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Connection } from "../differential/resp.ts";
import { denoDirectory } from "./harness/deno_cache.ts";
import { freePort } from "./harness/ports.ts";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";

const MIB = 2 ** 20;
const CONTAINER_MIB = 192;

function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

/** The peak of the resident size, without the program's file, which the kernel can drop. */
function peakMib(pid: number): number {
  // Deno itself would need all permissions to read below /proc.
  const { stdout } = new Deno.Command("cat", { args: [`/proc/${pid}/status`] }).outputSync();
  const status = new TextDecoder().decode(stdout);
  const kib = (name: string) => Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(status)![1]);
  return Math.round((kib("VmHWM") - kib("RssFile")) / 1024);
}

function inContainer(name: string, load: (redis: Connection, port: number) => Promise<void>): void {
  Deno.test(`small budget: ${name}`, needs("procfs"), async () => {
    await using directory = await TempDirectory.make();
    const port = freePort();
    await using server = new ServerMachine([
      ...["--dir", directory.path, "--port", `${port}`, "--addr", `127.0.0.1:${freePort()}`],
      ...["--memory-bytes-max", "144MiB", "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru"],
    ]);
    await server.ask("PING");
    using redis = await Connection.open(port);
    await load(redis, port);
    assertEquals(await server.ask("SET after 1"), "+OK");
    const peak = peakMib(server.process.pid);
    assert(peak < CONTAINER_MIB, `the process took ${peak} MiB`);
  });
}

inContainer("a cache stays in its container", async (redis) => {
  const page = "x".repeat(5000);
  for (let turn = 0; turn < 400; turn++) {
    const replies = await redis.send([
      ...times(50, (i) => ["set", `page:${turn}:${i}`, page]),
      ...times(50, (i) => ["get", `page:${(turn * 7 + i) % (turn + 1)}:${i}`]),
      ...times(50, (i) => ["hset", `user:${turn}:${i}`, "name", page.slice(0, 500)]),
    ]);
    assertEquals(replies.filter(({ mark }) => mark === "-"), []);
  }
});

inContainer("what cannot fit is refused, and has done nothing", async (redis) => {
  await redis.send([["set", "big", "x".repeat(MIB)], ["setrange", "sparse", `${400 * MIB}`, "x"]]);
  const excesses = {
    "a MULTI": [["multi"], ["incr", "n"], ...times(200, () => ["get", "big"]), ["exec"]],
    "a long string": [["get", "sparse"]],
    "a long string by a pattern": [
      ["rpush", "names", "sparse"],
      ["sort", "names", "by", "nosort", "get", "*"],
    ],
    "Lua's heap": [["eval", "redis.call('incr', 'n') local s = 'x' while true do s = s .. s end", "0"]],
    "a script's result": [["eval", "local t = {} t[1] = t t[2] = t return t", "0"]],
  };
  for (const [name, commands] of Object.entries(excesses)) {
    assertMatch((await redis.send(commands)).at(-1)!.text ?? "", /^OOM /, name);
  }
  assertEquals((await redis.send([["exists", "n"]]))[0]!.text, "0");
});

Deno.test(
  "small budget: a first start from source keeps no memory from compiling",
  needs("procfs"),
  async () => {
    await using directory = await TempDirectory.make();
    const cache = `${directory.path}/cache`;
    Deno.mkdirSync(cache);
    Deno.symlinkSync(`${await denoDirectory()}/npm`, `${cache}/npm`);
    const flags = ["--bind", "127.0.0.1", "--port", `${freePort()}`, "--dir", directory.path];
    await using server = new KvProcess(["server", ...flags, "--memory-bytes-max", "144MiB"], {
      program: `${import.meta.dirname}/../../scripts/kv`,
      via: ["env", `DENO_DIR=${cache}`, `STATE_DIRECTORY=${directory.path}/state`],
    });
    await server.ready("redis");
    const peak = peakMib(server.pid);
    assert(peak < 144, `the process took ${peak} MiB`);
  },
);
