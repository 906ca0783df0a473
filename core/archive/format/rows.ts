/** The body of a log object or of a part: the calls that a snapshot has made to its sink, in order. */

import { damaged, ObjectError } from "./errors.ts";
import type { SavedRow, SnapshotSink } from "../../client/api.ts";
import { RowType, STORED_TYPE_NAMES } from "../../keyspace/rows.ts";
import { hasDeadlines } from "../../keyspace/tree/deadlines.ts";
import { ByteWriter, readNumber } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { HIGH_CODE, isHighDatabase, spaceCode, spaceWithCode } from "../../platform/spaces.ts";

/** Receives the rows of an object. Their bytes are views into the whole object, so copy what is kept for long. */
export interface RowSink extends Pick<SnapshotSink, "clear" | "put" | "delete"> {
  /**
   * Takes a row that is stored without its value, because it is as it was at the last cut before this round, and has
   * this version. That holds however often the round has cleared the slot since.
   */
  keep(slot: number, space: number, key: Uint8Array, version: number): void;
}

/** A sink that discards all rows. Playing an object into it only checks that object. */
export const NO_ROWS: RowSink = { clear() {}, put() {}, delete() {}, keep() {} };

/**
 * The first byte of each encoded change in an object's body. The slot follows, and then, except after `Clear`, the code
 * of the row's space, the number of a high database, and the key.
 */
const Entry = { Clear: 1, Put: 2, PutExpiring: 3, Delete: 4, Expire: 5, Keep: 6 } as const;
/** The type of a hash whose fields expire by its slot's clock. Under the usual type, their deadlines are Unix times. */
const HASH_WITH_STORED_DEADLINES = 0x80 | RowType.Hash;
/**
 * The type of a put that stands for no row, and has no value. In archives of 0.7 to 0.9, it precedes an object's first
 * row of a high database.
 */
const HIGH_DATABASES_MARK = 0x7f;

/** Collects the rows of one object after another. */
export class RowWriter implements RowSink {
  #writer = new ByteWriter();

  /** The size of the rows collected so far, before compression. */
  get bytes(): number {
    return this.#writer.length;
  }

  clear(slot: number): void {
    this.#writer.u8(Entry.Clear);
    this.#writer.u32(slot);
  }

  put(slot: number, row: SavedRow): void {
    const { space, key, value, version, type = "string", expiresMs } = row;
    const code = STORED_TYPE_NAMES.findIndex((name) => name === type);
    if (code < 0) {
      throw new KvError("refused", "the cluster has a data type that only a newer kv can archive");
    }
    this.#begin(expiresMs === undefined ? Entry.Put : Entry.PutExpiring, slot, space, key);
    this.#writer.f64(version);
    if (expiresMs !== undefined) this.#writer.f64(expiresMs);
    const hasStoredDeadlines = row.hasStoredDeadlines && hasDeadlines({ type: RowType.Hash, value });
    this.#writer.u8(hasStoredDeadlines ? HASH_WITH_STORED_DEADLINES : code);
    this.#sized(value);
  }

  delete(slot: number, space: number, key: Uint8Array, hasExpired = false): void {
    this.#begin(hasExpired ? Entry.Expire : Entry.Delete, slot, space, key);
  }

  keep(slot: number, space: number, key: Uint8Array, version: number): void {
    this.#begin(Entry.Keep, slot, space, key);
    this.#writer.f64(version);
  }

  /** Returns the rows, and begins anew. */
  take(): Uint8Array {
    const plain = this.#writer.take();
    this.#writer = new ByteWriter();
    return plain;
  }

  #begin(entry: number, slot: number, space: number, key: Uint8Array): void {
    this.#writer.u8(entry);
    this.#writer.u32(slot);
    this.#writer.u8(spaceCode(space));
    if (isHighDatabase(space)) this.#writer.u32(space);
    this.#sized(key);
  }

  #sized(bytes: Uint8Array): void {
    this.#writer.u32(bytes.length);
    this.#writer.bytes(bytes);
  }
}

/** Gives the sink the rows in the decompressed body of the object `name`. @throws ObjectError */
export function playRows(name: string, body: Uint8Array, sink: RowSink): void {
  const view = new DataView(body.buffer, body.byteOffset, body.length);
  let at = 0;
  const advance = (bytes: number) => {
    at += bytes;
    if (at > body.length) throw damaged(name, "it ends within a row");
    return at - bytes;
  };
  const sized = () => {
    const length = view.getUint32(advance(4), true);
    return new Uint8Array(body.buffer, body.byteOffset + advance(length), length);
  };
  while (at < body.length) {
    const entry = body[advance(1)]!;
    if (entry < Entry.Clear || entry > Entry.Keep) throw damaged(name, "it has an unknown kind of row");
    const slot = view.getUint32(advance(4), true);
    if (entry === Entry.Clear) {
      sink.clear(slot);
      continue;
    }
    const spaceByte = body[advance(1)]!;
    const space = spaceByte === HIGH_CODE ? view.getUint32(advance(4), true) : spaceWithCode(spaceByte);
    const key = sized();
    if (entry === Entry.Delete || entry === Entry.Expire) {
      sink.delete(slot, space, key, entry === Entry.Expire);
      continue;
    }
    const version = readNumber(view, advance(8));
    if (entry === Entry.Keep) {
      sink.keep(slot, space, key, version);
      continue;
    }
    const expiresMs = entry === Entry.PutExpiring ? readNumber(view, advance(8)) : undefined;
    const code = body[advance(1)]!;
    if (code === HIGH_DATABASES_MARK) continue;
    if (code === HASH_WITH_STORED_DEADLINES) {
      sink.put(slot, {
        space,
        key,
        value: sized(),
        version,
        type: "hash",
        expiresMs,
        hasStoredDeadlines: true,
      });
      continue;
    }
    if (code >= STORED_TYPE_NAMES.length) {
      throw new ObjectError("newer", name, "has a data type that only a newer kv can read");
    }
    const type = code === 0 ? undefined : STORED_TYPE_NAMES[code];
    sink.put(slot, { space, key, value: sized(), version, type, expiresMs });
  }
}
