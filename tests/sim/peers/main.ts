/**
 * `deno task sim:peers --seeds 100` runs seeds of `kv server --peers`; `--seed N` replays one with its trace. In odd seeds
 * three machines lose disks and move. In even ones, machines join and leave.
 */

import { parseArgs } from "@std/cli";
import { runMembersSeed } from "./members.ts";
import { runPeersSeed } from "./run.ts";

const flags = parseArgs(Deno.args, { string: ["seed", "seeds", "first"] });
const first = Number(flags.seed ?? flags.first ?? 1);
const count = flags.seed === undefined ? Number(flags.seeds ?? 100) : 1;
let failed = 0;
for (let seed = first; seed < first + count; seed++) {
  const run = seed % 2 === 0 ? runMembersSeed : runPeersSeed;
  const [violation] = await run(seed, flags.seed === undefined ? undefined : console.log);
  if (violation === undefined) continue;
  console.log(`seed ${seed}: ${violation}`);
  failed++;
}
console.log(failed === 0 ? `${count} seeds, no violation` : `VIOLATIONS in ${failed} of ${count} seeds`);
Deno.exit(failed === 0 ? 0 : 1);
