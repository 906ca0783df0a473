/** A key of every type, small and large, through every tool that copies or shows keys. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { BINARY_ENV, kvProgram, patient, runKv, settles, TempDirectory } from "./harness/process.ts";
import { freePort } from "./harness/ports.ts";
import { startCopiedServer, type Words } from "./redis/copied_server.ts";
import { copyGrownValues } from "./redis/grown_values.ts";
import { stagedPrimary } from "./redis/staged_primary.ts";
import { show } from "../differential/resp.ts";
import { range } from "../releases/connection.ts";
import { TYPE_NAMES } from "../../core/keyspace/rows.ts";

type TypeName = typeof TYPE_NAMES[number];

interface Sample {
  fill(key: string, items: string[]): Words[];
  /** Commands whose replies have the whole value. */
  reads(key: string): Words[];
  /** What `kv get` and the console show of a key with the item `item0`. */
  readonly shown: string;
}

/** Doubles with all their digits. About one in five would change if a tool wrote it as a client does. */
const FLOATS = range(100).map((i) => Math.sin(i + 1) * 10 ** (i % 30 - 15));

const SAMPLES: Readonly<Record<TypeName, Sample>> = {
  "string": {
    fill: (key, items) => items.map((item, i) => ["SETRANGE", key, `${20 * i}`, item]),
    reads: (key) => [["GET", key]],
    shown: "item0",
  },
  "hash": {
    fill: (key, items) => [["HSET", key, ...items.flatMap((item, i) => [`${i}`, item])]],
    reads: (key) => [["HGETALL", key]],
    shown: "item0",
  },
  "list": {
    fill: (key, items) => [["RPUSH", key, ...items]],
    reads: (key) => [["LRANGE", key, "0", "-1"]],
    shown: "item0",
  },
  "set": {
    fill: (key, items) => [["SADD", key, ...items]],
    reads: (key) => [["SMEMBERS", key]],
    shown: "item0",
  },
  "zset": {
    fill: (key, items) => [["ZADD", key, ...items.flatMap((item, i) => [`${i / 3}`, item])]],
    reads: (key) => [["ZRANGE", key, "0", "-1", "WITHSCORES"]],
    shown: "item0",
  },
  "stream": {
    fill: (key, items) => items.map((item, i) => ["XADD", key, `${i + 1}-1`, "f", item]),
    reads: (key) => [["XRANGE", key, "-", "+"]],
    shown: "item0",
  },
  "ReJSON-RL": {
    fill: (key, items) => [
      ["JSON.SET", key, "$", '{"z":9007199254740993,"1":1.0,"items":[]}'],
      ["JSON.SET", key, "$.floats", JSON.stringify(FLOATS), "EXACT"],
      // The large document needs several lines of an export.
      ["JSON.ARRAPPEND", key, "$.items", ...items.map((item) => `"${item.padEnd(1500)}"`)],
    ],
    reads: (key) => [["JSON.GET", key]],
    shown: '{"z":9007199254740993,"1":1.0,"items":["item0',
  },
  "MBbloom--": {
    // The large filter gets a second layer, which is mostly zeros and has buffers.
    fill: (key, items) => [
      ["BF.RESERVE", key, "0.001", `${Math.max(1, items.length - 30)}`, "EXPANSION", "1000"],
      ["BF.MADD", key, ...items],
    ],
    reads: (key) => [["DUMP", key], ["BF.INFO", key], ["BF.MEXISTS", key, ...itemsUpTo(2 * LARGE)]],
    shown: "Number of items inserted",
  },
};

const LARGE = 1500;
const EXPIRY_MS = "4102444800000";
const itemsUpTo = (count: number) => range(count).map((i) => `item${i}`);
const TYPES = [...new Set(TYPE_NAMES)];
const KEYS = TYPES.flatMap((type) => [
  { key: `small-${type}`, type, items: 1 },
  { key: `large-${type}`, type, items: LARGE },
]);

