/** Reads the files in a node's `aside/` directory, in which `core/storage/rescue.ts` quarantines a replica. */

import { isCollectionType } from "../keyspace/serial/parts.ts";
import { isWhole, type Stored } from "./collections/stored.ts";
import { bytesField, expiryField, FieldError, type Fields, fromLine, integerField } from "./json.ts";
import { DATABASES, LONG_STRING, type RowName, rowName, Space } from "../keyspace/rows.ts";
import { readBinary } from "../platform/bytes.ts";
import type { Line } from "../platform/text_input.ts";
import { Outbox } from "../../proto/gen/kv/v1/txn.ts";
import { finished } from "../keyspace/steps.ts";

export interface OldKey {
  readonly db: number;
  readonly key: Uint8Array;
}

/** The last write of a key in a quarantined replica. Without `value` and `collection`, the key was deleted. */
export interface OldWrite extends OldKey {
  readonly value: Uint8Array | undefined;
  readonly collection: Stored | undefined;
  /** In milliseconds since 1970. Undefined: no TTL. */
  readonly expiresMs: number | undefined;
  readonly version: number;
  /** The epoch in which the replica's log ended. */
  readonly lastEpoch: number;
  /** Later versions of the replica are of another history than the cluster's. Infinity: only the ring knows. */
  readonly sharedLsn: number;
}

export interface Quarantine {
  readonly writes: readonly OldWrite[];
  /** The keys of which no file has a readable write. */
  readonly unreadable: readonly OldKey[];
  /** The collections whose last write lacks pages. */
  readonly damaged: readonly OldKey[];
  /** Keys of other slots that transactions have written. Those slots may not have got the writes. */
  readonly inTransit: readonly OldKey[];
  readonly hasFunctions: boolean;
}

/**
 * Reads the newest write of each key. A file's name is without its directory.
 *
 * @throws KvError `invalid` for a file of another kind
 */
export function parseQuarantine(files: Iterable<{ name: string; lines: Iterable<Line> }>): Quarantine {
  const reader = new Reader();
  for (const { name, lines } of files) reader.read(name, lines);
  const { writes, unreadable, inTransit, hasFunctions } = reader;
  const { whole = [], damaged = [] } = Object.groupBy(
    writes.values(),
    ({ collection }) => collection === undefined || finished(isWhole(collection)) ? "whole" : "damaged",
  );
  return {
    writes: whole,
    damaged,
    unreadable: [...unreadable].flatMap(([name, key]) => writes.has(name) ? [] : [key]),
    inTransit: [...inTransit.values()],
    hasFunctions,
  };
}

class Reader {
  readonly writes = new Map<RowName, OldWrite>();
  readonly unreadable = new Map<RowName, OldKey>();
  readonly inTransit = new Map<RowName, OldKey>();
  hasFunctions = false;

  /** A collection gets the pages of its own file: those of another one are of another moment. */
  read(fileName: string, lines: Iterable<Line>): void {
    // If the file was renamed, more keys count as changed since.
    const lastEpoch = Number(/-epoch-(\d+)-/.exec(fileName)?.[1] ?? 0);
    const sharedLsn = Number(/-shared-(\d+)/.exec(fileName)?.[1] ?? Infinity);
    const inner = new Map<RowName, Uint8Array | undefined>();
    const page = (name: string) => inner.get(rowName(Space.Pages, name));
    const take = (fields: Fields) => {
      const space = "space" in fields ? integerField(fields, "space", 1, 0xff) : 0;
      const key = bytesField(fields, space === 0 ? "key" : "row");
      const version = integerField(fields, "version", 0, Number.MAX_SAFE_INTEGER);
      const name = rowName(space, readBinary(key));
      this.hasFunctions ||= space === Space.System;
      const isThere = fields["deleted"] !== true && fields["unreadable"] !== true;
      const value = isThere && !("type" in fields && space < DATABASES)
        ? bytesField(fields, "value")
        : undefined;
      // The lines of a row are in the order of its writes.
      if (space >= DATABASES) return void inner.set(name, value);
      if (fields["unreadable"] === true) return void this.unreadable.set(name, { db: space, key });
      const collection = isThere && value === undefined ? collectionOf(fields, page) : undefined;
      const expiresMs = expiryField(fields);
      const write = { db: space, key, value, collection, expiresMs, version, lastEpoch, sharedLsn };
      if (version >= (this.writes.get(name)?.version ?? 0)) this.writes.set(name, write);
    };
    for (const line of lines) if (/\S/.test(line.text())) fromLine(line, take);
    for (const [name, value] of inner) {
      if (name.charCodeAt(0) !== Space.Outbox || value === undefined) continue;
      for (const { name } of Outbox.decode(value).rows) {
        if (name[0]! < DATABASES) {
          this.inTransit.set(readBinary(name), { db: name[0]!, key: name.subarray(1) });
        }
      }
    }
  }
}

function collectionOf(fields: Fields, page: Stored["page"]): Stored {
  const { type } = fields;
  if (type !== LONG_STRING && !isCollectionType(type)) {
    throw new FieldError('"type" is not that of a collection');
  }
  return { type, root: bytesField(fields, "root"), page };
}
