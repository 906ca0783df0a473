/**
 * `kv import` from real Redis and etcd servers. The target is an in-memory cluster, whose puts are the moments at which a
 * test changes the source.
 */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { eventually, TempDirectory } from "./harness/process.ts";
import { MemoryCluster } from "../unit/bulk/bulk_world.ts";
import { TestAuthority } from "../unit/rpc/certificates.ts";
import { type Needs, needs } from "../runner/tools.ts";
import { resetScripting } from "../../core/keyspace/redis/scripting/runtime.ts";

/** For a busy machine. */
const PATIENT = ["--timeout-ms", "60000"];
/** Tests wait for this one to elapse, but only a frozen source may exceed it. */
const FREEZE_TIMEOUT = ["--timeout-ms", "6000"];

/** The output of a program that must succeed. */
async function output(program: string, args: readonly string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args: [...args] }).output();
  assert(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout).trim();
}

/** Starts a server in a directory of its own. `stack` ends it. */
async function serve(
  stack: AsyncDisposableStack,
  program: string,
  args: string[],
): Promise<Deno.ChildProcess> {
  const { path: cwd } = stack.use(await TempDirectory.make());
  const child = new Deno.Command(program, { args, cwd, stdout: "null", stderr: "null" }).spawn();
  stack.defer(async () => {
    child.kill("SIGKILL");
    await child.status;
  });
  return child;
}

async function startRedis(stack: AsyncDisposableStack, ...flags: string[]) {
  const port = freePort();
  const child = await serve(stack, "redis-server", [
    "--bind",
    "127.0.0.1",
    "--port",
    `${port}`,
    "--save",
    "",
    ...flags,
  ]);
  const cli = (...words: (string | number)[]) =>
    output("redis-cli", ["-c", "-p", `${port}`, ...words.map(String)]);
  await eventually("Redis replies", () => cli("PING"));
  const fill = (count: number, options = "") =>
    cli("EVAL", `for i = 1, ${count} do redis.call('set', 'k' .. i, i${options}) end`, 0);
  return { port, child, cli, fill, url: `redis://127.0.0.1:${port}` };
}

/** Imports into a new cluster. `atFirstPut` runs before any put is answered. */
async function imported(words: readonly string[], atFirstPut: () => unknown = () => {}) {
  const cluster = new MemoryCluster();
  cluster.limits.keyBytesMax = 1024;
  let first: Promise<unknown> | undefined;
  cluster.onPut = () => first ??= Promise.resolve(atFirstPut());
  const timeout = words.includes("--timeout-ms") ? [] : PATIENT;
  return { ...await cluster.kv(["import", ...words, ...timeout]), cluster, keys: cluster.stored.size };
}

function test(name: string, tools: Needs, body: (stack: AsyncDisposableStack) => Promise<void>): void {
  // The gRPC library closes its sockets and timers after the test has returned.
  Deno.test(
    { name, ...tools, sanitizeOps: false, sanitizeResources: false },
    async () => {
      await using stack = new AsyncDisposableStack();
      await body(stack);
    },
  );
}

const REDIS = needs("redis");

test(
  "Redis: every database, with TTLs; what cannot be stored is listed before the first put",
  REDIS,
  async (stack) => {
    // Without HELLO it is like a server before version 6.
    const { cli, fill, url } = await startRedis(stack, "--rename-command", "HELLO", "", "--databases", "20");
    await cli("MSET", "a", "0", "twice", "0");
    await cli("-n", 3, "SET", "b", "3", "PX", 600_000);
    const all = await imported([url]);
    assertEquals([all.code, all.cluster.texts()], [0, { a: "0", twice: "0" }], all.err);
    assertEquals([all.cluster.stored.get("a")!.ttlMs, all.cluster.redis(3, "GET", "b")], [undefined, "3"]);
    assert(Number(all.cluster.redis(3, "PTTL", "b")) > 60_000);
    const one = await imported([`${url}/3`]);
    assertMatch(one.err, /--db 3 would keep[^]*keys of database 0 are left out\n1 keys were put/);
    assertEquals(one.cluster.texts(), { b: "3" });
    assertEquals((await imported([`${url}/3`, "--db", "5"])).cluster.redis(5, "GET", "b"), "3");

    await fill(600); // so that the import waits for its puts, with idle connections
    // With its `timeout` setting, Redis would close an idle connection that sends no pings.
    const pings = async () => Number(/cmdstat_ping:calls=(\d+)/.exec(await cli("INFO", "commandstats"))![1]);
    const idle = await imported([url, ...FREEZE_TIMEOUT], async () => {
      const before = await pings();
      await eventually("the import pings", async () => await pings() >= before + 2);
    });
    assertEquals(idle.code, 0, idle.err);
    await cli("DEL", ...Array.from({ length: 600 }, (_, i) => `k${i + 1}`));

    await cli("-n", 3, "SET", "twice", "3");
    await cli("-n", 17, "SET", "beyond", "17");
    await cli("XGROUP", "CREATE", "stream", "x".repeat(1025), 0, "MKSTREAM");
    await cli("SET", "k".repeat(1025), "x");
    await cli("SET", "late", "1", "EXAT", 253_402_300_799);
    const refused = await imported([url]);
    assertEquals([refused.code, refused.keys], [2, 0]);
    for (
      const cause of [
        "stream: a group or consumer has a name of 1025",
        "the key has 1025",
        "beyond (database 17): kv has databases 0 to 15",
      ]
    ) {
      assertStringIncludes(refused.err, cause);
    }
    const skipped = await imported([url, "--skip"]);
    assertEquals([skipped.code, skipped.cluster.texts()], [0, { a: "0", twice: "0" }]);
    assertEquals([...skipped.cluster.keyspace.keys.keys()].sort(), ["\x00late", "\x03b", "\x03twice"]);
    assertStringIncludes(skipped.err, "3 keys were skipped");
  },
);

