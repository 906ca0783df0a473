/** The ages that clients send back. */

import { assert, assertEquals } from "@std/assert";
import { Ages } from "../../../core/txn/pins.ts";

Deno.test("a unit keeps its age from another node, and is older than all that come later", () => {
  const ages = new Ages();
  assertEquals([ages.of(5000), ages.of(7)], [5000, 7]);
  assert(ages.stamp() > 5000);
});

Deno.test("an age that would exhaust the clock is replaced", () => {
  const ages = new Ages();
  assertEquals([ages.of(Number.MAX_SAFE_INTEGER), ages.stamp()], [1, 2]);
});
