/** Tells whether the indexed fields of a document have changed, without keeping their values. */

import { writeBinary } from "../../../platform/bytes.ts";
import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { type Arena, Column } from "./arena.ts";
import type { RawFields } from "./extract.ts";

const STEP_BYTES = 64 << 10;
const BYTES_PER_FUEL = 512;
const words = new Int32Array(1 + STEP_BYTES / 4);
const bytes = new Uint8Array(words.buffer);

/** A hash of 64 bits. Each step permutes its state, so inputs that differ in a single word never collide. */
export class Fingerprint {
  high = 1;
  low = 2;

  addWord(word: number): void {
    words[0] = word;
    this.#addWords(1);
  }

  /** Adds a text of at most `STEP_BYTES`, padded with zeros. */
  addText(text: string): void {
    words[text.length >>> 2] = 0;
    writeBinary(text, bytes, 0);
    this.#addWords(text.length + 3 >>> 2);
  }

  #addWords(count: number): void {
    let { high, low } = this;
    for (let i = 0; i < count; i++) {
      // These are three rounds of a Feistel network, so each bit of the word reaches both halves.
      high ^= words[i]!;
      low = low + mixed(high) | 0;
      high = high + mixed(low) | 0;
      low = low + mixed(high) | 0;
    }
    this.high = high;
    this.low = low;
  }
}

function mixed(word: number): number {
  return Math.imul(word ^ word >>> 15, 0x9e3779b1);
}

/** Hashes the values of all indexed fields, with their boundaries. */
export function* fingerprintOf(pace: Pace, fields: RawFields): Steps<Fingerprint> {
  const fingerprint = new Fingerprint();
  for (const values of fields) {
    fingerprint.addWord(values.length);
    for (const value of values) {
      fingerprint.addWord(value.length);
      for (let from = 0; from < value.length; from += STEP_BYTES) {
        const to = Math.min(value.length, from + STEP_BYTES);
        fingerprint.addText(value.slice(from, to));
        if (pace.isDueAfter((to - from) / BYTES_PER_FUEL)) yield;
      }
    }
  }
  return fingerprint;
}

/** The fingerprint of each document of an index. */
export class Fingerprints {
  readonly #highs: Column;
  readonly #lows: Column;

  constructor(arena: Arena) {
    this.#highs = new Column(arena);
    this.#lows = new Column(arena);
  }

  set(id: number, { high, low }: Fingerprint): void {
    this.#highs.set(id, high);
    this.#lows.set(id, low);
  }

  matches(id: number, { high, low }: Fingerprint): boolean {
    return this.#highs.get(id) === high >>> 0 && this.#lows.get(id) === low >>> 0;
  }
}
