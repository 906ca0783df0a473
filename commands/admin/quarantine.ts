/** Reads the files in a node's `aside/` directory, in which `core/storage/rescue.ts` quarantines a replica. */

import { basename } from "node:path";
import { bytesField, expiryField, type Fields, fromLine, integerField } from "../bulk/json.ts";
import { isKeySpace, rowName } from "../../core/keyspace/rows.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { fileLines } from "../../core/platform/text_input.ts";

/** The last write of a key in a quarantined replica. */
export interface OldWrite {
  readonly key: Uint8Array;
  /** Undefined: the key was deleted. */
  readonly value: Uint8Array | undefined;
  /** In milliseconds since 1970. Undefined: no TTL. */
  readonly expiresMs: number | undefined;
  readonly version: number;
  /** The epoch in which the replica's log ended. */
  readonly lastEpoch: number;
}

export interface Quarantine {
  readonly writes: readonly OldWrite[];
  /** The keys of which no file has a readable write. */
  readonly unreadable: readonly Uint8Array[];
  /** The number of keys that hold a collection, or lie in another Redis database. Only strings are read. */
  readonly otherKeys: number;
}

const ADVICE = "Name the directory aside/ in a node's data directory, or a file in it";

/**
 * Reads the newest write of each key, from one file or from all files in a directory.
 *
 * @throws KvError `invalid` for any other file
 */
export function readQuarantine(path: string): Quarantine {
  const writes = new Map<string, OldWrite>();
  const unreadable = new Map<string, Uint8Array>();
  /** By row name: the highest version. */
  const others = new Map<string, number>();
  const takeOther = (fields: Fields) => {
    const space = "space" in fields ? integerField(fields, "space", 1, 0xff) : 0;
    const name = rowName(space, readBinary(bytesField(fields, space === 0 ? "key" : "row")));
    const version = integerField(fields, "version", 0, Number.MAX_SAFE_INTEGER);
    if (isKeySpace(space)) others.set(name, Math.max(version, others.get(name) ?? 0));
  };
  const take = (fields: Fields, lastEpoch: number) => {
    if ("space" in fields || "type" in fields) return takeOther(fields);
    const key = bytesField(fields, "key");
    const [name, version] = [readBinary(key), integerField(fields, "version", 0, Number.MAX_SAFE_INTEGER)];
    if (fields["unreadable"] === true) return void unreadable.set(name, key);
    const value = fields["deleted"] === true ? undefined : bytesField(fields, "value");
    const write = { key, value, expiresMs: expiryField(fields), version, lastEpoch };
    if (version >= (writes.get(name)?.version ?? 0)) writes.set(name, write);
  };
  try {
    for (const file of filesAt(path)) {
      // If the file was renamed, more keys count as changed since.
      const lastEpoch = Number(/-epoch-(\d+)-/.exec(basename(file))?.[1] ?? 0);
      for (const line of fileLines(file)) {
        if (/\S/.test(line.text())) fromLine(line, (fields) => take(fields, lastEpoch));
      }
    }
  } catch (cause) {
    throw new KvError("invalid", `${messageOf(cause)}. ${ADVICE}`, {}, { cause });
  }
  for (const [name, { version }] of writes) {
    if (version > (others.get(rowName(0, name)) ?? 0)) others.delete(rowName(0, name));
    else if (others.has(rowName(0, name))) writes.delete(name);
  }
  return {
    otherKeys: others.size,
    writes: [...writes.values()],
    unreadable: [...unreadable].flatMap(([name, key]) => writes.has(name) ? [] : [key]),
  };
}

function filesAt(path: string): string[] {
  if (!Deno.statSync(path).isDirectory) return [path];
  const names = Array.from(Deno.readDirSync(path), ({ name }) => name);
  const files = names.filter((name) => name.endsWith(".jsonl")).sort().map((name) => `${path}/${name}`);
  if (files.length === 0 && names.includes("identity.json")) throw new Error(`${path} is a data directory`);
  return files;
}
