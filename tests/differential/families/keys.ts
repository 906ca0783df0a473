/** Keys of any type, databases, and TTLs. */

import { type Family, within } from "../family.ts";
import { expiryTime } from "../times.ts";

const EXPIRES = [["expire", "ex"], ["pexpire", "px"], ["expireat", "exat"], ["pexpireat", "pxat"]] as const;
/** By how much the two servers may differ in when they run a command. */
const SKEW_SECONDS = 60;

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
    (d) => ["persist", d.anyKey()],
    (d) => within([d.pick(["ttl", "expiretime"]), d.key("string")], SKEW_SECONDS),
    (d) => within([d.pick(["pttl", "pexpiretime"]), d.key("string")], SKEW_SECONDS * 1000),
  ],
  inspect: (key) => [within(["pexpiretime", key], SKEW_SECONDS * 1000)],
} satisfies Family;
