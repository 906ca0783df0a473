/** Migrates a node's data directory from format 2 to today's format. README.md has the steps. */

import { KvError } from "../platform/errors.ts";
import { type Disk, DiskError, type World } from "../platform/ports.ts";
import { readWhole, replaceFile } from "../platform/replace_file.ts";
import { MANIFEST_NAME } from "../storage/checkpoint.ts";
import { dataRecordBytes } from "../storage/entries/data_record.ts";
import { decodeIdentity, type Identity, IDENTITY_NAME, lockDirectory } from "../storage/identity.ts";
import { CorruptionError, decodeOldManifest, type OldManifest } from "./manifest.ts";
import { translateRing } from "./ring.ts";
import { OldState } from "./shards.ts";
import { NewFiles } from "./writer.ts";

const RING_NAME = "ring.json";
/** Disk space for the manifest and the uncommitted records, as a rule. A full disk is handled in any case. */
const SLACK_BYTES = 1 << 20;

type Ports = Pick<World, "clock" | "disk" | "log">;

/** A locked directory of format 2, verified as a whole and still unchanged. Disposing of it releases the locks. */
export class Migration implements Disposable {
  private constructor(
    private readonly ports: Ports,
    readonly directory: string,
    /**
     * The directory's old state. It is undefined if the old release crashed while it created the directory, so that
     * there is no data.
     */
    private readonly old: OldState | undefined,
    /** The disk space that the migration needs on top of the old files. */
    readonly bytesNeeded: number,
    private readonly locks: DisposableStack,
  ) {}

  /**
   * Reads and verifies the directory. Resolves with undefined if it does not have format 2.
   *
   * @throws KvError `refused` if a process uses it; `damaged` if it is corrupt
   */
  static async prepare(ports: Ports, directory: string): Promise<Migration | undefined> {
    const { disk, clock } = ports;
    if (manifestIn(disk, directory) === undefined) return undefined;
    using locks = new DisposableStack();
    // Where the file system cannot lock a directory, `lockDirectory` warns and takes the old release's lock itself.
    let hasLockFile = false;
    locks.defer(lockDirectory(disk, directory, () => hasLockFile = true));
    if (!hasLockFile) lockAsOldRelease(disk, directory, locks);
    // Another process may have changed it before the locks were taken.
    const manifest = manifestIn(disk, directory);
    if (manifest === undefined) return undefined;
    const identity = identityIn(disk, directory, manifest);
    if (identity === undefined) return new Migration(ports, directory, undefined, 0, locks.move());
    try {
      const old = new OldState(disk, directory, identity, manifest);
      let bytes = SLACK_BYTES;
      for (let shard = 0; shard < old.shardCount; shard++) {
        for (const { key, value } of old.entries(shard)) bytes += dataRecordBytes(key.length, value.length);
        await clock.nextSlice();
      }
      old.checkTotals();
      bytes -= new NewFiles(disk, old).leftoverBytes();
      return new Migration(ports, directory, old, bytes, locks.move());
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      const wayOut =
        `Restore it from a copy. Or run \`kv data\` of that release on it until it logs the affected slots as ` +
        "damaged (for a large value that takes a pass of its scrub), and stop it. " +
        "The migration then takes all other slots; the damaged ones are repaired from their " +
        "replicas, or by `kv admin salvage`";
      throw corrupt(directory, error.message, wayOut);
    }
  }

  get identity(): Identity | undefined {
    return this.old?.identity;
  }

  /**
   * Writes the new files beside the old ones, then replaces the manifest. That rename is the commit point.
   *
   * @throws KvError `disk-full`
   */
  async run(): Promise<void> {
    const { ports: { disk, log }, directory, old } = this;
    if (old === undefined) {
      disk.remove(`${directory}/${MANIFEST_NAME}`);
      return await disk.syncDirectory(directory);
    }
    log("info", `migrating the data directory of release 0.1`, { directory });
    const files = new NewFiles(disk, old);
    try {
      const manifest = await files.write();
      await this.#translateSavedRing();
      await replaceFile(disk, directory, MANIFEST_NAME, manifest);
    } catch (error) {
      if (!(error instanceof DiskError && error.fault === "full")) throw error;
      if (manifestIn(disk, directory) !== undefined) files.remove();
      throw diskFull(directory, this.bytesNeeded);
    }
    log("warn", "the data directory is migrated; release 0.1 can no longer open it", {
      directory,
      keys: files.keys,
    });
  }

  [Symbol.dispose](): void {
    this.locks.dispose();
  }

  /**
   * Converts the node's saved ring. Both releases can start without it, so it need not change together with the
   * manifest.
   */
  async #translateSavedRing(): Promise<void> {
    const { disk } = this.ports;
    const saved = readWhole(disk, `${this.directory}/${RING_NAME}`);
    const translated = saved && translateRing(new TextDecoder().decode(saved));
    if (translated === undefined) return;
    await replaceFile(disk, this.directory, RING_NAME, [new TextEncoder().encode(`${translated}\n`)]);
  }
}

/** Throws KvError `disk-full` unless all these directories, which share a disk, can be migrated. */
export function checkDiskSpace(disk: Disk, migrations: readonly Migration[]): void {
  const needed = migrations.reduce((sum, { bytesNeeded }) => sum + bytesNeeded, 0);
  const short = migrations.find(({ directory }) => disk.freeBytes(directory) < needed);
  if (short !== undefined) throw diskFull(short.directory, needed);
}

function manifestIn(disk: Disk, directory: string): OldManifest | undefined {
  try {
    const content = readWhole(disk, `${directory}/${MANIFEST_NAME}`);
    return content && decodeOldManifest(content);
  } catch (error) {
    // A directory of today's format has a backup copy of the manifest. The storage engine reads that, or reports this.
    if (error instanceof DiskError) return undefined;
    throw error;
  }
}

function identityIn(disk: Disk, directory: string, manifest: OldManifest): Identity | undefined {
  const path = `${directory}/${IDENTITY_NAME}`;
  const content = readWhole(disk, path);
  if (content === undefined && manifest.slots.length === 0) return undefined;
  const wayOut =
    "Restore that file from a copy. If other nodes replicate all its slots, start on a new directory, and keep this one";
  if (content === undefined) throw corrupt(directory, `${path} is missing`, wayOut);
  try {
    return decodeIdentity(content);
  } catch {
    throw corrupt(directory, `${path} is not as it was written`, wayOut);
  }
}

/** Takes the lock of the old release, which is on the file `lock` and not on the directory. */
function lockAsOldRelease(disk: Disk, directory: string, locks: DisposableStack): void {
  const path = `${directory}/lock`;
  if (!disk.exists(path)) return;
  try {
    locks.defer(disk.lock(path, () => {}));
  } catch (error) {
    if (!(error instanceof DiskError && error.fault === "locked")) throw error;
    const message = `a server of release 0.1 still uses the directory ${directory}; stop it first`;
    throw new KvError("refused", message, {}, { cause: error });
  }
}

function corrupt(directory: string, what: string, wayOut: string): KvError {
  const problem = `the directory ${directory} of release 0.1 is corrupt and cannot be migrated`;
  return new KvError("damaged", `${problem}: ${what}. Nothing in it was changed. ${wayOut}`);
}

function diskFull(directory: string, bytes: number): KvError {
  const problem = `the migration of ${directory} needs ${Math.ceil(bytes / 2 ** 20)} MiB of free disk space`;
  return new KvError("disk-full", `${problem}. No data was lost. Free some space and start again`);
}
