/** The writes that an archive counts for a slot that is listed, as after a restore. */

import { assert, assertEquals } from "@std/assert";
import { archived, NO_UPKEEP } from "./scenes.ts";
import { isUndercounted } from "../../../core/archive/format/log.ts";

for (const [msn, how] of [[1, "restore"], [13, "restart"]] as const) {
  Deno.test(`a listing counts the keys written since the last cut, as a lower bound: ${msn} slots`, async () => {
    const { scene, production, put, cuts, restart } = await archived({ config: { msn }, limits: NO_UPKEEP });
    const moment = async () => {
      await scene.mark();
      return cuts().at(-1)!.moment!;
    };
    for (let i = 0; i < 20; i++) await put(`old${i}`, "value");
    const before = await moment();
    // A restore makes the logs skip ahead. A node that has restarted lacks its recent records.
    if (how === "restore") await scene.finish(production.client.admin.raiseVersions(1e11));
    else await scene.finish(production.activeMaster.program!.stopArchiver());
    await scene.finish(
      Promise.all(Array.from({ length: 50 }, (_, i) => production.client.put(`new${i}`, "value"))),
    );
    if (how === "restart") await restart("kill");
    const after = await moment();
    assertEquals([after.writes - before.writes, after.keys], [50, 70]);
    assert(isUndercounted(before, after));
    await put("new0", "again");
    await moment();
    const quiet = await moment();
    assert(!isUndercounted(cuts().at(-2)!.moment!, quiet));
  });
}
