/** What a round costs when large keys are in awkward states, and that the target is equal afterwards. */

import { assertEquals, assertLess, assertRejects } from "@std/assert";
import { startEmptyCopy } from "./export_world.ts";
import type { TypedKey } from "./typed_keys.ts";
import { fuzz } from "../fuzz.ts";
import { eventually } from "../../e2e/harness/process.ts";
import { range } from "../../releases/connection.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { KeysDiffer } from "../../../core/bulk/outbound/verifier.ts";

const SIZE = 3000;
const VALUE = "v".repeat(60);
const keyOf = (type: TypedKey["type"]): TypedKey => ({ db: 2, key: "k", type, commands: [] });
const repeated = (count: number, command: (i: number) => string) => range(count).map(command).join("; ");
const entries = (from: number, count: number) => repeated(count, (i) => `XADD k ${from + i} f ${VALUE}`);
const read = (consumer: string, count: number) => `XREADGROUP GROUP g ${consumer} COUNT ${count} STREAMS k >`;

const STREAM = `${entries(1, SIZE)}; XGROUP CREATE k g 0`;
const LIST = repeated(SIZE, (i) => `RPUSH k ${i}${VALUE}`);

/** The type of a large key, the commands that make it, and small changes, one for each round. */
const CASES: Record<string, readonly [TypedKey["type"], string, ...string[]]> = {
  "a pending entry that was trimmed away": [
    "stream",
    `${STREAM}; ${read("crashed", 1)}; XTRIM k MINID 5`,
    `${entries(SIZE + 1, 2)}; ${read("live", 2)}`,
    "XNACK k g FAIL IDS 1 1",
    "XACK k g 1",
  ],
  "a long list of pending entries": [
    "stream",
    `${STREAM}; ${read("slow", SIZE - 9)}`,
    `${read("live", 3)}; XACK k g 7 8; XCLAIM k g live 0 9`,
    "XNACK k g SILENT IDS 2 21 20",
    "XGROUP CREATE k other $; XGROUP CREATECONSUMER k g idle; XGROUP DELCONSUMER k g live",
  ],
  "pending entries without any entry": [
    "stream",
    `${STREAM}; ${read("slow", SIZE)}; XTRIM k MAXLEN 0`,
    `${entries(SIZE + 1, 2)}; ${read("live", 2)}; XTRIM k MAXLEN 0`,
  ],
  "entries that are delivered and deleted within a round": [
    "stream",
    `${STREAM}; XGROUP SETID k g $`,
    `${entries(SIZE + 1, 3)}; ${read("live", 3)}; XDEL k ${SIZE + 2}`,
    `XGROUP SETID k g 0; ${read("live", 2)}; XTRIM k MINID 4`,
  ],
  "entries that are trimmed around a pending one": [
    "stream",
    `${STREAM}; ${read("live", 9)}; XACK k g 2 3 5`,
    "XTRIM k MINID 8 ACKED; XACK k g 4",
  ],
  "producers whose entries are deleted, or whose window changes": [
    "stream",
    STREAM,
    "XIDMPRECORD k p one 5; XDEL k 5",
    "XCFGSET k IDMP-MAXSIZE 7",
  ],
  "changes in the middle of a list": [
    "list",
    LIST,
    "LSET k 1500 x",
    `LREM k 1 1000${VALUE}; LINSERT k AFTER 2000${VALUE} y; LINSERT k AFTER y z`,
  ],
  "a change that leaves the parent of its leaf alone": [
    "hash",
    repeated(SIZE, (i) => `HSET k ${i} ${VALUE}`),
    `HSET k 7 ${VALUE.toUpperCase()}`,
  ],
  "a hash with few, long fields": [
    "hash",
    repeated(100, (i) => `HSET k ${i} ${VALUE.repeat(50)}`),
    "HSET k 7 short",
    "HDEL k 8",
  ],
};

for (const [name, [type, start, ...changes]] of Object.entries(CASES)) {
  Deno.test(`patches: a round costs what has changed: ${name}`, needs("redis-8"), async () => {
    await using stack = new AsyncDisposableStack();
    const { round, run, assertSame, last } = await startEmptyCopy(stack, REFERENCE_REDIS);
    run(start);
    const whole = await round(true);
    assertEquals(last.heavyKeys.map(({ isWhole }) => isWhole), [true]);
    for (const change of changes) {
      run(change);
      assertLess(await round(), whole / 30, change);
      assertEquals(last.heavyKeys, []);
      await assertSame([keyOf(type)]);
    }
  });
}

Deno.test("patches: a hash whose fields expire is not read back whole", needs("redis-8"), async () => {
  await using stack = new AsyncDisposableStack();
  const { round, run, redis, target } = await startEmptyCopy(stack, REFERENCE_REDIS);
  run(repeated(SIZE, (i) => `HSET k ${i} ${VALUE}`));
  const whole = await round(true);
  run("HSETEX k PX 50 FIELDS 2 brief 1 7 2; HSETEX k EX 9000 FIELDS 1 lasting 1");
  await redis.send("SELECT", "2");
  const ask = target.ask.bind(target);
  target.ask = async (...question) => {
    await eventually("the fields expire", async () => await redis.send("HEXISTS", "k", "brief") === 0);
    return await ask(...question);
  };
  assertLess(await round(), whole / 30);
  // A field that is not due must be there.
  await redis.send("HDEL", "k", "1", "2", "3");
  run("HSET k 4 new");
  await assertRejects(() => round(), KeysDiffer);
});

