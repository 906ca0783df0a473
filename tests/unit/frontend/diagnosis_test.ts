/** SLOWLOG, LATENCY, MONITOR, redis.log, rates and hot keys of one front end, on a simulated clock. */

import { assert, assertAlmostEquals, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld, settled, type TestClient, wire } from "./front_world.ts";
import { Durations } from "../../../core/frontend/diagnosis/durations.ts";
import { Observer } from "../../../core/frontend/diagnosis/observer.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";

/** Without the lengths of strings. */
const bare = async (reply: Promise<string>) => (await reply).replace(/\$\d+ /g, "");

/** The owner takes this long for all the commands together. */
async function slowly(world: FrontWorld, client: TestClient, ms: number, ...lines: string[]): Promise<void> {
  const held: (() => void)[] = world.held = [];
  await client.ask(...lines);
  world.clock.advance(ms);
  world.held = undefined;
  for (const run of held) run();
  await client.ask();
}

/** The lines that a monitor has got, without times and hosts. */
async function linesOf(monitor: TestClient): Promise<string[]> {
  return (await monitor.ask()).replaceAll("127.0.0.1:", "").split(/ ?\+\d+\.\d{6} /).slice(1);
}

async function withScripts(): Promise<FrontWorld> {
  await resetScripting();
  return await FrontWorld.start();
}

Deno.test("SLOWLOG: has the slow command, and neither the pipeline behind it nor a blocked one", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  await client.ask("CLIENT SETNAME app");
  await slowly(world, client, 9, "GET fast");
  await slowly(world, client, 25, "GET slow", "GET behind");
  await slowly(world, client, 2000, "BLPOP queue 2");
  await slowly(world, client, 10, "MULTI", "SET a 1", "INCR a", "EXEC");
  assertEquals(
    await bare(client.ask("SLOWLOG GET")),
    "*2 *6 :1 :2 :10000 *3 EXEC SET a 1 INCR a 127.0.0.1:1001 app *6 :0 :0 :25000 *2 GET slow 127.0.0.1:1001 app",
  );
  await slowly(world, client, 10, `SADD ${"k".repeat(130)} ${"m ".repeat(40)}`);
  assertMatch(
    await bare(client.ask("SLOWLOG GET 1")),
    /\*32 SADD k{128}\.\.\. \(2 more bytes\) (m ){29}\.\.\. \(11 more arguments\) /,
  );
  assertMatch(
    await client.ask("CONFIG SET slowlog-max-len 1 slowlog-log-slower-than -2", "SLOWLOG LEN"),
    /^-ERR.* :3$/,
  );
  await client.ask("CONFIG SET slowlog-max-len 2 slowlog-log-slower-than -1");
  await slowly(world, client, 99, "GET unlogged");
  assertMatch(await client.ask("SLOWLOG GET -1"), /^\*2 \*6 :2 /);
  const slowest = (nowMs: number) =>
    world.frontEnd.shared(Observer).slowLog.slowest("default", nowMs).map(({ tookMs }) => tookMs);
  assertEquals([slowest(5000), slowest(4_000_000)], [[25, 10, 10], [10, 10]]);
  assertEquals([await client.ask("SLOWLOG RESET", "SLOWLOG LEN"), slowest(5000)], ["+OK :0", []]);
});

Deno.test("SLOWLOG and MONITOR: show no secret, also in a transaction or a wrong call", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const monitor = world.connect();
  await client.ask("CONFIG SET slowlog-log-slower-than 0");
  await monitor.ask("MONITOR");
  const calls = [
    "AUTH hush",
    "AUTH ann hush",
    "HELLO 2 AUTH setname hush",
    "HELLO 2 AUHT ann hush",
    "CONFIG SET masterauth hush tls-key-file-pass hush",
    "CONFIG SET requirepass hush hush",
    "ACL SETUSER ann #hush",
    "MIGRATE host 1 key 0 1 AUTH hush",
  ];
  for (const call of calls) await client.ask(call, "MULTI", call, "EXEC");
  for (const shown of [await monitor.ask(), await client.ask("SLOWLOG GET -1")]) {
    assertMatch(shown, /\(redacted\)/);
    assert(!shown.includes("hush"), shown);
  }
});

