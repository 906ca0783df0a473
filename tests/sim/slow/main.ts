/** `sim slow`: keeps machines slow, and prints how long each run's users had to wait. */

import { readFlags } from "../../runner/driver.ts";
import { integer, text, toggle, UsageError } from "../../runner/flags.ts";
import { ROLES } from "../partitions/partition.ts";
import { SEED_FLAGS } from "../seed_loop.ts";
import { SeededRandom } from "../world/random.ts";
import { SLOWNESSES } from "./faults.ts";
import { LAYOUTS, nameOf, runSlow, type Scenario } from "./run.ts";

function allScenarios(): Scenario[] {
  const layouts = Object.keys(LAYOUTS) as Scenario["layout"][];
  const faults = Object.keys(SLOWNESSES) as Scenario["fault"][];
  return layouts.flatMap((layout) =>
    faults.flatMap((fault) => ROLES.map((role) => ({ fault, role, layout })))
  );
}

const flags = readFlags({
  only: text("the scenarios whose names contain this text"),
  seeds: integer("how many seeds to run", 1),
  first: SEED_FLAGS.first,
  draw: toggle("each seed draws one of the scenarios, instead of running all"),
  trace: toggle("print every event"),
});
const scenarios = allScenarios().filter((scenario) => nameOf(scenario).includes(flags.only ?? ""));
if (scenarios.length === 0) throw new UsageError(`no scenario has "${flags.only}" in its name`);

for (let seed = flags.first; seed < flags.first + flags.seeds; seed++) {
  for (const scenario of flags.draw ? [new SeededRandom(seed).pick(scenarios)] : scenarios) {
    const { violations, figures } = await runSlow(scenario, seed, flags.trace ? console.log : undefined);
    console.log(`${nameOf(scenario)}, seed ${seed}: ${figures.join(", ")}`);
    for (const violation of violations) console.log(`  VIOLATION: ${violation}`);
    if (violations.length > 0) Deno.exitCode = 1;
  }
}
