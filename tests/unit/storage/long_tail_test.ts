/** Records that are applied only after their checkpoint, as at a follower that catches up. */

import { assert } from "@std/assert";
import { SimDisk } from "../../sim/world/disk.ts";
import { commitAll, nextGroup, openOn, put, seeded, TestClock } from "./world.ts";

Deno.test("storage: the garbage of a long tail is compacted without a further write", async () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  const engine = await openOn(disk, { checkpointBytes: 10_000, compactBytesMin: 4000 });
  for (let i = 0; i < 200; i++) put(engine, 1, "key", "v".repeat(1000));
  await nextGroup(engine);
  await engine.checkpoint();
  commitAll(engine);
  await disk.clock.sleep(1);
  await engine.compacted();
  const sizes = disk.paths().filter((path) => path.includes("/files/")).map((path) =>
    disk.content(path).length
  );
  assert(Math.max(...sizes) < 10_000, `${sizes}`);
  await engine.close();
});
