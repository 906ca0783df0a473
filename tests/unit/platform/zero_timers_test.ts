/** Timers without a delay wait together for a poll of the sockets, but only from time to time. */

import { assertEquals } from "@std/assert";
import { systemClock } from "../../../core/platform/system.ts";
import { ZeroTimers } from "../../../core/platform/zero_timers.ts";

/** Timers on the real event loop, whose time only `work` moves. Each timer with a delay is recorded as a poll. */
function recorder() {
  let nowMs = 0;
  const events: string[] = [];
  const timers = new ZeroTimers({
    afterTurn: systemClock.afterTurn,
    monotonicMs: () => nowMs,
    after(delayMs, fire) {
      if (delayMs > 0) events.push("poll");
      return systemClock.after(delayMs, fire);
    },
  });
  const work = async (name: string, steps: number, stepMs: number) => {
    for (let i = 0; i < steps; i++) {
      await new Promise<void>((resolve) => timers.add(resolve));
      events.push(name);
      nowMs += stepMs;
    }
  };
  return { timers, events, work };
}

Deno.test("zero timers: short steps share a poll, and each long one gets its own", async () => {
  const { events, work } = recorder();
  await work("short", 6, 4);
  await work("long", 2, 50);
  assertEquals(events.join(" "), "poll short short short poll short short short poll long poll long");
});

Deno.test("zero timers: all wait for the same poll, and a cancelled one does not fire", async () => {
  const { timers, events, work } = recorder();
  const cancel = timers.add(() => events.push("cancelled"));
  const both = Promise.all([work("a", 2, 20), work("b", 2, 20)]);
  cancel();
  await both;
  assertEquals(events.join(" "), "poll a b poll a b");
});
