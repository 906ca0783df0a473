/** What front ends and nodes both know about the cursors of FT.AGGREGATE. */

/** Cursors have the IDs from 1 to this one. Redis OM for .NET keeps an ID in a signed integer of 32 bits. */
export const CURSOR_ID_MAX = 2 ** 31 - 1;
/** The size of the pieces in which a cursor's rows travel and are kept. Only the last one is shorter. */
export const PIECE_BYTES = 256 << 10;
