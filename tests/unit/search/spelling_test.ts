/** Each way to spell a term or a path finds its document. */

import { assertEquals } from "@std/assert";
import { binaryFromText } from "../../../core/platform/bytes.ts";
import { hash, Slots } from "./slots.ts";

Deno.test("each spelling of a term finds its document", () => {
  const slots = new Slots("SCHEMA g TAG t TEXT");
  const g = binaryFromText("ann@example.org,ΠΡΟΣΦΟΡΑ,v1.25,köln");
  slots.put("k", hash({ g, t: `${binaryFromText("ΘΕΣΣΑΛΟΝΙΚΗ ΟΔΟΣ wi\\-fi müller")} LATIN\xc9` }));
  slots.put("other", hash({ g: "bob", t: "else" }));
  const cases = [
    ["@g:{$p}", "ann\\@example\\.org"],
    ["@g:{$p}", "ann@example.org"],
    ["@g:{$p*}", "ann\\@"],
    ["@t:($p)", "wi\\-fi"],
    ["*$p", "\\-fi"],
    ["@g:{w'$p'}", "a*.org"],
    ["w'$p'", "wi?f*"],
    ['w"wi?f*"'],
    ["w'm?ller'"],
    ["@g:{w'k?ln'}"],
    ["ΘΕΣ*"],
    ["*ΕΣ*"],
    ["@g:{ΠΡΟΣ*}"],
    ["οδος"],
    ["οδοσ"],
    ["latin*"],
    ['@g:{*"@example.org"}'],
    ['@g:{*"@example."*}'],
    ["*'-fi'"],
    ["@g:{*1.25}"],
    ["@g:{*1.2*}"],
  ];
  for (const [query, value = "unused"] of cases) {
    assertEquals(slots.keys(binaryFromText(query!), "PARAMS", "2", "p", value), ["k"], query);
  }
});

Deno.test("each spelling of a path finds its value", () => {
  for (const path of ["$.colour", "$colour", "colour", ".colour", '$["colour"]']) {
    const slots = new Slots(`ON JSON SCHEMA ${path} AS c TAG`);
    slots.put("k", '{"colour":"red"}');
    assertEquals(slots.run("search", "@c:{red}", "RETURN", "1", "c"), [1, "k", ["c", "red"]], path);
  }
});
