/** A standalone `kv server`, started as redis-server is. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, pause, runKv, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { redisCli } from "./redis/programs.ts";
import { Connection } from "../differential/resp.ts";
import { needs } from "../runner/tools.ts";

function serverTest(name: string, test: (dir: string, port: string, flags: string[]) => Promise<void>): void {
  Deno.test(`server: ${name}`, needs("redis"), async () => {
    await using directory = await TempDirectory.make();
    const port = `${freePort()}`;
    await test(directory.path, port, ["--dir", directory.path, "--port", port, "--bind", "127.0.0.1"]);
  });
}

serverTest(
  "it follows a file as Windows saves it, and keeps its keys through a kill",
  async (dir, port, flags) => {
    const lines = [
      "\ufeff# ours",
      "Port 1",
      "save 60 1",
      "hz 20",
      "daemonize yes",
      "logfile kv.log",
      "unixsocket kv.sock",
      `include "${dir}/more.conf"`,
    ];
    Deno.writeTextFileSync(`${dir}/redis.conf`, lines.join("\r\n"));
    Deno.writeTextFileSync(`${dir}/more.conf`, 'requirepass "pä ss"\nnotify-keyspace-events Ex\n');
    const [node, http] = [freePort(), freePort()].map((port) => `127.0.0.1:${port}`) as [string, string];
    await using server = new ServerMachine([
      `${dir}/redis.conf`,
      ...flags,
      "--foreground",
      "--save",
      "",
      "--addr",
      node,
      "--http",
      http,
    ]);
    assertEquals(await server.process.ready("redis"), `127.0.0.1:${port}`);
    await server.process.errorLine(/^needless in kv.*: hz$/);
    await server.process.errorLine(/has one replica/);
    assertMatch(
      await server.ask("GET a", 'AUTH "pä ss"', "SET a 7", "CONFIG GET notify-keyspace-events"),
      /^-NOAUTH.* \+OK \+OK .* xE$/,
    );

    assertEquals((await runKv(["get", "a", "--addr", node])).out, "");
    assertEquals(
      (await runKv(["get", "a", "--addr", node], { via: ["env", "KV_REDIS_PASSWORD=pä ss"] })).out.trim(),
      "7",
    );
    assertEquals((await runKv(["health", "--addr", node])).code, 0);
    const response = await fetch(`http://${http}/console/key.json?key=a`);
    assertEquals(response.status, 401, await response.text());
    const second = await runKv(["server", "--dir", ".", "--port", `${freePort()}`], { cwd: dir });
    assertStringIncludes(second.err, `already running on ${Deno.realPathSync(dir)}. Stop it`);

    await server.process.kill();
    assertEquals((await runKv(["health", "--addr", node])).code, 1);
    server.start();
    await server.process.ready("redis");
    assertEquals(await redisCli(["-s", `${dir}/kv.sock`, "-a", "pä ss", "get", "a"]), "7");
    await server.stop();
    const log = Deno.readTextFileSync(`${dir}/kv.log`);
    assertStringIncludes(log, "Ready to accept connections");
    assert(!(log + server.process.err).includes("pä ss"));
  },
);

serverTest(
  "each wrong or refused directive is named with its line, and nothing is created",
  async (dir, _, flags) => {
    const lines = [
      "loadmodule redistimeseries.so",
      "replicaof 127.0.0.1",
      "tls-key-file-pass secret",
      "timeout soon",
      "prot 1",
      "hunter2",
    ];
    Deno.writeTextFileSync(`${dir}/redis.conf`, lines.join("\n"));
    const { code, err } = await runKv(["server", `${dir}/redis.conf`, ...flags]);
    assertEquals([code, err.includes("hunter2"), existsSync(`${dir}/kv-server`)], [2, false, false], err);
    const problems = [
      "kv has built in",
      "replicaof",
      "passphrase",
      "an integer",
      "did you mean port",
      "no such directive",
    ];
    problems.forEach((problem, i) => assertMatch(err, new RegExp(`redis.conf\\D+${i + 1}: .*${problem}`)));
  },
);

serverTest("a key that nobody touches expires, also after idle time", async (_, port, flags) => {
  await using server = new ServerMachine([...flags, "--notify-keyspace-events", "Ex"]);
  await server.process.ready("redis");
  await using subscriber = new KvProcess(["-p", port, "subscribe", "__keyevent@0__:expired"], {
    program: "redis-cli",
  });
  await subscriber.line(/^1$/);
  await pause(500);
  await server.ask("SET session 1 PX 200");
  await subscriber.line(/^session$/);
});

serverTest("maxclients and timeout", async (_, port, flags) => {
  await using server = new ServerMachine([...flags, "--maxclients", "1", "--timeout", "1"]);
  await server.process.ready("redis");
  {
    using idle = await Deno.connect({ port: +port });
    assertEquals(await idle.read(new Uint8Array(1)), null);
  }
  await server.replies("PING", /PONG/);
  await using subscriber = new KvProcess(["-p", port, "subscribe", "a"], { program: "redis-cli" });
  await subscriber.line(/^1$/);
  await server.replies("PING", /max number of clients/);
});

serverTest("tls-port asks clients for a certificate of its CA", async (dir, port, flags) => {
  for (const certs of ["ours", "other"]) {
    for (const kind of ["ca", "node"]) await runKv(["cert", kind, "--dir", `${dir}/${certs}`]);
  }
  const files =
    "--tls-cert-file ours/node/tls.crt --tls-key-file ours/node/tls.key --tls-ca-cert-file ours/ca.crt";
  await using server = new ServerMachine([...flags, "--port", "0", "--tls-port", port, ...files.split(" ")]);
  await server.process.ready("redis");
  const ping = async (...args: string[]) =>
    (await runKv(["-p", port, ...args, "ping"], { program: "redis-cli", cwd: dir })).out.includes("PONG");
  const tls = ["--tls", "--cacert", "ours/ca.crt"];
  const as = (certs: string) =>
    ping(...tls, "--cert", `${certs}/node/tls.crt`, "--key", `${certs}/node/tls.key`);
  assertEquals(
    [await ping(), await ping(...tls), await as("other"), await as("ours")],
    [false, false, false, true],
  );
});

serverTest("passwords leave the process list, and still work", async (_, port, flags) => {
  const secrets = ["--requirepass", "secret1", "--masterauth=secret2", "--user", "app", "on", ">secret3"];
  await using server = new ServerMachine([...secrets, ...flags]);
  assertEquals(await server.ask("AUTH app secret3", "AUTH secret1"), "+OK +OK");
  const { out } = await runKv([`/proc/${server.process.pid}/cmdline`], { program: "cat" });
  assertMatch(out, new RegExp(`^kv server --requirepass \\* .* --port ${port} `));
  assertNotMatch(out, /secret/);
});

serverTest("it goes into the background, and SHUTDOWN ends it", async (dir, port, flags) => {
  const { code, err } = await runKv(["server", ...flags, "--daemonize", "yes", "--pidfile", "kv.pid"]);
  try {
    assertEquals([code, existsSync(`${dir}/kv.pid`)], [0, true], err);
    assertEquals(await redisReplies(`127.0.0.1:${port}`, "INCR a"), ":1");
  } finally {
    await redisCli(["-p", port, "shutdown"]);
  }
  await eventually("it ends", () => !existsSync(`${dir}/kv.pid`));
});

serverTest(
  "SHUTDOWN ends a load, which then begins again, and a subscriber stays",
  async (dir, port, flags) => {
    const address = `127.0.0.1:${port}`;
    const keys = 400_000;
    {
      await using redis = new KvProcess([...flags, "--enable-debug-command", "yes"], {
        program: "redis-server",
      });
      await redis.line(/Ready to accept/);
      assertEquals(await redisReplies(address, `DEBUG POPULATE ${keys}`, "SAVE"), "+OK +OK");
    }
    // Like the dump of a cluster's shard, such a file may lack keys of its server.
    Deno.writeTextFileSync(`${dir}/dump.rdb`, "padding", { append: true });
    await using server = new ServerMachine(flags);
    const hasKeys = async () =>
      /loading_loaded_perc:[1-9]/.test(await redisReplies(address, "INFO persistence"));
    await eventually("a part is loaded", hasKeys, 10);
    await redisCli(["-p", port, "shutdown", "nosave"]);
    assertEquals(await server.process.ended(), 0, server.process.err);

    server.start();
    await server.process.errorLine(/^loading /);
    using subscriber = await Connection.open(Number(port));
    await subscriber.send([["subscribe", "news"]]);
    assertEquals(await server.ask("DBSIZE", "PUBLISH news hi"), `:${keys} :1`);
    assertEquals((await subscriber.next()).items!.at(-1)!.text, "hi");
  },
);

serverTest("a dump.rdb of 0 bytes is named at the start", async (dir, _, flags) => {
  Deno.writeTextFileSync(`${dir}/dump.rdb`, "");
  await using server = new ServerMachine(flags);
  assertEquals(await server.ask("DBSIZE"), ":0");
  await server.process.errorLine(/warning: .*dump.rdb has 0 bytes/);
});

serverTest("an unfinished load of Redis' files is never served, and begins again", async (dir, _, flags) => {
  const log = `${dir}/appendonly.aof`;
  Deno.writeTextFileSync(log, "no log of Redis");
  await using server = new ServerMachine([...flags, "--appendonly", "yes"]);
  assertEquals(await server.process.ended(), 6);
  Deno.removeSync(log);
  server.start();
  assertEquals(await server.process.ended(), 6);
  assertMatch(server.process.err, /the load of Redis' files is unfinished/);
  Deno.writeTextFileSync(log, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
  server.start();
  assertEquals(await server.ask("INCR a"), ":2");
});

serverTest("SAVE, BGSAVE, redis-cli --rdb and an export give a Redis its keys", async (dir, port, flags) => {
  const node = `127.0.0.1:${freePort()}`;
  const other = `${freePort()}`;
  const url = `redis://127.0.0.1:${other}`;
  await using server = new ServerMachine([...flags, "--addr", node]);
  assertMatch(
    await server.ask("LASTSAVE", "SETRANGE long 3000000 x", "SAVE", "RPUSH jobs a b"),
    /^:\d{10} :3000001 \+OK :2$/,
  );
  assertMatch(await server.ask("BGSAVE", "SAVE"), /^\+Background saving started -ERR .*in progress/);
  await server.replies("INFO persistence", /in_progress:0 rdb_saves:2 rdb_last_save_time:\d{10} \w+:ok/);
  await redisCli(["-p", port, "--rdb", `${dir}/sent.rdb`]);
  assertEquals((await runKv(["compare", `${dir}/sent.rdb`, "--addr", node])).out, "all 2 keys are equal\n");
  assertMatch(await server.ask("REPLCONF listening-port 1", "SYNC"), /kv export/);
  assertMatch(await server.ask("ACL SETUSER u on >p ~a* +@all", "AUTH u p", "SYNC"), /-NOPERM/);

  await using redis = new KvProcess([...flags, "--port", other], { program: "redis-server" });
  await redis.line(/Ready to accept/);
  const there = (...commands: string[]) => redisReplies(`127.0.0.1:${other}`, ...commands);
  assertEquals(await there("LLEN jobs", "STRLEN long", "SAVE", "SET extra 1"), ":2 :3000001 +OK +OK");
  Deno.writeTextFileSync(`${dir}/dump.rdb`, "notes");
  assertMatch(await server.ask("BGSAVE", "INFO persistence"), /^-ERR .* is no RDB file.*bgsave_status:err/);

  const follow = ["--addr", node, "--follow", "--replace"];
  assertMatch((await runKv(["export", `redis://127.0.0.1:${port}`, ...follow])).err, /is this cluster/);
  await using copy = new KvProcess(["export", url, ...follow]);
  await copy.line(/^equal/);
  await server.ask(
    "LPOP jobs",
    "DEL long",
    `FUNCTION LOAD "#!lua name=l\\nredis.register_function('f', function() return 7 end)"`,
  );
  copy.signal("SIGTERM");
  assertEquals(await copy.ended(), 0, copy.err);
  assertEquals(await there("LLEN jobs", "DBSIZE", "FCALL f 0"), ":1 :1 :7");
});

serverTest("after a restart the directives decide on notifications", async (_, __, flags) => {
  const name = "notify-keyspace-events";
  for (
    const [more, wanted] of [
      [[], /\$0\s+\+OK$/],
      [[`--${name}`, "Ex"], / xE \+OK$/],
      [[], /\$0\s+\+OK$/],
    ] as const
  ) {
    await using server = new ServerMachine([...flags, ...more]);
    await server.process.ready("redis");
    assertMatch(await server.ask("SET a 1", `CONFIG GET ${name}`, `CONFIG SET ${name} Kl`), wanted);
    await server.stop();
  }
});

serverTest("BGREWRITEAOF takes a checkpoint", async (dir, _, flags) => {
  await using server = new ServerMachine(flags);
  await server.process.ready("redis");
  const manifest = () => Deno.readFileSync(`${dir}/kv-server/node/checkpoint`).join();
  await server.ask("SET a 1");
  const before = manifest();
  await server.ask("SET a 2", "BGREWRITEAOF");
  await server.replies(
    "INFO persistence",
    /aof_rewrite_in_progress:0\s+aof_rewrites:1.*bgrewrite_status:ok/s,
  );
  assert(manifest() !== before);
});
