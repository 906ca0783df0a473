/** Holds a snapshot of the cluster while it is taken: the latest changes in memory, all else in a temporary file. */

import type { SavedRow, SnapshotSink } from "../../client/api.ts";
import { type RowName, rowName, Space, TYPE_NAMES } from "../../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Extent, ScratchFile } from "../scratch_file.ts";

/** Rows that change again within so many bytes reach the file only once. */
const MEMORY_BYTES_MAX = 16 * 2 ** 20;
/** What a row takes in memory beside its record. */
const ENTRY_BYTES = 200;

/** The offsets in a record. Then come the row's name and its value. */
const [TYPE, NAME_BYTES, VALUE_BYTES, VERSION, EXPIRES, HEAD_BYTES] = [0, 1, 3, 7, 15, 23];
/** In place of a type. */
const DELETED = 0xff;

interface SpooledSlot {
  /** Runs of records, oldest first. */
  readonly extents: Extent[];
  /** Newer than those. */
  readonly records: Map<RowName, Uint8Array>;
}

/** The rows of one slot. Only their names are in memory. */
export interface SlotRows {
  /** All but pages, sorted by space and key. */
  keys(): IteratorObject<SavedRow>;
  get(space: number, key: string): SavedRow | undefined;
}

/** The last write of each row counts. */
export class Spool implements SnapshotSink {
  /** No row has been anything but a string of database 0. */
  hasOnlyStrings = true;
  readonly #slots = new Map<number, SpooledSlot>();
  #memoryBytes = 0;

  constructor(
    private readonly file: ScratchFile,
    readonly progress: (slots: number) => void = () => {},
    private readonly memoryBytesMax = MEMORY_BYTES_MAX,
  ) {}

  clear(slot: number): void {
    for (const record of this.#slot(slot).records.values()) this.#memoryBytes -= record.length + ENTRY_BYTES;
    this.#slots.delete(slot);
  }

  put(slot: number, { space, key, value, version, type = "string", expiresMs = NaN }: SavedRow): void {
    const code = TYPE_NAMES.findIndex((name) => name === type);
    if (code < 0) throw new KvError("refused", "the cluster has a data type that only a newer kv can save");
    this.hasOnlyStrings &&= code === 0 && space === 0;
    const record = recordOf(code, space, key, value);
    const head = new DataView(record.buffer);
    head.setFloat64(VERSION, version);
    head.setFloat64(EXPIRES, expiresMs);
    this.#add(slot, rowName(space, readBinary(key)), record);
  }

  delete(slot: number, space: number, key: Uint8Array): void {
    this.#add(slot, rowName(space, readBinary(key)), recordOf(DELETED, space, key, new Uint8Array()));
  }

  rowsOf(slot: number): SlotRows {
    const { extents, records } = this.#slot(slot);
    const index = new Map<RowName, Extent | Uint8Array>();
    const note = (name: RowName, type: number, place: Extent | Uint8Array) =>
      type === DELETED ? index.delete(name) : index.set(name, place);
    for (const extent of extents) {
      const bytes = this.file.read(extent);
      const view = new DataView(bytes.buffer);
      for (let at = 0; at < bytes.length;) {
        const nameEnd = at + HEAD_BYTES + view.getUint16(at + NAME_BYTES);
        const end = nameEnd + view.getUint32(at + VALUE_BYTES);
        const place = { position: extent.position + at, length: end - at };
        note(readBinary(bytes, at + HEAD_BYTES, nameEnd), bytes[at + TYPE]!, place);
        at = end;
      }
    }
    for (const [name, record] of records) note(name, record[TYPE]!, record);
    const get = (name: RowName) => {
      const place = index.get(name);
      return place && rowOf(name, place instanceof Uint8Array ? place : this.file.read(place));
    };
    const keys = () => index.keys().filter((name) => name.charCodeAt(0) !== Space.Pages).toArray().sort();
    return {
      keys: () => keys().values().map((name) => get(name)!),
      get: (space, key) => get(rowName(space, key)),
    };
  }

  #slot(slot: number): SpooledSlot {
    let found = this.#slots.get(slot);
    if (found === undefined) this.#slots.set(slot, found = { extents: [], records: new Map() });
    return found;
  }

  #add(slot: number, name: RowName, record: Uint8Array): void {
    const { records } = this.#slot(slot);
    this.#memoryBytes += record.length - (records.get(name)?.length ?? -ENTRY_BYTES);
    records.set(name, record);
    if (this.#memoryBytes <= this.memoryBytesMax) return;
    for (const { extents, records } of this.#slots.values()) {
      if (records.size > 0) extents.push(this.file.append(Buffer.concat([...records.values()])));
      records.clear();
    }
    this.#memoryBytes = 0;
  }
}

function recordOf(type: number, space: number, key: Uint8Array, value: Uint8Array): Uint8Array {
  const record = new Uint8Array(HEAD_BYTES + 1 + key.length + value.length);
  const head = new DataView(record.buffer);
  head.setUint16(NAME_BYTES, 1 + key.length);
  head.setUint32(VALUE_BYTES, value.length);
  record[TYPE] = type;
  record[HEAD_BYTES] = space;
  record.set(key, HEAD_BYTES + 1);
  record.set(value, HEAD_BYTES + 1 + key.length);
  return record;
}

/** The record has a buffer of its own. */
function rowOf(name: RowName, record: Uint8Array): SavedRow {
  const head = new DataView(record.buffer);
  const [type, expiresMs] = [record[TYPE]!, head.getFloat64(EXPIRES)];
  return {
    space: name.charCodeAt(0),
    key: bytesFromBinary(name.slice(1)),
    value: record.subarray(HEAD_BYTES + name.length),
    version: head.getFloat64(VERSION),
    type: type === 0 ? undefined : TYPE_NAMES[type],
    expiresMs: Number.isNaN(expiresMs) ? undefined : expiresMs,
  };
}
