/** Bitmaps and bit fields. */

import type { Dice, Words } from "../dice.ts";
import type { Family } from "../family.ts";

const key = (d: Dice) => d.key("string");
const range = (d: Dice) => [d.int64(-20, 20), d.int64(-20, 70), d.pick(["bit", "BIT", "byte", "x"]), "extra"];

function operation(d: Dice): Words {
  const type = d.pick(["i", "u"]) + (d.chance(0.02) ? "0" : d.pick([1, 5, 8, 8, 16, 31, 32, 53, 63, 63, 64]));
  const offset = d.chance(0.3) ? `#${d.integer(0, 3)}` : d.integer(0, 70);
  // Redis' own check for overflow overflows on the lowest integer.
  const operand = d.int64(-300, 300).replace(/^-9223372036854775808$/, "-4611686018427387904");
  return d.pick<Words>([
    ["get", type, offset],
    ["set", type, offset, operand],
    ["INCRBY", type, offset, operand],
    ["overflow", d.chance(0.03) ? "x" : d.pick(["wrap", "SAT", "sat", "fail"])],
  ]);
}

export default {
  generators: [
    (d) => ["set", key(d), d.pick(["", "\xff\xff\xff", "\0\0\0", "\xff\xf0\0", d.text()])],
    (d) => ["setbit", key(d), d.integer(-1, 100), d.chance(0.03) ? 2 : d.integer(0, 1)],
    (d) => ["getbit", key(d), d.int64(-1, 100)],
    (d) => ["bitcount", key(d), ...range(d).slice(0, d.pick([0, 2, 2, 3, 3, 3, 4]))],
    (d) => ["bitpos", key(d), d.chance(0.03) ? 2 : d.integer(0, 1), ...range(d).slice(0, d.int(0, 4))],
    (d) => ["bitop", d.pick(["and", "OR", "xor", "not", "nor"]), key(d), ...d.repeat(1, 3, () => key(d))],
    (d) => ["bitop", d.pick(["diff", "DIFF1", "andor", "one"]), key(d), ...d.repeat(1, 4, () => key(d))],
    (d) => ["bitfield", key(d), ...d.repeat(0, 5, () => operation(d)), ...d.chance(0.03) ? ["get"] : []],
    (d) => ["bitfield_ro", key(d), ...d.repeat(0, 2, () => operation(d))],
  ],
} satisfies Family;