async function startServer(stack: AsyncDisposableStack, ...flags: string[]) {
  const server = await startCopiedServer(stack, ...flags);
  const { send, addr } = server;
  /** By key: its type, whether it has a TTL, and its value. */
  async function content(): Promise<Map<string, string>> {
    const all = new Map<string, string>();
    for (const { key, type } of KEYS) {
      const [ttl, ...rest] = await send([["TTL", key], ["TYPE", key], ...SAMPLES[type].reads(key)]);
      all.set(key, `${Number(ttl!.text) > 0} ${rest.map(show)}`);
    }
    return all;
  }
  async function rdb(): Promise<Uint8Array> {
    const args = [...patient(["export", "--format", "rdb", ...addr])];
    const { stdout, stderr } = await new Deno.Command(kvProgram, { args, env: BINARY_ENV }).output();
    assertMatch(new TextDecoder().decode(stderr), /has a Bloom filter, so it needs Redis 8/);
    return stdout;
  }
  return { ...server, content, rdb };
}

/** Creates a user without these commands, and returns the URL with its login. */
async function narrowUrl(
  { send, url }: Awaited<ReturnType<typeof startServer>>,
  ...denied: string[]
): Promise<string> {
  await send([["ACL", "SETUSER", "narrow", "on", ">secret", "~*", "+@all", ...denied]]);
  return url.replace("//", "//narrow:secret@");
}

