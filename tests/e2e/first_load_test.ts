/** The first start of a standalone `kv server` beside a dump that a real Redis has written. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { Connection } from "../releases/connection.ts";
import { needs } from "../runner/tools.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { contentOf, drawKeys, readsOf, type TypedKey } from "../unit/bulk/typed_keys.ts";

const LIBRARY = "#!lua name=answers\nredis.register_function('answer', function() return 42 end)";
const LAYOUTS = [[], ["--shards", "3"], ["--msn", "137"]];

async function startRedis(stack: AsyncDisposableStack) {
  const { path } = stack.use(await TempDirectory.make());
  const port = freePort();
  const flags = ["--bind", "127.0.0.1", "--port", `${port}`, "--save", "", "--enable-debug-command", "yes"];
  await stack.use(new KvProcess(flags, { program: "redis-server", cwd: path })).line(/Ready to accept/);
  const redis = stack.use(new Connection(`127.0.0.1:${port}`));
  /** Runs the commands, and returns the dump. */
  const dumpAfter = async (...commands: (readonly string[])[]) => {
    await Promise.all([...commands, ["SAVE"]].map((words) => redis.send(...words)));
    return Deno.readFileSync(`${path}/dump.rdb`);
  };
  return { redis, dumpAfter };
}

async function startKv(stack: AsyncDisposableStack, dump: Uint8Array, more: readonly string[]) {
  const { path } = stack.use(await TempDirectory.make());
  const file = `${path}/dump.rdb`;
  Deno.writeFileSync(file, dump);
  const flags = ["--dir", path, "--port", `${freePort()}`, "--bind", "127.0.0.1", ...more];
  return { server: stack.use(new ServerMachine(flags)), file };
}

async function contentIn(server: Connection, key: TypedKey): Promise<string> {
  await server.send("SELECT", `${key.db}`);
  return contentOf(key, await Promise.all(readsOf(key).map((words) => server.send(...words))));
}

Deno.test(
  "first load: keys of all types arrive in each layout, and survive a kill",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { redis, dumpAfter } = await startRedis(stack);
    const keys = drawKeys(new SeededRandom("first load"), 60);
    const commands = keys.flatMap(({ db, commands }) => [["SELECT", `${db}`], ...commands]);
    const dump = await dumpAfter(...commands, ["FUNCTION", "LOAD", LIBRARY]);
    for (const layout of LAYOUTS) {
      await using own = new AsyncDisposableStack();
      const { server } = await startKv(own, dump, layout);
      await server.process.ready("redis");
      assertMatch(server.process.err, new RegExp(`^${keys.length} keys were put`, "m"));
      await server.process.kill();
      server.start();
      const kv = own.use(new Connection(await server.process.ready("redis")));
      for (const key of keys) {
        assert(
          await contentIn(kv, key) === await contentIn(redis, key),
          `${layout}: ${key.type} ${key.key.slice(0, 6)}`,
        );
      }
      assertEquals(await kv.send("FCALL", "answer", "0"), 42);
    }
  },
);

Deno.test("first load: nothing stays of a dump that is damaged or unfit", needs("redis-7.0"), async () => {
  await using stack = new AsyncDisposableStack();
  const { dumpAfter } = await startRedis(stack);
  const damaged = await dumpAfter(["DEBUG", "POPULATE", "30000"], ["FUNCTION", "LOAD", LIBRARY]);
  damaged[damaged.length - 1]! ^= 1;
  const unfit = await dumpAfter(
    ["SELECT", "5"],
    ["SET", "k".repeat(101), "1"],
    ["SADD", "l".repeat(101), "1"],
  );
  const good = await dumpAfter(
    ["FLUSHALL"],
    ["FUNCTION", "FLUSH"],
    ["SELECT", "0"],
    ["DEBUG", "POPULATE", "20000", "good"],
  );
  const limits = ["--key-bytes-max", "100", "--maxmemory", "20mb", "--maxmemory-policy", "allkeys-lru"];
  const { server, file } = await startKv(stack, damaged, limits);
  assertEquals(await server.process.ended(), 6);
  assertMatch(server.process.err, /dump.rdb was not loaded: .* its checksum does not match/);

  Deno.writeFileSync(file, unfit);
  server.start();
  assertEquals(await server.process.ended(), 6);
  assertMatch(
    server.process.err,
    /^l+ \(database 5\): the key has 101 bytes[^]*cannot store 2 of 30002 keys/m,
  );

  Deno.writeFileSync(file, good);
  server.start();
  assertEquals(await server.ask("DBSIZE", "EXISTS key:1 good:1", "FUNCTION LIST"), ":20000 :1 *0");
  assertMatch(await server.ask("CONFIG GET maxmemory"), / [1-9]\d{6,}$/);
});

Deno.test(
  "first load: an unfit key is not skipped in a dump that stands for the log",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { dumpAfter } = await startRedis(stack);
    const dump = await dumpAfter(["SET", "k".repeat(101), "1"], ["SELECT", "1"], ["SET", "later", "1"]);
    const flags = ["--key-bytes-max", "100", "--appendonly", "yes", "--appendfilename", "dump.rdb"];
    const { server } = await startKv(stack, dump, flags);
    assertEquals(await server.process.ended(), 6);
    assertMatch(server.process.err, /cannot store 1 of 2 keys/);
  },
);
