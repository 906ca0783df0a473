/** `deno task sim:archive --seeds 100` restores every moment of simulated archives; `--seed N` replays one run with its trace. */

import { parseArgs } from "@std/cli";
import { runArchiveSeed } from "./run.ts";

const flags = parseArgs(Deno.args, { string: ["seed", "seeds", "first"] });
const first = Number(flags.seed ?? flags.first ?? 1);
const count = flags.seed === undefined ? Number(flags.seeds ?? 100) : 1;
const total = { failed: 0, moments: 0, bases: 0 };
for (let seed = first; seed < first + count; seed++) {
  const { violation, moments, bases } = await runArchiveSeed(
    seed,
    flags.seed === undefined ? undefined : console.log,
  );
  total.moments += moments;
  total.bases += bases;
  if (violation === undefined) continue;
  console.log(`seed ${seed}: ${violation}`);
  total.failed++;
}
console.log(
  total.failed === 0
    ? `${count} seeds, ${total.moments} moments and ${total.bases} bases, no violation`
    : `VIOLATIONS in ${total.failed} of ${count} seeds`,
);
Deno.exit(total.failed === 0 ? 0 : 1);
