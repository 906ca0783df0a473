import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { crazyloop, tallyText } from "../../../commands/bench.ts";
import {
  DEFAULT_MIX,
  drawRequest,
  parseMix,
  runCheck,
  type RunOptions,
} from "../../../commands/bench/load.ts";
import type { PortReader } from "../../../commands/bench/recorder.ts";
import type { OperationRecord } from "../../../core/check/records.ts";
import { judge } from "../../../core/check/verdict.ts";
import type {
  GetOptions,
  Listed,
  Sum,
  Versioned,
  WriteOptions,
  WriteResult,
} from "../../../core/client/api.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Clock } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";
import { FakeClient, kv, nameOf } from "./fake.ts";

const DUMP_OF_SEQUENTIAL = `DUMPING ALL!!!
-------Data server 127.0.0.1:43309 with label 0-------
    key: bench:os value: 100 label: 5
    key: bench:ds value: 98 label: 119

-------Data server 127.0.0.1:39755 with label 68-------
    key: bench:ca value: 97 label: 76

`;

async function withKeys(): Promise<FakeClient> {
  const client = new FakeClient();
  for (
    const [key, value] of [
      ["b", "2"],
      ["c", "3"],
      ["e", "4"],
      ["bench:os", "100"],
      ["bench:ds", "98"],
    ] as const
  ) {
    await client.put(key, value);
  }
  return client;
}

Deno.test("sequential prints every operation and the dump", async () => {
  const { code, stdout, stderr } = await kv(await withKeys(), ["bench", "sequential"]);
  assertEquals([code, stderr], [0, ""]);
  assertEquals(
    stdout,
    `get key: bench:os, err: <nil>, val: 100
del key: bench:ds err: <nil>
put key: bench:os val: 100 err: <nil>
put key: bench:ds val: 98 err: <nil>
put key: bench:ca val: 97 err: <nil>
put key: bench:st val: 96 err: <nil>
del key: bench:st err: <nil>
get key: bench:os, err: <nil>, val: 100
get key: bench:ds, err: <nil>, val: 98
get key: bench:ca, err: <nil>, val: 97
get key: bench:st, err: not found, val: \n` + DUMP_OF_SEQUENTIAL,
  );
});

Deno.test("concurrent: a writer and three numbered readers, then the dump", async () => {
  const { code, stdout } = await kv(await withKeys(), ["bench", "concurrent"]);
  assertEquals(code, 0);
  const [before, after] = stdout.split("DUMPING ALL!!!\n");
  const lines = before!.trimEnd().split("\n");
  const puts = lines.filter((line) => line.startsWith("put"));
  assertEquals(lines[0], "put key: bench:os val: 100 err: <nil>");
  assertEquals(puts, ["100", "99", "98", "97"].map((value) => `put key: bench:os val: ${value} err: <nil>`));
  const gets = lines.filter((line) =>
    /^[123] get key: bench:os, err: <nil>, val: (100|99|98|97)$/.test(line)
  );
  assertEquals(gets.length, 14);
  assertEquals(lines.length, 18);
  assertStringIncludes(after!, "    key: bench:os value: 97 label: 5\n");
});

Deno.test("an operation that fails is printed with its error, the others run, and the exit code shows it", async () => {
  const client = await withKeys();
  client.failing.set("bench:ca", new KvError("unavailable", "slot 76 is unavailable"));
  const { code, stdout } = await kv(client, ["bench", "sequential"]);
  assertEquals(code, 3);
  assertStringIncludes(stdout, "put key: bench:ca val: 97 err: slot 76 is unavailable\n");
  assertStringIncludes(stdout, "get key: bench:ca, err: slot 76 is unavailable, val: \n");
  assertStringIncludes(stdout, "get key: bench:st, err: not found, val: \n");

  client.failing.set("bench:ca", new KvError("damaged", "slot 76 is damaged"));
  client.failing.set("list", new KvError("unavailable", "no dump"));
  const both = await kv(client, ["bench", "sequential"]);
  assertEquals([both.code, both.stderr], [6, "no dump\n"], "the first error counts");
});

