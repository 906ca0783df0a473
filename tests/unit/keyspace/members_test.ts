/** Hashes and sets against models, and what the comparison with Redis cannot show: cursors, draws, costs and limits. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Refusal } from "../../../core/keyspace/context.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryKeyspace, overlongElement } from "./memory.ts";

const names = (count: number, prefix = "m") => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const sortedOf = (reply: unknown) => (reply as string[]).toSorted();

function withSet(members: readonly string[]): MemoryKeyspace {
  const kv = new MemoryKeyspace();
  assertEquals(kv.call("sadd", "s", ...members), members.length);
  return kv;
}

Deno.test("a hash agrees with a Map while it grows and shrinks, and leaks no page", () => {
  for (
    const [seed, fields, valueBytes] of [[1, 100, 64], [2, 140, 20], [3, 20, 3000], [4, 1500, 200]] as const
  ) {
    const kv = new MemoryKeyspace();
    const random = new SeededRandom(seed);
    const model = new Map<string, string>();
    for (let step = 0; step < 3000; step++) {
      const field = `f${random.below(fields)}`;
      assertEquals(kv.call("hget", "h", field), model.get(field) ?? null);
      if (random.chance(step < 2000 ? 0.95 : 0.1)) {
        const value = `${step}`.padEnd(random.below(valueBytes + 1), ".");
        assertEquals(kv.call("hset", "h", field, value), Number(!model.has(field)));
        model.set(field, value);
      } else assertEquals(kv.call("hdel", "h", field), Number(model.delete(field)));
      if (step % 500 !== 499) continue;
      const all = kv.call("hgetall h") as string[];
      assertEquals(new Map(all.flatMap((name, i) => i % 2 === 0 ? [[name, all[i + 1]]] : [])), model);
      // The first hash is as small as a listpack of Redis, so it keeps the order of insertion.
      if (seed === 1) assertEquals(all, [...model].flat());
      assertEquals(kv.audit(), []);
    }
    kv.call("hdel", "h", "absent", ...model.keys());
    kv.collect();
    assertEquals([kv.keys.size, kv.pages.size], [0, 0]);
  }
});

Deno.test("a scan returns each member that stays exactly once, while others come and go", () => {
  const stable = names(1500);
  const kv = withSet([...stable, ...names(3000, "old")]);
  const seen: string[] = [];
  let cursor = "0";
  let calls = 0;
  do {
    const [next, page] = kv.call("sscan", "s", cursor, "count", 25) as [string, string[]];
    assert(page.length <= 26, "COUNT bounds a page");
    assert(Number(next) < 2 ** 31, `the cursor ${next}`);
    seen.push(...page);
    kv.call("srem", "s", ...names(3000, "old").slice(calls * 30, ++calls * 30), "absent");
    kv.call("sadd", "s", ...names(5, `new${calls}-`));
    cursor = next;
  } while (cursor !== "0");
  assertEquals(seen.filter((name) => name[0] === "m").sort(), stable.toSorted());
  assertEquals(kv.call("sscan s 4294967296"), ["0", []]);
});

Deno.test("a scan is one page if Redis would pack the collection, and otherwise follows COUNT", () => {
  const integers = (count: number) => names(count, "");
  const long = "x".repeat(65);
  const cases = [
    ["sscan", names(128), "", "whole"],
    ["sscan", names(129), "", "split"],
    ["sscan", names(20, long), "", "split"],
    ["sscan", integers(512), "", "whole"],
    ["sscan", integers(513), "", "split"],
    ["zscan", names(128), "", "whole"],
    ["zscan", names(129), "", "split"],
    ["zscan", names(20, long), "", "split"],
    ["hscan", names(512), "v".repeat(64), "whole"],
    ["hscan", names(513), "v", "split"],
    ["hscan", names(20), long, "split"],
  ] as const;
  for (const [command, members, value, expected] of cases) {
    const kv = new MemoryKeyspace();
    if (command === "sscan") kv.call("sadd", "k", ...members);
    else if (command === "zscan") kv.call("zadd", "k", ...members.flatMap((name) => [1, name]));
    else kv.call("hset", "k", ...members.flatMap((name) => [name, value]));
    const pages: string[][] = [];
    let cursor = "0";
    do {
      const [next, items] = kv.call(command, "k", cursor, "count", 5) as [string, string[]];
      pages.push(command === "sscan" ? items : items.filter((_, i) => i % 2 === 0));
      cursor = next;
    } while (cursor !== "0");
    const what = `${command} of ${members.length} members such as ${members[0]}`;
    assertEquals(pages.length === 1 ? "whole" : "split", expected, what);
    assertEquals(sortedOf(pages.flat()), sortedOf(members), what);
  }
});

Deno.test("members with the same hash come in one page of a scan", () => {
  // The hash is stored. If these two stop colliding, it has changed, and stored sets have become unreadable.
  const twins = ["t33020", "t37544"];
  const kv = withSet([...twins, ...names(600)]);
  const pages: string[][] = [];
  for (let cursor = "0"; pages.length === 0 || cursor !== "0";) {
    const [next, page] = kv.call("sscan", "s", cursor, "count", 1) as [string, string[]];
    pages.push(page);
    cursor = next;
  }
  assertEquals(pages.filter((page) => page.some((name) => twins.includes(name))), [twins]);
});

Deno.test("random members are uniform, and distinct for a positive count", () => {
  const members = names(200);
  const kv = withSet(members);
  const counts = Map.groupBy(kv.call("srandmember s -40000") as string[], (name) => name);
  assertEquals([...counts.keys()].sort(), members.toSorted());
  assert(counts.values().every(({ length }) => length > 130 && length < 270));
  assertEquals(new Set(kv.call("srandmember s 199") as string[]).size, 199);
  const popped = [kv.call("spop s"), kv.call("spop s 120"), kv.call("spop s 100")].flat();
  assertEquals(sortedOf(popped), members.toSorted());
  assertEquals(kv.notifications.slice(-2), ["s spop 0 s", "g del 0 s"]);
  assertEquals(kv.audit(), []);
});

Deno.test("a command on a large set costs little more than on a small one", () => {
  const kv = withSet(names(50_000));
  kv.call("sadd few m1 m2 x");
  const commands = ["sadd s x", "srem s m7", "sismember s m9", "spop s", "srandmember s", "sscan s 77777777"];
  for (
    const command of [...commands, "sinter s few", "sdiff few s", "smove s few m8", "memory usage s", "del s"]
  ) {
    kv.call(command);
    assert(kv.spent < 200, `${command} has spent ${kv.spent}`);
  }
});

Deno.test("a reply that would fill the memory is refused, and so is a long member", () => {
  const long = "x".repeat(500_000);
  const kv = withSet([long]);
  kv.call("hset", "h", "f", long);
  kv.call("rpush", "l", ...Array(5000).fill("h"));
  const refused = [
    ["srandmember", "s", "-9223372036854775807"],
    ["srandmember", "s", -5000],
    ["hrandfield", "h", -5000, "withvalues"],
    ["hmget", "h", ...Array(5000).fill("f")],
    ["sort", "l", "by", "nothing", "get", "*->f"],
  ];
  for (const words of refused) assertThrows(() => kv.call(...words), Refusal);
  kv.budget = Infinity;
  assertThrows(() => kv.call("hset", "h", "short", "1", "f", overlongElement()), Refusal, "over the limit");
  assertThrows(() => kv.call("sadd", "s", "short", overlongElement()), Refusal, "over the limit");
  assertEquals([kv.call("hlen h"), kv.call("scard s")], [1, 1]);
});

Deno.test("a stored result replaces its source, and drops the TTL", () => {
  const kv = withSet(names(1000));
  kv.call("sadd", "other", ...names(600));
  kv.call("expire s 100");
  assertEquals(kv.call("sdiffstore s s other"), 400);
  assertEquals(sortedOf(kv.call("smembers s")), names(1000).slice(600).sort());
  assertEquals([kv.call("ttl s"), kv.call("sinterstore s s other"), kv.call("exists s")], [-1, 0, 0]);
  assertEquals(kv.audit(), []);
});

Deno.test("SORT by texts puts missing weights first, and gives a script a set in order", () => {
  const kv = new MemoryKeyspace();
  kv.call("sadd s 10 9 2");
  kv.call("mset w10 b w2 a");
  assertEquals(kv.call("sort s by w* alpha get # get w*"), ["9", null, "2", "a", "10", "b"]);
  assertEquals(kv.call("sort s by nosort"), ["2", "9", "10"]);
  kv.session.isInScript = true;
  assertEquals(kv.call("sort s by nosort"), ["10", "2", "9"]);
});

Deno.test("SORT orders more elements than it sorts in one step", () => {
  const numbers = names(9000, "");
  assertEquals(withSet(numbers).call("sort s desc"), numbers.reverse());
});

Deno.test("OBJECT ENCODING and MEMORY USAGE follow the size of a collection", () => {
  const kv = withSet(names(5000).map((name) => name.padEnd(100, ".")));
  kv.call("sadd integers 1 2");
  kv.call("hset small f v");
  kv.call("hset", "long", "f", "v".repeat(65));
  kv.call("zadd ranked 1 a");
  kv.call("zadd", "wide", ...names(129).flatMap((name) => [1, name]));
  assertEquals(
    ["s", "integers", "small", "long", "ranked", "wide"].map((key) => kv.call("object", "encoding", key)),
    ["hashtable", "intset", "listpack", "hashtable", "listpack", "skiplist"],
  );
  const bytes = kv.call("memory usage s") as number;
  assert(bytes > 500_000 && bytes < 600_000, `${bytes} bytes`);
});
