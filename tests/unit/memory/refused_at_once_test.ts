/** A command whose input alone exceeds the memory of one command is refused before it has read that input. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { commandBytesMax } from "../../../core/platform/memory/sizes.ts";
import { RunRows } from "../../../core/txn/execution/run_rows.ts";
import { Run } from "../../../core/txn/execution/run.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { world } from "../router/world.ts";
import { observe } from "../txn/spies.ts";

/** Far less than under any real budget, so that small collections exceed it. */
const BYTES_MAX = 2 << 20;
const ELEMENT_BYTES = 10_000;
const COUNT = Math.ceil(1.2 * BYTES_MAX / ELEMENT_BYTES);
const ELEMENTS = Array.from({ length: COUNT }, (_, i) => `${i}:`.padEnd(ELEMENT_BYTES, "x"));

async function limitedWorld(msn: number, bytesMax = BYTES_MAX, config: Parameters<typeof world>[0] = {}) {
  const base = await world({ msn, ...config });
  const send = (...words: string[]) => base.run(base.connect().send("", { calls: [words] }));
  const counts = { pages: 0, workers: 0 };
  const spies = new DisposableStack();
  spies.use(observe(Run.prototype, "spend", ({ limits }) => {
    if (limits.commandBytesMax === commandBytesMax(undefined)) {
      Object.assign(limits, { commandBytesMax: bytesMax, replyBytesMax: bytesMax });
    }
  }));
  spies.use(observe(RunRows.prototype, "readPage", () => counts.pages++));
  spies.use(observe(WorkerPool.prototype, "take", () => counts.workers++));
  return { ...base, send, counts, [Symbol.dispose]: () => spies.dispose() };
}

for (const msn of [1, 13]) {
  Deno.test(`refused at once: commands that would hold a whole collection, with an MSN of ${msn}`, async () => {
    using w = await limitedWorld(msn);
    await w.send("rpush", "list", ...ELEMENTS);
    await w.send("sadd", "set", ...ELEMENTS);
    await w.send("hset", "hash", ...ELEMENTS.flatMap((element, i) => [`${i}`, element]));
    await w.send("zadd", "zset", ...ELEMENTS.flatMap((element, i) => [`${i}`, element]));
    for (const element of ELEMENTS) await w.send("xadd", "stream", "*", "field", element);
    await w.send("set", "string", ELEMENTS.join(""));
    await w.send("sadd", "few", ...ELEMENTS.slice(0, 3));
    const commands = [
      "get string",
      ...[
        "copy list new",
        "copy zset new",
        "sort list alpha store new",
        "sort set alpha",
        `rpop list ${COUNT}`,
      ],
      ...["lrange list 0 -1", "smembers set", "hgetall hash", "zrange zset 0 -1", "xrange stream - +"],
      ...["sunionstore new set", "zunionstore new 1 zset", "zrangestore new zset 0 -1"],
      ...["list", "set", "hash", "zset", "stream", "string"].map((key) => `dump ${key}`),
      ...[`spop set ${COUNT}`, `zpopmin zset ${COUNT}`, `zmpop 1 zset max count ${COUNT}`],
      ...[`srandmember set ${COUNT}`, `hrandfield hash ${COUNT}`, `zrandmember zset ${COUNT}`],
      ...["sdiffstore new set absent", "sinter set", "zinterstore new 1 zset", "bitop not new string"],
      ...["sdiffstore new set few", "zdiffstore new 2 zset few", `spop set ${COUNT - 3}`],
      ...[`srandmember set ${COUNT - 3}`, `hrandfield hash ${COUNT - 3}`, `zrandmember zset ${COUNT - 3}`],
    ];
    for (const command of commands) {
      Object.assign(w.counts, { pages: 0, workers: 0 });
      assertMatch(await w.call(command), /^OOM .* more than the 2 MiB that one may take/, command);
      assert(w.counts.pages < COUNT / 4 && w.counts.workers === 0, `${command}: ${JSON.stringify(w.counts)}`);
    }
    for (const sample of ["srandmember set", "hrandfield hash", "zrandmember zset", "spop set"]) {
      assertEquals((await w.call(`${sample} ${COUNT >> 1}`)).split(" ").length, COUNT >> 1, sample);
    }
    assertEquals(await w.call("exists new; llen list"), `0; ${COUNT}`);
  });
}

for (const msn of [1, 13]) {
  Deno.test(`refused at once: an MGET whose values add up to too much, with an MSN of ${msn}`, async () => {
    using w = await limitedWorld(msn, 8 * BYTES_MAX);
    const value = "x".repeat(BYTES_MAX / 8);
    const keys = Array.from({ length: 128 }, (_, i) => `k${i}`);
    // `APPEND` makes a paged string.
    for (const [i, key] of keys.entries()) await w.send(i % 2 === 0 ? "set" : "append", key, value);
    let reads = 0;
    using _ = observe(RunRows.prototype, "read", () => reads++);
    assertMatch(await w.send("mget", ...keys), /^OOM .* more than the 16 MiB that one may take/);
    assert(reads < keys.length / 2 && w.counts.workers === 0, `${reads} reads, ${JSON.stringify(w.counts)}`);
    assertEquals((await w.send("mget", ...keys.slice(0, 63), "absent")).split(value).length, 64);
  });
}

Deno.test("refused at once: a range of elements that are stored in pieces", async () => {
  using w = await limitedWorld(1, BYTES_MAX, { pieceBytes: 1024 });
  const count = 600;
  for (let i = 0; i < count; i += 50) await w.send("rpush", "list", ...ELEMENTS.slice(0, 50));
  w.counts.pages = 0;
  assertMatch(await w.call("lrange list 0 -1"), /^OOM .* more than the 2 MiB that one may take/);
  assert(w.counts.pages < count && w.counts.workers === 0, JSON.stringify(w.counts));
});

Deno.test("refused at once: no command whose input fits, although a guess says otherwise", async () => {
  using w = await limitedWorld(1);
  await w.send("rpush", "list", ...ELEMENTS);
  const fitting = Math.floor(0.95 * BYTES_MAX / ELEMENT_BYTES);
  assertEquals((await w.call(`lrange list 1 ${fitting}`)).split(":").length - 1, fitting);
  await w.send(
    "rpush",
    "uneven",
    ...Array(100).fill("short"),
    "x".repeat(BYTES_MAX / 4),
    ...Array(100).fill("short"),
  );
  assertEquals(await w.call("copy uneven new"), "1");
});

Deno.test("refused at once: no difference that fits because it lacks the longest members", async () => {
  using w = await limitedWorld(1);
  const long = Array.from({ length: 4 }, (_, i) => `${i}`.padEnd(BYTES_MAX / 8, "y"));
  const fitting = Math.floor(0.8 * BYTES_MAX / ELEMENT_BYTES);
  await w.send("sadd", "set", ...ELEMENTS.slice(0, fitting), ...long);
  await w.send("sadd", "long", ...long);
  assertMatch(await w.call("sunionstore new set"), /^OOM/);
  assertEquals(await w.call("sdiffstore new set long"), `${fitting}`);
});
