/** The parts of `chaos --peers` that need no servers. */

import { assertEquals } from "@std/assert";
import { ordersOf } from "../../e2e/chaos/peers/episodes.ts";

Deno.test("chaos: 36 restarts in a row have every order of stopping with every order of starting", () => {
  for (const first of [0, 17, 999]) {
    const pairs = Array.from({ length: 36 }, (_, i) => JSON.stringify(ordersOf(first + i)));
    assertEquals(new Set(pairs).size, 36);
  }
});
