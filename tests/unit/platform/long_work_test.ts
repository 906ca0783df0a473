/** Long work shares one queue, and lets the event loop poll its sockets, which only a timer ensures. */

import { assertEquals, assertRejects } from "@std/assert";
import { SlicedWork } from "../../../core/keyspace/sliced_work.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { ONE_STEP, Pacer } from "../../../core/platform/pacer.ts";
import type { Clock, MemoryGuard } from "../../../core/platform/ports.ts";
import { SliceQueue } from "../../../core/platform/slice_queue.ts";
import { systemClock } from "../../../core/platform/system.ts";

/** A clock with the real event loop, whose time only the work moves. It records each timer as a poll. */
function recorder() {
  let nowMs = 0;
  const events: string[] = [];
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => nowMs,
    after(delayMs, fire) {
      events.push("poll");
      return systemClock.after(delayMs, fire);
    },
    inSlice: (fire) => queue.add(fire),
    nextSlice: () => new Promise((resolve) => queue.add(resolve)),
  };
  const queue = new SliceQueue(clock);
  const work = (name: string, ms: number) => {
    events.push(name);
    nowMs += ms;
  };
  function* steps(name: string, count: number, stepMs: number) {
    for (let step = 0; step < count; step++) {
      if (step > 0) yield;
      work(name, stepMs);
    }
  }
  return { clock, work, steps, history: () => events.join(" ") };
}

Deno.test("long work: the sockets are polled after each long slice, however many jobs run", async () => {
  const { clock, steps, history } = recorder();
  await Promise.all(["a", "b", "c"].map((name) => new Pacer(clock, 5).run(steps(name, 3, 8))));
  assertEquals(history(), "a b c poll a poll b poll c poll a poll b poll c");
});

Deno.test("long work: short slices of different jobs share a poll", async () => {
  const { clock, steps, history } = recorder();
  await Promise.all(["a", "b", "c"].map((name) => new Pacer(clock, ONE_STEP).run(steps(name, 3, 1))));
  assertEquals(history(), "a b c poll a b c poll a b c");
});

Deno.test("long work: a cancelled request gets no slice", async () => {
  const { clock, work, history } = recorder();
  clock.inSlice(() => cancel());
  const cancel = clock.inSlice(() => work("cancelled", 1));
  await clock.nextSlice();
  assertEquals(history(), "poll");
});

Deno.test("long work: many runs of one step share their job's slices", async () => {
  const { clock, steps, history } = recorder();
  const pacer = new Pacer(clock, 5);
  for (let run = 0; run < 3; run++) await pacer.run(steps("a", 1, 3));
  assertEquals(history(), "a a poll a");
});

Deno.test("long work: a chain of turns sets a timer only when its slice is over", async () => {
  const { clock, work, history } = recorder();
  const pacer = new Pacer(clock, 5);
  for (let step = 0; step < 5; step++) {
    await new Promise<void>((resolve) => pacer.afterTurn(resolve));
    work("a", 3);
  }
  assertEquals(history(), "a a poll a a poll a");
});

Deno.test("long work: a slice ends when it has taken long, although it has spent no fuel", async () => {
  const { clock, steps, history } = recorder();
  const work = new SlicedWork({ clock });
  await work.run(steps("quick", 3, 1));
  await work.run(steps("slow", 3, 20));
  assertEquals(history(), "quick quick quick slow poll slow poll slow");
});

Deno.test("long work: building up a result ends when memory runs out", async () => {
  const { clock, steps } = recorder();
  const memoryGuard = { hasRoom: (_: number): boolean => false } as MemoryGuard;
  const work = new SlicedWork({ clock, memoryGuard });
  await assertRejects(() => work.run(steps("a", 2, 20)), KvError, "the result does not fit");
});
