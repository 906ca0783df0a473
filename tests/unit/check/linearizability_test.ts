import { assert, assertEquals, assertThrows } from "@std/assert";
import { checkByVersion } from "../../../core/check/by_version.ts";
import {
  type Answer,
  type Condition,
  describe,
  type KeyOperation,
  type Request,
} from "../../../core/check/history.ts";
import { lineOf, type OperationRecord, recordOf, Records } from "../../../core/check/records.ts";
import { lineOfTold, type Told, toldOf } from "../../../core/check/watches.ts";
import { judge } from "../../../core/check/verdict.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { checkGeneral } from "../../sim/general.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import {
  absent,
  conditionFailed,
  failed,
  get,
  op,
  put,
  remove,
  saw,
  unknown,
  written,
} from "./operations.ts";

interface Case {
  readonly name: string;
  readonly good: boolean;
  readonly history: readonly KeyOperation[];
}

const CASES: readonly Case[] = [
  { name: "nothing", good: true, history: [] },
  { name: "a read of nothing", good: true, history: [op(1, 2, get, absent)] },
  {
    name: "write, then read",
    good: true,
    history: [op(1, 2, put("a"), written(1, false)), op(3, 4, get, saw("a", 1))],
  },
  {
    name: "a lost write",
    good: false,
    history: [op(1, 2, put("a"), written(1, false)), op(3, 4, get, absent)],
  },
  {
    name: "a stale read",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 4, put("b"), written(2, true)),
      op(5, 6, get, saw("a", 1)),
    ],
  },
  {
    name: "an old value while the new one is being written",
    good: true,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 9, put("b"), written(2, true)),
      op(4, 5, get, saw("a", 1)),
      op(6, 7, get, saw("b", 2)),
    ],
  },
  {
    name: "new value, then the old one again",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 9, put("b"), written(2, true)),
      op(4, 5, get, saw("b", 2)),
      op(6, 7, get, saw("a", 1)),
    ],
  },
  {
    name: "a write of unknown outcome that happened late",
    good: true,
    history: [
      op(1, 2, put("a"), unknown),
      op(3, 4, get, absent),
      op(5, 6, get, saw("a", 1)),
    ],
  },
  {
    name: "a write of unknown outcome that happened twice",
    good: false,
    history: [
      op(1, 2, put("a"), unknown),
      op(3, 4, get, saw("a", 1)),
      op(5, 6, remove(), written(2, true)),
      op(7, 8, get, saw("a", 3)),
    ],
  },
  {
    name: "an unseen delete explains one gap",
    good: true,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 4, remove(), unknown),
      op(5, 6, get, saw("a", 1)),
      op(7, 8, get, absent),
      op(9, 10, put("b"), written(3, false)),
    ],
  },
  {
    name: "one unseen delete does not explain two gaps",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 4, remove(), unknown),
      op(5, 6, get, absent),
      op(7, 8, put("b"), written(3, false)),
      op(9, 10, get, absent),
    ],
  },
  {
    name: "an unseen delete called too late",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 4, get, absent),
      op(5, 6, remove(), unknown),
    ],
  },
  {
    name: "an unseen put makes a later put an update",
    good: true,
    history: [op(1, 2, put("a"), unknown), op(3, 4, put("b"), written(2, true))],
  },
  { name: "an update over nothing", good: false, history: [op(1, 2, put("b"), written(2, true))] },
  {
    name: "two creations in a row",
    good: false,
    history: [op(1, 2, put("a"), written(1, false)), op(3, 4, put("b"), written(2, false))],
  },
  {
    name: "a failed write is seen",
    good: false,
    history: [op(1, 2, put("a"), { kind: "failed" }), op(3, 4, get, saw("a", 1))],
  },
  { name: "a value out of nowhere", good: false, history: [op(3, 4, get, saw("a", 1))] },
  {
    name: "versions against real time",
    good: false,
    history: [op(1, 2, put("a"), written(5, false)), op(3, 4, put("b"), written(4, true))],
  },
  {
    name: "one version twice",
    good: false,
    history: [op(1, 4, put("a"), written(1, false)), op(2, 3, put("b"), written(1, true))],
  },
  {
    name: "compare and set, won by one of two",
    good: true,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 8, put("b", { kind: "version", version: 1 }), written(2, true)),
      op(4, 7, put("c", { kind: "version", version: 1 }), conditionFailed(2)),
    ],
  },
  {
    name: "compare and set, won by both",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 8, put("b", { kind: "version", version: 1 }), written(2, true)),
      op(4, 7, put("c", { kind: "version", version: 1 }), written(3, true)),
    ],
  },
  {
    name: "the condition failed against a version that it names",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 4, put("b", { kind: "version", version: 1 }), conditionFailed(1)),
    ],
  },
  {
    name: "a failed condition tells the version of an unseen put",
    good: true,
    history: [
      op(1, 2, put("a"), unknown),
      op(3, 4, put("b", { kind: "absent" }), conditionFailed(7)),
      op(5, 6, remove({ kind: "version", version: 7 }), written(8, true)),
    ],
  },
  {
    name: "a failed condition tells a version that nothing explains",
    good: false,
    history: [op(3, 4, put("b", { kind: "absent" }), conditionFailed(7))],
  },
  {
    name: "an unseen delete of one version cannot delete another",
    good: false,
    history: [
      op(1, 2, put("a"), written(1, false)),
      op(3, 4, remove({ kind: "version", version: 1 }), unknown),
      op(5, 6, get, saw("a", 1)),
      op(7, 8, put("b"), written(2, true)),
      op(9, 10, get, absent),
    ],
  },
  {
    name: "a delete of nothing while a put is on its way",
    good: true,
    history: [op(1, 6, put("a"), written(1, false)), op(2, 3, remove(), absent), op(4, 5, get, saw("a", 1))],
  },
];

