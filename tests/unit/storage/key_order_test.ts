import { assertEquals } from "@std/assert";
import { KeyOrder } from "../../../core/storage/entries/key_order.ts";
import { Places } from "../../../core/storage/entries/key_index.ts";
import { seeded } from "./world.ts";

Deno.test("key order: keys come in the order of their bytes, whatever is added and deleted", () => {
  for (const inOrder of [false, true]) {
    const places = new Places();
    const order = new KeyOrder(places);
    const random = seeded(inOrder ? 1 : 2);
    const keys = new Map<string, number>();
    const rows = () => Uint32Array.from(keys.values());
    const text = (i: number) => `${String.fromCharCode(random.below(3) * 100)}${i}`;
    const keysFrom = (from: string, max: number) => order.keysFrom(from, "").take(max).toArray();
    for (let i = 0; i < 6000; i++) {
      const key = inOrder ? String(i).padStart(5, "0") : text(random.below(3000));
      const row = keys.get(key);
      if (row === undefined) {
        const added = places.add(key, 0);
        keys.set(key, added);
        order.add(key, added);
      } else {
        order.delete(key, row);
        places.release(row);
        keys.delete(key);
      }
      // It begins when there are keys, and takes some at a time while others come and go.
      if (i < 2000 || !order.isComplete && !order.grow(rows, 2) || i % 500 !== 0) continue;
      // Binary strings: JavaScript compares them as their bytes compare.
      const sorted = [...keys.keys()].sort();
      const from = inOrder ? "02" : text(random.below(3000));
      const behind = sorted.filter((each) => each >= from);
      assertEquals(keysFrom("", Infinity), sorted);
      assertEquals(keysFrom(from, 300), behind.slice(0, 300));
      assertEquals([order.countFrom(""), order.countFrom(from)], [sorted.length, behind.length]);
    }
    for (const [key, row] of keys) order.delete(key, row);
    assertEquals([keysFrom("", 1), order.countFrom("")], [[], 0]);
  }
});
