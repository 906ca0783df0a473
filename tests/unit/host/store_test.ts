/** Which store in `dir` an instance gets, and the safeguards that stop its start. */

import { assertEquals, assertMatch, assertNotEquals, assertRejects } from "@std/assert";
import { basename } from "node:path";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { confOf } from "../../../core/host/conf/conf.ts";
import { readDirectives } from "../../../commands/server/arguments.ts";
import type { Plan } from "../../../core/host/server/plan.ts";
import { instanceOf, storeOf } from "../../../core/host/server/store.ts";
import { checkSafeguards, claimStore } from "../../../core/host/server/store_claim.ts";
import { missingSuites, missingTls12Suites } from "../../../core/host/server/tls_ciphers.ts";
import { ConfigError, defaultConfig } from "../../../core/platform/config.ts";

/** Does what a start does to its store. Returns the store's name, and the warnings. */
async function start(dir: string, line = "", typed = {}): Promise<{ store: string; said: string }> {
  const args = ["--dir", dir, ...line === "" ? [] : line.split(" ")];
  const directives = await readDirectives(args, { stdin: () => ReadableStream.from([]) });
  const read = confOf(directives);
  const instance = instanceOf(read.conf, directives);
  const directory = storeOf(dir, instance);
  const said: string[] = [];
  const io = { err: (text: string) => void said.push(text) };
  const plan = { ...read, instance, directory, typed, io, config: defaultConfig() } as Plan;
  checkSafeguards(plan);
  Deno.mkdirSync(directory, { recursive: true });
  const updateRecord = claimStore(plan);
  updateRecord();
  Deno.mkdirSync(`${directory}/node`, { recursive: true });
  return { store: basename(directory), said: said.join("\n") };
}

/** A store as release 0.6 has left it, after it has loaded this file. */
function releasedStore(dir: string, loaded?: string): void {
  const directory = `${dir}/kv-server`;
  Deno.mkdirSync(`${directory}/node`, { recursive: true });
  if (loaded === undefined) return;
  Deno.writeTextFileSync(`${dir}/${loaded}`, "REDIS");
  Deno.writeTextFileSync(`${directory}/known-files`, `5@0 "${loaded}"\n`);
}

const INSTANCES = [
  "",
  "--dbfilename a.rdb",
  "--dbfilename b.rdb",
  "--appendonly yes --appendfilename c.aof",
  "--appendonly yes --appenddirname d",
];

Deno.test("store: each instance has its own, in whichever order they start", async () => {
  for (const order of [INSTANCES, INSTANCES.toReversed()]) {
    await using dir = await TempDirectory.make();
    const stores = new Map<string, string>();
    for (const line of order) stores.set(line, (await start(dir.path, line)).store);
    assertEquals(new Set(stores.values()).size, INSTANCES.length);
    assertEquals(stores.get(""), "kv-server");
    for (const line of order.toReversed()) {
      assertEquals(await start(dir.path, line), { store: stores.get(line), said: "" });
    }
  }
});

Deno.test("store: an instance keeps its own when it turns a file on or off", async () => {
  for (
    const line of ["--dbfilename a.rdb", "--dbfilename dump.rdb", "--appendonly yes --appendfilename c.aof"]
  ) {
    await using dir = await TempDirectory.make();
    const { store } = await start(dir.path, line);
    for (const change of ["--appendonly no", "--appendonly yes", "--dbfilename="]) {
      assertEquals((await start(dir.path, `${line} ${change}`)).store, store, `${line} ${change}`);
    }
  }
});

Deno.test("store: with appendonly, the name of the log finds it under a new dbfilename", async () => {
  for (const before of ["", " --dbfilename a.rdb", " --appendfilename c.aof"]) {
    await using dir = await TempDirectory.make();
    const line = `--appendonly yes${before}`;
    const { store } = await start(dir.path, line);
    for (const change of ["--dbfilename shop.rdb", "--dbfilename shop.rdb --appendonly no"]) {
      assertEquals(await start(dir.path, `${line} ${change}`), { store, said: "" }, `${line} ${change}`);
    }
    assertNotEquals((await start(dir.path, "--dbfilename a.rdb")).store, store);
  }
});

