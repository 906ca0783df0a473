/** Holds a snapshot of the cluster while it is taken: the latest changes in memory, all else in a temporary file. */

import { RecordBuffer } from "../record_buffer.ts";
import { mergeRuns, RunIndex, type RunRecord } from "../runs.ts";
import type { Extent, ScratchFile } from "../scratch_file.ts";
import type { SavedRow, SnapshotSink } from "../../client/api.ts";
import {
  keyOfName,
  type RowName,
  rowName,
  RowType,
  Space,
  spaceOfName,
  STORED_TYPE_NAMES,
} from "../../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { hasDeadlines, shiftDeadlines } from "../../keyspace/tree/deadlines.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { NO_VALUE } from "../entry.ts";

/**
 * The memory for rows that have not been written to the file yet. A row that changes again meanwhile is written only
 * once.
 */
const MEMORY_BYTES_MAX = 4 * 2 ** 20;

/** The byte offsets of the fields in an encoded row. The row's value follows these fields. */
const TYPE = 0;
const VERSION = 1;
const EXPIRES = 9;
export const ROW_HEAD_BYTES = 17;
/** The flag that is added to the type of a row with `hasStoredDeadlines`. */
const STORED_DEADLINES = 0x80;
/** The content of a deleted row. */
const DELETED = NO_VALUE;
/**
 * The length of the placeholder that {@link SnapshotBuffer.keep} stores for an unchanged row. It has only the row's
 * version.
 */
const KEPT_BYTES = 8;

const head = new Uint8Array(ROW_HEAD_BYTES);
const headView = new DataView(head.buffer);

/** The buffered rows of one slot: either those of its keys, or the pages of its collections. */
interface Table {
  /** The ranges of the temporary file to which the table has spilled its rows, oldest first. Each is sorted by name. */
  readonly runs: Extent[];
  /** The offsets in the record buffer of the rows that are still in memory. They are newer than those in the runs. */
  offsets: number[];
}

/** The rows of one slot, read from the file. */
export interface SlotRows {
  /** Yields all rows but pages, sorted by space and key. Expiry times and deadlines are by the wall clock. */
  keys(): IteratorObject<SavedRow>;
  page(name: string): Uint8Array | undefined;
}

/** Collects the rows of a snapshot, and returns them sorted. The last write of each row counts. */
export class SnapshotBuffer implements SnapshotSink {
  /** Whether any hash so far had a TTL on a field. */
  hasFieldTtls = false;
  /** Whether any key so far was a stream. */
  hasStreams = false;
  /** The number of keys received so far. A key that has changed counts again. */
  keysRead = 0;
  readonly #slots = new Map<number, { readonly keys: Table; readonly pages: Table }>();
  readonly #records = new RecordBuffer();
  #aheadMs: readonly number[] = [];
  /**
   * The ranges of the temporary file that held each slot's rows at the last {@link remember}. The file is append-only,
   * so they still show that state.
   */
  #remembered = new Map<number, { readonly keys: readonly Extent[]; readonly pages: readonly Extent[] }>();
  /** The slots that may have placeholders from {@link keep}, which {@link resolveKept} has yet to fill. */
  readonly #keeping = new Set<number>();

  constructor(
    private readonly file: ScratchFile,
    private readonly progress: (keysRead: number) => void = () => {},
    private readonly memoryBytesMax = MEMORY_BYTES_MAX,
  ) {}

  clear(slot: number): void {
    this.#slots.delete(slot);
  }

  put(slot: number, row: SavedRow): void {
    const { space, key, value } = row;
    const code = codeOf(row);
    this.hasFieldTtls ||= hasDeadlines({ type: code as RowType, value });
    this.hasStreams ||= row.type === "stream";
    this.#add(slot, space, key, encodeRowHead(row), value);
    if (space !== Space.Pages) this.progress(++this.keysRead);
  }

  delete(slot: number, space: number, key: Uint8Array): void {
    this.#add(slot, space, key, DELETED);
  }

  setClocks(aheadMs: readonly number[]): void {
    this.#aheadMs = aheadMs;
  }

  /** Remembers the rows as they are now, for later calls of {@link keep} to refer to. */
  remember(): void {
    this.#flush();
    this.#remembered = new Map();
    for (const [slot, { keys, pages }] of this.#slots) {
      this.#remembered.set(slot, { keys: [...keys.runs], pages: [...pages.runs] });
    }
  }

  /**
   * Puts a placeholder for a row that is unchanged since the last {@link remember}, when it must have had this version.
   * {@link resolveKept} fills in its content.
   */
  keep(slot: number, space: number, key: Uint8Array, version: number): void {
    this.#keeping.add(slot);
    this.#add(slot, space, key, encodeVersion(version));
    if (space !== Space.Pages) this.progress(++this.keysRead);
  }

