/** An export of only some keys. It is whole, but does not stand for a whole cluster. */

import type { Scope } from "./listing.ts";
import { KvError } from "../platform/errors.ts";

/** What has narrowed an export. A prefix counts first, since it leaves keys out of every database. */
export type Selection = "prefix" | "database";

export function selectionOf({ prefix, db }: Scope): Selection | undefined {
  if (prefix.length > 0) return "prefix";
  return db === undefined ? undefined : "database";
}

/** Throws unless an import that deletes all other keys of `scope` is narrowed at least as its export was. */
export function checkMayReplace(selection: Selection | undefined, scope: Scope): void {
  const own = selectionOf(scope);
  if (selection === undefined || own === "prefix" || own === selection) return;
  const way = selection === "prefix"
    ? "delete the keys to replace with kv del --prefix, and import without --replace"
    : "add --db with that database";
  throw new KvError(
    "invalid",
    `this is an export of one ${selection}, and --replace would delete all other keys too. Instead, ${way}`,
  );
}
