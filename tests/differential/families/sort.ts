/** SORT. The keys of the patterns are those of the other families: `string:*` with the element `1` is one of them. */

import type { Dice, Words } from "../dice.ts";
import { type Family, sameShape, type Sequence } from "../family.ts";

const SCRATCH = "scratch";
/** Redis' SORT fails on a stale `errno`, which an earlier number out of range has left. Parsing a cursor clears it. */
const CLEAR_ERRNO = ["sscan", "absent", 0];
const PATTERNS = ["#", "counter:*", "string:*", "hash:*->w", "hash:*->", "list:*", "none", "*"];

const element = (d: Dice) => d.chance(0.02) ? d.pick(["1 ", "x", "-inf", "1e2"]) : `${d.int(-1, 9)}`;
const limit = (d: Dice) => ["limit", d.int64(-2, 6), d.int64(-2, 12)];

function fill(d: Dice, type: "list" | "set" | "zset"): Words {
  if (type === "zset") return ["zadd", SCRATCH, ...d.repeat(1, 12, () => [d.below(5), element(d)])];
  if (type === "list") return ["rpush", SCRATCH, ...d.repeat(1, d.pick([12, 500]), () => element(d))];
  return ["sadd", SCRATCH, ...d.repeat(1, 12, () => `${d.int(-1, 12)}`)];
}

/** ALPHA with BY is left out: Redis' order of equal weights is arbitrary. */
function sortScratch(d: Dice): Sequence {
  const order = d.chance(0.3) ? ["alpha"] : d.maybe("BY", d.pick(PATTERNS.slice(1)));
  const get = () => ["get", d.pick(PATTERNS)];
  const options = d.options(4, "desc", "ASC", limit(d), get(), get(), ["store", d.key("list")]);
  const command = [d.chance(0.8) ? "sort" : "sort_ro", SCRATCH, ...order, ...options];
  // Redis 8 refuses a weight that is empty or begins with a zero byte. To kv it is 0, as to Redis 7.
  const weights = /^(counter|string)/.test(`${order[1]}`)
    ? ["0", "1", "2"].map((n) => ["set", `${order[1]}`.replace("*", n), element(d), "xx"])
    : [];
  return {
    steps: [fill(d, d.pick(["list", "set", "zset"])), ...weights, CLEAR_ERRNO, command, ["del", SCRATCH]],
  };
}

/** Redis compares texts only up to a zero byte, unless it stores the result. */
function sortShared(d: Dice): Sequence {
  const words = ["sort", d.anyKey(), "alpha", ...d.options(2, "desc", limit(d))];
  return { steps: [CLEAR_ERRNO, d.chance(0.5) ? [...words, "store", d.key("list")] : sameShape(words)] };
}

export default {
  generators: [
    sortScratch,
    sortScratch,
    sortScratch,
    sortShared,
    (d) => ["set", d.key("counter"), d.int(-5, 5)],
    (d) => ["hset", d.key("hash"), "w", d.int(-5, 5) / 2],
  ],
} satisfies Family;