Deno.test("every type passes through every tool", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const archive = `${path}/archive`;
  const http = `127.0.0.1:${freePort()}`;
  await Deno.mkdir(archive);
  const source = await startServer(stack, "--archive", archive, "--http", http, "--loadmodule", "rejson.so");
  const target = await startServer(stack);
  for (const { key, type, items } of KEYS) {
    await source.send(SAMPLES[type].fill(key, itemsUpTo(items)));
    if (items === 1) await source.send([["PEXPIREAT", key, EXPIRY_MS]]);
  }
  const expected = await source.content();
  const copies = (name: string, copy: () => Promise<unknown>) =>
    t.step(name, async () => {
      await target.send([["FLUSHALL"]]);
      await copy();
      for (const [key, content] of await target.content()) {
        assert(content === expected.get(key), `${key} differs`);
      }
      assertEquals((await target.send([["DBSIZE"]]))[0]!.text, `${KEYS.length}`);
    });

  await copies("DUMP and RESTORE", async () => {
    for (const { key, items } of KEYS) {
      const [payload] = await source.send([["DUMP", key]]);
      await target.send([["RESTORE", key, items === 1 ? EXPIRY_MS : "0", payload!.text!, "ABSTTL"]]);
    }
  });
  await copies("backup and restore", async () => {
    await source.kv("backup", `${path}/all.kvb`);
    await target.kv("restore", `${path}/all.kvb`);
  });
  await copies("export and import of lines", async () => {
    await Deno.writeTextFile(`${path}/all.jsonl`, await source.kv("export"));
    await target.kv("import", `${path}/all.jsonl`);
  });
  await copies("export and import of an RDB file", async () => {
    await Deno.writeFile(`${path}/all.rdb`, await source.rdb());
    await target.kv("import", `${path}/all.rdb`);
  });
  await copies("the archive", async () => {
    await source.kv("archive", "mark", "full");
    await target.kv("restore", archive, "--at", "full");
  });
  await copies("export to a server", () => source.kv("export", target.url));
  await copies("export by a user who may neither append to documents nor run MSET", async () => {
    await source.kv("export", await narrowUrl(target, "-json.arrappend", "-json.strappend", "-mset"));
  });
  await copies("import by a user who may read only whole values", async () => {
    await target.kv("import", await narrowUrl(source, "-getslice", "-getrange"));
  });
  for (const { send } of [source, target]) await send([["ACL", "DELUSER", "narrow"]]);
  await copies("import from a server", () => target.kv("import", source.url));

  await t.step("compare finds a copy equal, and then each changed key", async () => {
    for (const other of [source.url, `${path}/all.rdb`]) await target.kv("compare", other);
    for (const { key, type, items } of KEYS) {
      const changed = itemsUpTo(items).with(-1, "other");
      await target.send([["DEL", key], ...SAMPLES[type].fill(key, changed)]);
      if (items === 1) await target.send([["PEXPIREAT", key, EXPIRY_MS]]);
    }
    const { code, out, err } = await target.run("compare", source.url, "--verbose");
    assertEquals(code, 1, err);
    for (const { key } of KEYS) assertStringIncludes(out + err, key);
  });

  await copies("following a primary: its snapshot, and then its commands", async () => {
    const writes = KEYS.filter(({ items }) => items === 1).flatMap(({ key, type }) => [
      ...SAMPLES[type].fill(key, itemsUpTo(1)),
      ["PEXPIREAT", key, EXPIRY_MS],
    ]);
    await source.send(KEYS.filter(({ items }) => items === 1).map(({ key }) => ["DEL", key]));
    const snapshot = await source.rdb();
    await source.send(writes);
    const primary = stack.use(stagedPrimary(snapshot, [...writes, ["SET", "last", ""]]));
    await target.send([["REPLICAOF", "127.0.0.1", `${primary.port}`]]);
    await settles("the last command has come", async () => {
      assertEquals((await target.trySend([["EXISTS", "last"]]))[0]!.text, "1");
    });
    await target.send([["REPLICAOF", "NO", "ONE"], ["DEL", "last"]]);
  });

  await t.step("kv get, the shell and the console show each type", async () => {
    const stdin = TYPES.map((type) => `get small-${type}\n`).join("");
    const lines = (await runKv(["shell", ...source.addr], { stdin })).out.split("\n");
    const listed = await (await fetch(`http://${http}/console/keys.json`)).json();
    for (const [i, type] of TYPES.entries()) {
      const key = `small-${type}`;
      const { shown } = SAMPLES[type];
      assertStringIncludes(lines[i]!.replaceAll("\\", ""), shown);
      if (type !== "string") assert(lines[i]!.startsWith(`(${type}) `), lines[i]);
      assertEquals(listed.entries.find((row: { key: string }) => atob(row.key) === key).type, type);
      const page = await (await fetch(`http://${http}/console/key.json?key=${key}`)).text();
      assertStringIncludes(
        [...page.matchAll(/"data":"(.*?)"/g)].map(([, data]) => atob(data!)).join(),
        shown,
      );
    }
    assertEquals(JSON.parse(await source.kv("get", "large-ReJSON-RL")).items.length, LARGE);
  });

  await t.step("clients find the modules", async () => {
    const probes = [["MODULE", "LIST"], ["HELLO"], ["INFO"]];
    for (const reply of await source.send(probes)) assertMatch(show(reply), /name\W+ReJSON\b.*name\W+bf\b/);
    const [names, docs] = await source.send([
      ["COMMAND", "LIST", "FILTERBY", "MODULE", "bf"],
      ["COMMAND", "DOCS", "json.get"],
    ]);
    assertEquals(names!.items!.length, 11);
    assertMatch(show(docs!), /"module" \$"ReJSON"/);
    const [info] = await source.send([["COMMAND", "INFO", "json.set", "ft.search"]]);
    assertMatch(show(info!), /"json\.set".*"FT\.SEARCH"/);
    const [refusal] = await source.trySend([["CF.ADD", "k", "v"]]);
    assertEquals(refusal!.text, "ERR unknown command 'CF.ADD': kv does not have cuckoo filters");
  });
});

Deno.test("values that have grown beyond what the budget lets a command hold pass through every tool", (t) =>
  copyGrownValues(t, ["document", "string", "list"], 5));
