/** A page that is too long for a row is stored in pieces. Its own row is a stub that names them. */

import { assert } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { encodedValue, isDraft, type Value } from "../drafts.ts";
import { ID_BYTES, pageName } from "./names.ts";
import { DamagedCollection, decodeUint, encodeUint, KEY_START_BYTES, type Page } from "./page.ts";
import { upcomingAfter } from "./upcoming.ts";

/** Reads a row of the space `Pages` in the collection's slot. Its bytes must never change. `upcoming` is as for `Rows.readPage`. */
export type PageReader = (name: string, upcoming?: () => Iterable<string>) => Value | undefined;
/** Writes or deletes a row of the space `Pages`. `hasNewId` is as for `Rows.writePage`. */
export type PageWriter = (name: string, value: Value | undefined, hasNewId: boolean) => void;

/** The first bytes of a stub. No page begins with them, since its first key would be over the limit of an element. */
const MARK = "\xff\xff\xff\xff";
const SIZE_AT = MARK.length + ID_BYTES;
const PIECES_AT = SIZE_AT + 4;
const KEY_LENGTH_AT = PIECES_AT + 2;
const KEY_AT = KEY_LENGTH_AT + 1;
/**
 * The length of every stub. It is fixed, so the collector of garbage pages can delete a leaf of any other length
 * without reading it.
 */
export const STUB_BYTES = KEY_AT + KEY_START_BYTES;
/** The most rows over which one oversized page is spread, so that one log record can delete them all. */
const PIECES_MAX = 1024;

export interface Stub {
  /** The ID in the names of the pieces, which no other row shares. Pieces are numbered from 0, and never change. */
  readonly id: string;
  /** The size of the whole page, in bytes. */
  readonly size: number;
  readonly pieces: number;
  /** The first bytes of the key of a leaf's only entry, so that a search seldom has to read a piece. */
  readonly keyStart: string;
}

/** Decodes a row as a stub, or returns undefined if the row is an ordinary page. */
export function stubIn(row: Value): Stub | undefined {
  if (isDraft(row) || row.length !== STUB_BYTES || readBinary(row, 0, MARK.length) !== MARK) return undefined;
  const text = readBinary(row);
  const keyLength = row[KEY_LENGTH_AT]!;
  return {
    id: text.slice(MARK.length, SIZE_AT),
    size: decodeUint(text, SIZE_AT, 4),
    pieces: decodeUint(text, PIECES_AT, 2),
    keyStart: text.slice(KEY_AT, KEY_AT + keyLength),
  };
}

/** Returns the names of the rows of a stub's pieces, in order. */
export function pieceNames({ id, pieces }: Stub): string[] {
  return Array.from({ length: pieces }, (_, number) => pageName(id, number));
}

/** Writes the page's pieces under a new ID, and returns its stub. */
export function writePieces(page: Page, id: string, pieceBytes: number, write: PageWriter): Uint8Array {
  assert(page.height > 0 || page.length === 1, "a leaf in pieces has one entry");
  // The tiny pieces of a test must not make thousands of rows of an ordinary element.
  const piecesMax = Math.min(PIECES_MAX, 1 + pieceBytes);
  const { bytes, byteLength: size } = page;
  const step = Math.max(pieceBytes, Math.ceil(size / piecesMax));
  let pieces = 0;
  for (let at = 0; at < size; at += step) write(pageName(id, pieces++), bytes.subarray(at, at + step), true);
  const key = page.height === 0 ? page.keyStartAt(0) : "";
  const numbers = encodeUint(size, 4) + encodeUint(pieces, 2) + encodeUint(key.length, 1);
  return bytesFromBinary((MARK + id + numbers + key).padEnd(STUB_BYTES, "\0"));
}

/**
 * Reads and joins the rows over which an oversized page is spread, and returns the page's bytes. Throws {@link
 * DamagedCollection} if one is missing, or their size is wrong.
 */
export function joinPieces(stub: Stub, read: PageReader): Uint8Array {
  const pieces = pieceNames(stub).map((name, i, all) => {
    const piece = read(name, upcomingAfter(all, i));
    if (piece === undefined) throw new DamagedCollection(`piece ${i} of a long element is missing`);
    return encodedValue(piece);
  });
  if (pieces.reduce((sum, { length }) => sum + length, 0) !== stub.size) {
    throw new DamagedCollection(`the pieces of a long element do not have its ${stub.size} bytes`);
  }
  const bytes = new Uint8Array(stub.size);
  pieces.reduce((at, piece) => {
    bytes.set(piece, at);
    return at + piece.length;
  }, 0);
  return bytes;
}

/** The bytes of a page, whether it is in pieces or not. Undefined if its row is missing. */
export function readWholePage(name: string, read: PageReader): Uint8Array | undefined {
  const row = read(name);
  const stub = row && stubIn(row);
  return stub === undefined ? row && encodedValue(row) : joinPieces(stub, read);
}
