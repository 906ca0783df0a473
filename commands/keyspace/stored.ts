/** The flag --db, and the reads of keys of all types and databases. */

import { DATABASES_MAX, LOW_DATABASES } from "../../core/platform/spaces.ts";
import { databasesOf, lacksDatabaseText } from "../../core/ring/databases.ts";
import { type Context, type Flag, flag, type FlagValues, UsageError } from "../framework/command.ts";
import type { Client, Listed } from "../../core/client/api.ts";
import { createClient } from "../../core/client/client.ts";
import { LONG_STRING } from "../../core/keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";

export const databaseFlag: Flag = flag(
  "db N",
  "the Redis database (default 0)",
);

/** The database that --db names. */
export function databaseOf(flags: FlagValues): number | undefined {
  const text = flags.text("db");
  return text === undefined ? undefined : parseDatabase(text, "--db");
}

/** Parses the number of a database. `subject` names the flag or command in the error. */
export function parseDatabase(text: string, subject: string): number {
  if (/^\d+$/.test(text) && Number(text) < DATABASES_MAX) return Number(text);
  throw new UsageError(`${subject} is not a database: give a number from 0 to ${DATABASES_MAX - 1}`);
}

/** Throws UsageError if the cluster lacks the database, which would otherwise look empty. */
export async function checkDatabaseExists(client: Client, db: number): Promise<void> {
  if (db < LOW_DATABASES) return;
  const databases = databasesOf(await client.ring());
  if (db >= databases) throw new UsageError(lacksDatabaseText(databases, db));
}

/** Checks the database that --db names, if it names one. */
export async function checkDatabaseFlag(client: Client, flags: FlagValues): Promise<void> {
  if (flags.text("db") !== "all") await checkDatabaseExists(client, databaseOf(flags) ?? 0);
}

/** The companions of each client, by database, so that the commands of a shell share their connections. */
const companions = new WeakMap<Client, Map<number, Client>>();

/** Opens a client of the database that --db names. */
export async function connectToDatabase({ flags, connect }: Context): Promise<Client> {
  const db = databaseOf(flags) ?? 0;
  const client = await connect();
  if (db === 0) return client;
  const opened = companions.get(client) ?? new Map<number, Client>();
  const companion = opened.get(db) ??
    client.attach(({ closed: _, ...options }) => createClient({ ...options, db }));
  companions.set(client, opened.set(db, companion));
  return companion;
}

const DESCRIBED_AT_ONCE = 64;

/** Reads each key's value, or the type of its collection. A key that does not exist yields undefined. */
export async function readKeys(
  client: Client,
  db: number,
  keys: Uint8Array[],
): Promise<(Listed | undefined)[]> {
  if (db === 0) {
    try {
      return (await client.getMany(keys)).map((found, i) => found && { ...found, key: keys[i]! });
    } catch (error) {
      // A get of a collection or a long string is refused. If no key turns out to be one, the error has another cause,
      // and is rethrown.
      if (!(error instanceof KvError && ["refused", "too-large"].includes(error.code))) throw error;
      const found = await describeKeys(client, db, keys).catch(() => []);
      if (found.some((each) => each?.collection !== undefined)) return found;
      throw error;
    }
  }
  return await describeKeys(client, db, keys);
}

/** Fetches the value of a string that is too long for native calls. It may be newer than the version. */
export async function withLongValue(
  client: Client,
  db: number,
  found: Listed | undefined,
): Promise<Listed | undefined> {
  if (found?.collection !== LONG_STRING) return found;
  const { RedisCalls } = await import("../../core/router/calls.ts");
  const { collection: _, ...rest } = found;
  const value = await new RedisCalls(client).callIn(db)("GET", readBinary(found.key));
  return typeof value === "string" ? { ...rest, value: bytesFromBinary(value) } : undefined;
}

async function describeKeys(client: Client, db: number, keys: Uint8Array[]): Promise<(Listed | undefined)[]> {
  const found: (Listed | undefined)[] = [];
  while (found.length < keys.length) {
    const some = keys.slice(found.length, found.length + DESCRIBED_AT_ONCE);
    const infos = await Promise.all(some.map((key) => client.databases.describe(db, key, { value: true })));
    found.push(...infos.map((info) => info && listedOf(info)));
  }
  return found;
}

function listedOf({ type, ...rest }: Listed & { readonly type: string }): Listed {
  return type === "string" ? rest : { ...rest, collection: type };
}
