import { assertEquals } from "@std/assert";
import { nameOf, runSlow, type Scenario } from "../../sim/slow/run.ts";

/** `deno task sim slow` runs all the others too. */
const SCENARIOS: readonly Scenario[] = [
  { fault: "late packets to it", role: "master", layout: "one slot", delayMs: 500 },
  { fault: "late packets from it", role: "owner", layout: "3 shards", delayMs: 500 },
  { fault: "a slow disk", role: "third", layout: "one slot", delayMs: 60 },
  { fault: "a starved process", role: "owner", layout: "one slot", delayMs: 90 },
  { fault: "far away", role: "third", layout: "one slot" },
  { fault: "overloaded under equal quotas", role: "owner", layout: "one slot", delayMs: 90 },
];

/** A follower without bandwidth steps aside as an owner too, and its successor needs the straggler to start. */
const WITHOUT_BANDWIDTH: Scenario = {
  ...{ fault: "a starved process", role: "third", layout: "3 shards", delayMs: 90 },
  second: { fault: "little bandwidth", isAtOwner: true },
};

Deno.test("all users are served when a second machine lacks bandwidth", async () => {
  assertEquals((await runSlow(WITHOUT_BANDWIDTH, 122)).violations, []);
});

for (const scenario of SCENARIOS) {
  Deno.test(`all users are served while a machine stays slow: ${nameOf(scenario)}`, async () => {
    assertEquals((await runSlow(scenario, 1)).violations, []);
  });
}
