/** `kv put --session` with real processes, and what a Redis client and the tools see of its key. */

import { assertEquals } from "@std/assert";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";

Deno.test("kv put --session keeps a key for as long as it, or its command, runs", async (t) => {
  await using directory = await TempDirectory.make();
  const ports = ["addr", "http", "redis"].map((flag) => `--${flag}=127.0.0.1:`);
  await using up = new KvProcess(["up", ...ports, "--standbys=1", "--masters=1", "--dir", directory.path]);
  const addr = `--addr=${await up.ready("master")}`;
  await up.errorLine(/^kv is ready/);
  const kv = (command: string, ...words: string[]) => runKv([command, addr, ...words]);
  const put = (key: string, ...words: string[]) =>
    new KvProcess(["put", addr, key, "here", "--session", ...words]);

  await t.step("listings have the key alone, an export lacks it, and Ctrl-C deletes it", async () => {
    await using holder = put("a", "--ttl=10m");
    await holder.line(/^created$/);
    const script = ["call dbsize", "call scan 0 count 100000", "call keys *", "count"];
    const { out } = await runKv(["shell", addr], { stdin: script.join("\n") });
    assertEquals(out, '1\n["0", ["a"]]\n["a"]\n1\n');
    assertEquals((await kv("dump")).out.match(/here/g), ["here"]);
    assertEquals((await kv("export")).out.includes("here"), false);
    holder.signal("SIGINT");
    assertEquals([await holder.ended(), (await kv("get", "a")).code], [0, 1]);
  });

  await t.step("the key goes when the command ends, whose exit code kv returns", async () => {
    await using holder = put(
      "b",
      "--ttl=10m",
      "--",
      "sh",
      "-c",
      'trap "exit 7" TERM; echo running; sleep 999 & wait',
    );
    await holder.line(/^running$/);
    assertEquals((await kv("get", "b")).out, "here\n");
    holder.signal("SIGTERM");
    assertEquals([await holder.ended(), (await kv("get", "b")).code], [7, 1]);
  });

  await t.step("the key expires after a crash", async () => {
    await using holder = put("c", "--ttl=10s");
    await holder.line(/^created$/);
    await holder.kill();
    await settles("the key is gone", async () => assertEquals((await kv("get", "c")).code, 1));
  });
});