test("Redis: a source that expires keys, changes, freezes or has lost its master", REDIS, async (stack) => {
  const { cli, child, fill, url } = await startRedis(stack);
  await fill(3000, ", 'px', 20 + i % 700");
  const expiring = await imported([url]);
  assertEquals(expiring.code, 0, expiring.err);
  assertEquals([...expiring.cluster.stored.values()].filter(({ ttlMs }) => ttlMs === undefined), []);

  await fill(3000);
  const grow = `for i = 1, 3000 do
    redis.call('del', 'k' .. i)
    redis.call('xgroup', 'create', 'k' .. i, string.rep('x', 1025), 0, 'mkstream')
  end`;
  const changed = await imported([url], () => cli("EVAL", grow, 0));
  assertEquals(changed.code, 5);
  assertMatch(
    changed.err,
    /a name of 1025[^]* keys were written\. \d+ keys changed after the first pass/,
  );

  await fill(3000);
  const frozen = await imported([url, ...FREEZE_TIMEOUT], () => child.kill("SIGSTOP"));
  assertEquals(frozen.code, 5, frozen.err);
  assertStringIncludes(frozen.err, `${frozen.keys} keys were written. Redis at`);
  assertMatch((await imported([url, "--timeout-ms", "600"])).err, /no reply for 600 ms/);
  child.kill("SIGCONT");

  await cli("REPLICAOF", "127.0.0.1", freePort());
  const stale = await imported([url]);
  assertEquals([stale.code, stale.keys], [3, 0]);
  assertStringIncludes(stale.err, "link to its master is down");
});

test(
  "Redis: TLS with a private CA, a client certificate, and a user who may only read",
  REDIS,
  async (stack) => {
    const { directory } = stack.use(await TestAuthority.make());
    const ca = `${directory}/ca.crt`;
    const cert = `${directory}/node/tls.crt`;
    const key = `${directory}/node/tls.key`;
    const port = freePort();
    const tls = [
      "--tls-port",
      `${port}`,
      "--tls-ca-cert-file",
      ca,
      "--tls-cert-file",
      cert,
      "--tls-key-file",
      key,
    ];
    const { cli, url } = await startRedis(stack, ...tls);
    await cli("SET", "a", "0");
    await cli("-n", 2, "XADD", "b", "1-1", "f", "v");
    await cli("ACL", "SETUSER", "ada", "on", ">open-sesame", "~*", "+@read", "+select");
    await Deno.writeTextFile(`${directory}/password`, "open-sesame\r\n");
    const files = ["--source-ca", ca, "--source-cert", cert, "--source-key", key];
    const all = await imported([
      `rediss://ada@127.0.0.1:${port}`,
      ...files,
      "--source-password-file",
      `${directory}/password`,
    ]);
    assertEquals([all.code, all.cluster.texts()], [0, { a: "0" }], all.err);
    assertEquals(all.cluster.redis(2, "XLEN", "b"), 1);
    assertStringIncludes(all.err, "FUNCTION LIST is refused: any function libraries are left out");
    await resetScripting();
    await cli("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('f', function() end)");
    assertMatch(
      (await imported([url])).err,
      /users are left out \(ada\)[^]*library shop was loaded/,
    );
    const untrusted = await imported([`rediss://ada:open-sesame@127.0.0.1:${port}`]);
    const wrong = await imported([`rediss://ada:shut-sesame@127.0.0.1:${port}`, ...files]);
    assertMatch(untrusted.err, /--source-ca/);
    assertMatch(wrong.err, /refused the login/);
    assertEquals((untrusted.err + wrong.err).includes("sesame"), false);
  },
);

