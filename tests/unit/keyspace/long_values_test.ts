/** Paged strings and long elements: what they cost, and that no piece leaks. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { checkElementBytes } from "../../../core/keyspace/redis/collection.ts";
import { Refusal } from "../../../core/keyspace/context.ts";
import { rowName } from "../../../core/keyspace/rows.ts";
import { seeded } from "../fixtures/random.ts";
import { MemoryKeyspace } from "./memory.ts";

const LONG = "0123456789\xff".repeat(200_000);

/** The reply, and the bytes of the pages that the command has read and written. */
function measured(keyspace: MemoryKeyspace, ...words: (string | number)[]) {
  const { rows } = keyspace.context;
  const { readPage, writePage } = rows;
  const bytes = { read: 0, written: 0 };
  rows.readPage = (...args) => {
    bytes.read += readPage(...args)?.byteLength ?? 0;
    return readPage(...args);
  };
  rows.writePage = (...args) => {
    bytes.written += args[3]?.byteLength ?? 0;
    return writePage(...args);
  };
  const reply = keyspace.call(...words);
  Object.assign(rows, { readPage, writePage });
  return { reply, ...bytes };
}

function assertNoLeak(keyspace: MemoryKeyspace): void {
  assertEquals(keyspace.audit(), []);
  for (const name of [...keyspace.keys.keys()]) keyspace.call("SET", name.slice(1), "x");
  keyspace.collect();
  assertEquals(keyspace.pages.size, 0);
}

Deno.test("commands on ranges cost what they touch, up to the last bit of 512 MiB", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.call("SET", "s", LONG);
  const replies = {
    "APPEND s abc": LONG.length + 3,
    "SETRANGE s 1000000 hello": LONG.length + 3,
    "GETRANGE s 1000001 1000003": "ell",
    "SETBIT s 4294967295 1": 0,
    "GETBIT s 4294967295": 1,
    "BITFIELD s INCRBY u8 #300000000 7": [7],
    "BITCOUNT s -10 -1": 1,
    "BITPOS s 1 400000000": 4294967295,
    "BITPOS s 0 400000000": 3200000000,
    "STRLEN s": 2 ** 29,
    "TYPE s": "+string",
    "APPEND s x": "-ERR string exceeds maximum allowed size (proto-max-bulk-len)",
  };
  for (const [command, expected] of Object.entries(replies)) {
    const { reply, read, written } = measured(keyspace, command);
    assertEquals(reply, expected, command);
    assert(read < 24 << 10 && written < 12 << 10, `${command} read ${read} bytes, and wrote ${written}`);
  }
  assertNoLeak(keyspace);
});

Deno.test("a long string is not written again for its TTL, and a bit of it costs one small chunk", () => {
  for (const length of [17_000, 50_000, 1_000_000, 1_200_000]) {
    const keyspace = new MemoryKeyspace();
    const value = LONG.slice(0, length);
    const cost = (command: string) =>
      measured(keyspace, command).written + keyspace.keys.get(rowName(0, "s"))!.value.length;
    keyspace.call("SET", "s", value, "EX", 100);
    keyspace.call("EXPIRE s 200");
    for (const command of ["EXPIRE s 300", "PERSIST s", "PEXPIRE s 9000", "GETEX s EX 400"]) {
      assert(cost(command) < 400, command);
    }
    assert(keyspace.call("GET s") === value);
    keyspace.call("SETBIT s 0 1");
    assert(cost("SETBIT s 0 0") < 3200);
    assertEquals([keyspace.call("GET s") === value, keyspace.call("TTL s")], [true, 400]);
    assertNoLeak(keyspace);
  }
});

Deno.test("paged strings with holes reply as flat ones do, and keep their TTLs", () => {
  const flat = new MemoryKeyspace();
  const paged = new MemoryKeyspace();
  const random = seeded(1);
  const below = (bound: number) => Math.floor(random.number() * bound);
  const pick = <T>(...items: T[]) => items[below(items.length)]!;
  for (let i = 0; i < 5000; i++) {
    paged.limits.pieceBytes = pick(1, 200, 700);
    const key = () => pick("a", "b", "c");
    const text = pick("\xff", "xyz", "\0").repeat(below(20));
    const at = () => below(400) - 100;
    const words = pick<(string | number)[]>(
      ["SET", key(), text, "EX", 100],
      ["APPEND", key(), text],
      ["EXPIRE", key(), 1 + below(100)],
      ["GETEX", key(), "PERSIST"],
      ["SETRANGE", key(), below(300), text],
      ["SETBIT", key(), below(2400), below(2)],
      ["BITFIELD", key(), "INCRBY", "i37", below(2400), -at()],
      ["BITOP", pick("AND", "OR", "XOR"), key(), key(), key()],
      ["BITOP", "NOT", key(), key()],
      ["BITCOUNT", key(), at(), at(), pick("BIT", "BYTE")],
      ["BITPOS", key(), below(2), ...[at(), at(), "BIT"].slice(0, below(4))],
      ["GETRANGE", key(), at(), at()],
      ["COPY", key(), key(), "REPLACE"],
      [pick("GET", "GETDEL", "TTL", "INCR"), key()],
    );
    assertEquals(paged.call(...words), flat.call(...words), words.join(" "));
  }
  assertNoLeak(paged);
});

