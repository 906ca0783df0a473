/** An RDB file as the source of an import. The first pass finds any damage, so nothing of a damaged file is put. */

import type { Source, SourceKey } from "../../core/bulk/source.ts";
import { sourceKeyOf } from "../../core/bulk/load.ts";
import { sizeOf } from "../../core/bulk/entry.ts";
import { inBatches } from "../../core/bulk/put.ts";
import { type RdbFile, RdbReader, type Warnings } from "../../core/bulk/rdb/reader.ts";
import { RDB_SIGNATURE, REDIS_SIGNATURE_BYTES } from "../../core/bulk/redis_files.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError, quietly } from "../../core/platform/errors.ts";
import { Pacer } from "../../core/platform/pacer.ts";
import { systemClock } from "../../core/platform/system.ts";

/** How long the file is read, by blocking calls, before the event loop gets to serve the client's connections. */
const STEP_MS = 50;

/**
 * Opens an RDB file as a source. Returns undefined unless the path names a regular file that begins as an RDB file
 * does.
 */
export function openRdb(path: string, options: Warnings): Source | undefined {
  const opened = quietly(() => Deno.statSync(path).isFile ? Deno.openSync(path) : undefined);
  if (opened === undefined) return undefined;
  const file = rdbFile(path, opened);
  if (!RDB_SIGNATURE.test(readBinary(file.readAt(0, Math.min(file.size, REDIS_SIGNATURE_BYTES))))) {
    return void opened.close();
  }
  const startMs = systemClock.wallMs();
  let latest: RdbReader | undefined;
  let finished: RdbReader | undefined;
  async function* read(): AsyncGenerator<SourceKey[]> {
    const reader = latest = new RdbReader(file, options);
    let expired = 0;
    const pacer = new Pacer(systemClock, STEP_MS);
    for (const keys of inBatches(reader.keys(), sizeOf)) {
      const live: SourceKey[] = [];
      for (const found of keys) {
        if ((found.expiresMs ?? Infinity) > startMs) live.push(sourceKeyOf(found));
        else if (found.part?.isFirst ?? true) expired++;
      }
      yield live;
      if (pacer.isDue) await pacer.pause();
    }
    if (expired > 0) options.warn(`${expired} keys have expired, and are left out`);
    finished = reader;
  }
  return {
    inspect: read,
    read,
    share: () => (latest?.position ?? 0) / file.size,
    libraries: () => finished?.libraries ?? [],
    indexes: () => finished?.indexes ?? [],
    redisBytes: () => finished?.redisBytes,
    selection: () => finished?.selection,
    [Symbol.dispose]: () => opened.close(),
  };
}

export function rdbFile(name: string, file: Deno.FsFile): RdbFile {
  const readAt = (position: number, length: number) => {
    const bytes = new Uint8Array(length);
    file.seekSync(position, Deno.SeekMode.Start);
    for (let filled = 0; filled < length;) {
      const count = file.readSync(bytes.subarray(filled));
      if (count === null) {
        throw new KvError("invalid", `${name} was cut off while it was read: import a copy`);
      }
      filled += count;
    }
    return bytes;
  };
  return { name, size: file.statSync().size, readAt };
}
