/** The default dialect and Valkey's rules apply on every path that a search can take. */

import { assertEquals, assertMatch } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { type SearchClient, searchFrontEnd } from "./front_end.ts";

const SCRIPT = "EVAL return(redis.call(unpack(ARGV))) 0";

async function inMulti(redis: SearchClient, command: string, ...values: string[]): Promise<unknown> {
  await redis.call("MULTI");
  await redis.call(command, ...values);
  return (await redis.call<unknown[]>("EXEC"))[0];
}

for (const msn of [1, 13]) {
  Deno.test(`the settings of search hold alone, in MULTI and in scripts (${msn} slots)`, async () => {
    await resetScripting();
    const { redis, connect } = await searchFrontEnd({ msn });
    await redis.call("FT.CREATE goods SCHEMA name TEXT");
    for (const name of ["red shoe", "blue shoe", "red hat"]) await redis.call("HSET ? name ?", name, name);
    // Dialect 1 negates both words, and finds two documents. Dialect 2 finds one.
    const counts = async (more = "") => {
      const search = `FT.SEARCH goods ? LIMIT 0 0${more}`;
      return [
        await redis.call(search, "-red shoe"),
        await redis.call(search.replace("SEARCH", "AGGREGATE"), "-red shoe"),
        await inMulti(redis, search, "-red shoe"),
        await redis.call(`${SCRIPT} ${search}`, "-red shoe"),
      ].join();
    };
    assertEquals(await counts(), "2,2,2,2");
    await redis.call("CONFIG SET search-compatibility valkey");
    assertEquals(await counts(), "1,1,1,2");
    await redis.call("CONFIG SET search-compatibility auto");
    assertEquals(await redis.call("FT.CONFIG SET default_dialect 2"), "OK");
    assertEquals([await counts(), await counts(" DIALECT 1")], ["1,1,1,1", "2,2,2,2"]);
    assertMatch(await redis.call("FT.CONFIG SET DEFAULT_DIALECT 3"), /between 1 and 2/);
    assertMatch(await redis.call("FT.CONFIG SET MINPREFIX 1"), /^-Invalid option/);
    assertEquals(await redis.call("FT.CONFIG GET DEFAULT_DIALECT"), [["DEFAULT_DIALECT", "2"]]);
    assertMatch(redis.wire, /\+DEFAULT_DIALECT/);
    await redis.call("CONFIG SET search-default-dialect 1 search-compatibility valkey");
    assertEquals([await counts(), await counts(" DIALECT 2")], ["2,2,2,2", "1,1,1,1"]);

    const cases = [
      ["auto", "GlidePy", false],
      ["auto", "redis-py", true],
      ["redis", "GlideJS", true],
      ["valkey", "other", false],
    ] as const;
    for (const [setting, library, hasMaps] of cases) {
      const client = connect();
      for (
        const command of [
          `CONFIG SET search-compatibility ${setting}`,
          "HELLO 3",
          `CLIENT SETINFO lib-name ${library}`,
        ]
      ) {
        await client.call(command);
      }
      for (
        const command of [
          "FT.SEARCH goods * WITHSCORES",
          "FT.AGGREGATE goods * LOAD *",
          "FT.INFO goods",
          "FT._LIST",
        ]
      ) {
        await client.call(command);
        assertEquals(/^[%~,]/m.test(client.wire), hasMaps, `${setting} ${library} ${command}`);
        await inMulti(client, command);
        assertEquals(/^[%~,]/m.test(client.wire), hasMaps, `${setting} ${library} MULTI ${command}`);
      }
    }
  });
}
