/** Several front ends act as one Redis. */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { sha1Hex } from "../../core/platform/sha1.ts";
import { Connection } from "../differential/resp.ts";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, settles, TempDirectory } from "./harness/process.ts";
import { redisReplies as ask } from "./redis/inline.ts";
import { portOf } from "./redis/programs.ts";

const connect = (address: string) => Connection.open(Number(portOf(address)));

/** A front end that is slow to answer may be left out, so each question may need repeating. */
function replies(address: string, commands: string, pattern: RegExp) {
  return settles(commands, async () => assertMatch(await ask(address, ...commands.split("; ")), pattern));
}

async function clients(here: string, there: string): Promise<void> {
  using client = await connect(there);
  const id = (await client.send([["CLIENT", "ID"], ["SELECT", "3"], ["CLIENT", "SETNAME", "far"]]))[0]!.text;
  const popped = client.send([["BLPOP", "nothing", "0"]]);
  await replies(here, `CLIENT LIST ID ${id}`, /name=far .* flags=b db=3 .* cmd=blpop/);
  const listed = await eventually(
    "the whole list has the client",
    async () => (await ask(here, "CLIENT LIST")).match(/name=far/g) ?? undefined,
  );
  assertEquals(listed.length, 1);
  await ask(here, "ACL SETUSER ann on >pw ~ann:* +@all -info");
  assertEquals(await ask(here, "AUTH ann pw", `CLIENT KILL ID ${id}`, `CLIENT UNBLOCK ${id}`), "+OK :0 :0");
  assertEquals((await ask(here, "AUTH ann pw", "CLIENT LIST")).includes("name=far"), false);
  await ask(here, `CLIENT UNBLOCK ${id} ERROR`);
  assertMatch((await popped)[0]!.text!, /^UNBLOCKED/);
  await replies(here, `CLIENT KILL ID ${id}; CLIENT LIST ID ${id}`, /^:\d \$0/);
  await assertRejects(() => client.next());
}

async function scripts(here: string, there: string): Promise<void> {
  const sha = sha1Hex("return 7");
  await ask(there, 'SCRIPT LOAD "return 7"');
  await replies(here, `SCRIPT EXISTS ${sha} ${sha1Hex("")}`, /^\*2 :1 :0$/);
  await replies(here, `AUTH ann pw; EVALSHA ${sha} 0`, /^\+OK :7$/);
  await replies(there, `WATCH w; INCR w; MULTI; SCRIPT FLUSH; EXEC; EVALSHA ${sha} 0`, /\*-1 :7$/);
  await replies(there, `SCRIPT FLUSH; EVALSHA ${sha} 0`, /^\+OK -NOSCRIPT/);
  assertMatch(await ask(here, `EVALSHA ${sha} 0`), /^-NOSCRIPT/);
}

async function pauses(here: string, there: string): Promise<void> {
  using writer = await connect(there);
  await settles("the other holds a write back", async () => {
    await ask(here, "DEL paused", "AUTH ann pw", "CLIENT PAUSE 600000 WRITE");
    const written = writer.send([["SET", "paused", "1"]]);
    let seen = "";
    for (let i = 0; i < 10; i++) seen = await ask(there, "EXISTS paused");
    await replies(here, "CLIENT UNPAUSE; EXISTS paused", /:1$/);
    await written;
    assertEquals(seen, ":0");
  });
}

async function functionsInPause(address: string): Promise<void> {
  using writer = await connect(address);
  using loader = await connect(address);
  const code = `#!lua name=paused
    redis.register_function{function_name='Reads', callback=function() return 1 end, flags={'no-writes'}}
    redis.register_function('writes', function() return 2 end)`;
  await writer.send([["FUNCTION", "LOAD", code], ["CLIENT", "PAUSE", "600000", "WRITE"]]);
  const held = [
    writer.send([["FCALL", "writes", "0"]]),
    loader.send([["FUNCTION", "LOAD", "REPLACE", code]]),
  ];
  assertEquals(await ask(address, "AUTH ann pw", "FCALL reads 0"), "+OK :1");
  assertEquals(await ask(address, "MULTI", "FCALL READS 0", "EXEC"), "+OK +QUEUED *1 :1");
  await replies(address, "INFO clients", /blocked_clients:2\b/);
  await ask(address, "CLIENT UNPAUSE");
  await Promise.all(held);
}

