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

/** The slow machine's master is next in the queue for the lock, and the ring has not marked its node yet. */
const BEFORE_THE_MARK: Scenario = {
  ...{ fault: "late packets from it", role: "owner", layout: "13 slots", delayMs: 900 },
  second: { fault: "a power loss", isAtOwner: true, earlyMs: 900 },
};

Deno.test("a machine that has just become slow leaves a failover to a faster one", async () => {
  assertEquals((await runSlow(BEFORE_THE_MARK, 1)).violations, []);
});

Deno.test("all users are served when a second machine lacks bandwidth", async () => {
  assertEquals((await runSlow(WITHOUT_BANDWIDTH, 122)).violations, []);
});

for (const scenario of SCENARIOS) {
  Deno.test(`all users are served while a machine stays slow: ${nameOf(scenario)}`, async () => {
    assertEquals((await runSlow(scenario, 1)).violations, []);
  });
}
