/** `--archive` on `kv server`, `kv up` and `kv master`: marks, the status, the metrics, restarts and foundings. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const PASSWORD = "archiver-test";
const LOGIN = `AUTH ${PASSWORD}`;

Deno.test("kv server --archive records flushes and marks, and says when it cannot", async () => {
  await using directory = await TempDirectory.make();
  const { path } = directory;
  const archive = `${path}/archive`;
  Deno.mkdirSync(archive);
  Deno.writeTextFileSync(`${path}/key`, "7a".repeat(32));
  const addr = ["--addr", `127.0.0.1:${freePort()}`];
  const key = ["--archive-key", `${path}/key`];
  const flags = [
    "--port",
    `${freePort()}`,
    "--dir",
    path,
    "--requirepass",
    PASSWORD,
    "--http",
    "127.0.0.1:0",
  ];
  await using server = new ServerMachine([...flags, ...addr, ...key, "--archive", archive]);
  const kv = (...words: string[]) => runKv(words, { via: ["env", `KV_REDIS_PASSWORD=${PASSWORD}`] });

  assertEquals(await server.ask(LOGIN, "MSET a 1 b 2"), "+OK +OK");
  assertMatch((await kv("archive", "mark", "filled", ...addr)).out, /^marked cut \d+ \(.*\) as filled\n$/);
  assertEquals(await server.ask(LOGIN, "FLUSHALL", "FLUSHALL"), "+OK +OK +OK");
  await settles("the archiver reports in time", async () => {
    assertMatch(await server.ask(LOGIN, "INFO persistence"), /kv_archive_age_ms:\d+/);
    assertStringIncludes((await kv("status", ...addr)).out, `The last moment in the archive ${archive} is`);
  });

  const [, origin] = await server.process.errorLine(/^the cluster on a page.*?(http:\/\/[\d.:]+)/);
  const headers = { authorization: `Basic ${btoa(`default:${PASSWORD}`)}` };
  const metrics = await (await fetch(`${origin}/metrics`, { headers })).text();
  const alerts = Deno.readTextFileSync(`${import.meta.dirname}/../../scripts/monitoring/alerts.yaml`);
  for (const name of alerts.match(/\bkv_archive_\w+/g)!) assertMatch(metrics, new RegExp(`^${name}\\b`, "m"));

  assertMatch((await kv("archive", "base", ...addr)).out, /^stored a base at cut \d+ /);
  const [base] = Deno.readDirSync(`${archive}/part`);
  const part = `${archive}/part/${base!.name}/00000000`;
  const content = Deno.readFileSync(part);
  content[content.length - 1]! ^= 1;
  Deno.writeFileSync(part, content);
  const verified = await kv("archive", "verify", ...key, ...addr);
  assertEquals(verified.code, 6);
  assertStringIncludes(verified.err, "The cluster takes a new base");
  assertEquals((await kv("archive", "mark", "mended", ...addr)).code, 0);
  assertEquals([...Deno.readDirSync(`${archive}/base`)].length, 2);

  // A volume that is no longer mounted.
  Deno.renameSync(archive, `${path}/away`);
  assertEquals(await server.ask(LOGIN, "SET c 3"), "+OK +OK");
  await settles("INFO names the trouble", async () => {
    assertMatch(await server.ask(LOGIN, "INFO persistence"), /kv_archive_status:err/);
  });
  Deno.renameSync(`${path}/away`, archive);

  assertEquals((await kv("archive", "mark", "end", "--final", ...addr)).code, 0);
  await server.stop();
  // On a machine that stalls, the cut may be late, and lack keys.
  const isCutLate = server.process.err.includes("a flush gets no moment");
  server.start();
  assertMatch(await server.ask(LOGIN, "SET d 4", "GET c"), /^\+OK -READONLY .*kv archive reopen \$1 3$/);
  assertEquals((await kv("archive", "reopen", ...addr)).out, "the cluster takes writes again\n");
  await settles("writes go on", async () => assertEquals(await server.ask(LOGIN, "SET d 4"), "+OK +OK"));
  await server.stop();

  const { out } = await kv("archive", "list", archive, ...key);
  assertEquals(out.match(isCutLate ? /mark before-flush$/gm : / 2 +mark before-flush$/gm)?.length, 1, out);
  assertMatch(out, / 1 +void final mark end$/m);
});

/** Starts a small cluster, puts a value, and stops it. That last write must be in the archive. */
async function archiveOneWrite(archive: string, flags: readonly string[], value: string): Promise<void> {
  const size = ["--msn", "13", "--data", "1", "--standbys", "0", "--redis", "off"];
  await using up = new KvProcess(["up", "--addr", "127.0.0.1:", "--archive", archive, ...size, ...flags]);
  const addr = ["--addr", await up.ready("master")];
  await up.errorLine(/^kv is ready/);
  for (const words of [["archive", "mark", value], ["put", "a", value]]) {
    const { code, err } = await runKv([...words, ...addr]);
    assertEquals(code, 0, err);
  }
  up.signal("SIGTERM");
  assertEquals(await up.ended(), 0, up.err);
  assertStringIncludes((await runKv(["history", "a", "--archive", archive])).out, `set\t${value}`, up.err);
}

async function assertFoundingRefused(archive: string, ...args: string[]): Promise<void> {
  const { code, err } = await runKv([...args, "--addr", "127.0.0.1:", "--archive", archive]);
  assertEquals(code, 6, err);
  assertStringIncludes(err, `--archive NEW_URL and run kv restore ${archive}`);
}

Deno.test("a filled archive: kv up continues it after a restart, and founds no cluster beside it", async () => {
  await using directory = await TempDirectory.make();
  await using archive = await TempDirectory.make();
  for (const value of ["first", "second"]) {
    await archiveOneWrite(archive.path, ["--dir", `${directory.path}/old`], value);
    await assertFoundingRefused(archive.path, "up", "--dir", `${directory.path}/new`);
  }
});

Deno.test(
  "a filled archive: kv master founds no cluster, but serves one that lost its ring",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    await using archive = await TempDirectory.make();
    await using ensemble = await Ensemble.start(directory.path, 1);
    const zk = ["--zk", ensemble.addresses];
    const old = `${directory.path}/old`;
    await archiveOneWrite(archive.path, ["--zookeeper", ...zk, "--masters", "1", "--dir", old], "first");
    const empty = [...zk, "--root", "/empty", "--msn", "13"];
    await assertFoundingRefused(archive.path, "master", ...empty);

    await using _node = new KvProcess(["data", "--data", `${old}/data1`, ...empty]);
    await settles("the node has registered, and a master stays", async () => {
      await using master = new KvProcess([
        "master",
        "--addr",
        "127.0.0.1:",
        "--archive",
        archive.path,
        ...empty,
      ]);
      await master.errorLine(/writes nothing until kv admin accept-ring/);
    });
  },
);
