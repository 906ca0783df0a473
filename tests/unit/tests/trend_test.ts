import { assert } from "@std/assert";
import { trendOf } from "../../bench/steady/trend.ts";

/** The samples of an hour, one every 5 s. */
function hourOf(valueAt: (minute: number) => number): number[] {
  return Array.from({ length: 720 }, (_, i) => valueAt(i / 12));
}

function sawtooth(minute: number, period: number): number {
  return 40 * (minute / period % 1);
}

/** Two sawtooths that peak together at the start and the end, but not in the middle. */
function diskAt(minute: number): number {
  return 90 + sawtooth(minute, 6) + sawtooth(minute, 6.6);
}

Deno.test("the soak accepts sawtooths whose peaks meet only now and then", () => {
  const { peaks, isLevel } = trendOf(hourOf(diskAt));
  assert(peaks[2]! > 1.05 * peaks[1]!);
  assert(isLevel);
});

Deno.test("the soak finds a leak, also below an early peak", () => {
  assert(!trendOf(hourOf((minute) => diskAt(minute) + minute)).isLevel);
  assert(!trendOf(hourOf((minute) => minute < 1 ? 1000 : diskAt(minute) + minute)).isLevel);
});

Deno.test("the soak finds peaks that grow above a level mean", () => {
  assert(!trendOf(hourOf((minute) => minute % 10 === 0 ? 200 + 5 * minute : 100)).isLevel);
});
