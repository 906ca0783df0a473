/**
 * The files that released versions of kv have written, and the replies that their clients got. `make.ts` creates
 * them.
 */

import { Buffer } from "node:buffer";
import { gunzipSync, gzipSync } from "node:zlib";
import type { Disk } from "../../core/platform/ports.ts";

/** An entry as the release reported it. Key and value are binary strings: one character per byte. */
export interface Recorded {
  readonly key: string;
  readonly value: string;
  readonly version: number;
  readonly hasTtl?: boolean;
}

export interface Fixture {
  /** By relative path: the size, and the content as a binary string without its trailing zeros. */
  readonly files: Readonly<Record<string, readonly [size: number, content: string]>>;
  /** The flags that the servers need. */
  readonly flags: readonly string[];
  /** All entries, in the order of their keys. */
  readonly entries: readonly Recorded[];
  /** Keys that were deleted, each with the version of its delete. */
  readonly deleted: readonly Recorded[];
  /** Anything else that a test needs, such as the ring in ZooKeeper. */
  readonly notes: Readonly<Record<string, string>>;
}

export const binary = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
export const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

const pathOf = (name: string): string => `${import.meta.dirname}/${name}.json.gz`;

export function loadFixture(name: string): Fixture {
  return JSON.parse(gunzipSync(Deno.readFileSync(pathOf(name))).toString());
}

export function saveFixture(name: string, fixture: Fixture): void {
  Deno.writeFileSync(pathOf(name), gzipSync(JSON.stringify(fixture), { level: 9 }));
}

/** Writes the fixture's files below `directory`, durably. With `part`, only those of that subdirectory. */
export function unpack({ files }: Pick<Fixture, "files">, disk: Disk, directory: string, part = ""): void {
  for (const [name, [size, content]] of Object.entries(files)) {
    if (!name.startsWith(part)) continue;
    const path = `${directory}/${name.slice(part.length)}`;
    const parent = path.slice(0, path.lastIndexOf("/"));
    disk.makeDirectory(parent);
    const file = disk.open(path, "new");
    file.write(bytesOf(content), 0);
    file.truncate(size);
    file.syncNow();
    file.close();
    disk.syncDirectoryNow(parent);
  }
}

/** All files below a real directory, in the form of {@link Fixture.files}. */
export function filesIn(directory: string, prefix = ""): Fixture["files"] {
  const files: Record<string, readonly [number, string]> = {};
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    if (isDirectory) Object.assign(files, filesIn(`${directory}/${name}`, `${prefix}${name}/`));
    else files[prefix + name] = packed(Deno.readFileSync(`${directory}/${name}`));
  }
  return files;
}

export function packed(bytes: Uint8Array): readonly [number, string] {
  return [bytes.length, binary(bytes.subarray(0, bytes.findLastIndex((byte) => byte !== 0) + 1))];
}