for (const { name, good, history } of CASES) {
  Deno.test(`linearizability: ${name}: ${good ? "accepted" : "rejected"} by both checkers`, () => {
    const expected = good ? "linearizable" : "violation";
    assertEquals(checkGeneral(history).kind, expected, "general checker");
    assertEquals(checkByVersion(history).kind, expected, "checker by version");
  });
}

/** A history of a correct key: each operation takes effect at a moment between its call and its return. */
function correctHistory(random: SeededRandom, operations: number): KeyOperation[] {
  const planned = Array.from({ length: operations }, (_, i) => {
    const times = [random.number(), random.number(), random.number()].map((t) => t * operations / 4 + i);
    const [callAt, atMs, returnAt] = times.sort((a, b) => a - b) as [number, number, number];
    return { i, callAt, atMs, returnAt };
  });
  let value: { value: string; version: number } | undefined;
  let lsn = 0;
  return planned.sort((a, b) => a.atMs - b.atMs).map(({ i, callAt, returnAt }) => {
    lsn += random.below(3);
    const request = randomRequest(random, `v${i}`, value?.version ?? 0, lsn);
    const happens = !random.chance(0.15);
    const lost = !happens || random.chance(0.2);
    let answer: Answer = unknown;
    if (happens) {
      const before = value;
      const condition = request.kind === "get" ? undefined : request.condition;
      if (request.kind === "get") answer = value ? saw(value.value, value.version) : absent;
      else if (condition && (condition.kind === "absent" ? value : condition.version !== value?.version)) {
        answer = conditionFailed(value?.version ?? 0);
      } else if (request.kind === "delete" && !value) answer = absent;
      else {
        lsn++;
        value = request.kind === "put" ? { value: request.value, version: lsn } : undefined;
        answer = written(lsn, before !== undefined);
      }
    } else if (random.chance(0.3)) return op(callAt, returnAt, request, { kind: "failed" });
    return op(callAt, returnAt, request, lost ? unknown : answer);
  });
}