/** A clock that advances only by sleeping, and by `operationMs` at each reading. */
function steppingClock(operationMs: number): Clock {
  let nowMs = 0;
  const unused = () => {
    throw new Error("not used here");
  };
  return {
    monotonicMs: () => nowMs += operationMs,
    recentMs: unused,
    wallMs: unused,
    after: unused,
    afterTurn: unused,
    every: unused,
    inSlice: unused,
    nextSlice: unused,
    sleep(delayMs) {
      nowMs += delayMs;
      return Promise.resolve();
    },
  };
}

function loop(
  client: FakeClient,
  clock: Clock,
  bounds: { count?: number; seconds?: number },
  stop?: Promise<void>,
) {
  let printed = "";
  const bench = { client, print: (text: string) => void (printed += text) };
  const forever = new Promise<void>(() => {});
  return crazyloop(bench, clock, { ...bounds, intervalMs: 100 }, stop ?? forever).then((tally) => ({
    tally,
    printed,
  }));
}

Deno.test("crazyloop prints each outcome and a running tally, up to its count", async () => {
  const { tally, printed } = await loop(new FakeClient(), steppingClock(1), { count: 27 });
  assertEquals([tally.operations, tally.errors], [27, 0]);
  const lines = printed.trimEnd().split("\n");
  assertEquals(lines.slice(0, 5), [
    "put key: bench:os val: 0 err: <nil>",
    "put key: bench:ds val: 0 err: <nil>",
    "put key: bench:ca val: 0 err: <nil>",
    "put key: bench:st val: 0 err: <nil>",
    "get key: bench:os, err: <nil>, val: 0",
  ]);
  assertEquals(lines.filter((line) => /^(put|get|del) key/.test(line)).length, 27);
  assertEquals(lines.filter((line) => line.startsWith("del key")).length, 3);
  assertMatch(printed, /\noperations: 11 errors: 0 longest pause: \d+ ms\nput key/);
});

Deno.test("crazyloop: a pause lasts from the first failed attempt to the next success", async () => {
  const client = new FakeClient();
  for (const key of ["bench:ds", "bench:ca"]) client.failing.set(key, new KvError("unavailable", "down"));
  const { tally } = await loop(client, steppingClock(0), { count: 4 });
  assertEquals([tally.operations, tally.errors, tally.longestPauseMs], [4, 2, 200]);
  assertEquals(tallyText(tally), "operations: 4 errors: 2 longest pause: 200 ms\n");
});

Deno.test("crazyloop ends after its duration, and when it is stopped", async () => {
  assertEquals((await loop(new FakeClient(), steppingClock(0), { seconds: 1 })).tally.operations, 10);
  const stopped = await loop(new FakeClient(), steppingClock(0), {}, Promise.resolve());
  assertEquals(stopped.tally.errors, 0);
});

Deno.test("kv bench crazyloop ends with the tally", async () => {
  const { code, stdout } = await kv(new FakeClient(), [
    "bench",
    "crazyloop",
    "--count",
    "3",
    "--interval-ms",
    "0",
  ]);
  assertEquals(code, 0);
  assertMatch(stdout.trimEnd().split("\n").at(-1)!, /^operations: 3 errors: 0 longest pause: \d+ ms$/);
});

Deno.test("kv bench crazyloop: when all failed, the exit code is that of the last error", async () => {
  const client = new FakeClient();
  for (const key of ["bench:os", "bench:ds"]) client.failing.set(key, new KvError("unavailable", "down"));
  const words = ["bench", "crazyloop", "--interval-ms", "0", "--count"];
  assertEquals((await kv(client, [...words, "2"])).code, 3);
  assertEquals((await kv(client, [...words, "3"])).code, 0, "the third key answers");
});

