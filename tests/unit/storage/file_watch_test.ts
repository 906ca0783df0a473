/** Files that vanish under a running storage, and checkpoints that keep failing. */

import { assert, assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { systemDisk } from "../../../core/platform/disk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";
import type { EngineLimits } from "../../../core/storage/engine.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { textOf } from "../fixtures/bytes.ts";
import { settled, TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { commitAll, type LogLine, openOn, put, written } from "./world.ts";
import { EmbeddedCoordinator, readSavedNode } from "../../../core/coordination/embedded.ts";

/** A storage with the key `a` in a data file, and the key `b` only in its log. */
async function start(limits: Partial<EngineLimits> = {}) {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(3));
  const lines: LogLine[] = [];
  const engine = await openOn(disk, { segmentBytes: 1 << 20, ...limits }, lines);
  await written(engine, () => put(engine, 1, "a", "1"));
  await engine.checkpoint();
  await written(engine, () => put(engine, 1, "b", "2"));
  const pass = async (seconds: number) => {
    for (let step = 0; step < 10 * seconds; step++) {
      clock.advance(100);
      await settled();
    }
  };
  await pass(1);
  const remove = (pattern: RegExp) =>
    disk.paths().filter((path) => pattern.test(path)).forEach((path) => disk.remove(path));
  return { disk, engine, lines, pass, remove, troubles: () => troublesOf(clock).map(({ name }) => name) };
}

for (
  const [what, pattern] of Object.entries({
    everything: /./,
    "a data file": /\/files\//,
    "the identity": /identity/,
  })
) {
  Deno.test(`file watch: without ${what}, writes are refused, reads go on, and the stop tells the loss`, async () => {
    const { engine, lines, pass, remove, troubles } = await start();
    remove(pattern);
    await pass(2);
    assertThrows(() => put(engine, 1, "c", "3"), KvError, "has been deleted");
    assertEquals([troubles(), engine.space.isFull], [["files-gone"], true]);
    await assertRejects(() => engine.checkpoint(), KvError, "has been deleted");
    assertEquals([textOf(engine.read(1, "a")!.value), engine.failure], ["1", undefined]);
    await engine.close();
    assertStringIncludes(lines.at(-1)!.message, "has lost writes");
  });
}

for (const [what, pattern] of Object.entries({ log: /\/log\//, manifest: /checkpoint/ })) {
  Deno.test(`file watch: a checkpoint makes up for a deleted ${what}`, async () => {
    const { disk, engine, pass, remove, troubles } = await start();
    remove(pattern);
    await pass(2);
    assertEquals([engine.shortage, troubles()], ["", ["log-gone"]]);
    await pass(2);
    assertEquals([engine.shortage, troubles()], ["", []]);
    const again = await openOn(disk.kill());
    commitAll(again);
    assertEquals(["a", "b"].map((key) => textOf(again.read(1, key)!.value)), ["1", "2"]);
  });
}

Deno.test("file watch: checkpoints that fail are a trouble, until one succeeds without a further write", async () => {
  const { disk, engine, pass, troubles } = await start({ checkpointBytes: 2000 });
  disk.faults.isBusy = (path) => path.includes("checkpoint");
  await written(engine, () => put(engine, 1, "c", "3".repeat(3000)));
  await pass(8);
  assertEquals(troubles(), ["checkpoints"]);
  disk.faults.isBusy = () => false;
  await pass(4);
  assertEquals(troubles(), []);
});

Deno.test("file watch: a real file knows that it was moved or replaced", () => {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/file`;
  const file = systemDisk.open(path, "new");
  try {
    assert(!file.isDeleted());
    Deno.renameSync(path, `${path}.moved`);
    assert(file.isDeleted());
    Deno.copyFileSync(`${path}.moved`, path);
    assert(file.isDeleted());
    Deno.renameSync(`${path}.moved`, path);
    assert(!file.isDeleted());
  } finally {
    file.close();
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("file watch: the embedded coordinator restores its directory, and outlives the loss of the one above", async () => {
  const parent = Deno.makeTempDirSync();
  const directory = `${parent}/coordinator`;
  const coordinator = new EmbeddedCoordinator({ disk: systemDisk, log: () => {}, directory });
  const session = await coordinator.open();
  await session.create("/ring", "1", "persistent");
  Deno.removeSync(directory, { recursive: true });
  await session.get("/ring");
  assertEquals(readSavedNode(systemDisk, directory, "/ring")?.data, "1");
  Deno.removeSync(parent, { recursive: true });
  await assertRejects(() => session.create("/other", "", "persistent"), Error, "cannot be saved");
  assertEquals([(await session.get("/ring"))?.data, systemDisk.exists(parent)], ["1", false]);
  await coordinator.close();
});