Deno.test("MONITOR: keeps a connection's order, with what transactions and scripts have run", async () => {
  const world = await withScripts();
  const client = world.connect();
  const monitor = world.connect();
  const script = "redis.call('incr','n')";
  assertEquals(await monitor.ask("MONITOR"), "+OK");
  await slowly(world, client, 1, `EVAL "${script}" 0`, "PING", "CONFIG GET port", "NOSUCH");
  await client.ask("MULTI", "ECHO a", "SELECT 2", `EVAL "${script}" 0`, "EXEC", "MULTI", "DEL n", "DISCARD");
  await client.send(wire("GET", '"\\\r\n\xff'));
  assertEquals(await linesOf(monitor), [
    `[0 1001] "EVAL" "${script}" "0"`,
    '[0 lua] "incr" "n"',
    '[0 1001] "PING"',
    '[0 1001] "MULTI"',
    '[0 1001] "ECHO" "a"',
    '[2 1001] "SELECT" "2"',
    `[2 1001] "EVAL" "${script}" "0"`,
    '[2 lua] "incr" "n"',
    '[2 1001] "EXEC"',
    '[2 1001] "MULTI"',
    '[2 1001] "DISCARD"',
    '[2 1001] "GET" "\\"\\\\\\r\\n\\xff"',
  ]);
  await client.ask(`EVAL "for i = 1, 500 do redis.call('echo', ARGV[1]) end" 0 ${"x".repeat(1000)}`);
  const lines = await linesOf(monitor);
  assertEquals(lines.at(-1), `[0 1001] "(not shown: ${502 - lines.length} commands)"`);
  assertEquals(await monitor.ask("RESET"), "+RESET");
  await client.ask("GET a");
  assertEquals([await monitor.ask(), world.units.at(-1)!.isMonitored], ["", undefined]);
});

Deno.test("MONITOR: one that does not read is closed", async () => {
  const world = await FrontWorld.start({ unreadBytes: 1000 });
  const monitor = world.connect();
  await monitor.ask("MONITOR");
  monitor.isReading = false;
  await world.connect().ask(...new Array(100).fill("PING"));
  await settled();
  assert(monitor.isClosed && !world.frontEnd.shared(Observer).feed.isWanted);
});

Deno.test("redis.log: reaches the log, also from a script that fails, and cannot flood it", async () => {
  const world = await withScripts();
  const client = world.connect();
  await client.ask(`EVAL "redis.log(redis.LOG_WARNING, 'low', {}, 7) error('x')" 0`);
  assertEquals(world.logged.splice(0), ["warn low 7"]);
  await client.ask(...new Array(3).fill('EVAL "for i = 1, 500 do redis.log(redis.LOG_NOTICE, i) end" 0'));
  assertEquals(world.logged.slice(99), [
    "info 100",
    "info dropping what scripts log for the rest of this second",
  ]);
});

Deno.test("INFO and CLIENT: count a script's commands, and paused clients; a no-writes script is not paused", async () => {
  const world = await withScripts();
  const admin = world.connect();
  const client = world.connect();
  const evaluate = (script: string) => client.send(wire("EVAL", script, "0"));
  await evaluate("redis.call('set', 'a', 1) redis.call('SET', 'b', 1) redis.pcall('xinfo', 'groups', 'a')");
  assertMatch(await admin.ask("INFO commandstats"), /cmdstat_set:calls=2,.*cmdstat_xinfo\|groups:calls=1,/s);
  assertEquals(await client.ask("CLIENT REPLY SKIP", "CLIENT REPLY ON"), "+OK");
  await admin.ask("CLIENT PAUSE 1000 WRITE");
  assertEquals([await evaluate("#!lua flags=no-writes\nreturn 7"), await evaluate("return 8")], [":7", ""]);
  assertMatch(await admin.ask("INFO clients"), /blocked_clients:1\b/);
  await admin.ask("CLIENT UNPAUSE");
  assertEquals(await client.ask(), ":8");
});

