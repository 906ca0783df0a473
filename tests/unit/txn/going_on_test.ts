/** A long unit goes on past the limits of an ordinary run, and ends whichever way it takes. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { REPLY_BYTES_MAX } from "../../../core/keyspace/context.ts";
import { SHORT_ENTRY_BYTES_MAX } from "../../../core/keyspace/redis/streams/long_entry.ts";
import { upcomingAfter } from "../../../core/keyspace/tree/upcoming.ts";
import {
  LONG_COPY,
  MOVABLE_STEP_FUEL_MAX,
  RunFuel,
  UNIT_FUEL_MAX,
} from "../../../core/txn/execution/run_fuel.ts";
import { SLICED_KEYS_MAX } from "../../../core/txn/execution/run_misses.ts";
import {
  OVERLAY_BYTES_MAX,
  RECORD_BYTES_MAX,
  RECORD_ROWS_MAX,
} from "../../../core/txn/execution/run_size.ts";
import { Turns } from "../../../core/txn/execution/slices.ts";
import { SlicedRun } from "../../../core/txn/execution/sliced_run.ts";
import { FinishedRun } from "../../../core/txn/staged/finished_run.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { NARROW_PIECE_BYTES } from "../keyspace/memory.ts";
import { world } from "../router/world.ts";
import { intercept, observe } from "./spies.ts";

const FUEL_MAX = 3 * UNIT_FUEL_MAX;
/** With this, an element of 600 bytes has a page of its own. */
const PAGE_PER_ELEMENT = { pieceBytes: NARROW_PIECE_BYTES };

/** Gives a getter a fixed value for all instances, until the result is disposed of. */
function fixed<T extends object>(prototype: T, name: keyof T, value: unknown): Disposable {
  const getter = Object.getOwnPropertyDescriptor(prototype, name)!;
  Object.defineProperty(prototype, name, { get: () => value, configurable: true });
  return { [Symbol.dispose]: () => void Object.defineProperty(prototype, name, getter) };
}

async function countingWorld(config: Parameters<typeof world>[0] = {}) {
  const base = await world({ msn: 1, ...config });
  const counts = { workers: 0, staged: 0 };
  const spies = new DisposableStack();
  spies.use(observe(WorkerPool.prototype, "take", () => counts.workers++));
  spies.use(observe(FinishedRun.prototype, "take", () => counts.staged++));
  spies.use(fixed(WorkerPool.prototype, "fuelMax", FUEL_MAX));
  const push = (key: string, elements: string[]) =>
    base.run(base.connect().send("", { calls: [["rpush", key, ...elements]] }));
  return { ...base, counts, spies, push, [Symbol.dispose]: () => spies.dispose() };
}

/** A world with the list `queue`, a search of which costs about this much fuel on the event loop. */
async function costlyWorld(fuel: number) {
  const w = await countingWorld(PAGE_PER_ELEMENT);
  const pages = 2000;
  await w.push("queue", Array.from({ length: pages }, (_, i) => `${i}`.padEnd(600, ".")));
  w.spies.use(intercept(RunFuel.prototype, "endStep", (endStep, run) => {
    if (run.ofUnit < fuel) run.spent += MOVABLE_STEP_FUEL_MAX / 2;
    return endStep();
  }));
  return { ...w, last: `${pages - 1}`.padEnd(600, ".") };
}

Deno.test("going on: a search that spends the fuel of several runs is not begun again", async () => {
  using w = await costlyWorld(2 * UNIT_FUEL_MAX);
  assertEquals(await w.call(`lpos queue ${w.last}`), "1999");
  assertEquals(await w.call(`lrem queue 1 ${w.last}`), "1");
  assertEquals(w.counts, { workers: 0, staged: 0 });
});

Deno.test("going on: a unit that spends all that a worker would give it is refused without one", async () => {
  using w = await costlyWorld(FUEL_MAX + UNIT_FUEL_MAX);
  assertMatch(await w.call(`lrem queue 1 ${w.last}`), new RegExp(`limit of ${FUEL_MAX} units of work`));
  assertEquals([w.counts.workers, await w.call("llen queue")], [0, "2000"]);
});

