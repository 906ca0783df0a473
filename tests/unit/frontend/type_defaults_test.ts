/** The parameters that shape new Bloom filters and streams reach the owner that makes them. */

import { assertEquals, assertMatch } from "@std/assert";
import { machine } from "./shards_world.ts";

Deno.test("new filters and streams get the front end's parameters, and keep them", async () => {
  const { main } = await machine();
  const parameters = "bf-error-rate 0.000001 bf-initial-size 500 bf-expansion-factor 4 stream-idmp-maxsize 2";
  assertEquals(await main(`CONFIG SET ${parameters} stream-idmp-duration 900`), "OK");
  await main("BF.ADD add a", "BF.MADD madd a", "BF.INSERT insert ITEMS a", "MULTI", "BF.ADD multi a", "EXEC");
  await main(
    ["EVAL", "return redis.call('BF.ADD', KEYS[1], 'a')", "1", "script"],
    "BF.RESERVE reserve 0.000001 500",
  );
  await main("XADD s IDMP p 1 * f v", "XGROUP CREATE t g $ MKSTREAM", "XCFGSET t IDMP-MAXSIZE 100");
  await main(
    "CONFIG SET bf-error-rate 0.01 bf-initial-size 100 bf-expansion-factor 2 stream-idmp-maxsize 100",
  );
  await main("BF.RESERVE typed 0.000001 500 EXPANSION 4");
  const shapeOf = (key: string) =>
    main(...["CAPACITY", "SIZE", "EXPANSION"].map((of) => `BF.INFO ${key} ${of}`));
  const typed = await shapeOf("typed");
  assertMatch(typed, /^500 \d+ 4$/);
  for (const key of ["add", "madd", "insert", "multi", "script", "reserve"]) {
    assertEquals(await shapeOf(key), typed, key);
  }
  assertMatch(await main("XINFO STREAM s"), /idmp-duration 900 idmp-maxsize 2 /);
  assertMatch(await main("XINFO STREAM t"), /idmp-duration 900 idmp-maxsize 100 /);
});
