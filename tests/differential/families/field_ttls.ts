/** TTLs of hash fields. */

import type { Dice, Words } from "../dice.ts";
import { type Family, within } from "../family.ts";
import { expiryTime, SKEW_SECONDS, timeOptions } from "../times.ts";

const EXPIRES = [
  ["hexpire", "ex"],
  ["hpexpire", "px"],
  ["hexpireat", "exat"],
  ["hpexpireat", "pxat"],
] as const;
const FIELDS = ["m0", "m1", "m2", "n0"];

const key = (d: Dice) => d.key("hash");

/** Now and then malformed. */
function fields(d: Dice, hasValues = false): Words {
  const names = d.chance(0.1) ? d.many() : d.repeat(1, 3, () => d.chance(0.8) ? d.pick(FIELDS) : d.member());
  const count = d.chance(0.08) ? d.integer(-1, 4) : names.length;
  return [
    d.chance(0.02) ? "bogus" : "FIELDS",
    count,
    ...names.flatMap((name) => hasValues ? [name, d.below(9)] : [name]),
  ];
}

const inAnyOrder = (d: Dice, a: Words, b: Words) => d.chance(0.8) ? [...a, ...b] : [...b, ...a];

function expire(d: Dice): Words {
  const [name, form] = d.pick(EXPIRES);
  return [
    name,
    key(d),
    expiryTime(d, form),
    ...inAnyOrder(d, d.options(d.pick([1, 1, 2]), "nx", "XX", "gt", "lt"), fields(d)),
  ];
}

export default {
  generators: [
    (d) => ["hset", key(d), ...d.repeat(1, 4, () => [d.pick(FIELDS), d.below(9)])],
    (d) => [d.pick(["hincrby", "hincrbyfloat", "hsetnx", "hdel"]), key(d), d.pick(FIELDS), 1],
    expire,
    expire,
    (
      d,
    ) => [
      "hsetex",
      key(d),
      ...inAnyOrder(d, d.options(2, "fnx", "FXX", "keepttl", ...timeOptions(d)), fields(d, true)),
    ],
    (d) => ["hgetex", key(d), ...inAnyOrder(d, d.options(2, "PERSIST", ...timeOptions(d)), fields(d))],
    (d) => [d.pick(["hpersist", "hgetdel"]), key(d), ...fields(d)],
    (d) => within([d.pick(["httl", "hexpiretime"]), key(d), ...fields(d)], SKEW_SECONDS),
    (d) => within([d.pick(["hpttl", "hpexpiretime"]), key(d), ...fields(d)], SKEW_SECONDS * 1000),
    (d) => d.chance(0.5) ? ["rename", key(d), key(d)] : ["copy", key(d), key(d), "replace"],
  ],
  inspect: (key) => [within(["hpexpiretime", key, "fields", FIELDS.length, ...FIELDS], SKEW_SECONDS * 1000)],
} satisfies Family;
