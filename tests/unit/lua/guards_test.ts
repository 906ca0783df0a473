/**
 * No script can stop a node, exhaust its memory, leave its sandbox, or leave anything for the next one.
 * It needs a process of its own, since its first test meets an engine that is not loaded yet.
 */

import { assert, assertEquals, assertMatch, assertStrictEquals, assertThrows } from "@std/assert";
import { MemoryKeyspace, RetryAfter } from "../keyspace/memory.ts";
import { Abort, Refusal } from "../../../core/keyspace/context.ts";
import { ScriptMissing } from "../../../core/keyspace/redis/command.ts";
import { CACHE_BYTES_MAX, resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import type { CApi } from "../../../core/lua/c_api.ts";
import { Engine, type Host } from "../../../core/lua/engine.ts";
import { LuaLimitError, SCRATCH_BYTES } from "../../../core/lua/machine.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";

async function keyspace(budget = 300_000): Promise<MemoryKeyspace> {
  await resetScripting();
  return Object.assign(new MemoryKeyspace(), { budget });
}

function assertRefused(redis: MemoryKeyspace, script: string, reason: string): void {
  try {
    assertThrows(() => redis.call("eval", `redis.call('set', 'k', 1); ${script}`, 0), Refusal, reason);
  } catch (cause) {
    throw new Error(script, { cause });
  }
  assertEquals(redis.call("eval", "return redis.call('exists', 'k')", 0), 0, script);
}

// It must be the first test of this file.
Deno.test("lua: the first script waits for the engine to load", async () => {
  const redis = new MemoryKeyspace();
  await (assertThrows(() => redis.call("eval", "return 1", 0), RetryAfter) as RetryAfter).ready;
  assertEquals(redis.call("eval", "return 1", 0), 1);
});

Deno.test("lua: nothing catches the end of the budget", async () => {
  const redis = await keyspace(3000);
  const spin = "function() while true do end end";
  for (
    const script of [
      `(${spin})()`,
      `pcall(${spin})`,
      `xpcall(${spin}, function() end)`,
      `xpcall(error, ${spin})`,
      `coroutine.resume(coroutine.create(${spin}))`,
      `load(${spin})`,
      `table.sort({1, 2}, ${spin})`,
      "local function f() return f() end; f()",
      "while true do redis.pcall('get', 'k') end",
    ]
  ) assertRefused(redis, script, "takes too long");
});

Deno.test("lua: work inside the libraries counts", async () => {
  const redis = await keyspace(5000);
  const tree = "local t = {}; for i = 1, 40 do t = {t, t, t, t} end;";
  const long = "local s = ('x'):rep(1000):rep(100);";
  for (
    const script of [
      ...["find", "match"].map((name) => `string.${name}(('a'):rep(40), ('a*'):rep(20) .. 'b')`),
      "string.gmatch(('a'):rep(40), ('a*'):rep(20) .. 'b')()",
      "string.gsub(('a'):rep(40), ('a*'):rep(20) .. 'b', '')",
      "string.rep('', 2^31 - 1)",
      "table.insert({}, -2^31 + 1, 1)",
      "local t = {}; for i = 1, 2e4 do t[i] = i * 7919 % 10007 end; table.sort(t)",
      `${long} local t = {}; for i = 1, 300 do t[i] = s end; table.concat(t)`,
      ...[
        "s .. s",
        "s < s",
        "loadstring('--' .. s)",
        "redis.sha1hex(s)",
        "cjson.encode(s)",
        "redis.call('echo', s)",
      ]
        .map((work) => `${long} for i = 1, 200 do local _ = ${work} end`),
      "for i = 1, 500 do collectgarbage() end",
      `${tree} return t`,
      `${tree} cjson.encode(t)`,
      `${tree} cmsgpack.pack(t)`,
      "local c = cjson.new(); c.encode_sparse_array(false, 0); c.encode({[2^31 - 1] = 1})",
      "struct.size(('i'):rep(1000):rep(100))",
    ]
  ) assertRefused(redis, script, "takes too long");
});

Deno.test("lua: one instruction that copies memory costs fuel for its bytes", async () => {
  const engine = await Engine.load(() => {});
  const bytes = 8 << 20;
  let spent = 0;
  engine.run(engine.base, { spend: (fuel) => spent += fuel }, ({ machine }) => {
    const c = machine.c as CApi & { realloc(pointer: number, bytes: number): number };
    const block = c.malloc(bytes);
    // The block cannot grow in place.
    c.malloc(bytes);
    assert(c.realloc(block, 2 * bytes) !== block);
  });
  assert(spent > bytes / 2048 && spent < bytes / 1024, `the copy has cost ${spent} fuel`);
});

Deno.test("lua: numbers beyond an int are cast as on x86-64", async () => {
  const redis = await keyspace();
  assertEquals(redis.call("eval", "return ('%c|%c|%c'):format(2^31, 65, 2^40)", 0), "|A|");
  const pause = "collectgarbage('setpause', 2^32 + 150); return collectgarbage('setpause', 200)";
  assertEquals(redis.call("eval", pause, 0), 150);
});

Deno.test("lua: memory is limited, and pcall does not catch that", async () => {
  const redis = await keyspace(3_000_000);
  const megabyte = "local s = 'x'; for i = 1, 20 do s = s .. s end;";
  for (
    const script of [
      "pcall(function() local s = 'x'; while true do s = s .. s end end)",
      `${megabyte} local t = {}; for i = 1, 100 do t[i] = i .. s end`,
      `${megabyte} local t = {}; for i = 1, 100 do t[i] = s end; cmsgpack.pack(t)`,
    ]
  ) assertRefused(redis, script, "64 MiB of memory");
  assertEquals(
    redis.call("eval", `${megabyte} for i = 1, 100 do local _ = i .. s end; return 1`, 0),
    1,
    "garbage",
  );
});

Deno.test("lua: recursion is limited", async () => {
  const redis = await keyspace();
  assertRefused(redis, "('a'):rep(3e5):find(('a?'):rep(3e5))", "limit of the stack");
  const errors = {
    "local function f() string.gsub('a', 'a', f) end; f()": /C stack overflow/,
    "local function f() coroutine.wrap(f)() end; f()": /C stack overflow/,
    "return assert(loadstring('return ' .. ('('):rep(1e4)))": /too many syntax levels/,
    "cmsgpack.unpack(('\\145'):rep(1e4))": /nested deeper than 1000/,
    "cmsgpack.unpack(('\\1'):rep(1e4))": /stack overflow/,
    "struct.unpack(('b'):rep(1e4), ('b'):rep(1e4))": /stack overflow/,
    "cjson.decode_max_depth(1e6); cjson.decode(('['):rep(1e4))": /too many nested/,
    "local t = {}; t[1] = t; cjson.encode_max_depth(1e6); cjson.encode(t)": /excessive nesting/,
    "local t = {}; t[1] = t; return t": /^(\*1\r\n)+-ERR reached lua stack limit\r\n$/,
    "unpack({1}, -2^31)": /too many results/,
  };
  for (const [script, error] of Object.entries(errors)) assertMatch(redis.wire("eval", script, 0), error);
});

Deno.test("lua: the globals are those of Redis, and bytecode does not load", async () => {
  const redis = await keyspace();
  const list = "local names = {}; for name in pairs(_G) do names[#names + 1] = name end; table.sort(names)";
  assertEquals(
    redis.call("eval", `${list}; return table.concat(names, ' ')`, 0),
    "ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage coroutine error gcinfo getmetatable ipairs load " +
      "loadstring math next os pairs pcall rawequal rawget rawset redis select server setmetatable string struct table " +
      "tonumber tostring type unpack xpcall",
  );
  assertEquals(redis.call("eval", `${list.replace("_G", "os")}; return names`, 0), ["clock"]);
  const bytecode = redis.call("eval", "return string.dump(function() return 1 end)", 0) as string;
  assertMatch(redis.wire("eval", bytecode, 0), /^-ERR Error compiling script/);
  const inPieces = "local n = 0; return type(load(function() n = n + 1; return ARGV[1]:sub(n, n) end))";
  for (const script of ["return type(loadstring(ARGV[1]))", inPieces]) {
    assertEquals(redis.call("eval", script, 0, bytecode), "nil");
  }
});

Deno.test("lua: a run leaves nothing for the next, and runs repeat exactly", async () => {
  const redis = await keyspace();
  const script = `
    local seen = {#string, cjson.encode_max_depth(), collectgarbage('setpause', 1), gcinfo(), tostring({})}
    table.insert(string, 'left'); cjson.encode_max_depth(1); redis.setresp(3); redis.call('select', 5)
    return seen`;
  const first = redis.call("eval", script, 0);
  assertEquals((first as unknown[]).slice(0, 3), [0, 1000, 200]);
  assertEquals([redis.session.db, redis.session.protocol], [0, 2]);
  const costs = [1, 2].map(() => {
    assertEquals(redis.call("eval", script, 0), first);
    return redis.spent;
  });
  assertEquals(costs[0], costs[1]);

  const seeded = redis.call(
    "eval",
    "math.randomseed(1); return {math.random(1e9), math.random(1e9)}",
    0,
  ) as number[];
  redis.call("eval", "math.randomseed(1); math.random()", 0);
  assert(redis.call("eval", "return math.random(1e9)", 0) !== seeded[1]);

  const counter =
    "#!lua name=c\nlocal n = 0; redis.register_function('count', function() n = n + 1; return n end)";
  redis.call("function", "libraries", "append", counter);
  assertEquals([1, 2].map(() => redis.call("fcall", `${sha1Hex(counter)}:count`, 0)), [1, 1]);
});

Deno.test("lua: an abort passes through pcall and coroutines, and the script runs again", async () => {
  const redis = await keyspace();
  const { rows } = redis.context;
  const { read } = rows;
  const miss = new Abort("the row is elsewhere");
  const script =
    "return {pcall(coroutine.wrap(function() return select(2, pcall(redis.pcall, 'get', 'k')) end))}";
  redis.call("set k v");
  rows.read = () => {
    throw miss;
  };
  // More often than Lua allows C calls to nest.
  for (let i = 0; i < 300; i++) assertStrictEquals(assertThrows(() => redis.call("eval", script, 0)), miss);
  rows.read = read;
  assertEquals(redis.call("eval", script, 0), [1, "v"]);
});

Deno.test("lua: a trap ends the run, and images work in the next instance", async () => {
  const engine = await Engine.load(() => {});
  const host = { spend() {} };
  const image = engine.extend(
    engine.base,
    host,
    (lua) => lua.load("return ('%d'):format(bit.bor(1, 2))", "test"),
  );
  const before = engine.run(image, host, ({ machine }) => machine.c);
  assertThrows(
    () => engine.run(image, host, ({ machine }) => machine.c.lua_type(-64, 1)),
    LuaLimitError,
    "crashed",
  );
  engine.run(image, host, (lua) => {
    assert(lua.machine.c !== before);
    assertEquals([lua.tryCall(0), lua.toText(-1)], [true, "3"]);
  });
});

Deno.test("lua: a run finds nothing of the one before, whether that has ended, was dropped or has paused", async () => {
  const engine = await Engine.load(() => {});
  const host = { spend() {} };
  const secret = "a value of another user ";
  const finder = engine.compile(host, "return 1", "test");
  // Its short strings fill the holes of the image, and its long ones lie behind it.
  const script = `local all = {} for i = 1, 12 do all[i] = (...):rep(2 ^ (i - 1)) end for i = 1, 1e7 do end`;
  const leaver = engine.compile(host, script, "test");
  const call = (spend: Host["spend"]) =>
    engine.call(
      leaver,
      { spend },
      {
        // deno-lint-ignore require-yield
        *prepare(lua) {
          lua.pushString(secret);
          return 1;
        },
        *conclude() {},
      },
    );
  let fuel = 0;
  const endings = {
    ended: () => finished(call(host.spend)),
    dropped: () =>
      assertThrows(() => call((more) => assert((fuel += more) < 3000, "dropped")).next(), Error, "dropped"),
    paused: () => assert(!call(host.spend).next().done),
  };
  const { bytes, scratch } = engine.run(finder, host, (lua) => lua.machine);
  const isOnHeap = () => bytes.toString("latin1", scratch + SCRATCH_BYTES, 8 << 20).includes(secret);
  for (const [name, end] of Object.entries(endings)) {
    end();
    assertEquals([isOnHeap(), engine.run(finder, host, isOnHeap)], [true, false], name);
  }
});

Deno.test("lua: an image has the compiled code without the compiler's garbage, and room for new strings", async () => {
  const engine = await Engine.load(() => {});
  const host = { spend() {} };
  const functionOf = (n: number) => `local function f${n}(a, b) return {a .. "text ${n}", b + ${n}} end`;
  for (let count = 1; count < 150; count += 7) {
    const source = Array.from({ length: count }, (_, n) => functionOf(n)).join("\n");
    const image = engine.compile(host, source, "test");
    const [liveBytes, grownBytes] = engine.run(image, host, (lua) => {
      const { c } = lua.machine;
      const allocated = () => 1024 * c.lua_gc(lua.L, 3, 0) + c.lua_gc(lua.L, 4, 0);
      const before = allocated();
      for (let n = 100; n < 200; n++, lua.pop()) lua.pushString(`#${n}`);
      return [before, allocated() - before];
    });
    assert(image.heap.length < 1.45 * liveBytes, `${image.heap.length} bytes for ${liveBytes} live ones`);
    assertEquals(grownBytes, 100 * (16 + "#100\0".length), "only the strings themselves");
  }
});

Deno.test("lua: tonumber reads plain digits as it reads any other number", async () => {
  const redis = await keyspace();
  const texts = ["0", "007", "999999999999999", "9007199254740993", "", "12a", "1:", "/1", " 1", "-1", "1\0"];
  const script =
    "local n, spaced = tonumber(ARGV[1]), tonumber(' ' .. ARGV[1]); return n == spaced and 1 or 0";
  for (const text of texts) assertEquals(redis.call("eval", script, 0, text), 1, text);
  assertEquals(redis.call("eval", "return {tonumber('0123'), tonumber('10', 2), tonumber(7)}", 0), [
    123,
    2,
    7,
  ]);
});

Deno.test("lua: a script that is not cached must come with the command", async () => {
  const redis = await keyspace();
  const call = () => redis.call("evalsha", sha1Hex("return 1"), 0);
  assertThrows(call, ScriptMissing);
  for (const scripts of [["return 2", "return 1"], []]) {
    Object.assign(redis.session, { scripts });
    assertEquals(call(), 1);
  }
});

Deno.test("lua: the cache is bounded in bytes, and keeps what is in use", async () => {
  const redis = await keyspace();
  const twoMegabytes = "local s = 'x'; for i = 1, 21 do s = s .. s end";
  const code = (n: number) =>
    `#!lua name=l\n${twoMegabytes}; redis.register_function('f', function() return #s + ${n} end)`;
  // No load writes this stamp, so it stays empty, and each call gets the library that it names.
  Object.assign(redis.limits, { stampKeys: { own: "stamp", all: [] } });
  const call = (n: number) => redis.call("fcall", `${sha1Hex(code(n))}@:f`, 0);
  for (let n = 0; n <= CACHE_BYTES_MAX / 2 ** 21; n++) {
    redis.call("function", "libraries", "replace", code(n));
    assertEquals(call(0), 2 ** 21);
  }
  assertThrows(() => call(1), ScriptMissing);
});

Deno.test("lua: a library's top level is bounded too, and cannot run commands", async () => {
  const redis = await keyspace(3000);
  const load = (code: string) => redis.call("function", "libraries", "append", `#!lua name=l\n${code}`);
  assertThrows(() => load("while true do end"), Refusal, "takes too long");
  for (const code of ["redis.call('set', 'k', 1)", "math.random()"]) {
    assertMatch(load(code) as string, /can only be called inside a script invocation/);
  }
  assertThrows(() => load(`--${"x".repeat(1 << 20)}`), Refusal, "bytes in a library");
  redis.budget = 300_000;
  assertThrows(
    () => load("for i = 1, 4097 do redis.register_function('f' .. i, type) end"),
    Refusal,
    "4097 functions",
  );
  assertEquals(redis.keys.size, 0);
});

Deno.test("lua: strings and arrays of any size pass both ways, also while the collector runs", async () => {
  const redis = await keyspace(Infinity);
  // Lua's hash skips some bytes of a long string, so these share places among the recent texts.
  for (const length of [0, 1, 3, 4, 23, 24, 32, 33, 58, 59, 60, 64_512, 64_513]) {
    for (const odd of ["b", "\0", "\xff"]) {
      const texts = Array.from(
        { length: Math.min(length, 60) },
        (_, at) => odd.padEnd(at + 1, "a").padStart(length, "a"),
      );
      const script = "collectgarbage('setpause', 0); collectgarbage(); redis.call('del', 'l'); " +
        "redis.call('rpush', 'l', '', unpack(ARGV)); local all = redis.call('lrange', 'l', 1, -1); " +
        "collectgarbage(); return all";
      assertEquals(redis.call("eval", script, 0, ...texts), texts);
    }
  }
  assertEquals(redis.call("eval", "return {1, ok = 'field'}", 0), "+field");
  assertEquals(redis.call("eval", "local t = {1, ok = 'field'}; t.ok = nil; return t", 0), [1]);
});

Deno.test("lua: a text is not taken for an earlier one with the same hash", async () => {
  const redis = await keyspace();
  const script = "for i, text in ipairs(ARGV) do ARGV[i] = redis.call('echo', text) end return ARGV";
  // The cache has 4,096 places, so many of these texts share one.
  for (let length = 0; length < 64; length++) {
    const plain = "a".repeat(length);
    const texts = [...plain].flatMap((_, at) => [plain, `${plain.slice(0, at)}\xff${plain.slice(at + 1)}`]);
    texts.push(`${plain}\0`, plain);
    assertEquals(redis.call("eval", script, 0, ...texts), texts);
  }
});

Deno.test("lua: a heap can be smaller than the one that the module asks for", async () => {
  const engine = await Engine.load(() => {}, { heapBytesMax: 2 << 20, sliceFuel: Infinity });
  const push = (bytes: number) =>
    engine.run(engine.base, { spend() {} }, (lua) => lua.pushString(new Uint8Array(bytes)));
  push(900 << 10);
  assertThrows(() => push(1100 << 10), LuaLimitError, "2 MiB of memory");
});
