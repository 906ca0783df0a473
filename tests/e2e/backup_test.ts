/** Backups of a cluster that is used, and keys from other databases. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { SKIPPED_LSNS } from "../../core/ring/ring.ts";
import { eventually, KvProcess, runKv, TempFolder } from "./harness/process.ts";

const KEYS = 3000;

/** A cluster, and a way to run commands on it. */
async function start(dir: string, ...flags: string[]) {
  const up = new KvProcess(["up", "--addr", "127.0.0.1:", "--http", "127.0.0.1:", "--dir", dir, ...flags]);
  const addr = await up.ready("master");
  await up.errorLine(/^kv is ready/);
  const run = (words: string[], stdin = "") => runKv([...words, "--addr", addr], { stdin });
  return { up, addr, run };
}

Deno.test("backup: all keys come back in a new cluster, and no version does", async () => {
  await using folder = await TempFolder.make();
  const file = `${folder.path}/all.kv`;
  let lockVersion: number;
  {
    const { up, addr, run } = await start(`${folder.path}/old`);
    await using _ = up;
    const lines = Array.from({ length: KEYS }, (_, i) => `put key-${i} ${i}\n`).join("");
    assertEquals((await run(["shell"], lines)).code, 0);
    assertEquals((await run(["put", "soon", "gone", "--ttl", "10m"])).code, 0);
    assertEquals((await run(["put", "lock", "bob"])).code, 0);
    lockVersion = JSON.parse((await run(["get", "lock", "--output", "json"])).out).version;
    await using load = new KvProcess(["bench", "crazyloop", "--addr", addr]);
    await load.line(/./);
    const saved = await run(["backup", file]);
    assertEquals(saved.code, 0, saved.err);
    assertEquals(load.hasEnded, false);
  }
  assertMatch((await runKv(["backup", file, "--verify"])).out, /^complete: \d+ keys of /);
  const bytes = await Deno.readFile(file);
  await Deno.writeFile(`${folder.path}/half.kv`, bytes.subarray(0, bytes.length / 2));
  const half = await runKv(["backup", `${folder.path}/half.kv`, "--verify"]);
  assertEquals(half.code, 2);
  assertMatch(half.err, /is no complete backup/);

  const { up, run } = await start(`${folder.path}/new`);
  await using _ = up;
  const restored = await run(["restore", file]);
  assertEquals(restored.code, 0, restored.err);
  assertEquals((await run(["count", "key-"])).out, `${KEYS}\n`);
  assertEquals(
    (await run(["get", "key-0", `key-${KEYS - 1}`])).out,
    `key-0\t0\nkey-${KEYS - 1}\t${KEYS - 1}\n`,
  );
  const { ttlMs } = JSON.parse((await run(["get", "soon", "--output", "json"])).out);
  assert(ttlMs > 60_000 && ttlMs <= 600_000, `${ttlMs}`);
  // Somebody else gets the lock. Its version must not be the one that bob still knows.
  assertEquals((await run(["put", "lock", "carol"])).code, 0);
  for (let version = lockVersion; version < lockVersion + 3; version++) {
    assertEquals((await run(["put", "lock", "bob", "--if-version", `${version}`])).code, 1);
  }
  const refused = await run(["restore", file]);
  assertEquals(refused.code, 2);
  assertMatch(refused.err, /--into-existing/);
  assertEquals((await run(["del", "key-7"])).code, 0);
  assertMatch((await run(["restore", file, "--into-existing"])).err, /^1 keys were restored; /);
  assertEquals((await run(["get", "lock"])).out, "carol\n");
});

Deno.test("restore: a cluster that has keys stays healthy, and each slot gets higher versions", async () => {
  await using folder = await TempFolder.make();
  const file = `${folder.path}/all.kv`;
  const { up, addr, run } = await start(`${folder.path}/kv`);
  await using _ = up;
  const lines = (prefix: string) =>
    Array.from({ length: KEYS }, (_, i) => `{"key":"${prefix}${i}","value":"${i}"}\n`).join("");
  await run(["import"], lines("kept-") + lines("lost-"));
  assertEquals((await run(["backup", file])).code, 0);
  assertEquals((await run(["del", "--prefix", "lost-", "--yes"])).code, 0);
  await using load = new KvProcess(["bench", "crazyloop", "--addr", addr]);
  await load.line(/./);
  assertMatch(
    (await run(["restore", file, "--into-existing"])).err,
    new RegExp(`^${KEYS} keys were restored`),
  );
  assertEquals(load.hasEnded, false);
  await eventually("healthy", async () => {
    assertMatch((await run(["status"])).out, /^verdict: healthy/);
    return true;
  });
  assertEquals((await run(["count", "kept-"])).out, `${KEYS}\n`);
  const versions = (await run(["list", "lost-", "--output", "json"])).out.match(/(?<="version":)\d+/g) ?? [];
  assertEquals(versions.filter((version) => Number(version) > SKIPPED_LSNS).length, KEYS);
});

