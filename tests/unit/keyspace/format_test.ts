/** The stored bytes of collections. Data on disks depends on them. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { rowName } from "../../../core/keyspace/rows.ts";
import { DamagedCollection } from "../../../core/keyspace/tree/page.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { MemoryKeyspace } from "./memory.ts";

const rowOf = ({ keys }: MemoryKeyspace, key: string) => readBinary(keys.get(rowName(0, key))!.value);

Deno.test("format: a small hash and a small sorted set lie in their keys' rows", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.call("HSET hash b 1 a 22");
  assertEquals(rowOf(keyspace, "hash"), "\0\0" + "\x01\x09\0" + "\x01\x01b1" + "\x01\x02a22");
  keyspace.call("ZADD zset 1.1 a -2.1 b");
  const low = "\x3f\xff\x33\x33\x33\x33\x33\x32";
  const high = "\xbf\xf1\x99\x99\x99\x99\x99\x9a";
  assertEquals(rowOf(keyspace, "zset"), "\0\0" + "\x01\x16\0" + `\x09\0${low}b` + `\x09\0${high}a`);
});

Deno.test("format: a longer list has an ID, a root with counts, and numbered pages", () => {
  const keyspace = new MemoryKeyspace();
  const a = "a".repeat(5000);
  const b = "b".repeat(5000);
  keyspace.call("RPUSH", "list", a, b);
  keyspace.call("RPUSH list c");
  const id = rowOf(keyspace, "list").slice(2, 14);
  const name = (number: string) => `${id}\0\0\0\0\0${number}`;
  const children = "\0\x0a\0\0\0\x01\0\0\0\0\0\x01" + "\0\x0a\0\0\0\x02\0\0\0\0\0\x02";
  assertEquals(rowOf(keyspace, "list"), `\x12\0${name("\x03")}` + `\x01\x18\x01${children}`);
  assertEquals([...keyspace.pages].map(([key, value]) => [key.slice(1), readBinary(value)]), [
    [name("\x01"), `\0\x88\x27${a}`],
    [name("\x02"), `\0\x88\x27${b}\0\x01c`],
  ]);
});

Deno.test("format: a row that is cut short anywhere is damaged, though the bytes behind it would fit", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.call("RPUSH", "list", "a".repeat(200), "b");
  const row = keyspace.keys.get(rowName(0, "list"))!;
  const whole = bytesFromBinary(readBinary(row.value));
  for (let length = 0; length < whole.length; length++) {
    keyspace.keys.set(rowName(0, "list"), { ...row, value: whole.subarray(0, length) });
    assertMatch(assertThrows(() => keyspace.call("LLEN list"), DamagedCollection).message, /malformed/);
  }
});

Deno.test("format: a command that is rolled back leaves no trace in what later ones decode", () => {
  const keyspace = new MemoryKeyspace();
  for (const size of [2, 2000]) {
    const members = Array.from({ length: size }, (_, i) => `${i}`);
    keyspace.call("DEL list");
    keyspace.call("RPUSH", "list", ...members);
    assertThrows(
      () =>
        keyspace.atomically((session) => {
          for (const args of [["lpop", "list"], ["lset", "list", "0", "x"], ["rpush", "list", "y"]]) {
            session.call(args);
          }
          throw new Error("rolled back");
        }),
      Error,
      "rolled back",
    );
    assertEquals(keyspace.call("LRANGE list 0 -1"), members);
  }
});
