import { assertEquals } from "@std/assert";
import { SlotClocks } from "../../../core/replication/slot_clocks.ts";
import { TestClock } from "../storage/world.ts";

const SLOT = 3;

Deno.test("slot clocks: a copy follows the owner's clock, also if that stood still while the machine was suspended", () => {
  const clock = new TestClock();
  const clocks = new SlotClocks(13, clock);
  const ownMs = clocks.now(SLOT);
  clocks.heard(SLOT, ownMs + 5000, clock.monotonicMs());
  assertEquals(clocks.now(SLOT), ownMs + 5000);
  clocks.heard(SLOT, ownMs + 3000, clock.monotonicMs());
  assertEquals(clocks.now(SLOT), ownMs + 3000);
});

Deno.test("slot clocks: a new value has its whole time by the wall clock too, which counts after a restart of all", () => {
  const clock = new TestClock();
  const clocks = new SlotClocks(13, clock);
  const wallMs = clock.wallMs();
  clocks.heard(SLOT, wallMs - 1000, clock.monotonicMs());
  assertEquals(clocks.dueMs(SLOT, 300), wallMs + 300);
  clocks.heard(SLOT, wallMs + 1000, clock.monotonicMs());
  assertEquals(clocks.dueMs(SLOT, 300), wallMs + 1300);
  // This wall clock is wrong.
  clocks.heard(SLOT, wallMs - 60_000, clock.monotonicMs());
  assertEquals(clocks.dueMs(SLOT, 300), wallMs - 55_000 + 300);
});
