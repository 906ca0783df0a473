/** Lists. */

import type { Dice } from "../dice.ts";
import type { Family } from "../family.ts";

const key = (d: Dice) => d.key("list");
const keys = (d: Dice) => d.repeat(1, 3, () => key(d));
const end = (d: Dice) => d.chance(0.02) ? "up" : d.pick(["LEFT", "right"]);
const index = (d: Dice) => d.chance(0.5) ? d.int64(-5, 5) : d.integer(-600, 600);
const count = (d: Dice) => d.integer(-1, d.pick([3, 3, 200]));
const timeout = (d: Dice) => d.chance(0.05) ? d.pick(["-1", "x", ""]) : "0.001";
/** Redis negates some counts, which overflows for the least integer. */
const signed = (d: Dice) => d.integer(-3, 3);

function multiPop(d: Dice) {
  const named = keys(d);
  return [
    d.chance(0.05) ? d.integer(-1, 4) : named.length,
    ...named,
    end(d),
    ...d.options(2, ["COUNT", count(d)]),
  ];
}

export default {
  generators: [
    (d) => [d.pick(["lpush", "rpush", "lpushx", "rpushx"]), key(d), ...d.repeat(1, 5, () => d.member())],
    (d) => [d.pick(["lpush", "rpush"]), key(d), ...d.many()],
    (d) => [d.pick(["lpop", "rpop"]), key(d), ...d.maybe(count(d), ...d.chance(0.03) ? [1] : [])],
    (d) => ["lmpop", ...multiPop(d)],
    (d) => d.chance(0.5) ? ["lmove", key(d), key(d), end(d), end(d)] : ["rpoplpush", key(d), key(d)],
    (d) => [d.chance(0.2) ? "del" : "llen", key(d)],
    (d) => ["lindex", key(d), index(d)],
    // Redis cuts this index to 32 bits in a short list.
    (d) => ["lset", key(d), d.integer(-d.pick([5, 300]), d.pick([5, 300])), d.member()],
    (d) => [d.pick(["lrange", "lrange", "ltrim"]), key(d), index(d), index(d)],
    (d) => ["linsert", key(d), d.pick(["BEFORE", "after", "after", "at"]), d.member(), d.member()],
    (d) => ["lrem", key(d), signed(d), d.member()],
    (d) => [
      "lpos",
      key(d),
      d.member(),
      ...d.options(3, ["RANK", signed(d)], ["COUNT", d.int64(-1, 3)], ["MAXLEN", count(d)]),
    ],
    // Redis notices a timeout only ten times a second, so few of these may block.
    (d) =>
      d.chance(0.7) ? ["llen", key(d)] : d.pick([
        ["blpop", ...keys(d), timeout(d)],
        ["brpop", ...keys(d), timeout(d)],
        ["blmpop", timeout(d), ...multiPop(d)],
        ["blmove", key(d), key(d), end(d), end(d), timeout(d)],
        ["brpoplpush", key(d), key(d), timeout(d)],
      ]),
  ],
  inspect: (key) => [["lrange", key, 0, -1]],
} satisfies Family;
