/** The searches of programs that the tests cannot run, with the commands and options that their sources send. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type CursorPage, searchFrontEnd } from "./front_end.ts";
import { floats } from "./slots.ts";

type Scene = Awaited<ReturnType<typeof searchFrontEnd>>;

/** Its migrations list an index's keys, and rewrite them between two pages. */
async function redisVl({ redis, repeat }: Scene): Promise<void> {
  await redis.call("FT.CREATE vl ON HASH PREFIX 1 vl: SCORE 1.0 SCHEMA state TAG SEPARATOR ,");
  await repeat(12, (i) => `hset vl:${i} state old`);
  let page = await redis.call<CursorPage>("FT.AGGREGATE vl * LOAD 1 __key WITHCURSOR COUNT 5 MAXIDLE 300000");
  for (const size of [5, 5, 2]) {
    const [[, ...rows], id] = page;
    assertEquals(rows.length, size);
    for (const [, key] of rows) await redis.call(`HSET ${key} state new`);
    if (id !== 0) page = await redis.call(`FT.CURSOR READ vl ${id} COUNT 5`);
  }
  assertEquals([page[1], await redis.call("FT.SEARCH vl @state:{new} LIMIT 0 0")], [0, [12]]);
}

/** Its versions for .NET and Spring. */
async function redisOm({ redis, repeat }: Scene): Promise<void> {
  const schema =
    "$.Age AS Age NUMERIC SORTABLE $.Team AS Team TAG SEPARATOR | $.Home AS Home GEO $.Note AS Note TEXT";
  assertEquals(
    await redis.call(
      `FT.CREATE people ON Json PREFIX 1 P: FILTER @Age>=18 LANGUAGE german LANGUAGE_FIELD $.Language SCHEMA ${schema}`,
    ),
    "OK",
  );
  await repeat(
    6,
    (i) => `json.set P:${i} $ {"Age":${16 + i},"Team":"t${i >> 1}","Home":"${i},0","Note":"Katzen"}`,
  );
  const [, id] = await redis.call<CursorPage>(
    "FT.AGGREGATE people * APPLY ? AS Next WITHCURSOR COUNT 3",
    "@Age + 1",
  );
  assert(id > 0 && id < 2 ** 31, "the ID fits an int of C#");
  assertEquals(await redis.call(`FT.CURSOR DEL people ${id}`), "OK");
  // An enumerator that has used no cursor closes this one.
  assertEquals(await redis.call("FT.CURSOR DEL people -1"), "-Cursor does not exist");
  assertEquals((await redis.call<string[]>("FT.TAGVALS people Team")).sort(), ["t1", "t2"]);
  assertEquals(await redis.call("FT.SEARCH people (@Note:Katze) LIMIT 0 0"), [4]);
  assertEquals(await redis.call("FT.SEARCH people * LIMIT 0 0 GEOFILTER Home 2 0 120 km"), [2]);
  assertEquals(await redis.call("FT.SEARCH people ? LIMIT 0 0 DIALECT 2", "@Home:[4.0 0.0 70.0 mi]"), [3]);
  const grouped = "FT.AGGREGATE people * GROUPBY 1 @Team REDUCE COUNT 0 AS n SORTBY 2 @Team ASC";
  assertEquals(await redis.pages(`${grouped} WITHCURSOR COUNT 1 MAXIDLE 300000 DIALECT 2`), [
    [[
      "Team",
      "t1",
      "n",
      "2",
    ]],
    [["Team", "t2", "n", "2"]],
  ]);
}

/** Its scheduler creates an index when an aggregation fails. It also asks for TEMPORARY, which kv refuses. */
async function nativeLink({ redis, repeat }: Scene): Promise<void> {
  const aggregate = "FT.AGGREGATE aa ? TIMEOUT 10000 LOAD 2 data version WITHCURSOR COUNT 8 MAXIDLE 30000";
  await repeat(20, (i) => `hset aa_${i} state queued sort_key ${99 - i} data ${i} version 1`);
  assertMatch(await redis.call(`${aggregate} SORTBY 0`, "@state:{ queued }"), /no such index/);
  const options = "ON HASH PREFIX 1 aa_ NOOFFSETS NOHL NOFIELDS NOFREQS";
  assertEquals(await redis.call(`FT.CREATE aa ${options} SCHEMA state TAG sort_key TAG SORTABLE`), "OK");
  assertEquals((await redis.pages(`${aggregate} SORTBY 0`, "@state:{ queued }")).flat().length, 20);
  const sorted = (await redis.pages(`${aggregate} SORTBY 2 @sort_key ASC`, "@state:{ queued }")).flat();
  assertEquals(
    sorted.map((row) => Number(row[row.indexOf("data") + 1])),
    Array.from({ length: 20 }, (_, i) => 19 - i),
  );
}