function randomRequest(random: SeededRandom, value: string, version: number, lsn: number): Request {
  const guess = random.chance(0.6) ? version : random.below(lsn + 1);
  const condition: Condition | undefined = random.chance(0.6)
    ? undefined
    : guess === 0 || random.chance(0.4)
    ? { kind: "absent" }
    : { kind: "version", version: guess };
  const kind = random.below(3);
  return kind === 0 ? get : kind === 1 ? put(value, condition) : remove(condition);
}

/** Changes one reply, so that the history may no longer be linearizable. */
function tamper(random: SeededRandom, history: readonly KeyOperation[]): KeyOperation[] {
  const at = random.below(history.length);
  return history.map((operation, i) => {
    if (i !== at) return operation;
    const { answer } = operation;
    const version = 1 + random.below(12);
    if (answer.kind === "value") {
      return { ...operation, answer: random.chance(0.5) ? absent : saw(answer.value, version) };
    }
    if (answer.kind === "absent" && operation.request.kind === "delete") {
      return { ...operation, answer: written(version, true) };
    }
    if (answer.kind === "absent") {
      const puts = history.flatMap((other) => other.request.kind === "put" ? [other.request.value] : []);
      return puts.length === 0 ? operation : { ...operation, answer: saw(random.pick(puts), version) };
    }
    if (answer.kind === "written") return { ...operation, answer: written(answer.version, !answer.existed) };
    if (answer.kind === "condition-failed") return { ...operation, answer: conditionFailed(version) };
    return { ...operation, answer: { kind: "failed" } };
  });
}

Deno.test("linearizability: both checkers agree on random histories, valid and mutated", () => {
  const counts = { linearizable: 0, violation: 0, "gave-up": 0 };
  for (let seed = 0; seed < 3000; seed++) {
    const random = new SeededRandom(seed);
    const good = correctHistory(random, 2 + random.below(9));
    assertEquals(checkByVersion(good).kind, "linearizable", `seed ${seed}\n${good.map(describe).join("\n")}`);
    const history = tamper(random, random.chance(0.5) ? good : tamper(random, good));
    const general = checkGeneral(history);
    counts[general.kind]++;
    if (general.kind === "gave-up") continue;
    assertEquals(
      checkByVersion(history).kind,
      general.kind,
      `seed ${seed}\n${history.map(describe).join("\n")}`,
    );
  }
  assert(counts.linearizable > 300 && counts.violation > 300, `one-sided: ${JSON.stringify(counts)}`);
  assert(counts["gave-up"] < 100, `gave up: ${JSON.stringify(counts)}`);
});

Deno.test("linearizability: the checker by version handles long histories with many unknown outcomes", () => {
  for (let seed = 0; seed < 3; seed++) {
    const history = correctHistory(new SeededRandom(`long ${seed}`), 60).map((operation, i) => ({
      ...operation,
      answer: i % 4 === 0 && operation.request.kind !== "get" && operation.answer.kind === "written"
        ? unknown
        : operation.answer,
    }));
    assertEquals(checkByVersion(history).kind, "linearizable");
  }
});

Deno.test("linearizability: exceeding the search limit is reported as giving up, not as passing", () => {
  const history = correctHistory(new SeededRandom(7), 10);
  assertEquals(checkGeneral(history, 2).kind, "gave-up");
  assertEquals(checkByVersion(history, 0).kind, "gave-up");
});

function record(
  key: string,
  callUs: number,
  returnUs: number,
  request: Request,
  answer: Answer,
  error?: string,
): OperationRecord {
  return { client: "c1", key, request, answer, callUs, returnUs, epoch: undefined, error };
}

function recordsOf(all: readonly OperationRecord[]): Records {
  const records = new Records();
  all.forEach((each) => records.add(each));
  return records;
}

