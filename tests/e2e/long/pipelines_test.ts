/** Large pipelines over all slots of `kv up`, in the default order. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { needs } from "../../runner/tools.ts";
import { KvProcess, TempDirectory } from "../harness/process.ts";
import { portOf, redisCli } from "../redis/programs.ts";

const KEYS = 100_000;
/** One run of redis-cli must end within the harness's timeout. */
const KEYS_PER_RUN = 10_000;
const range = (count: number) => Array.from({ length: count }, (_, i) => i);

Deno.test("large pipelines complete, and keep their order", needs("redis"), async (t) => {
  await using directory = await TempDirectory.make();
  const addresses = ["--addr", "--http", "--redis"].flatMap((flag) => [flag, "127.0.0.1:"]);
  await using up = new KvProcess(["up", "--dir", directory.path, ...addresses]);
  const port = ["-p", portOf(await up.ready("redis"))];
  await up.errorLine(/^kv is ready/);
  const pipe = async (commands: string[]) => {
    const report = await redisCli([...port, "--pipe", "--pipe-timeout", "0"], `${commands.join("\r\n")}\r\n`);
    assertStringIncludes(report, `errors: 0, replies: ${commands.length}`);
  };
  const mget = async (keys: string[]) => (await redisCli([...port, "mget", ...keys])).split("\n").map(Number);

  await t.step("SETs, and GETs", async () => {
    for (let first = 0; first < KEYS; first += KEYS_PER_RUN) {
      await pipe(range(KEYS_PER_RUN).map((i) => `SET k${first + i} ${i}`));
    }
    await pipe(range(KEYS_PER_RUN).map((i) => `GET k${i}`));
    assertEquals(await redisCli([...port, "dbsize"]), `${KEYS}`);
  });

  await t.step("50 connections count, and no counter is ever ahead of an earlier one", async () => {
    const counters = range(20).map((i) => `c${i}`);
    await pipe(counters.map((key) => `SET ${key} 0`));
    const commands = range(20).flatMap(() => counters.flatMap((key, i) => [`INCR ${key}`, `GET k${i}`]));
    let isOver = false;
    const watch = async () => {
      while (!isOver) {
        const counts = await mget(counters);
        assert(counts.every((count, i) => count <= (counts[i - 1] ?? Infinity)), `${counts}`);
      }
    };
    await Promise.all([
      watch(),
      Promise.all(range(50).map(() => pipe(commands))).finally(() => isOver = true),
    ]);
    assertEquals(await mget(counters), counters.map(() => 1000));
  });
});
