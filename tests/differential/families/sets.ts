/** Sets. */

import type { Dice } from "../dice.ts";
import { type Family, sameShape, type Sequence, unordered, wholeScan } from "../family.ts";
import { drawCount, scanArguments } from "../members.ts";

const key = (d: Dice) => d.key("set");
const keys = (d: Dice) => d.repeat(1, 3, () => key(d));
const SCRATCH = "scratch";

/** Pops from a copy, since each side draws other members. What remains must be a subset of the right size. */
function pop(d: Dice): Sequence {
  const source = key(d);
  return {
    steps: [
      ["copy", source, SCRATCH],
      sameShape([
        "spop",
        SCRATCH,
        ...d.maybe(d.int64(-1, d.pick([5, 300]))),
        ...d.chance(0.03) ? [1, 2] : [],
      ]),
      ["sintercard", 2, SCRATCH, source],
      ["sdiff", SCRATCH, source],
      ["del", SCRATCH],
    ],
  };
}

export default {
  generators: [
    (d) => ["sadd", key(d), ...d.repeat(1, 5, () => d.member())],
    (d) => [d.pick(["sadd", "sadd", "srem"]), key(d), ...d.many()],
    (d) => ["srem", key(d), ...d.repeat(1, 6, () => d.member())],
    (d) => ["smove", key(d), key(d), d.member()],
    (d) => ["sismember", key(d), d.member()],
    (d) => ["smismember", key(d), ...d.repeat(0, 5, () => d.member())],
    (d) => [d.chance(0.2) ? "del" : "scard", key(d)],
    (d) => unordered(["smembers", key(d)]),
    (d) => unordered([d.pick(["sinter", "sunion", "sdiff"]), ...keys(d)]),
    (d) => [d.pick(["sinterstore", "sunionstore", "sdiffstore"]), key(d), ...keys(d)],
    (d) => ["sintercard", d.integer(0, 3), key(d), key(d), ...d.options(2, ["LIMIT", d.integer(-1, 20)])],
    (d) => sameShape(["srandmember", key(d), ...d.maybe(drawCount(d), ...d.chance(0.05) ? ["x"] : [])]),
    (d) => wholeScan(["sscan", key(d), ...scanArguments(d)]),
    (d) => d.chance(0.1) ? unordered(["spop", key(d), 100_000]) : pop(d),
    // Small sets of integers have an order.
    (d) => ({
      steps: [
        ["sadd", SCRATCH, ...d.repeat(1, 300, () => `${d.int(-500, 500)}`)],
        d.pick([["smembers", SCRATCH], ["sscan", SCRATCH, 0], ["sunion", SCRATCH, SCRATCH]]),
        ["del", SCRATCH],
      ],
    }),
  ],
  inspect: (key) => [unordered(["smembers", key])],
} satisfies Family;
