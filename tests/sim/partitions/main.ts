/**
 * `deno task sim:partitions [--only TEXT] [--seeds COUNT] [--first N] [--trace]` runs every lasting partition whose name
 * contains the text, and prints the longest pause of each run. Exit code 1 means that a user was not served in time.
 */

import { parseArgs } from "@std/cli";
import { isOfOneLink, KINDS, nameOf, type Partition, type Role } from "./partition.ts";
import { runPartition } from "./run.ts";

const ROLES: readonly Role[] = ["owner", "master", "third"];

function allPartitions(): Partition[] {
  return [1, 13].flatMap((msn) =>
    KINDS.flatMap((kind) =>
      ROLES.flatMap((first) => {
        const others = ROLES.filter((role) => role !== first);
        const seconds = isOfOneLink(kind) ? others : others.slice(-1);
        return seconds.map((second) => ({ kind, first, second, msn }));
      })
    )
  );
}

const flags = parseArgs(Deno.args, {
  string: ["only", "seeds", "first"],
  boolean: ["trace"],
});
const partitions = allPartitions().filter((partition) => nameOf(partition).includes(`${flags.only ?? ""}`));
const seeds = Array.from({ length: Number(flags.seeds ?? 1) }, (_, i) => Number(flags.first ?? 1) + i);
if (partitions.length === 0 || seeds.length === 0 || !seeds.every(Number.isSafeInteger)) {
  console.error("Usage: deno task sim:partitions [--only TEXT] [--seeds COUNT] [--first N] [--trace]");
  Deno.exit(2);
}
for (const partition of partitions) {
  for (const seed of seeds) {
    const { violations, pausesMs } = await runPartition(
      partition,
      seed,
      flags.trace ? console.log : undefined,
    );
    const [user, pauseMs] = [...pausesMs].toSorted(([, a], [, b]) => b - a)[0]!;
    console.log(`${nameOf(partition)}, seed ${seed}: ${pauseMs.toFixed()} ms for ${user}`);
    for (const violation of violations) console.log(`  VIOLATION: ${violation}`);
    if (violations.length > 0) Deno.exitCode = 1;
  }
}
