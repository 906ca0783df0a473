/** Sorted sets. */

import type { Dice, Words } from "../dice.ts";
import { type Family, sameShape, type Sequence, wholeScan } from "../family.ts";
import { drawCount, scanArguments } from "../members.ts";

const key = (d: Dice) => d.key("zset");
const score = (d: Dice) => d.chance(0.6) ? d.int(-3, 12) : d.chance(0.05) ? 2n ** 53n + 2n : d.float();
const rank = (d: Dice) => d.chance(0.8) ? d.int64(-12, 12) : d.integer(-300, 300);
const scoreBound = (d: Dice) =>
  d.pick(["", "", "("]) + (d.chance(0.3) ? d.pick(["-inf", "+inf", " 2", "1e-400", "nan"]) : score(d));
const lexBound = (d: Dice) =>
  d.chance(0.25) ? d.pick(["-", "+", "-", "+", "", "+x"]) : d.pick(["[", "("]) + d.member();
const limit = (d: Dice) => ["LIMIT", d.int64(-1, 6), d.int64(-1, 6)];
const end = (d: Dice) => d.chance(0.03) ? "left" : d.pick(["min", "MAX"]);

function counted(d: Dice, draw: (d: Dice) => string): [Words, number] {
  const keys = d.repeat(1, 3, () => draw(d));
  return [[d.chance(0.04) ? d.integer(-1, 4) : keys.length, ...keys], keys.length];
}

function combination(d: Dice): Words {
  const [keys, count] = counted(d, () => d.key(d.chance(0.75) ? "zset" : "set"));
  const weights = ["weights", ...d.repeat(count, count, () => [d.chance(0.8) ? d.int(1, 3) : d.float()])];
  const aggregate = ["AGGREGATE", d.pick(["sum", "MIN", "max", "Count", "avg"])];
  return [...keys, ...d.options(2, weights, aggregate, ...d.chance(0.1) ? [["limit", 1], "withscores"] : [])];
}

function multiPop(d: Dice): Words {
  return [...counted(d, key)[0], end(d), ...d.options(d.chance(0.9) ? 1 : 2, ["count", d.integer(0, 40)])];
}

/** Ranges by member are defined only for equal scores, so they get a key of their own. */
function byMember(d: Dice): Sequence {
  const members = d.chance(0.3) ? d.many() : d.repeat(1, 20, () => d.member());
  const same = d.int(-1, 1);
  const range = () => ["lex", lexBound(d), lexBound(d)];
  return {
    steps: [
      ["zadd", "lex", ...members.flatMap((member) => [same, member])],
      [
        d.pick(["zrangebylex", "zrevrangebylex"]),
        ...range(),
        ...d.options(1, limit(d), limit(d), "withscores"),
      ],
      ["zrange", ...range(), "bylex", ...d.options(2, "rev", limit(d))],
      ["zlexcount", ...range()],
      ["zrangestore", key(d), ...range(), "BYLEX", ...d.options(2, "rev", limit(d))],
      ["zremrangebylex", ...range()],
      ["zrange", "lex", 0, -1],
      ["del", "lex"],
    ],
  };
}

/** Two ends and the options of ZRANGE. */
function anyRange(d: Dice): Words {
  if (d.chance(0.4)) return [rank(d), rank(d), ...d.options(1, "rev", "REV", limit(d))];
  return [scoreBound(d), scoreBound(d), "byscore", ...d.options(2, "rev", limit(d), limit(d))];
}

/** A blocking command gets a last key that has a member, so it never waits. */
function served(words: Words): Sequence {
  return { steps: [["zadd", "last", 1, "a"], words, ["del", "last"]] };
}

export default {
  generators: [
    (d) => ["zadd", key(d), ...d.repeat(1, 5, () => [score(d), d.member()])],
    (d) => ["zadd", key(d), ...d.many().flatMap((member) => [d.int(-20, 40) / 2, member])],
    (d) => [
      "ZADD",
      key(d),
      ...d.options(3, "nx", "XX", "gt", "lt", "ch", "ch", "incr"),
      ...d.repeat(1, 2, () => [score(d), d.member()]),
    ],
    (d) => ["zincrby", key(d), d.chance(0.02) ? "nx" : score(d), d.member()],
    (d) => ["zrem", key(d), ...d.chance(0.2) ? d.many() : d.repeat(1, 5, () => d.member())],
    (d) => [d.pick(["zscore", "zrank", "zrevrank"]), key(d), d.member()],
    (d) => [d.pick(["zrank", "zrevrank"]), key(d), d.member(), ...d.options(2, "WITHSCORE")],
    (d) => d.chance(0.3) ? ["zcard", key(d)] : ["zmscore", key(d), ...d.repeat(0, 4, () => d.member())],
    (d) => ["zrange", key(d), ...anyRange(d), ...d.maybe("withscores")],
    (d) => ["zrangestore", key(d), key(d), ...anyRange(d), ...d.chance(0.03) ? ["withscores"] : []],
    (d) => ["zrevrange", key(d), rank(d), rank(d), ...d.options(1, "withscores", "WITHSCORES", "rev")],
    (d) => [
      d.pick(["zrangebyscore", "zrevrangebyscore"]),
      key(d),
      scoreBound(d),
      scoreBound(d),
      ...d.options(2, "withscores", limit(d)),
    ],
    (d) => [d.pick(["zcount", "zremrangebyscore"]), key(d), scoreBound(d), scoreBound(d)],
    (d) => ["zremrangebyrank", key(d), rank(d), rank(d)],
    byMember,
    (
      d,
    ) => [
      d.pick(["zpopmin", "zpopmax"]),
      key(d),
      ...d.repeat(0, d.chance(0.9) ? 1 : 2, () => d.int64(-1, 30)),
    ],
    (d) => ["zmpop", ...multiPop(d)],
    (d) => served([d.pick(["bzpopmin", "bzpopmax"]), key(d), key(d), "last", d.pick([0, 0.5, 1, -1, "x"])]),
    (d) =>
      served([
        "bzmpop",
        d.pick([0, 0.5, "x"]),
        2,
        key(d),
        "last",
        end(d),
        ...d.maybe("count", d.integer(0, 4)),
      ]),
    (d) => [d.pick(["zunion", "zinter", "ZDIFF"]), ...combination(d), ...d.maybe("withscores")],
    (d) => [d.pick(["zunionstore", "zinterstore", "zdiffstore"]), key(d), ...combination(d)],
    (d) => ["zintercard", ...counted(d, key)[0], ...d.options(1, ["limit", d.integer(-1, 5)])],
    (d) => sameShape(["zrandmember", key(d), ...d.maybe(drawCount(d), ...d.options(2, "WITHSCORES"))]),
    (d) => wholeScan(["zscan", key(d), ...scanArguments(d)], 2),
  ],
  inspect: (key) => [["zrange", key, 0, -1, "withscores"], wholeScan(["zscan", key, 0, "count", 100_000], 2)],
} satisfies Family;
