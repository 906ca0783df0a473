/** HyperLogLogs. Their counts must be exactly Redis', in both encodings. */

import type { Dice } from "../dice.ts";
import type { Family } from "../family.ts";
import { FAR_SECONDS } from "../times.ts";

const key = (d: Dice) => d.key("hll");
const source = (d: Dice) => d.chance(0.05) ? d.anyKey() : key(d);

export default {
  generators: [
    (d) => ["pfadd", key(d), ...d.repeat(0, 4, () => d.text())],
    (d) => ["pfadd", key(d), ...d.repeat(0, d.pick([10, 10, 400]), () => `${d.below(1e6)}`)],
    (d) => ["pfcount", ...d.repeat(1, 3, () => source(d))],
    (d) => ["pfmerge", key(d), ...d.repeat(0, 2, () => source(d))],
    (d) => [d.chance(0.1) ? "del" : "pfcount", key(d)],
    // Only these keys can have equal expiry times on both sides: RENAME and COPY round those of the others up.
    (d) => ["pexpireat", key(d), FAR_SECONDS * 1000 + d.pick([0, 499, 500]), d.pick(["gt", "lt"])],
    (d) => [d.pick(["expiretime", "pexpiretime"]), key(d)],
  ],
} satisfies Family;
