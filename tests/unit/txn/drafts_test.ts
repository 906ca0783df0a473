/** Collections stay decoded among the commands of a record: rollbacks are exact, and each row is encoded once. */

import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { type Context, Refusal } from "../../../core/keyspace/context.ts";
import type { Args } from "../../../core/keyspace/protocol/args.ts";
import { openSession } from "../../../core/keyspace/redis/session.ts";
import { Page } from "../../../core/keyspace/tree/page.ts";
import { PageDraft } from "../../../core/keyspace/tree/page_draft.ts";
import { RECENT_LEAVES, recentPage } from "../../../core/keyspace/tree/recent_pages.ts";
import type { RunnableUnit } from "../../../core/txn/batch.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { type Plain, plain } from "../keyspace/memory.ts";
import { Bench, keyIn, type Node } from "./bench.ts";
import { observe } from "./spies.ts";

const LIST = keyIn(0, "list");
const HASH = keyIn(0, "hash");
const ZSET = keyIn(0, "zset");
const ELSEWHERE = keyIn(1, "other");

/** Each run leaves its `replies`, and then calls `end`. */
class Calls implements RunnableUnit {
  readonly keys = [];
  readonly age = 0;
  readonly stay = true;
  readonly connection = 0;
  replies: Plain[] = [];

  constructor(private readonly calls: readonly Args[], private readonly end?: (context: Context) => void) {}

  run(context: Context): Uint8Array {
    const session = openSession(context, 0, 2);
    this.replies = this.calls.map((args) => plain(session.call(args)));
    this.end?.(context);
    return Uint8Array.of(1);
  }
}

function refuse(): never {
  throw new Refusal("invalid", "rolled back");
}

/** Sends again what is not done, as a front end does. */
async function runAll(bench: Bench, node: Node, units: Calls[]): Promise<void> {
  while (units.length > 0) {
    const sent = node.send(undefined, { kind: "write", units });
    do await bench.pass(10); while (sent.reply === undefined && sent.error === undefined);
    assertEquals(sent.error, undefined);
    units = units.filter((_, i) => sent.reply!.results[i]!.result!.$case === "notDone");
  }
}

interface Model {
  list: string[];
  hash: Map<string, string>;
  scores: Map<string, number>;
}

type Step = [call: Args, reply: Plain];

const copyOf = ({ list, hash, scores }: Model): Model => (
  { list: [...list], hash: new Map(hash), scores: new Map(scores) }
);

function ranked({ scores }: Model): string[] {
  return [...scores].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1)).map(([name]) => name);
}

/** Applies a random command to the model. */
function drawStep(random: SeededRandom, model: Model, width: number): Step {
  const { list, hash, scores } = model;
  const below = (count: number) => Math.floor(random.number() * count);
  const name = String(below(150)).padStart(width, "m");
  const value = String(below(1e6)).padEnd(below(2 * width), "v");
  const at = below(list.length);
  const score = (scores.get(name) ?? 0) + 1;
  const isNew = Number(!hash.has(name));
  const steps: (() => Step)[] = [
    () => [["lpush", LIST, value, name], list.unshift(name, value)],
    () => [["rpush", LIST, value, name], list.push(value, name)],
    () => [["lpop", LIST], list.shift() ?? null],
    () => [["lindex", LIST, `${at}`], list[at] ?? null],
    () => {
      if (list.length > 0) list[at] = value;
      return [["lset", LIST, `${at}`, value], list.length > 0 ? "+OK" : "-ERR no such key"];
    },
    () => {
      model.list = list.slice(1, -1);
      return [["ltrim", LIST, "1", "-2"], "+OK"];
    },
    () => {
      hash.set(name, value);
      return [["hset", HASH, name, value], isNew];
    },
    () => [["hdel", HASH, name], Number(hash.delete(name))],
    () => [["hget", HASH, name], hash.get(name) ?? null],
    () => [["expire", HASH, "9999"], Number(hash.size > 0)],
    () => {
      scores.set(name, score);
      return [["zincrby", ZSET, "1", name], `${score}`];
    },
    () => [["zrem", ZSET, name], Number(scores.delete(name))],
    () => [["zrank", ZSET, name], scores.has(name) ? ranked(model).indexOf(name) : null],
  ];
  return steps[below(steps.length)]!();
}

