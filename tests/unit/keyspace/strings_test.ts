/** Strings, keys and TTLs, where the comparison with Redis cannot look: kv's limits, its clocks, and trial runs. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  encodeSketch,
  mergeSketch,
  ranksIn,
  REGISTERS,
} from "../../../core/keyspace/redis/strings/sketch.ts";
import { AT_ONCE_BYTES_MAX } from "../../../core/keyspace/redis/strings/value.ts";
import { MemoryKeyspace } from "./memory.ts";

Deno.test("strings: LCS of long values is refused before its table is allocated", () => {
  const redis = new MemoryKeyspace();
  redis.call("setrange a 1000000 x");
  assertMatch(String(redis.call("lcs a a")), /Insufficient memory/);
});

Deno.test("expiry: a key lives until its TTL has elapsed, and writes in place keep the TTL", () => {
  const redis = new MemoryKeyspace();
  redis.call("set k 1 px 1500");
  for (const command of ["incr k", "append k 0", "setbit k 15 1", "incrbyfloat k 1", "set k 5 keepttl"]) {
    redis.call(command);
  }
  assertEquals(
    [redis.call("pttl k"), redis.call("ttl k"), redis.call("pexpiretime k")],
    [1500, 2, redis.nowMs + 1500],
  );
  redis.nowMs += 1499;
  assertEquals([redis.call("get k"), redis.call("ttl k")], ["5", 0]);
  redis.nowMs += 1;
  assertEquals(
    [redis.call("get k"), redis.call("ttl k"), redis.call("incr k"), redis.call("ttl k")],
    [null, -2, 1, -1],
  );
});

Deno.test("expiry: with an uncertain clock no key expires early, and a TTL of 0 still deletes", () => {
  const redis = new MemoryKeyspace();
  redis.clockSpreadMs = 30;
  const expiry = (key: string) => Number(redis.call("pexpiretime", key)) - redis.nowMs;
  redis.call("set a 1 px 100");
  assertEquals([expiry("a"), redis.call("pttl a")], [130, 100]);
  assert(redis.slotOf("a") !== redis.slotOf("b"));
  redis.call("rename a b");
  assertEquals(expiry("b"), 130);
  redis.skewMs.set("a", 5000);
  redis.call("copy b a");
  assertEquals(expiry("a"), 5160);
  redis.call("pexpireat", "b", redis.nowMs + 10);
  assertEquals([redis.call("exists b"), redis.call("pttl b")], [1, 0]);
  assertEquals([redis.call("expire b 0"), redis.call("exists b")], [1, 0]);
});

Deno.test("keys: a command reads all its keys before it gives up, so one trial run finds all misses", () => {
  for (
    const command of [
      "rename a b",
      "renamenx a b",
      "copy a b",
      "msetnx a 1 b 2",
      "bitop or a b",
      "pfmerge a b",
      "lcs a b",
    ]
  ) {
    for (const setup of ["del a", "set a x"]) {
      const redis = new MemoryKeyspace();
      redis.call(setup);
      const { rows } = redis.context;
      const read = rows.read;
      const seen = new Set<string>();
      rows.read = (space, key) => {
        seen.add(key);
        return read(space, key);
      };
      redis.call(command);
      assertEquals([...seen].sort(), ["a", "b"], command);
    }
  }
});

Deno.test("HyperLogLog: a corrupt value is an error, and stays as it is", () => {
  const redis = new MemoryKeyspace();
  redis.call("pfadd h a b c");
  const sketch = redis.call("get h") as string;
  const cases = {
    INVALIDOBJ: [
      `${sketch}\x80`,
      sketch.slice(0, -1),
      sketch.slice(0, 16),
      sketch + "\x7f\xff".repeat(200_000),
    ],
    WRONGTYPE: ["", `h${sketch.slice(1)}`, sketch.replace("\x01", "\x00"), sketch.replace("\x01", "\x02")],
  };
  for (const [code, values] of Object.entries(cases)) {
    for (const value of values) {
      redis.call("set", "h", value);
      for (const command of ["pfcount h", "pfadd h x", "pfmerge other h"]) {
        assertEquals(String(redis.call(command)).split(" ")[0], `-${code}`);
      }
      assertEquals([redis.call("get h") === value, redis.call("exists other")], [true, 0]);
    }
  }
});

Deno.test("HyperLogLog: a merge keeps the higher of any two ranks, in each place of a word", () => {
  const ranks = (rankAt: (index: number) => number) =>
    Uint8Array.from({ length: REGISTERS }, (_, index) => rankAt(index));
  const first = ranks((index) => (index >> 2) + 7 * index & 63);
  const second = ranks((index) => (index >> 8) + 11 * (index & 3) & 63);
  const highest = ranks((index) => Math.max(first[index]!, second[index]!));
  assert(mergeSketch(first, encodeSketch(second, true)));
  assertEquals(first, highest);
  assertEquals(
    [...ranksIn(highest)],
    Array.from({ length: 64 }, (_, rank) => highest.filter((each) => each === rank).length),
  );
});

Deno.test("BITOP gives zeros where a source has holes or has ended, whatever ran before it", () => {
  const redis = new MemoryKeyspace();
  redis.limits.pieceBytes = 700;
  redis.call("SET", "ones", "\xff".repeat(600));
  for (const at of [100, 400]) redis.call("SETRANGE", "holes", at, "\x0f");
  assertEquals([redis.call("bitop and both ones holes"), redis.call("bitcount both")], [600, 8]);
});

Deno.test("BITCOUNT counts every bit of any range, whatever its alignment", () => {
  const redis = new MemoryKeyspace();
  const codes = Array.from({ length: 300 }, (_, i) => i > 100 && i < 200 ? 255 : i * i * 37 % 256);
  const bits = codes.map((code) => code.toString(2).padStart(8, "0")).join("");
  redis.call("set", "k", String.fromCharCode(...codes));
  for (let from = 0; from < bits.length; from += 131) {
    for (let to = from; to < bits.length; to += 97) {
      const ones = bits.slice(from, to + 1).replaceAll("0", "").length;
      assertEquals(redis.call("bitcount", "k", from, to, "bit"), ones, `${from} to ${to}`);
    }
  }
});

Deno.test("strings: a SET that takes steps replies and notifies as a short one does", () => {
  for (const length of [1, 3 * AT_ONCE_BYTES_MAX]) {
    const redis = new MemoryKeyspace();
    redis.call("set k old");
    redis.notifications.length = 0;
    assertEquals(redis.call("set", "k", "x".repeat(length), "get", "px", 1500), "old");
    assertEquals(redis.notifications, ["o overwritten 0 k", "$ set 0 k", "g expire 0 k"]);
    assertEquals([redis.call("strlen k"), redis.call("pttl k")], [length, 1500]);
  }
});
