/** Work of a script that cannot pause must leave the event loop long before a lease ends. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Machine } from "../../../core/lua/machine.ts";
import { Overlay } from "../../../core/txn/execution/overlay.ts";
import { RunFuel, UNIT_FUEL_MAX } from "../../../core/txn/execution/run_fuel.ts";
import { SlicedRun } from "../../../core/txn/execution/sliced_run.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { world } from "../router/world.ts";
import { intercept, observe } from "../txn/spies.ts";

/** About a tenth of a second. */
const LOOP = "for i = 1, 2e7 do end";

Deno.test("stalls: a tenth of a second without a pause moves to a worker, and with pauses it does not", async () => {
  await resetScripting();
  const { run, connect } = await world({ msn: 1 });
  let workers = 0;
  using _ = observe(WorkerPool.prototype, "take", () => workers++);
  const expectedWorkers = {
    [LOOP]: 0,
    [`pcall(function() ${LOOP} end)`]: 1,
    [`return setmetatable({}, { __index = function() ${LOOP} end }).field`]: 1,
    [`coroutine.wrap(function() ${LOOP} end)()`]: 1,
    "return redis.status_reply(string.rep('\\n', 2e6))": 1,
    "pcall(function() for i = 1, 5000 do redis.pcall('incrby', 'n', 'x') end end)": 1,
  };
  for (const [script, expected] of Object.entries(expectedWorkers)) {
    workers = 0;
    await run(connect().send("", { calls: [["eval", script, "0"]] }));
    assertEquals(workers, expected, script);
  }
});

Deno.test("stalls: a script that cannot pause holds up the event loop only once", async () => {
  await resetScripting();
  const { run, connect } = await world({ msn: 1 });
  let slices = 0;
  using _ = observe(SlicedRun.prototype, "advance", () => slices++);
  const script = `pcall(function() ${LOOP} end) return 7`;
  assertEquals([await run(connect().send("", { calls: [["eval", script, "0"]] })), slices], ["7", 0]);
});

Deno.test("stalls: a library with an endless loop is refused after about a second", async () => {
  await resetScripting();
  const { run, connect } = await world({ msn: 1 });
  const load = ["function", "libraries", "load", "#!lua name=endless\nwhile true do end"];
  assertMatch(await run(connect().send("", { calls: [load] })), /^ERR FUNCTION LOAD timeout/);
});

/** A list whose search takes many slices, and a function that runs a script. */
async function withLongList() {
  await resetScripting();
  const { run, connect } = await world({ msn: 1 });
  const send = (...call: string[]) => connect().send("", { calls: [call] });
  for (let from = 0; from < 24_000; from += 4000) {
    const elements = Array.from({ length: 4000 }, (_, i) => `${from + i}`.padStart(300, "0"));
    await run(send("rpush", "list", ...elements));
  }
  await run(send("rpush", "list", "needle"));
  return { run, script: (text: string) => send("eval", text, "0") };
}

Deno.test("stalls: a script pauses within a long command, and then gets its reply or its error", async () => {
  const { run, script } = await withLongList();
  let workers = 0;
  using _ = observe(WorkerPool.prototype, "take", () => workers++);
  const find = "local kept = ARGV[1] or 7 return { kept, redis.call('lpos', 'list', 'needle'), kept + 1 }";
  const [first, second] = await run(Promise.all([script(find), script(`${find} -- another script`)]));
  assertEquals(first, "7 24000 8");
  assertEquals(second, first);
  assertEquals(await run(script("return redis.call('linsert', 'list', 'before', 'needle', 'a')")), "24002");
  assertMatch(await run(script("return redis.pcall('sort', 'list').err")), /^ERR One or more scores/);
  assertMatch(
    await run(script("local n = 1\nredis.call('sort', 'list')\nreturn n")),
    /^ERR One or more scores.* on @user_script:2\.$/,
  );
  assertEquals(await run(script("return redis.call('lrem', 'list', 0, 'a')")), "1");
  assertEquals(workers, 0);
  assertEquals(await run(script("return select(2, pcall(redis.call, 'lpos', 'list', 'needle'))")), "24000");
  assertEquals(workers, 1, "Lua cannot pause within pcall");
});

