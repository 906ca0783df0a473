/** Holds a snapshot of the cluster while it is taken: the latest changes in memory, all else in a temporary file. */

import { COLLECTIONS_FORMAT, FORMAT, STRINGS_FORMAT } from "./format.ts";
import { mergeRuns, RunIndex, writeRun } from "../runs.ts";
import type { Extent, ScratchFile } from "../scratch_file.ts";
import type { SavedRow, SnapshotSink } from "../../client/api.ts";
import { type RowName, rowName, RowType, Space, STORED_TYPE_NAMES } from "../../keyspace/rows.ts";
import { PagedString } from "../../keyspace/tree/paged_string.ts";
import { stubIn } from "../../keyspace/tree/stub.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { VALUE_BYTES_MAX } from "../../platform/limits.ts";
import { hasDeadlines } from "../../keyspace/tree/deadlines.ts";
import type { Steps } from "../../keyspace/steps.ts";

/** Rows that change again within so many bytes reach the file only once. */
const MEMORY_BYTES_MAX = 32 * 2 ** 20;
/** What a row takes in memory beside its name and content. */
const ENTRY_BYTES = 150;

/** The offsets in a row's content. Its value follows. */
const TYPE = 0;
const VERSION = 1;
const EXPIRES = 9;
const HEAD_BYTES = 17;
/** The content of a deleted row. */
const DELETED = "";

const head = new Uint8Array(HEAD_BYTES);
const headView = new DataView(head.buffer);

/** The keys of a slot, or its pages. */
interface Table {
  /** Oldest first. */
  readonly runs: Extent[];
  /** Newer than those. */
  contents: Map<RowName, string>;
}

/** The rows of one slot, read from the file. */
export interface SlotRows {
  /** All but pages, sorted by space and key. Expiry times are by the wall clock. */
  keys(): IteratorObject<SavedRow>;
  page(name: string): Uint8Array | undefined;
}

/** The last write of each row counts. */
export class Spool implements SnapshotSink {
  /** The oldest format of backup that has room for all rows so far. */
  format = STRINGS_FORMAT;
  /** Whether any hash so far had a TTL on a field. */
  hasFieldTtls = false;
  /** A key that has changed counts again. */
  keysRead = 0;
  readonly #slots = new Map<number, { readonly keys: Table; readonly pages: Table }>();
  /** At least what the tables' `contents` take. */
  #memoryBytes = 0;
  #aheadMs: readonly number[] = [];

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
    this.format = Math.max(
      this.format,
      this.hasFieldTtls || key.length === 0 ? FORMAT : formatFor(space, code, value),
    );
    this.#add(slot, space, key, encodeRow(row));
    if (space !== Space.Pages) this.progress(++this.keysRead);
  }

  delete(slot: number, space: number, key: Uint8Array): void {
    this.#add(slot, space, key, DELETED);
  }

  setClocks(aheadMs: readonly number[]): void {
    this.#aheadMs = aheadMs;
  }

  *rowsOf(slot: number): Steps<SlotRows> {
    this.#flush();
    const { file } = this;
    const live = (space: number) =>
      mergeRuns(file, this.#table(slot, space).runs).filter(({ length }) => length > DELETED.length);
    const pages = new RunIndex(file);
    yield* pages.fill(live(Space.Pages));
    return {
      keys: () =>
        live(0).map((record) =>
          decodeRow(record.name, record.content ?? file.read(record), this.#aheadMs[slot])
        ),
      page: (name) => {
        const extent = pages.find(rowName(Space.Pages, name));
        return extent && file.read(extent).subarray(HEAD_BYTES);
      },
    };
  }

  #table(slot: number, space: number): Table {
    let tables = this.#slots.get(slot);
    if (tables === undefined) this.#slots.set(slot, tables = { keys: newTable(), pages: newTable() });
    return space === Space.Pages ? tables.pages : tables.keys;
  }

  #add(slot: number, space: number, key: Uint8Array, content: string): void {
    const { contents } = this.#table(slot, space);
    const name = rowName(space, readBinary(key));
    this.#memoryBytes += content.length - (contents.get(name)?.length ?? -ENTRY_BYTES - name.length);
    contents.set(name, content);
    if (this.#memoryBytes > this.memoryBytesMax) this.#flush();
  }

  #flush(): void {
    for (const table of this.#slots.values().flatMap(({ keys, pages }) => [keys, pages])) {
      if (table.contents.size === 0) continue;
      table.runs.push(writeRun(this.file, table.contents));
      table.contents = new Map();
    }
    this.#memoryBytes = 0;
  }
}

function codeOf({ type = "string" }: SavedRow): number {
  const code = STORED_TYPE_NAMES.findIndex((name) => name === type);
  if (code < 0) throw new KvError("refused", "the cluster has a data type that only a newer kv can save");
  return code;
}

/** All but its name, as a binary string. */
export function encodeRow(row: SavedRow): string {
  head[TYPE] = codeOf(row);
  headView.setFloat64(VERSION, row.version);
  headView.setFloat64(EXPIRES, row.expiresMs ?? NaN);
  return readBinary(head) + readBinary(row.value);
}

/** Its expiry time is by the wall clock, if its slot's clock is `aheadMs` ahead of that. */
export function decodeRow(name: RowName, content: Uint8Array, aheadMs = 0): SavedRow {
  head.set(content.subarray(0, HEAD_BYTES));
  const type = head[TYPE]!;
  const expiresMs = headView.getFloat64(EXPIRES);
  return {
    space: name.charCodeAt(0),
    key: bytesFromBinary(name.slice(1)),
    value: content.subarray(HEAD_BYTES),
    version: headView.getFloat64(VERSION),
    type: type === 0 ? undefined : STORED_TYPE_NAMES[type],
    expiresMs: Number.isNaN(expiresMs) ? undefined : Math.max(1, expiresMs - aheadMs),
  };
}

function formatFor(space: number, type: number, value: Uint8Array): number {
  const isLong = type === RowType.PagedString
    ? PagedString.stored(value, () => undefined).length > VALUE_BYTES_MAX
    : space === Space.Pages && stubIn(value) !== undefined;
  return isLong ? FORMAT : type === RowType.String && space === 0 ? STRINGS_FORMAT : COLLECTIONS_FORMAT;
}

function newTable(): Table {
  return { runs: [], contents: new Map() };
}