const HISTORY: readonly OperationRecord[] = [
  record("a", 0, 100, put("1"), written(1, false)),
  record("b", 50, 90, put("strange é\n"), written(2, false)),
  record("a", 150, 2000, put("3", { kind: "version", version: 1 }), unknown, "outcome-unknown"),
  record("a", 1500, 1700, get, failed, "unavailable"),
  record("b", 200, 240, put("4", { kind: "absent" }), conditionFailed(2)),
  record("a", 2100, 2300, get, saw("3", 7)),
  record("b", 300, 350, get, saw("strange é\n", 2)),
  record("b", 400, 440, remove({ kind: "version", version: 2 }), written(3, true)),
  record("b", 500, 530, remove(), absent),
];

Deno.test("history: an operation round-trips through its line", () => {
  for (const each of HISTORY) {
    assertEquals(recordOf(lineOf(each), "line 1"), each);
    assertEquals(lineOf(each).indexOf("\n"), lineOf(each).length - 1);
  }
  assertEquals(
    lineOf({ ...HISTORY[7]!, epoch: 2 }),
    '{"client":"c1","key":"b","request":"delete","ifVersion":2,"answer":"written","version":3,"existed":true,' +
      '"epoch":2,"callUs":400,"returnUs":440}\n',
  );
});

Deno.test("history: an invalid line is refused with its position and the reason", () => {
  const good = JSON.parse(lineOf(HISTORY[0]!));
  const cases: [unknown, RegExp][] = [
    [{ ...good, request: "take" }, /take/],
    [{ ...good, answer: "absent" }, /no answer "absent"/],
    [{ ...good, answer: "condition-failed" }, /no answer "condition-failed"/],
    [{ ...good, answer: "toString" }, /toString/],
    [{ ...good, version: "1" }, /"version" is not a non-negative number/],
    [{ ...good, returnUs: -1 }, /returnUs/],
    [{ ...good, callUs: 200 }, /returnUs is before callUs/],
    [{ ...good, key: undefined }, /"key" is not a string/],
    [null, /not a JSON object/],
  ];
  for (const [line, reason] of cases) {
    const error = assertThrows(() => recordOf(JSON.stringify(line), "run.jsonl:7"), Error);
    assert(reason.test(error.message) && error.message.startsWith("run.jsonl:7 "), error.message);
  }
  assertThrows(() => recordOf(lineOf(HISTORY[0]!).slice(0, 40), "run.jsonl:7"), Error, "run.jsonl:7 ");
});

Deno.test("history: watch events round-trip, and invalid ones are refused", () => {
  const changes: Told[] = [
    { type: "gap" },
    { type: "put", version: 3, value: "1" },
    { type: "delete", version: 4 },
  ];
  const line = { told: "a", readyUs: 7, changes };
  assertEquals(toldOf(lineOfTold(line), "line 1"), line);
  assertEquals(toldOf(lineOf(HISTORY[0]!), "line 1"), undefined);
  const wrong = [{ told: 1 }, { readyUs: "7" }, { changes: {} }, { changes: [{ type: "put", version: 3 }] }];
  for (const part of wrong) {
    const text = JSON.stringify({ ...line, ...part });
    assertThrows(
      () => toldOf(text, "run.jsonl:7"),
      KvError,
      "run.jsonl:7 is not a valid line of watch events",
    );
  }
});

Deno.test("records: operations round-trip, grouped by key", () => {
  const keys = [...recordsOf(HISTORY).byKey()];
  assertEquals(keys.map(([key]) => key), ["a", "b"]);
  for (const [key, operations] of keys) {
    const expected = HISTORY.filter((each) => each.key === key);
    assertEquals(
      operations,
      expected.map(({ request, answer, callUs, returnUs, client }) => ({
        request,
        answer,
        callAt: callUs,
        returnAt: returnUs,
        client,
      })),
    );
  }
});

