/** `deno task sim:following --seeds 100` follows a modelled Redis; `--seed N` replays one run with its trace. */

import { parseArgs } from "@std/cli";
import { runFollowingSeed } from "./run.ts";

const flags = parseArgs(Deno.args, { string: ["seed", "seeds", "first"] });
const first = Number(flags.seed ?? flags.first ?? 1);
const count = flags.seed === undefined ? Number(flags.seeds ?? 100) : 1;
let failed = 0;
for (let seed = first; seed < first + count; seed++) {
  const { violation } = await runFollowingSeed(seed, flags.seed === undefined ? undefined : console.log);
  if (violation === undefined) continue;
  console.log(`seed ${seed}: ${violation}`);
  failed++;
}
console.log(failed === 0 ? `${count} seeds, no violation` : `VIOLATIONS in ${failed} of ${count} seeds`);
Deno.exit(failed === 0 ? 0 : 1);
