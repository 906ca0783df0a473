/** Expiry times on which two servers agree although their clocks are read at different moments. */

import type { Dice } from "./dice.ts";

/** The year 2080. Relative times end well before it. */
export const FAR_SECONDS = 3_471_000_000;

/** A time for this option of SET: far away, long past, or invalid. Two are almost never close. */
export function expiryTime(d: Dice, form: "ex" | "px" | "exat" | "pxat"): string | number {
  const isRelative = !form.endsWith("at");
  const isSeconds = form.startsWith("e");
  if (d.chance(0.1)) return d.pick([0, -1, "x", "1.5", "-9223372036854775808", isRelative ? -5000 : 1]);
  if (d.chance(0.02) && (isRelative || isSeconds)) return "9223372036854775807";
  const seconds = isRelative ? d.int(10_000, 1_000_000_000) : FAR_SECONDS + d.below(1_000_000_000);
  return isSeconds ? seconds : seconds * 1000 + d.pick([0, 499, 500]);
}
