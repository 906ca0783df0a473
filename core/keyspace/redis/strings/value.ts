/** The value of a string key, for the commands that change it in place: counters, ranges, bitmaps and HyperLogLogs. */

import { Refusal } from "../../context.ts";
import { RowType } from "../../rows.ts";
import { readTyped } from "../access.ts";
import type { Session } from "../command.ts";

export const EMPTY: Uint8Array = new Uint8Array(0);

/** Undefined if the key does not exist. The caller must not modify the bytes. */
export function readString(session: Session, key: string): Uint8Array | undefined {
  return readTyped(session, key, RowType.String)?.value;
}

/** Stores the new value of a key that is a string or absent. Its TTL stays. */
export function updateString(session: Session, key: string, value: Uint8Array): void {
  const { rows, db } = session;
  const old = rows.read(db, key);
  rows.write(db, key, { type: RowType.String, value, expiresAtMs: old?.expiresAtMs ?? 0 });
  if (old === undefined) session.notify("n", "new", db, key);
}

/** A copy that may be modified, padded with zeros to `lengthMin`. It checks the limit before it allocates. */
export function grownCopy(session: Session, value: Uint8Array, lengthMin: number): Uint8Array {
  const length = Math.max(value.length, lengthMin);
  const { valueBytesMax } = session.limits;
  if (length > valueBytesMax) {
    throw new Refusal(
      "too-large",
      `string exceeds maximum allowed size (valueBytesMax, ${valueBytesMax} bytes)`,
    );
  }
  session.spend(length >> 11);
  const copy = new Uint8Array(length);
  copy.set(value);
  return copy;
}

/** The bounds `[from, to)` of an inclusive range, whose negative indexes count from the end. Both ends are clamped. */
export function clampRange(start: number, end: number, length: number): [from: number, to: number] {
  const from = Math.max(0, start < 0 ? length + start : start);
  const to = Math.min(length, Math.max(0, end < 0 ? length + end : end) + 1);
  return from < to ? [from, to] : [0, 0];
}
