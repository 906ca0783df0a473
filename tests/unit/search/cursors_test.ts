/** A cursor gives each row once, or an error, and holds a bounded amount of memory for a bounded time. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { CURSORS_MAX, parseCreate } from "../../../core/keyspace/search/engine.ts";
import { KeptCursors } from "../../../core/node/search/cursors.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import { databases } from "../../../core/rpc/messages.ts";
import type { CursorRequest } from "../../../proto/gen/kv/v1/databases.ts";
import { searchable } from "./cluster.ts";
import { type CursorPage, gauge, searchFrontEnd } from "./front_end.ts";

const SORTED = "FT.AGGREGATE idx * SORTBY 1 @n WITHCURSOR COUNT 2";
const NOT_FOUND = /^-Cursor not found/;

/** The numbers on a page, or its error. */
function shown(page: CursorPage | string): string {
  if (typeof page === "string") return page;
  const [[, ...rows]] = page;
  return rows.map(([, n]) => n).join();
}

async function staged(config: Parameters<typeof searchFrontEnd>[0]) {
  const base = await searchFrontEnd(config);
  const { redis, repeat, machines } = base;
  await redis.call("FT.CREATE idx SCHEMA n NUMERIC SORTABLE");
  await repeat(25, (i) => `hset doc:${i} n ${i}`);
  return {
    ...base,
    open: async (more = "") => (await redis.call<CursorPage>(SORTED + more))[1],
    read: async (id: number, more = "") => shown(await redis.call(`FT.CURSOR READ idx ${id}${more}`)),
    keeper: () => machines.find((machine) => gauge(machine, "kv_search_cursor_bytes") !== 0),
  };
}

for (const msn of [1, 13]) {
  Deno.test(`the pages of a cursor are the result at its opening (${msn} slots)`, async () => {
    const { redis, connect, open, read, keeper } = await staged({ msn });
    const sizes = async (options: string) =>
      (await redis.pages(`FT.AGGREGATE idx * ${options}`)).map(({ length }) => length);
    assertEquals(await sizes("WITHCURSOR"), [25]);
    assertEquals(await sizes("WITHCURSOR COUNT 10 SORTBY 0"), [10, 10, 5]);
    assertEquals(await sizes("SORTBY 1 @n MAX 12 WITHCURSOR MAXIDLE 999 COUNT 6"), [6, 6]);
    assertEquals(await sizes("LIMIT 2 7 WITHCURSOR COUNT 6 SORTBY 1 @n"), [6, 1]);
    assertEquals(await sizes("FILTER @n<0 WITHCURSOR"), [0]);

    // These rows span several pieces, and have the byte that ends a line.
    const long = "\n\xff\0text".repeat(25_000);
    for (const i of [1, 2, 3]) await redis.call(`HSET doc:${i} long ?`, long + i);
    const query = "FT.AGGREGATE idx * LOAD * SORTBY 1 @n MAX 7";
    const [, ...whole] = await redis.call<CursorPage[0]>(query);
    assertEquals((await redis.pages(`${query} WITHCURSOR COUNT 2`)).flat(), whole);

    const id = await open();
    await redis.call("DEL doc:3");
    await redis.call("FT.ALTER idx SCHEMA ADD t TAG");
    await redis.call("FT.INFO idx");
    assertMatch(redis.wire, /index_total\r\n:1\r/);
    assertEquals([await read(id, " COUNT 3"), await read(id)], ["2,3,4", "5,6,7"]);
    const other = connect();
    for (const each of [redis, other]) each.begin(`FT.CURSOR READ idx ${id}`);
    assertEquals([shown(await redis.reply()), shown(await other.reply())].sort(), ["11,12,13", "8,9,10"]);
    await other.call("HELLO 3");
    await other.call(`FT.CURSOR READ idx ${id} COUNT 11`);
    assertMatch(other.wire, /^\*2\r\n%5.*\n14\r.*\n24\r.*total_results\r\n:25.*:0\r\n$/s);
    assertMatch(await read(id), NOT_FOUND);
    assertEquals(keeper()?.name, undefined);

    for (const command of ["MULTI", SORTED]) await redis.call(command);
    const [[all, end]] = await redis.call<[CursorPage]>("EXEC");
    assertEquals([all.length - 1, end], [24, 0]);
  });
}

