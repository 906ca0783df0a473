/** How prefixes, other patterns and fuzzy words score. */

import { assertEquals } from "@std/assert";
import { hash, Slots } from "./slots.ts";

function scoreOf(slots: Slots, query: string, key: string): number {
  const reply = slots.keys(query, "WITHSCORES", "VERBATIM");
  return Number(reply[reply.indexOf(key) + 1]);
}

/** Its words get their IDs in another order than that of the alphabet, and each has another rarity. */
function garden(count: number): Slots {
  const slots = new Slots("SCHEMA text TEXT NOSTEM tags TAG", count);
  const texts = [
    "plum plot plank plain play ploy pear peas",
    "plum",
    "plum plot",
    "plum plot plank",
    "peas",
    "fig",
  ];
  texts.forEach((text, i) => slots.put(`d${i}`, hash({ text, tags: text.replaceAll(" ", ",") })));
  return slots;
}

Deno.test("a pattern scores by the first of its terms in a document", () => {
  for (const slots of [garden(1), garden(3)]) {
    const cases = {
      "pl*": "plain",
      "plo*": "plot",
      "*lo*": "plot",
      "*ot": "plot",
      "w'pl??'": "play",
      "%plom%": "plot",
      "pl* | pe*": "plain | pear",
      "pl* plum": "plain plum",
      "@tags:{pl*}": "@tags:{plain}",
      "@tags:{pl* | pe* | plum}": "@tags:{plain | pear | plum}",
    };
    for (const [pattern, plain] of Object.entries(cases)) {
      assertEquals(scoreOf(slots, pattern, "d0"), scoreOf(slots, plain, "d0"), pattern);
    }
    assertEquals(scoreOf(slots, "pl*", "d3"), scoreOf(slots, "plank", "d3"));
    assertEquals(slots.run("search", "plo*", "RETURN", "1", "text", "INKEYS", "1", "d0", "HIGHLIGHT")[2], [
      "text",
      "plum <b>plot</b> plank plain play <b>ploy</b> pear peas",
    ]);
  }
});

Deno.test("a fuzzy word scores by a stem before a word", () => {
  const slots = new Slots("SCHEMA text TEXT");
  ["walks", "walking", "walked", "fig"].forEach((text, i) => slots.put(`d${i}`, hash({ text })));
  // Only `walks` is near as a word, and it is rarer than the stem.
  assertEquals(scoreOf(slots, "%walk%", "d0"), scoreOf(slots, "%walk%", "d1"));
  assertEquals(slots.keys("%walk%"), ["d0", "d1", "d2"]);
});

Deno.test("in dialect 2, a fuzzy word that its edits can erase matches an empty value", () => {
  const slots = new Slots("SCHEMA text TEXT INDEXEMPTY");
  slots.put("empty", hash({ text: "" }));
  assertEquals([slots.keys("%x%"), slots.keys("%%xy%%"), slots.keys("%xy%")], [["empty"], ["empty"], []]);
  assertEquals(slots.keys("%x%", "DIALECT", "1"), []);
});
