import { assertEquals, assertRejects } from "@std/assert";
import { readRing } from "../../../core/cluster/registry.ts";
import { CoordinatorError } from "../../../core/coordination/coordinator.ts";
import { RingWriter } from "../../../core/master/ring_writer.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { SETTINGS } from "../storage/world.ts";
import { MasterWorld } from "./world.ts";

Deno.test("ring writer: a change of a stale ring is refused, also to the holder of the lock", async () => {
  const world = new MasterWorld(1);
  const process = new SimProcess(world.scheduler, "master");
  const session = await world.wait(new SimCoordinator(world.ensemble, process, () => {}).open());
  const lock = await world.wait(session.create("/lock", "", "ephemeral"));
  const clock = new SimClock(process, world.random);
  const writer = new RingWriter(session, "/ring", lock, "master:1", world.random, clock);
  const read = await world.wait(writer.create(SETTINGS, { promiseMs: 600, copies: 2 }));
  const written = await world.wait(writer.write(read, read.ring));
  const stale = assertRejects(() => writer.write(read, read.ring), CoordinatorError);
  assertEquals((await world.wait(stale)).fault, "bad-version");
  assertEquals((await world.wait(readRing(session, "/ring")))?.ring.nonce, written.ring.nonce);
});
