/** Long work lets the event loop poll its sockets, which only a timer ensures. */

import { assertEquals, assertRejects } from "@std/assert";
import { SlicedWork } from "../../../core/keyspace/sliced_work.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { SliceQueue, TurnChain } from "../../../core/platform/polling.ts";
import type { Clock, MemoryGuard } from "../../../core/platform/ports.ts";

/** A clock that fires everything in microtasks, and records its timers. */
function recordingClock() {
  const state = { nowMs: 0, events: [] as string[] };
  const clock = {
    monotonicMs: () => state.nowMs,
    afterTurn: (fire: () => void) => queueMicrotask(fire),
    after(_: number, fire: () => void) {
      state.events.push("timer");
      queueMicrotask(fire);
      return () => {};
    },
  } as Clock;
  return { state, clock };
}

Deno.test("a chain of turns sets a timer once it has worked for some milliseconds", async () => {
  const { state, clock } = recordingClock();
  const turns = new TurnChain(clock);
  for (let step = 0; step < 5; step++) {
    await new Promise<void>((resolve) => turns.next(resolve));
    state.events.push("step");
    state.nowMs += 3;
  }
  assertEquals(state.events.join(" "), "step step timer step step timer step");
});

Deno.test("a queue of slices has one timer at a time", async () => {
  const { state, clock } = recordingClock();
  const queue = new SliceQueue({ clock });
  await Promise.all(["a", "b", "c"].map((name) => queue.next().then(() => state.events.push(name))));
  assertEquals(state.events.join(" "), "timer a timer b timer c");
});

Deno.test("a slice ends when it has taken long, although it has spent no fuel", async () => {
  let nowMs = 0;
  let polls = 0;
  const clock = {
    ...recordingClock().clock,
    monotonicMs: () => nowMs,
    afterTurn: (fire: () => void) => fire(),
    after(_: number, fire: () => void) {
      polls++;
      fire();
      return () => {};
    },
  };
  function* steps(stepMs: number) {
    for (let i = 0; i < 3; i++) {
      nowMs += stepMs;
      yield;
    }
  }
  const work = new SlicedWork(new SliceQueue({ clock }));
  await work.run(steps(1));
  assertEquals(polls, 0);
  await work.run(steps(20));
  assertEquals(polls, 3);
});

Deno.test("work that builds up a result ends when memory runs out", async () => {
  const memoryGuard = { hasRoom: (_: number): boolean => false } as MemoryGuard;
  const queue = new SliceQueue({ clock: recordingClock().clock, memoryGuard });
  await assertRejects(() => queue.nextForResult(), KvError, "the result does not fit");
});