for (
  const [words, message] of [
    [["sequential", "--count", "3"], "--count is not for kv bench sequential"],
    [["crazyloop", "--keep", "--count", "1"], "--keep is not for kv bench crazyloop"],
    [["concurrent", "--output", "json"], "--output is not for kv bench concurrent"],
    [["check", "--interval-ms", "5"], "--interval-ms is not for kv bench check"],
    [
      ["check", "--seconds", "201", "--rate", "100000"],
      "are too many: kv can check 20000000. With --rate 100000, give at most --seconds 200",
    ],
  ] as const
) {
  Deno.test(`kv bench ${words.join(" ")}: ${message}`, async () => {
    const { code, stdout, stderr } = await kv(new FakeClient(), ["bench", ...words]);
    assertEquals([code, stdout], [2, ""]);
    assertStringIncludes(stderr, message);
  });
}

/** `kv bench check` against correct clusters, and against faulty ones, whose faults it must detect. */

const OPTIONS: RunOptions = {
  rate: 3000,
  durationMs: 300,
  clients: 2,
  keys: 10,
  timeoutMs: 1000,
  mix: parseMix(DEFAULT_MIX),
  keepKeys: false,
  prefix: "check-test",
};

/** Runs on a simulated clock, so that the history does not depend on the machine's speed. */
async function run(
  client: FakeClient,
  changes: Partial<RunOptions> = {},
  stopAfterMs = Infinity,
  ports?: PortReader,
) {
  const random = new SeededRandom("check");
  const scheduler = new Scheduler(random.fork("events"));
  const clock = new SimClock(new SimProcess(scheduler, "check"), random.fork("clock"));
  client.ports = { clock, random: random.fork("client") };
  const kept: OperationRecord[] = [];
  const lines: string[] = [];
  const running = runCheck(
    { ...OPTIONS, ...changes },
    {
      clock,
      random,
      connect: () => Promise.resolve(client),
      ports,
      keep: (record) => kept.push(record),
      report: (line) => lines.push(line),
      stop: stopAfterMs < Infinity ? clock.sleep(stopAfterMs) : new Promise(() => {}),
    },
  );
  let hasEnded = false;
  void Promise.allSettled([running]).then(() => hasEnded = true);
  assert(await scheduler.runUntil(() => hasEnded, 600_000), "the run has not ended");
  const { records, watched } = await running;
  return { kept, lines, verdict: judge(records, watched) };
}

/** Counts puts of the load, and does something else every so often. */
abstract class Faulty extends FakeClient {
  puts = 0;

  constructor(private readonly period = 10) {
    super();
  }

  override put(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    return ++this.puts % this.period === 0 ? this.fault(key, value, options) : super.put(key, value, options);
  }

  /** A put that is executed correctly. */
  carryOut(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    return super.put(key, value, options);
  }

  abstract fault(key: string, value: string, options?: WriteOptions): Promise<WriteResult>;
}

class Losing extends Faulty {
  override async fault(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    const name = nameOf(key);
    const before = this.entries.get(name);
    const result = await this.carryOut(key, value, options);
    if (before !== undefined) this.entries.set(name, before);
    return result;
  }
}

class Doubling extends Faulty {
  override async fault(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    const result = await this.carryOut(key, value, options);
    this.ports.clock.after(20, () => void this.carryOut(key, value));
    return result;
  }
}

class Stale extends FakeClient {
  /** By key, the value that an acknowledged put has replaced. */
  readonly #before = new Map<string, Listed>();
  #gets = 0;
  #stale = 0;

  override async put(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    const before = this.entries.get(nameOf(key));
    const result = await super.put(key, value, options);
    if (before !== undefined && result.outcome === "updated") this.#before.set(key, before);
    return result;
  }

