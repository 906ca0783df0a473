/** Opens a server's archive, and gives a master its archiver, on the real store and disk. */

import { resolve } from "node:path";
import type { ConsoleArchive } from "../core/console/archive_timeline.ts";
import type { ArchiverHost, HostedArchiver } from "../core/master/archiving.ts";
import type { Config } from "../core/platform/config.ts";
import type { World } from "../core/platform/ports.ts";

/**
 * Undefined without --archive. It reads the key file, but does not contact the store.
 *
 * @param directory where objects wait while the store is down; by default TMPDIR
 * @throws KvError `invalid`
 */
export async function archiverOf(
  config: Config,
  world: World,
  directory?: string,
): Promise<((host: ArchiverHost) => HostedArchiver) | undefined> {
  const configured = await archiveOf(config);
  if (configured === undefined) return undefined;
  const { archive } = configured;
  const [{ Archiver }, { ARCHIVER_LIMITS }, { openNameless }, { environment }] = await Promise.all([
    import("../core/archive/archiver/archiver.ts"),
    import("../core/archive/archiver/parts.ts"),
    import("../core/platform/disk.ts"),
    import("../core/platform/system.ts"),
  ]);
  const scratch = {
    open: () => openNameless(directory),
    spareBytes: () =>
      world.disk.freeBytes(directory ?? environment("TMPDIR") ?? "/tmp") - 2 * config.reserveBytes,
  };
  const parts = { ...world, archive, scratch, keepMs: config.archiveKeep, limits: ARCHIVER_LIMITS };
  return (host) => new Archiver(parts, host);
}

/** The archive of the settings, if they have one. It reads the key file, but does not contact the store. */
export async function archiveOf(config: Config): Promise<ConsoleArchive | undefined> {
  if (config.archive === "off") return undefined;
  const [{ openArchive }, { hasScheme }] = await Promise.all([
    import("../core/archive/open.ts"),
    import("../core/archive/store/location.ts"),
  ]);
  // The status and the console show these paths to commands that run in other directories.
  const isPath = !hasScheme(config.archive) && !/^s3:/i.test(config.archive);
  const keyFile = config.archiveKey === "off" ? undefined : resolve(config.archiveKey);
  return { archive: openArchive(isPath ? resolve(config.archive) : config.archive, keyFile), keyFile };
}
