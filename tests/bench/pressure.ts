/** Slow machines and overload: kv beside Redis with Sentinel. Each scenario gets a new cluster. */

import { enterNetwork } from "../e2e/harness/network.ts";
import { TempDirectory } from "../e2e/harness/process.ts";
import { choice, integer, listOf } from "../runner/flags.ts";
import { isAvailable, lackOf } from "../runner/tools.ts";
import { setUp } from "./binary.ts";
import { FLEETS } from "./pressure/fleets.ts";
import { buildTools, Machine } from "./pressure/machine.ts";
import { SCENARIOS } from "./pressure/scenarios.ts";
import { hardware, markdownTable, rounded } from "./report.ts";

const args = setUp({
  only: listOf(choice("the stores", Object.keys(FLEETS)), Object.keys(FLEETS)),
  scenarios: listOf(choice("the kinds of pressure", Object.keys(SCENARIOS)), Object.keys(SCENARIOS)),
  seconds: integer("the length of each warm-up and of each measurement", 10),
}, "It needs root and a C compiler.");
if (args.only.includes("redis") && !isAvailable("redis-8")) throw new Error(lackOf("redis-8"));

const network = await enterNetwork();
await using tools = await TempDirectory.make();
buildTools(tools.path);

const rows = new Map<string, string[]>();
for (const scenario of args.scenarios) {
  for (const store of args.only) {
    await using parts = new AsyncDisposableStack();
    const { path } = parts.use(await TempDirectory.make());
    const machines = [1, 2, 3].map(() =>
      new Machine(network.addHost(`db${network.hosts.length}`), tools.path)
    );
    const fleet = await FLEETS[store]!(parts, path, machines);
    for (const [title, figure] of Object.entries(await SCENARIOS[scenario]!(fleet, args.seconds))) {
      console.error(`${store}: ${title}: ${rounded(figure)}`);
      const row = rows.get(title) ?? [title, ...args.only.map(() => "")];
      rows.set(title, row.with(1 + args.only.indexOf(store), rounded(figure)));
    }
  }
}
console.log(markdownTable(["", ...args.only], [...rows.values()]));
console.log(hardware());
