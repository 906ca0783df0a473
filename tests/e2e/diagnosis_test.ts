/** The tools that find a problem, on a multi-slot cluster with two front ends, and in `kv server`. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import type { Diagnosis } from "../../core/console/api.ts";
import { Connection } from "../differential/resp.ts";
import { freePort } from "./harness/ports.ts";
import { KvProcess, settles, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { portOf, redisCli } from "./redis/programs.ts";
import { needs } from "../runner/tools.ts";

/** With the hits and misses that Redis counts. */
const LOOKUPS: readonly (readonly [commands: string, hits: number, misses: number])[] = [
  ["MSET a 1 b 2; SADD s 1; SADD t 1; HSET h f 1; INCR a; DEL none", 0, 0],
  ["GET a; GET none; GETEX a; HGET h other", 3, 1],
  ["MGET a b none a; EXISTS a none", 4, 2],
  ["SUNION s t none", 2, 1],
  ["WATCH none; MULTI; GET a; SET c 1; GET c; EXEC", 2, 0],
  [`EVAL "redis.call('get', redis.call('get', 'b')) return redis.call('set', 'c', 2)" 0`, 1, 1],
];

async function checkCounters(address: string): Promise<void> {
  for (const [commands, hits, misses] of LOOKUPS) {
    const info = await redisReplies(address, "CONFIG RESETSTAT", ...commands.split("; "), "INFO stats");
    assertEquals(
      /keyspace_hits:(\d+) keyspace_misses:(\d+)/.exec(info)?.slice(1).map(Number),
      [hits, misses],
      commands,
    );
  }
  await redisReplies(address, "SET x 1 PX 1", "SELECT 1", "SET y 1 PX 1", "SET z 1 EX 90000");
  await settles("two keys have expired", async () => {
    assertMatch(
      await redisReplies(address, "INFO"),
      /expired_keys:2 .* db1:keys=1,expires=1,avg_ttl=89\d{6}\b/,
    );
  });
}

async function checkExporter(address: string): Promise<void> {
  const listen = `127.0.0.1:${freePort()}`;
  const flags = ["-redis.addr", address, "-web.listen-address", listen];
  await using _ = new KvProcess(flags, { program: "prometheus-redis-exporter" });
  await redisReplies(address, "CONFIG RESETSTAT", "GET a", "GET a", "GET none");
  const wanted = [
    /^redis_up 1$/m,
    /^redis_keyspace_hits_total 2$/m,
    /^redis_keyspace_misses_total 1$/m,
    /^redis_memory_used_bytes \d\d/m,
    /^redis_commands_total\{cmd="get"\} 3$/m,
    /^redis_commands_duration_seconds_total\{cmd="get"\} [\d.]*[1-9]/m,
    /^redis_latency_percentiles_usec\{cmd="get",quantile="99"\} [1-9]/m,
    /^redis_slowlog_length [1-9]/m,
  ];
  await settles("the exporter has the figures", async () => {
    const metrics = await (await fetch(`http://${listen}/metrics`)).text();
    assertEquals(wanted.filter((line) => !line.test(metrics)), []);
  });
}

/** Each user sends a command to the monitor's front end, and one to another. */
async function checkUsers(here: string, there: string): Promise<void> {
  const rules = { ann: "~ann:* +@all", bob: "~bob:* +@all", ops: "%R~* +monitor +slowlog" };
  await redisReplies(
    here,
    ...Object.entries(rules).map(([name, rule]) => `ACL SETUSER ${name} on >hush ${rule}`),
  );
  for (const user of Object.keys(rules)) {
    await settles(
      "it knows the user",
      async () => assertMatch(await redisReplies(there, `AUTH ${user} hush`, `GET ${user}:0`), /^\+OK/),
    );
  }
  for (const [viewer, seen] of [["ann", "ann:1 ann:2"], ["ops", "ann:1 ann:2 bob:1 bob:2"]] as const) {
    using monitor = await Connection.open(Number(portOf(here)));
    await monitor.send([["AUTH", viewer, "hush"], ["MONITOR"]]);
    for (const user of ["bob", "ann"]) {
      await redisReplies(here, `AUTH ${user} hush`, `GET ${user}:1`);
      await redisReplies(there, `AUTH ${user} hush`, `GET ${user}:2`);
    }
    let text = "";
    while (!seen.split(" ").every((key) => text.includes(key))) text += (await monitor.next()).text;
    assertEquals(text.match(/(ann|bob):\d|hush/g)!.sort().join(" "), seen);
    const log = await redisReplies(here, `AUTH ${viewer} hush`, "SLOWLOG GET -1");
    assertEquals(["ann:1", "bob:1", "hush"].map((word) => log.includes(word)), [
      true,
      viewer === "ops",
      false,
    ]);
  }
}

