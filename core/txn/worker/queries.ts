/** What a large run asks the owner of a slot, what it gets back, and their encoding. */

import { type KeyUse, type RowName, type RowType } from "../../keyspace/rows.ts";
import { ByteReader, ByteWriter } from "../../platform/bytes.ts";
import { ALL_LOW_DATABASES, isHighDatabase } from "../../platform/spaces.ts";

export interface Question {
  /** The rows to read. Their values are included as far as they are small and fit into the answer. */
  readonly rows: readonly RowName[];
  /** Whether the first row's value must be included in any case. The other rows' values may then be of any size. */
  readonly needsValue?: boolean;
  /** Asks for a scan step: the keys with the prefix, among about `count` keys from the scan position `from` on. */
  readonly scan?:
    | { readonly prefix: RowName; readonly from: number; readonly count: number; readonly values: boolean }
    | undefined;
  /** Whether each row should come with its idle time and frequency of use. */
  readonly needsUse?: boolean;
  readonly used?: readonly UsedKey[];
  /** Whether the answer should have the number of keys in each database. */
  readonly isCensus?: boolean;
  /** Whether strings should come without their values, unless one is needed. */
  readonly skipsStrings?: boolean;
}

/** A key that a run has used. */
export interface UsedKey {
  readonly name: RowName;
  /** The idle time and frequency that the key is to have once the run's write has arrived, if the run has set them. */
  readonly use: KeyUse | undefined;
}

/** A committed row, as a slot's owner reports it to a large run. */
export interface StoredRow {
  readonly name: RowName;
  /** The row's data type, or undefined if there is no such row. */
  readonly type: RowType | undefined;
  readonly expiresAtMs: number;
  readonly changedLsn: number;
  readonly valueBytes: number;
  /** The row's value, or undefined if it was left out of the answer. */
  value: Uint8Array | undefined;
  use?: KeyUse | undefined;
}

export interface Answer {
  /** The rows that were asked for, followed by those that the scan has found. */
  readonly rows: readonly StoredRow[];
  /**
   * The position at which the scan goes on, or 0 at its end. `visited` counts the keys that it has looked at, and
   * `keyCount` all keys of its database in the slot.
   */
  readonly next: number;
  readonly visited: number;
  readonly keyCount: number;
  /**
   * The number of the slot's keys in each database, if the question has set `isCensus`. A count is reliable only if the
   * unit holds a grant for that whole database.
   */
  readonly counts?: ReadonlyMap<number, number> | undefined;
  readonly committedLsn: number;
  /**
   * The time by the slot's clock when the owner answered. `dueMs` is the expiry time that a TTL of 0 would get then,
   * and `offsetMs` is the slot's clock minus Unix time.
   */
  readonly nowMs: number;
  readonly dueMs: number;
  readonly offsetMs: number;
}

const NUMBERS = ["next", "visited", "keyCount", "committedLsn", "nowMs", "dueMs", "offsetMs"] as const;
const NO_TYPE = 255;
/**
 * The flags in an encoded answer that say whether a row comes with its value, and with its idle time and frequency of
 * use.
 */
const Has = { Value: 1, Use: 2 } as const;

/** Encodes a question as the body of a `Query`. */
export function encodeQuestion(
  { rows, needsValue = false, scan, needsUse = false, used = [], isCensus = false, skipsStrings = false }:
    Question,
): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u32(rows.length);
  for (const name of rows) writer.text(name);
  writer.u8(Number(needsValue));
  writer.text(scan?.prefix ?? "");
  if (scan !== undefined) [scan.from, scan.count, Number(scan.values)].forEach((each) => writer.u32(each));
  writer.u8(Number(needsUse));
  writer.u32(used.length);
  for (const { name, use } of used) {
    writer.text(name);
    writer.u8(Number(use !== undefined));
    if (use !== undefined) writeUse(writer, use);
  }
  writer.u8(Number(isCensus));
  writer.u8(Number(skipsStrings));
  return writer.take();
}

