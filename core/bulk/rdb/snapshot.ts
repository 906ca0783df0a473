/** Writes a snapshot of the cluster as an RDB file. It works in short steps, so it may share a thread with a node. */

import type { Pacer } from "../../platform/pacer.ts";
import { RdbWriter } from "./writer.ts";
import { checkWhole, firstDeadlineOf, savedLibraries, storedOf } from "../backup/saved_keys.ts";
import { type SlotRows, SnapshotBuffer } from "../backup/spool.ts";
import { isWhole, smallContentOf, storedParts } from "../collections/stored.ts";
import type { Entry } from "../entry.ts";
import { savedIndexes } from "../indexes.ts";
import { KeyList, keyName } from "../key_list.ts";
import type { ModuleType } from "../../keyspace/modules/module_type.ts";
import { moduleTypeNamed } from "../../keyspace/modules/types.ts";
import type { ScratchFile } from "../scratch_file.ts";
import type { Selection } from "../selection.ts";
import type { Client, SavedRow } from "../../client/api.ts";
import { Space } from "../../keyspace/rows.ts";
import { finished, type Steps } from "../../keyspace/steps.ts";
import { lacksId } from "../../keyspace/tree/collection.ts";

/** The bytes of rows that are sorted in one step. */
const SPOOL_BYTES = 4 << 20;

export interface RdbJob {
  readonly client: Client;
  readonly pacer: Pacer;
  readonly scratch: ScratchFile;
  /** Collects the damaged keys, which are left out. */
  readonly damaged: KeyList;
  /** Receives a warning for each key that the file cannot represent exactly. */
  readonly warn: (text: string) => void;
  readonly isWanted: (row: SavedRow) => boolean;
  /** What narrows `isWanted`, if the file must say so. */
  readonly selection?: Selection | undefined;
  readonly out: (bytes: Uint8Array) => void;
  /** Receives the numbers of keys that have been read and written so far. */
  readonly progress?: (read: number, written: number) => void;
}

export interface RdbSummary {
  readonly keys: number;
  readonly hasFieldTtls: boolean;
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
  const hasFieldTtls = spool.hasFieldTtls && await pacer.run(findFieldTtl(spool, slots, job));
  const differing = new KeyList(job.warn, false);
  const differs = ({ key, space }: Entry, how: string) => differing.add(keyName(key, space), how);
  const writer = new RdbWriter(job.out, scratch, pacer.clock.wallMs(), hasFieldTtls, differs);
  const moduleTypes = new Set<ModuleType>();
  let keys = 0;
  for (let slot = 0; slot < slots; slot++) {
    const rows = await pacer.run(spool.rowsOf(slot));
    for (const row of rows.keys()) {
      if (pacer.isDue) await pacer.pause();
      if (row.space === Space.System) functionRows.push(row);
      else if (
        isWanted(row) && (writeSmallKey(writer, row, rows) || await writeKey(job, writer, row, rows))
      ) {
        keys++;
        const moduleType = moduleTypeNamed(row.type ?? "string");
        if (moduleType !== undefined) moduleTypes.add(moduleType);
      }
      progress?.(spool.keysRead, keys);
    }
  }
  for (const code of savedLibraries(functionRows).values()) writer.library(code);
  const indexes = savedIndexes(functionRows);
  writer.indexes(indexes);
  if (job.selection !== undefined) writer.selection(job.selection);
  writer.end();
  differing.print();
  return { keys, hasFieldTtls, hasIndexes: indexes.length > 0, moduleTypes };
}

function* findFieldTtl(spool: SnapshotBuffer, slots: number, { isWanted }: RdbJob): Steps<boolean> {
  for (let slot = 0; slot < slots; slot++) {
    for (const row of (yield* spool.rowsOf(slot)).keys()) {
      if (isWanted(row) && firstDeadlineOf(row) !== undefined) return true;
      yield;
    }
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
): Promise<boolean> {
  if (!await pacer.run(checkWhole(row, rows, damaged))) return false;
  for await (const part of storedParts(storedOf(row, rows), pacer.clock.wallMs())) {
    await pacer.run(writer.addPart(row, part, firstDeadlineOf(row)));
  }
  return true;
}
