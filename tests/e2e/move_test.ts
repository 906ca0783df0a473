/** What the tools carry between a standalone server and a sharded one, beside the keys. */

import { assertEquals, assertMatch } from "@std/assert";
import { KvProcess, runKv } from "./harness/process.ts";
import { startStandalone } from "./harness/servers.ts";
import { Connection, range } from "../releases/connection.ts";

async function startConnected(stack: AsyncDisposableStack, ...flags: string[]) {
  const standalone = await startStandalone(stack, ...flags);
  return { ...standalone, redis: stack.use(new Connection(`127.0.0.1:${standalone.port}`)) };
}

Deno.test("a move is called off by a hang-up, and the next one brings users and settings", async () => {
  await using stack = new AsyncDisposableStack();
  const from = await startConnected(stack, "--maxmemory", "1gb");
  const to = await startConnected(stack, "--shards", "3", "--maxmemory-policy", "volatile-ttl");
  await Promise.all(
    from.redis.pipeline(
      range(300).map((i) =>
        i % 3 === 0
          ? ["HSET", `key:${i}`, "field", `${i}`]
          : ["SET", `key:${i}`, `${i}`, ...i % 3 === 1 ? ["EX", "9000"] : []]
      ),
    ),
  );
  await from.redis.send("CONFIG", "SET", "notify-keyspace-events", "Ex");
  await from.redis.send("ACL", "SETUSER", "billing", "on", ">hush", "~key:1*", "+@all");
  for (const { redis, port } of [from, to]) await redis.send("ACL", "SETUSER", "shop", `~${port}`);
  const move = [
    "export",
    `redis://127.0.0.1:${to.port}`,
    "--follow",
    "--final",
    "--replace",
    "--addr",
    from.addr,
  ];

  const first = stack.use(new KvProcess(move));
  await first.errorLine(/^writes will pause for about/);
  // The move can neither end nor notice the signal by a reply.
  to.server.process.signal("SIGSTOP");
  first.signal("SIGHUP");
  const code = await first.ended().finally(() => to.server.process.signal("SIGCONT"));
  assertEquals(code, 4, first.err);
  assertMatch(
    first.err,
    /user billing was copied\n.*user shop has other rules[^]*stays "volatile-ttl"[^]*\nunsealed: /,
  );
  await from.server.replies("SET late 1", /OK/);

  const second = await runKv([...move, "--pause-max", "1m"]);
  assertMatch(second.out, /^all 301 keys are equal\nmoved: /, second.err);
  for (const name of ["maxmemory", "notify-keyspace-events"]) {
    assertEquals(await to.redis.send("CONFIG", "GET", name), await from.redis.send("CONFIG", "GET", name));
  }
  const partial = await runKv([
    "import",
    `redis://billing:hush@127.0.0.1:${to.port}`,
    "--replace",
    "--addr",
    from.addr,
  ]);
  assertMatch(partial.err, /may read only some keys.*--replace deletes nothing/);
});
