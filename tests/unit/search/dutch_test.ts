/** Dutch has the stems of Redis, and its matches travel as words. */

import { assertEquals } from "@std/assert";
import { planQuery } from "../../../core/keyspace/search/engine.ts";
import { perform } from "../../../core/keyspace/redis/search/tasks.ts";
import type { Hits } from "../../../core/keyspace/redis/search/messages.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { hash, Slots } from "./slots.ts";

function shop(count = 1): Slots {
  const slots = new Slots("LANGUAGE dutch SCHEMA text TEXT label TEXT NOSTEM", count);
  slots.put("a", hash({ text: "Oude stoelen, oud hout", label: "oude" }));
  slots.put("b", hash({ text: "zware bank" }));
  return slots;
}

Deno.test("a Dutch adjective finds its inflected form", () => {
  for (const slots of [shop(1), shop(2)]) {
    assertEquals([slots.keys("zwaar"), slots.keys("stoel")], [["b"], ["a"]]);
    assertEquals(slots.run("search", "oud", "HIGHLIGHT")[2], [
      ...["text", "<b>Oude</b> stoelen, <b>oud</b> hout"],
      ...["label", "oude"],
    ]);
  }
});

Deno.test("a node reports Dutch matches as words, which a front end of 0.9 can mark", () => {
  const { definition, fuel, source, indexes } = shop();
  const query = { kind: "search", args: ["zwaar", "HIGHLIGHT"] } as const;
  using index = indexes[0]!.snapshot();
  const plan = planQuery(definition, query.kind, query.args);
  const [hit] = (finished(perform(fuel, { index, source }, plan, { phase: "execute", query })) as Hits).hits;
  assertEquals([hit!.matched!.words, hit!.matched!.stems], [["zware"], []]);
});
