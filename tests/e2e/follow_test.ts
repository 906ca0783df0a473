/** kv as the replica of real servers, and as the reader of their append-only logs. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { runKv, type RunResult, settles, TempDirectory } from "./harness/process.ts";
import { freePort } from "./harness/ports.ts";
import { followRandomCommands, sendRandomCommands, startSource, startTarget } from "./redis/following.ts";
import { needs, REFERENCE_REDIS, VALKEY } from "../runner/tools.ts";

const library = (name: string) =>
  `FUNCTION LOAD "#!lua name=${name}\\nredis.register_function('${name}', function() return 7 end)"`;

function assertResult({ code, err }: RunResult, wanted: number, text: RegExp): void {
  assertMatch(err, text);
  assertEquals(code, wanted, err);
}

Deno.test(
  "follow: random commands, Redis 7.0",
  needs("redis-7.0"),
  () => followRandomCommands("redis-server", 1, 4),
);
Deno.test(
  "follow: random commands, Redis 8",
  needs("redis-8"),
  () => followRandomCommands(REFERENCE_REDIS, 13, 4),
);
Deno.test("follow: random commands, Valkey", needs("valkey"), () => followRandomCommands(VALKEY, 1, 4));

Deno.test(
  "follow: replicaof resumes after a crash, and never costs kv its keys unasked",
  needs("redis"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const source = await startSource(stack, "redis-server", "--repl-diskless-sync no");
    await source.ask("ACL SETUSER copy on >hush +psync +replconf", library("early"), "SELECT 3", "INCR n");
    const { server } = await startTarget(
      stack,
      "--replicaof",
      "127.0.0.1",
      `${source.port}`,
      "--masteruser",
      "copy",
      "--masterauth",
      "old",
    );
    await server.replies("INFO replication", /role:slave.*link_status:down.*WRONGPASS/);
    assertMatch(
      await server.ask("CONFIG SET masterauth hush", "SET a 1", "FLUSHALL"),
      /^\+OK -READONLY.* -READONLY/,
    );
    await source.caughtUp(server.process);
    await source.ask(library("late"), "ACL SETUSER copy >old", "SELECT 3", "INCR n");
    server.process.signal("SIGSTOP");
    assertEquals(await source.wait(50), false);
    await server.process.kill();
    await source.ask("SELECT 3", "INCR n");
    server.start();
    await source.caughtUp(server.process);
    assertMatch(await source.ask("INFO stats"), /sync_full:1\b/);
    assertMatch(await server.ask("FCALL early 0", "FCALL late 0", "ROLE"), /^:7 :7 .*slave.* connected/);

    await source.process.kill();
    const empty = await startSource(stack, "redis-server", "--user copy on nopass +@all", source.port);
    await server.replies("INFO replication", /link_status:down.*come back empty/);
    assertEquals(await server.ask("REPLICAOF NO ONE", "SELECT 3", "INCR n"), "+OK +OK :4");
    await server.stop();
    server.start();
    await server.process.errorLine(/replicaof is ignored, since kv has 1 keys/);
    assertEquals(await server.ask("SELECT 3", "INCR n", `REPLICAOF 127.0.0.1 ${empty.port}`), "+OK :5 +OK");
    await empty.caughtUp(server.process);
    assertEquals(await server.ask("SELECT 3", "DBSIZE", "FUNCTION LIST"), "+OK :0 *0");
    await server.stop();
  },
);

Deno.test("follow: refusals, users, and a command that cannot be applied", needs("redis"), async () => {
  await using stack = new AsyncDisposableStack();
  const source = await startSource(stack, "redis-server");
  const { server, kv, follow } = await startTarget(stack);
  await source.ask("ACL SETUSER ada on >hush ~a* +@all -psync");
  await server.ask("SET ours 1");
  assertResult(await kv("import", source.url, "--follow"), 2, /has 1 keys.*--replace/);
  const forbidden = await kv("import", source.url.replace("//", "//ada:hush@"), "--follow", "--replace");
  assertMatch(forbidden.err, /refused PSYNC.*without --follow.*RDB file/);
  assertEquals(await server.ask("INCR ours"), ":2");

  const follower = follow(source.url, "--replace", "--users");
  await source.caughtUp(follower);
  await server.replies("AUTH ada hush", /^\+OK/);
  assertMatch(
    await server.ask("AUTH ada hush", "GET b", "REPLICAOF NO ONE"),
    /-NOPERM.* -NOPERM only an admin/,
  );
  await source.send([
    ["INCR", "a"],
    ["MULTI"],
    ["INCR", "a"],
    ["SET", "k".repeat(70_000), 1],
    ["EXEC"],
    ["INCR", "a"],
  ]);
  assertEquals(await follower.ended(), 5, follower.err);
  assertMatch(follower.err, /cannot be applied at offset \d+: the key has 70000 bytes/);
  assertMatch(await server.ask("INCR a"), /^-READONLY/);
  assertResult(await kv("import", "--unfollow"), 0, /takes writes again/);
  assertEquals(await server.ask("INCR a", "EXISTS ours"), ":2 :0");
});

Deno.test(
  "append-only log: a first start and an import replay it; damage is named first",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const source = await startSource(
      stack,
      REFERENCE_REDIS,
      "--appendonly yes --appendfsync no --aof-timestamp-enabled yes",
    );
    await sendRandomCommands(source, 1);
    await source.ask(library("early"), "BGREWRITEAOF");
    await settles(
      "the rewrite ends",
      async () => assertMatch(await source.ask("INFO"), /aof_rewrite_in_progress:0/),
    );
    await sendRandomCommands(source, 2);
    await source.ask("CONFIG SET appendonly no");
    const logs = `${source.path}/appendonlydir`;
    const last = `${logs}/appendonly.aof.2.incr.aof`;
    const parts = [`${logs}/appendonly.aof.2.base.rdb`, last].map((path) => Deno.readFileSync(path));
    const cut = Buffer.concat([parts[1]!, Buffer.from("*1\r\n$5\r\nMULTI\r\n*1\r\n$8\r\nFLUSHALL\r\n*1\r")]);
    Deno.writeFileSync(last, cut);
    const { server, kv, assertEqualTo } = await startTarget(
      stack,
      "--dir",
      source.path,
      "--appendonly",
      "yes",
    );
    await server.process.errorLine(/last 36 bytes .* left out/);
    await assertEqualTo(source.url);
    const kept = `${logs}.before-kv`;
    const keptLast = last.replace(logs, kept);
    assert(cut.equals(Deno.readFileSync(keptLast)));
    assertEquals(await server.ask("FCALL early 0", "INCR ours"), ":7 :1");
    assertResult(await kv("import", kept, "--replace"), 2, /cut off.*--skip/);
    assertResult(await kv("import", keptLast), 2, /only a part/);
    assertEquals(await server.ask("INCR ours"), ":2");
    Deno.writeFileSync(`${source.path}/one.aof`, Buffer.concat(parts));
    assertResult(await kv("import", `${source.path}/one.aof`, "--replace"), 0, /commands replayed/);
    await assertEqualTo(source.url);
  },
);

Deno.test(
  "a renamed command: kv follows it, and loads its log, by the same directive",
  needs("redis"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const directive = "rename-command FLUSHDB wipe-7f3a";
    const flags = `--${directive} --appendonly yes`;
    const source = await startSource(stack, "redis-server", `${flags} --appendfsync always`);
    const conf = `${source.path}/redis.conf`;
    Deno.writeTextFileSync(conf, directive);
    const replica = await startTarget(
      stack,
      ...flags.split(" "),
      "--replicaof",
      "127.0.0.1",
      `${source.port}`,
    );
    await replica.server.replies("INFO replication", /master_link_status:up/);
    await source.ask("SET before 1", "wipe-7f3a", "SET after 1");
    await replica.server.replies("KEYS *", /^\*1 \$5 after$/);

    const { server, kv } = await startTarget(stack, ...flags.split(" "), "--dir", source.path);
    assertEquals(await server.ask("KEYS *"), "*1 $5 after");
    const again = ["import", `${source.path}/appendonlydir.before-kv`, "--replace"];
    const refused = await kv(...again);
    assertResult(refused, 2, /--source-conf/);
    assert(!/wipe/i.test(refused.err), refused.err);
    assertResult(await kv(...again, "--source-conf", conf), 0, /commands replayed/);
  },
);

Deno.test("a new server does not start empty beside files of Redis that it cannot read", async () => {
  for (const name of ["appendonlydir", "dump.rdb"]) {
    await using directory = await TempDirectory.make();
    // Permissions would not stop root.
    Deno.symlinkSync(name, `${directory.path}/${name}`);
    const ports = ["--bind", "127.0.0.1", "--port", `${freePort()}`, "--addr", `127.0.0.1:${freePort()}`];
    assertResult(
      await runKv(["server", "--dir", directory.path, ...ports]),
      2,
      RegExp(`${name} cannot be read`),
    );
  }
});