  /**
   * Replaces each placeholder from {@link keep} by the row as it was at the last {@link remember}, by a merge join.
   * Returns false if such a row was missing then, or had another version.
   */
  *resolveKept(): Steps<boolean> {
    const { file } = this;
    if (this.#keeping.size > 0) this.#flush();
    for (const slot of this.#keeping) {
      for (const [space, table] of [[0, "keys"], [Space.Pages, "pages"]] as const) {
        const remembered = mergeRuns(file, this.#remembered.get(slot)?.[table] ?? []);
        let old = remembered.next().value;
        for (const record of mergeRuns(file, [...this.#table(slot, space).runs])) {
          yield;
          if (record.length !== KEPT_BYTES) continue;
          while (old !== undefined && old.name < record.name) old = remembered.next().value;
          const content = old?.name === record.name ? old.content ?? file.read(old) : DELETED;
          const version = readBinary(record.content ?? file.read(record));
          if (readBinary(content.subarray(VERSION, EXPIRES)) !== version) return false;
          this.#set(this.#table(slot, space), record.name, content);
        }
      }
    }
    this.#keeping.clear();
    return true;
  }

  /** Passes all buffered rows of a slot to `sink`. Their expiry times are not converted to the wall clock. */
  *copyTo(sink: Pick<SnapshotSink, "clear" | "put">, slot: number): Steps<void> {
    this.#flush();
    sink.clear(slot);
    for (const space of [0, Space.Pages]) {
      for (const record of this.#live(slot, space)) {
        sink.put(slot, decodeRow(record.name, record.content ?? this.file.read(record)));
        yield;
      }
    }
  }

  *rowsOf(slot: number): Steps<SlotRows> {
    this.#flush();
    const { file } = this;
    const live = (space: number) => this.#live(slot, space);
    const pages = new RunIndex(file);
    yield* pages.fill(live(Space.Pages));
    return {
      keys: () =>
        live(0).map((record) =>
          decodeRow(record.name, record.content ?? file.read(record), this.#aheadMs[slot])
        ),
      page: (name) => {
        const extent = pages.find(rowName(Space.Pages, name));
        return extent && file.read(extent).subarray(ROW_HEAD_BYTES);
      },
    };
  }

  #live(slot: number, space: number): IteratorObject<RunRecord> {
    return mergeRuns(this.file, this.#table(slot, space).runs).filter(({ length }) =>
      length > DELETED.length
    );
  }

  #table(slot: number, space: number): Table {
    let tables = this.#slots.get(slot);
    if (tables === undefined) this.#slots.set(slot, tables = { keys: newTable(), pages: newTable() });
    return space === Space.Pages ? tables.pages : tables.keys;
  }

  #add(slot: number, space: number, key: Uint8Array, start: Uint8Array, rest?: Uint8Array): void {
    this.#set(this.#table(slot, space), rowName(space, readBinary(key)), start, rest);
  }

  /** Stores a row whose content is `start` followed by `rest`. */
  #set({ offsets }: Table, name: RowName, start: Uint8Array, rest: Uint8Array = NO_VALUE): void {
    offsets.push(this.#records.add(name, start));
    this.#records.extend(rest);
    if (this.#records.memoryBytes > this.memoryBytesMax) this.#flush();
  }

  #flush(): void {
    for (const table of this.#slots.values().flatMap(({ keys, pages }) => [keys, pages])) {
      if (table.offsets.length === 0) continue;
      table.runs.push(this.#records.writeRun(this.file, table.offsets));
      table.offsets = [];
    }
    this.#records.clear();
  }
}

function codeOf({ type }: SavedRow): number {
  if (type === undefined) return RowType.String;
  const code = STORED_TYPE_NAMES.findIndex((name) => name === type);
  if (code < 0) throw new KvError("refused", "the cluster has a data type that only a newer kv can save");
  return code;
}

function encodeVersion(version: number): Uint8Array {
  headView.setFloat64(VERSION, version);
  return head.subarray(VERSION, EXPIRES);
}

/** Encodes the fields before a row's value, in bytes that the next row overwrites. */
export function encodeRowHead(row: SavedRow): Uint8Array {
  head[TYPE] = codeOf(row) | (row.hasStoredDeadlines ? STORED_DEADLINES : 0);
  headView.setFloat64(VERSION, row.version);
  headView.setFloat64(EXPIRES, row.expiresMs ?? NaN);
  return head;
}

/**
 * Decodes a row's head and value. With `aheadMs`, the lead of the slot's clock over the wall clock, the row's
 * expiry time and deadlines become Unix times.
 */
export function decodeRow(name: RowName, content: Uint8Array, aheadMs?: number): SavedRow {
  for (let i = 0; i < ROW_HEAD_BYTES; i++) head[i] = content[i]!;
  const type = head[TYPE]! & ~STORED_DEADLINES;
  const expiresMs = headView.getFloat64(EXPIRES);
  const row = {
    space: spaceOfName(name),
    key: bytesFromBinary(keyOfName(name)),
    value: content.subarray(ROW_HEAD_BYTES),
    version: headView.getFloat64(VERSION),
    type: type === 0 ? undefined : STORED_TYPE_NAMES[type],
    expiresMs: Number.isNaN(expiresMs) ? undefined : Math.max(1, expiresMs - (aheadMs ?? 0)),
  };
  if (type === head[TYPE]) return row;
  if (aheadMs === undefined) return { ...row, hasStoredDeadlines: true };
  return { ...row, value: shiftDeadlines({ type: RowType.Hash, value: row.value }, -aheadMs).value };
}

function newTable(): Table {
  return { runs: [], offsets: [] };
}
