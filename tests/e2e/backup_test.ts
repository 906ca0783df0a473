/** Backup and restore with real processes, while clients write. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { cpSync } from "node:fs";
import { SKIP_STEP, SKIPPED_LSNS } from "../../core/ring/ring.ts";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";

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
  await using directory = await TempDirectory.make();
  const file = `${directory.path}/all.kv`;
  let lockVersion: number;
  {
    const { up, addr, run } = await start(`${directory.path}/old`);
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
  await Deno.writeFile(`${directory.path}/half.kv`, bytes.subarray(0, bytes.length / 2));
  const half = await runKv(["backup", `${directory.path}/half.kv`, "--verify"]);
  assertEquals(half.code, 2);
  assertMatch(half.err, /is no complete backup/);

  const { up, run } = await start(`${directory.path}/new`);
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
  // Another client acquires the lock. Its version must differ from the one that bob still has.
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
  await using directory = await TempDirectory.make();
  const file = `${directory.path}/all.kv`;
  const { up, addr, run } = await start(`${directory.path}/kv`);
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
    new RegExp(`^${KEYS} keys were restored`, "m"),
  );
  assertEquals(load.hasEnded, false);
  await settles("healthy", async () => assertMatch((await run(["status"])).out, /^verdict: healthy/));
  assertEquals((await run(["count", "kept-"])).out, `${KEYS}\n`);
  const versions = (await run(["list", "lost-", "--output", "json"])).out.match(/(?<="version":)\d+/g) ?? [];
  assertEquals(versions.filter((version) => Number(version) > SKIPPED_LSNS).length, KEYS);
});

Deno.test("restore: versions keep rising through restores of newer and older backups, and tokens work again", async () => {
  await using directory = await TempDirectory.make();
  const [older, newer, certs] = ["older.kv", "newer.kv", "certs"].map((name) => `${directory.path}/${name}`);
  const versions: number[] = [];
  let token = "";
  for (const [generation, restored] of [undefined, older, newer, older].entries()) {
    const dir = `${directory.path}/${generation}`;
    if (generation > 0) cpSync(certs!, `${dir}/certs`, { recursive: true });
    const { up, addr, run } = await start(dir, "--tls");
    await using _ = up;
    const admin = async (...words: string[]) => {
      const { code, out, err } = await run([...words, "--tls", `${dir}/certs/node`]);
      assertEquals(code, 0, err);
      return out;
    };
    if (restored === undefined) {
      cpSync(`${dir}/certs`, certs!, { recursive: true });
      cpSync(`${certs}/ca.crt`, `${directory.path}/ca-only/ca.crt`);
      token = (await admin("user", "add", "app", "--token")).trim();
      await admin("user", "allow", "app", "write", "lock");
    } else {
      await admin("restore", restored);
    }
    if (generation < 2) await admin("backup", generation === 0 ? older! : newer!);
    const put = [
      "put",
      "lock",
      "mine",
      "--output",
      "json",
      "--addr",
      addr,
      "--tls",
      `${directory.path}/ca-only`,
    ];
    await settles("the owner knows the user", async () => {
      const { code, out, err } = await runKv(put, { via: ["env", token] });
      assertEquals(code, 0, err);
      versions.push(JSON.parse(out).version);
    });
  }
  assert(
    versions.every((version, i) => i === 0 || version - versions[i - 1]! > SKIP_STEP / 2),
    versions.join(),
  );
});
