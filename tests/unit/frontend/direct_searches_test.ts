/** How often a front end tries to run a search at once, and when it shows the result. */

import { assertEquals } from "@std/assert";
import { DirectSearches } from "../../../core/frontend/commands/search.ts";
import { type ClientSession, Encoded } from "../../../core/frontend/session.ts";
import { KvError } from "../../../core/platform/errors.ts";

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

Deno.test("a direct reply waits for its confirmation, and is replaced if that fails", async () => {
  const ends: ((error?: KvError) => void)[] = [];
  const result = { value: { replies: [new Uint8Array(1)] }, confirm: (done: () => void) => ends.push(done) };
  const session = {
    world: { clock: { monotonicMs: () => 0 } },
    unitOf: () => ({}),
    lane: { readDirectly: () => result },
  } as unknown as ClientSession;
  const search = () =>
    new DirectSearches().attempt(session, ["ft.search", "i", "*"], () => "from the owners");
  const replies = [search(), search()];
  ends[0]!();
  ends[1]!(new KvError("unavailable", "the slot has another owner now"));
  assertEquals(await Promise.all(replies), [new Encoded(new Uint8Array(1)), "from the owners"]);
});
