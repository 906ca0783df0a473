/** A large range leaves a sorted set by one pass over its index. */

import { Buffer } from "node:buffer";
import { assert, assertEquals, assertThrows } from "@std/assert";
import { openCollection } from "../../../core/keyspace/redis/collection.ts";
import { RowType } from "../../../core/keyspace/rows.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { keyOf } from "../../../core/keyspace/tree/member_map.ts";
import { DamagedCollection } from "../../../core/keyspace/tree/page.ts";
import { indexValueOf } from "../../../core/keyspace/tree/scores.ts";
import { MemoryKeyspace } from "./memory.ts";

type Member = readonly [score: number | string, name: string];

function membersOf(count: number, scoreOf: (n: number) => number | string = (n) => n): Member[] {
  return Array.from({ length: count }, (_, n) => [scoreOf(n), `${n}`.padStart(60, "\xf0")]);
}

function setOf(members: readonly Member[]): MemoryKeyspace {
  const keyspace = Object.assign(new MemoryKeyspace(), { budget: Infinity });
  keyspace.call("ZADD", "z", ...members.flat());
  return keyspace;
}

/** Removes the ranks from `from` to before `to`, checks both trees, and returns the fuel that the removal has spent. */
function remove(keyspace: MemoryKeyspace, from: number, to: number): number {
  const names = keyspace.call("ZRANGE z 0 -1") as string[];
  assertEquals(keyspace.call("ZREMRANGEBYRANK", "z", from, to - 1), to - from);
  const { spent } = keyspace;
  const scores = keyspace.call("ZMSCORE", "z", ...names) as (string | null)[];
  const staying = names.toSpliced(from, to - from);
  assertEquals(names.filter((_, rank) => scores[rank] !== null), staying);
  assertEquals(keyspace.call("ZRANGE z 0 -1"), staying);
  assertEquals(keyspace.audit(), []);
  return spent;
}

Deno.test("range removal: members with the score of a bound go or stay by their names", () => {
  const scorers = [() => 7, (n: number) => n % 3 - 1, (n: number) => ["-inf", "-0", "0", "inf"][n % 4]!];
  for (const scoreOf of scorers) {
    // Each of these names begins with the one before it.
    const nested = Array.from({ length: 400 }, (_, n): Member => [scoreOf(n), "a".repeat(n)]);
    const keyspace = setOf([...nested, ...membersOf(2500, scoreOf)]);
    for (const [from, to] of [[50, 350], [900, 1300], [0, 200], [1700, 2000]] as const) {
      const spent = remove(keyspace, from, to);
      assert(spent < 1500, `the removal has spent ${spent}`);
    }
  }
});

Deno.test("range removal: the pass misses no member, while leaves merge behind it", () => {
  const spent = remove(setOf(membersOf(36_000)), 1000, 28_000);
  assert(spent < 27_000, `the removal has spent ${spent}`);
});

Deno.test("range removal: it reads only the ends of the range", () => {
  const members = membersOf(3000);
  const keyspace = setOf(members);
  const inner = members[300]![1];
  // In the main tree, a name follows its score, whose last byte is 0.
  const [key] = [...keyspace.pages].find(([, page]) =>
    Buffer.from(page).includes(`\0${inner}`, 0, "latin1")
  )!;
  keyspace.pages.delete(key);
  assertEquals(keyspace.call("ZREMRANGEBYSCORE z 0 549"), 550);
  assertEquals(keyspace.call("ZSCORE", "z", inner), null);
});

Deno.test("range removal: a few members of a large set leave without a pass", () => {
  const spent = remove(setOf(membersOf(20_000)), 100, 120);
  assert(spent < 500, `the removal has spent ${spent}`);
});

Deno.test("range removal: a long member is loaded only if it goes", () => {
  const long = (score: number): Member => [score, `${score}`.padEnd(2 << 20, "x")];
  // The first of these sets would be rebuilt, if that member were short.
  for (const to of [800, 150]) {
    const spent = remove(setOf([...membersOf(1000), long(900.5)]), 0, to);
    assert(spent < 2000, `the removal has spent ${spent}`);
  }
  remove(setOf([...membersOf(1000), long(20.5), long(900.5)]), 0, 150);
});

Deno.test("range removal: a pass stops once it has read its bytes", () => {
  setOf(membersOf(20_000)).atomically((session) => {
    const { index } = openCollection(session, "z", RowType.SortedSet);
    finished(index.sieve(() => true, 100_000));
    assert(index.count > 10_000 && index.count < 19_000, `${index.count} entries are left`);
  });
});

Deno.test("range removal: an index that disagrees with the order is reported", () => {
  const members = membersOf(2000);
  const keyspace = setOf(members);
  keyspace.atomically((session) => {
    const set = openCollection(session, "z", RowType.SortedSet);
    set.index.set(keyOf(members[1500]![1]), indexValueOf(5));
    set.save();
  });
  assertThrows(() => keyspace.call("ZREMRANGEBYRANK z 0 299"), DamagedCollection);
  assertEquals(keyspace.call("ZCARD z"), 2000);
});
