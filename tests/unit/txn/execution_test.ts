/** The run of a large unit over the rows of a real engine: its round trips, its locks and its limits. */

import { assert, assertEquals, assertMatch, fail } from "@std/assert";
import type { Context } from "../../../core/keyspace/context.ts";
import { lengthOf, readBinary } from "../../../core/platform/bytes.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import type { SlotParts } from "../../../core/txn/slot.ts";
import { answerQuery } from "../../../core/txn/worker/answer.ts";
import { Execution } from "../../../core/txn/worker/execution.ts";
import type { Query } from "../../../core/txn/worker/port.ts";
import type { Ask, Task } from "../../../core/txn/worker/protocol.ts";
import { ResultBlocks } from "../../../core/txn/worker/spool.ts";
import { command, numberAt, store, world } from "./world.ts";

const KEYS = Array.from({ length: 20_000 }, (_, i) => `job:${i}`);
const STORED = 2000;
const TASK: Task = {
  config: { ...defaultConfig(), msn: 1 },
  ...{ isReadOnly: false, partRows: 100, partBytes: 1 << 20 },
  ...{ requestBytes: 0, rights: undefined, nowMs: 0, seed: new Uint8Array(16) },
  ...{ fuelMax: 1e6, memoryBytesMax: 1 << 30 },
};

/** @param stored further strings, by their keys */
async function execute(
  declared: string[],
  work: (context: Context) => unknown,
  more: Partial<Task> = {},
  stored = new Map<string, string>(),
) {
  const { run, complete, nodeOf } = await world({ msn: 1 });
  await run(
    complete(0, command([], (context) => KEYS.slice(-STORED).forEach((key) => store(context, key, 1)))),
  );
  for (const [key, value] of stored) {
    await run(complete(0, command([], (context) => store(context, key, value))));
  }
  const clocks = { now: () => 0, expiryAfter: () => 0, offsetMs: () => 0 };
  const parts = {
    engine: nodeOf(0)!.program!.storage,
    owner: { slot: 0, committedLsn: 1 },
    ownership: { clocks },
  };
  const asked: Query[] = [];
  let answeredBytes = 0;
  const ask = (_: "query", queries: Query[]) => {
    asked.push(...queries);
    const answers = queries.map(({ body }) => answerQuery(parts as unknown as SlotParts, body)!);
    answeredBytes += lengthOf(answers);
    return { answers };
  };
  const execution = new Execution({ ...TASK, ...more }, ask as unknown as Ask, () => false);
  const conclusion = JSON.stringify(execution.run(() => command(declared, work)));
  return { asked, answeredBytes, conclusion };
}

Deno.test("20,000 keys take few round trips under their prefix, declared or not, stored or absent", async () => {
  for (const declared of [KEYS, []]) {
    let sum = 0;
    const { asked } = await execute(
      declared,
      (context) => KEYS.forEach((key) => sum += numberAt(context, key)),
    );
    assertEquals(sum, STORED);
    assert(asked.length < 50, `${asked.length} queries`);
    assertEquals(new Set(asked.flatMap(({ prefix }) => prefix ?? [])), new Set(["\0job:"]));
  }
});

Deno.test("a blind write locks its key, and a scan its prefix", async () => {
  const { asked } = await execute(
    [],
    (context) => {
      store(context, "k", 1);
      return context.rows.databases().keys(0, "a");
    },
  );
  assertEquals(asked.map(({ keys, prefix }) => prefix ?? keys), [["\0k"], "\0a"]);
});

Deno.test("a run ends at its memory and at its fuel, and a row that it rewrites counts once", async () => {
  const fill = (context: Context) => KEYS.forEach((key) => store(context, key, 1));
  const small = { memoryBytesMax: 1 << 20 };
  assertMatch((await execute([], fill, small)).conclusion, /out of memory.* 1 MiB/);
  assertMatch((await execute([], fill, { fuelMax: 5000 })).conclusion, /5000 units of work/);
  assertMatch(
    (await execute([], (context) => KEYS.forEach((key) => store(context, "k", key)), small)).conclusion,
    /"done"/,
  );
});

