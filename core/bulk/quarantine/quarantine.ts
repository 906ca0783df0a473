/** Combines the files of a node's `aside/` directory into the last write of each key. */

import { keepNewest, type OldKey, type OldWrite, type QuarantineFile } from "./file.ts";
import { writeBacksIn } from "./write_backs.ts";
import { isWhole } from "../collections/stored.ts";
import { type RowName, rowName, Space } from "../../keyspace/rows.ts";
import { finished } from "../../keyspace/steps.ts";
import { readBinary } from "../../platform/bytes.ts";

export interface Quarantine {
  readonly writes: readonly OldWrite[];
  /** The keys of which no file has a readable write. */
  readonly unreadable: readonly OldKey[];
  /** The collections whose last write lacks pages. */
  readonly damaged: readonly OldKey[];
  /** The keys with a write-back that is not in `writes`: it lacks pages, or may be older than another write. */
  readonly inDoubt: readonly OldKey[];
  readonly hasFunctions: boolean;
}

export function quarantineOf(files: readonly QuarantineFile[]): Quarantine {
  const writes = new Map<RowName, OldWrite>();
  for (const file of files) {
    for (const [name, write] of file.writes) keepNewest(writes, name, write);
  }

  const writeBacks = writeBacksIn(files);
  const inDoubt = new Map(writeBacks.flatMap(({ inDoubt }) => inDoubt).map((key) => [nameOf(key), key]));
  for (const write of writeBacks.flatMap(({ writes }) => writes)) {
    const name = nameOf(write);
    const isNewest = write.version > (writes.get(name)?.version ?? 0);
    if (isNewest && hasAllPages(write)) writes.set(name, write);
    else inDoubt.set(name, write);
  }

  const { whole = [], damaged = [] } = Object.groupBy(
    writes.values(),
    (write) => hasAllPages(write) ? "whole" : "damaged",
  );
  const unreadable = new Map(files.flatMap((file) => [...file.unreadable]));
  return {
    writes: whole,
    damaged,
    unreadable: [...unreadable].flatMap(([name, key]) => writes.has(name) ? [] : [key]),
    inDoubt: [...inDoubt.values()],
    hasFunctions: files.some((file) => file.rowsIn(Space.System).size > 0) ||
      writeBacks.some(({ hasFunctions }) => hasFunctions),
  };
}

function nameOf({ db, key }: OldKey): RowName {
  return rowName(db, readBinary(key));
}

function hasAllPages({ collection }: OldWrite): boolean {
  return collection === undefined || finished(isWhole(collection));
}
