/** Scripts and functions on a real cluster. With `KV_BIN` it shows that the executable carries the Lua engine. */

import { assertEquals } from "@std/assert";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { Connection } from "../differential/resp.ts";

const COUNT =
  "local sum = 0; for i = 1, 20 do sum = sum + redis.call('incr', 'counter ' .. i) end; return sum";

/** Starts the cluster in this directory, sends the commands, and stops it. */
async function repliesOf(directory: string, ...commands: string[][]): Promise<unknown[]> {
  const shape = ["--masters", "1", "--standbys", "0", "--msn", "13"];
  await using up = new KvProcess([
    "up",
    "--dir",
    directory,
    ...shape,
    "--addr",
    "127.0.0.1:",
    "--redis",
    "127.0.0.1:",
  ]);
  const port = Number((await up.ready("redis")).split(":").at(-1));
  await up.errorLine(/^kv is ready/);
  using redis = await Connection.open(port);
  return (await redis.send(commands)).map(({ text }) => text);
}

Deno.test("scripts reach undeclared keys of all slots, and functions survive FLUSHALL and a restart", async () => {
  await using directory = await TempDirectory.make();
  const load = [
    "function",
    "load",
    `#!lua name=counters\nredis.register_function('count', function() ${COUNT} end)`,
  ];
  const count = ["fcall", "count", "0"];
  assertEquals(
    await repliesOf(directory.path, ["eval", COUNT, "0"], load, count, ["flushall"], count),
    ["20", "counters", "40", "OK", "20"],
  );
  assertEquals(await repliesOf(directory.path, count), ["40"]);
});