Deno.test("a cursor is freed by DEL, by idleness, and with its index", async () => {
  const { redis, stage, machines, open, read, keeper } = await staged({ msn: 1 });
  await stage.pass(1000);
  const sum = (name: string) => machines.reduce((bytes, machine) => bytes + Number(gauge(machine, name)), 0);
  const usedBefore = sum("kv_memory_used_bytes");
  await open(" MAXIDLE 1000");
  assertEquals(sum("kv_memory_used_bytes") - usedBefore, sum("kv_search_cursor_bytes"));
  const endings = [
    async (id: number) => assertEquals(await redis.call(`FT.CURSOR DEL idx ${id}`), "OK"),
    () => stage.pass(1100),
    async () => {
      await redis.call("FT.DROPINDEX idx");
      await redis.call("FT.CREATE idx SCHEMA n NUMERIC");
    },
  ];
  for (const end of endings) {
    const id = await open(" MAXIDLE 1000");
    for (const page of ["2,3", "4,5"]) {
      await stage.pass(600);
      assertEquals(await read(id), page);
    }
    assert(keeper() !== undefined);
    await end(id);
    assertEquals(keeper()?.name, undefined);
    assertMatch(await read(id), NOT_FOUND);
    assertEquals(await redis.call(`FT.CURSOR DEL idx ${id}`), "-Cursor does not exist");
  }
});

Deno.test("a cursor outlives a hand-over, and the death of its node is an error", async () => {
  const { client, run, stage, machines, open, read, keeper } = await staged({ msn: 1 });
  const id = await open();
  const former = keeper()!;
  await run(client.admin.switchPrimary(machines.find((each) => each !== former)!.program!.self));
  await stage.until("the slot has moved", () => stage.ownerOf("idx") !== former);
  assertEquals(await read(id), "2,3");
  former.kill("power");
  await stage.pass(4000);
  assertMatch(await read(id), NOT_FOUND);
});

Deno.test("lost messages neither skip nor repeat a page", async () => {
  const { ports: { transport }, open, read } = await staged({ msn: 1 });
  const { call } = transport;
  const lose = (what: "request" | "reply", step: string, times: number) => {
    transport.call = async (to, method, request, timeoutMs) => {
      const isStep = method.path === databases.cursor.path && (request as CursorRequest).step!.$case === step;
      if (!isStep || times-- <= 0) return call(to, method, request, timeoutMs);
      if (what === "reply") await call(to, method, request, timeoutMs);
      throw new UnreachableError("the message is lost");
    };
  };
  for (const step of ["fill", "read", "advance"]) {
    lose("reply", step, 1);
    const id = await open();
    assertEquals([await read(id), await read(id)], ["2,3", "4,5"], step);
  }
  const id = await open();
  lose("request", "advance", Infinity);
  assertEquals(await read(id), "2,3");
  assertMatch(await read(id), /^-Cursor not found.*has not finished/);
});

Deno.test("cursors are limited in number and memory, and belong to one user", async () => {
  const { ports } = await searchable({ msn: 1 });
  const memory = { bytesMax: 10_000_000, usedBytes: 0, cursorBytes: 0 };
  const definitionOf = () => parseCreate("i PREFIX 1 doc: SCHEMA n TAG".split(" "));
  const cursors = new KeptCursors({ ...ports, memory, definitionOf });
  const open = (bytes: number, caller: Caller = MEMBER, index = "i") =>
    cursors.serve({
      id: 0,
      step: { $case: "open", open: { index, bytes, total: 1, pageRows: 1, idleMs: 9 } },
    }, caller).id;
  const user = (name: string, keys: string) => new UserRights(userWith(name, [keys, "+@search"]), "redis");
  const finds = (caller: Caller) => {
    const id = open(1, user("ann", "~doc:1*"));
    return cursors.serve({ id, step: { $case: "close", close: {} } }, caller).id === id;
  };
  assert(finds(user("ann", "~doc:1*")) && finds(user("ann", "~doc:*")));
  assert(!finds(user("ann", "~doc:2*")) && !finds(user("bob", "~doc:1*")) && !finds(MEMBER));

  open(600_000);
  assertThrows(() => open(600_000), KvError, "left for cursors");
  while (cursors.size < CURSORS_MAX) open(1);
  assertThrows(() => open(1), KvError, "Too many cursors");
  open(1, MEMBER, "other");
  memory.usedBytes = 9_790_000;
  assertThrows(() => open(20_000, MEMBER, "other"), KvError, "left for cursors");
  cursors.keepOnly(new Set());
  assertEquals(memory.cursorBytes, 0);
});
