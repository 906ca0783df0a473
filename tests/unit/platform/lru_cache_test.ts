import { assertEquals } from "@std/assert";
import { LruCache } from "../../../core/platform/lru_cache.ts";
import { SeededRandom } from "../../sim/world/random.ts";

Deno.test("an LRU cache keeps the entries that were used last", () => {
  const cache = new LruCache<string>(4.5e6, () => 1e6);
  const random = new SeededRandom(1);
  let order: string[] = [];
  for (let i = 0; i < 2000; i++) {
    const key = String(Math.floor(8 * random.number()));
    const action = random.number();
    const has = order.includes(key);
    order = order.filter((other) => other !== key);
    if (action < 0.01) {
      cache.clear();
      order = [];
    } else if (action < 0.1) cache.delete(key);
    else if (action < 0.5) {
      cache.set(key, key);
      order = [...order, key].slice(-4);
    } else {
      assertEquals(cache.get(key), has ? key : undefined);
      if (has) order.push(key);
    }
  }
});