Deno.test("going on: a unit gives way to long units that wait for its place", async () => {
  using w = await costlyWorld(2 * UNIT_FUEL_MAX);
  using _ = fixed(Turns.prototype, "isCrowded", true);
  assertEquals([await w.call(`lpos queue ${w.last}`), w.counts.workers], ["1999", 1]);
});

Deno.test("going on: a unit that is abandoned after much work takes locks for its next run", async () => {
  using w = await costlyWorld(2 * UNIT_FUEL_MAX);
  using _ = observe(SlicedRun.prototype, "advance", (sliced) => {
    if (sliced.isProlonged) Reflect.get(sliced, "parts").pausedRuns.abandonAll();
  });
  assertEquals([await w.call(`lpos queue ${w.last}`), w.counts.workers], ["1999", 1]);
});

Deno.test("going on: a command that changes more rows than a record holds is staged without a worker", async () => {
  using w = await countingWorld(PAGE_PER_ELEMENT);
  const elements = Array.from({ length: RECORD_ROWS_MAX + 100 }, (_, i) => `${i}`.padEnd(600, "."));
  for (let at = 0; at < elements.length; at += 2000) await w.push("list", elements.slice(at, at + 2000));
  assertEquals(await w.call("copy list copy"), "1");
  assertEquals(await w.call("sort list alpha store sorted"), `${elements.length}`);
  assertEquals(w.counts, { workers: 0, staged: 2 });
  assertEquals(
    await w.call("lindex copy -1; lindex sorted -1"),
    `${elements.at(-1)}; ${elements.toSorted().at(-1)}`,
  );
});

Deno.test("going on: a unit on more keys than a record has rows needs no worker in a single slot", async () => {
  using w = await countingWorld();
  const keys = Array.from({ length: SLICED_KEYS_MAX + 1000 }, (_, i) => `k${i}`);
  const send = (...calls: string[][]) => w.run(w.connect().send("", { calls, multi: calls.length > 1 }));
  assertEquals(await send(["msetnx", ...keys.flatMap((key) => [key, "1"])]), "1");
  // This waits until the keys are delivered.
  assertEquals(await w.call(`get ${keys.at(-1)}`), "1");
  assert(await send(...keys.map((key) => ["get", key])) === keys.map(() => "1").join("; "));
  assertEquals(await send(["del", ...keys], ["exists", "k0"]), `${keys.length}; 0`);
  assertEquals(w.counts, { workers: 0, staged: 2 });
});

Deno.test("going on: a read that is abandoned after very many keys takes locks for its next run", async () => {
  using w = await countingWorld();
  using _ = observe(SlicedRun.prototype, "advance", (sliced) => {
    if (sliced.isProlonged) Reflect.get(sliced, "parts").pausedRuns.abandonAll();
  });
  const calls = Array.from({ length: SLICED_KEYS_MAX + 10_000 }, (_, i) => ["exists", `k${i}`]);
  assert(await w.run(w.connect().send("", { calls, multi: true })) === calls.map(() => "0").join("; "));
  assertEquals(w.counts.workers, 1);
});

for (const [largeRows, way] of [[16_384, "staged"], [4096, "workers"]] as const) {
  Deno.test(`going on: a command ends although its new pages outgrow all overflow records: ${way}`, async () => {
    using w = await countingWorld({ largeRows });
    const element = "x".repeat(200_000);
    const length = Math.ceil(OVERLAY_BYTES_MAX / element.length) + 1;
    for (let i = 0; i < length; i++) await w.push("jobs", [element]);
    assertEquals(await w.call("copy jobs saved"), "1");
    assertEquals(w.counts, { workers: 0, staged: 0, [way]: 1 });
    assert(await w.call("llen saved; lindex saved -1") === `${length}; ${element}`);
  });
}

Deno.test("going on: a BITOP of a very long string begins without a long step", async () => {
  using w = await countingWorld();
  await w.call(`setrange from ${2100 * MOVABLE_STEP_FUEL_MAX} x`);
  let steps = 0;
  using _ = observe(RunFuel.prototype, "endStep", () => steps++);
  void w.connect().send("bitop not to from");
  await w.stage.until("it is under way", () => steps > 10 || w.counts.workers > 0);
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: very many arguments need no worker", async () => {
  using w = await countingWorld();
  const send = (...call: (string | string[])[]) => w.run(w.connect().send("", { calls: [call.flat()] }));
  // Repeated words keep the collections small.
  const words = Array.from({ length: 4 * MOVABLE_STEP_FUEL_MAX }, (_, i) => `${i % 10}`);
  const replies = { rpush: words.length, sadd: 10, srem: 10, hset: 5, hdel: 5, zadd: 5, zrem: 5 };
  for (const [command, reply] of Object.entries(replies)) {
    const key = command === "rpush" ? "list" : command[0]!;
    assertEquals([await send(command, key, words), w.counts.workers], [`${reply}`, 0], command);
  }
});

