/** Encodes a long entry of a stream in steps, straight into the leaf that it has to itself. */

import { newBytes, writeBinary } from "../../../platform/bytes.ts";
import type { Context } from "../../context.ts";
import { Pace } from "../../pace.ts";
import type { Args } from "../../protocol/args.ts";
import type { Steps } from "../../steps.ts";
import { entryBytes, Page, writeEntryHead, writeLengths } from "../../tree/page.ts";
import type { Id } from "./ids.ts";

/** The longest entry that is encoded in one step. */
export const SHORT_ENTRY_BYTES_MAX = 128 << 10;
const SLICE_BYTES = 128 << 10;
const FUEL = { word: 1 / 8, byte: 1 / 256 };

/** Returns the length of what `encodeWords` makes of the fields. */
export function bytesOfFields(fields: Args): number {
  let bytes = 0;
  for (let i = 0; i < fields.length; i += 2) bytes += entryBytes(fields[i]!.length, fields[i + 1]!.length);
  return bytes;
}

/** Returns a leaf with this one entry. Its value is what `encodeWords` makes of the fields. */
export function* leafOfEntry(context: Context, id: Id, fields: Args): Steps<Page> {
  const valueBytes = bytesOfFields(fields);
  context.expect?.(FUEL.word * fields.length + FUEL.byte * valueBytes);
  context.spend(0, valueBytes);
  const bytes = newBytes(entryBytes(id.length, valueBytes));
  const pace = new Pace(context);
  let at = writeEntryHead(id, valueBytes, bytes, 0);
  for (let i = 0; i < fields.length; i++) {
    const word = fields[i]!;
    if (i % 2 === 0) at = writeLengths(word.length, fields[i + 1]!.length, bytes, at);
    if (pace.isDueAfter(FUEL.word)) yield;
    for (let from = 0; from < word.length; from += SLICE_BYTES) {
      const slice = word.slice(from, from + SLICE_BYTES);
      writeBinary(slice, bytes, at);
      at += slice.length;
      if (pace.isDueAfter(FUEL.byte * slice.length)) yield;
    }
  }
  return new Page(0, 1, 1, bytes);
}
