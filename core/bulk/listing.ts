/** Lists the keys of any type in any database of a cluster. */

import { type Entry, expiryOf } from "./entry.ts";
import type { Client, KeyInfo, ListOptions } from "../client/api.ts";
import { KvError } from "../platform/errors.ts";
import type { Clock } from "../platform/ports.ts";
import { ALL_LOW_DATABASES, isDatabase, LOW_DATABASES } from "../platform/spaces.ts";
import { databasesOf } from "../ring/databases.ts";
import { hasNativeDatabases } from "../ring/features.ts";

/** A part of the keyspace. */
export interface Scope {
  readonly prefix: Uint8Array;
  /** The database, or undefined for all databases. */
  readonly db: number | undefined;
}

export function isEverything({ prefix, db }: Scope): boolean {
  return db === undefined && prefix.length === 0;
}

/** Whether a key lies in the scope. The rows of function libraries lie only in the scope that has everything. */
export function isIn(scope: Scope, { space = 0, key }: Pick<Entry, "space" | "key">): boolean {
  const { prefix, db = space } = scope;
  if (!isDatabase(space)) return isEverything(scope);
  return space === db && (prefix.length === 0 || prefix.every((byte, at) => key[at] === byte));
}

/** A key as a listing gives it: a string with its value, or a collection with its type and, if `roots` is asked for, perhaps its row. */
export interface ListedKey {
  readonly space: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly type: string;
  readonly expiresMs: number | undefined;
}

type KeyOptions = Pick<
  ListOptions,
  "keysOnly" | "roots" | "takesPartialCopy" | "withoutSessions" | "timeoutMs"
>;

/**
 * Yields the keys of a scope, sorted by database and then by key. Rejects with `forbidden` unless the user may read all
 * of them.
 */
export async function* keysIn(
  { client, clock }: { readonly client: Client; readonly clock: Clock },
  { prefix, db }: Scope,
  options: KeyOptions = {},
): AsyncGenerator<ListedKey> {
  const isUpgraded = hasNativeDatabases(await client.ring());
  for (const space of db === undefined ? new Set([0, ...await databasesToList(client)]) : [db]) {
    // No range has the empty key.
    const empty = prefix.length > 0
      ? undefined
      : await client.databases.describe(space, prefix, { ...options, value: !options.keysOnly });
    if (empty !== undefined) yield listedOf(space, empty, clock);
    if (space > 0 && !isUpgraded) {
      for await (const found of browsed(client, space, prefix, options)) yield listedOf(space, found, clock);
      continue;
    }
    for await (const listed of client.databases.list(space, prefix, options)) {
      const { key, value, collection: type = "string", ttlMs } = listed;
      yield { space, key, value, type, expiresMs: expiryOf(ttlMs, clock) };
    }
  }
}

/** Stands in for a list during a rolling upgrade, because servers of the previous release list only database 0. */
async function* browsed(
  client: Client,
  db: number,
  prefix: Uint8Array,
  options: KeyOptions,
): AsyncGenerator<KeyInfo> {
  // Unlike a list, browsing leaves out in silence what the user may not read.
  await Array.fromAsync(client.databases.list(0, prefix, { ...options, limit: 1, keysOnly: true }));
  let from: Uint8Array | undefined;
  do {
    const page = await client.databases.browse(db, prefix, { ...options, from, values: !options.keysOnly });
    yield* page.entries as KeyInfo[];
    from = page.next;
  } while (from !== undefined);
}

/**
 * The databases that may have keys, in their order. A user who may not count keys gets all that the cluster has, because
 * only listing each one tells which have keys for that user.
 */
export async function databasesToList(client: Client): Promise<readonly number[]> {
  const ring = await client.ring();
  if (databasesOf(ring) === LOW_DATABASES) return ALL_LOW_DATABASES;
  try {
    // A partial copy of a Redis is counted only for the flush by which its load replaces keys.
    const flush = ring.following?.isPartial === true;
    const sizes = await client.databases.sizes({ estimate: false, flush });
    return sizes.flatMap((_, db) => db);
  } catch (error) {
    if (!(error instanceof KvError && error.code === "forbidden")) throw error;
    return [...Array(databasesOf(ring)).keys()];
  }
}

function listedOf(space: number, { key, value, type, ttlMs }: KeyInfo, clock: Clock): ListedKey {
  return { space, key, value, type, expiresMs: expiryOf(ttlMs, clock) };
}