Deno.test("going on: very many words that must be parsed need no worker", async () => {
  using w = await countingWorld();
  const send = (...call: (string | string[])[]) => w.run(w.connect().send("", { calls: [call.flat()] }));
  const repeated = (...words: string[]) =>
    Array(Math.ceil(5 * MOVABLE_STEP_FUEL_MAX / words.length)).fill(words).flat();
  await w.call(
    "xadd stream 1-0 f v; xgroup create stream group 0; xreadgroup group group c streams stream >",
  );
  assertEquals(await send("pfadd", "sketch", repeated("a", "b")), "1");
  assertEquals(await send("geoadd", "places", repeated("1.5", "2.5", "a")), "1");
  assertEquals(await send("xclaim", "stream", "group", "d", "0", repeated("2-0"), "1-0", "justid"), "1-0");
  assertEquals(await send("xack", "stream", "group", repeated("1-0")), "1");
  assertEquals(await send("xdel", "stream", repeated("1-0")), "1");
  assertEquals(
    await send("bitfield", "bits", repeated("overflow", "sat"), "incrby", "u8", "0", "300"),
    "255",
  );
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: a command that reads very many keys needs no worker", async () => {
  using w = await countingWorld();
  const send = (...call: (string | string[])[]) => w.run(w.connect().send("", { calls: [call.flat()] }));
  const absent = Array.from({ length: MOVABLE_STEP_FUEL_MAX / 2 }, (_, i) => `k${i}`);
  await w.call("pfadd sketch a b; sadd set a; set bits x; json.set json $ 7; xadd stream 1-0 f v");
  assertEquals(await send("pfcount", absent, "sketch"), "2");
  assertEquals(await send("sunion", absent, "set"), "a");
  assertEquals(await send("zunionstore", "to", `${absent.length + 1}`, absent, "set"), "1");
  assertEquals(await send("bitop", "or", "to", absent, "bits"), "1");
  assertMatch(await send("json.mget", absent, "json", "$"), /\[7\]$/);
  assertEquals(
    await send("xread", "streams", absent, "stream", absent.map(() => "0"), "0"),
    "stream 1-0 f v",
  );
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: a pop from very many keys needs no worker", async () => {
  using w = await countingWorld();
  const send = (...call: (string | string[])[]) => w.run(w.connect().send("", { calls: [call.flat()] }));
  const absent = Array.from({ length: MOVABLE_STEP_FUEL_MAX / 2 }, (_, i) => `k${i}`);
  const count = `${absent.length + 1}`;
  await w.call("rpush list a b c; zadd set 1 a 2 b");
  assertEquals(await send("blpop", absent, "list", "0"), "list a");
  assertEquals(await send("lmpop", count, absent, "list", "right"), "list c");
  assertEquals(await send("blmpop", "0", count, absent, "list", "left"), "list b");
  assertEquals(await send("bzpopmax", absent, "set", "0"), "set b 2");
  assertEquals(await send("zmpop", count, absent, "set", "min"), "set a 1");
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: a long element needs a worker only if its copies take far longer than another step", async () => {
  using w = await countingWorld();
  const send = (...call: string[]) => w.run(w.connect().send("", { calls: [call] }));
  const element = "x".repeat(300 * MOVABLE_STEP_FUEL_MAX);
  assertEquals([await send("rpush", "list", element), await send("hset", "hash", "f", element)], ["1", "1"]);
  for (const read of ["lindex list 0", "lrange list 0 -1", "hget hash f", "lpop list"]) {
    assert(await w.call(read) === element, read);
  }
  assertEquals(await send("eval", "return #ARGV[1]", "0", element), `${element.length}`);
  assertEquals(w.counts.workers, 0);
  assertEquals(
    [await send("rpush", "list", "x".repeat(256 * LONG_COPY.stepFuelMax)), w.counts.workers],
    ["1", 1],
  );
});

