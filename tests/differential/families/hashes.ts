/** Hashes. */

import type { Dice } from "../dice.ts";
import { type Family, sameShape, unordered, wholeScan } from "../family.ts";
import { drawCount, scanArguments } from "../members.ts";

const key = (d: Dice) => d.key("hash");
const counter = (d: Dice) => d.chance(0.9) ? `n${d.below(3)}` : d.text();
const pairs = (
  d: Dice,
) => [...d.repeat(1, 4, () => [d.member(), d.text()]), ...d.chance(0.03) ? ["odd"] : []];

export default {
  generators: [
    (d) => [d.pick(["hset", "hset", "HMSET"]), key(d), ...pairs(d)],
    (d) => ["hset", key(d), ...d.many().flatMap((field) => [field, d.below(100)])],
    (d) => ["hset", key(d), counter(d), d.chance(0.7) ? d.int64(-50, 50) : d.float()],
    (d) => ["hsetnx", key(d), d.member(), d.text()],
    (d) => ["hdel", key(d), ...d.repeat(1, 6, () => d.member())],
    (d) => ["hdel", key(d), ...d.many()],
    (d) => [d.pick(["hget", "hexists", "hstrlen"]), key(d), d.member()],
    (d) => ["hmget", key(d), ...d.repeat(0, 5, () => d.member())],
    (d) => [d.chance(0.2) ? "del" : "hlen", key(d)],
    (d) => ["hincrby", key(d), counter(d), d.int64(-50, 50)],
    (d) => ["hincrbyfloat", key(d), counter(d), d.float()],
    (d) =>
      d.chance(0.5) ? unordered(["hgetall", key(d)], 2) : unordered([d.pick(["hkeys", "hvals"]), key(d)]),
    (d) => sameShape(["hrandfield", key(d), ...d.maybe(drawCount(d), ...d.options(2, "WITHVALUES"))]),
    (d) => wholeScan(["hscan", key(d), ...scanArguments(d)], 2),
    (d) => wholeScan(["hscan", key(d), ...scanArguments(d), "count", 9999, "NOVALUES"]),
  ],
  inspect: (key) => [unordered(["hgetall", key], 2)],
} satisfies Family;
