import { assertAlmostEquals, assertEquals } from "@std/assert";
import { replaceFileNow } from "../../../core/platform/replace_file.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf, seeded, TestClock } from "../storage/world.ts";
import { clocksOn } from "./world.ts";

const SLOT = 3;
const [MINUTE, HOUR] = [60_000, 3_600_000];

function machine() {
  const clock = new TestClock();
  clock.wallAheadMs = Date.UTC(2030, 0);
  const disk = new SimDisk(clock, seeded(1));
  return { clock, disk, clocks: clocksOn(clock, disk) };
}

Deno.test("slot clocks: a follower adopts the owner's clock, also if that goes back", () => {
  const { clock, clocks } = machine();
  const ownMs = clocks.now(SLOT);
  clocks.heard(SLOT, ownMs + 5000, clock.monotonicMs());
  assertEquals(clocks.now(SLOT), ownMs + 5000);
  clocks.heard(SLOT, ownMs + 3000, clock.monotonicMs());
  assertEquals(clocks.now(SLOT), ownMs + 3000);
});

Deno.test("slot clocks: a new value gets its whole TTL by the reference too, at which a restart resumes", () => {
  const { clock, clocks } = machine();
  const wallMs = clock.wallMs();
  clocks.heard(SLOT, wallMs - 900, clock.monotonicMs());
  assertEquals(clocks.expiryAfter(SLOT, 300), wallMs + 300);
  clocks.heard(SLOT, wallMs + 900, clock.monotonicMs());
  assertEquals(clocks.expiryAfter(SLOT, 300), wallMs + 1200);
});

for (const stepMs of [HOUR, -HOUR, 3000, -3000]) {
  Deno.test(`slot clocks: TTLs are exact after a step of ${stepMs} ms, and after a restart that follows it`, () => {
    const { clock, disk, clocks } = machine();
    const before = clocks.expiryAfter(SLOT, 30 * MINUTE);
    clock.wallAheadMs += stepMs;
    const after = clocks.expiryAfter(SLOT, 30 * MINUTE);
    clock.advance(10 * MINUTE);
    for (const due of [before, after]) assertAlmostEquals(due - clocks.now(SLOT), 20 * MINUTE, 1);
    assertAlmostEquals(clocks.toWallMs(SLOT, after), clock.wallMs() + 20 * MINUTE, 1);

    clock.advance(5 * MINUTE);
    const restarted = clocksOn(clock, disk.kill());
    for (const due of [before, after]) assertAlmostEquals(due - restarted.now(SLOT), 15 * MINUTE, 1);
  });
}

Deno.test("slot clocks: a follower whose wall clock is a minute ahead of the owner's expires nothing early after a restart", () => {
  const { clock, disk, clocks } = machine();
  const ownerMs = clock.wallMs() - MINUTE;
  clocks.heard(SLOT, ownerMs, clock.monotonicMs());
  clocks.save();
  assertEquals(clocksOn(clock, disk.kill()).now(SLOT), ownerMs);
});

Deno.test("slot clocks: an unreadable file of offsets is reported, and the wall clock counts", () => {
  for (const text of ["", "null", '{"offsetsMs":[1]}', `{"offsetsMs":[${Array(13).fill('"1"')}]}`]) {
    const { clock, disk } = machine();
    replaceFileNow(disk, "/data", "clocks.json", bytesOf(text));
    let warnings = 0;
    assertEquals([clocksOn(clock, disk, () => void warnings++).now(SLOT), warnings], [clock.wallMs(), 1]);
  }
});
