/** Sorted sets against a sorted array, and what they cost. Their replies are compared with Redis in differential_test.ts. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Refusal } from "../../../core/keyspace/context.ts";
import { Blocked, keysOf } from "../../../core/keyspace/redis/command.ts";
import { formatDouble } from "../../../core/keyspace/protocol/numbers.ts";
import { REDIS_COMMANDS } from "../../../core/keyspace/redis/table.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryKeyspace, overlongElement } from "./memory.ts";

type Pair = [name: string, score: number];

const flat = (pairs: readonly Pair[]) => pairs.flatMap(([name, score]) => [name, formatDouble(score)]);

/** All pairs that a scan returns. It reads the second tree. */
function scanned(keyspace: MemoryKeyspace, key: string): Map<string, number> {
  const found = new Map<string, number>();
  let cursor = "0";
  do {
    const [next, items] = keyspace.call("zscan", key, cursor, "count", 50) as [string, string[]];
    for (let i = 0; i < items.length; i += 2) found.set(items[i]!, Number(items[i + 1]));
    cursor = next;
  } while (cursor !== "0");
  return found;
}

function fill(keyspace: MemoryKeyspace, key: string, size: number): void {
  for (let from = 0; from < size; from += 10_000) {
    const numbers = Array.from({ length: Math.min(10_000, size - from) }, (_, i) => from + i);
    keyspace.dispatch(["zadd", key, ...numbers.flatMap((n) => [`${n}`, `member:${n}`])]);
  }
}

Deno.test("a sorted set that grows and shrinks equals a sorted array, in both trees, and leaks no page", () => {
  for (const seed of [1, 2, 3]) {
    const random = new SeededRandom(seed);
    const keyspace = new MemoryKeyspace();
    const model = new Map<string, number>();
    const inOrder = () => [...model].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1));
    const name = (n = random.below(1500)) => `m${n}`.padEnd(n % 40 === 0 ? 1200 : n % 7 * 10, "\xff");
    for (let step = 0; step < 250; step++) {
      const names = Array.from({ length: random.pick([1, 1, 5, 40, 400]) }, () => name());
      const kind = random.below(6);
      const from = random.below(model.size + 1);
      if (kind < 3) {
        const pairs = names.map((each): Pair => [each, (random.below(200) - 100) / 4]);
        keyspace.call("zadd", "z", ...pairs.flatMap(([each, score]) => [score, each]));
        for (const pair of pairs) model.set(...pair);
      } else if (kind === 3) {
        assertEquals(keyspace.call("zrem", "z", ...names), names.filter((each) => model.delete(each)).length);
      } else if (kind === 4) {
        const gone = inOrder().slice(from, from + 2 * names.length);
        assertEquals(keyspace.call("zremrangebyrank", "z", from, from + 2 * names.length - 1), gone.length);
        for (const [each] of gone) model.delete(each);
      } else {
        const gone = inOrder().reverse().slice(0, 3 * names.length);
        assertEquals(keyspace.call("zpopmax", "z", 3 * names.length), flat(gone));
        for (const [each] of gone) model.delete(each);
      }
      const pairs = inOrder();
      const probe = name();
      const bound = random.below(50) - 25;
      const rank = pairs.findIndex(([each]) => each === probe);
      assertEquals(keyspace.call("zrank", "z", probe), rank < 0 ? null : rank);
      assertEquals(
        keyspace.call("zcount", "z", `(${bound}`, "inf"),
        pairs.filter(([, at]) => at > bound).length,
      );
      if (step % 10 !== 0) continue;
      assertEquals(keyspace.call("zrange z 0 -1 withscores"), flat(pairs));
      assertEquals([...scanned(keyspace, "z")].sort().join(), [...model].sort().join());
      assertEquals(keyspace.audit(), []);
    }
    keyspace.call("zremrangebyscore z -inf inf");
    keyspace.collect();
    assertEquals([keyspace.keys.size, keyspace.pages.size], [0, 0]);
  }
});