Deno.test("store: two that share the name of a log stay apart, and a third name is refused", async () => {
  await using dir = await TempDirectory.make();
  for (const name of ["a.rdb", "b.rdb"]) await start(dir.path, `--dbfilename ${name}`);
  for (const name of ["a.rdb", "b.rdb"]) {
    assertEquals((await start(dir.path, `--dbfilename ${name} --appendonly yes`)).store, `kv-server@${name}`);
  }
  await assertRejects(
    () => start(dir.path, "--dbfilename c.rdb --appendonly yes"),
    Error,
    "all belong to the log",
  );
});

Deno.test("store: a new one names the others, since a file may only have been renamed", async () => {
  await using dir = await TempDirectory.make();
  await start(dir.path);
  assertMatch((await start(dir.path, "--dbfilename a.rdb")).said, /begins a new store.*kv-server belong/);
});

Deno.test("store: that of an earlier release stays with its instance", async () => {
  for (const line of INSTANCES) {
    await using dir = await TempDirectory.make();
    releasedStore(dir.path);
    assertEquals((await start(dir.path, line)).store, "kv-server");
    for (const other of INSTANCES.filter((each) => each !== line)) {
      assertNotEquals((await start(dir.path, other)).store, "kv-server");
    }
    assertEquals((await start(dir.path, line)).store, "kv-server");
  }
});

Deno.test("store: that of an earlier release does not go to an instance with another dump", async () => {
  await using dir = await TempDirectory.make();
  releasedStore(dir.path, "a.rdb");
  Deno.writeTextFileSync(`${dir.path}/b.rdb`, "REDIS");
  assertEquals((await start(dir.path, "--dbfilename b.rdb")).store, "kv-server@b.rdb");
  assertEquals((await start(dir.path, "--dbfilename a.rdb")).store, "kv-server");
});

const PEERS = { peers: "a,b,c" };
const UNMET = [
  "--tls-cluster yes",
  "--tls-replication yes",
  "--bind-source-addr 10.0.0.1",
  "--socket-mark-id 7",
  "--min-replicas-to-write 1 --min-replicas-max-lag 0",
  "--tls-port 1 --tls-ciphers AES256+EECDH",
  "--tls-port 1 --tls-ciphersuites TLS_AES_256_GCM_SHA384",
];

Deno.test("safeguards: one that kv cannot obey stops the start, unless the store has run with it", async () => {
  for (const line of UNMET) {
    await using dir = await TempDirectory.make();
    await assertRejects(() => start(dir.path, line, PEERS), ConfigError, "kv cannot honour");
    releasedStore(dir.path);
    assertMatch((await start(dir.path, line, PEERS)).said, /kv cannot honour/);
    assertMatch((await start(dir.path, line, PEERS)).said, /kv cannot honour/);
    await start(dir.path, "", PEERS);
    await assertRejects(() => start(dir.path, line, PEERS), ConfigError, "kv cannot honour");
  }
});

Deno.test("safeguards: one that asks nothing of this server stops nothing", async () => {
  await using dir = await TempDirectory.make();
  const lines = [
    "--tls-cluster yes --tls-replication yes --bind-source-addr 10.0.0.1 --tls-ciphers AES256",
    "--tls-port 1 --tls-protocols TLSv1.3 --tls-ciphers AES256",
  ];
  for (const line of lines) assertEquals((await start(dir.path, line)).said, "");
});

Deno.test("safeguards: lists of ciphers are read as OpenSSL reads them", () => {
  for (const list of ["DEFAULT:!MEDIUM", "HIGH:!aNULL:!RSA", "EECDH+AESGCM:EECDH+CHACHA20", "ALL:-AES:AES"]) {
    assertEquals(missingTls12Suites(list), [], list);
  }
  assertEquals(missingTls12Suites("HIGH:!AES128:AES"), ["ECDHE-RSA-AES128-GCM-SHA256"]);
  assertEquals(missingTls12Suites("DEFAULT@SECLEVEL=4"), ["ECDHE-RSA-AES128-GCM-SHA256"]);
  assertEquals(missingTls12Suites("ECDSA+AESGCM:+CHACHA20"), ["ECDHE-ECDSA-CHACHA20-POLY1305"]);
  assertEquals(missingSuites("TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256"), [
    "TLS_CHACHA20_POLY1305_SHA256",
  ]);
});
