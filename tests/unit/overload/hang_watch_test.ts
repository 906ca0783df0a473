import { assert, assertEquals } from "@std/assert";
import { HANG_MS, HangWatch } from "../../../core/overload/hang_watch.ts";
import { TestClock } from "../fixtures/clock.ts";

class ClockWithoutTicks extends TestClock {
  override every = () => () => {};
}

/** The rounds of 20 ms after which a hung process has caught up, if it accepts that many connections in each. */
function roundsToCatchUp(acceptedIn: (round: number) => number): number {
  const clock = new ClockWithoutTicks();
  const watch = new HangWatch(clock, { woke() {}, judge() {} });
  clock.advance(HANG_MS);
  watch.readClocks();
  let rounds = 0;
  for (; watch.recentHang(clock.monotonicMs()) !== undefined; rounds++) {
    for (let i = 0; i < acceptedIn(rounds); i++) watch.arrived();
    clock.advance(20);
  }
  return rounds;
}

Deno.test("after a hang, the process catches up only once the backlog of connections is accepted", () => {
  const batches = 32;
  for (const roundsPerBatch of [1, 2, 6]) {
    const lastRound = (batches - 1) * roundsPerBatch;
    const rounds = roundsToCatchUp((round) => round <= lastRound && round % roundsPerBatch === 0 ? 128 : 0);
    assert(rounds > lastRound + roundsPerBatch, `${rounds} rounds, with ${roundsPerBatch} for a batch`);
  }
});

Deno.test("a trickle of new connections does not prolong the wait after a hang", () => {
  assertEquals(roundsToCatchUp(() => 2), roundsToCatchUp(() => 0));
});

Deno.test("new connections that never stop are not suspect for ever after a hang", () => {
  assert(roundsToCatchUp(() => 128) <= 200);
});

Deno.test("a suspension is a possible hang, although the monotonic clock has stood still", () => {
  const clock = new ClockWithoutTicks();
  const hangs: [certainMs: number, possibleMs: number][] = [];
  const watch = new HangWatch(clock, {
    woke: (hang) => hangs.push([hang.certainMs, hang.possibleMs]),
    judge() {},
  });
  for (const suspendedMs of [HANG_MS - 1, 60_000]) {
    clock.wallAheadMs += suspendedMs;
    watch.readClocks();
  }
  assertEquals(hangs, [[0, 60_000]]);
});
