/** A command costs runs, fetches and memory in proportion to what it touches. No node has a replica of another's slots. */

import { assert, assertEquals } from "@std/assert";
import { world } from "../router/world.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { ForeignRows } from "../../../core/txn/delegation/foreign_rows.ts";
import { Overlay } from "../../../core/txn/execution/overlay.ts";
import { Run } from "../../../core/txn/execution/run.ts";
import { RunRows } from "../../../core/txn/execution/run_rows.ts";
import { observe } from "./spies.ts";

const MIB = 1 << 20;

type Call = (string | number)[];

async function costWorld() {
  await resetScripting();
  const base = await world({ copies: 1 });
  const send = (calls: Call[]) =>
    base.connect().send("", { calls: calls.map((call) => call.map(String)), multi: calls.length > 1 });
  const each = (calls: Call[]) => base.run(Promise.all(calls.map((call) => send([call]))));
  /** Starts with all keys at home. */
  const costOf = async (calls: Call[]) => {
    await base.stage.pass(1200);
    const runs = new Set<Run>();
    const bytes = { fetched: 0, overlay: 0, read: 0 };
    using _runs = observe(Run.prototype, "execute", (run) => runs.add(run));
    using _fetches = observe(ForeignRows.prototype, "fetched", (_, [{ rows }]) => {
      for (const { name, value } of rows) bytes.fetched += name.length + (value?.length ?? 0);
    });
    using _writes = observe(Overlay.prototype, "set", (overlay) => {
      bytes.overlay = Math.max(bytes.overlay, overlay.bytes);
    });
    using _reads = observe(RunRows.prototype, "read", (_, __, row) => bytes.read += row?.value.length ?? 0);
    const batchesBefore = base.batches.length;
    const reply = await base.run(send(calls));
    return { reply, runs: runs.size, rounds: base.batches.length - batchesBefore, ...bytes };
  };
  return { ...base, each, costOf };
}

const range = (length: number) => Array.from({ length }, (_, i) => i);
const named = (prefix: string, count: number) => range(count).map((i) => prefix + i);
const MEMBERS = named("m".repeat(300), 8);
const sumOver = (keys: string[], term: string): Call[] => [
  ["EVAL", `local s = 0 for _, k in ipairs(KEYS) do s = s + ${term} end return s`, keys.length, ...keys],
];

/** A command over n keys, and how its reply ends. */
const COMMANDS: Record<string, (n: number) => [Call[], string | number]> = {
  "MULTI of HGETALLs": (n) => [named("h", n).map((key) => ["HGETALL", key]), "n 1"],
  "MULTI of HINCRBYs": (n) => [named("h", n).map((key) => ["HINCRBY", key, "n", 0]), "1; 1"],
  "script that adds up strings": (n) => [sumOver(named("k", n), "#redis.call('GET', k)"), 5000 * n],
  "script that adds up fields": (n) => [sumOver(named("h", n), "redis.call('HGET', k, 'n')"), n],
  "script that decodes fields": (
    n,
  ) => [sumOver(named("h", n), "cjson.decode(redis.call('HGET', k, 'j')).a"), 2 * n],
  "SUNIONSTORE": (n) => [[["SUNIONSTORE", "to", ...named("s", n)]], 8],
  "SINTERCARD": (n) => [[["SINTERCARD", n, ...named("s", n)]], 8],
  "ZUNION": (n) => [[["ZUNION", n, ...named("z", n), "WITHSCORES"]], `m7 ${n}`],
  "SORT BY": (n) => [[["SORT", `ids${n}`, "BY", "h*->n", "GET", "h*->j"]], '{"a":2}'],
  "PFCOUNT": (n) => [[["PFCOUNT", ...named("p", n)]], 1],
  "XREAD": (n) => [[["XREAD", "STREAMS", ...named("x", n), ...range(n).fill(0)]], "m7"],
  "XREADGROUP": (
    n,
  ) => [[["XREADGROUP", "GROUP", n, "c", "STREAMS", ...named("x", n), ...">".repeat(n)]], "m7"],
};

