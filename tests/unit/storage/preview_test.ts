/** A preview finds what a start would find, and leaves the directory as it is. */

import { assertEquals } from "@std/assert";
import { previewSlots } from "../../../core/storage/preview.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { DIRECTORY, nextGroup, openOn, put, remove, written } from "./world.ts";

const contentOf = (disk: SimDisk) => disk.paths().map((path) => [path, disk.content(path).toHex()]);

Deno.test("preview: it has the checkpoint, the log and the uncommitted records of a killed node", async () => {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(1));
  const engine = await openOn(disk);
  await written(engine, () => ["a", "b"].forEach((key) => put(engine, 0, key, "1")));
  await engine.checkpoint();
  await written(engine, () => {
    remove(engine, 0, "a");
    // This is more than a data file keeps in memory while the disk has room.
    put(engine, 1, "c", "x".repeat(40_000));
  });
  const durable = nextGroup(engine);
  put(engine, 2, "d", "1");
  await durable;

  const left = disk.kill();
  const before = contentOf(left);
  const slots = await previewSlots({ clock, disk: left }, DIRECTORY);
  assertEquals(slots.slice(0, 4).map((slot) => slot.keysIn(0)), [["b"], ["c"], ["d"], []]);
  assertEquals(contentOf(left), before);
});
