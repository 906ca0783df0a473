/**
 * The sizes above which values are stored in several rows. The figures in the comments hold for the default
 * `pieceBytes`.
 */

/** Why a string becomes paged: for a change of a few bytes, for a long write, or for a change of its TTL alone. */
export type PagingCause = "short-write" | "long-write" | "ttl";

const CHUNKS_PER_PIECE = { "short-write": 128, "long-write": 32, "ttl": 4 } as const;

/** The chunk size of a paged string: 2, 8 or 64 KiB. Small chunks make a change cheap, and large ones a full read. */
export function chunkBytesOf(pieceBytes: number, cause: PagingCause): number {
  return Math.max(3, Math.floor(pieceBytes / CHUNKS_PER_PIECE[cause]));
}

/** The longest string that is rewritten whole when only a part or its TTL changes: 16 KiB. A longer one is paged. */
export function rewrittenBytesMax(pieceBytes: number): number {
  return 2 * chunkBytesOf(pieceBytes, "long-write");
}

/**
 * The longest string that a full write stores in one row: 2 MiB. A longer one is paged, as is one above
 * `valueBytesMax`.
 */
export function flatBytesMax(pieceBytes: number): number {
  return 8 * pieceBytes;
}

/** The longest leaf in which several elements of a list, set or sorted set lie together: 8 KiB. */
export function wideLeafBytesMax(pieceBytes: number): number {
  return Math.floor(pieceBytes / 32);
}

/** The longest page that is stored in one row, with room for an element of 1 MiB. A longer one is stored in pieces. */
export function wholePageBytesMax(pieceBytes: number): number {
  return 4 * pieceBytes + (pieceBytes >> 6);
}

/**
 * The longest JSON array, object or string that is stored as one text: 8 KiB. A longer one is stored item by item. The
 * limit is always above the length of a JSON number, which cannot be split.
 */
export function jsonTextBytesMax(pieceBytes: number): number {
  return Math.max(32, chunkBytesOf(pieceBytes, "long-write"));
}
