/** Data that fitted a Redis stay whole in a `kv server` with the same directives, however they get there. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { KvProcess, runKv, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { needs } from "../runner/tools.ts";

const LIMIT = ["--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lru"];
const SETS = 400;
/** Redis takes two bytes for each of these members, so all sets fill a fifth of the limit there. */
const FILL = `EVAL "for i = 1, ${SETS} do for j = 1, 500 do redis.call('sadd', i, 10000 + j) end end" 0`;
const RAISED = /maxmemory is raised from 2.1 MB to/;

function flagsFor(dir: string, port = freePort()): string[] {
  return ["--dir", dir, "--port", `${port}`, "--bind", "127.0.0.1", "--save", "", ...LIMIT];
}

/** A write makes eviction look at the data. */
async function assertWhole(server: ServerMachine): Promise<void> {
  await server.replies("SET more 1", /^\+OK$/);
  assertEquals(await server.ask("DEL more", "DBSIZE"), `:1 :${SETS}`);
  const info = await server.ask("INFO memory");
  const [used, limit] = [/ used_memory:(\d+)/, / maxmemory:(\d+)/].map((field) =>
    Number(field.exec(info)![1])
  );
  assertEquals([used! > 2 << 20, used! < limit!], [true, true], info);
}

Deno.test("maxmemory: what fitted Redis fits kv", needs("redis"), async (t) => {
  await using directory = await TempDirectory.make();
  const port = freePort();
  await using redis = new KvProcess(flagsFor(directory.path, port), { program: "redis-server" });
  await redis.line(/Ready to accept/);
  const ask = (...commands: string[]) => redisReplies(`127.0.0.1:${port}`, ...commands);
  await ask("CONFIG SET repl-diskless-sync-delay 0 repl-backlog-size 16kb");

  await using empty = await TempDirectory.make();
  await t.step("when the keys come while kv follows", async () => {
    await using server = new ServerMachine([...flagsFor(empty.path), "--replicaof", "127.0.0.1", `${port}`]);
    await server.replies("INFO replication", /master_link_status:up/);
    await ask(FILL);
    await server.replies("DBSIZE", new RegExp(`^:${SETS}$`));
    assertEquals(await server.ask("REPLICAOF NO ONE"), "+OK");
    await assertWhole(server);
    assertMatch(server.process.err, RAISED);
  });
  assertEquals(await ask("SAVE"), "+OK");

  const backup = `${directory.path}/all.kv`;
  const node = `127.0.0.1:${freePort()}`;
  await t.step("after a load, and after a restart", async () => {
    await using server = new ServerMachine([...flagsFor(directory.path), "--addr", node]);
    await assertWhole(server);
    assertMatch(server.process.err, RAISED);
    await server.process.kill();
    server.start();
    await assertWhole(server);
    assertEquals((await runKv(["backup", backup, "--addr", node])).code, 0);
  });

  await t.step("after a restore of its backup", async () => {
    await using other = await TempDirectory.make();
    await using server = new ServerMachine([...flagsFor(other.path), "--addr", node]);
    await server.process.ready("redis");
    assertMatch((await runKv(["restore", backup, "--addr", node])).err, RAISED);
    await assertWhole(server);
  });
});
