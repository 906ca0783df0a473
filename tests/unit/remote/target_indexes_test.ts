/** How an export waits for the search indexes of its target, and how `kv compare` reads their definitions. */

import { assertEquals, assertRejects } from "@std/assert";
import { otherDefinitions } from "../../../core/bulk/definitions.ts";
import type { Source } from "../../../core/bulk/source.ts";
import { CatalogEntry } from "../../../core/keyspace/redis/search/catalog.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Clock } from "../../../core/platform/ports.ts";
import type { Endpoint } from "../../../core/remote/endpoint.ts";
import { RedisError } from "../../../core/remote/redis/error.ts";
import { indexOfInfo } from "../../../core/remote/redis/indexes.ts";
import { aliasChanges, awaitIndex, buildOf } from "../../../core/remote/redis/target_indexes.ts";
import { RedisCalls } from "../../../core/router/calls.ts";
import { world } from "../router/world.ts";

/** Waits at a server that gives these replies to FT.INFO, and then repeats the last. */
async function wait(replies: unknown[], searchError = "ERR timed out") {
  let nowMs = 0;
  let questions = 0;
  const clock = { monotonicMs: () => nowMs, sleep: (ms: number) => Promise.resolve(void (nowMs += ms)) };
  const redis = {
    address: "new:6379",
    optional: <Reply>() => Promise.resolve(replies[Math.min(questions++, replies.length - 1)] as Reply),
    send: () => Promise.reject(new RedisError({} as Endpoint, "new:6379", "FT.SEARCH", searchError)),
  };
  const isKnown = await awaitIndex(
    { redis, isKv: true, clock: clock as Clock, stallMs: 5000, building() {} },
    "docs",
  );
  return [isKnown, questions];
}

const building = (share: number) => ["indexing", Number(share < 1), "percent_indexed", `${share}`];

Deno.test("an export waits for a build for as long as that makes progress", async () => {
  assertEquals(await wait(Array.from({ length: 201 }, (_, i) => building(i / 200))), [true, 201]);
  const valkey = (
    share: number,
  ) => ["backfill_in_progress", `${Number(share < 1)}`, "backfill_complete_percent", `${share}`];
  assertEquals(await wait([valkey(0.5), valkey(1)]), [true, 2]);
  assertEquals(await wait([undefined]), [false, 1]);
});

Deno.test("a build that fails or stalls fails the export", async () => {
  await assertRejects(() => wait([building(0.3)]), KvError, "docs has made no progress for 5 s");
  await assertRejects(
    () => wait([building(0.3)], "OOM the index needs more"),
    KvError,
    "the index needs more",
  );
  const failed = [...building(1), "Index Errors", ["background indexing status", "OOM failure"]];
  await assertRejects(() => wait([failed]), KvError, "docs has failed (OOM failure)");
});

Deno.test("a master that lacks an index fails the export only if it is kv", async () => {
  const ask = (isKv: boolean, text: string) => {
    const send = () => Promise.reject(new RedisError({} as Endpoint, "new:6379", "FT.INFO", text));
    return buildOf({ redis: { address: "new:6379", send, optional: send }, isKv }, "docs");
  };
  for (const text of ["Unknown index name", "Index with name 'docs' not found"]) {
    assertEquals(await ask(false, text), undefined);
  }
  assertEquals((await assertRejects(() => ask(true, "Unknown index name"), KvError)).code, "refused");
  assertEquals((await assertRejects(() => ask(false, "LOADING the dataset"), KvError)).code, "unavailable");
});

Deno.test("an alias that moves costs no build", () => {
  const index = (name: string, ...aliases: string[]) =>
    new CatalogEntry([name, "SCHEMA", "t", "AS", "t", "TAG"], aliases);
  const calls = aliasChanges(
    [index("a"), index("b", "live", "kept"), index("gone", "old")],
    [index("a", "live"), index("b", "kept"), index("new", "next")],
  );
  assertEquals(calls.map(({ args }) => args.join(" ")), ["ft.aliasdel live", "ft.aliasupdate live a"]);
});

Deno.test("an index equals what FT.INFO reports of it, and no other", async () => {
  const { client, run } = await world({ msn: 1 });
  const call = (command: string) => run(new RedisCalls(client).callIn(0)(...command.split(" ") as [string]));
  const vector = (algorithm: string, tuning: string) => {
    const words = `TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 ${tuning}`.trim().split(" ");
    return `SCHEMA v VECTOR ${algorithm} ${words.length} ${words.join(" ")}`;
  };
  const definitions = [
    vector("HNSW", ""),
    vector("HNSW", "EF_RUNTIME 20 EF_CONSTRUCTION 100 INITIAL_CAP 5 M 8 EPSILON 0.1"),
    vector("FLAT", "BLOCK_SIZE 10"),
    "ON JSON STOPWORDS 2 the a LANGUAGE german SCHEMA $.t AS t TAG $.n AS n NUMERIC SORTABLE $.x AS x TEXT WEIGHT 2",
    "PREFIX 2 b a SCORE 0.5 NOFREQS STOPWORDS 0 SCHEMA t TAG SEPARATOR ; CASESENSITIVE g GEO",
  ];
  for (const [i, definition] of definitions.entries()) await call(`FT.CREATE index${i} ${definition}`);
  const reported = [];
  for (const i of definitions.keys()) reported.push(indexOfInfo(await call(`FT.INFO index${i}`)));
  const compare = (indexes: unknown) => run(otherDefinitions(client, { indexes: () => indexes } as Source));
  assertEquals(await compare(reported), []);
  const words = reported[0]!.words.map((word) => word === "16" ? "32" : word);
  assertEquals(await compare(reported.with(0, { words, aliases: [] })), [
    "the search index index0 is defined differently there",
  ]);
});
