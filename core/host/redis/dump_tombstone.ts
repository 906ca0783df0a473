/**
 * A server may have to stop without the save that Redis would have made. It then moves the RDB file aside, and leaves a
 * _tombstone_ in its place, on which Redis refuses to start. The next save replaces both.
 */

import { basename, dirname } from "node:path";
import { bytesFromText, readBinary } from "../../platform/bytes.ts";
import { systemDisk } from "../../platform/disk.ts";
import { quietly } from "../../platform/errors.ts";
import { replaceFileNow } from "../../platform/replace_file.ts";

const TOMBSTONE = "kv has stopped without saving this file, which would therefore lack the last writes.\n" +
  "Start kv to get a new one. The former file is beside this one, with the suffix .stale or .before-kv.\n";

export function stalePathOf(path: string): string {
  return `${path}.stale`;
}

export function isDumpTombstone(path: string): boolean {
  if (quietly(() => Deno.statSync(path).size) !== TOMBSTONE.length) return false;
  return quietly(() => readBinary(Deno.readFileSync(path))) === TOMBSTONE;
}

/** Durably replaces the file by the tombstone. The caller has given it another name. */
export function leaveDumpTombstone(path: string): void {
  replaceFileNow(systemDisk, dirname(path), basename(path), bytesFromText(TOMBSTONE));
}
