/** Restores the function libraries of a backup or an RDB file. A cluster without keys may have some: FLUSHALL keeps them. */

import type { LoadOptions } from "../bulk/options.ts";
import type { Io } from "../framework/io.ts";
import { savedLibraries } from "../../core/bulk/backup/saved_keys.ts";
import type { Destination } from "../../core/bulk/destination.ts";
import type { Entry } from "../../core/bulk/entry.ts";
import { isIndexesRow } from "../../core/bulk/indexes.ts";
import { inBatches } from "../../core/bulk/put.ts";
import { CHECKPOINT_KEY } from "../../core/keyspace/redis/replica.ts";
import { CATALOG_KEY } from "../../core/keyspace/redis/scripting/libraries.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";
import { excerpt } from "../../core/platform/text.ts";
import { type Call, ReplyError } from "../../core/router/calls.ts";

/** The size of one batch of library rows. It is well below what one transaction may write. */
const BATCH_BYTES = 1 << 20;

/** The source code of function libraries, by library name. */
type Libraries = ReadonlyMap<string, string>;

/**
 * Restores the function libraries from a backup's rows. Libraries of the cluster that differ, or that the backup lacks,
 * stay unless --replace is given.
 */
export async function restoreLibraries(
  { io, replaces }: LoadOptions,
  { client, redis, timeoutMs }: Destination,
  rows: readonly Entry[],
): Promise<void> {
  const call = redis.callIn(0);
  const saved = savedLibraries(rows);
  const present = await presentLibraries(call);
  let restored = [...saved.keys()];
  if (present.size === 0) {
    // The rows refer to each other, so only a cluster without libraries can take them as they are, without running any
    // Lua.
    for (
      const batch of inBatches(
        rows.filter((row) => readBinary(row.key) !== CHECKPOINT_KEY && !isIndexesRow(row)),
        ({ value }) => value.length,
        BATCH_BYTES,
      )
    ) {
      await client.fill(batch, { timeoutMs });
    }
  } else if (replaces) {
    await call("function", CATALOG_KEY, "flush", ...saved.values());
    for (const name of present.keys()) {
      if (!saved.has(name)) io.err(`the function library ${name} was deleted`);
    }
  } else restored = await loadMissing(io, call, saved, present);
  if (restored.length > 0) io.err(`the function libraries were restored: ${restored.join(", ")}`);
}

/**
 * Loads function libraries from their source code, replacing those of the same names. With --skip, a library that kv
 * refuses is left out.
 */
export async function loadLibraries(
  { io, skips, skipAdvice }: LoadOptions,
  to: Destination,
  codes: readonly string[],
): Promise<void> {
  for (const code of codes) {
    const name = excerpt(/name=(\S*)/.exec(code)?.[1] ?? "");
    try {
      await to.redis.callIn(0)("function", CATALOG_KEY, "replace", code);
      io.err(`the function library ${name} was loaded`);
    } catch (cause) {
      if (!(cause instanceof ReplyError && ["ERR", "NOPERM"].includes(cause.kind))) throw cause;
      const problem = `the function library ${name} cannot be loaded: ${cause.message}`;
      if (skips) io.err(`warning: ${problem}`);
      else {
        throw new KvError(
          "invalid",
          `${problem}. No key was put; ${skipAdvice} leaves it out`,
          {},
          { cause },
        );
      }
    }
  }
}

/**
 * Loads the saved libraries that the cluster lacks, and resolves with their names. It warns of each remaining
 * difference.
 */
async function loadMissing(
  io: Io,
  call: Call,
  saved: Libraries,
  present: Libraries,
): Promise<string[]> {
  const warn = (name: string, what: string) => io.err(`warning: the function library ${name} ${what}`);
  for (const [name, code] of present) {
    if (saved.get(name) === code) continue;
    warn(name, `${saved.has(name) ? "differs from" : "is not in"} the backup, and stays without --replace`);
  }
  const loaded: string[] = [];
  for (const [name, code] of saved) {
    if (present.has(name)) continue;
    try {
      await call("function", CATALOG_KEY, "load", code);
      loaded.push(name);
    } catch (error) {
      if (!(error instanceof ReplyError && /already exists/.test(error.message))) throw error;
      warn(name, `was not restored: ${error.message}. --replace would restore it`);
    }
  }
  return loaded;
}

export async function presentLibraries(call: Call): Promise<Libraries> {
  const libraries: { name: string; code: string }[] = JSON.parse(
    await call("script", CATALOG_KEY, "export") as string,
  );
  return new Map(libraries.map(({ name, code }) => [name, code]));
}
