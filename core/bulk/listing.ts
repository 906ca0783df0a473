/** Lists the keys of any type in any database of a cluster. */

import { type Entry, expiryOf } from "./entry.ts";
import type { Client, KeyInfo, ListOptions } from "../client/api.ts";
import { KvError } from "../platform/errors.ts";
import type { Clock } from "../platform/ports.ts";
import { ALL_LOW_DATABASES, isDatabase, LOW_DATABASES } from "../platform/spaces.ts";
import { databasesOf } from "../ring/databases.ts";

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

/**
 * Yields the keys of a scope, sorted by database and then by key. Rejects with `forbidden` unless the user may read all
 * of them.
 */
export async function* keysIn(
  { client, clock }: { readonly client: Client; readonly clock: Clock },
  { prefix, db }: Scope,
  options: Pick<ListOptions, "keysOnly" | "roots" | "takesPartialCopy" | "withoutSessions" | "timeoutMs"> =
    {},
): AsyncGenerator<ListedKey> {
  // No range has the empty key.
  const emptyKey = async (space: number) => {
    if (prefix.length > 0) return [];
    const found = await client.databases.describe(space, prefix, { ...options, value: !options.keysOnly });
    return found === undefined ? [] : [listedOf(space, found, clock)];
  };
  // Unlike a list, browsing leaves out in silence what the user may not read.
  if ((db ?? 0) > 0) await Array.fromAsync(client.list(prefix, { ...options, limit: 1, keysOnly: true }));
  else {
    yield* await emptyKey(0);
    for await (const listed of client.list(prefix, { ...options, collections: true })) {
      const { key, value, collection: type = "string", ttlMs } = listed;
      yield { space: 0, key, value, type, expiresMs: expiryOf(ttlMs, clock) };
    }
  }
  for (const space of db === undefined ? await databasesToList(client) : [db]) {
    if (space === 0) continue;
    yield* await emptyKey(space);
    let from: Uint8Array | undefined;
    do {
      const page = await client.databases.browse(space, prefix, {
        ...options,
        from,
        values: !options.keysOnly,
      });
      yield* (page.entries as KeyInfo[]).map((found) => listedOf(space, found, clock));
      from = page.next;
    } while (from !== undefined);
  }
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