  override get(key: string): Promise<Versioned | undefined> {
    const before = this.#before.get(key);
    // Few and early: were the last read of a key stale, its last write would look lost.
    if (before === undefined || ++this.#gets % 5 !== 0 || this.#stale === 5) return super.get(key);
    this.#stale++;
    return Promise.resolve(before);
  }
}

/** Replies to requests with an old ring as if nothing had been written, or refuses them. */
class Deposed extends FakeClient {
  constructor(private readonly refuses: boolean) {
    super();
  }

  override get(key: string, options?: GetOptions): Promise<Versioned | undefined> {
    if (options?.ring === undefined) return super.get(key);
    return this.refuses
      ? Promise.reject(new KvError("wrong-owner", "another node owns it"))
      : Promise.resolve(undefined);
  }
}

/** Drops a change now and then. */
class Silent extends FakeClient {
  override watch(what: Parameters<FakeClient["watch"]>[0]): ReturnType<FakeClient["watch"]> {
    const changes = super.watch(what);
    const { next } = changes;
    let told = 0;
    changes.next = async () => {
      if (++told % 50 === 0) await next.call(changes);
      return await next.call(changes);
    };
    return changes;
  }
}

class FailingAfterAll extends Faulty {
  override async fault(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    await this.carryOut(key, value, options);
    throw new KvError("unavailable", "nothing was done, it says");
  }
}

/** Correct: every second write with an unknown outcome is applied, some of them later. */
class Forgetful extends Faulty {
  #adds = 0;

  override async fault(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
    if (this.puts % 80 === 0) await this.carryOut(key, value, options);
    else if (this.puts % 120 === 0) this.ports.clock.after(50, () => void this.carryOut(key, value, options));
    throw new KvError("outcome-unknown", "who knows");
  }

