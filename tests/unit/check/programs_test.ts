/** Injects errors into the history of a counter and into the events of a watch. The checkers must find them. */

import { assertEquals, assertMatch } from "@std/assert";
import { checkCounter } from "../../../core/check/counter.ts";
import type { KeyOperation, Request } from "../../../core/check/history.ts";
import { checkWatchEvents, type Told } from "../../../core/check/watches.ts";
import { absent, failed, get, op, put, remove, saw, unknown, written } from "./operations.ts";

const add: Request = { kind: "add" };

const COUNTERS: readonly [name: string, kinds: string[], history: KeyOperation[]][] = [
  [
    "one add after the other",
    [],
    [
      op(1, 2, get, absent),
      op(3, 4, add, saw("1", 1)),
      op(5, 6, add, saw("2", 2)),
      op(7, 8, get, saw("2", 2)),
    ],
  ],
  [
    "adds at the same time are in any order",
    [],
    [op(1, 9, add, saw("2", 2)), op(1, 8, add, saw("1", 1)), op(1, 9, get, saw("1", 1))],
  ],
  [
    "an add of unknown outcome may count or not",
    [],
    [op(1, 2, add, unknown), op(1, 2, add, unknown), op(3, 4, add, saw("2", 2))],
  ],
  ["two adds have the same sum", ["lost"], [op(1, 9, add, saw("1", 1)), op(1, 9, add, saw("1", 1))]],
  ["a sum was made twice", ["lost"], [op(1, 9, add, saw("1", 1)), op(1, 9, get, saw("1", 2))]],
  [
    "an answered add is gone for the next one",
    ["lost"],
    [op(1, 2, add, saw("1", 1)), op(1, 4, add, saw("2", 2)), op(5, 6, add, saw("2", 2))],
  ],
  ["a get tells of less than was answered", ["stale"], [op(1, 2, add, saw("1", 1)), op(3, 4, get, absent)]],
  [
    "an add of unknown outcome counts twice",
    ["duplicated"],
    [op(1, 2, add, unknown), op(3, 4, add, saw("3", 3))],
  ],
  ["an add that failed counts", ["duplicated"], [op(1, 2, add, failed), op(3, 4, get, saw("1", 1))]],
  ["an add counts before it was begun", ["duplicated"], [op(1, 2, get, saw("1", 1)), op(3, 4, add, unknown)]],
];

for (const [name, kinds, history] of COUNTERS) {
  Deno.test(`counter: ${name}`, () => {
    const verdict = checkCounter(history);
    const found = verdict.kind === "violation" ? verdict.violations.map(({ kind }) => kind) : [];
    assertEquals([...new Set(found)], kinds);
  });
}

const WRITES = [
  op(1, 2, put("a"), written(1, false)),
  op(3, 4, put("b"), written(2, true)),
  op(5, 6, remove(), written(3, true)),
  op(7, 8, put("c"), written(4, false)),
];
const told = {
  a: { type: "put", value: "a", version: 1 },
  b: { type: "put", value: "b", version: 2 },
  gone: { type: "delete", version: 3 },
  c: { type: "put", value: "c", version: 4 },
  gap: { type: "gap" },
} satisfies Record<string, Told>;

const { a, b, gone, c, gap } = told;
const WATCHES: readonly [name: string, mistake: RegExp | undefined, told: Told[], readyAt: number][] = [
  ["all changes", undefined, [a, b, gone, c], 0],
  ["what is there, then the changes", undefined, [b, gone, c], 4],
  ["changes are missing where it says so", undefined, [a, gap, c], 0],
  ["a change is missing", /version 2 was skipped/, [a, gone, c], 0],
  ["the first change is missing", /version 1 was skipped/, [b, gone, c], 0],
  ["the last change is missing", /version 4 was never reported/, [a, b, gone], 0],
  ["a change is reported twice", /version 2 was reported after version 2/, [a, b, b, gone, c], 0],
  [
    "changes are reported in the wrong order",
    /version 2 was reported after version 3/,
    [a, gap, gone, b, c],
    0,
  ],
  ["a value is that of another change", /that of version 1/, [a, { ...b, value: "a" }, gone, c], 0],
];

for (const [name, mistake, told, readyAt] of WATCHES) {
  Deno.test(`watch: ${name}`, () => {
    const found = checkWatchEvents(WRITES, told, readyAt, Infinity);
    if (mistake === undefined) assertEquals(found, undefined);
    else assertMatch(found ?? "no mistake found", mistake);
  });
}
