/** Takes a data directory into use: creates and locks it, gives it a new incarnation, and loads its state. */

import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import type { Cancel, Disk } from "../platform/ports.ts";
import { checkIdentity, type Identity, lockDirectory, nextIncarnation, writeIdentity } from "./identity.ts";
import type { EngineLimits, EngineOptions } from "./options.ts";
import { openIdentity, recover, type Recovered } from "./recovery.ts";

/**
 * The subdirectory for snapshots that are being received. `SPOOL` is that for the records which lagging followers and
 * watches have yet to read. The files of neither outlive the process.
 */
export const INCOMING = "incoming";
export const SPOOL = "spool";

export interface LoadedDirectory {
  readonly identity: Identity;
  readonly recovered: Recovered;
  /** Whether no process has used the directory. Its identity is then not written yet. */
  readonly isNew: boolean;
}

/** Creates the directory if it is missing, and locks it. Returns the function that unlocks it. */
export function claimDirectory({ disk, directory, log }: EngineOptions): Cancel {
  if (!disk.exists(directory)) {
    disk.makeDirectory(directory);
    disk.syncDirectoryNow(parentOf(directory));
  }
  return lockDirectory(disk, directory, log);
}

/** Checks the identity of a locked directory, increases its incarnation, and recovers its slots. */
export async function loadDirectory(options: EngineOptions, limits: EngineLimits): Promise<LoadedDirectory> {
  const { disk, directory } = options;
  const { identity: saved, manifest } = openIdentity(options);
  checkIdentity(saved, directory, options.clusterId, options.settings);
  for (const name of [INCOMING, SPOOL]) makeEmpty(disk, `${directory}/${name}`);
  const clusterId = saved.clusterId ?? options.clusterId;
  const incarnation = nextIncarnation(saved.incarnation, options.clock, options.random);
  const identity = { ...saved, clusterId, incarnation };
  const isNew = saved.incarnation === 0;
  if (!isNew) writeIdentity(disk, directory, identity);
  const recovery = recover({ ...options, ...limits }, saved, manifest);
  return { identity, recovered: await new Pacer(options.clock, ONE_STEP).run(recovery), isNew };
}

/** Creates or empties the directory. Files are truncated first, because startup may need their disk space at once. */
function makeEmpty(disk: Disk, directory: string): void {
  disk.makeDirectory(directory);
  for (const path of disk.list(directory).map((name) => `${directory}/${name}`)) {
    const file = disk.open(path, "never");
    file.truncate(0);
    file.close();
    disk.remove(path);
  }
}

function parentOf(path: string): string {
  const slash = path.lastIndexOf("/");
  return slash < 0 ? "." : slash === 0 ? "/" : path.slice(0, slash);
}
