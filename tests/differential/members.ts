/** Arguments that the commands of hashes and sets share. */

import type { Dice, Words } from "./dice.ts";

/** For a random draw. Never hugely negative: Redis would try to send that many members. */
export function drawCount(d: Dice): string {
  return d.chance(0.05) ? d.pick(["9223372036854775807", "-9223372036854775808"]) : d.integer(-20, 30);
}

/** A cursor and options with which one call returns all members that match. */
export function scanArguments(d: Dice): Words {
  const pattern = d.pick(["*", "**", "m*", "b1?", "[a-c]*0*", "[^b]*", "", "\\m1", "?"]);
  const odd = [["count", 0], ["count", "x"], ["type", "set"], ["match"]];
  return [
    d.chance(0.03) ? "x" : 0,
    "COUNT",
    100_000,
    ...d.maybe("match", pattern),
    ...d.chance(0.05) ? d.pick(odd) : [],
  ];
}
