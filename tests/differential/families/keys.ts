/** Keys of any type, databases, and TTLs. */

import type { Dice } from "../dice.ts";
import { type Family, sameShape, within } from "../family.ts";
import { expiryTime, SKEW_SECONDS } from "../times.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { sealPayload } from "../../../core/rdb/payload.ts";
import { readBinary } from "../../../core/platform/bytes.ts";

const EXPIRES = [["expire", "ex"], ["pexpire", "px"], ["expireat", "exat"], ["pexpireat", "pxat"]] as const;

/** Of the string `v`. */
const PAYLOAD = readBinary(finished(sealPayload(["\0\x01v"], 10)));

const database = (d: Dice) => d.chance(0.1) ? d.pick([-1, 16, "x", 2 ** 31]) : d.below(2);

function twoOfAKind(d: Dice): string[] {
  const key = d.anyKey();
  return [key, key.replace(/\d$/, `${d.below(3)}`)];
}

export default {
  generators: [
    (d) => ["set", d.key("string"), d.text()],
    (d) => [d.pick(["del", "unlink", "exists", "exists", "touch"]), ...d.repeat(1, 3, () => d.anyKey())],
    (d) => ["type", d.anyKey()],
    (d) => {
      const [name, form] = d.pick(EXPIRES);
      return [name, d.key("string"), expiryTime(d, form), ...d.options(2, "nx", "XX", "gt", "lt")];
    },
    (d) => ["expire", d.anyKey(), expiryTime(d, "ex")],
    (d) => [d.pick(["rename", "renamenx"]), d.anyKey(), d.chance(0.5) ? d.anyKey() : d.key("string")],
    (d) => ["rename", ...twoOfAKind(d)],
    (d) => ["copy", ...twoOfAKind(d), ...d.options(2, "replace", "REPLACE", ["db", database(d)])],
    (d) => ["move", d.anyKey(), database(d)],
    (d) => ["select", d.chance(0.7) ? 0 : database(d)],
    (d) => sameShape(["object", d.pick(["encoding", "refcount", "idletime"]), d.anyKey()]),
    (d) => sameShape(["memory", "usage", d.anyKey(), ...d.options(1, ["samples", d.integer(-1, 5)])]),
    (d) => sameShape(["dump", d.anyKey()]),
    (
      d,
    ) => [
      "restore",
      d.anyKey(),
      d.pick([0, 9_000_000, -1]),
      d.pick([PAYLOAD, PAYLOAD, "x"]),
      ...d.options(2, "replace", "absttl"),
    ],
    (d) => ["persist", d.anyKey()],
    (d) => within([d.pick(["ttl", "expiretime"]), d.key("string")], SKEW_SECONDS),
    (d) => within([d.pick(["pttl", "pexpiretime"]), d.key("string")], SKEW_SECONDS * 1000),
  ],
  inspect: (key) => [within(["pexpiretime", key], SKEW_SECONDS * 1000)],
} satisfies Family;
