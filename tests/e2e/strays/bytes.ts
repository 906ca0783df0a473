/** Builds the binary messages of stray callers, and damages them. */

import type { SeededRandom } from "../../sim/world/random.ts";

/** A byte, a text in Latin-1, or several bytes. */
export type Part = number | string | Uint8Array;

export function bytesOf(...parts: Part[]): Buffer {
  return Buffer.concat(parts.map((part) => {
    if (typeof part === "number") return Uint8Array.of(part);
    return typeof part === "string" ? Buffer.from(part, "latin1") : part;
  }));
}

/** A big-endian number of this many bytes. */
export function uint(width: number, value: number): Buffer {
  const bytes = Buffer.alloc(width);
  bytes.writeUIntBE(value, 0, width);
  return bytes;
}

/** The parts behind their length, which takes `width` bytes. */
export function sized(width: number, ...parts: Part[]): Buffer {
  const body = bytesOf(...parts);
  return bytesOf(uint(width, body.length), body);
}

export function repeated(bytes: Uint8Array, count: number): Buffer {
  return Buffer.alloc(bytes.length * count, bytes);
}

/** Changes, drops, repeats or inserts bytes in a few places. */
export function damaged(bytes: Uint8Array, random: SeededRandom): Buffer {
  let result: Buffer = Buffer.from(bytes);
  for (let left = 1 + random.below(3); left > 0; left--) {
    const at = random.below(result.length);
    const before = result.subarray(0, at);
    const length = 1 + random.below(random.pick([4, 64]));
    result = random.pick([
      () => withChangedByte(result, random),
      () => withChangedByte(result, random),
      () => bytesOf(before),
      () => bytesOf(before, result.subarray(at + length)),
      () => bytesOf(before, result.subarray(at, at + length), result.subarray(at)),
      () => bytesOf(before, random.bytes(length), result.subarray(at)),
    ])();
  }
  return result;
}

/** Changes one byte, so that all lengths around it stay right. */
export function withChangedByte(bytes: Uint8Array, random: SeededRandom): Buffer {
  const result = Buffer.from(bytes);
  const at = random.below(result.length);
  result[at] = random.pick([
    0,
    1,
    0x7f,
    0x80,
    0xff,
    random.below(256),
    (result[at] ?? 0) ^ 1 << random.below(8),
  ]);
  return result;
}
