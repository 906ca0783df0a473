/** Writes a snapshot of the cluster as an RDB file. It works in short steps, so it may share a thread with a node. */

import type { Pacer } from "../../platform/pacer.ts";
import { RdbWriter } from "./writer.ts";
import { checkWhole, firstDeadlineOf, savedLibraries, storedOf } from "../backup/saved_keys.ts";
import { type SlotRows, SnapshotBuffer } from "../backup/spool.ts";
import { isWhole, smallContentOf, storedParts } from "../collections/stored.ts";
import { savedIndexes } from "../indexes.ts";
import type { KeyList } from "../key_list.ts";
import type { ModuleType } from "../../keyspace/modules/module_type.ts";
import { moduleTypeNamed } from "../../keyspace/modules/types.ts";
import type { ScratchFile } from "../scratch_file.ts";
import type { Selection } from "../selection.ts";
import type { Client, SavedRow } from "../../client/api.ts";
import { Space } from "../../keyspace/rows.ts";
import { needsExtendedEncoding } from "../../keyspace/serial/write_stream.ts";
import { finished } from "../../keyspace/steps.ts";
import { lacksId } from "../../keyspace/tree/collection.ts";
import { FIELD_TTLS_VERSION, RDB_VERSION, RELEASES_VERSION } from "../../rdb/format.ts";

/** The bytes of rows that are sorted in one step. */
const SPOOL_BYTES = 4 << 20;

export interface RdbJob {
  readonly client: Client;
  readonly pacer: Pacer;
  readonly scratch: ScratchFile;
  /** Collects the damaged keys, which are left out. */
  readonly damaged: KeyList;
  readonly isWanted: (row: SavedRow) => boolean;
  /** What narrows `isWanted`, if the file must say so. */
  readonly selection?: Selection | undefined;
  readonly out: (bytes: Uint8Array) => void;
  /** Receives the numbers of keys that have been read and written so far. */
  readonly progress?: (read: number, written: number) => void;
}

export interface RdbSummary {
  readonly keys: number;
  /** The oldest Redis that loads the file. */
  readonly oldestRedis: "7.0" | "7.4" | "8.8";
  /** Whether the file defines search indexes, which only kv reads. */
  readonly hasIndexes: boolean;
  /** The types in the file that a Redis has only from a module. */
  readonly moduleTypes: ReadonlySet<ModuleType>;
}

export async function writeRdb(job: RdbJob): Promise<RdbSummary> {
  const { client, pacer, scratch, isWanted, progress } = job;
  const slots = (await client.ring()).slots.length;
  const functionRows: SavedRow[] = [];
  const spool = new SnapshotBuffer(scratch, (read) => progress?.(read, 0), SPOOL_BYTES);
  await client.snapshot(spool, { signal: pacer.signal });
  const version = await versionFor(job, spool, slots);
  const writer = new RdbWriter(job.out, scratch, pacer.clock.wallMs(), version);
  const moduleTypes = new Set<ModuleType>();
  let keys = 0;
  for (let slot = 0; slot < slots; slot++) {
    const rows = await pacer.run(spool.rowsOf(slot));
    for (const row of rows.keys()) {
      if (pacer.isDue) await pacer.pause();
      if (row.space === Space.System) functionRows.push(row);
      else if (isWanted(row)) {
        const isExtended = version === RELEASES_VERSION && await isExtendedStream(job, row, rows);
        const isSmall = !isExtended && writeSmallKey(writer, row, rows);
        if (isSmall || await writeKey(job, writer, row, rows, isExtended)) {
          keys++;
          const moduleType = moduleTypeNamed(row.type ?? "string");
          if (moduleType !== undefined) moduleTypes.add(moduleType);
        }
      }
      progress?.(spool.keysRead, keys);
    }
  }
  for (const code of savedLibraries(functionRows).values()) writer.library(code);
  const indexes = savedIndexes(functionRows);
  writer.indexes(indexes);
  if (job.selection !== undefined) writer.selection(job.selection);
  writer.end();
  const oldestRedis = version === RELEASES_VERSION ? "8.8" : version === FIELD_TTLS_VERSION ? "7.4" : "7.0";
  return { keys, oldestRedis, hasIndexes: indexes.length > 0, moduleTypes };
}

/** Returns the lowest RDB version that can hold the wanted keys. The file begins with it, so this takes a pass of its own. */
async function versionFor(job: RdbJob, spool: SnapshotBuffer, slots: number): Promise<number> {
  const { pacer, isWanted } = job;
  let version = RDB_VERSION;
  const mayRise = () => spool.hasStreams || (spool.hasFieldTtls && version < FIELD_TTLS_VERSION);
  for (let slot = 0; slot < slots && mayRise(); slot++) {
    const rows = await pacer.run(spool.rowsOf(slot));
    for (const row of rows.keys()) {
      if (pacer.isDue) await pacer.pause();
      if (!isWanted(row)) continue;
      if (row.type === "stream" && await isExtendedStream(job, row, rows)) return RELEASES_VERSION;
      if (firstDeadlineOf(row) !== undefined) version = FIELD_TTLS_VERSION;
      if (!mayRise()) break;
    }
  }
  return version;
}

/** Whether the key is a stream that needs the encoding of Redis 8.8. A damaged one does not, since it is left out. */
async function isExtendedStream({ pacer }: RdbJob, row: SavedRow, rows: SlotRows): Promise<boolean> {
  if (row.type !== "stream") return false;
  const stored = storedOf(row, rows);
  if (!await pacer.run(isWhole(stored))) return false;
  for await (const { items } of storedParts(stored, pacer.clock.wallMs())) {
    if (items.some(needsExtendedEncoding)) return true;
    if (pacer.isDue) await pacer.pause();
  }
  return false;
}

/** Writes a key that needs no pause, and returns whether it is one. */
function writeSmallKey(writer: RdbWriter, row: SavedRow, rows: SlotRows): boolean {
  if (row.type === undefined) {
    writer.addString(row);
    return true;
  }
  const stored = storedOf(row, rows);
  const part = lacksId(row.value) && finished(isWhole(stored)) ? smallContentOf(stored)?.part : undefined;
  if (part !== undefined) finished(writer.addPart(row, part, undefined));
  return part !== undefined;
}

/** Writes a key with a type to the file. Resolves with false if the key is damaged, and so is left out. */
async function writeKey(
  { pacer, damaged }: RdbJob,
  writer: RdbWriter,
  row: SavedRow,
  rows: SlotRows,
  isExtended: boolean,
): Promise<boolean> {
  if (!await pacer.run(checkWhole(row, rows, damaged))) return false;
  for await (const part of storedParts(storedOf(row, rows), pacer.clock.wallMs())) {
    await pacer.run(writer.addPart(row, part, firstDeadlineOf(row), isExtended));
  }
  return true;
}
