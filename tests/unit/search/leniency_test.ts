/** What Redis accepts of a search command, or allows a user, kv does too. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { Permissions } from "../../../core/acl/permissions.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { withoutHints } from "../../../core/bulk/indexes.ts";
import { SEARCH_COMMANDS } from "../../../core/frontend/commands/search.ts";
import { CatalogEntry } from "../../../core/keyspace/redis/search/catalog.ts";
import { commandNamed } from "../../../core/keyspace/redis/table.ts";
import { createWords, parseCreate } from "../../../core/keyspace/search/engine.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { searchFrontEnd } from "./front_end.ts";
import { hash, Slots } from "./slots.ts";

Deno.test("a count may be written with a point, and FT.CURSOR GC keeps open cursors", async () => {
  const { redis, repeat } = await searchFrontEnd({ msn: 1 });
  await redis.call("FT.CREATE i SCHEMA n NUMERIC SORTABLE");
  await repeat(3, (i) => `hset k${i} n ${i}`);
  assertEquals(await redis.call("FT.SEARCH i * NOCONTENT SORTBY n LIMIT 1.0 1e0 TIMEOUT 9000.0"), [3, "k1"]);
  const aggregate = "FT.AGGREGATE i * SORTBY 1 @n WITHCURSOR COUNT 2.0 MAXIDLE";
  const [, id] = await redis.call<unknown[]>(`${aggregate} 60000.0`);
  assertEquals(await redis.call("FT.CURSOR GC i 0"), 0);
  assertEquals(await redis.call(`FT.CURSOR READ i ${id}`), [[3, ["n", "2"]], 0]);
  for (const bad of ["0.5", "-1.0", "inf"]) {
    assertMatch(await redis.call(`${aggregate} ${bad}`), /whole number/);
  }
  assertMatch(await redis.call("FT.SEARCH i * WITHCURSOR"), /does not support the option WITHCURSOR/);
});

Deno.test("a filter on a wrong field matches nothing in dialect 1", () => {
  const slots = new Slots("SCHEMA n NUMERIC place GEO");
  slots.put("a", hash({ n: 1, place: "1,1" }));
  for (
    const filter of [
      "GEOFILTER n 1 1 5 km",
      "GEOFILTER other 1 1 5 km",
      "FILTER place 0 9",
      "FILTER other 0 9",
    ]
  ) {
    assertEquals(slots.keys("*", ...filter.split(" "), "DIALECT", "1"), []);
    assertThrows(() => slots.keys("*", ...filter.split(" ")), Error, "FILTER needs a");
  }
});

Deno.test("FT.INFO lists NOHL and MAXTEXTFIELDS, which a comparison ignores", () => {
  const listed = (options: string) => {
    const kv = new MemoryKeyspace();
    kv.call(`FT.CREATE i ${options} SCHEMA t TEXT`);
    kv.call("FT.ALTER i SCHEMA ADD n NUMERIC");
    return kv.wire("FT.INFO i").match(/\b(NO|MAX)[A-Z]+/g);
  };
  assertEquals(listed("MAXTEXTFIELDS NOHL NOFREQS"), ["NOFREQS", "NOHL", "MAXTEXTFIELDS"]);
  assertEquals(listed("NOOFFSETS"), ["NOOFFSETS", "NOHL"]);
  const entryOf = (text: string) => new CatalogEntry(createWords(parseCreate(text.split(" "))));
  assertEquals(withoutHints(entryOf("i NOHL MAXTEXTFIELDS SCHEMA t TEXT")).id, entryOf("i SCHEMA t TEXT").id);
});

Deno.test("categories allow a search command if they do in Redis, or did in 0.8", () => {
  const commands = ["search", "aggregate", "cursor", "info", "_list", "create", "aliasdel", "dropindex"];
  const specOf = (name: string) => commandNamed(name) ?? SEARCH_COMMANDS.find((each) => each.name === name)!;
  const cases = {
    "+@all -@slow": "search aggregate cursor info create aliasdel",
    "+@all -@write": "search aggregate cursor info _list create aliasdel",
    "+@all -@read": "info _list create aliasdel dropindex",
    "+@read +@write -@dangerous": "search aggregate cursor info _list create aliasdel",
    "+@read +@write -@slow": "search aggregate cursor",
    "+@write -@write": "",
    "+@all -@write -ft.create -ft.alter -ft.aliasadd -ft.aliasupdate -ft.aliasdel":
      "search aggregate cursor info _list",
    "+@all -@slow -@search": "",
    "+@all -@read -ft.info -ft._list": "create aliasdel dropindex",
    "+@all -@search": "",
    "+@all -@slow -ft.create -ft.cursor": "search aggregate info aliasdel",
  };
  for (const [rules, allowed] of Object.entries(cases)) {
    const rights = new Permissions(userWith("ann", rules.split(" ")));
    assertEquals(
      commands.filter((name) => rights.mayRun(specOf(`ft.${name}`), "read")).join(" "),
      allowed,
      rules,
    );
  }
});

Deno.test("a user without @write changes no index whose keys it may only read", () => {
  const kv = new MemoryKeyspace();
  kv.call("FT.CREATE i PREFIX 1 doc: SCHEMA t TEXT");
  kv.call("FT.ALIASADD live i");
  kv.session.rights = new Permissions(userWith("ann", ["on", "%R~*", "~own:*", "+@all", "-@write"]));
  assertEquals(kv.wire("FT.CREATE own PREFIX 1 own: SCHEMA t TEXT"), "+OK\r\n");
  const changes = [
    "FT.CREATE j PREFIX 1 doc: SCHEMA t TEXT",
    "FT.ALTER i SCHEMA ADD n NUMERIC",
    "FT.ALIASADD other i",
    "FT.ALIASUPDATE live own",
    "FT.ALIASDEL live",
  ];
  for (const change of changes) assertThrows(() => kv.call(change), Error, "may not write all keys");
});
