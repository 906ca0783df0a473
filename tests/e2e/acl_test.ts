/** Redis' ACL on a multi-slot cluster with two front ends, with and without TLS. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { portOf } from "./redis/programs.ts";
import { ACL } from "../differential/dialogues/acl.ts";
import { Connection, show } from "../differential/resp.ts";
import { samples, withPrefixes } from "../differential/samples.ts";
import { readTranscript, replay } from "../differential/transcript.ts";
import type { Args } from "../../core/keyspace/protocol/args.ts";
import { keysOf } from "../../core/keyspace/redis/command.ts";

const OK = '+"OK"';
const inScript = (args: Args) => ["eval", "return redis.call(unpack(ARGV))", "0", ...args];

type Cluster = Awaited<ReturnType<typeof start>>;

async function start(stack: AsyncDisposableStack, hasTls: boolean) {
  const { path } = stack.use(await TempDirectory.make());
  const shape = "--masters 1 --standbys 0 --msn 13 --addr 127.0.0.1: --http 127.0.0.1: --redis 127.0.0.1:";
  const up = stack.use(new KvProcess(["up", "--dir", path, ...shape.split(" "), ...hasTls ? ["--tls"] : []]));
  const addr = await up.ready("master");
  const flags = ["--addr", addr, ...hasTls ? ["--tls", `${path}/certs/node`] : []];
  await up.errorLine(/^kv is ready/);
  const frontEnd = () =>
    stack.use(new KvProcess(["redis", ...flags, "--listen", "127.0.0.1:", ...hasTls ? ["--plain"] : []]));
  const ports = await Promise.all(
    [hasTls ? frontEnd() : up, frontEnd()].map(async (each) => +portOf(await each.ready("redis"))),
  );
  const kv = async (...words: string[]) => {
    const { code, out, err } = await runKv([...words, ...flags]);
    assertEquals(code, 0, err);
    return out.trim();
  };
  const connect = async (login?: string, at = 0) => {
    const link = stack.use(await Connection.open(ports[at]!));
    const ask = async (call: string | Args) =>
      show((await link.send([typeof call === "string" ? call.split(" ") : call]))[0]!);
    if (login !== undefined) assertEquals(await ask(`auth ${login}`), OK);
    return Object.assign(ask, { link });
  };
  const set = async (rules: string) =>
    assertEquals(await (await connect("root pw"))(`acl setuser ${rules}`), OK);
  return { path, addr, kv, connect, set };
}

async function walk({ connect, set }: Cluster): Promise<void> {
  await set("nothing on >pw ~* &*");
  await set("scripts on >pw ~* &* +eval");
  await set("own on >pw ~own:* +@all");
  const nothing = await connect("nothing pw");
  const scripts = await connect("scripts pw");
  const own = await connect("own pw");
  for (const sample of samples(1)) {
    const { title, command, args } = sample;
    const keys = new Set(keysOf(command, args));
    // Sentinel clients need no login either.
    if (command.flags.includes("no_auth") || command.name === "sentinel") continue;
    const isForScripts = !command.flags.includes("noscript");
    const denied = `has no permissions to run the '${title.replace("|", "\\|")}' command`;
    assertMatch(await nothing(args), new RegExp(`NOPERM User nothing ${denied}`));
    assertMatch(await scripts(inScript(args)), isForScripts ? new RegExp(denied) : /^-.* from script/, title);
    if (keys.size === 0) continue;
    for (
      const call of [
        withPrefixes(sample, "x:", "own:"),
        ...keys.size > 1 ? [withPrefixes(sample, "own:", "x:")] : [],
      ]
    ) {
      assertEquals(await own(call), '-"NOPERM No permissions to access a key"', title);
      if (isForScripts) assertMatch(await own(inScript(call)), /^-.*No permissions to access a key/, title);
    }
    const allowed = withPrefixes(sample, "own:");
    if (isForScripts) assertNotMatch(await own(inScript(allowed)), /NOPERM|ACL failure/, title);
    if (!command.flags.includes("blocking")) assertNotMatch(await own(allowed), /NOPERM/, title);
  }
  assertEquals(await (await connect("root pw"))("keys x:*"), "*[]");
}

async function changes({ connect, set }: Cluster): Promise<void> {
  await set("app on >pw ~app:* &a &b +@all -@admin");
  const open = () => connect("app pw", 1);
  const root = await connect("root pw");
  const [app, queued, a, b, blocked] = await Promise.all([open(), open(), open(), open(), open()]);
  await Promise.all([a("subscribe a"), b("subscribe b"), queued("multi"), root("mset app:1 1 secret 2")]);
  await queued("incr app:1");
  const popped = blocked("blpop app:list 0");
  for (const call of ["flushall", "swapdb 0 1"]) assertMatch(await app(call), /NOPERM/);
  assertEquals(await app("keys *"), '*[$"app:1"]');
  await set("app -incr -echo resetchannels &a");
  await settles("the other front end follows", async () => assertMatch(await app("echo 1"), /NOPERM/));
  assertMatch(await queued("exec"), /NOPERM ACLs rules changed/);
  await assertRejects(() => b.link.next());
  await settles("the other subscriber stays", async () => assertEquals(await root("publish a 1"), ':"1"'));
  assertMatch(show(await a.link.next()), /message/);
  await root("rpush app:list x");
  assertMatch(await popped, /"x"/);
  const large =
    "for i = 1, 17000 do redis.call('set', 'app:{x}' .. i, i) end return redis.call('incr', 'app:1')";
  assertMatch(await app(["eval", large, "0"]), /no permissions to run the 'incr'/);
  assertEquals(await root("acl deluser app"), ':"1"');
  await assertRejects(() => app.link.next());
}

/** Each of these is run as other commands, or by another server. */
async function singleRights({ connect, set }: Cluster): Promise<void> {
  const library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
  const calls = [
    ["function", "load", "replace", library],
    ..."fcall f 0; function list; script load return; eval return 0; dbsize; randomkey; scan 0; flushall; acl users"
      .split("; ").map((call) => call.split(" ")),
    ["config", "set", "maxmemory", "0"],
    ["swapdb", "2", "3"],
    ["acl", "setuser", "made"],
    ["acl", "deluser", "made", "single"],
  ];
  for (const call of calls) {
    await set(
      `single reset on >pw ~* +${
        call.slice(0, /^(acl|config|function|script)$/.test(call[0]!) ? 2 : 1).join("|")
      }`,
    );
    assertNotMatch(await (await connect("single pw"))(call), /^-/, call.join(" "));
  }
}

