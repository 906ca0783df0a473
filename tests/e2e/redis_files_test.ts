/** A real Redis and `kv server` take turns in one directory. Neither may serve stale data. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { existsSync } from "@std/fs";
import { freePort } from "./harness/ports.ts";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { connect } from "../../core/client/connect.ts";
import { encodeReply } from "../../core/keyspace/protocol/reply.ts";
import { needs } from "../runner/tools.ts";

class Turns {
  readonly #port = freePort();

  constructor(readonly dir: string) {}

  flags(more: string): string[] {
    return [
      "--dir",
      this.dir,
      "--port",
      `${this.#port}`,
      "--bind",
      "127.0.0.1",
      ...more.split(" ").filter(Boolean),
    ];
  }

  /** Runs a Redis for these commands, and returns their replies. It saves only at SAVE. */
  async redis(flags: string, ...commands: string[]): Promise<string> {
    await using redis = new KvProcess([...this.flags(flags), "--save", ""], { program: "redis-server" });
    await redis.line(/Ready to accept/);
    return await redisReplies(`127.0.0.1:${this.#port}`, ...commands);
  }

  /** Runs kv for these commands, stops it by a signal, and returns their replies. */
  async kv(flags: string, ...commands: string[]): Promise<string> {
    await using server = new ServerMachine(this.flags(flags));
    const replies = await server.ask(...commands);
    await server.stop();
    return replies;
  }

  async expectRefusal(flags: string, reason: RegExp): Promise<void> {
    await using server = new ServerMachine(this.flags(flags));
    assertEquals(await server.process.ended(), 6);
    assertMatch(server.process.err, reason);
  }
}

function filesTest(name: string, test: (turns: Turns) => Promise<void>): void {
  Deno.test(`files of Redis: ${name}`, needs("redis"), async () => {
    await using directory = await TempDirectory.make();
    await test(new Turns(directory.path));
  });
}

filesTest(
  "kv keeps Redis' dump, saves at its stop, and refuses a dump that is put in place",
  async (turns) => {
    const path = `${turns.dir}/dump.rdb`;
    await turns.redis("", "RPUSH jobs a b c", "SAVE");
    const first = Deno.readFileSync(path);
    assertMatch(await turns.kv("", "LPOP jobs", "CONFIG GET save"), /^\$1 a .* 3600 1 300 100 60 10000$/);
    assertEquals(Deno.readFileSync(`${path}.before-kv`), first);
    const older = Deno.readFileSync(path);
    // A copy of the directory has other times.
    Deno.utimeSync(path, 1, 1);
    assertEquals(await turns.kv("", "LPOP jobs"), "$1 b");
    assertEquals(await turns.redis("", "LLEN jobs"), ":1");
    Deno.writeFileSync(path, older);
    await turns.expectRefusal("", /Redis would load .*dump.rdb/);
  },
);

filesTest("Redis refuses its old log, and kv a new one", async (turns) => {
  const log = "--appendonly yes --appendfsync always";
  await turns.redis(log, "SET day before");
  assertEquals(await turns.kv(log, "GET day", "SET day after"), "$6 before +OK");
  assert(existsSync(`${turns.dir}/appendonlydir.before-kv/appendonly.aof.1.incr.aof`));
  {
    await using redis = new KvProcess(turns.flags(log), { program: "redis-server" });
    assertEquals(await redis.ended(), 1);
  }
  assertEquals(await turns.redis("", "GET day"), "$5 after");
  assertEquals(await turns.kv(`${log} --dbfilename shop.rdb`, "GET day"), "$5 after");
  Deno.removeSync(`${turns.dir}/appendonlydir`, { recursive: true });
  Deno.renameSync(`${turns.dir}/appendonlydir.before-kv`, `${turns.dir}/appendonlydir`);
  await turns.expectRefusal(log, /Redis would load .*appendonlydir/);
});

filesTest("a server that began without any saves nothing", async (turns) => {
  assertEquals(await turns.kv("--appendonly yes", "SET a 1"), "+OK");
  assertEquals([...Deno.readDirSync(turns.dir)].map(({ name }) => name), ["kv-server"]);
});

filesTest("the save at a stop has every write that a native client got acknowledged", async (turns) => {
  const node = `127.0.0.1:${freePort()}`;
  await using server = new ServerMachine(turns.flags(`--shutdown-on-sigterm save --addr ${node}`));
  await server.ask("PING");
  using cleanup = new DisposableStack();
  const client = cleanup.adopt(connect(node, { timeoutMs: 5000 }), (client) => client.close());
  let acknowledged = 0;
  const write = () => client.put(`key${acknowledged}`, "value").then(() => ++acknowledged, () => 0);
  assertEquals(await write(), 1);
  const stopped = server.stop().finally(() => client.close());
  while (await write() > 0);
  await stopped;
  assertEquals(await turns.redis("", `EXISTS key${acknowledged - 1}`), ":1");
});

filesTest("no write is taken beside a log that cannot be moved aside", async (turns) => {
  const log = "--appendonly yes --appendfsync always";
  await turns.redis(log, "SET day before");
  // The tombstone is first written under this name.
  const obstacle = `${turns.dir}/appendonlydir/appendonly.aof.manifest.new`;
  Deno.mkdirSync(obstacle);
  {
    await using replica = new ServerMachine(turns.flags(`${log} --replicaof 127.0.0.1 ${freePort()}`));
    await replica.ask("PING");
    await replica.ask("REPLICAOF NO ONE", "SET day after").catch(() => {});
    assertEquals(await replica.process.ended(), 6);
    assertMatch(replica.process.err, /cannot move .*appendonlydir aside/);
  }
  await turns.expectRefusal(log, /cannot move .*appendonlydir aside/);
  Deno.removeSync(obstacle);
  assertEquals(await turns.kv(log, "EXISTS day"), ":0");
  assert(existsSync(`${turns.dir}/appendonlydir.before-kv/appendonly.aof.1.incr.aof`));
});

filesTest("Redis cannot start on the dump after a stop without its save", async (turns) => {
  const path = `${turns.dir}/dump.rdb`;
  await turns.redis("", "SET day first", "SAVE");
  await turns.kv("", "SET day second");
  const saved = Deno.readFileSync(path);
  // No save can create its temporary file.
  Deno.mkdirSync(`${turns.dir}/temp-kv-dump.rdb/taken`, { recursive: true });
  {
    await using server = new ServerMachine(turns.flags(""));
    await server.ask("SET day third");
    server.process.signal("SIGTERM");
    assertEquals(await server.process.ended(), 6);
  }
  assertEquals(Deno.readFileSync(`${path}.stale`), saved);
  await using redis = new KvProcess(turns.flags(""), { program: "redis-server" });
  assertEquals(await redis.ended(), 1);
  Deno.removeSync(`${turns.dir}/temp-kv-dump.rdb`, { recursive: true });
  assertEquals(await turns.kv("", "GET day"), "$5 third");
  assertEquals([await turns.redis("", "GET day"), existsSync(`${path}.stale`)], ["$5 third", false]);
});

filesTest("a stream in the log gets the deduplication window of the directives", async (turns) => {
  Deno.writeFileSync(`${turns.dir}/appendonly.aof`, encodeReply("XADD s IDMP p m 1-1 f v".split(" "), 2));
  const info = await turns.kv("--appendonly yes --stream-idmp-maxsize 1000", "XINFO STREAM s");
  assertMatch(info, /idmp-duration :100 \S+ idmp-maxsize :1000 /);
});
