/** Seeds of `sim archive`: a single slot with large commands, and a multi-slot cluster whose owners keep few records. Then both with troubles. */

import { assert, assertEquals } from "@std/assert";
import { runArchiveSeed } from "../../sim/archive/run.ts";

for (const seed of [2, 13]) {
  Deno.test(`every moment of a simulated archive is a true state, whatever fails: seed ${seed}`, async () => {
    const { violation, moments } = await runArchiveSeed(seed);
    assertEquals(violation, undefined);
    assert(moments > 10, `only ${moments} moments`);
  });
}

for (const seed of [3, 6]) {
  Deno.test(`a healthy archive has its last moment, whatever happens to store and clocks: seed ${seed}`, async () => {
    const { violation, moments } = await runArchiveSeed(seed);
    assertEquals(violation, undefined);
    assert(moments > 3, `only ${moments} moments`);
  });
}
