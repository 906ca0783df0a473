/** Expiry times on which two servers agree although their clocks are read at different moments. */

import type { Dice, Words } from "./dice.ts";

/** The year 2080. Relative times end well before it. */
export const FAR_SECONDS = 3_471_000_000;
/** By how much the two servers may differ in when they run a command. */
export const SKEW_SECONDS = 60;

/** A time for this option of SET: far away, long past, or invalid. Two are almost never close. */
export function expiryTime(d: Dice, form: "ex" | "px" | "exat" | "pxat"): string | number {
  const isRelative = !form.endsWith("at");
  const isSeconds = form.startsWith("e");
  if (d.chance(0.1)) return d.pick([0, -1, "x", "1.5", "-9223372036854775808", isRelative ? -5000 : 1]);
  if (d.chance(0.02) && (isRelative || isSeconds)) return "9223372036854775807";
  const seconds = isRelative ? d.int(10_000, 1_000_000_000) : FAR_SECONDS + d.below(1_000_000_000);
  return isSeconds ? seconds : seconds * 1000 + d.pick([0, 499, 500]);
}

/** Each of those options, with a time. */
export function timeOptions(d: Dice): Words[] {
  return (["ex", "px", "exat", "pxat"] as const).map((form) => [form, expiryTime(d, form)]);
}
