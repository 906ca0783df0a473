/** What a large run asks the owner of a slot, what it gets back, and their encoding. */

import type { RowName, RowType } from "../../keyspace/rows.ts";
import { ByteReader, ByteWriter } from "../../platform/bytes.ts";

export interface Question {
  /** Their values come as far as they are small and fit. */
  readonly rows: readonly RowName[];
  /** The value of the first row comes in any case, and the others may be of any size. */
  readonly needsValue?: boolean;
  /** The keys with a prefix, among about `count` from a scan position on. */
  readonly scan?:
    | { readonly prefix: RowName; readonly from: number; readonly count: number; readonly values: boolean }
    | undefined;
}

/** A committed row. */
export interface StoredRow {
  readonly name: RowName;
  /** Undefined: there is no such row. */
  readonly type: RowType | undefined;
  readonly expiresAtMs: number;
  readonly changedLsn: number;
  readonly valueBytes: number;
  /** Undefined: it was left out. */
  value: Uint8Array | undefined;
}

export interface Answer {
  /** Those asked for, then those of the scan. */
  readonly rows: readonly StoredRow[];
  /** Of a scan: where it goes on, or 0; the keys that it has looked at; and all that its database has in the slot. */
  readonly next: number;
  readonly visited: number;
  readonly keyCount: number;
  readonly committedLsn: number;
  /** The slot's clock, as in an `ExchangeReply`. */
  readonly nowMs: number;
  readonly dueMs: number;
  readonly offsetMs: number;
}

const NUMBERS = ["next", "visited", "keyCount", "committedLsn", "nowMs", "dueMs", "offsetMs"] as const;
const NO_TYPE = 255;

/** The body of a `Query`. */
export function encodeQuestion({ rows, needsValue = false, scan }: Question): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u32(rows.length);
  for (const name of rows) writer.text(name);
  writer.u8(Number(needsValue));
  writer.text(scan?.prefix ?? "");
  if (scan !== undefined) [scan.from, scan.count, Number(scan.values)].forEach((each) => writer.u32(each));
  return writer.take();
}

/** The inverse of {@link encodeQuestion}. */
export function decodeQuestion(bytes: Uint8Array): Question {
  const reader = new ByteReader(bytes);
  const rows = reader.times(reader.u32(), () => reader.text());
  const needsValue = reader.u8() > 0, prefix = reader.text();
  if (prefix === "") return { rows, needsValue };
  const scan = { prefix, from: reader.u32(), count: reader.u32(), values: reader.u32() > 0 };
  return { rows, needsValue, scan };
}

/** The values come last. */
export function encodeAnswer(answer: Answer): Uint8Array {
  const writer = new ByteWriter(256);
  for (const field of NUMBERS) writer.f64(answer[field]);
  writer.u32(answer.rows.length);
  for (const { name, type, expiresAtMs, changedLsn, valueBytes, value } of answer.rows) {
    writer.text(name);
    writer.u8(type ?? NO_TYPE);
    writer.f64(expiresAtMs);
    writer.f64(changedLsn);
    writer.u32(valueBytes);
    writer.u8(Number(value !== undefined));
  }
  for (const { value } of answer.rows.toReversed()) if (value !== undefined) writer.bytes(value);
  return writer.take();
}

/** The values are views of the bytes. */
export function decodeAnswer(bytes: Uint8Array): Answer {
  const reader = new ByteReader(bytes), numbers = {} as Record<typeof NUMBERS[number], number>;
  for (const field of NUMBERS) numbers[field] = reader.f64();
  let at = bytes.length;
  const rows = reader.times(reader.u32(), (): StoredRow => {
    const name = reader.text(), tag = reader.u8(), type = tag === NO_TYPE ? undefined : tag as RowType;
    const expiresAtMs = reader.f64(), changedLsn = reader.f64(), valueBytes = reader.u32();
    const value = reader.u8() > 0 ? bytes.subarray(at -= valueBytes, at + valueBytes) : undefined;
    return { name, type, expiresAtMs, changedLsn, valueBytes, value };
  });
  return { ...numbers, rows };
}
