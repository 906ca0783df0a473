/** A store's record of the files of Redis that it has loaded or written. It knows them by their content. */

import { basename } from "node:path";
import { statsOf } from "./file_stats.ts";
import { bytesFromText } from "../../platform/bytes.ts";
import { systemDisk } from "../../platform/disk.ts";
import { quietly } from "../../platform/errors.ts";
import { readWhole, replaceFile } from "../../platform/replace_file.ts";
import { Serial } from "../../platform/serial.ts";
import { newSha256 } from "../../platform/sha256.ts";

/**
 * The name of the record in a store. Each line has a stamp, a space, and a file's name as JSON. The stamp is a SHA-256,
 * or {@link ORIGIN}. Release 0.9 wrote `SIZE@MTIME` instead, for each file of a directory, separated by commas.
 */
const RECORD = "known-files";
/** The stamp of the file of Redis with which the store has begun. */
const ORIGIN = "origin";

/** An RDB file, or an append-only log. */
export interface RedisFile {
  /** The file, or the directory of a log of several files. */
  readonly path: string;
  /** The files that have the content, sorted. */
  readonly parts: readonly string[];
}

interface Entry {
  readonly stamp: string;
  readonly name: string;
}

export function singleFile(path: string): RedisFile {
  return { path, parts: [path] };
}

/** The record in the store `directory`. Its changes take turns. */
export class KnownFiles {
  readonly #changes = new Serial();
  /** The digests of the recognized files for which the record has other stamps too, by path. */
  readonly #recognized = new Map<string, string>();

  constructor(private readonly directory: string) {}

  /** The names of the files that the store has loaded or written. */
  get names(): string[] {
    return this.#read().map(({ name }) => name);
  }

  /** The names of those that release 0.9 or an earlier one has recorded. */
  get earlyNames(): string[] {
    return this.#read().filter(({ stamp }) => stamp.includes("@")).map(({ name }) => name);
  }

  /** Whether the store has begun with a file of Redis. */
  get hasOrigin(): boolean {
    return this.#read().some(({ stamp }) => stamp === ORIGIN);
  }

  /** Whether the file has a content that the store has loaded or written. It changes nothing on the disk. */
  async recognizes({ path, parts }: RedisFile): Promise<boolean> {
    const stamps = this.#read().filter(isContentOf(path)).flatMap(({ stamp }) => stamp.split(","));
    if (stamps.length === 0) return false;
    const digest = await digestOf(parts).catch(() => undefined);
    const hasEarlyStamps = parts.every((part) =>
      statsOf(part).some(({ size, mtime }) => stamps.includes(`${size}@${mtime?.getTime()}`))
    );
    if (digest === undefined) return hasEarlyStamps;
    if (!hasEarlyStamps && !stamps.includes(digest)) return false;
    if (stamps.some((stamp) => stamp !== digest)) this.#recognized.set(path, digest);
    return true;
  }

  /** Forgets the other contents of the files that {@link recognizes} has found. */
  async keepRecognized(): Promise<void> {
    // A server must start with a full disk too.
    for (const [path, digest] of this.#recognized) await this.keepOnly(path, digest).catch(() => {});
  }

  /** Records the present content of a file with which the store begins. */
  async beginWith({ path, parts }: RedisFile): Promise<void> {
    await this.noteOrigin(path);
    await this.keepOnly(path, await digestOf(parts));
  }

  async noteOrigin(path: string): Promise<void> {
    if (!this.hasOrigin) await this.add(path, ORIGIN);
  }

  /** Records a further content of the file. */
  add(path: string, stamp: string): Promise<void> {
    return this.#change((entries) => [...entries, { stamp, name: basename(path) }]);
  }

  /** Records the only content of the file. */
  keepOnly(path: string, digest: string): Promise<void> {
    this.#recognized.delete(path);
    return this.#change((entries) => [...without(entries, path), { stamp: digest, name: basename(path) }]);
  }

  /** Forgets a file that is gone, so that a copy of it counts as a restore. */
  forget(path: string): Promise<void> {
    this.#recognized.delete(path);
    return this.#change((entries) => without(entries, path));
  }

  #read(): Entry[] {
    const text = new TextDecoder().decode(readWhole(systemDisk, `${this.directory}/${RECORD}`));
    return text.split("\n").flatMap((line) => {
      const space = line.indexOf(" ");
      return quietly(() => ({ stamp: line.slice(0, space), name: String(JSON.parse(line.slice(space))) })) ??
        [];
    });
  }

  #change(changed: (entries: Entry[]) => Entry[]): Promise<void> {
    return this.#changes.run(() => this.#write(changed(this.#read())));
  }

  #write(entries: readonly Entry[]): Promise<void> {
    const lines = new Set(entries.map(({ stamp, name }) => `${stamp} ${JSON.stringify(name)}\n`));
    return replaceFile(systemDisk, this.directory, RECORD, [bytesFromText([...lines].join(""))]);
  }
}

function isContentOf(path: string): (entry: Entry) => boolean {
  return ({ stamp, name }) => stamp !== ORIGIN && name === basename(path);
}

function without(entries: readonly Entry[], path: string): Entry[] {
  return entries.filter((entry) => !isContentOf(path)(entry));
}

async function digestOf(paths: readonly string[]): Promise<string> {
  const hash = newSha256();
  for (const path of paths) {
    for await (const chunk of (await Deno.open(path)).readable) hash.update(chunk);
  }
  return hash.digest("hex");
}
