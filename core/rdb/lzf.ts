/** Decompresses LZF, which consists of runs of literal bytes, and references to earlier output. */

import { damaged } from "./format.ts";
import { newBytes } from "../platform/bytes.ts";

/** The most that LZF can expand its input: a reference of 3 bytes copies 264. */
const RATIO_MAX = 88;
const RUN_BYTES_MAX = 264;
/** How far back a reference can point. */
const DISTANCE_MAX = 8 << 10;
const INPUT_BYTES = 64 << 10;
const NO_BYTES: Uint8Array = new Uint8Array();

/** Expands one compressed string from its start to its end, and keeps only what references can still reach. */
export class LzfReader {
  #input = NO_BYTES;
  #inputAt = 0;
  /** The latest output, which begins at the offset `#outputAt` of the string. */
  #output = NO_BYTES;
  #outputAt = 0;

  /**
   * @param take returns the next compressed bytes
   * @param untaken the number of compressed bytes
   * @param length the length of the string
   */
  constructor(
    private readonly take: (count: number) => Uint8Array,
    private untaken: number,
    private readonly length: number,
  ) {
    if (length > RATIO_MAX * untaken) fail();
  }

  /** Returns a range of the string. It must not begin before the range of the last call. Throws an `RdbError`. */
  read(position: number, count: number): Uint8Array {
    const expanded = this.#outputAt + this.#output.length;
    const start = Math.max(this.#outputAt, Math.min(position, expanded - DISTANCE_MAX));
    const end = position + count;
    const output = newBytes(Math.min(this.length, Math.max(expanded, end + RUN_BYTES_MAX)) - start);
    output.set(this.#output.subarray(start - this.#outputAt));
    let written = expanded - start;
    while (start + written < end) written = this.#expandRun(output, written);
    const hasInputLeft = this.untaken > 0 || this.#inputAt < this.#input.length;
    if (start + written === this.length && hasInputLeft) fail();
    this.#output = output.subarray(0, written);
    this.#outputAt = start;
    return output.subarray(position - start, end - start);
  }

  /** Writes the next run at an offset of the output, and returns the offset behind it. */
  #expandRun(output: Uint8Array, at: number): number {
    const control = this.#next();
    const isLiteral = control < 0x20;
    const count = isLiteral ? control + 1 : (control >> 5) + (control >= 0xe0 ? this.#next() : 0) + 2;
    const distance = isLiteral ? 0 : ((control & 0x1f) << 8 | this.#next()) + 1;
    if (distance > at || at + count > output.length) fail();
    for (let i = at; i < at + count; i++) output[i] = isLiteral ? this.#next() : output[i - distance]!;
    return at + count;
  }

  #next(): number {
    if (this.#inputAt === this.#input.length) {
      if (this.untaken === 0) fail();
      this.#input = this.take(Math.min(this.untaken, INPUT_BYTES));
      this.#inputAt = 0;
      this.untaken -= this.#input.length;
    }
    return this.#input[this.#inputAt++]!;
  }
}

function fail(): never {
  return damaged("a compressed string does not expand to its length");
}