function contentOf(model: Model): Step[] {
  return [
    [["lrange", LIST, "0", "-1"], [...model.list]],
    [["zrange", ZSET, "0", "-1"], ranked(model)],
    [["hmget", HASH, "", ...model.hash.keys()], [null, ...model.hash.values()]],
    [["hlen", HASH], model.hash.size],
  ];
}

for (const width of [3, 30, 300]) {
  Deno.test(`drafts: refusals, trials and lost records leave nothing, with members of ${width} bytes`, async () => {
    await using bench = new Bench();
    const node = await bench.node(0);
    const other = await bench.node(1);
    const random = new SeededRandom(width);
    let model: Model = { list: [], hash: new Map(), scores: new Map() };
    for (let record = 1; record <= 40; record++) {
      const committed = model;
      const isLost = record % 9 === 0;
      const expected: Plain[][] = [];
      const units = Array.from({ length: 20 }, (_, i) => {
        const next = copyOf(model);
        const fate = random.number();
        const steps = i === 0
          ? contentOf(next)
          : Array.from({ length: 6 }, () => drawStep(random, next, width));
        const calls = steps.map(([call]) => call);
        expected.push(steps.map(([, reply]) => reply));
        if (fate < 0.3) return new Calls(calls, refuse);
        model = next;
        // A key of another slot makes the run a trial.
        return new Calls(calls, ({ rows }) => fate > 0.97 && !isLost && rows.read(0, ELSEWHERE));
      });
      if (isLost) {
        node.commits = false;
        node.send(undefined, { kind: "write", units });
        await bench.settle();
        await node.start();
        model = committed;
        continue;
      }
      await runAll(bench, node, units);
      assertEquals(units.map(({ replies }) => replies), expected, `record ${record}`);
      await runAll(bench, other, [new Calls([["incr", ELSEWHERE]])]);
    }
  });
}

Deno.test("drafts: a record decodes and encodes as many pages for 100 commands as for 2", async () => {
  await using bench = new Bench();
  const node = await bench.node(0);
  const names = Array.from({ length: 1000 }, (_, i) => `member ${i}`);
  const fill = [
    ["rpush", LIST, ...names],
    ["hset", HASH, ...names.flatMap((name) => [name, "0"])],
    ["zadd", ZSET, ...names.flatMap((name) => ["0", name])],
  ];
  await runAll(bench, node, fill.map((call) => new Calls([call])));
  const costOf = async (count: number, call: (i: number) => Args) => {
    const cost = { decoded: 0, encoded: 0 };
    using _decoded = observe(Page, "decode", () => cost.decoded++);
    using _copied = observe(Page.prototype, "spliced", () => cost.encoded++);
    using _encoded = observe(PageDraft.prototype, "writeTo", () => cost.encoded++);
    await runAll(bench, node, Array.from({ length: count }, (_, i) => new Calls([call(i)])));
    return cost;
  };
  const loads: ((i: number) => Args)[] = [
    (i) => i % 2 === 0 ? ["rpush", LIST, "x"] : ["rpop", LIST],
    (i) => i % 2 === 0 ? ["hincrby", HASH, "n", "1"] : ["expire", HASH, "9999"],
    () => ["zincrby", ZSET, "1", "leader"],
  ];
  for (const call of loads) {
    for (let warmUp = 0; warmUp < 2; warmUp++) await costOf(2, call);
    const few = await costOf(2, call);
    assert(few.encoded > 0 && few.encoded <= 4, `${few.encoded} pages encoded`);
    assertEquals(await costOf(100, call), few);
  }
});

Deno.test("drafts: a page stays decoded only for the same bytes, and within the bounds", () => {
  const id = "i".repeat(12);
  const { bytes } = Page.of(0, [{ key: "k", value: "v" }]);
  const decode = (from: Uint8Array) => recentPage(id, 1, 0).decode(from, 0);
  decode(bytes);
  assertStrictEquals(decode(bytes), decode(bytes));
  assert(decode(bytes) !== decode(bytes.slice()));
  const kept = decode(bytes);
  for (let number = 2; number < 2 + RECENT_LEAVES; number++) recentPage(id, number, 0);
  assert(decode(bytes) !== kept);
  const ofLargeBuffer = new Uint8Array(1 << 20).subarray(0, 2);
  assert(decode(ofLargeBuffer) !== decode(ofLargeBuffer));
});
