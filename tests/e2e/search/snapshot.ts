/** Writes an RDB file without keys, whose only content is one search index, laid out as RediSearch does. */

import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { Opcode } from "../../../core/rdb/format.ts";
import { encodeModuleId, ModuleField } from "../../../core/rdb/module.ts";
import { encodeLength } from "../../../core/rdb/output.ts";

const GERMAN = 9;
/** The flags of an index with TEMPORARY that stores no offsets, fields or frequencies. */
const ONLY_TEMPORARY = 0x200;
const IDLE_MS = 1000;

export const integers = (...values: number[]) =>
  values.map((value) => encodeLength(ModuleField.Unsigned) + encodeLength(value)).join("");
export const text = (value: string) => encodeLength(ModuleField.String) + encodeLength(value.length) + value;
export const double = (value: number) =>
  encodeLength(ModuleField.Double) + readBinary(new Uint8Array(Float64Array.of(value).buffer));

/** The index `books` on the hashes `book:*`, with the tag `genre`, the number `year`, and the alias `shelf`. */
export function snapshotWithIndex(version = 25, moreFields: readonly string[] = []): Uint8Array {
  const genre = text("genre\0") + integers(0, 0x8, 0, 0, 0) + text(",");
  const year = text("year\0") + integers(0, 0x2, 0, 0);
  const filter = integers(1) + text("!exists(@draft)\0");
  const languageField = integers(1) + text("__language\0");
  const rule = text("HASH\0") + integers(1) + text("book:\0") + filter + languageField + integers(0, 0) +
    double(1) +
    (version >= 24 ? integers(GERMAN, 0) : integers(GERMAN));
  const index = text("books\0") + integers(ONLY_TEMPORARY, 2 + moreFields.length) + genre + year +
    moreFields.join("") +
    rule + integers(IDLE_MS, 1) + text("shelf\0");
  const state = encodeModuleId({ name: "ft_index0", version }) + integers(1, 1) + index + "\0";
  const noChecksum = "\0".repeat(8);
  return bytesFromBinary(
    `REDIS0012${String.fromCharCode(Opcode.ModuleState)}${state}${
      String.fromCharCode(Opcode.End)
    }${noChecksum}`,
  );
}
