/** `sim slow`: keeps machines slow, and prints how long each run's users had to wait. */

import { readFlags } from "../../runner/driver.ts";
import { integer, text, toggle, UsageError } from "../../runner/flags.ts";
import { ROLES } from "../partitions/partition.ts";
import { SEED_FLAGS } from "../seed_loop.ts";
import { SeededRandom } from "../world/random.ts";
import { SLOWNESSES } from "./faults.ts";
import { LAYOUTS, nameOf, runSlow, type Scenario, type Second } from "./run.ts";
import { SECOND_FAULTS } from "./second_faults.ts";

function allScenarios(): Scenario[] {
  const layouts = Object.keys(LAYOUTS) as Scenario["layout"][];
  const faults = Object.keys(SLOWNESSES) as Scenario["fault"][];
  return layouts.flatMap((layout) =>
    faults.flatMap((fault) => ROLES.map((role) => ({ fault, role, layout })))
  );
}

const flags = readFlags({
  only: text("the scenarios whose names contain this text"),
  second: text("the second fault whose name contains this text, instead of one that the seed picks"),
  seeds: integer("how many seeds to run", 1),
  first: SEED_FLAGS.first,
  draw: toggle("each seed draws one of the scenarios, instead of running all"),
  trace: toggle("print every event"),
});
const scenarios = allScenarios().filter((scenario) => nameOf(scenario).includes(flags.only ?? ""));
if (scenarios.length === 0) throw new UsageError(`no scenario has "${flags.only}" in its name`);
const seconds = Object.keys(SECOND_FAULTS) as Second["fault"][];
const secondFault = seconds.find((name) => flags.second !== undefined && name.includes(flags.second));
if (flags.second !== undefined && secondFault === undefined) {
  throw new UsageError(`no second fault has "${flags.second}" in its name; they are: ${seconds.join(", ")}`);
}

for (let seed = flags.first; seed < flags.first + flags.seeds; seed++) {
  for (const scenario of flags.draw ? [new SeededRandom(seed).pick(scenarios)] : scenarios) {
    const second = secondFault && { fault: secondFault, isAtOwner: seed % 2 === 0 };
    const onTrace = flags.trace ? console.log : undefined;
    const { violations, figures } = await runSlow({ ...scenario, second }, seed, onTrace);
    console.log(`${nameOf(scenario)}, seed ${seed}: ${figures.join(", ")}`);
    for (const violation of violations) console.log(`  VIOLATION: ${violation}`);
    if (violations.length > 0) Deno.exitCode = 1;
  }
}
