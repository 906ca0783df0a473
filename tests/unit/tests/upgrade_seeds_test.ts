/** The seeds of the simulation that begin at a lower ring level. */

import { assert, assertEquals } from "@std/assert";
import type { Plan } from "../../sim/plan.ts";
import { planOf, runSeed } from "../../sim/run.ts";
import { UPGRADE_COUNTS } from "../../sim/upgrade.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const OPERATIONS = 300;
const PLANS = Array.from({ length: 1000 }, (_, seed) => planOf(new SeededRandom(seed), OPERATIONS));

/** Runs upgrades whose plans fit, until one has all these counters. Any change of timing gives a seed another course. */
async function runUntilCounted(fits: (plan: Plan) => boolean, ...counters: string[]): Promise<void> {
  const seeds = [...PLANS.keys()].filter((seed) => PLANS[seed]!.upgrade !== undefined && fits(PLANS[seed]!));
  for (const seed of seeds.slice(0, 40)) {
    const { violations, counts } = await runSeed(seed, { operations: OPERATIONS });
    assertEquals(violations, [], `seed ${seed}`);
    if (counters.every((name) => counts[name]! > 0)) return;
  }
  throw new Error(`no seed has counted: ${counters.join(", ")}`);
}

Deno.test("upgrade seeds: a fifth of all, in every layout", () => {
  const plans = PLANS.filter(({ upgrade }) => upgrade !== undefined);
  assert(plans.length > 150 && plans.length < 250, `${plans.length} of ${PLANS.length}`);
  assertEquals(new Set(plans.map(({ config }) => config.msn === 1 ? "one slot" : config.hash)).size, 3);
});

Deno.test("upgrade seeds: a cluster raises its level under faults", () =>
  runUntilCounted(
    ({ config, dataNodes, faultEveryMs }) => config.copies > 1 && dataNodes > 1 && faultEveryMs.size > 1,
    UPGRADE_COUNTS.raisedUnderLoad,
    "promotion",
  ));
