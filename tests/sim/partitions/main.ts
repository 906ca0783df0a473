/** `sim partitions`: runs lasting partitions, and prints the longest pause of each run. */

import { readFlags } from "../../runner/driver.ts";
import { integer, text, toggle, UsageError } from "../../runner/flags.ts";
import { SEED_FLAGS } from "../seed_loop.ts";
import { SeededRandom } from "../world/random.ts";
import { isOfOneLink, KINDS, nameOf, type Partition, ROLES } from "./partition.ts";
import { runPartition } from "./run.ts";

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

const flags = readFlags({
  only: text("the partitions whose names contain this text"),
  seeds: integer("how many seeds to run", 1),
  first: SEED_FLAGS.first,
  draw: toggle("each seed draws one of the partitions, instead of running all"),
  trace: toggle("print every event"),
});
const partitions = allPartitions().filter((partition) => nameOf(partition).includes(flags.only ?? ""));
if (partitions.length === 0) throw new UsageError(`no partition has "${flags.only}" in its name`);

for (let seed = flags.first; seed < flags.first + flags.seeds; seed++) {
  const drawn = partitions[new SeededRandom(seed).below(partitions.length)]!;
  for (const partition of flags.draw ? [drawn] : partitions) {
    const onTrace = flags.trace ? console.log : undefined;
    const { violations, pausesMs } = await runPartition(partition, seed, onTrace);
    const [user, pauseMs] = [...pausesMs].toSorted(([, a], [, b]) => b - a)[0]!;
    console.log(`${nameOf(partition)}, seed ${seed}: ${pauseMs.toFixed()} ms for ${user}`);
    for (const violation of violations) console.log(`  VIOLATION: ${violation}`);
    if (violations.length > 0) Deno.exitCode = 1;
  }
}
