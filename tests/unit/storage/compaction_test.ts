/** Garbage is compacted although no checkpoint is due. */

import { assert } from "@std/assert";
import type { Engine } from "../../../core/storage/engine.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { commitAll, nextGroup, openOn, put, remove, written } from "./world.ts";

const LIMITS = { checkpointBytes: 10_000, compactBytesMin: 4000 };

async function assertCompacted(engine: Engine, disk: SimDisk) {
  await disk.clock.sleep(1);
  await engine.compacted();
  const files = disk.paths().filter((path) => path.includes("/files/"));
  const bytes = files.reduce((sum, path) => sum + disk.content(path).length, 0);
  assert(bytes < 10_000, `the data files take ${bytes} bytes`);
  await engine.close();
}

Deno.test("storage: the garbage of a long tail is compacted without a further write", async () => {
  const disk = new SimDisk(new TestClock(), seeded(1));
  const engine = await openOn(disk, LIMITS);
  for (let i = 0; i < 200; i++) put(engine, 1, "key", "v".repeat(1000));
  await nextGroup(engine);
  await engine.checkpoint();
  commitAll(engine);
  await assertCompacted(engine, disk);
});

const SMALL_WRITES = {
  deleted: (engine: Engine, key: string) => remove(engine, 1, key),
  shortened: (engine: Engine, key: string) => put(engine, 1, key, "v"),
};

for (const [how, write] of Object.entries(SMALL_WRITES)) {
  Deno.test(`storage: large values that are ${how} are compacted without a further write`, async () => {
    const disk = new SimDisk(new TestClock(), seeded(1));
    const engine = await openOn(disk, LIMITS);
    const keys = Array.from({ length: 40 }, (_, i) => `key${i}`);
    await written(engine, () => keys.forEach((key) => put(engine, 1, key, "v".repeat(1000))));
    await engine.checkpoint();
    await written(engine, () => keys.forEach((key) => write(engine, key)));
    await assertCompacted(engine, disk);
  });
}

Deno.test("storage: garbage beyond compactBytesMin is compacted although a checkpoint is far off", async () => {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(1));
  const engine = await openOn(disk, { ...LIMITS, checkpointBytes: 1 << 20 });
  await written(engine, () => {
    for (let i = 0; i < 200; i++) put(engine, 1, "key", "v".repeat(1000));
  });
  clock.advance(5000);
  await assertCompacted(engine, disk);
});
