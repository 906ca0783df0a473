/**
 * Reads the bytes of files that people name, with errors that name the file and the cause. A path may name a pipe or a
 * device. The client uses it too, so it runs on Node and Bun.
 */

import { closeSync, openSync, readSync } from "node:fs";
import { copyOf, joined } from "./bytes.ts";
import { KvError, messageOf } from "./errors.ts";

/** The default limit of a file that is read whole. */
const FILE_BYTES_MAX = 2 ** 20;
const CHUNK_BYTES = 2 ** 16;

const FILE_PROBLEMS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file",
  ENOTDIR: "a part of the path is not a directory",
  EISDIR: "it is a directory",
  EACCES: "permission denied",
};

/**
 * The content of a small file.
 *
 * @throws KvError `too-large` or `invalid`; see also {@link isMissingFile}
 */
export function readSmallFile(path: string, bytesMax: number = FILE_BYTES_MAX): Uint8Array {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for (const chunk of fileChunks(path)) {
    length += chunk.length;
    if (length > bytesMax) {
      throw new KvError("too-large", `${path} has more than ${bytesMax} bytes, the limit for this file`);
    }
    chunks.push(copyOf(chunk));
  }
  return joined(chunks);
}

/** Yields the content of a file in chunks. Each chunk is valid until the next one is read. */
export function* fileChunks(path: string): Generator<Uint8Array> {
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    const buffer = new Uint8Array(CHUNK_BYTES);
    for (let count; (count = readSync(file, buffer, 0, buffer.length, null)) > 0;) {
      yield buffer.subarray(0, count);
    }
  } catch (cause) {
    const problem = FILE_PROBLEMS[systemCode(cause)] ?? messageOf(cause);
    throw new KvError("invalid", `${path}: cannot be read: ${problem}`, {}, { cause });
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/** Whether reading a file threw `error` because the file does not exist. */
export function isMissingFile(error: unknown): boolean {
  return error instanceof KvError && systemCode(error.cause) === "ENOENT";
}

function systemCode(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}
