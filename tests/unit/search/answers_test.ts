/** An owner's answer travels in short lines. */

import { assert, assertEquals } from "@std/assert";
import { decodeAnswers, encodeAnswer } from "../../../core/keyspace/redis/search/answers.ts";
import type { Answer } from "../../../core/keyspace/redis/search/messages.ts";
import { ChunkedList } from "../../../core/keyspace/search/engine.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { joined } from "../../../core/platform/bytes.ts";
import { meter } from "./slots.ts";

function listOf(items: readonly unknown[]): ChunkedList<unknown> {
  const list = new ChunkedList(meter());
  for (const item of items) list.push(item);
  return list;
}

function jsonOf(answers: unknown): string {
  return JSON.stringify(
    answers,
    (_, value) => value instanceof ChunkedList ? [value.length, ...value] : value,
  );
}

Deno.test("long answers are encoded in short lines, and decoded wherever they are cut", () => {
  const hits = Array.from({ length: 9000 }, (_, i) => ({ key: `\xe9\n${i}` }));
  const answers: Answer<object>[] = [
    {
      outcome: "done",
      parts: [{ total: 1, hits: listOf(hits) }, { rows: listOf([]), groups: listOf([[1], [2]]) }],
    },
    { outcome: "error", text: "two\nlines" },
    { outcome: "done", parts: [{ total: 2, hits: listOf(hits.slice(0, 3)) }] },
  ];
  const lines = answers.flatMap((answer) => finished(encodeAnswer(meter(), answer)));
  for (const { length } of lines) assert(length < 40_000, `a line has ${length} bytes`);
  const bytes = joined(lines);
  const pieces = Array.from(
    { length: Math.ceil(bytes.length / 101) },
    (_, i) => bytes.subarray(101 * i, 101 * (i + 1)),
  );
  assertEquals(jsonOf(finished(decodeAnswers(meter(), pieces))), jsonOf(answers));
});
