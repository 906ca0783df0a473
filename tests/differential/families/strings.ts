/** Strings and counters. */

import type { Dice, Words } from "../dice.ts";
import type { Family } from "../family.ts";
import { expiryTime, timeOptions } from "../times.ts";

const key = (d: Dice) => d.key(d.chance(0.8) ? "string" : "counter");
const pairs = (d: Dice) => [...d.repeat(1, 3, () => [key(d), d.text()]), ...d.chance(0.05) ? ["odd"] : []];
/** Those of "m0" and of the empty string, and none. */
const digest = (d: Dice) => d.pick(["4fce858f2c81b5e0", "2D06800538D394C2", "0000000000000000"]);

function comparison(d: Dice): Words {
  return d.chance(0.5) ? [d.pick(["ifeq", "IFNE"]), d.text(2)] : [d.pick(["ifdeq", "IFDNE"]), digest(d)];
}

function increx(d: Dice): Words {
  const isFloat = d.chance(0.3);
  const number = () => isFloat ? d.float() : d.int64(-50, 50);
  const bounds = [...d.maybe("lbound", number()), ...d.maybe("UBOUND", number()), ...d.maybe("saturate")];
  return [
    ...[
      "increx",
      d.key("counter"),
      ...isFloat ? ["byfloat", number()] : d.maybe("byint", number()),
      ...bounds,
    ],
    ...d.options(1, "persist", ...timeOptions(d)),
    ...d.chance(0.2) ? ["enx"] : [],
  ];
}

export default {
  generators: [
    (d) => ["set", key(d), d.text()],
    (d) => ["set", d.key("counter"), d.chance(0.7) ? d.int64(-50, 50) : d.float()],
    (
      d,
    ) => [
      "SET",
      key(d),
      d.text(),
      ...d.options(3, "nx", "XX", "get", "KeepTTL", "persist", ...timeOptions(d)),
    ],
    (
      d,
    ) => [
      "set",
      key(d),
      d.text(2),
      d.pick(["ifeq", "IFNE"]),
      d.text(2),
      ...d.options(2, "get", "keepttl", ["ifeq", "m0"], ...timeOptions(d)),
    ],
    (d) => {
      const words = pairs(d);
      const count = d.chance(0.1) ? d.pick([0, 9, "x"]) : words.length >> 1;
      return ["msetex", count, ...words, ...d.options(2, "nx", "XX", "keepttl", ...timeOptions(d))];
    },
    (d) => ["set", key(d), d.text(2), ...comparison(d), ...d.options(2, "get", "keepttl")],
    (d) => ["delex", d.anyKey(), ...d.options(1, ["ifdeq", "short"], "ifeq")],
    (d) => ["delex", key(d), ...comparison(d)],
    (d) => ["digest", key(d)],
    increx,
    increx,
    (d) => [d.pick(["setnx", "getset", "append"]), key(d), d.text()],
    (d) => ["setex", key(d), expiryTime(d, "ex"), d.text()],
    (d) => ["psetex", key(d), expiryTime(d, "px"), d.text()],
    (d) => [d.pick(["get", "get", "strlen", "getdel"]), key(d), ...d.chance(0.02) ? ["extra"] : []],
    (d) => ["getex", key(d), ...d.options(2, "persist", "keepttl", ...timeOptions(d))],
    (d) => ["mget", ...d.repeat(1, 4, () => d.anyKey())],
    (d) => [d.pick(["mset", "msetnx"]), ...pairs(d)],
    (d) => ["setrange", key(d), d.int64(-1, 30), d.text()],
    (d) => [d.pick(["getrange", "substr"]), key(d), d.int64(-12, 12), d.int64(-12, 12)],
    (d) => [d.pick(["incr", "decr"]), d.key("counter")],
    (d) => [d.pick(["incrby", "decrby"]), d.key("counter"), d.int64(-50, 50)],
    (d) => ["incrbyfloat", d.key("counter"), d.float()],
    (d) => ["set", d.key("string"), d.repeat(0, 20, () => d.pick(["a", "b", "c"])).join("")],
    (
      d,
    ) => [
      "lcs",
      key(d),
      key(d),
      ...d.options(3, "idx", "IDX", "len", "withmatchlen", ["minmatchlen", d.integer(-1, 3)]),
    ],
  ],
  inspect: (key) => [["get", key]],
} satisfies Family;
