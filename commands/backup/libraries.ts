/** Restores the function libraries of a backup. A cluster without keys may have some: FLUSHALL keeps them. */

import type { Context } from "../framework/command.ts";
import type { Entry } from "../../core/bulk/entry.ts";
import { CATALOG_KEY, codeKey, type LibraryInfo } from "../../core/keyspace/redis/scripting/libraries.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";
import { type Call, ReplyError, type Value } from "../../core/router/calls.ts";

/** The code, by the library's name. */
type Libraries = ReadonlyMap<string, string>;

/** Loads the missing libraries. One that differs, or is only in the cluster, stays unless --replace is given. */
export async function restoreLibraries(
  { io, flags }: Context,
  call: Call,
  rows: readonly Entry[],
): Promise<void> {
  const [saved, staying] = [savedLibraries(rows), new Set<string>()];
  const warn = (name: string, what: string) => io.err(`warning: the function library ${name} ${what}`);
  for (const [name, code] of await presentLibraries(call)) {
    if (saved.get(name) === code) staying.add(name);
    else if (flags.boolean("replace")) {
      await call("FUNCTION", "DELETE", name);
      if (!saved.has(name)) io.err(`the function library ${name} was deleted`);
    } else {
      staying.add(name);
      warn(name, `${saved.has(name) ? "differs from" : "is not in"} the backup, and stays without --replace`);
    }
  }
  const loaded: string[] = [];
  for (const [name, code] of saved) {
    if (staying.has(name)) continue;
    try {
      await call("FUNCTION", "LOAD", code);
      loaded.push(name);
    } catch (error) {
      if (!(error instanceof ReplyError && /already exists/.test(error.message))) throw error;
      warn(name, `was not restored: ${error.message}. --replace would restore it`);
    }
  }
  if (loaded.length > 0) io.err(`the function libraries were restored: ${loaded.join(", ")}`);
}

function savedLibraries(rows: readonly Entry[]): Libraries {
  const texts = new Map(rows.map(({ key, value }) => [readBinary(key), readBinary(value)]));
  const catalog: LibraryInfo[] = JSON.parse(texts.get(CATALOG_KEY) ?? "[]");
  return new Map(catalog.map(({ name, sha }) => {
    const code = texts.get(codeKey(sha));
    if (code === undefined) throw new KvError("invalid", `the backup lacks the code of the library ${name}`);
    return [name, code];
  }));
}

async function presentLibraries(call: Call): Promise<Libraries> {
  const libraries = await call("FUNCTION", "LIST", "WITHCODE") as Value[][];
  // Of the fields, library_name is the first and library_code the last.
  return new Map(libraries.map((fields) => [String(fields[1]), String(fields.at(-1))]));
}
