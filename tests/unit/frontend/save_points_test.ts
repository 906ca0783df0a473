/** When a server saves its RDB file by itself. */

import { assertEquals, assertRejects } from "@std/assert";
import { FrontWorld, settled } from "./front_world.ts";
import { saveFields } from "../../../core/frontend/commands/save.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { SavePoints } from "../../../core/frontend/saving/save_points.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";

/** A server with these save points, whose saves last until the test ends them. */
async function saving(points: string, { isFresh = true, isSetAside = false } = {}) {
  const node: { rows: number | undefined } = { rows: 0 };
  const saves: { end(): void; signal: AbortSignal }[] = [];
  const save = (signal: AbortSignal) =>
    new Promise<undefined>((resolve, reject) => {
      signal.onabort = () => reject(signal.reason);
      saves.push({ end: () => resolve(undefined), signal });
    });
  const dumpFile = { savedMs: 1, isSetAside, check() {}, save };
  const stops: string[] = [];
  const world = await FrontWorld.start({}, false, {
    parameters: new ParameterStore({ save: points.split(" ").filter(Boolean) }),
    process: { dumpFile, changedRows: () => node.rows, shutdown: (wish) => stops.push(wish) },
  });
  const savePoints = new SavePoints(world.frontEnd, isFresh ? 0 : undefined);
  /** Lets time pass, and returns the number of saves that have begun so far. */
  const after = async (seconds: number) => {
    for (let steps = 2 * seconds; steps > 0; steps--) {
      await settled();
      world.clock.advance(500);
    }
    await settled();
    return saves.length;
  };
  const info = (field: string) => saveFields(world.frontEnd.sessions.values().next().value!)[field];
  return { world, info, client: world.connect(), node, saves, stops, dumpFile, savePoints, after };
}

Deno.test("save points: one is due when it has both its time and its changes", async () => {
  const { client, info, node, saves, after } = await saving("40 1 2 3");
  assertEquals(await after(50), 0);
  node.rows = 1;
  assertEquals(await after(1), 1);
  saves[0]!.end();
  node.rows = 2;
  assertEquals([await after(39), await after(2)], [1, 2]);
  saves[1]!.end();
  await client.ask("SADD one row for three");
  node.rows = 3;
  assertEquals(info("rdb_changes_since_last_save"), 3);
  assertEquals(await after(15), 3);
});

Deno.test("save points: changes that the node may have missed count as enough", async () => {
  const { node, saves, after } = await saving("2 1000", { isFresh: false });
  assertEquals(await after(2), 1);
  saves[0]!.end();
  assertEquals(await after(1), 1);
  node.rows = undefined;
  await after(0.5);
  node.rows = 0;
  assertEquals(await after(1), 2);
  saves[1]!.end();
  assertEquals(await after(20), 2);
});

Deno.test("save points: a save that the last stop has left out is made at once", async () => {
  const { saves, after } = await saving("3600 1", { isFresh: false, isSetAside: true });
  assertEquals(await after(1), 1);
  saves[0]!.end();
  assertEquals(await after(20), 1);
});

Deno.test("save points: saves take a tenth of the time at most, and the log says so", async () => {
  const { world, node, saves, after } = await saving("1 1");
  node.rows = 1;
  await after(1);
  node.rows = 2;
  await after(3);
  saves[0]!.end();
  assertEquals([await after(26), await after(1)], [1, 2]);
  assertEquals(world.logged.filter((line) => line.includes("stretched")).length, 1);
});

Deno.test("save points: a failed save is tried again after a while, and writes go on", async () => {
  const { client, info, node, dumpFile, after } = await saving("1 1");
  let attempts = 0;
  dumpFile.check = () => {
    attempts++;
    throw new Error("it is no RDB file");
  };
  node.rows = 1;
  await after(10);
  assertEquals(attempts, 2);
  assertEquals([await client.ask("SET a 1"), info("rdb_last_bgsave_status")], ["+OK", "err"]);
});

Deno.test("save points: failing saves are in the status until one succeeds", async () => {
  const { world, node, saves, dumpFile, after } = await saving("1 1");
  const troubles = () => troublesOf(world.frontEnd.world.clock).map(({ name, cause }) => `${name}: ${cause}`);
  dumpFile.check = () => {
    throw new Error("it is no RDB file");
  };
  node.rows = 1;
  await after(15);
  assertEquals(troubles(), ["rdb-file: it is no RDB file"]);
  dumpFile.check = () => {};
  await after(6);
  saves[0]!.end();
  await after(1);
  assertEquals(troubles(), []);
});

Deno.test("save points: their save gives way to a client's, and to a stop", async () => {
  const { client, node, saves, savePoints, after } = await saving("1 1");
  node.rows = 1;
  await after(1);
  assertEquals(await client.ask("BGSAVE"), "+Background saving started");
  assertEquals(saves.map(({ signal }) => signal.aborted), [true, false]);
  savePoints.stop();
  assertEquals([await after(20), saves[1]!.signal.aborted], [2, true]);
});

Deno.test("save points: a stop saves if Redis would, unless a save has just had every write", async () => {
  const wishes = ["default", "nosave", "save"] as const;
  const { savePoints: without } = await saving("");
  assertEquals(wishes.map((wish) => without.savesAtStop(wish)), [false, false, true]);
  const { node, saves, savePoints } = await saving("60 1");
  assertEquals(wishes.map((wish) => savePoints.savesAtStop(wish)), [true, false, true]);
  for (const [rows, count] of [[0, 1], [0, 1], [1, 2]]) {
    node.rows = rows;
    const stopped = savePoints.saveAtStop();
    await settled();
    saves.at(-1)!.end();
    await stopped;
    assertEquals(saves.length, count);
  }
});

Deno.test("save points: SHUTDOWN SAVE tells the stop whether it has saved", async () => {
  const { world, client, stops, dumpFile, savePoints } = await saving("");
  dumpFile.save = () => Promise.resolve(undefined);
  await client.ask("SHUTDOWN SAVE");
  dumpFile.save = () => Promise.reject(new KvError("refused", "the disk is full"));
  await world.connect().ask("SHUTDOWN SAVE FORCE");
  assertEquals(stops, ["saved", "save"]);
  assertEquals(savePoints.savesAtStop("saved"), true);
});

Deno.test("save points: a stop fails if its save does", async () => {
  const { dumpFile, savePoints } = await saving("60 1");
  dumpFile.save = () => Promise.reject(new Error("the disk is full"));
  await assertRejects(() => savePoints.saveAtStop(), KvError, "do not start Redis on it");
});