Deno.test("patches: reading back finds a pending entry that went wrong", needs("redis-8"), async () => {
  for (const lost of [/^XCLAIM/, /^XACK/, /^XGROUP SETID/, /^XGROUP CREATECONSUMER/]) {
    await using stack = new AsyncDisposableStack();
    const { round, run, target } = await startEmptyCopy(stack, REFERENCE_REDIS);
    run(`${entries(1, 300)}; XGROUP CREATE k g 0; ${read("a", 9)}; ${read("b", 1)}`);
    await round(true);
    const send = target.send.bind(target);
    target.send = (name, args) => lost.test(args.join(" ")) ? undefined : send(name, args);
    run("XCLAIM k g b 0 5; XACK k g 6; XGROUP SETID k g 99; XGROUP CREATECONSUMER k g c");
    await assertRejects(() => round(), KeysDiffer, "", `${lost}`);
  }
});

function drawStreamChange(random: SeededRandom, lastId: number, deletes: boolean): string {
  const group = random.pick(["g", "h"]);
  const consumer = random.pick(["a", "b", "c"]);
  const id = () => random.pick([1 + random.below(60), lastId - random.below(9)]);
  const few = 1 + random.below(9);
  return random.pick([
    `XREADGROUP GROUP ${group} ${consumer} COUNT ${few} STREAMS k >`,
    `XREADGROUP GROUP ${group} ${consumer} COUNT ${few} STREAMS k >`,
    `XREADGROUP GROUP ${group} ${consumer} COUNT ${few} NOACK STREAMS k >`,
    `XREADGROUP GROUP ${group} ${consumer} COUNT ${few} STREAMS k 0`,
    `XREADGROUP GROUP ${group} ${consumer} COUNT ${few} CLAIM 0 STREAMS k >`,
    `XACK k ${group} ${id()} ${id()} ${id()}`,
    `XCLAIM k ${group} ${consumer} 0 ${id()} ${id()} FORCE`,
    `XAUTOCLAIM k ${group} ${consumer} 0 ${id()} COUNT 2`,
    `XNACK k ${group} ${random.pick(["FAIL", "SILENT"])} IDS 2 ${id()} ${id()}`,
    `XGROUP DELCONSUMER k ${group} ${consumer}`,
    `XGROUP SETID k ${group} ${id()}`,
    `XGROUP DESTROY k h; XGROUP CREATE k h ${id()}`,
    `XTRIM k MINID ${random.below(40)}`,
    `XTRIM k MINID ${random.below(60)} ACKED`,
    ...deletes ? [`XDEL k ${id()}`, `XDELEX k DELREF IDS 1 ${id()}`] : [],
  ]);
}

function drawListChange(random: SeededRandom): string {
  const element = `${random.below(400)}${VALUE}`;
  return random.pick([
    `LSET k ${random.below(300)} ${element}`,
    `LREM k ${random.between(-2, 2) | 0} ${element}`,
    `LINSERT k ${random.pick(["BEFORE", "AFTER"])} ${element} ${random.below(400)}${VALUE}`,
    repeated(30, () => `LINSERT k AFTER ${element} many`),
    "LREM k 0 many",
    `LMOVE k k ${random.pick(["LEFT RIGHT", "RIGHT LEFT"])}`,
  ]);
}

Deno.test(
  "patches: streams and lists are equal after random changes",
  needs("redis-8"),
  () =>
    fuzz(4, async (random) => {
      await using stack = new AsyncDisposableStack();
      const { round, run, assertSame, redis, cluster } = await startEmptyCopy(stack, REFERENCE_REDIS);
      const deletes = random.below(2) === 0;
      let lastId = 400;
      run(`${entries(1, lastId)}; XGROUP CREATE k g 0; XGROUP CREATE k h $`);
      const onList = (commands: string) => run(commands.replaceAll(/\bk\b/g, "list"));
      onList(repeated(400, (i) => `RPUSH k ${i}${VALUE}`));
      await round(true);
      for (const _ of range(25)) {
        for (const _ of range(1 + random.below(12))) {
          run(`${entries(++lastId, 1)}; ${drawStreamChange(random, lastId, deletes)}`);
          onList(drawListChange(random));
        }
        await round();
        await assertSame([keyOf("stream"), { ...keyOf("list"), key: "list" }]);
      }
      // Released entries are claimed in the order of their release.
      const claim = "XREADGROUP GROUP g last COUNT 999 CLAIM 9000000 STREAMS k >".split(" ");
      const idsIn = (reply: unknown) => (reply as [string, string[][]][] | null)?.[0]?.[1].map(([id]) => id);
      assertEquals(idsIn(await redis.send(...claim)), idsIn(cluster.redis(2, ...claim)));
      // A list may change in all its leaves, and a group may go back before entries that were trimmed with ACKED.
      const [, wholeCopies = 0] =
        /cmdstat_del:calls=(\d+)/.exec(`${await redis.send("INFO", "commandstats")}`) ?? [];
      assertLess(Number(wholeCopies), 5);
    }),
);
