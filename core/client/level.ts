/** Refuses the calls and options that a server of the previous release would ignore or misread. */

import { KvError } from "../platform/errors.ts";
import { databaseFault } from "../ring/databases.ts";
import { hasCoordination, hasNativeDatabases } from "../ring/features.ts";
import type { Ring } from "../ring/ring.ts";

/** Throws KvError `refused`, which names the call or option as `what`, unless all servers understand it. */
export function checkLevel(ring: Ring, what: string): void {
  if (!hasCoordination(ring)) throw tooOld(ring, what);
}

/** Why a client of this database cannot use the cluster; undefined if it can. */
export function databaseObstacle(ring: Ring, db: number): KvError | undefined {
  if (db === 0) return undefined;
  return hasNativeDatabases(ring) ? databaseFault(ring, db) : tooOld(ring, `the use of database ${db}`);
}

function tooOld(ring: Ring, what: string): KvError {
  return new KvError(
    "refused",
    `${what} needs kv 0.10 on all servers, and the ring is at level ${ring.level}: finish the upgrade. Nothing was done`,
  );
}
