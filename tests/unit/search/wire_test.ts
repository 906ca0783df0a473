/** Searches work between this release and 0.9, whichever has the front end. See `tests/releases/make_search.ts`. */

import { assertEquals, assertObjectMatch } from "@std/assert";
import { joined, readBinary } from "../../../core/platform/bytes.ts";
import { type Exchange, SETUP, SLOTS } from "../../releases/search_data.ts";
import { searchable } from "./cluster.ts";

const RECORDED: Exchange[] = Deno.readTextFileSync(
  new URL("../../releases/0.9-search.jsonl", import.meta.url),
)
  .trim().split("\n").map((line) => JSON.parse(line));

async function filled() {
  const cluster = await searchable({ msn: SLOTS });
  await cluster.run(cluster.connect().send("", { calls: SETUP, multi: true }));
  return cluster;
}

/** The lines of answers as values. Sizes in memory, how often a document was tried, and the order of groups may differ. */
function parsed(answers: string): Record<string, unknown>[] {
  return answers.trim().split("\n").map((line) => {
    if (line.startsWith("{")) {
      return JSON.parse(line, (name, value) => /bytes$|^failures$/i.test(name) ? typeof value : value);
    }
    const [, list, text] = /^(\d+ \w+ \d+) (.*)$/.exec(line)!;
    const items = JSON.parse(`[${text}]`);
    return { list, items: list!.includes("groups") ? items.toSorted() : items };
  });
}

Deno.test("a node answers the questions of 0.9 as 0.9 does", async () => {
  const { wire, run } = await filled();
  for (const { question, answers } of RECORDED.flatMap(({ rounds }) => rounds)) {
    const found = parsed(new TextDecoder().decode(joined(await run(wire.search(question)))));
    assertEquals(found.length, parsed(answers).length, question);
    assertObjectMatch({ lines: found }, { lines: parsed(answers) }, question);
  }
});

Deno.test("a front end asks the nodes of 0.9 as 0.9 does, and reads their answers", async () => {
  const { wire, replyTo } = await filled();
  for (const { kind, args, rounds, reply } of RECORDED) {
    const left = [...rounds];
    wire.search = (asked) => {
      const { question, answers } = left.shift()!;
      assertEquals(JSON.parse(asked), JSON.parse(question));
      return Promise.resolve([new TextEncoder().encode(answers)]);
    };
    assertEquals(readBinary(await replyTo(kind, args)), reply);
  }
});