Deno.test("going on: only the step that copies a long value gets more fuel", () => {
  const fuel = new RunFuel("sliced", () => UNIT_FUEL_MAX);
  fuel.beginUnit(true);
  fuel.allowLongCopy();
  fuel.spent += 2 * MOVABLE_STEP_FUEL_MAX;
  fuel.endStep();
  fuel.spent += 2 * MOVABLE_STEP_FUEL_MAX;
  assertThrows(() => fuel.endStep(), Error, "in one step");
});

Deno.test("going on: DUMP and RESTORE of a large collection need no worker", async () => {
  using w = await countingWorld();
  const elements = Array.from({ length: MOVABLE_STEP_FUEL_MAX / 50 }, (_, i) => `${i}`.padEnd(8000, "."));
  await w.push("list", elements);
  const payload = await w.call("dump list");
  assertEquals(await w.run(w.connect().send("", { calls: [["restore", "copy", "0", payload]] })), "OK");
  assertEquals(w.counts.workers, 0);
  assert(await w.call("lrange copy 0 -1") === elements.join(" "));
});

Deno.test("going on: RESTORE of a stream with many entries, or with a long value, needs no worker", async () => {
  using w = await countingWorld();
  const send = (...calls: string[][]) => w.run(w.connect().send("", { calls, multi: calls.length > 1 }));
  await send(...Array.from({ length: 5000 }, (_, i) => ["xadd", "many", "*", "f", `${i}`.padEnd(400, ".")]));
  await send(["xadd", "long", "*", "f", "x".repeat(2_000_000)]);
  for (const key of ["many", "long"]) {
    assertEquals(await send(["restore", "copy", "0", await w.call(`dump ${key}`), "replace"]), "OK");
    assert(await w.call("xrange copy - +") === await w.call(`xrange ${key} - +`), key);
  }
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: a unit that publishes more than a record holds is staged without a worker", async () => {
  using w = await countingWorld();
  const listener = w.connect();
  await w.run(listener.subscribe("channel", "news"));
  const publish = (length: number) => ["publish", "news", "x".repeat(length)];
  assertEquals(await w.run(w.connect().send("", { calls: [publish(2 * RECORD_BYTES_MAX)] })), "1");
  const calls = [publish(RECORD_BYTES_MAX), ["incr", "sent"], publish(1), publish(RECORD_BYTES_MAX)];
  assertEquals(await w.run(w.connect().send("", { calls, multi: true })), "1; 1; 1; 1");
  await w.stage.until("all have arrived", () => listener.messages.length >= 4);
  assertEquals(listener.messages.map(({ length }) => length - "news ".length), [
    2 * RECORD_BYTES_MAX,
    RECORD_BYTES_MAX,
    1,
    RECORD_BYTES_MAX,
  ]);
  assertEquals([w.counts, await w.call("get sent")], [{ workers: 0, staged: 2 }, "1"]);
});

Deno.test("going on: very many random members need no worker", async () => {
  using w = await countingWorld();
  await w.call("hset hash f v");
  const count = 4 * MOVABLE_STEP_FUEL_MAX;
  assert(await w.call(`hrandfield hash ${-count} withvalues`) === Array(count).fill("f v").join(" "));
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: work that grows with the input and cannot pause goes to a worker", async () => {
  using w = await countingWorld();
  const send = (...call: (string | string[])[]) => w.run(w.connect().send("", { calls: [call.flat()] }));
  const many = (word: string) => Array<string>(2 * MOVABLE_STEP_FUEL_MAX).fill(word);
  await w.call("json.set json $ 7; zadd set 1 a");
  await send("xadd", "stream", "1-0", many("a"), many("b"));
  const payload = await w.call("dump stream");
  assertEquals([await send("json.get", "json", many("$")), w.counts.workers], ['{"$":[7]}', 1]);
  assertEquals([await send("zunion", `${many("set").length}`, many("set")), w.counts.workers], ["a", 2]);
  assertEquals([await send("restore", "copy", "0", payload), w.counts.workers], ["OK", 3]);
});