/** Its tenants and their destinations share a prefix. */
async function outpost({ redis, repeat }: Scene): Promise<void> {
  const schema = "id TAG entity TAG created_at NUMERIC SORTABLE deleted_at NUMERIC";
  await redis.call(
    `FT.CREATE tenants ON HASH PREFIX 1 tenant: FILTER ? SCHEMA ${schema}`,
    '@entity == "tenant"',
  );
  await repeat(8, (i) => `hset tenant:${i} entity ${i % 2 === 0 ? "tenant" : "destination"} created_at ${i}`);
  await redis.call("HSET tenant:2 deleted_at 9");
  const alive = "@entity:{tenant} -@deleted_at:[1 +inf]";
  assertEquals(await redis.call("FT.SEARCH tenants ? LIMIT 0 0", alive), [3]);
  const page = await redis.call<unknown[]>(
    "FT.SEARCH tenants ? SORTBY created_at DESC LIMIT 0 21",
    `(@created_at:[0 5]) ${alive}`,
  );
  assertEquals(page.filter((item) => typeof item === "string"), ["tenant:4", "tenant:0"]);
  await redis.call("HDEL tenant:0 entity");
  await redis.call("HSET tenant:1 entity tenant");
  assertEquals(await redis.call("FT.SEARCH tenants * NOCONTENT"), [
    4,
    "tenant:1",
    "tenant:2",
    "tenant:4",
    "tenant:6",
  ]);
}

/** Its Valkey store uses GLIDE. It sends no SORTBY, and reads the distance by its name before AS. */
async function haystack({ connect, repeat }: Scene): Promise<void> {
  const glide = connect();
  for (const command of ["FLUSHALL", "HELLO 3", "CLIENT SETINFO LIB-NAME GlidePySync"]) {
    await glide.call(command);
  }
  const vector = "vector VECTOR HNSW 6 DIM 1 DISTANCE_METRIC L2 TYPE FLOAT32";
  await glide.call(
    `FT.CREATE hay ON JSON SCHEMA $.id AS id TAG ${vector} $.meta_kind AS meta_kind TAG $.meta_n AS meta_n NUMERIC`,
  );
  await repeat(
    4,
    (i) =>
      `json.set hay:${i} $ {"id":"${i}","payload":{},"meta_kind":"${"abaa"[i]}","meta_n":${
        i || null
      },"vector":[${i}]}`,
  );
  const options =
    "RETURN 12 $.id AS id $.payload AS payload __vector_score AS score $.vector AS vector PARAMS 2 query_vector ? LIMIT 0 3";
  const filters = {
    "*": [3, 2, 1],
    "(@meta_kind:{a} | @meta_kind:{b})": [3, 2, 1],
    "-@meta_kind:{b | c}": [3, 2, 0],
    "-(@meta_kind:{a} @meta_n:[(2 +inf])": [2, 1, 0],
    "-@meta_n:[-inf +inf]": [0],
  };
  for (const [filter, nearest] of Object.entries(filters)) {
    const [, ...hits] = await glide.call<(string | string[])[]>(
      `FT.SEARCH hay ? ${options}`,
      `${filter}=>[KNN 3 @vector $query_vector]`,
      floats([3]),
    );
    const expected = nearest.flatMap((
      i,
    ) => [`hay:${i}`, [
      "__vector_score",
      `${(3 - i) ** 2}`,
      "id",
      `${i}`,
      "payload",
      "{}",
      "vector",
      `[${i}]`,
    ]]);
    assertEquals(hits, expected, glide.wire);
  }
}

for (const msn of [1, 13]) {
  Deno.test(`the searches of applications (${msn} slots)`, async (t) => {
    const scene = await searchFrontEnd({ msn });
    for (const application of [redisVl, redisOm, nativeLink, outpost, haystack]) {
      await t.step(application.name, () => application(scene));
    }
  });
}
