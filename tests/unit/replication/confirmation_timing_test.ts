/** When the heartbeats leave that confirm reads. */

import { assert, assertEquals } from "@std/assert";
import {
  BACKOFF_MAX,
  ConfirmationTiming,
  CROWD_READS,
  HOLD_MS,
  LONE_READS,
} from "../../../core/replication/confirmation_timing.ts";
import { TestClock } from "../fixtures/clock.ts";

function timed() {
  const clock = new TestClock();
  /** How many reads each heartbeat has covered. */
  const covered: number[] = [];
  let waiting = 0;
  const timing = new ConfirmationTiming(clock, () => {
    covered.push(waiting);
    waiting = 0;
  });
  const ask = (reads: number) => {
    for (let i = 0; i < reads; i++) {
      waiting++;
      timing.asked();
    }
  };
  const turn = (reads: number) => {
    ask(reads);
    clock.advance(0);
  };
  const answer = () => timing.answered(covered.at(-1)!, waiting);
  const waitOutHold = () => {
    clock.advance(HOLD_MS);
    clock.advance(0);
  };
  return { clock, timing, covered, ask, turn, answer, waitOutHold };
}

Deno.test("confirmation timing: the reads of a turn share a heartbeat, and a few are never held", () => {
  const { covered, ask, turn, answer } = timed();
  ask(CROWD_READS - 1);
  assertEquals(covered, []);
  turn(0);
  answer();
  turn(1);
  assertEquals(covered, [CROWD_READS - 1, 1]);
});

Deno.test("confirmation timing: a lone client's heartbeat leaves at once, but no second one in that turn", () => {
  const { covered, ask, turn, answer } = timed();
  for (let i = 0; i < LONE_READS; i++) {
    turn(1);
    answer();
  }
  ask(1);
  assertEquals(covered.length, LONE_READS + 1);
  ask(2);
  assertEquals(covered.length, LONE_READS + 1);
  turn(0);
  assertEquals(covered.at(-1), 2);
});

Deno.test("confirmation timing: the clients of a crowd stay in one group", () => {
  const { timing, covered, turn, answer } = timed();
  turn(50);
  answer();
  turn(10);
  turn(20);
  assertEquals([covered, timing.isDue], [[50], true]);
  turn(20);
  assertEquals([covered, timing.isDue], [[50, 50], false]);
});

Deno.test("confirmation timing: a hold ends without further reads", () => {
  const { covered, turn, answer, waitOutHold } = timed();
  turn(50);
  answer();
  turn(1);
  waitOutHold();
  assertEquals(covered, [50, 1]);
});

Deno.test("confirmation timing: a hold ends although another follower answers in its last turn", () => {
  const { clock, covered, turn, answer } = timed();
  turn(50);
  answer();
  turn(1);
  clock.advance(HOLD_MS);
  answer();
  turn(0);
  assertEquals(covered, [50, 1]);
  turn(1);
  assertEquals(covered, [50, 1, 1]);
});

Deno.test("confirmation timing: nothing is held if as many reads have come as were confirmed", () => {
  const { covered, ask, turn, answer } = timed();
  turn(50);
  ask(50);
  answer();
  turn(0);
  assertEquals(covered, [50, 50]);
});

Deno.test("confirmation timing: a client that reads once after each pipeline is seldom held", () => {
  const { timing, turn, answer, waitOutHold } = timed();
  const rounds = 20 * BACKOFF_MAX;
  let holds = 0;
  for (let round = 0; round < rounds; round++) {
    for (const reads of [30, 1]) {
      turn(reads);
      if (timing.isDue) holds++;
      waitOutHold();
      answer();
    }
  }
  assert(holds > 0 && holds < rounds / 50, `${holds} holds`);
});
