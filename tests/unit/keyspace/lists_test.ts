/** Lists against arrays, and what large collections cost: pages read and written, garbage, copies, damage. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Refusal } from "../../../core/keyspace/context.ts";
import { Blocked } from "../../../core/keyspace/redis/command.ts";
import { rowName } from "../../../core/keyspace/rows.ts";
import { DamagedCollection, Page } from "../../../core/keyspace/tree/page.ts";
import { observe } from "../txn/spies.ts";
import { MemoryKeyspace, overlongElement } from "./memory.ts";

function elements(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, i) => String(from + i).padStart(16, "e"));
}

function withList(count: number): MemoryKeyspace {
  const keyspace = new MemoryKeyspace();
  for (let from = 0; from < count; from += 5000) {
    keyspace.call("RPUSH", "list", ...elements(Math.min(5000, count - from), from));
  }
  return keyspace;
}

function assertNoLeak(keyspace: MemoryKeyspace, ...keys: string[]): void {
  assertEquals(keyspace.audit(), []);
  keyspace.call("DEL", "list", ...keys);
  keyspace.collect();
  assertEquals([keyspace.pages.size, keyspace.garbage.size], [0, 0]);
}

/** Sends one random command, and does the same to the array. */
function step(keyspace: MemoryKeyspace, model: string[], grows: boolean): void {
  const below = (n: number) => Math.floor(keyspace.context.random() * n);
  const word = () => String(below(40)).padEnd([0, 0, 60, 60, 300, 2000][below(6)]!, "x");
  const check = (expected: unknown, name: string, ...args: (string | number)[]) =>
    assertEquals(keyspace.call(name, "list", ...args), expected, name);
  const index = below(model.length);
  const element = word();
  const count = below(grows ? 5 : 60);
  const words = Array.from({ length: 1 + below(grows ? 40 : 3) }, word);
  const pivot = model[index];
  const commands = [
    () => check(model.push(...words), "RPUSH", ...words),
    () => check(model.unshift(...words.toReversed()), "LPUSH", ...words),
    () => check(model.shift() ?? null, "LPOP"),
    () => check(model.splice(Math.max(0, model.length - count)).reverse(), "RPOP", count),
    () => check(model.slice(index, index + count + 1), "LRANGE", index, index + count),
    () => check(pivot, "LINDEX", index - model.length),
    () => check(model.lastIndexOf(pivot!), "LPOS", pivot!, "RANK", -1),
    () => {
      model[index] = element;
      return check("+OK", "LSET", index, element);
    },
    () => {
      model.push(model.shift()!);
      return check(model.at(-1), "LMOVE", "list", "LEFT", "RIGHT");
    },
    () => {
      model.splice(model.indexOf(pivot!) + 1, 0, element);
      check(model.length, "LINSERT", "AFTER", pivot!, element);
    },
    () => {
      const found = model.flatMap((each, i) => each === pivot ? [i] : []).slice(-count);
      for (const i of found.reverse()) model.splice(i, 1);
      check(found.length, "LREM", -count, pivot!);
    },
    () => {
      model.splice(0, Infinity, ...model.slice(count, Math.max(0, model.length - 2 * count)));
      check("+OK", "LTRIM", count, -1 - 2 * count);
    },
  ];
  commands[below(model.length === 0 ? 3 : commands.length)]!();
}

Deno.test("lists: random commands agree with an array, and leak no page", () => {
  const keyspace = new MemoryKeyspace();
  const model = [] as string[];
  for (const grows of [true, false, true]) {
    for (let round = 0; round < 700; round++) {
      step(keyspace, model, grows);
      if (round % 5 === 0) keyspace.collect(1, 5);
      if (round % 100 === 0) assertEquals(keyspace.audit(), []);
    }
    assertEquals(keyspace.call("LRANGE list 0 -1"), model);
  }
  assertNoLeak(keyspace);
});

Deno.test("lists: a command on 200,000 elements touches a few pages, and DEL, SET and expiry none", () => {
  const keyspace = withList(200_000);
  const { rows } = keyspace.context;
  const { readPage, writePage } = rows;
  let touched = 0;
  rows.readPage = (...args) => {
    touched++;
    return readPage(...args);
  };
  rows.writePage = (...args) => {
    touched++;
    return writePage(...args);
  };
  const cost = (command: string) => {
    touched = 0;
    keyspace.call(command);
    return touched;
  };
  for (const command of ["LPUSH list a", "RPOP list", "LSET list 99999 b", "LRANGE list 70000 70009"]) {
    assert(cost(command) <= 8, `${command} touched ${touched} pages`);
  }
  // It deletes the leaves of two inner pages itself.
  assert(cost("LTRIM list 50000 150000") <= 200, `LTRIM touched ${touched} pages`);
  assertEquals(keyspace.call("LINDEX list 0"), elements(1, 49_999)[0]);
  keyspace.call("COPY list second");
  keyspace.call("COPY list third");
  keyspace.call("PEXPIRE third 1");
  keyspace.nowMs += 1;
  assertEquals(["DEL list", "SET second text", "EXISTS third"].map(cost), [0, 0, 0]);
  assertNoLeak(keyspace);
});

Deno.test("lists: a queue leaves full pages behind, and popping it makes no garbage", () => {
  for (const [push, pop] of [["RPUSH", "LPOP list"], ["LPUSH", "RPOP list"]] as const) {
    const keyspace = new MemoryKeyspace();
    for (const element of elements(6000)) keyspace.call(push, "list", element);
    assert(keyspace.pages.size < 1.1 * 6000 * 18 / 1024, `${keyspace.pages.size} pages`);
    assertEquals(elements(6000).map(() => keyspace.call(pop)), elements(6000));
    assertEquals([keyspace.keys.size, keyspace.pages.size, keyspace.garbage.size], [0, 0, 0]);
  }
});

