/** How often a front end tries to run a search at once. */

import { assertEquals } from "@std/assert";
import { DirectSearches } from "../../../core/frontend/commands/search.ts";
import type { ClientSession } from "../../../core/frontend/session.ts";

Deno.test("long searches try the direct path ever more rarely, until a short one succeeds", () => {
  const short = 382;
  const tried: number[] = [];
  const searches = new DirectSearches();
  for (let i = 0; i < 400; i++) {
    const readDirectly = () => {
      tried.push(i);
      return i === short ? { value: { replies: [new Uint8Array(1)] } } : undefined;
    };
    const session = {
      world: { clock: { monotonicMs: () => 0 } },
      unitOf: () => ({}),
      lane: { readDirectly },
    };
    searches.attempt(session as unknown as ClientSession, ["ft.search", "i", "*"], () => null);
  }
  assertEquals(tried, [0, 9, 26, 59, 124, 253, short, 383, 392]);
});
