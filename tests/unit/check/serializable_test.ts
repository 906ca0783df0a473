/** The strict serializability checker, against injected anomalies and against an exhaustive search. */

import { assert, assertEquals } from "@std/assert";
import { Graph } from "../../../core/check/cycles.ts";
import {
  type Access,
  type Anomaly,
  anomalyText,
  SerializabilityChecker,
  type Transaction,
} from "../../../core/check/serializable.ts";
import { SeededRandom } from "../../sim/world/random.ts";

function check(history: readonly Transaction[]): Anomaly[] {
  const checker = new SerializabilityChecker();
  for (const transaction of history) checker.add(transaction);
  return checker.anomalies();
}

/**
 * `"0-9 unknown a=12 b+ c=+"` reads [1, 2] from a, appends to b, and reads an empty c before it appends. IDs
 * count from 1. The lines with `piped` are one pipeline.
 */
function parse(lines: readonly string[]): Transaction[] {
  return lines.map((line, i) => {
    const [span, ...words] = line.split(" ");
    const [callAt, returnAt] = span!.split("-").map(Number) as [number, number];
    const outcome = (["unknown", "not-done"] as const).find((each) => words.includes(each)) ?? "done";
    const accesses = words.filter((word) => word !== outcome && word !== "piped").map((word) => {
      const [, key, read, plus] = /^(\w)(?:=(\d*))?(\+?)$/.exec(word)!;
      return {
        key: key!,
        read: read === undefined ? undefined : [...read].map(Number),
        appends: plus === "+",
      };
    });
    const pipeline = words.includes("piped") ? { id: 1, index: i } : undefined;
    return { id: i + 1, client: "c", outcome, callAt, returnAt, pipeline, accesses };
  });
}

const CASES: readonly (readonly [name: string, history: string[], expected: string])[] = [
  ["a serial history", ["0-1 a+ b+", "2-3 a=1+ b=1", "4-5 a=12"], ""],
  ["transactions that touch in time", ["0-1 a+", "1-2 a="], ""],
  ["an unknown outcome without effect", ["0-1 unknown a=9+", "2-3 a="], ""],
  ["an unknown outcome with a late effect", ["0-1 unknown a+", "2-3 a=", "4-5 a=1"], ""],
  ["the reads of what was not done", ["0-1 a+", "2-3 not-done a=+", "4-5 a=1"], ""],
  ["a lost write", ["0-1 a+", "2-3 a="], "cycle 1 2"],
  ["a stale read", ["0-9 a+", "1-2 a=1", "3-4 a="], "cycle 1 2 3"],
  ["a read from the future", ["0-1 a=2", "2-3 a+"], "cycle 1 2"],
  ["half a transaction", ["0-9 a+ b+", "0-9 a=1 b="], "cycle 1 2"],
  ["half a transaction of unknown outcome", ["0-1 unknown a+ b+", "2-3 a=1", "4-5 b="], "cycle 1 2 3"],
  ["write skew", ["0-9 a= b=+", "0-9 a=+ b="], "cycle 1 2"],
  ["writes in opposite orders", ["0-9 a+ b+", "0-9 a+ b+", "0-9 a=12", "0-9 b=21"], "cycle 1 2"],
  ["a long fork", ["0-9 a+", "0-9 b+", "0-9 a=1 b=", "0-9 a= b=2"], "cycle 1 2 3 4"],
  ["a short cycle beside a long one", ["0-9 a+", "1-2 a=1", "3-4 a=", "5-6 b+", "7-8 b="], "cycle 4 5"],
  ["the first write of a pipeline alone", ["0-9 piped a+", "0-9 piped b+", "0-9 a=1 b="], ""],
  ["the second write of a pipeline alone", ["0-9 piped a+", "0-9 piped b+", "0-9 a= b=2"], "cycle 1 2 3"],
  ["a pipeline that reads backwards", ["0-9 a+ b+", "0-9 piped a=1", "0-9 piped b="], "cycle 1 2 3"],
  ["a read of a later write", ["0-9 piped a=3", "0-9 piped not-done b+", "0-9 piped a+"], "cycle 1 3"],
  ["an overtaken unknown outcome", ["0-1 piped unknown a+", "0-3 piped a+", "4-5 a=21"], "cycle 1 2"],
  ["a lost update", ["0-9 a=+", "0-9 a=+"], "diverged 1 2"],
  ["a transaction applied twice", ["0-1 a+", "2-3 a=11"], "duplicated 1 2"],
  ["an effect of what was not done", ["0-1 not-done a+", "2-3 a=1"], "not-done 1 2"],
  [
    "that effect, read by an unknown outcome",
    ["0-1 not-done a+", "2-3 unknown a=1 b+", "4-5 b=2"],
    "not-done 1 2",
  ],
  ["a write to another key", ["0-1 b+", "2-3 a=1"], "unwritten 1 2"],
  ["a value that no client wrote", ["0-1 a=7"], "unwritten 1"],
];

for (const [name, history, expected] of CASES) {
  Deno.test(`serializability: ${name} is ${expected === "" ? "accepted" : "found"}`, () => {
    const found = check(parse(history)).map(({ kind, ids }) => [kind, ...ids.toSorted()].join(" "));
    assertEquals(found.join(), expected);
    assertEquals(hasSerialOrder(parse(history)), expected === "");
  });
}