  override async add(key: string, by?: number): Promise<Sum> {
    const sum = await super.add(key, by);
    if (++this.#adds % 5 === 0) throw new KvError("outcome-unknown", "who knows");
    return sum;
  }
}

Deno.test("check: a correct cluster passes, at the rate asked for, and is left without the keys", async () => {
  const client = new FakeClient();
  const { verdict, kept } = await run(client);
  assertEquals([verdict.outcome, verdict.unread, verdict.keys, verdict.failed], ["passed", 0, 20, 0]);
  const asked = kept.filter(({ client }) => client !== "time");
  assertEquals(asked.length, verdict.operations);
  assert(asked.length < kept.length, "some values go by themselves");
  const ofLoad = asked.filter(({ client }) => client !== "list" && client !== "last").length;
  assert(ofLoad >= 900 && ofLoad <= 902, `${ofLoad} operations`);
  assert(verdict.told! > 100, `${verdict.told} changes reported`);
  assertEquals(
    kept.filter(({ client }) => client === "last").map(({ key }) => key).sort(),
    [
      ...new Set(kept.map(({ key }) => key)),
    ].sort(),
  );
  assertEquals(client.entries.size, 0);
  for (const kind of ["get", "put", "delete", "put-if", "delete-if", "add"] as const) {
    assert(verdict.answers[kind], kind);
  }
});

Deno.test("check: the keys are left when that is asked for", async () => {
  const client = new FakeClient();
  await run(client, { keepKeys: true, durationMs: 100 });
  assert(client.entries.size > 0);
});

Deno.test("check: a watch that drops changes is detected", async () => {
  const { verdict } = await run(new Silent());
  assertEquals([verdict.outcome, Object.values(verdict.violations)], ["violated", [0, 0, 0, 0]]);
  assertMatch(verdict.mistold[0]!.reason, /^version \d+ was (skipped before version \d+|never reported)$/);
});

Deno.test("check: a cluster that loses writes is detected", async () => {
  const { verdict } = await run(new Losing());
  assertEquals(verdict.outcome, "violated");
  // Unless it is overwritten, a lost write looks like stale reads.
  const { lost, stale } = verdict.violations;
  assert(lost + stale > 0, JSON.stringify(verdict.violations));
});

Deno.test("check: a cluster that applies retries twice is detected", async () => {
  const { verdict } = await run(new Doubling(), { durationMs: 1500 });
  assertEquals(verdict.outcome, "violated");
  assert(verdict.violations.duplicated > 0, JSON.stringify(verdict.violations));
});

Deno.test("check: a cluster that serves stale reads is detected", async () => {
  const { verdict } = await run(new Stale());
  assertEquals(verdict.outcome, "violated");
  assert(verdict.violations.stale > 0, JSON.stringify(verdict.violations));
});

Deno.test("check: a node that has lost its keys must refuse, and that is no failure", async () => {
  assertEquals((await run(new Deposed(false))).verdict.outcome, "violated");
  const { outcome, failed } = (await run(new Deposed(true))).verdict;
  assertEquals([outcome, failed], ["passed", 0]);
});

Deno.test("check: a cluster that applies a write that it reported as not done is detected", async () => {
  const { verdict } = await run(new FailingAfterAll());
  assertEquals(verdict.outcome, "violated");
  assertStringIncludes(verdict.examples.map(({ reason }) => reason).join("\n"), "a failed write is visible");
});

Deno.test("check: unknown outcomes, applied or not, early or late, are no violation", async () => {
  const { verdict } = await run(new Forgetful());
  assertEquals(verdict.outcome, "passed", JSON.stringify(verdict.examples));
  assert(verdict.unknown > 5, `${verdict.unknown} unknown`);
});

Deno.test("check: a key that cannot be read in the end, or no answer at all, is not a pass", async () => {
  const client = new FakeClient();
  client.failing.set("check-test-3", new KvError("unavailable", "slot 7 is unavailable"));
  const { verdict } = await run(client);
  assertEquals([verdict.outcome, verdict.unread], ["not shown", 1]);
  assertEquals(verdict.longestPause?.key, "check-test-3");
  const down = new KvError("unavailable", "down");
  for (let i = 0; i < 10; i++) {
    for (const key of [`check-test-${i}`, `check-test-sum-${i}`, "list"]) client.failing.set(key, down);
  }
  assertEquals((await run(client, { durationMs: 50 })).verdict.outcome, "unreachable");
});

Deno.test("check: a history that cannot be saved ends the run", async () => {
  let error: unknown;
  await runCheck(OPTIONS, {
    clock: systemClock,
    random: new SeededRandom("check"),
    connect: () => Promise.resolve(new FakeClient()),
    keep: () => {
      throw new Error("disk full");
    },
    report: () => {},
    stop: new Promise(() => {}),
  }).catch((thrown) => error = thrown);
  assertMatch(String(error), /disk full/);
});

Deno.test("check: a stopped run still gets its verdict", async () => {
  const { verdict } = await run(new FakeClient(), { durationMs: 60_000 }, 50);
  assertEquals(verdict.outcome, "passed");
});

Deno.test("kv bench check: verdict, exit code and history; --verify comes to the same verdict", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const path = `${directory}/run.jsonl`;
    const words = ["bench", "check", "--output", "json"];
    const client = new Losing(1);
    const load = ["--seconds", "2", "--rate", "1000", "--keys", "5", "--history", path];
    const { code, stdout, stderr } = await kv(client, [...words, ...load]);
    const verdict = JSON.parse(stdout);
    assertEquals([code, verdict.verdict, verdict.linearizable], [1, "violated", "no"]);
    assertMatch(
      stderr,
      /^\d+ s: \d+ operations\/s, 0 failed, 0 of unknown outcome, 0 in flight, longest pause/m,
    );
    const verified = await kv(client, [...words, "--verify", path]);
    assertEquals([verified.code, { ...JSON.parse(verified.stdout), told: verdict.told }], [1, verdict]);
    Deno.writeTextFileSync(path, '{"client":"c1"}\n');
    const bad = await kv(client, [...words, "--verify", path]);
    assertEquals(bad.code, 2);
    assertMatch(bad.stderr, /run\.jsonl:1 is not a valid operation of a history/);
    Deno.writeTextFileSync(path, "");
    const empty = await kv(client, ["bench", "check", "--verify", path]);
    assertEquals(empty.code, 6);
    assertMatch(empty.stdout, /verdict: not shown: there are no operations\n$/);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

/** Runs the check with a Redis port that reads the client's keys, and passes each result through `alter`. */
function runWithPort(
  client: FakeClient,
  alter: (value: string | null, key: string) => string | null | undefined,
) {
  const get = async (key: string) => {
    const found = await client.get(key);
    return alter(found === undefined ? null : new TextDecoder().decode(found.value), key);
  };
  return run(client, { mix: parseMix("get=50,put=40,delete=10") }, Infinity, { get });
}

Deno.test("check: gets through a Redis port get their versions, and the client makes up for a silent one", async () => {
  let gets = 0;
  const { kept, verdict } = await runWithPort(
    new FakeClient(),
    (value) => ++gets % 2 === 0 ? value : undefined,
  );
  assertEquals([verdict.outcome, verdict.failed, verdict.unknown], ["passed", 0, 0]);
  const atPort = kept.filter(({ client }) => client.endsWith(" by GET"));
  assertEquals(atPort.length, Math.floor(gets / 2));
  assert(atPort.filter(({ answer }) => answer.kind === "value").length > 50);
});

Deno.test("check: a Redis port that lags, or invents a value, is found", async () => {
  const seen = new Map<string, string | null>();
  const lagging = await runWithPort(new FakeClient(), (value, key) => {
    const before = seen.get(key) ?? value;
    seen.set(key, value);
    return before;
  });
  assertEquals(lagging.verdict.outcome, "violated");
  assert(lagging.verdict.violations.stale > 0);
  const inventing = await runWithPort(new FakeClient(), () => "999999");
  assertEquals(inventing.verdict.examples[0]?.reason, "no client wrote this value");
});

Deno.test("check: a Redis port may show a put whose outcome is unknown", async () => {
  class Unsure extends Faulty {
    override async fault(key: string, value: string, options?: WriteOptions): Promise<WriteResult> {
      await this.carryOut(key, value, options);
      throw new KvError("outcome-unknown", "no reply");
    }
  }
  const { kept, verdict } = await runWithPort(new Unsure(), (value) => value);
  assertEquals(verdict.outcome, "passed");
  assert(kept.some(({ request, answer }) => request.kind === "get" && answer.kind === "unknown"));
});

Deno.test("kv bench check: the text ends with the verdict", async () => {
  const { code, stdout } = await kv(new FakeClient(), ["bench", "check", "--seconds", "1", "--keys", "5"]);
  assertEquals(code, 0);
  assertMatch(stdout, /\nlost writes: 0\nduplicated writes: 0\nstale reads: 0\nother violations: 0\n/);
  assertMatch(stdout, /\nlinearizable: yes\nverdict: passed\n$/);
});

Deno.test("mix: weights are parsed and followed, and errors are named", () => {
  const random = new SeededRandom("mix");
  const drawn = Array.from(
    { length: 1000 },
    () => drawRequest(parseMix("get=1,put-if=3"), random, () => "1", 7),
  );
  const gets = drawn.filter(({ kind }) => kind === "get").length;
  assert(gets > 200 && gets < 300, `${gets} gets`);
  assert(drawn.every((each) => each.kind === "get" || (each.kind === "put" && each.condition !== undefined)));
  assertThrows(() => parseMix("gets=1"), Error, 'knows no "gets"; did you mean "get"?');
  assertThrows(() => parseMix("get"), Error, 'not "get"');
  assertThrows(() => parseMix("get=0"), Error, "needs a weight above 0");
});