Deno.test("scores sort as numbers, and -0 sorts as 0, and keeps its sign where Redis has no listpack", () => {
  const scores = [-Infinity, -1e308, -1, -5e-324, 0, -0, 0, 5e-324, 1 - 2 ** -53, 1, 2 ** 53, Infinity];
  for (const padding of [0, 300]) {
    const keyspace = new MemoryKeyspace();
    const pairs = scores.map((score, i): Pair => [String.fromCharCode(97 + i).padEnd(padding), score]);
    for (const [name, score] of pairs.toReversed()) keyspace.call("zadd", "z", formatDouble(score), name);
    if (padding === 0) pairs[5] = ["f", 0];
    assertEquals(keyspace.call("zrange z 0 -1 withscores"), flat(pairs));
    for (const [name, score] of pairs) {
      const text = formatDouble(score);
      assertEquals(keyspace.call("zscore", "z", name), text);
      assertEquals(keyspace.call("zcount", "z", text, text), score === 0 ? 3 : 1);
    }
  }
});

Deno.test("a command on 30,000 members costs a few dozen units of work", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.budget = Infinity;
  fill(keyspace, "z", 30_000);
  keyspace.call("zadd small 1 member:7");
  keyspace.budget = 300;
  const replies = {
    "zadd z 777.5 new": 1,
    "zincrby z 20000 member:1": "20001",
    "zrank z member:15000": 15_000,
    "zcount z 1000 (20000": 19_000,
    "zrangebyscore z 1000 inf limit 9000 1": ["member:10000"],
    "zrem z new": 1,
    "zpopmin z": ["member:0", "0"],
    "zinter 2 z small withscores": ["member:7", "8"],
    "zdiff 2 small z": [],
    "zintercard 2 z z limit 2": 2,
  };
  for (const [command, reply] of Object.entries(replies)) {
    assertEquals(keyspace.call(command), reply, command);
  }
  keyspace.budget = 1000;
  assertEquals(keyspace.call("zremrangebyrank z 0 -3"), 29_997);
  assertEquals(keyspace.call("zrange z 0 -1"), ["member:29998", "member:29999"]);
  assertEquals(keyspace.audit(), []);
});

Deno.test("a blocking pop names its keys and its timeout, and commands declare all their keys", () => {
  const keyspace = new MemoryKeyspace();
  for (const command of ["bzpopmin a b 1.5", "bzmpop 1.5 2 a b max count 3"]) {
    const blocked = keyspace.dispatch(command.split(" "));
    assert(blocked instanceof Blocked);
    assertEquals([blocked.keys, blocked.timeoutMs], [["a", "b"], 1500]);
  }
  const commands = ["bzpopmax a b 0", "zmpop 2 a b min", "bzmpop 0 2 a b min", "zunionstore a 1 b weights 2"];
  for (const command of [...commands, "zrangestore a b 0 1", "georadius a 0 0 1 m storedist x store b"]) {
    const args = command.split(" ");
    assertEquals(keysOf(REDIS_COMMANDS.get(args[0]!)!, args), ["a", "b"], command);
  }
});

Deno.test("a write keeps the TTL, a store drops it, and a member over the limit changes nothing", () => {
  const keyspace = new MemoryKeyspace();
  for (const command of ["zadd z 1 a 2 b", "expire z 100", "zadd z 3 c", "zpopmin z"]) keyspace.call(command);
  assertEquals(keyspace.call("ttl z"), 100);
  keyspace.budget = Infinity;
  assertThrows(() => keyspace.call("zadd", "z", 1, "d", 2, overlongElement()), Refusal, "limit");
  assertEquals(keyspace.call("zunionstore z 1 z"), 2);
  assertEquals(keyspace.call("ttl z"), -1);
});

Deno.test("a member that stays in its leaf rewrites no inner page", () => {
  const keyspace = new MemoryKeyspace();
  fill(keyspace, "z", 20_000);
  const pagesWrittenBy = (increment: number) => {
    const before = new Map(keyspace.pages);
    keyspace.call("zincrby", "z", increment, "member:10010");
    return [...keyspace.pages].filter(([name, bytes]) => before.get(name) !== bytes).length;
  };
  // One leaf of the order, and one of the index.
  assertEquals([pagesWrittenBy(0.25), pagesWrittenBy(0.25)], [2, 2]);
  assert(pagesWrittenBy(100) > 3);
  assertEquals(keyspace.call("zrank", "z", "member:10010"), 10_110);
  assertEquals(keyspace.audit(), []);
});
