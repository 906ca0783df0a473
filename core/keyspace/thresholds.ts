/** From which sizes on values are stored in several rows. The figures are for the default of `pieceBytes`. */

/** 8 KiB: the chunks of a new paged string. A partial write pages a string that is longer than two. */
export function chunkBytesOf(pieceBytes: number): number {
  return Math.max(3, pieceBytes >> 5);
}

/** 2 MiB: a longer string is paged even if it is written whole. So is one above `valueBytesMax`. */
export function flatBytesMax(pieceBytes: number): number {
  return 8 * pieceBytes;
}

/** Room for an element of 1 MiB. A longer page is stored in pieces. */
export function wholePageBytesMax(pieceBytes: number): number {
  return 4 * pieceBytes + (pieceBytes >> 6);
}