/** The inverse of {@link encodeQuestion}. */
export function decodeQuestion(bytes: Uint8Array): Question {
  const reader = new ByteReader(bytes);
  const rows = reader.times(reader.u32(), () => reader.text());
  const needsValue = reader.u8() > 0;
  const prefix = reader.text();
  const scan = prefix === ""
    ? undefined
    : { prefix, from: reader.u32(), count: reader.u32(), values: reader.u32() > 0 };
  const needsUse = reader.u8() > 0;
  const used = reader.times(
    reader.u32(),
    () => ({ name: reader.text(), use: reader.u8() > 0 ? readUse(reader) : undefined }),
  );
  const isCensus = reader.u8() > 0;
  const skipsStrings = reader.u8() > 0;
  return { rows, needsValue, scan, needsUse, used, isCensus, skipsStrings };
}

function writeUse(writer: ByteWriter, { idleMs, frequency }: KeyUse): void {
  writer.f64(idleMs);
  writer.u8(frequency);
}

function readUse(reader: ByteReader): KeyUse {
  return { idleMs: reader.f64(), frequency: reader.u8() };
}

/** Encodes the answer to a query. The rows' values come last. */
export function encodeAnswer(answer: Answer): Uint8Array {
  const writer = new ByteWriter(256);
  for (const field of NUMBERS) writer.f64(answer[field]);
  writer.u32(answer.rows.length);
  for (const { name, type, expiresAtMs, changedLsn, valueBytes, value, use } of answer.rows) {
    writer.text(name);
    writer.u8(type ?? NO_TYPE);
    writer.f64(expiresAtMs);
    writer.f64(changedLsn);
    writer.u32(valueBytes);
    writer.u8((value === undefined ? 0 : Has.Value) | (use === undefined ? 0 : Has.Use));
    if (use !== undefined) writeUse(writer, use);
  }
  if (answer.counts !== undefined) writeCounts(writer, answer.counts);
  for (const { value } of answer.rows.toReversed()) if (value !== undefined) writer.bytes(value);
  return writer.take();
}

/** Decodes the answer to a query. The rows' values share the memory of `bytes`. */
export function decodeAnswer(bytes: Uint8Array, isCensus = false): Answer {
  const reader = new ByteReader(bytes);
  const numbers = {} as Record<typeof NUMBERS[number], number>;
  for (const field of NUMBERS) numbers[field] = reader.f64();
  let at = bytes.length;
  const rows = reader.times(reader.u32(), (): StoredRow => {
    const name = reader.text();
    const tag = reader.u8();
    const type = tag === NO_TYPE ? undefined : tag as RowType;
    const expiresAtMs = reader.f64();
    const changedLsn = reader.f64();
    const valueBytes = reader.u32();
    const has = reader.u8();
    const use = has & Has.Use ? readUse(reader) : undefined;
    const value = has & Has.Value ? bytes.subarray(at -= valueBytes, at + valueBytes) : undefined;
    return { name, type, expiresAtMs, changedLsn, valueBytes, value, use };
  });
  return { ...numbers, rows, counts: isCensus ? readCounts(reader) : undefined };
}

/**
 * Encodes the number of keys in each database. The counts of databases 0 to 15 come first, in order. Pairs of a higher
 * database's number and its count follow, up to the end of the message.
 */
function writeCounts(writer: ByteWriter, counts: ReadonlyMap<number, number>): void {
  for (const db of ALL_LOW_DATABASES) writer.u32(counts.get(db) ?? 0);
  for (const [db, count] of counts) {
    if (!isHighDatabase(db)) continue;
    writer.u32(db);
    writer.u32(count);
  }
}

function readCounts(reader: ByteReader): Map<number, number> {
  const counts = new Map(ALL_LOW_DATABASES.map((db) => [db, reader.u32()]));
  while (!reader.isAtEnd) counts.set(reader.u32(), reader.u32());
  return counts;
}
