/**
 * The number of Redis databases. It is in the ring, so that every front end admits the same ones. The cluster takes the
 * highest number that any node asks for, and never lowers it, which would hide keys.
 */

import { KvError } from "../platform/errors.ts";
import { DATABASES_MAX, LOW_DATABASES } from "../platform/spaces.ts";
import type { Ring } from "./ring.ts";

/** The number of databases that the cluster has. */
export function databasesOf(ring: Pick<Ring, "databases"> | undefined): number {
  return ring?.databases ?? LOW_DATABASES;
}

/** The number of databases that a server asks for, given its directive. Redis allows more than kv can have. */
export function databasesFor(directive: number): number {
  return Math.min(directive, DATABASES_MAX);
}

/** The ring with this many databases. Undefined if it has enough. */
export function withDatabases(ring: Ring, wanted: number): Ring | undefined {
  if (wanted <= databasesOf(ring)) return undefined;
  return { ...ring, databases: wanted };
}

/** Returns the error for a native call in a database that the cluster lacks, or undefined if it has that database. */
export function databaseFault(ring: Pick<Ring, "databases"> | undefined, db: number): KvError | undefined {
  const databases = databasesOf(ring);
  return db < databases ? undefined : new KvError("invalid", lacksDatabaseText(databases, db));
}

/** Explains that a cluster with this many databases lacks the database `db`. */
export function lacksDatabaseText(databases: number, db: number): string {
  return `kv has databases 0 to ${databases - 1}, and no database ${db}: restart a server with --databases ${
    db + 1
  } or more`;
}
