/** What all servers know of the archive: that there is one, whether a final mark has sealed the cluster, and its health. */

import { namesArchiveDirectory } from "./features.ts";
import type { Ring } from "./ring.ts";
import { sealOf } from "./seal.ts";
import type { ArchiveStatus } from "../../proto/gen/kv/v1/kv.ts";
import type { Archiving } from "../../proto/gen/kv/v1/ring.ts";

/** The name that the archive gives to the last moment before a FLUSHALL or FLUSHDB. */
export const BEFORE_FLUSH = "before-flush";

/**
 * An archive counts as behind when its newest restore point is this old. Even an idle cluster stores one every 10 s.
 */
const AGE_MS_MAX = 60_000;

/**
 * Whether the archive has stopped getting new restore points: the cluster may not write to it, or the newest is too
 * old.
 */
export function isArchiveBehind({ isRefused, ageMs }: ArchiveStatus): boolean {
  return isRefused || ageMs >= AGE_MS_MAX;
}

/**
 * Whether the archive is up to date, and reports neither lost data nor a warning. The cluster's health verdict, `INFO`
 * and the alert rules all use this definition.
 */
export function isArchiveHealthy(status: ArchiveStatus): boolean {
  return !isArchiveBehind(status) && status.loss === "" && status.warnings.length === 0;
}

/**
 * A change of the archive's state in the ring. `announce` only notes that the cluster has an archive, and `directory`
 * that this directory has a cut of it.
 */
export type ArchivingChange = "announce" | "seal" | "reopen" | { readonly directory: string };

/**
 * Returns the ring with the archive's new state, or a message if the change is refused. A repeated request changes
 * nothing.
 */
export function withArchiving(ring: Ring, change: ArchivingChange): Ring | string {
  const before = ring.archiving;
  let { seal, directory } = before ?? {};
  if (change === "seal") seal = sealOf(ring) ?? ring.version;
  else if (change === "reopen") seal = undefined;
  else if (change !== "announce" && namesArchiveDirectory(ring)) directory = change.directory;
  if (before !== undefined && seal === before.seal && directory === before.directory) return ring;
  return { ...ring, archiving: definedFieldsOf({ seal, directory }) };
}

/** Returns the archive's state as the ring stores it, without the fields that are undefined. */
export function definedFieldsOf({ seal, directory }: Archiving): Archiving {
  return { ...seal !== undefined && { seal }, ...directory !== undefined && { directory } };
}