async function settings(here: string, there: string): Promise<void> {
  await settles("the other has the changes", async () => {
    await ask(there, "ECHO counted");
    await ask(here, "CONFIG SET slowlog-max-len 7 timeout 900", "CONFIG RESETSTAT");
    assertMatch(await ask(there, "CONFIG GET slowlog-max-len", "CONFIG GET timeout"), / 7 .* 900$/);
    assertEquals((await ask(there, "INFO commandstats")).includes("cmdstat_echo"), false);
  });
}

async function serverCalls(address: string): Promise<void> {
  const script = (work = "") =>
    `EVAL "local n = redis.call('incr', 'n') ${work} return {n, 0 + redis.call('info'):match('tcp_port:(%d+)')}" 0`;
  const large = script("for i = 1, 17000 do redis.call('set', i, i) end");
  const port = portOf(address);
  assertEquals(
    await ask(address, script(), "INCR n", script(), large, "GET n"),
    `*2 :1 :${port} :2 *2 :3 :${port} *2 :4 :${port} $1 4`,
  );
  const timed = `EVAL "redis.call('incr', 'n') return redis.call('info', 'server'):match('usec:%d+')" 0`;
  const times = (await ask(address, ...Array(50).fill(timed))).match(/usec:\d+/g)!;
  assertEquals([times.length, new Set(times).size < 10, await ask(address, "GET n")], [50, true, "$2 54"]);
  await replies(address, `AUTH ann pw; EVAL "return redis.call('info')" 0`, /ACL failure in script.*'info'/);
}

Deno.test("front ends act as one Redis", async (t) => {
  await using directory = await TempDirectory.make();
  const free = ["--addr", "--http", "--redis"].flatMap((flag) => [flag, "127.0.0.1:"]);
  await using up = new KvProcess(["up", ...free, "--msn", "13", "--dir", `${directory.path}/cluster`]);
  const first = await up.ready("redis");
  assertEquals(await ask(first, "CONFIG SET notify-keyspace-events El"), "+OK");
  await using other = new KvProcess(["redis", "--addr", await up.ready("master"), "--listen", "127.0.0.1:"]);
  const second = await other.ready("redis");

  await t.step("CLIENT LIST, UNBLOCK and KILL", () => clients(first, second));
  await t.step("CLIENT PAUSE and UNPAUSE", () => pauses(first, second));
  await t.step("only functions that may write wait for a pause", () => functionsInPause(first));
  await t.step("CONFIG SET and RESETSTAT", () => settings(first, second));
  await t.step("the script cache", () => scripts(first, second));
  await t.step("a script that asks its front end writes once, and in order", () => serverCalls(second));
  await t.step("notify-keyspace-events, also if it was set before the start", async () => {
    await replies(second, "CONFIG GET notify-keyspace-events", / lE$/);
    using subscriber = await connect(second);
    await subscriber.send([["SUBSCRIBE", "__keyevent@0__:set"]]);
    assertEquals(await ask(first, "AUTH ann pw", "CONFIG SET notify-keyspace-events E$"), "+OK +OK");
    let key: unknown;
    void subscriber.next().then(({ items }) => key = items![2]!.text);
    await settles("it is notified", async () => {
      await ask(first, "SET k v");
      return assertEquals(key, "k");
    });
  });
});

Deno.test("a node that is slow to start answers -LOADING, and lets nobody stop it", async () => {
  await using directory = await TempDirectory.make();
  using silentZooKeeper = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const zk = `127.0.0.1:${silentZooKeeper.addr.port}`;
  const address = `127.0.0.1:${freePort()}`;
  const flags = ["--addr", "127.0.0.1:", "--data", directory.path, "--zk", zk, "--redis", address];
  await using _node = new KvProcess(["data", ...flags]);
  await replies(address, "GET k; SHUTDOWN", /^-LOADING .* -(LOADING|NOPERM) /);
});
