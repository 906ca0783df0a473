/** `kv export --follow --final` between standalone servers of each layout, under a BullMQ queue that nobody stops. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { openClient } from "../harness/load.ts";
import { eventually, KvProcess, runKv } from "../harness/process.ts";
import { type Standalone, startStandalone } from "../harness/servers.ts";
import { startLibraries } from "../redis/programs.ts";
import { Connection } from "../../releases/connection.ts";

const kv = ({ addr }: Standalone, ...args: string[]) => runKv([...args, "--addr", addr]);

function exportArgs(from: Standalone, to: Standalone): string[] {
  return ["export", `redis://127.0.0.1:${to.port}`, "--follow", "--final", "--replace", "--addr", from.addr];
}

async function versionOf(standalone: Standalone, key: string): Promise<number> {
  return JSON.parse((await kv(standalone, "get", key, "--output", "json")).out).version;
}

/** Takes and releases a lock, and returns its fencing token. */
async function nextToken({ addr }: Standalone): Promise<number> {
  using client = openClient([addr]);
  const lock = await client.lock("leader");
  await lock.release();
  return lock.token;
}

async function restart({ server }: Standalone): Promise<void> {
  await server.process.kill();
  server.start();
  await server.process.ready("redis");
}

/** Resolves with the IDs of the jobs that the source has acknowledged. `disturb` runs once the source is sealed. */
async function move(from: Standalone, to: Standalone, disturb?: () => Promise<void>): Promise<string[]> {
  await using application = startLibraries("sealed.mjs", from.port);
  await application.lines(/^added /, 30);
  assertEquals(await from.server.ask("SET token 1"), "+OK");
  const version = await versionOf(from, "token");
  const token = await nextToken(from);
  assertEquals((await kv(to, "admin", "unseal")).code, 0);
  // Comparing all keys makes the seal last until the disturbance.
  await using copy = new KvProcess([...exportArgs(from, to), ...disturb ? ["--compare-all"] : []]);
  await copy.errorLine(/^sealed: /);
  await disturb?.();
  assertEquals(await copy.ended(), 0, copy.err);
  assertMatch(copy.out, /^all \d+ keys are equal\nmoved: /m);
  assertMatch(await from.server.ask("SET token 2"), /^-READONLY .*kv admin unseal/);
  assert(await versionOf(to, "token") > version, "a version has gone back");
  assert(await nextToken(to) > token, "a fencing token has gone back");
  await application.kill();
  return application.out.match(/(?<=^added ).{36}/gm)!;
}

Deno.test("a busy queue moves from one slot and from 137 slots to shards, and back", async () => {
  await using stack = new AsyncDisposableStack();
  const single = await startStandalone(stack);
  const shards = await startStandalone(stack, "--shards", "3");
  const slots = await startStandalone(stack, "--msn", "137");

  const killed = stack.use(new KvProcess(exportArgs(single, shards)));
  await killed.errorLine(/^sealed: /);
  await killed.kill();
  await restart(single);
  assertMatch((await kv(single, "status")).out, /sealed for a move to[^]*kv\s+admin\s+unseal/);
  assertMatch((await runKv(exportArgs(single, shards))).err, /already sealed/);
  assertMatch((await kv(single, "admin", "unseal")).out, /is called off/);
  await single.server.replies("SET token 0", /OK/);

  const jobs = [
    ...await move(single, shards, () => restart(shards)),
    ...await move(shards, slots, () => restart(shards)),
    ...await move(slots, shards),
    ...await move(shards, single),
  ];

  stack.use(startLibraries("sealed.mjs", single.port, "last"));
  using redis = new Connection(`127.0.0.1:${single.port}`);
  await eventually("every acknowledged job is completed", async () => {
    const results = await Promise.all(
      redis.pipeline(jobs.map((id) => ["HGET", `bull:sealed:${id}`, "returnvalue"])),
    );
    return jobs.every((id, i) => results[i] === JSON.stringify(id));
  }, 1000);
});
