/** Replies in lower case keep the spelling of their language, although matching folds it. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { definingCalls, infoReply, parseCreate } from "../../../core/keyspace/search/engine.ts";
import { binaryFromText as bytes } from "../../../core/platform/bytes.ts";
import { hash, Slots } from "./slots.ts";

function islands(count: number): Slots {
  const slots = new Slots("SCHEMA name TAG SORTABLE exact TAG CASESENSITIVE other TAG", count);
  for (const [i, name] of ["Νάξος", "ΣΑΜΟΣ", "σαμοσ", "Rhodes"].entries()) {
    slots.put(`k${i}`, hash({ name: bytes(name), exact: bytes(name), other: bytes("ίος") }));
  }
  return slots;
}

Deno.test("FT.TAGVALS spells each sigma as its documents do", () => {
  for (const slots of [islands(1), islands(3)]) {
    assertEquals(slots.run("tagvals", "name"), ["rhodes", "νάξος", "σαμος", "σαμοσ"].map(bytes));
    assertEquals(slots.run("tagvals", "exact"), ["Rhodes", "Νάξος", "ΣΑΜΟΣ", "σαμοσ"].map(bytes));
    assertEquals(slots.keys(bytes("@name:{σαμος}")), ["k1", "k2"]);
    slots.delete("k2");
    slots.source = { ...slots.source, admits: (key) => key !== "k0" };
    assertEquals(slots.run("tagvals", "name"), ["rhodes", "σαμος"].map(bytes));
  }
});

Deno.test("lower, groups and sort keys keep a final sigma", () => {
  const slots = islands(2);
  const first = (stages: string) => slots.run("aggregate", bytes("@name:{νάξος}"), ...stages.split(" "))[1];
  assertEquals(first("GROUPBY 1 @name"), ["name", bytes("νάξος")]);
  assertEquals(first("LOAD 1 exact APPLY lower(upper(@exact)) AS exact"), ["exact", bytes("νάξος")]);
  assertEquals(slots.keys(bytes("@name:{νάξος}"), "SORTBY", "name", "WITHSORTKEYS"), ["k0", bytes("$νάξος")]);
});

Deno.test("stop words are shown and copied with a final sigma", () => {
  const definition = parseCreate(bytes("i STOPWORDS 2 στις Τους SCHEMA t TEXT").split(" "));
  const info = JSON.stringify(infoReply({ definition, aliases: [] }, [], 2));
  assertStringIncludes(info, JSON.stringify(["στις", "τους"].map(bytes)));
  const [, ...words] = definingCalls(definition)[0]!;
  assertStringIncludes(words.join(" "), bytes("STOPWORDS 2 στις τους"));
  assertEquals(parseCreate(words), definition);
});

Deno.test("the generated name of a reducer stays UTF-8", () => {
  const slots = new Slots(bytes("SCHEMA Größe NUMERIC"));
  slots.put("a", hash({ [bytes("Größe")]: 4 }));
  const [, row] = slots.run("aggregate", ...bytes("* GROUPBY 0 REDUCE SUM 1 @Größe").split(" "));
  assertEquals(row, [bytes("__generated_aliassumgröße"), "4"]);
});