Deno.test("stalls: a script pauses while it takes in or returns a large table", async () => {
  await resetScripting();
  const { run, connect } = await world({ msn: 1 });
  const send = (...call: (string | string[])[]) => run(connect().send("", { calls: [call.flat()] }));
  const items = Array.from({ length: 8000 }, (_, i) => `${i}`.padEnd(1000, "."));
  await send("rpush", "list", items);
  await send("hset", "hash", items);
  await send("sadd", "set", items);
  let workers = 0;
  using _ = observe(WorkerPool.prototype, "take", () => workers++);
  const all = items.join(" ");
  const replies = {
    "return redis.call('lrange', 'list', 0, -1)": all,
    "return { 1, { redis.call('sort', 'list', 'by', 'nosort') }, 2 }": `1 ${all} 2`,
    "return #redis.call('hgetall', 'hash')": `${items.length}`,
    "redis.setresp(3) return redis.call('hgetall', 'hash').map[redis.call('lindex', 'list', 0)]": items[1],
    "redis.setresp(3) return redis.call('smembers', 'set').set[redis.call('lindex', 'list', -1)] and 1": "1",
    "return ARGV": all,
  };
  // Side by side, each script finds Lua's memory changed after a pause.
  await Promise.all(
    Object.entries(replies).map(async ([script, reply]) => {
      assert(await send("eval", script, "0", script.includes("ARGV") ? items : []) === reply, script);
    }),
  );
  const set = "local set = {} for _, item in ipairs(ARGV) do set[item] = true end return { set = set }";
  assertEquals((await send("eval", set, "0", items)).split(" ").sort(), items.toSorted());
  assertEquals(await send("eval", "return #ARGV", "0", Array(20).fill("x".repeat(500_000))), "20");
  assertEquals(workers, 0);
});

Deno.test("stalls: a table that would outgrow a script's slices is not begun on the event loop", async () => {
  await resetScripting();
  const { connect, stage } = await world({ msn: 1 });
  let workers = 0;
  let images = 0;
  using _ = intercept(WorkerPool.prototype, "take", () => void workers++);
  using __ = observe(Machine.prototype, "image", () => images++);
  const items = Array.from({ length: 4500 }, (_, i) => `${i}`.padEnd(10_000, "."));
  void connect().send("", { calls: [["eval", "return #ARGV", "0", ...items]] });
  await stage.until("it asks for a worker", () => workers > 0);
  assertEquals(images, 1, "only the compiled script has an image");
});

Deno.test("stalls: a result of very many empty tables is converted in slices", async () => {
  await resetScripting();
  const { run, connect } = await world({ msn: 1 });
  let images = 0;
  const send = (levels: number) =>
    run(
      connect().send("", {
        calls: [["eval", "local t = {} for i = 1, ARGV[1] do t = { t, t } end return t", "0", `${levels}`]],
      }),
    );
  await send(1);
  using _ = observe(Machine.prototype, "image", () => images++);
  await send(16);
  assert(images > 10, `${images} pauses`);
});

Deno.test("stalls: a result that holds itself soon leaves the event loop", async () => {
  await resetScripting();
  const { connect, stage } = await world({ msn: 1 });
  let workers = 0;
  let fuel = 0;
  using _ = intercept(WorkerPool.prototype, "take", () => void workers++);
  using __ = observe(RunFuel.prototype, "endStep", ({ ofUnit }) => fuel = Math.max(fuel, ofUnit));
  void connect().send("", { calls: [["eval", "local t = {} t[1] = t t[2] = t return t", "0"]] });
  await stage.until("it asks for a worker", () => workers > 0);
  assert(fuel < UNIT_FUEL_MAX / 2, `${fuel} fuel`);
});

Deno.test("stalls: a script that writes a key for each item of a very long reply goes to a worker early", async () => {
  await resetScripting();
  const { run, connect, stage } = await world({ msn: 1 });
  const send = (...call: string[]) => run(connect().send("", { calls: [call] }));
  await send("rpush", "ids", ...Array.from({ length: 70_000 }, (_, i) => `${i}`));
  let workers = 0;
  let rowsOnLoop = 0;
  using _ = intercept(WorkerPool.prototype, "take", () => void workers++);
  using __ = observe(Overlay.prototype, "set", ({ size }) => rowsOnLoop = Math.max(rowsOnLoop, size));
  const each = (call: string) =>
    `for _, id in ipairs(redis.call('lrange', 'ids', 0, -1)) do ${call} end return 1`;
  assertEquals(await send("eval", each("if id % 8 == 0 then redis.call('get', id) end"), "0"), "1");
  assertEquals(workers, 0);
  void connect().send("", { calls: [["eval", each("redis.call('set', id, 1)"), "0"]] });
  await stage.until("it asks for a worker", () => workers > 0);
  assert(rowsOnLoop < 4000, `${rowsOnLoop} rows`);
});
