/** The value of a string key, whether it is flat, in the key's row, or paged. */

import { bytesFromBinary, writeBinary } from "../../../platform/bytes.ts";
import { checkReplyBytes } from "../../context.ts";
import { encodedValue, type Value } from "../../drafts.ts";
import { isLongCopy } from "../../pace.ts";
import { isString, type Row, RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { chunkBytesOf, flatBytesMax, type PagingCause, rewrittenBytesMax } from "../../thresholds.ts";
import { type Extent, PagedString } from "../../tree/paged_string.ts";
import { notifyOverwrite, replaceKey } from "../access.ts";
import { StoredCollection } from "../collection.ts";
import type { Session } from "../command.ts";
import { wrongType } from "../../protocol/errors.ts";

export const EMPTY: Uint8Array = new Uint8Array(0);
/** More bytes of a paged string than this are read or written in steps. */
export const AT_ONCE_BYTES_MAX = 1 << 20;
const WRITTEN_STEP_BYTES = 256 << 10;
/** The approximate fuel for each byte of a paged string that is read or written. */
const FUEL_PER_BYTE = 1 / 128;

/**
 * Returns the string at a key, or undefined if the key does not exist. The caller must not modify the bytes. Throws
 * WRONGTYPE.
 */
export function readString(session: Session, key: string): Uint8Array | undefined {
  const row = session.rows.read(session.db, key);
  return row && stringIn(session, key, row);
}

/** Like {@link readString}, for a command that replies with the string. A long one takes steps. */
export function readStringForReply(session: Session, key: string): Uint8Array | null | Steps<Uint8Array> {
  const row = session.rows.read(session.db, key);
  if (row === undefined) return null;
  return row.type === RowType.String ? row.value : new StringValue(session, key, row).readForReply();
}

/**
 * Returns the bytes of the string in a key's row, which the caller has read already. They must not be modified. Throws
 * WRONGTYPE.
 */
export function stringIn(session: Session, key: string, row: Row): Uint8Array {
  return row.type === RowType.String ? row.value : new StringValue(session, key, row).read();
}

/** Stores a binary string or bytes in place of whatever the key holds. Returns the type that the key had. */
export function storeString(
  session: Session,
  key: string,
  data: string | Uint8Array,
  expiresAtMs = 0,
): RowType | undefined {
  if (isStoredFlat(session, data.length)) {
    const value = typeof data === "string" ? bytesFromBinary(data) : data;
    return replaceKey(session, key, { type: RowType.String, value, expiresAtMs });
  }
  const former = session.rows.head(session.db, key)?.type;
  newPaged(session, key, data, expiresAtMs, "long-write").stored.save();
  return former;
}

/**
 * Stores a string in place of whatever the key holds, as SET does. If the key existed, it sends the keyspace
 * notifications for an overwrite. For a long string, it returns the steps that do all this.
 */
export function overwriteString(
  session: Session,
  key: string,
  data: string | Uint8Array,
  expiresAtMs = 0,
): Steps<void> | undefined {
  if (data.length > AT_ONCE_BYTES_MAX && !isStoredFlat(session, data.length)) {
    return overwriteInSteps(session, key, data, expiresAtMs);
  }
  const former = storeString(session, key, data, expiresAtMs);
  notifyOverwrite(session, key, former, RowType.String);
  return undefined;
}

function* overwriteInSteps(
  session: Session,
  key: string,
  data: string | Uint8Array,
  expiresAtMs: number,
): Steps<void> {
  const former = session.rows.head(session.db, key)?.type;
  const { stored, string } = newPaged(session, key, "", expiresAtMs, "long-write");
  yield* inSlices(session, data, (at, slice) => {
    session.spend(slice.length >> 8);
    string.write(at, slice);
  });
  yield* stored.writePages();
  stored.save();
  notifyOverwrite(session, key, former, RowType.String);
}

/** Hands long data to `write`, a slice in each step. The slices are about equally long, so none is a short write. */
function* inSlices(
  session: Session,
  data: string | Uint8Array,
  write: (at: number, slice: string | Uint8Array) => void,
): Steps<void> {
  session.expect?.(FUEL_PER_BYTE * data.length);
  const length = Math.ceil(data.length / Math.ceil(data.length / WRITTEN_STEP_BYTES));
  for (let at = 0; at < data.length; at += length) {
    yield write(at, typeof data === "string" ? data.slice(at, at + length) : data.subarray(at, at + length));
  }
}

function isStoredFlat({ limits: { pieceBytes, valueBytesMax } }: Session, length: number): boolean {
  return length <= Math.min(valueBytesMax, flatBytesMax(pieceBytes));
}

/** Stores the new value of a key that is a string or absent. Its TTL stays. */
export function updateString(session: Session, key: string, value: Uint8Array): void {
  storeString(session, key, value, session.rows.head(session.db, key)?.expiresAtMs);
}

/**
 * Stores a key of any type with another expiry time. A long string whose TTL changes is likely to be renewed again, so it moves
 * into pages. From then on only the key's short row is written.
 */
export function storeExpiry(session: Session, key: string, row: Row<Value>, expiresAtMs: number): void {
  const { pieceBytes, isShortOfSpace } = session.limits;
  const isLong = row.type === RowType.String &&
    row.value.byteLength > rewrittenBytesMax(pieceBytes);
  // Pages take a little more space, and setting TTLs must stay possible when there is none.
  if (isLong && row.expiresAtMs !== 0 && !isShortOfSpace) {
    newPaged(session, key, encodedValue(row.value), expiresAtMs, "ttl").stored.save();
  } else session.rows.write(session.db, key, { type: row.type, value: row.value, expiresAtMs });
}

/** The string at a key; an empty one if the key does not exist. Throws WRONGTYPE. */
export function openString(session: Session, key: string): StringValue {
  return new StringValue(session, key, session.rows.read(session.db, key));
}

interface Paged {
  readonly stored: StoredCollection;
  readonly string: PagedString;
}

function newPaged(
  session: Session,
  key: string,
  data: string | Uint8Array,
  expiresAtMs: number,
  cause: PagingCause,
): Paged {
  session.spend(data.length >> 8);
  const stored = new StoredCollection(session, key, RowType.PagedString, undefined, expiresAtMs);
  const string = new PagedString(stored, chunkBytesOf(session.limits.pieceBytes, cause));
  string.write(0, data);
  return { stored, string };
}

/** A flat or paged string, opened for commands on ranges. Nothing is written before {@link save}. */
export class StringValue {
  /** The string's bytes, unless it is paged. They are copied before their first change. */
  #flat = EMPTY;
  #paged: Paged | undefined;

  /** Opens the string in a key's row. Throws WRONGTYPE if the row has another type. */
  constructor(
    private readonly session: Session,
    private readonly key: string,
    private readonly row: Row | undefined,
  ) {
    if (row === undefined) return;
    if (!isString(row.type)) throw wrongType();
    if (row.type === RowType.String) this.#flat = row.value;
    else {
      const stored = new StoredCollection(session, key, row.type, row);
      this.#paged = { stored, string: new PagedString(stored) };
    }
  }

  get exists(): boolean {
    return this.row !== undefined;
  }

  get length(): number {
    return (this.#paged?.string ?? this.#flat).length;
  }

  /** The bytes from `from` to before `to`, as far as the string goes. The caller must not modify them. */
  read(from = 0, to: number = this.length): Uint8Array {
    if (this.#paged === undefined) {
      return from === 0 && to >= this.length ? this.#flat : this.#flat.subarray(from, to);
    }
    const length = Math.max(0, Math.min(to, this.length) - from);
    // The bytes are copied once more, into a reply or a value.
    this.session.spend(length >> (this.#hasLargerChunks("long-write") ? 10 : 7), 2 * length);
    return this.#paged.string.read(from, to);
  }

  /** Like {@link read}, for a command that replies with the bytes. Many take steps. */
  readForReply(from = 0, to: number = this.length): Uint8Array | Steps<Uint8Array> {
    const length = Math.min(to, this.length) - from;
    checkReplyBytes(this.session, length);
    // Large chunks cost too little to need steps, unless copying them does.
    const takesSteps = length > AT_ONCE_BYTES_MAX && this.#paged !== undefined &&
      (!this.#hasLargerChunks("long-write") || isLongCopy(this.session, length));
    return takesSteps ? this.#readInSteps(from, length) : this.read(from, to);
  }

  *#readInSteps(from: number, length: number): Steps<Uint8Array> {
    const { session } = this;
    session.expect?.(FUEL_PER_BYTE * length);
    session.spend(length >> 12, 2 * length);
    const result = new Uint8Array(length);
    for (const { at, bytes } of this.extents(from, from + length)) {
      result.set(bytes, at - from);
      yield session.spend(FUEL_PER_BYTE * bytes.length);
    }
    return result;
  }

  /**
   * Returns the string's bytes from `from` to before `to` as stored ranges with their offsets. Gaps between them are
   * zeros. The caller spends the fuel for the bytes.
   */
  extents(from = 0, to: number = this.length): Iterable<Extent> {
    return this.#paged?.string.extents(from, to) ?? [{ at: from, bytes: this.read(from, to) }];
  }

  /** Overwrites or extends the string, with a binary string or bytes. A gap becomes zeros. */
  write(at: number, data: string | Uint8Array): void {
    const { session, key, row } = this;
    const length = Math.max(this.length, at + data.length);
    session.spend(data.length >> 8);
    const isShort = data.length <= chunkBytesOf(session.limits.pieceBytes, "short-write");
    const cause = isShort ? "short-write" : "long-write";
    const isPagedAnew = this.#paged === undefined
      ? length > rewrittenBytesMax(session.limits.pieceBytes)
      : this.#hasLargerChunks(cause) && !session.limits.isShortOfSpace;
    if (isPagedAnew) this.#paged = newPaged(session, key, this.read(), row?.expiresAtMs ?? 0, cause);
    if (this.#paged !== undefined) return this.#paged.string.write(at, data);
    if (this.#flat === row?.value || length > this.#flat.length) {
      session.spend(length >> 11);
      const copy = new Uint8Array(length);
      copy.set(this.#flat);
      this.#flat = copy;
    }
    if (typeof data === "string") writeBinary(data, this.#flat, at);
    else this.#flat.set(data, at);
  }

  /** Like {@link write} and then {@link save}. Long data takes steps. */
  writeAndSave(at: number, data: string): Steps<void> | undefined {
    if (data.length > AT_ONCE_BYTES_MAX) return this.#writeInSteps(at, data);
    this.write(at, data);
    this.save();
    return undefined;
  }

  *#writeInSteps(start: number, data: string): Steps<void> {
    yield* inSlices(this.session, data, (at, slice) => this.write(start + at, slice));
    if (this.#paged !== undefined) yield* this.#paged.stored.writePages();
    this.save();
  }

  /** Writes the changes, and keeps the TTL. The object must not be used afterwards. */
  save(): void {
    if (this.#paged === undefined) this.replace(this.#flat);
    else this.#paged.stored.save();
  }

  /** Stores these bytes as the whole value, and keeps the TTL. The object must not be used afterwards. */
  replace(value: Uint8Array): void {
    const { session, key, row } = this;
    // A flat string has no pages to discard, so the key need not be looked up again.
    if (row?.type === RowType.String && isStoredFlat(session, value.length)) {
      session.rows.write(session.db, key, { type: row.type, value, expiresAtMs: row.expiresAtMs });
    } else storeString(session, key, value, row?.expiresAtMs);
  }

  /** Whether the string's chunks are too large for this kind of write, and it is short enough to be paged anew. */
  #hasLargerChunks(cause: PagingCause): boolean {
    const { pieceBytes } = this.session.limits;
    const chunkBytes = this.#paged?.string.chunkBytes ?? 0;
    return chunkBytes > chunkBytesOf(pieceBytes, cause) && this.length <= flatBytesMax(pieceBytes);
  }
}

/** The bounds `[from, to)` of an inclusive range, whose negative indexes count from the end. Both ends are clamped. */
export function clampRange(start: number, end: number, length: number): [from: number, to: number] {
  const from = Math.max(0, start < 0 ? length + start : start);
  const to = Math.min(length, Math.max(0, end < 0 ? length + end : end) + 1);
  return from < to ? [from, to] : [0, 0];
}
