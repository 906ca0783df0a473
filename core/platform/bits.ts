/** Operations on the bits of 32-bit integers. */

/** Reverses the order of the 32 bits: the lowest becomes the highest, and so on. The result is unsigned. */
export function reversedBits(bits: number): number {
  bits = bits >>> 1 & 0x55555555 | (bits & 0x55555555) << 1;
  bits = bits >>> 2 & 0x33333333 | (bits & 0x33333333) << 2;
  bits = bits >>> 4 & 0x0f0f0f0f | (bits & 0x0f0f0f0f) << 4;
  bits = bits >>> 8 & 0x00ff00ff | (bits & 0x00ff00ff) << 8;
  return (bits >>> 16 | bits << 16) >>> 0;
}

/** Counts the bits that are set. */
export function countOfBits(bits: number): number {
  bits -= bits >>> 1 & 0x55555555;
  bits = (bits & 0x33333333) + (bits >>> 2 & 0x33333333);
  return Math.imul(bits + (bits >>> 4) & 0x0f0f0f0f, 0x01010101) >>> 24;
}
