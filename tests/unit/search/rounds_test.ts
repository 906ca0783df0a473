/** The rounds of a query: equal replies in every way of running it, pages, and TIMEOUT. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { joined, readBinary } from "../../../core/platform/bytes.ts";
import { QUERIES, SETUP } from "../../releases/search_data.ts";
import { plain } from "../router/world.ts";
import { searchable } from "./cluster.ts";
import { hash, Slots } from "./slots.ts";

const CREATE = "ft.create idx PREFIX 1 doc: SCHEMA n NUMERIC";

Deno.test("the owners, a unit with stale keys, and a unit without an index give equal replies", async () => {
  const writes = [
    "hincrby doc:0 views 1",
    "hset doc:1 t apple g g0",
    "del doc:2 doc:5 doc:9",
    "hset doc:3 n none",
    "hset doc:new t flowers,red g g1 n 4 v EB",
    "rename doc:7 doc:77",
  ].map((command) => command.split(" "));
  // The other figures of FT.INFO describe the structures in memory.
  const shown = (reply: string) => /num_docs \d+/.exec(reply)?.[0] ?? reply;
  const ways: string[][] = [];
  for (const msn of [1, 13]) {
    const { run, connect, replyTo, search } = await searchable({ msn });
    await run(connect().send("", { calls: SETUP, multi: true }));
    await search("*");
    const calls = [...writes, ...QUERIES.map(([kind, ...args]) => [`ft.${kind}`, "idx", ...args])];
    const inside = await run(connect().send("", { calls, multi: true }));
    ways.push(inside.split("; ").slice(writes.length).map(shown));
    ways.push(
      await Array.fromAsync(QUERIES, async ([kind, ...args]) => shown(plain(await replyTo(kind, args)))),
    );
  }
  assertEquals(ways[0]!.at(-1), "num_docs 11");
  for (const way of ways) assertEquals(way, ways[1]);
});

for (const count of [1, 5]) {
  Deno.test(`a page loads only its own documents (${count} slots)`, () => {
    const slots = new Slots("SCHEMA n NUMERIC", count);
    for (let n = 0; n < 4000; n++) slots.put(`k${n}`, hash({ n, body: `b${n}` }));
    let loads = 0;
    const { load } = slots.source;
    slots.source = {
      load(key) {
        loads++;
        return load(key);
      },
    };
    for (
      const [offset, length, margins] of [[0, 10, 0], [3000, 10, 0], [3990, 10, 0], [2000, 1500, 16]] as const
    ) {
      loads = 0;
      const reply = slots.run("search", ...`* SORTBY n LIMIT ${offset} ${length} RETURN 1 body`.split(" "));
      const page = Array.from({ length }, (_, i) => [`k${offset + i}`, ["body", `b${offset + i}`]]);
      assertEquals(reply, [4000, ...page.flat()]);
      assert(loads <= length + margins, `${loads} loads at ${offset}`);
    }
  });
}

Deno.test("a page whose documents keep changing is that of one moment", async () => {
  const { call, repeat, search, wire, connect } = await searchable({ msn: 13 });
  await call(CREATE);
  await repeat(300, (i) => `hset doc:${i} n ${i} body text`);
  const { search: ask } = wire;
  let documents = 0;
  let deleted = 0;
  let isBusy = false;
  wire.search = async (question) => {
    // Before each round, the page moves on by one key, and its former keys change.
    const writes = isBusy
      ? [`del doc:${deleted++}`, `hset doc:200 body v${deleted}`, `hset doc:203 body v${deleted}`]
      : [];
    for (const write of writes) await connect().send(write);
    const pieces = await ask(question);
    documents += readBinary(joined(pieces)).split('"body"').length - 1;
    return pieces;
  };
  assertEquals(await search("* SORTBY n LIMIT 200 1"), "300 doc:200 n 200 body text");
  assertEquals(documents, 1);
  isBusy = true;
  assertEquals(await search("* SORTBY n LIMIT 199 2"), "297 doc:202 n 202 body text doc:203 n 203 body v3");
  assert(documents < 30, `${documents} documents were sent`);
});

Deno.test("TIMEOUT ends a query with an error, at the front end, at the owner and in a unit", async () => {
  const { call, repeat, search, wire, run, stage } = await searchable({ msn: 1 });
  await call(CREATE);
  await repeat(3000, (i) => `hset doc:${i} n ${i}`);
  const { search: ask } = wire;
  let asked = "";
  wire.search = (question, options) => ask(asked = question, options);
  const all = "* LIMIT 0 3000 TIMEOUT";
  for (const ms of [0, 60_000, 2 ** 40]) assertMatch(await search(`${all} ${ms}`), /^3000 doc:/);
  await assertRejects(() => search(`${all} 1`), Error, "Timeout limit was reached");
  assertMatch(readBinary(joined(await run(ask(asked)))), /^{"outcome":"error","text":"Timeout limit/);
  assertMatch(await call(`ft.search idx ${all} 1`), /^Timeout limit/);
  wire.search = (question, options) => {
    stage.ownerOf("doc:1").pause();
    return ask(question, options);
  };
  await assertRejects(() => search("* TIMEOUT 100"), Error, "Timeout limit was reached");
});

Deno.test("a document beyond the memory limit is left out in every way of searching, but DD deletes it", async () => {
  const { call, search } = await searchable({ msn: 13, memoryBytesMax: 16 << 20 });
  const text = Array.from({ length: 12_000 }, (_, i) => `w${i}`).join();
  await call(`ft.create idx PREFIX 1 doc: SCHEMA t TEXT; hset doc:small t w1; hset doc:large t ${text}`);
  assertEquals(await search("w1 NOCONTENT"), "1 doc:small");
  assertEquals(await call("ft.search idx w1 NOCONTENT"), "1 doc:small");
  await call("ft.dropindex idx DD");
  assertEquals(await call("exists doc:small doc:large"), "0");
});