Deno.test("a run holds only the latest of the long strings that it has read, and fetches others again", async () => {
  const stored = new Map(
    Array.from({ length: 24 }, (_, i) => [`long:${i}`, `${i}`.padStart(512 << 10, "0")]),
  );
  const keys = [...stored.keys()];
  let read: number[] = [];
  const work = (context: Context) =>
    read = [...keys, ...keys].map((key) => Number(readBinary(context.rows.read(0, key)!.value)));
  const { conclusion } = await execute(keys, work, { memoryBytesMax: 11 << 20 }, stored);
  assertMatch(conclusion, /"done"/);
  assertEquals(read, [...keys, ...keys].map((_, i) => i % keys.length));
});

const ENTRY_BYTES = 5000;
const ENTRIES = new Map(
  Array.from({ length: 600 }, (_, i) => [`entry:${i}`, `${i}`.padStart(ENTRY_BYTES, "0")]),
);
const ENTRY_KEYS = [...ENTRIES.keys()];
const ENTRIES_SUM = 599 * 600 / 2;

Deno.test("a run that reads no strings fetches none, and takes few round trips with little memory", async () => {
  for (const declared of [ENTRY_KEYS, []]) {
    const work = ({ rows }: Context) => ENTRY_KEYS.forEach((key) => rows.write(0, key, undefined));
    const { asked, answeredBytes, conclusion } = await execute(
      declared,
      work,
      { memoryBytesMax: 1 << 20 },
      ENTRIES,
    );
    assertMatch(conclusion, /"done"/);
    assert(asked.length < 60, `${asked.length} queries`);
    assert(answeredBytes < ENTRIES.size * ENTRY_BYTES / 50, `${answeredBytes} bytes`);
  }
});

Deno.test("a run that turns from heads to values reads those ahead", async () => {
  for (const declared of [ENTRY_KEYS, []]) {
    let sum = 0;
    const { asked } = await execute(
      declared,
      (context) => {
        for (const key of ENTRY_KEYS) context.rows.head(0, key);
        for (const key of ENTRY_KEYS) sum += numberAt(context, key);
      },
      {},
      ENTRIES,
    );
    assertEquals(sum, ENTRIES_SUM);
    assert(asked.length < 100, `${asked.length} queries`);
  }
});

Deno.test("a run may read more short strings than it has memory for, also twice", async () => {
  let sum = 0;
  const work = (context: Context) =>
    [...ENTRY_KEYS, ...ENTRY_KEYS].forEach((key) => sum += numberAt(context, key));
  const { asked, conclusion } = await execute(ENTRY_KEYS, work, { memoryBytesMax: 2 << 20 }, ENTRIES);
  assertMatch(conclusion, /"done"/);
  assertEquals(sum, 2 * ENTRIES_SUM);
  assert(asked.length < 60, `${asked.length} queries`);
});

Deno.test("a spool gives back what it was given, and frees its long blocks as they are read", () => {
  const bytes = Uint8Array.from({ length: 9 << 20 }, (_, i) => i % 251);
  const spool = new ResultBlocks(() => {});
  for (let at = 0, length = 0; at < bytes.length; length = 3 * length + 1) {
    spool.write(bytes.subarray(at, at += length));
  }
  const blocks: Uint8Array[] = [];
  let at = 0;
  for (const block of spool.drain()) {
    assertEquals(Buffer.compare(block, bytes.subarray(at, at += block.length)), 0);
    assert(blocks.slice(1).every(({ length }) => length === 0), "the earlier blocks are freed");
    blocks.push(block);
  }
  assertEquals([at, spool.length, blocks.length], [bytes.length, bytes.length, 4]);
});

Deno.test("a unit that names keys after the time settles without a worker", async () => {
  const { run, complete } = await world();
  let runs = 0;
  const work = (
    context: Context,
  ) => {
    runs++;
    return [..."abc"].forEach((key) => store(context, key + context.nowMs, 1));
  };
  const encoded = () => fail("it has become large");
  await run(complete(0, command([], work, { encoded, isLong: true })));
  assert(runs <= 3, `${runs} runs`);
});
