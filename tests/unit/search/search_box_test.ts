/** GEO, FT.TAGVALS, fuzzy words, languages and HIGHLIGHT in a cluster, with rights, and in short steps. */

import { assert, assertEquals } from "@std/assert";
import { Permissions } from "../../../core/acl/permissions.ts";
import { userWith } from "../../../core/acl/rules.ts";
import type { Query } from "../../../core/keyspace/redis/search/messages.ts";
import { Rounds } from "../../../core/keyspace/redis/search/rounds.ts";
import { atHand } from "../../../core/keyspace/redis/search/tasks.ts";
import { BytesBuilder, canRunOn, parseAlter, planQuery } from "../../../core/keyspace/search/engine.ts";
import type { Steps } from "../../../core/keyspace/steps.ts";
import { binaryFromText } from "../../../core/platform/bytes.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { plain } from "../router/world.ts";
import { searchable } from "./cluster.ts";
import { hash, Slots } from "./slots.ts";

const REPLIES: readonly (readonly [Query["kind"], string, string])[] = [
  ["tagvals", "g", "g0 g1 g2 new"],
  ["search", "@p:[2,0,120,km] NOCONTENT", "2 doc:1 doc:3"],
  ["search", "katze HIGHLIGHT RETURN 1 t LIMIT 2 1", "38 doc:11 t <b>Katzen</b>"],
  ["search", "%ranning% HIGHLIGHT RETURN 1 t", "1 doc:1 t <b>running</b>"],
  ["aggregate", "runs LANGUAGE english LOAD 1 p APPLY geodistance(@p,0,0) AS d", "1 p 1,0 d 111226.3"],
];

for (const msn of [1, 13]) {
  Deno.test(`a transaction and the owners give the same words, places and tags (${msn} slots)`, async () => {
    const { call, repeat, run, connect, replyTo, search } = await searchable({ msn });
    await call("ft.create idx PREFIX 1 doc: LANGUAGE german LANGUAGE_FIELD l SCHEMA t TEXT g TAG p GEO");
    await repeat(40, (i) => `hset doc:${i} t Katzen g ${i === 2 ? "gone" : `G${i % 3}`} p ${i},0`);
    await search("*");
    const writes = ["del doc:2", "hset doc:1 t running l english g new"];
    const calls = [...writes, ...REPLIES.map(([kind, args]) => `ft.${kind} idx ${args}`)].map((text) =>
      text.split(" ")
    );
    const inside = await run(connect().send("", { calls, multi: true }));
    assertEquals(inside.split("; ").slice(writes.length), REPLIES.map(([, , reply]) => reply));
    for (const [kind, args, reply] of REPLIES) {
      assertEquals(plain(await replyTo(kind, args.split(" "))), reply);
    }
  });
}

Deno.test("FT.TAGVALS lists only the tags of keys that its user may read", () => {
  const kv = new MemoryKeyspace();
  kv.call("FT.CREATE all SCHEMA g TAG CASESENSITIVE n NUMERIC");
  kv.call("HSET staff:1 g secret,Both");
  kv.call("HSET shop:1 g Both,open");
  kv.session.rights = new Permissions(userWith("ann", ["~shop:*", "+@search", "(~* +ft.search)"]));
  assertEquals(kv.call("FT.TAGVALS all g"), ["Both", "open"]);
  assertEquals(kv.wire("FT.TAGVALS all n"), "-Not a tag field\r\n");
  assertEquals(kv.wire("FT.TAGVALS all x"), "-No such field\r\n");

  const slots = new Slots("SCHEMA g TAG");
  slots.put("staff:1", hash({ g: "secret,both" }));
  slots.put("shop:1", hash({ g: "both,open" }));
  slots.source = { ...slots.source, admits: (key) => key.startsWith("shop:") };
  assertEquals(slots.run("tagvals", "g"), ["both", "open"]);
});

Deno.test("tags and places of an added field wait for its index", () => {
  const { definition } = new Slots("SCHEMA old TAG");
  const altered = parseAlter(definition, "SCHEMA ADD g TAG p GEO".split(" "));
  assert(canRunOn(planQuery(altered, "tagvals", ["old"]), definition));
  assert(!canRunOn(planQuery(altered, "tagvals", ["g"]), definition));
  assert(!canRunOn(planQuery(altered, "search", ["@p:[0 0 1 m]"]), definition));
});

Deno.test("long texts and many terms take short steps", () => {
  const slots = new Slots("LANGUAGE german LANGUAGE_FIELD l SCHEMA t TEXT g TAG");
  const { fuel, source, definition } = slots;
  const index = slots.indexes[0]!;
  const checkSteps = (name: string, steps: Steps<unknown>) => {
    const start = fuel.spent();
    for (let isDone = false; !isDone;) {
      const before = fuel.spent();
      isDone = steps.next().done === true;
      assert(fuel.spent() - before < 3000, `${name}: a step of ${fuel.spent() - before}`);
    }
    assert(fuel.spent() - start > 6000, name);
  };
  const words = Array.from({ length: 20_000 }, (_, i) => `${i}katzen`).join();
  slots.documents.set("german", hash({ t: words, g: words }));
  slots.documents.set(
    "chinese",
    hash({ l: "chinese", t: binaryFromText(`jazz${"音乐".repeat(5000)}${"。".repeat(5000)}`) }),
  );
  for (const key of slots.documents.keys()) checkSteps(key, index.put(fuel, key, slots.open(key)!));
  using snapshot = index.snapshot();
  const queries: Query[] = [
    { kind: "tagvals", args: ["g"] },
    { kind: "search", args: ["%1234kitzen%", "NOCONTENT"] },
    { kind: "search", args: ["7katze|jazz", "HIGHLIGHT", "RETURN", "1", "t"] },
  ];
  for (const query of queries) {
    const plan = planQuery(definition, query.kind, query.args);
    const rounds = new Rounds(fuel, atHand(fuel, [{ index: snapshot, source }], plan), query, plan);
    checkSteps(query.args.join(" "), rounds.reply(new BytesBuilder(fuel, 2)));
  }
  assertEquals(slots.run("tagvals", "g"), words.split(",").sort());
});