test("Redis Cluster: every shard, and no success while slots move", REDIS, async (stack) => {
  const buses = [freePort(), freePort()];
  const start = (bus: number) => startRedis(stack, "--cluster-enabled", "yes", "--cluster-port", `${bus}`);
  const a = await start(buses[0]!);
  const b = await start(buses[1]!);
  await a.cli("CLUSTER", "ADDSLOTSRANGE", 0, 8191);
  assertMatch((await imported([a.url])).err, /only 8192 of 16384 slots/);
  await b.cli("CLUSTER", "ADDSLOTSRANGE", 8192, 16_383);
  await a.cli("CLUSTER", "MEET", "127.0.0.1", b.port, buses[1]!);
  for (const { cli } of [a, b]) {
    await eventually("joined", async () => /state:ok/.test(await cli("CLUSTER", "INFO")));
  }
  for (const key of "abcdef") await a.cli("SET", key, key);
  assert(await a.cli("DBSIZE") !== "0" && await b.cli("DBSIZE") !== "0");
  assertEquals(Object.keys((await imported([b.url])).cluster.texts()).sort(), [..."abcdef"]);
  assertMatch((await imported([`${b.url}/3`])).err, /Cluster has no database 3/);
  await a.cli("CLUSTER", "SETSLOT", 0, "MIGRATING", await b.cli("CLUSTER", "MYID"));
  const moving = await imported([b.url]);
  assertEquals([moving.code, moving.keys], [3, 0]);
  assertStringIncludes(moving.err, "is moving slots");
});

test(
  "etcd: TLS and login, leases, a compaction during the import, a freeze",
  needs("etcd"),
  async (stack) => {
    const { directory } = stack.use(await TestAuthority.make());
    const address = `127.0.0.1:${freePort()}`;
    const gateway = `http://127.0.0.1:${freePort()}`;
    const unnamed = `127.0.0.2:${freePort()}`; // not in the certificate
    const child = await serve(stack, "etcd", [
      `--listen-peer-urls=http://127.0.0.1:${freePort()}`,
      `--listen-client-urls=https://${address},https://${unnamed},${gateway}`,
      `--advertise-client-urls=https://${address}`,
      `--cert-file=${directory}/node/tls.crt`,
      `--key-file=${directory}/node/tls.key`,
      "--bcrypt-cost=4",
    ]);
    const headers = new Headers();
    const call = async (path: string, request: object) => {
      const response = await fetch(`${gateway}/v3/${path}`, {
        method: "POST",
        headers,
        body: JSON.stringify(request),
      });
      const reply = await response.json();
      assert(response.ok, JSON.stringify(reply));
      return reply;
    };
    await eventually("etcd replies", () => call("kv/put", { key: btoa("a"), value: btoa("1") }));
    // Enough for a third page, which the import reads only after its first puts.
    for (let from = 0; from < 1200; from += 100) {
      await call("kv/txn", {
        success: Array.from({ length: 100 }, (_, i) => ({ requestPut: { key: btoa(`k${from + i}`) } })),
      });
    }
    await call("kv/put", { key: btoa("leased"), lease: (await call("lease/grant", { TTL: 600 })).ID });
    const login = { name: "root", password: "open-sesame" };
    await call("auth/user/add", login);
    await call("auth/role/add", { name: "root" });
    await call("auth/user/grant", { user: "root", role: "root" });
    await call("auth/enable", {});
    headers.set("Authorization", (await call("auth/authenticate", login)).token);

    const source = (login: string) => [`etcds://${login}${address}`, "--source-ca", `${directory}/ca.crt`];
    assertMatch((await imported(source(""))).err, /requires a login/);
    assertMatch((await imported([`etcds://${address}`])).err, /--source-ca/);
    assertMatch(
      (await imported([`etcds://${unnamed}`, "--source-ca", `${directory}/ca.crt`])).err,
      /127.0.0.2 is not in/,
    );
    const wrong = await imported(source("root:shut-sesame@"));
    assertMatch(wrong.err, /refused the login/);
    assertEquals(wrong.err.includes("sesame"), false);
    const root = source("root:open-sesame@");
    assertMatch((await imported(root)).err, /^leased: .* lease.*\n.*cannot store 1 of 1202 keys/m);

    const compacted = await imported([...root, "--skip"], async () => {
      const { header: { revision } } = await call("kv/put", { key: btoa("a"), value: btoa("2") });
      await call("kv/compaction", { revision });
      // This also ends the import's token.
      await call("auth/user/changepw", login);
    });
    assertEquals(
      [compacted.code, compacted.keys, compacted.cluster.texts()["a"]],
      [0, 1201, "1"],
      compacted.err,
    );
    assertStringIncludes(compacted.err, "etcd was compacted");
    assertStringIncludes(compacted.err, "users and roles of etcd are left out");
    const frozen = await imported([...root, "--skip", ...FREEZE_TIMEOUT], () => child.kill("SIGSTOP"));
    assertEquals(frozen.code, 5, frozen.err);
  },
);
