/** The seeded random numbers that make a run repeatable. */

import type { Random } from "../../../core/platform/ports.ts";

/**
 * Random numbers from a seed: sfc32 ("small fast chaotic", 32 bits) of Chris Doty-Humphrey's PractRand, seeded with
 * four hashes of the seed's text. It is not for secrets.
 */
export class SeededRandom implements Random {
  #a: number;
  #b: number;
  #c: number;
  #counter: number;

  constructor(readonly seed: string | number) {
    const hash = hashes(String(seed));
    this.#a = hash();
    this.#b = hash();
    this.#c = hash();
    this.#counter = 1;
    for (let i = 0; i < 12; i++) this.#next();
  }

  /**
   * An independent generator that depends only on the seed and the name, so that extra draws here do not shift it.
   */
  fork(name: string): SeededRandom {
    return new SeededRandom(`${this.seed}/${name}`);
  }

  number(): number {
    return this.#next() / 2 ** 32;
  }

  below(bound: number): number {
    return Math.floor(this.number() * bound);
  }

  /** Uniform in [low, high). */
  between(low: number, high: number): number {
    return low + this.number() * (high - low);
  }

  /** True once in `1 / probability` times. */
  chance(probability: number): boolean {
    return probability > 0 && this.number() < probability;
  }

  /** Exponentially distributed with this mean. */
  exponential(mean: number): number {
    return -mean * Math.log(1 - this.number());
  }

  pick<T>(items: readonly T[]): T {
    const item = items[this.below(items.length)];
    if (item === undefined) throw new Error("pick: nothing to pick from");
    return item;
  }

  /** Picks `count` distinct integers of [0, bound), in random order. */
  sample(count: number, bound: number): number[] {
    const all = Array.from({ length: bound }, (_, i) => i);
    for (let i = 0; i < count; i++) {
      const j = i + this.below(bound - i);
      [all[i], all[j]] = [all[j]!, all[i]!];
    }
    return all.slice(0, count);
  }

  bytes(length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    for (let i = 0; i < length; i++) bytes[i] = this.#next() >>> 24;
    return bytes;
  }

  uuid(): string {
    const bytes = this.bytes(16);
    bytes[6] = 0x40 | (bytes[6]! & 0x0f);
    bytes[8] = 0x80 | (bytes[8]! & 0x3f);
    const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
    return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  #next(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }
}

/** A stream of 32-bit hashes of the text: FNV-1a over its code units, then MurmurHash3's finaliser per draw. */
function hashes(text: string): () => number {
  let state = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) state = Math.imul(state ^ text.charCodeAt(i), 0x01000193);
  return () => {
    state = (state + 0x9e3779b9) | 0;
    let mixed = state;
    mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
    return mixed ^ (mixed >>> 16);
  };
}
