/** Definitions are stored without ambiguity, and the commands on them obey the user's selectors. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { Permissions } from "../../../core/acl/permissions.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { Refusal } from "../../../core/keyspace/context.ts";
import { CatalogEntry, readCatalog, writeCatalog } from "../../../core/keyspace/redis/search/catalog.ts";
import { commandNamed } from "../../../core/keyspace/redis/table.ts";
import {
  createWords,
  definingCalls,
  parseAlter,
  parseCreate,
  parseStored,
} from "../../../core/keyspace/search/engine.ts";
import { fuzz } from "../fuzz.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";

const KEYWORDS =
  "WEIGHT PHONETIC SEPARATOR SORTABLE UNF NOSTEM NOINDEX CASESENSITIVE WITHSUFFIXTRIE INDEXEMPTY " +
  "INDEXMISSING AS SCHEMA TEXT TAG NUMERIC VECTOR GEO";
const VOCABULARIES = [`${KEYWORDS} ${KEYWORDS.toLowerCase()} x 1`, "SORTABLE AS AS AS TAG TEXT GEO"];
const TYPES = [
  "TEXT",
  "TEXT WEIGHT 1e-7 NOSTEM",
  "TEXT SORTABLE",
  "TAG",
  "TAG SEPARATOR ; CASESENSITIVE INDEXEMPTY",
  "TAG SORTABLE",
  "NUMERIC NOINDEX",
  "GEO",
  "VECTOR FLAT 6 TYPE INT8 DIM 3 DISTANCE_METRIC IP",
];

Deno.test("fields with any names come back from their stored words, and from their calls", () =>
  fuzz(3000, (random) => {
    const words = random.pick(VOCABULARIES).split(" ");
    const names = new Set(Array.from({ length: 6 }, () => random.pick(words)));
    const [first, ...later] = [...names].map((
      name,
    ) => [random.pick(words), "AS", name, ...random.pick(TYPES).split(" ")]);
    const head = [random.pick(words), "ON", random.pick(["HASH", "JSON"]), "PREFIX", "1", random.pick(words)];
    let definition = parseCreate([...head, "SCHEMA", ...first!]);
    for (const field of later) definition = parseAlter(definition, ["SCHEMA", "ADD", ...field]);
    assertEquals(parseStored(createWords(definition)), definition);

    const [create, ...alters] = definingCalls(definition);
    let copy = parseCreate(create!.slice(1));
    for (const alter of alters) copy = parseAlter(copy, alter.slice(2));
    assertEquals(copy, definition);
  }));

Deno.test("a definition that 0.7 has stored and could not read works", () => {
  const stored =
    "products ON HASH PREFIX 1 product: SCORE 1 SCHEMA name AS name TEXT WEIGHT 1 weight AS weight NUMERIC";
  assertEquals(new CatalogEntry(stored.split(" ")).definition.fields.map(({ name }) => name), [
    "name",
    "weight",
  ]);
});

Deno.test("an unreadable definition harms only itself, and can be dropped", () => {
  const kv = new MemoryKeyspace();
  kv.call("FT.CREATE good SCHEMA a TAG");
  kv.call("HSET k a b");
  kv.atomically((session) =>
    writeCatalog(session, [...readCatalog(session), new CatalogEntry(["bad", "?"])])
  );
  for (const command of ["FT.SEARCH bad *", "FT.INFO bad", "FT.DROPINDEX bad DD"]) {
    assertMatch(kv.wire(command), /^-.*cannot be read.*FT.DROPINDEX without DD/);
  }
  assertEquals(kv.call("FT.SEARCH good * NOCONTENT"), [1, "k"]);
  assertEquals(kv.wire("FT.DROPINDEX bad"), "+OK\r\n");
  assertEquals(kv.wire("FT._LIST"), "*1\r\n+good\r\n");
});

Deno.test("a selector lends its keys only to its own commands", () => {
  const kv = new MemoryKeyspace();
  kv.call("FT.CREATE all SCHEMA n NUMERIC");
  kv.call("FT.ALIASADD other all");
  for (const key of ["shop:1", "staff:1"]) kv.call(`HSET ${key} n 1`);
  const allowAllKeysTo = (command: string) =>
    kv.session.rights = new Permissions(userWith("ann", ["~shop:*", "+@search", `(~* +${command})`]));
  for (const [i, command] of ["ft.search", "ft.aggregate", "ft.info"].entries()) {
    allowAllKeysTo(command);
    const counts = [
      (kv.call("FT.SEARCH all *") as unknown[])[0],
      (kv.call("FT.AGGREGATE all *") as unknown[])[0],
      Number(/num_docs\r\n:(\d+)/.exec(kv.wire("FT.INFO all"))![1]),
    ];
    assertEquals(counts, [1, 1, 1].with(i, 2), command);
  }
  const changes = [
    "ft.create new SCHEMA a TAG",
    "ft.alter all SCHEMA ADD a TAG",
    "ft.aliasadd more all",
    "ft.aliasupdate more new",
    "ft.aliasdel other",
    "ft.drop new",
    "ft.dropindex all DD",
  ];
  for (const change of changes) {
    allowAllKeysTo("set");
    assertThrows(() => kv.call(change), Refusal, "may not write all keys");
    allowAllKeysTo(change.split(" ")[0]!);
    assertEquals(kv.wire(change), "+OK\r\n");
  }
});

Deno.test("dropping an index is dangerous, and listing them is for admins", () => {
  const may = (rule: string, name: string) =>
    new Permissions(userWith("ann", ["+@all", rule])).mayRun(commandNamed(name)!);
  assert(
    !may("-@dangerous", "ft.dropindex") && !may("-@dangerous", "ft.drop") && !may("-@admin", "ft._list"),
  );
  assert(may("-@dangerous", "ft._list") && may("-@dangerous", "ft.create") && may("-@admin", "ft.dropindex"));
});