Deno.test("serializability: a cycle gives the reason for each step", () => {
  assertEquals(anomalyText(check(parse(["0-9 a+", "1-2 a=1", "3-4 a="]))[0]!).split("\n  "), [
    "cycle: no order fits these 3 transactions",
    "T1 [0..9] c done: appends to a",
    "  must follow T3, which does not see this one's write of a",
    "T2 [1..2] c done: reads a (length 1, last T1)",
    "  must follow T1, whose write of a this one sees",
    "T3 [3..4] c done: reads a (empty)",
    "  must follow T2, which returned before this one was called",
  ]);
});

/** The definition: tries every order, with and without each transaction of unknown outcome. */
function hasSerialOrder(
  open: readonly Transaction[],
  lists: Readonly<Record<string, number[]>> = {},
): boolean {
  const done = open.filter(({ outcome }) => outcome === "done");
  return done.length === 0 || open.some((next) => {
    if (next.outcome === "not-done" || done.some(({ returnAt }) => returnAt < next.callAt)) return false;
    const isOvertaken = ({ pipeline }: Transaction) =>
      pipeline !== undefined && pipeline.id === next.pipeline?.id && pipeline.index < next.pipeline.index;
    if (done.some(isOvertaken)) return false;
    const after = { ...lists };
    for (const { key, read, appends } of next.accesses) {
      if (read !== undefined && read.join() !== (lists[key] ?? []).join()) return false;
      if (appends) after[key] = [...lists[key] ?? [], next.id];
    }
    return hasSerialOrder(open.filter((each) => each !== next && !isOvertaken(each)), after);
  });
}

/** A serial execution with overlapping calls. With the probability `wrong`, each step goes wrong in one of several ways. */
function drawHistory(
  random: SeededRandom,
  length: number,
  wrong: number,
  keysOf = (_: number) => ["a", "b", "c"],
) {
  const lists = new Map<string, number[]>();
  return Array.from({ length }, (_, i): Transaction => {
    const outcome = random.pick(["done", "done", "done", "unknown", "not-done"] as const);
    const applies = random.chance(outcome === "done" ? 1 : outcome === "unknown" ? 0.6 : wrong);
    const accesses = keysOf(i).filter(() => random.chance(0.6)).map((key): Access => {
      const list = lists.get(key) ?? [];
      const appends = random.chance(0.5);
      const copies = random.chance(wrong) ? random.pick([0, 0, 0, 2]) : 1;
      if (appends && applies) {
        lists.set(key, list.toSpliced(random.chance(wrong) ? -1 : Infinity, 0, ...Array(copies).fill(i)));
      }
      const read = random.chance(2 * wrong) ? list.slice(0, -1) : list;
      return { key, appends, read: appends && random.chance(0.5) ? undefined : read };
    });
    const at = i + (random.chance(wrong) ? random.below(9) - 4 : 0);
    return {
      id: i,
      client: "c",
      outcome,
      callAt: at - random.below(4),
      returnAt: at + random.below(4),
      pipeline: random.chance(0.5)
        ? { id: random.below(2), index: random.chance(wrong) ? -i : i }
        : undefined,
      accesses,
    };
  });
}

Deno.test("serializability: the checker agrees with an exhaustive search on random histories", () => {
  const random = new SeededRandom("serializable");
  const kinds = new Map<string, number>();
  for (let i = 0; i < 10_000; i++) {
    const ordered = drawHistory(random, 2 + random.below(7), random.pick([0.03, 0.1, 0.25]));
    const history = random.sample(ordered.length, ordered.length).map((at) => ordered[at]!);
    const kind = check(history)[0]?.kind ?? "none";
    assertEquals(kind === "none", hasSerialOrder(history), JSON.stringify(history));
    kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
  }
  for (const kind of ["none", "cycle", "diverged", "duplicated", "not-done"]) {
    assert(kinds.get(kind)! >= 50, `only ${kinds.get(kind)} histories of the kind ${kind}`);
  }
});

Deno.test("serializability: one stale read is found among 30,000 transactions", () => {
  const keysOf = (i: number) => ["a", "b", "c"].map((key) => key + (i >> 6));
  const history = drawHistory(new SeededRandom("long"), 30_000, 0, keysOf);
  assertEquals(check(history), []);
  const accesses = [{ key: "a0", read: [], appends: false }];
  history.push({ id: -1, client: "c", outcome: "done", callAt: 40_000, returnAt: 40_001, accesses });
  const [{ kind, ids }] = check(history) as [Anomaly];
  assertEquals([kind, ids.length, ids.includes(-1)], ["cycle", 2, true]);
});

Deno.test("cycles: the cycle that is found is a shortest one", () => {
  const random = new SeededRandom("cycles");
  for (let i = 0; i < 1000; i++) {
    const size = 2 + random.below(12);
    const graph = new Graph(size);
    const distances = Array.from({ length: size }, () => Array<number>(size).fill(Infinity));
    for (let edges = random.below(2 * size); edges > 0; edges--) {
      const [from, to] = random.sample(2, size) as [number, number];
      const junctions = 1 + random.below(3);
      const first = graph.addChain(junctions);
      graph.addEdge(from, first);
      graph.addEdge(first + junctions - 1, to);
      distances[from]![to] = 1;
    }
    const cycle = graph.shortestCycle()?.filter((node) => node < size);
    cycle?.forEach((node, at) => assertEquals(distances[cycle.at(at - 1)!]![node], 1));
    for (const [via, onward] of distances.entries()) {
      for (const row of distances) {
        row.forEach((known, to) => row[to] = Math.min(known, row[via]! + onward[to]!));
      }
    }
    assertEquals(cycle?.length ?? Infinity, Math.min(...distances.map((row, node) => row[node]!)));
  }
});