Deno.test("ten times the keys take about as many runs and rounds, and ten times the bytes", async (t) => {
  const { costOf, each } = await costWorld();
  const few = 30;
  const many = 300;
  await each(
    range(many).flatMap((i) => [
      ["SET", `k${i}`, "x".repeat(5000)],
      ["HSET", `h${i}`, "j", '{"a":2}', "n", 1, "text", "x".repeat(2000)],
      ["SADD", `s${i}`, ...MEMBERS],
      ["ZADD", `z${i}`, ...MEMBERS.flatMap((member) => [1, member])],
      ["PFADD", `p${i}`, "a"],
      ["XADD", `x${i}`, "*", ...MEMBERS],
    ]),
  );
  for (const n of [few, many]) {
    await each([
      ["RPUSH", `ids${n}`, ...range(n)],
      ...named("x", n).map((key) => ["XGROUP", "CREATE", key, n, 0]),
    ]);
  }
  await t.step("scripts over undeclared keys", async () => {
    const field = (name: string) => `redis.call('HGET', 'h' .. i, '${name}')`;
    const loops = {
      [`for i = 0, ${many - 1} do s = s + #redis.call('GET', 'k' .. i) end`]: 5000 * many,
      [`for i = 0, ${many - 1} do s = s + cjson.decode(${field("j")}).a + ${field("n")} end`]: 3 * many,
      "while redis.call('EXISTS', 'k' .. s) == 1 do s = s + 1 end": many,
    };
    for (const [loop, sum] of Object.entries(loops)) {
      const { reply, runs } = await costOf([["EVAL", `local s = 0 ${loop} return s`, 0]]);
      assertEquals(reply, String(sum));
      assert(runs <= 30, `${runs} runs of ${loop}`);
    }
  });
  for (const [name, commandOf] of Object.entries(COMMANDS)) {
    await t.step(name, async () => {
      for (const n of [few, many]) {
        const [calls, end] = commandOf(n);
        const { reply, ...cost } = await costOf(calls);
        assert(reply.endsWith(String(end)), reply.slice(-200));
        assert(
          cost.runs <= 16 && cost.rounds <= 8 && cost.fetched <= 6000 * n,
          `${n}: ${JSON.stringify(cost)}`,
        );
      }
    });
  }
});

Deno.test("a pop over many long queues fetches the pages of one", async () => {
  const { costOf, each } = await costWorld();
  const queues = named("q", 40);
  await each(queues.map((key) => ["RPUSH", key, ...named("j".repeat(900), 30)]));
  for (const first of queues.slice(0, 6)) {
    const { fetched } = await costOf([["BRPOP", "empty", first, ...queues, 1]]);
    assert(fetched < 30_000, `${fetched} bytes`);
  }
});

Deno.test("limits end an ordinary run as it grows, and a worker takes over", async (t) => {
  const { costOf, each, stage } = await costWorld();
  const far = named("v", 600).filter((key) => stage.ownerOf(key) !== stage.ownerOf("home")).slice(0, 70);
  for (const key of ["home", ...far]) await each([["SET", key, "x".repeat(MIB)]]);
  const loop = (
    body: string,
  ): Call[] => [["EVAL", `local t = {} for i = 1, 42 do ${body} end return t`, 1, "home"]];
  const tooLarge: Record<string, Call[]> = {
    "the replies of a MULTI": range(42).map(() => ["GET", "home"]),
    "the rows of a MULTI": range(42).map((i) => ["COPY", "home", `new${i}`]),
    "messages": loop("t[i] = redis.call('PUBLISH', 'c', redis.call('GET', KEYS[1]))"),
    "the reply of MGET": [["MGET", ...range(42).map(() => "home")]],
  };
  for (const [name, calls] of Object.entries(tooLarge)) {
    await t.step(name, async () => {
      const { reply, overlay, read, runs } = await costOf(calls);
      assertEquals(reply.split(" ").length, 42, reply.slice(0, 200));
      assert(
        Math.max(overlay, read / runs) <= 38 * MIB,
        `${overlay} bytes written, ${read} read in ${runs} runs`,
      );
    });
  }
  await t.step("fetched bytes", async () => {
    const { reply } = await costOf([[
      "EVAL",
      "for _, k in ipairs(ARGV) do redis.call('GETBIT', k, 0) end",
      1,
      "home",
      ...far,
    ]]);
    assertEquals(reply, "nil");
  });
  await t.step("DEL fetches no large value", async () => {
    const { reply, fetched } = await costOf([[
      "EVAL",
      "return redis.call('DEL', unpack(ARGV))",
      1,
      "home",
      ...far,
    ]]);
    assertEquals([reply, fetched < MIB], ["70", true]);
  });
});

Deno.test("what earlier commands have fetched neither counts against a pop nor stays cached", async () => {
  const { each, stage } = await costWorld();
  const queue = named("q", 50).find((key) => stage.ownerOf(key) !== stage.ownerOf("home"))!;
  for (let i = 0; i < 10; i++) await each([["RPUSH", queue, "x".repeat(100_000)]]);
  let cachedBytes = 0;
  using _ = observe(ForeignRows.prototype, "writtenBack", (rows) => cachedBytes = rows.cachedBytes);
  const pop = ["EVAL", "return #redis.call('RPOP', ARGV[1])", 1, "home", queue];
  assertEquals(new Set(await each(range(10).map(() => pop))), new Set(["100000"]));
  await stage.pass(100);
  assert(cachedBytes > 0 && cachedBytes < 10_000, `${cachedBytes} bytes`);
});