Deno.test("LATENCY: keeps the worst spike of each second, and a histogram of each command", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  await slowly(world, client, 100, "GET a");
  assertEquals(await client.ask("LATENCY LATEST", "CONFIG SET latency-monitor-threshold 50"), "*0 +OK");
  for (const ms of [1, 700, 60, 200]) await slowly(world, client, ms, "GET a");
  assertEquals(await bare(client.ask("LATENCY LATEST")), "*1 *4 fast-command :1 :200 :700");
  assertEquals(await client.ask("LATENCY HISTORY fast-command"), "*2 *2 :0 :700 *2 :1 :200");
  assertMatch(await client.ask("LATENCY GRAPH fast-command"), /1 s ago #{50} 700 ms/);
  assertEquals(
    await bare(client.ask("LATENCY HISTOGRAM get")),
    "*2 get *4 calls :5 histogram_usec *10 :1024 :1 :65536 :2 :131072 :3 :262144 :4 :1048576 :5",
  );
  assertMatch(
    await client.ask("INFO latencystats"),
    /usec_get:p50=10\d{4}\.000,p99=70\d{4}\.000,.* \S+config\|set:/,
  );
  assertEquals(await client.ask("LATENCY RESET other", "LATENCY RESET", "LATENCY LATEST"), ":0 :1 *0");
});

Deno.test("LATENCY: a percentile is at most 1/32 too high", () => {
  for (let ms = 1 / 8; ms < 1e6; ms += Math.ceil(ms) / 8) {
    const durations = new Durations();
    durations.add(ms);
    assertAlmostEquals(durations.percentile(50) / (1000 * ms), 1 + 1 / 64, 1 / 64);
  }
});

Deno.test("rates and hot keys: follow the load, among many cold keys, and fade", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const { activity } = world.frontEnd.shared(Observer);
  const hot = () => activity.hotKeys("default", world.clock.monotonicMs());
  for (let step = 0; step < 200; step++) {
    const round = (
      i: number,
    ) => ["GET read", `MGET a${step}:${i} b${step}:${i} c${step}:${i}`, "GET read", "INCR written"];
    await client.ask(...Array.from({ length: 25 }, (_, i) => round(i)).flat());
    world.clock.advance(100);
  }
  assertMatch(await client.ask("INFO stats"), /instantaneous_ops_per_sec:1000 /);
  const [first, second] = hot();
  assertEquals([first!.key, second!.key], ["read", "written"]);
  assertAlmostEquals(first!.reads, 500, 75);
  assertAlmostEquals(second!.writes, 250, 75);
  world.clock.advance(30_000);
  assertEquals(hot(), []);
  assertMatch(await client.ask("INFO stats"), /instantaneous_ops_per_sec:0 /);
});

Deno.test("CONFIG SET maxclients holds at once, and COMMAND knows subcommands", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  assertMatch(await client.ask("CONFIG SET maxclients 0", "CONFIG SET maxclients 1"), /^-ERR .* \+OK$/);
  assertMatch(await world.connect().ask(), /max number of clients/);
  assertMatch(await bare(client.ask("COMMAND INFO config|GET get|x")), /^\*2 \*10 config\|get :-3 .* \$-1$/);
  assertEquals(await bare(client.ask("COMMAND LIST FILTERBY PATTERN slowlog|l*")), "*1 slowlog|len");
});

Deno.test("a pattern of names is limited, since every name is matched at once", async () => {
  const client = (await FrontWorld.start()).connect();
  for (
    const command of [
      "CONFIG GET",
      "COMMAND LIST FILTERBY PATTERN",
      "FUNCTION LIST LIBRARYNAME",
      "FT.CONFIG GET",
    ]
  ) {
    assertMatch(
      await client.ask(`${command} [${"a".repeat(255)}]`),
      /^-ERR the pattern exceeds the limit of 256/,
    );
  }
  assertEquals(await client.ask(`CONFIG GET [${"a".repeat(254)}]`), "*0");
});

Deno.test("INFO counts a late owner with its last reply, and no slot or node twice", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const owner = (slots: number[], expiredKeys: number) => ({
    slots,
    bytes: slots.map(() => 100),
    unsweptBytes: [],
    expiredKeys,
  });
  const rounds = [
    [owner([0, 1], 5), owner([2], 2)],
    [owner([2], 2)],
    [],
    [owner([0], 5)],
    [owner([1, 2], 2)],
  ];
  for (const usage of rounds) {
    world.usage = usage;
    assertMatch(await client.ask("info memory stats"), /used_memory:300 .* expired_keys:7 /);
  }
});
