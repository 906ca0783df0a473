import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { replaceFileNow } from "../../../core/platform/replace_file.ts";
import type { HeartbeatClocks } from "../../../core/replication/slot_clocks.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { clocksOn } from "./world.ts";

const SLOT = 3;
const MINUTE = 60_000;
const HOUR = 3_600_000;

function machine({ skewMs = 0, savedMs = 0 } = {}) {
  const clock = new TestClock();
  clock.wallAheadMs = Date.UTC(2030, 0) + skewMs;
  const disk = new SimDisk(clock, seeded(1));
  disk.makeDirectory("/data");
  replaceFileNow(disk, "/data", "clocks.json", bytesOf(`{"offsetsMs":[${Array(13).fill(savedMs)}]}`));
  return { clock, disk, clocks: clocksOn(clock, disk) };
}

function pair(owner = machine(), follower = machine()) {
  let aheadMs: number | undefined;
  const pass = (ms: number) => [owner, follower].forEach(({ clock }) => clock.advance(ms));
  /** Heartbeats with these delays. Each reply takes 1 ms. */
  const beat = (delaysMs: readonly number[], changed: Partial<HeartbeatClocks> = {}) => {
    for (const delayMs of delaysMs) {
      const heartbeat = { ...owner.clocks.forHeartbeat([SLOT], aheadMs), ...changed };
      pass(delayMs);
      follower.clocks.heard(heartbeat, 0);
      aheadMs = follower.clock.wallMs() - owner.clock.wallMs() - 1;
      pass(1);
    }
  };
  const assertBehind = (mostMs: number) => {
    const behindMs = owner.clocks.now(SLOT) - follower.clocks.now(SLOT);
    assert(behindMs >= 0 && behindMs <= mostMs, `the follower is ${behindMs} ms behind`);
  };
  return { owner, follower, pass, beat, assertBehind };
}

Deno.test("slot clocks: no delay of a heartbeat moves a follower's clock", () => {
  const { follower, beat, assertBehind } = pair();
  for (const delayMs of [700, 300, 2700, 1600, 525, 30, MINUTE, 1]) {
    beat([delayMs]);
    assertBehind(0);
    assertEquals(follower.clocks.offsetMs(SLOT), 0);
  }
});

Deno.test("slot clocks: a pause before the first heartbeat is not taken for skew", () => {
  const { follower, beat, assertBehind } = pair();
  beat([MINUTE]);
  assertBehind(0);
  assertEquals(follower.clocks.offsetMs(SLOT), 0);
});

Deno.test("slot clocks: a follower with skew is not ahead of its owner, and a small skew moves no expiry time", () => {
  for (const skewMs of [5, 40, 80, 300, 900, MINUTE].flatMap((ms) => [ms, -ms])) {
    const { follower, beat, assertBehind } = pair(machine(), machine({ skewMs }));
    beat([3, 3, 1500]);
    assertBehind(skewMs < 0 && skewMs > -100 ? -skewMs : 3);
    if (Math.abs(skewMs) < 50) assertEquals(follower.clocks.offsetMs(SLOT), 0);
    assert(
      follower.clocks.expiryAfter(SLOT, 300) > follower.clock.wallMs() + follower.clocks.offsetMs(SLOT) + 300,
    );
  }
});

Deno.test("slot clocks: whatever offsets were saved, both replicas convert by the owner's, and keep to Unix time", () => {
  for (const [ownersMs, followersMs] of [[0, -685], [-685, 0], [-685, -660], [-2700, -525]] as const) {
    const { owner, follower, beat, pass } = pair(
      machine({ savedMs: ownersMs }),
      machine({ savedMs: followersMs }),
    );
    beat([2, 2]);
    pass(3000);
    for (const { clock, clocks } of [owner, follower]) {
      assertEquals([clocks.offsetMs(SLOT), clocks.now(SLOT)], [ownersMs, clock.wallMs() + ownersMs]);
    }
  }
});

Deno.test("slot clocks: a follower goes back with an owner that was suspended", () => {
  const { owner, follower, beat, assertBehind } = pair();
  beat([1, 1]);
  owner.clock.wallAheadMs += 700;
  follower.clock.advance(700);
  beat([1]);
  assertBehind(1);
});

Deno.test("slot clocks: a pause between the readings of the two clocks is no step", () => {
  for (let pausedAt = 0; pausedAt < 12; pausedAt++) {
    const { clock, clocks } = machine();
    let calls = 0;
    for (const name of ["wallMs", "monotonicMs"] as const) {
      const read = clock[name].bind(clock);
      clock[name] = () => {
        clock.advance(calls++ === pausedAt ? 2000 : 1);
        return read();
      };
    }
    for (let i = 0; i < 4; i++) assertEquals(clocks.offsetMs(SLOT), 0);
  }
});

for (const stepMs of [HOUR, -HOUR, 3000, -3000, 300, -300]) {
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
  const { owner, follower: { clock, disk, clocks }, beat } = pair(machine(), machine({ skewMs: MINUTE }));
  beat([0]);
  clocks.save();
  assertEquals(clocksOn(clock, disk.kill()).now(SLOT), owner.clocks.now(SLOT));
});

Deno.test("slot clocks: an unreadable file of offsets is reported, and the wall clock counts", () => {
  for (const text of ["", "null", '{"offsetsMs":[1]}', `{"offsetsMs":[${Array(13).fill('"1"')}]}`]) {
    const { clock, disk } = machine();
    replaceFileNow(disk, "/data", "clocks.json", bytesOf(text));
    let warnings = 0;
    assertEquals([clocksOn(clock, disk, () => void warnings++).now(SLOT), warnings], [clock.wallMs(), 1]);
  }
});