Deno.test("restore: no version comes again, also if nothing was written between a restore and the next backup", async () => {
  await using folder = await TempFolder.make();
  const file = `${folder.path}/all.kv`;
  const versions: number[] = [];
  for (const name of ["first", "second", "third"]) {
    const { up, run } = await start(`${folder.path}/${name}`);
    await using _ = up;
    if (name !== "first") assertEquals((await run(["restore", file])).code, 0);
    assertEquals((await run(["backup", file])).code, 0);
    await run(["put", "lock", name]);
    versions.push(JSON.parse((await run(["get", "lock", "--output", "json"])).out).version);
  }
  const [first, second, third] = versions;
  assert(second! - first! > SKIPPED_LSNS / 2 && third! - second! > SKIPPED_LSNS / 2, versions.join());
});

function isInstalled(program: string): boolean {
  return new Deno.Command("sh", { args: ["-c", `command -v ${program}`] }).outputSync().success;
}

/** A program that serves until the end of the test; `isUp` tells whether it answers. */
async function serving(
  program: string,
  args: string[],
  isUp: () => Promise<boolean>,
): Promise<AsyncDisposable> {
  const child = new Deno.Command(program, { args, stdout: "null", stderr: "null" }).spawn();
  await eventually(`${program} answers`, async () => await isUp().catch(() => false) || undefined);
  return {
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await child.status;
    },
  };
}

function freePort(): number {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return (listener.addr as Deno.NetAddr).port;
}

Deno.test({
  name: "import: all keys of Redis and etcd that kv can have, and nothing before it is known which",
  ignore: !isInstalled("redis-server") || !isInstalled("etcd"),
  fn: async () => {
    await using folder = await TempFolder.make();
    const [redis, etcd, peers] = [freePort(), freePort(), freePort()];
    const say = async (text: string) => {
      using connection = await Deno.connect({ hostname: "127.0.0.1", port: redis });
      await connection.write(new TextEncoder().encode(`${text}\r\nQUIT\r\n`));
      return await new Response(connection.readable).text();
    };
    const redisFlags = ["--port", `${redis}`, "--save", "", "--dir", folder.path];
    await using _redis = await serving(
      "redis-server",
      redisFlags,
      async () => (await say("PING")).includes("PONG"),
    );
    const url = `http://127.0.0.1:${etcd}`;
    const put = (key: string, value: string) =>
      fetch(`${url}/v3/kv/put`, {
        method: "POST",
        body: JSON.stringify({ key: btoa(key), value: btoa(value) }),
      })
        .then(async (response) => (await response.text()).includes("revision"));
    const etcdFlags = [
      ...["--data-dir", `${folder.path}/etcd`, "--listen-peer-urls", `http://127.0.0.1:${peers}`],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
    ];
    await using _etcd = await serving("etcd", etcdFlags, () => put("e1", "one"));
    for (let i = 0; i < 1500; i++) await put(`e/${i}`, `${i}`);
    await say(
      "SET r1 one\r\nSET r2 two PX 600000\r\nEVAL \"for i=1,5000 do redis.call('set','r/'..i,i) end\" 0\r\nLPUSH list 1",
    );

    const { up, run } = await start(`${folder.path}/kv`);
    await using _ = up;
    const refused = await run(["import", `redis://127.0.0.1:${redis}`]);
    assertEquals(refused.code, 2);
    assertMatch(refused.err, /^list: it is a list.*\n.*cannot have 1 of 5003 keys\. Nothing was put/);
    assertEquals((await run(["count"])).out, "0\n");
    assertMatch((await run(["import", `redis://127.0.0.1:${redis}`, "--skip"])).err, /^5002 keys were put$/m);
    assert(JSON.parse((await run(["get", "r2", "--output", "json"])).out).ttlMs > 60_000);
    assertMatch((await run(["import", `etcd://127.0.0.1:${etcd}`])).err, /^1501 keys were put$/m);
    assertEquals((await run(["get", "e1", "e/1499", "r/5000"])).out, "e1\tone\ne/1499\t1499\nr/5000\t5000\n");
  },
});