async function oneModel({ connect, set, kv, path }: Cluster): Promise<void> {
  const token = (await kv("user", "add", "ann", "--token")).replace("KV_TOKEN=", "");
  await kv("user", "allow", "ann", "write");
  await kv("user", "allow", "ann", "none", "s");
  const ann = await connect(`ann ${token}`);
  const root = await connect("root pw");
  await set("ann -del");
  const line = await root("acl getuser ann");
  assert(line.includes("~[^s]*"), line);
  assertEquals(await ann("set a 1"), OK);
  for (const call of ["del a", "get s", "acl setuser ann +@all"]) assertMatch(await ann(call), /NOPERM/);
  assertMatch(await kv("user", "list"), /^ann\twrite\tnone s\ton \+@all .* -del$/m);
  await kv("backup", `${path}/backup`);
  await root("acl deluser ann");
  await kv("restore", `${path}/backup`, "--into-existing", "--users", "yes");
  assertEquals(await root("acl getuser ann"), line);
}

async function ownPort({ path, addr, set }: Cluster): Promise<void> {
  Deno.mkdirSync(`${path}/ca`);
  Deno.copyFileSync(`${path}/certs/node/ca.crt`, `${path}/ca/ca.crt`);
  await set("Reader on >p% ~a +@read");
  const run = (token: string, ...words: string[]) =>
    runKv([...words, "--addr", addr, "--tls", `${path}/ca`], { via: ["env", `KV_TOKEN=${token}`] });
  assertEquals((await run("Reader:p%25", "get", "a")).out.trim(), "1");
  assertMatch((await run("Reader:p%25", "put", "a", "2")).err, /may not write/);
  assertMatch((await run("@root@", "get", "a")).err, /no user has this token/);
}

for (const hasTls of [false, true]) {
  Deno.test(`ACL ${hasTls ? "with" : "without"} TLS`, async (t) => {
    await using stack = new AsyncDisposableStack();
    const cluster = await start(stack, hasTls);
    if (!hasTls) {
      await t.step(
        "the replies are Redis'",
        async () => await replay(ACL, readTranscript(ACL), (await cluster.connect()).link),
      );
    }
    await cluster.kv("user", "set", "root", "on >pw ~* &* +@all");
    await t.step("every command obeys the rules, also in a script", () => walk(cluster));
    await t.step("a change reaches the open connections of another front end", () => changes(cluster));
    await t.step("the right to a command is enough to run it", () => singleRights(cluster));
    await t.step("kv user, ACL and backups have the same users", () => oneModel(cluster));
    if (hasTls) await t.step("the gRPC port obeys the rules", () => ownPort(cluster));
  });
}
