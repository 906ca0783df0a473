/** Random arguments for the differential test. They come from small sets, so that commands meet each other's data. */

import { readBinary } from "../../core/platform/bytes.ts";
import { SeededRandom } from "../sim/world/random.ts";

export type Words = readonly (string | number | bigint)[];

/** The pools of keys: one for each kind of value. */
const TYPES = ["string", "counter", "hash", "list", "set", "zset", "stream"] as const;
/** No other family's commands get the keys of `hll`: equal HyperLogLogs need not have equal bytes. */
export type Pool = typeof TYPES[number] | "hll";

const keysOf = (pool: Pool) => [0, 1, 2].map((n) => `${pool}:${n}`);
/** The keys that any command may get. */
export const SHARED_KEYS: readonly string[] = TYPES.flatMap(keysOf);
export const ALL_KEYS: readonly string[] = [...SHARED_KEYS, ...keysOf("hll")];

const BAD_NUMBERS = ["", "x", " 1", "1 ", "1.5", "+1", "01", "-0", "nan", "9223372036854775808"];
const EXTREME_INTEGERS = [
  2n ** 63n - 1n,
  -(2n ** 63n),
  2n ** 63n - 2n,
  2n ** 53n + 1n,
  2n ** 32n,
  -(2n ** 31n),
];
const ODD_FLOATS = [
  "inf",
  "-inf",
  "+Infinity",
  "1e3",
  "-.5",
  "5.",
  "0x1.8p1",
  "1e-7",
  "1e22",
  "1e400",
  "1e",
  "x",
  "",
];

const BULK_MEMBERS = 400;
/** Some are long, so that a few hundred make a tree of three levels. */
const bulkMember = (n: number) => `b${n}`.padEnd(n % 3 === 0 ? 500 : 0, "_");

export class Dice extends SeededRandom {
  /** A key of this pool, and now and then one that probably has another type. */
  key(pool: Pool): string {
    return this.chance(0.04) && pool !== "hll" ? this.anyKey() : this.pick(keysOf(pool));
  }

  anyKey(): string {
    return this.pick(SHARED_KEYS);
  }

  /** From `min` to `max`, both included. */
  int(min: number, max: number): number {
    return min + this.below(max - min + 1);
  }

  /** As {@link int}, and now and then no integer. */
  integer(min: number, max: number): string {
    return this.chance(0.02) ? this.pick(BAD_NUMBERS) : String(this.int(min, max));
  }

  /** As {@link integer}, and now and then huge. Not for a count that makes Redis allocate. */
  int64(min: number, max: number): string {
    return this.chance(0.08) ? String(this.pick(EXTREME_INTEGERS)) : this.integer(min, max);
  }

  /** Mostly a short decimal; now and then oddly spelled, infinite or no number. */
  float(): string {
    if (this.chance(0.08)) return this.pick(ODD_FLOATS);
    return String(this.int(-200, 200) / this.pick([1, 1, 4, 10, 1000, 7]));
  }

  /** A value or member: mostly one of `distinct` short texts; else empty, a number, binary or long. */
  text(distinct = 20): string {
    const kind = this.below(20);
    if (kind === 0) return "";
    if (kind === 1) return readBinary(this.bytes(this.int(1, 12)));
    if (kind === 2) return `long${this.below(distinct)}`.padEnd(this.pick([70, 400, 1500]), ".");
    return kind < 7 ? String(this.int(-3, distinct)) : `m${this.below(distinct)}`;
  }

  /** A member or element: as {@link text}, or one of those that {@link many} adds. */
  member(): string {
    return this.chance(0.6) ? this.text() : bulkMember(this.below(BULK_MEMBERS));
  }

  /** A run of up to some hundred members: enough for a collection to get pages, or to lose them. */
  many(): string[] {
    const first = this.below(BULK_MEMBERS);
    const length = this.int(1, this.pick([30, 100, BULK_MEMBERS]));
    return Array.from({ length }, (_, i) => bulkMember((first + i) % BULK_MEMBERS));
  }

  /** One of these sizes of a collection. */
  size(...sizes: number[]): number {
    return this.pick(sizes);
  }

  /** The words, or none. */
  maybe(...words: Words): Words {
    return this.chance(0.5) ? words : [];
  }

  /** From `min` to `max` draws, in one list. */
  repeat(min: number, max: number, draw: () => Words | string): Words {
    return Array.from({ length: this.int(min, max) }, draw).flat();
  }

  /** Up to `max` of these options, in any order and with repeats; now and then an unknown one. */
  options(max: number, ...choices: (Words | string)[]): Words {
    return this.repeat(0, max, () => this.chance(0.02) ? "bogus" : this.pick(choices));
  }
}