Deno.test("paged strings with holes: a short chunk grows by any text, with or without a gap", () => {
  for (let at = 0; at < 12; at++) {
    for (let length = 1; length < 12; length++) {
      const flat = new MemoryKeyspace();
      const paged = new MemoryKeyspace();
      paged.limits.pieceBytes = 1280;
      for (const [offset, text] of [[300, "z"], [100, "ab"], [100 + at, "\xee".repeat(length)]] as const) {
        for (const redis of [flat, paged]) redis.call("SETRANGE", "k", offset, text);
      }
      assertEquals(paged.call("get k"), flat.call("get k"), `${length} bytes at ${at}`);
    }
  }
});

Deno.test("a short element beside a long one reads and writes none of its pieces", () => {
  const keyspace = new MemoryKeyspace();
  for (const words of ["RPUSH l", "HSET h f", "XADD x 1 f", "SADD s", "ZADD z 2"]) {
    keyspace.call(...words.split(" "), LONG);
  }
  for (
    const command of [
      "LPUSH l a",
      "RPUSH l z",
      "LPOP l",
      "RPOP l",
      "HSET h g 1",
      "HGET h i",
      "XADD x 2 f v",
      "SADD s a",
      "ZADD z 1 a 3 b",
    ]
  ) {
    const { read, written } = measured(keyspace, command);
    assert(read + written < 4096, `${command} read ${read} bytes, and wrote ${written}`);
  }
  assert(keyspace.call("RPOP l") === LONG && keyspace.call("HGET h f") === LONG);
  assertNoLeak(keyspace);
});

Deno.test("trimming, replacing and copying long elements leaks no piece", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.limits.pieceBytes = 8;
  const elements = Array.from({ length: 300 }, (_, i) => `${i}`.padEnd(1100, "."));
  keyspace.call("RPUSH", "l", ...elements);
  for (const command of ["LTRIM l 1 -1", "LTRIM l 9 100", "LSET l 0 short", "COPY l copy", "DEL l"]) {
    keyspace.call(command);
    assertEquals(keyspace.audit(), [], command);
  }
  keyspace.collect();
  assertEquals(keyspace.call("LRANGE copy 0 -1"), ["short", ...elements.slice(11, 102)]);
  assertNoLeak(keyspace);
});

Deno.test("long members with a common prefix leave all rows short", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.budget = Infinity;
  for (const end of "cadbe") keyspace.call("ZADD", "z", 1, LONG + end);
  assertEquals([keyspace.call("ZREM", "z", LONG + "b"), keyspace.call("ZRANK", "z", LONG + "d")], [1, 2]);
  assert(keyspace.keys.get(rowName(0, "z"))!.value.length < 1024);
  assert(keyspace.pages.values().every(({ length }) => length <= 256 << 10));
  assertNoLeak(keyspace);
});

Deno.test("members that differ near the end of what a stub has of them keep their order", () => {
  const whole = new MemoryKeyspace();
  const inPieces = new MemoryKeyspace();
  const random = seeded(2);
  const below = (bound: number) => Math.floor(random.number() * bound);
  inPieces.limits.pieceBytes = 32;
  for (let i = 0; i < 2000; i++) {
    const member = "m".repeat(240 + below(20)) + ["", "a", "z"][below(3)];
    const command = `${["ZADD z 0", "ZREM z", "ZRANK z", "SADD s", "SREM s"][below(5)]} ${member}`;
    assertEquals(inPieces.call(command), whole.call(command));
  }
  assertNoLeak(inPieces);
});

Deno.test("an element over the limit is refused, and a missing piece is an error", () => {
  const keyspace = new MemoryKeyspace();
  assertThrows(() => checkElementBytes(keyspace.session, (511 << 20) + 4097), Refusal, "limit of 535822336");
  keyspace.call("RPUSH", "l", LONG);
  keyspace.pages.delete(keyspace.pages.keys().next().value!);
  assertThrows(() => keyspace.call("LPOP l"), Refusal, "piece 0 of a long element is missing");
});
