/**
 * Redis' append-only log in `dir`. kv does not write such a log, so it goes stale with kv's first write. kv therefore
 * moves it aside, and leaves a _tombstone_ in its place, on which Redis refuses to start.
 */

import { accessSync, constants } from "node:fs";
import { basename, dirname } from "node:path";
import { filesOf } from "./file_stats.ts";
import { type RedisFile, singleFile } from "./known_files.ts";
import { pathOf, type Plan } from "./plan.ts";
import { ifExists } from "../if_exists.ts";
import { keptPathOf } from "../redis/kept_files.ts";
import { bytesFromText, readBinary } from "../../platform/bytes.ts";
import { systemDisk } from "../../platform/disk.ts";
import { quietly } from "../../platform/errors.ts";
import { replaceFileNow } from "../../platform/replace_file.ts";

type Directives = Pick<Plan, "conf">;

/**
 * The tombstone. As a manifest it is valid, and names a file that does not exist: Redis reads a manifest even with
 * `appendonly no`, and must start then. As a log of one file, it has no valid command.
 */
const TOMBSTONE = bytesFromText(
  "# kv has taken over this directory, and writes no append-only log.\n" +
    "# To go back to Redis, stop kv with SHUTDOWN SAVE, and start Redis with appendonly no.\n" +
    "# Then CONFIG SET appendonly yes writes a new log.\n" +
    "file kv-has-replaced-this-log--read-the-manifest seq 1 type b\n",
);
/** Matches what follows `appendfilename` in the names of a log's files. A base from before Redis 7 has no suffix. */
const SUFFIX = /^(|\.manifest|\.\d+\.(base|incr)\.(rdb|aof))$/;

export function isTombstone(path: string): boolean {
  if (quietly(() => Deno.statSync(path).size) !== TOMBSTONE.length) return false;
  return quietly(() => readBinary(Deno.readFileSync(path))) === readBinary(TOMBSTONE);
}

/** The path of the log's manifest, or undefined if the directives name none. */
export function manifestOf(plan: Directives): string | undefined {
  const logs = pathOf(plan, "appenddirname");
  return logs && `${logs}/${plan.conf.appendfilename}.manifest`;
}

/** Returns the path of this instance's tombstone, if there is one. */
export function tombstoneOf(plan: Directives): string | undefined {
  return [manifestOf(plan), pathOf(plan, "appendfilename")].find((path) =>
    path !== undefined && isTombstone(path)
  );
}

/** Returns the log that a Redis with these directives would load, if there is one. */
export function presentLog(plan: Directives): RedisFile | undefined {
  const { appendfilename } = plan.conf;
  const manifest = manifestOf(plan);
  if (manifest !== undefined && !isTombstone(manifest)) {
    const parts = filesInLogDirectory(plan).filter((path) =>
      basename(path).startsWith(appendfilename) && SUFFIX.test(basename(path).slice(appendfilename.length))
    );
    if (parts.length > 0) return { path: dirname(manifest), parts };
  }
  const path = pathOf(plan, "appendfilename");
  return path !== undefined && ifExists(path, Deno.statSync)?.size && !isTombstone(path)
    ? singleFile(path)
    : undefined;
}

/** Returns all files in `appenddirname` but tombstones, whichever instance they are of. Throws if it cannot be read. */
export function filesInLogDirectory(plan: Directives): string[] {
  const logs = pathOf(plan, "appenddirname");
  if (logs === undefined || !ifExists(logs, (path) => [...Deno.readDirSync(path)].length)) return [];
  return filesOf(logs).filter((path) => !isTombstone(path));
}

/** Writes the tombstone as the log's manifest. */
export function leaveTombstone(plan: Directives): void {
  const manifest = manifestOf(plan);
  if (manifest === undefined) return;
  systemDisk.makeDirectory(dirname(manifest));
  replaceByTombstone(manifest);
  systemDisk.syncDirectoryNow(plan.conf.dir);
}

/** Throws if this process may not write to a directory that {@link retireLog} changes. It changes nothing itself. */
export function checkRetirable(plan: Directives, { path, parts }: RedisFile): void {
  const files = [parts.includes(path) ? path : Deno.realPathSync(path), ...parts, manifestOf(plan) ?? path];
  for (const directory of files.map(dirname)) {
    if (systemDisk.exists(directory)) accessSync(directory, constants.W_OK);
  }
}

/**
 * Moves the log aside, and returns where it is kept. At every moment, Redis finds either the whole log or a tombstone:
 * without both it would start empty.
 */
export function retireLog(plan: Directives, { path, parts }: RedisFile): string {
  const isOneFile = parts.includes(path);
  const keptAt = keptPathOf(isOneFile ? path : Deno.realPathSync(path));
  try {
    // The log's directory stays, since other instances may share it.
    if (!isOneFile) systemDisk.makeDirectory(keptAt);
    for (const part of parts) keepCopy(part, isOneFile ? keptAt : `${keptAt}/${basename(part)}`);
    systemDisk.syncDirectoryNow(dirname(keptAt));
    leaveTombstone(plan);
    if (isOneFile) replaceByTombstone(path);
  } catch (error) {
    // Otherwise each start would add a copy.
    if (presentLog(plan) !== undefined) quietly(() => Deno.removeSync(keptAt, { recursive: true }));
    throw error;
  }
  for (const part of parts) if (!isTombstone(part)) systemDisk.remove(part);
  return keptAt;
}

/** Durably gives the file a second name. Where that is not possible, as across file systems, it copies the file. */
function keepCopy(path: string, keptAt: string): void {
  try {
    Deno.linkSync(path, keptAt);
  } catch {
    Deno.copyFileSync(path, keptAt);
    using copy = Deno.openSync(keptAt);
    copy.syncSync();
  }
  systemDisk.syncDirectoryNow(dirname(keptAt));
}

function replaceByTombstone(path: string): void {
  replaceFileNow(systemDisk, dirname(path), basename(path), TOMBSTONE);
}
