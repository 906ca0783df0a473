/** The parts of `chaos --peers` that need no servers. */

import { assertEquals } from "@std/assert";
import { ordersOf } from "../../e2e/chaos/peers/episodes.ts";
import { commandIn } from "../../e2e/chaos/peers/operator.ts";

Deno.test("chaos: the operator takes only a command that can be run as it stands", () => {
  const cases = {
    "start them. Otherwise: kv admin recover 10.0.0.1:9666 --accept-data-loss goes on without them":
      "admin recover 10.0.0.1:9666 --accept-data-loss",
    "run kv admin force-owner 0..34,130 10.0.0.2:9666.": "admin force-owner 0..34,130 10.0.0.2:9666",
    "Then kv admin accept-ring restores the newest state": "admin accept-ring",
    "kv admin force-owner 0 NODE gives the slots to another node": undefined,
    "wait a few seconds": undefined,
  };
  for (const [todo, command] of Object.entries(cases)) {
    const problems = [{ state: "unavailable", what: "", todo, slots: [] }] as const;
    assertEquals(commandIn({ state: "unavailable", problems }), command);
  }
});

Deno.test("chaos: 36 restarts in a row have every order of stopping with every order of starting", () => {
  for (const first of [0, 17, 999]) {
    const pairs = Array.from({ length: 36 }, (_, i) => JSON.stringify(ordersOf(first + i)));
    assertEquals(new Set(pairs).size, 36);
  }
});
