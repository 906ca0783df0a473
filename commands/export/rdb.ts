/** `kv export --format rdb`: prints a snapshot of the cluster as an RDB file. */

import { Pacer } from "../../core/platform/pacer.ts";
import { keyList } from "../bulk/options.ts";
import { keysExpected } from "../bulk/progress.ts";
import { Bar } from "../framework/bar.ts";
import { type Context, ExitCode, UsageError } from "../framework/command.ts";
import type { Scope } from "../../core/bulk/listing.ts";
import { writeRdb } from "../../core/bulk/rdb/snapshot.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import { selectionOf } from "../../core/bulk/selection.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { systemClock } from "../../core/platform/system.ts";

const SLICE_MS = 100;

export async function exportRdb(context: Context, { prefix, db }: Scope): Promise<number> {
  const { io } = context;
  if (io.columns !== undefined || io.isLineByLine) {
    throw new UsageError("an RDB file is binary: run kv export --format rdb > dump.rdb");
  }
  const client = await context.connect();
  const total = await keysExpected(io, client);
  const bar = new Bar(io, 2 * total);
  const damaged = keyList(context);
  using scratch = new ScratchFile(openNameless);
  const { keys, oldestRedis, hasIndexes, moduleTypes } = await writeRdb({
    client,
    scratch,
    damaged,
    pacer: new Pacer(systemClock, SLICE_MS),
    isWanted: ({ space, key }) => space === (db ?? space) && prefix.every((byte, i) => key[i] === byte),
    selection: selectionOf({ prefix, db }),
    out: (bytes) => io.out(bytes),
    progress: (read, written) => bar.show(Math.min(read, total) + written, written || read),
  }).finally(() => bar.end());
  if (oldestRedis === "7.4") {
    io.err("some hash fields have TTLs, so the file needs Redis 7.4 or later, or kv");
  } else if (oldestRedis === "8.8") {
    io.err(
      "a stream has what older formats cannot hold, so the file needs Redis 8.8 or later, or kv. " +
        "For another server, run kv export redis://HOST",
    );
  }
  for (const { noun } of moduleTypes) {
    io.err(`the file has a ${noun}, so it needs Redis 8, a Redis with the module for that type, or kv`);
  }
  if (hasIndexes) {
    io.err(
      "warning: only kv reads the file's search indexes. To copy them to a Redis, run kv export redis://HOST",
    );
  }
  io.err(`${keys} keys were exported`);
  if (damaged.count === 0) return ExitCode.done;
  damaged.print();
  io.err(`${damaged.count} damaged keys were left out`);
  return ExitCode.unfinished;
}
