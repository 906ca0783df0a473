/** What the restore of a part of the keys does with the saved search indexes. They belong to database 0. */

import type { Io } from "../framework/io.ts";
import type { Client } from "../../core/client/api.ts";
import { presentIndexes } from "../../core/bulk/indexes.ts";
import type { Scope } from "../../core/bulk/listing.ts";
import type { Catalog } from "../../core/keyspace/redis/search/catalog.ts";
import { excerpt } from "../../core/platform/text.ts";

/** Whether a restore brings the indexes back: it does if it has all of database 0, since FLUSHDB there drops them. */
export function coversIndexes({ prefix, db = 0 }: Scope): boolean {
  return db === 0 && prefix.length === 0;
}

/** Names the saved indexes that the cluster lacks, for a restore that does not bring them back. */
export async function warnOfMissingIndexes(
  { io, scope: { db = 0 } }: { readonly io: Io; readonly scope: Scope },
  client: Client,
  saved: Catalog,
): Promise<void> {
  if (db !== 0 || saved.length === 0) return;
  const present = new Set((await presentIndexes(client)).map(({ name }) => name));
  for (const { name } of saved) {
    if (present.has(name)) continue;
    io.err(
      `warning: the search index ${excerpt(name)} is left out: only a restore without --only brings it back`,
    );
  }
}
