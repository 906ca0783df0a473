/** A map that consists of several parts behaves like one. */

import { assertEquals } from "@std/assert";
import { LargeMap } from "../../../core/platform/large_map.ts";

Deno.test("a large map keeps its order and its values across its parts", () => {
  const count = 300_000;
  const map = new LargeMap<number, number>();
  for (let i = 0; i < count; i++) map.set(i, i);
  map.set(7, -7);
  assertEquals(map.size, count);
  assertEquals(map.get(7), -7);
  assertEquals(map.entries().drop(200_000).next().value, [200_000, 200_000]);
  let deleted = 0;
  for (const key of map.keys()) if (key === deleted && ++deleted < count) map.delete(key);
  assertEquals([...map.keys()], [count - 1]);
  assertEquals(map.has(7), false);
});