Deno.test("verdict: counts by kind and reply, pauses, and latencies", () => {
  const verdict = judge(recordsOf(HISTORY));
  assertEquals([verdict.outcome, verdict.unread, verdict.durationUs], ["not shown", 1, 2300]);
  assertEquals([verdict.operations, verdict.keys, verdict.unknown, verdict.failed], [9, 2, 1, 1]);
  assertEquals(verdict.answers, {
    "put": { written: 2 },
    "put-if": { "unknown": 1, "condition-failed": 1 },
    "get": { failed: 1, value: 2 },
    "delete": { absent: 1 },
    "delete-if": { written: 1 },
  });
  assertEquals(verdict.longestPause, { key: "a", fromUs: 150, lengthUs: 2150 });
  assertEquals(verdict.longestOperationUs, 1850);
  assertEquals(verdict.latency.reads, { p50Us: 50, p99Us: 200, maxUs: 200 });
  assertEquals(verdict.violations, { lost: 0, duplicated: 0, stale: 0, other: 0 });
});

Deno.test("verdict: an open pause lasts to the end of its key's history", () => {
  const down = [
    record("a", 0, 100, get, absent),
    record("a", 200, 700, get, failed),
    record("a", 800, 1300, get, failed),
  ];
  assertEquals(judge(recordsOf(down)).longestPause, { key: "a", fromUs: 200, lengthUs: 1100 });
  assertEquals(judge(recordsOf([])).longestPause, undefined);
});

Deno.test("verdict: lost and duplicated writes count once, bad replies each; examples name the key and operations", () => {
  const verdict = judge(recordsOf([
    record("a", 0, 1, put("1"), written(1, false)),
    record("a", 2, 3, get, absent),
    record("a", 4, 5, get, absent),
    record("b", 0, 1, put("2"), written(1, false)),
    record("b", 2, 3, get, absent),
    record("b", 4, 5, get, absent),
    record("b", 6, 7, get, saw("2", 1)),
    record("c", 0, 1, get, absent),
  ]));
  assertEquals([verdict.outcome, verdict.unread], ["violated", 0]);
  assertEquals(verdict.violations, { lost: 1, duplicated: 0, stale: 2, other: 0 });
  assertEquals(verdict.examples.map(({ key, kind, operations }) => [key, kind, operations.length]), [
    ["a", "lost", 2],
    ["b", "stale", 2],
  ]);
});

Deno.test("verdict: giving up is not passing", () => {
  const atOnce = Array.from({ length: 40 }, (_, i) => record("a", i, 1000 + i, get, absent));
  const verdict = judge(recordsOf(atOnce));
  assertEquals([verdict.outcome, verdict.gaveUp.map(({ key }) => key)], ["not shown", ["a"]]);
  const lost = [record("b", 0, 1, put("2"), written(1, false)), record("b", 2, 3, get, absent)];
  assertEquals(judge(recordsOf([...atOnce, ...lost])).outcome, "violated");
});

Deno.test("verdict: passes only if every key was read after its last write", () => {
  const outcome = (...records: OperationRecord[]) => judge(recordsOf(records)).outcome;
  const write = record("a", 0, 10, put("1"), written(1, false));
  assertEquals(outcome(write, record("a", 10, 12, get, saw("1", 1))), "passed");
  assertEquals(outcome(write, record("a", 9, 12, get, saw("1", 1))), "not shown");
  assertEquals(outcome(write, record("a", 20, 22, get, failed)), "not shown");
  assertEquals(outcome(record("a", 0, 10, put("1"), unknown), record("a", 20, 22, get, absent)), "passed");
});

Deno.test("verdict: a history without any reply means that the cluster was unreachable", () => {
  assertEquals(
    judge(recordsOf([record("a", 0, 10, put("1"), unknown), record("a", 20, 30, get, failed)])).outcome,
    "unreachable",
  );
  assertEquals(judge(recordsOf([])).outcome, "not shown");
});