Deno.test("lists: RENAME, MOVE and COPY take the pages and the TTL along, and a copy shares nothing", () => {
  const keyspace = withList(6000);
  const [near, far] = [true, false].map((shares) =>
    elements(99).find((key) => (keyspace.slotOf(key) === keyspace.slotOf("list")) === shares)!
  ) as [string, string];
  keyspace.call("EXPIRE list 100");
  assertEquals(keyspace.call("COPY", "list", near), 1);
  keyspace.call("LSET", near, 3000, "changed");
  for (const [from, to] of [["list", near], [near, far], [far, "list"]] as const) {
    assertEquals(keyspace.call("RENAME", from, to), "+OK");
    assertEquals(keyspace.audit(), []);
    keyspace.collect();
  }
  assertEquals(keyspace.call("MOVE list 3"), 1);
  keyspace.session.db = 3;
  assertEquals([keyspace.call("LRANGE list 0 -1"), keyspace.call("TTL list")], [elements(6000), 100]);
  assertNoLeak(keyspace);
});

Deno.test("lists: a missing or malformed page or row is an error of its key, which can be deleted", () => {
  const damages = [
    () => undefined,
    () => new Uint8Array(0),
    (bytes: Uint8Array) => bytes.subarray(0, -1),
    (bytes: Uint8Array) => bytes.subarray(18),
    (bytes: Uint8Array) => bytes.map(() => 255),
  ];
  for (const damage of damages) {
    for (const place of [0, -1]) {
      const keyspace = withList(6000);
      const [name, page] = [...keyspace.pages].at(place)!;
      const damaged = damage(page);
      if (damaged === undefined) keyspace.pages.delete(name);
      else keyspace.pages.set(name, damaged);
      assertThrows(() => keyspace.call("LRANGE list 0 -1"), DamagedCollection);
      assert(keyspace.audit().length > 0);
      assertEquals(keyspace.call("DEL list"), 1);
      keyspace.collect();
      assertEquals(keyspace.garbage.size, 0);
    }
    const keyspace = withList(100);
    const row = keyspace.keys.get(rowName(0, "list"))!;
    keyspace.keys.set(rowName(0, "list"), { ...row, value: damage(row.value) ?? new Uint8Array(4) });
    assertThrows(() => keyspace.call("LLEN list"), DamagedCollection);
    assertEquals(keyspace.call("DEL list"), 1);
  }
});

Deno.test("lists: an element over the limit is refused, and nothing is pushed", () => {
  const keyspace = withList(1);
  assertThrows(() => keyspace.call("RPUSH", "list", "a", overlongElement()), Refusal, "limit of 535822336");
  assertThrows(() => keyspace.call("LSET", "list", 0, overlongElement()), Refusal, "limit of 535822336");
  assertEquals(keyspace.call("RPUSH", "list", "a"), 2);
});

Deno.test("lists: notifications come in Redis' order, and a move within a list keeps its TTL", () => {
  const keyspace = withList(1);
  keyspace.call("EXPIRE list 100");
  keyspace.notifications.length = 0;
  keyspace.call("RPOPLPUSH list list");
  assertEquals(keyspace.call("TTL list"), 100);
  keyspace.call("LMOVE list other LEFT RIGHT");
  assertEquals(keyspace.notifications, [
    ...["l lpush 0 list", "l rpop 0 list"],
    ...["n new 0 other", "l rpush 0 other", "l lpop 0 list", "g del 0 list"],
  ]);
});

Deno.test("lists: a blocking command waits only for its sources, and does not block within MULTI", () => {
  const keyspace = new MemoryKeyspace();
  const waits = {
    "BLPOP a b 1.5": ["a", "b"],
    "BLMOVE a b LEFT LEFT 1.5": ["a"],
    "BLMPOP 1.5 1 b LEFT": ["b"],
  };
  for (const [command, keys] of Object.entries(waits)) {
    const blocked = keyspace.dispatch(command.split(" "));
    assert(blocked instanceof Blocked);
    assertEquals([blocked.keys, blocked.timeoutMs], [keys, 1500]);
  }
  assertEquals(keyspace.session.call(["BRPOPLPUSH", "a", "b", "0"]), null);
});

Deno.test("lists: a search in a long list finds elements of any length from both ends, and decodes few pages", () => {
  const keyspace = withList(30_000);
  for (const [i, needle] of ["", "n", "n".repeat(200), "n".repeat(70_000)].entries()) {
    const places = [9000 + i, 21_000 + i];
    for (const place of places) keyspace.call("LSET", "list", place, needle);
    assertEquals(keyspace.call("LPOS", "list", needle, "COUNT", 0), places);
    assertEquals(keyspace.call("LPOS", "list", needle, "RANK", -1, "COUNT", 0), places.toReversed());
    assertEquals(keyspace.call("LPOS", "list", needle, "MAXLEN", places[0]!), null);
  }
  let decoded = 0;
  using _ = observe(Page, "decode", () => decoded++);
  assertEquals(keyspace.call("LREM list 0 n"), 2);
  assert(decoded < keyspace.pages.size / 10, `${decoded} of ${keyspace.pages.size} pages`);
  assertNoLeak(keyspace);
});
