/** Two seeds of `sim:archive`: a single slot with large commands, and a sharded cluster whose owners keep few records. */

import { assert, assertEquals } from "@std/assert";
import { runArchiveSeed } from "../../sim/archive/run.ts";

for (const seed of [2, 13]) {
  Deno.test(`every moment of a simulated archive is a true state, whatever fails: seed ${seed}`, async () => {
    const { violation, moments } = await runArchiveSeed(seed);
    assertEquals(violation, undefined);
    assert(moments > 10, `only ${moments} moments`);
  });
}