Deno.test("diagnosis: a multi-slot cluster with two front ends", async (t) => {
  await using directory = await TempDirectory.make();
  const free = ["--addr", "--http", "--redis"].flatMap((flag) => [flag, "127.0.0.1:"]);
  await using up = new KvProcess(["up", ...free, "--msn", "13", "--dir", `${directory.path}/cluster`]);
  const first = await up.ready("redis");
  const [, url] = await up.errorLine(/^the cluster on a page: (\S+)$/);
  await using other = new KvProcess(["redis", "--addr", await up.ready("master"), "--listen", "127.0.0.1:"]);
  const second = await other.ready("redis");
  const report = (check: (diagnosis: Diagnosis) => void) =>
    settles(
      "the console's report",
      async () => check(await (await fetch(`${url}console/diagnosis.json`)).json()),
    );

  await t.step("counts hits, misses and expiries once, whatever runs again", () => checkCounters(second));

  await t.step("the console and INFO have the running times of a transaction's commands", async () => {
    await redisReplies(second, "CONFIG RESETSTAT", "MULTI", "PFADD visitors ann", "PFCOUNT visitors", "EXEC");
    await report(({ running }) =>
      assert(running.some(({ command, totalMs }) => command === "pfcount" && totalMs > 0))
    );
    await settles("the other front end has them", async () => {
      const info = await redisReplies(first, "INFO runstats");
      assertMatch(info, /runstat_pfcount:runs=[1-9]\d*,usec=[1-9]/);
      assertNotMatch(info, /runstat_set:/);
    });
  });

  await t.step("MONITOR shows the other front end's script, which logs once", async () => {
    await report(({ frontEnds }) => assertEquals(frontEnds.filter(({ figures }) => figures).length, 2));
    using monitor = await Connection.open(Number(portOf(first)));
    await monitor.send([["MONITOR"]]);
    await redisReplies(second, "GET a", `EVAL "redis.log(3, 'sum', redis.call('mget', 'a', 'b', 'c')[2])" 0`);
    const lines: string[] = [];
    while (!lines.at(-1)?.includes("QUIT")) lines.push((await monitor.next()).text!);
    assertMatch(
      lines.filter((line) => !line.includes("(not shown")).join("\n"),
      /^[\d.]+ \[0 [\d.:]+\] "GET" "a"\n.*"EVAL".*\n.* \[0 lua\] "mget" "a" "b" "c"\n.*"QUIT"$/,
    );
    await other.errorLine(/warn redis: a script logs text="sum 2"/);
    assertEquals(other.err.match(/a script logs/g)!.length, 1);
  });

  await t.step("the console merges both, and names one that hangs", async () => {
    await redisReplies(second, "CONFIG SET slowlog-log-slower-than 0", "SLOWLOG RESET", "STRLEN slow");
    await report(({ slow }) =>
      assert(slow.some(({ words, frontEnd }) => words[1] === "slow" && frontEnd === second))
    );
    // LATENCY DOCTOR lists only the five costliest commands, and any earlier one may have met a stall.
    await redisReplies(second, "CONFIG RESETSTAT");
    await redisReplies(first, ...new Array(50).fill("INCR hot"));
    await redisReplies(second, ...new Array(50).fill("GET hot"));
    await report(({ hot: [top] }) => assert(top?.key === "hot" && top.reads > 0 && top.writes > 0));
    for (const [signal, silent] of [["SIGSTOP", [second]], ["SIGCONT", []]] as const) {
      other.signal(signal);
      await report(({ frontEnds }) =>
        assertEquals(frontEnds.filter(({ figures }) => !figures).map(({ address }) => address), [...silent])
      );
    }
    assertMatch(await redisReplies(second, "LATENCY DOCTOR"), /- get: 50 x [^]*Nodes:/);
  });

  await t.step("only who may read all keys sees the commands of others", () => checkUsers(second, first));

  await t.step({ name: "Prometheus' exporter", ...needs("redis-exporter"), fn: () => checkExporter(second) });
});

Deno.test(
  "diagnosis: kv server follows its directives, and redis-cli shows its help",
  needs("redis"),
  async () => {
    await using directory = await TempDirectory.make();
    const port = `${freePort()}`;
    const flags = ["--dir", directory.path, "--port", port, "--bind", "127.0.0.1"];
    await using server = new ServerMachine([
      ...flags,
      "--slowlog-log-slower-than",
      "0",
      "--slowlog-max-len",
      "3",
    ]);
    await checkCounters(await server.process.ready("redis"));
    assertEquals(
      await server.ask("SLOWLOG LEN", "CONFIG SET slowlog-max-len 1", "CONFIG GET slowlog-max-len"),
      ":3 +OK *2 $15 slowlog-max-len $1 1",
    );
    using idle = await Connection.open(Number(port));
    await idle.send([["CONFIG", "SET", "timeout", "1"]]);
    await assertRejects(() => idle.next(), Error, "closed");
    await server.replies("CONFIG SET timeout 0", /^\+OK$/);
    assertMatch(
      await redisCli(["-p", port, "help", "zadd"]),
      /key \[NX\|XX\] \[GT\|LT\] \[CH\] \[INCR\] score member \[score member \.\.\.\][^]*Write members with/,
    );
  },
);
