import { assertEquals } from "@std/assert";
import { systemClock } from "../../../core/platform/system.ts";

Deno.test("clock: a fraction of a millisecond is not cut off", async () => {
  const fired: number[] = [];
  await Promise.all([2, 1.5].map((delayMs) => systemClock.sleep(delayMs).then(() => fired.push(delayMs))));
  // Both wait for 2 ms, and timers of one length fire in the order in which they were set.
  assertEquals(fired, [2, 1.5]);
});

Deno.test("clock: each repeats until it is cancelled, whatever the periods of others", async () => {
  const fired: string[] = [];
  const repeat = async (name: string, times: number) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = systemClock.every(times, () => {
      fired.push(name);
      if (--times > 0) return;
      cancel();
      resolve();
    });
    await promise;
    return cancel;
  };
  const cancelRare = systemClock.every(1e9, () => fired.push("rare"));
  const [cancelAgain] = await Promise.all([repeat("a", 2), repeat("b", 4)]);
  cancelRare();
  const later = repeat("c", 2);
  cancelAgain();
  await later;
  assertEquals(fired.sort().join(""), "aabbbbcc");
});

Deno.test("a delay above 2^31 ms does not fire at once", async () => {
  let hasFired = false;
  const cancel = systemClock.after(2 ** 31 + 1, () => hasFired = true);
  await systemClock.sleep(5);
  cancel();
  assertEquals(hasFired, false);
});
