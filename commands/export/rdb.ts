/** `kv export --format rdb`: prints a snapshot of the cluster as an RDB file. */

import { savedLibraries } from "../backup/libraries.ts";
import { keyList } from "../bulk/options.ts";
import { Bar } from "../framework/bar.ts";
import { type Context, ExitCode, UsageError } from "../framework/command.ts";
import { checkWhole, storedOf } from "../../core/bulk/backup/saved_keys.ts";
import { Spool } from "../../core/bulk/backup/spool.ts";
import { readStored } from "../../core/bulk/collections/stored.ts";
import type { Scope } from "../../core/bulk/listing.ts";
import { RdbWriter } from "../../core/bulk/rdb/writer.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import type { SavedRow } from "../../core/client/api.ts";
import { RowType, Space } from "../../core/keyspace/rows.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { systemClock } from "../../core/platform/system.ts";
import { summaryOf } from "../../core/keyspace/tree/deadlines.ts";

export async function exportRdb(context: Context, { prefix, db }: Scope): Promise<number> {
  const { io } = context;
  if (io.columns !== undefined || io.isLineByLine) {
    throw new UsageError("an RDB file is binary: run kv export --format rdb > dump.rdb");
  }
  const client = await context.connect();
  const slots = (await client.ring()).slots.length;
  const [bar, damaged, functionRows] = [new Bar(io, 2 * slots), keyList(context), [] as SavedRow[]];
  using scratch = new ScratchFile(openNameless);
  const spool = new Spool(scratch, (read) => bar.show(read, 0));
  const isWanted = ({ space, key }: SavedRow) =>
    space === (db ?? space) && prefix.every((byte, i) => key[i] === byte);
  let keys = 0;
  try {
    const { isOfOneMoment } = await client.snapshot(spool);
    if (!isOfOneMoment) {
      io.err("warning: the file is not of one moment, because the cluster has older servers");
    }
    const nowMs = systemClock.wallMs();
    const hasFieldTtls = spool.hasFieldTtls &&
      Array(slots).keys().some((slot) =>
        spool.rowsOf(slot).keys().some((row) => isWanted(row) && firstDeadlineOf(row) !== undefined)
      );
    if (hasFieldTtls) io.err("some hash fields have TTLs, so the file needs Redis 7.4 or later, or kv");
    const writer = new RdbWriter((bytes) => io.out(bytes), scratch, nowMs, hasFieldTtls);
    for (let slot = 0; slot < slots; slot++) {
      const rows = spool.rowsOf(slot);
      for (const row of rows.keys()) {
        if (row.space === Space.System) functionRows.push(row);
        else if (isWanted(row) && checkWhole(row, rows, damaged)) {
          if (row.type === undefined) writer.add(row);
          else {for await (const content of readStored(storedOf(row, rows), nowMs)) {
              writer.add({ ...row, ...content }, firstDeadlineOf(row));
            }}
          bar.show(slots + slot, ++keys);
        }
      }
    }
    for (const code of savedLibraries(functionRows).values()) writer.library(code);
    writer.end();
  } finally {
    bar.end();
  }
  io.err(`${keys} keys were exported`);
  if (damaged.count === 0) return ExitCode.done;
  damaged.print();
  io.err(`${damaged.count} damaged keys were left out`);
  return ExitCode.unfinished;
}

function firstDeadlineOf({ type, value }: SavedRow): number | undefined {
  return type === "hash" ? summaryOf({ type: RowType.Hash, value })?.firstMs : undefined;
}
