/** A follower catches up with a slot that never rests. */

import { assert, assertEquals } from "@std/assert";
import { BusySlot } from "./busy_slot.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";

async function joining(config: Parameters<typeof BusySlot.filled>[0] = {}): Promise<BusySlot> {
  const slot = await BusySlot.filled(config);
  slot.write();
  slot.standby.start();
  return slot;
}

/** Returns the number of snapshots that it took. */
async function joined(slot: BusySlot): Promise<number> {
  await slot.inSync(2);
  await slot.finish();
  return slot.snapshots.begun;
}

Deno.test("catch-up: one snapshot is enough, though the writes during it exceed the memory", async () => {
  const slot = await joining();
  await slot.stage.until("the spool has several files", () => slot.spoolBytes > 300_000);
  assertEquals(await joined(slot), 1);
});

Deno.test("catch-up: a distant follower joins, though it is always some writes behind", async () => {
  const slot = await joining();
  slot.stage.cluster.network.slow(slot.owner.name, slot.standby.name, 120);
  assertEquals(await joined(slot), 1);
});

Deno.test("catch-up: a snapshot resumes each time its stream breaks", async () => {
  const slot = await BusySlot.filled();
  slot.write(60);
  slot.standby.start();
  const { stage, snapshots, owner, standby } = slot;
  const { network } = stage.cluster;
  const sent = (more: number, { parts } = snapshots) =>
    stage.until("more parts are sent", () => snapshots.parts >= parts + more || snapshots.ended > 0);
  for (let breaks = 0; snapshots.ended === 0; breaks++) {
    await sent(5);
    // A part is lost, or else its acknowledgement.
    if (breaks % 2 === 0) network.cut(owner.name, standby.name);
    else network.cut(standby.name, owner.name);
    await sent(1);
    await stage.pass(5000);
    network.healAll();
    assertEquals(snapshots.begun, 1);
  }
  assertEquals(await joined(slot), 1);
});

Deno.test("catch-up: a stream that breaks during a long installation costs no second snapshot", async () => {
  const slot = await BusySlot.filled();
  const { stage, standby } = slot;
  standby.start();
  await stage.until(
    "it installs",
    () => standby.ready && standby.program!.storage.slot(0).busy !== undefined,
  );
  // Its checkpoint does not fit, whatever it deletes.
  const { scheduler, network } = stage.cluster;
  const keepFull = () => {
    standby.disk!.full(0);
    return false;
  };
  network.cut(slot.owner.name, standby.name);
  await scheduler.runUntil(keepFull, scheduler.nowMs + 5000);
  network.healAll();
  await scheduler.runUntil(keepFull, scheduler.nowMs + 20_000);
  assert(standby.program!.storage.slot(0).busy !== undefined);
  standby.disk!.full(undefined);
  slot.write();
  assertEquals(await joined(slot), 1);
});

for (const who of ["standby", "owner"] as const) {
  Deno.test(`catch-up: a briefly absent ${who} needs no snapshot`, async () => {
    const slot = await joining();
    await slot.inSync(2);
    slot[who].kill("power");
    const { written } = slot;
    await slot.stage.until("it has missed many writes", () => slot.written > written + 100);
    slot[who].start();
    assertEquals(await joined(slot), 1);
  });
}

Deno.test("catch-up: nothing is kept for an absent follower once a snapshot is cheaper", async () => {
  const slot = await joining({ checkpointBytes: 128 << 10 });
  await slot.inSync(2);
  slot.standby.kill("process");
  await slot.stage.until("the spool is larger than the slot", () => slot.spoolBytes > 1 << 20);
  await slot.stage.until("the spool is empty", () => slot.spoolBytes === 0);
  slot.standby.start();
  assertEquals(await joined(slot), 2);
});

Deno.test("catch-up: beyond the spool's budget, shorter snapshots follow", async () => {
  const slot = await joining({ spoolBytesMax: 400_000 });
  const troubles = () => troublesOf(slot.owner.world!.clock).map(({ name }) => name);
  await slot.stage.until("the owner reports it", () => troubles().includes("spool-overrun"));
  assert(await joined(slot) > 1);
  await slot.stage.pass(2000);
  assertEquals(troubles(), []);
});

Deno.test("catch-up: an owner whose disk is nearly full spools in memory", async () => {
  const slot = await joining({ spoolMemoryBytesMax: 4 << 20 });
  const { disk, directory } = slot.owner.program!.storage.options;
  slot.owner.disk!.full(15 << 20);
  await slot.stage.until("records are kept", () => slot.spoolBytes > 300_000);
  assertEquals(disk.list(`${directory}/spool`), []);
  assertEquals(await joined(slot), 1);
});

Deno.test("catch-up: the spool leaves the disk to clients", async () => {
  const slot = await joining({ spoolMemoryBytesMax: 4 << 20 });
  const { disk, directory } = slot.owner.program!.storage.options;
  await slot.stage.until("records are kept", () => slot.spoolBytes > 100_000);
  slot.owner.disk!.full(11 << 20);
  await slot.stage.pass(200);
  assertEquals(disk.list(`${directory}/spool`), []);
  slot.owner.disk!.full(undefined);
  assertEquals(await joined(slot), 2);
});

Deno.test("catch-up: a corrupt spool file is not sent", async () => {
  const slot = await joining();
  const { disk, directory } = slot.owner.program!.storage.options;
  await slot.stage.until("records are kept", () => slot.spoolBytes > 100_000);
  const file = disk.open(`${directory}/spool/${disk.list(`${directory}/spool`)[0]}`, "never");
  file.write(Uint8Array.of(0, 1, 2), file.sizeBytes() - 100);
  file.close();
  assertEquals(await joined(slot), 2);
});