Deno.test("going on: a ZADD of very many members needs no worker", async () => {
  using w = await countingWorld();
  const count = 4 * MOVABLE_STEP_FUEL_MAX;
  const words = Array.from({ length: 2 * count }, (_, i) => `${i}`);
  const reply = await w.run(w.connect().send("", { calls: [["zadd", "set"].concat(words)] }));
  assertEquals([reply, w.counts.workers], [`${count}`, 0]);
});

Deno.test("going on: a long entry of a stream needs no worker", async () => {
  using w = await countingWorld();
  const send = (...call: (string | string[])[]) => w.run(w.connect().send("", { calls: [call.flat()] }));
  const many = Array.from({ length: 4 * MOVABLE_STEP_FUEL_MAX }, (_, i) => `${i}`.padEnd(i % 40, "."));
  assertEquals(await send("xadd", "stream", "1-0", many), "1-0");
  assertEquals(await send("xadd", "other", "1-0", "field", "x".repeat(256 * MOVABLE_STEP_FUEL_MAX)), "1-0");
  assertEquals(w.counts.workers, 0);
  assert((await w.call("xrange stream - +")) === `1-0 ${many.join(" ")}`);
});

Deno.test("going on: long and short entries of a stream follow each other in any order", async () => {
  using w = await countingWorld();
  const long = ["", "a".repeat(200), "b", `${"c".repeat(SHORT_ENTRY_BYTES_MAX)}d`];
  for (const [key, shortOnes] of [["empty", 0], ["small", 2], ["paged", 200]] as const) {
    const short = ["field", "value"];
    const entries: string[][] = [...Array(shortOnes).fill(short), long, long, short, long];
    const calls = entries.map((fields, i) => ["xadd", key, `${i + 1}-0`, ...fields]);
    for (const call of calls) await w.run(w.connect().send("", { calls: [call] }));
    const shown = entries.map((fields, i) => `${i + 1}-0 ${fields.join(" ")}`);
    assert(await w.call(`xrange ${key} - +`) === shown.join(" "), key);
    const last = shown.length;
    assert(await w.call(`xrange ${key} ${last - 3} ${last - 3}`) === shown.at(-4), key);
    assertEquals(
      await w.call(`xadd ${key} maxlen ~ 2 ${last + 1}-0 f ${long[3]}; xlen ${key}`),
      `${last + 1}-0; 2`,
    );
  }
});

Deno.test("going on: an MGET of long strings needs no worker", async () => {
  using w = await countingWorld();
  const length = 130 * MOVABLE_STEP_FUEL_MAX;
  await w.call(`setrange long ${length - 1} x; set short y`);
  assertEquals((await w.call("mget long short")).length, length + " y".length);
  assertEquals(w.counts.workers, 0);
});

Deno.test("going on: a reply that is too long for a batch needs no worker", async (test) => {
  using w = await countingWorld();
  const count = Math.ceil(1.05 * REPLY_BYTES_MAX / 500_000);
  const elements = Array.from({ length: count }, (_, i) => `${i}`.padEnd(500_000, "."));
  for (const element of elements) await w.call(`rpush list ${element}; append string ${element}`);
  await w.call(`set part ${elements[0]}`);
  const replies = {
    "lrange list 0 -1": elements.join(" "),
    "exists part; get string": `1; ${elements.join("")}`,
    [`mget${" part".repeat(count)}`]: Array(count).fill(elements[0]).join(" "),
    "getrange string 0 19999999; getrange string 20000000 -1": elements.toSpliced(40, 0, "; ").join(""),
    [`lpop list ${count}`]: elements.join(" "),
  };
  for (const [command, reply] of Object.entries(replies)) {
    await test.step(command.slice(0, 20), async () => assert(await w.call(command) === reply));
  }
  assertEquals([w.counts, await w.call("exists list")], [{ workers: 0, staged: 1 }, "0"]);
});

Deno.test("going on: a scan names only those of its next pages that a fetch takes", () => {
  let reads = 0;
  const pages = new Proxy([...Array(1000).keys()], {
    get: (all, at) => {
      if (at !== "length") reads++;
      return Reflect.get(all, at);
    },
  });
  assertEquals([upcomingAfter(pages, 4)().take(2).toArray(), reads], [[5, 6], 2]);
});
