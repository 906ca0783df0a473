/** The `Disk` port on the real file system. */

import { statfsSync, type StatsFs } from "node:fs";
import { descriptors, isOutOfDescriptors } from "./descriptors.ts";
import { throttleAfter } from "./own_time.ts";
import { PageCache } from "./page_cache.ts";
import { type Cancel, type Disk, DiskError, type DiskFault, type DiskFile } from "./ports.ts";
import { stderrLog, systemClock } from "./system.ts";
import { Trouble } from "./troubles.ts";

const pageCache = new PageCache(systemClock);

/**
 * Matches the entries that a NAS, a desktop or NFS puts into any directory. kv neither reads nor deletes these, so
 * `list` leaves them out.
 */
const SYSTEM_ENTRY =
  /^(@eaDir|@tmp|#recycle|#snapshot|lost\+found|Thumbs\.db|desktop\.ini|\.(DS_Store|AppleDouble|snapshot|@.*|_.*|nfs.*))$/;

const PRIVATE_FILE = 0o600;
const PRIVATE_DIRECTORY = 0o700;

/** The file system of the machine. What it creates is private to the process's user. */
export const systemDisk: Disk = {
  open(path, create, mode = PRIVATE_FILE): DiskFile {
    return attempt(path, `cannot open the file`, () => {
      const options = {
        read: true,
        write: true,
        create: create === "if-missing",
        createNew: create === "new",
        mode,
      };
      return new SystemFile(path, Deno.openSync(path, options));
    });
  },
  list: (path) =>
    attempt(path, "cannot list the directory", () => {
      const names = [...Deno.readDirSync(path)].map(({ name }) => name);
      return names.filter((name) => !SYSTEM_ENTRY.test(name)).sort();
    }),
  exists(path): boolean {
    try {
      Deno.lstatSync(path);
      return true;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return false;
      throw asDiskError(path, "cannot stat", error);
    }
  },
  isShared: (path) => attempt(path, "cannot stat the file", () => Deno.lstatSync(path).nlink !== 1),
  prefetch: (path, offset, bytes) => pageCache.prefetch(() => readAndDrop(path, offset, bytes)),
  isCold: () => pageCache.isCold,
  makeDirectory: (path) =>
    attempt(
      path,
      "cannot create the directory",
      () => Deno.mkdirSync(path, { recursive: true, mode: PRIVATE_DIRECTORY }),
    ),
  rename: (from, to) => attemptAsync(to, `cannot rename ${from}`, () => Deno.rename(from, to)),
  renameNow: (from, to) => attempt(to, `cannot rename ${from}`, () => Deno.renameSync(from, to)),
  remove: (path) => attempt(path, "cannot remove", () => removeFile(path)),
  syncDirectory: (path) =>
    attemptAsync(path, "cannot sync the directory", async () => {
      using directory = await Deno.open(path);
      await directory.sync().catch((error) => unlessUnsupported(path, error));
    }),
  syncDirectoryNow: (path) =>
    attempt(path, "cannot sync the directory", () => {
      using directory = Deno.openSync(path);
      try {
        directory.syncSync();
      } catch (error) {
        unlessUnsupported(path, error);
      }
    }),
  lock(directory, warn): Cancel {
    const file = attempt(
      directory,
      "cannot lock",
      () => lockedDirectory(directory) ?? lockedFile(directory, warn),
    );
    if (file === "locked") throw new DiskError("locked", directory, "another process holds the lock");
    const doubt = freeSpaceDoubt(spaceOf(directory));
    if (doubt !== undefined) warn(`${directory}: ${doubt}`);
    let held = true;
    return () => {
      if (held) file.close();
      held = false;
    };
  },
  freeBytes: (path) => freeBytesOf(spaceOf(path)),
};

/** The ways in which a file system says that it has no fsync for directories. Redis, too, takes EBADF for one. */
const UNSUPPORTED_CODES = ["EINVAL", "EBADF", "ENOTSUP", "EOPNOTSUPP", "ENOSYS"];

let hasWarnedOfDirectorySync = false;

/** Throws the error of a directory's fsync, unless the file system lacks that call, as some shared folders do. */
function unlessUnsupported(path: string, error: unknown): void {
  if (!UNSUPPORTED_CODES.includes((error as { code?: string }).code ?? "")) throw error;
  if (hasWarnedOfDirectorySync) return;
  hasWarnedOfDirectorySync = true;
  new Trouble({ clock: systemClock, log: stderrLog("warn", "disk") }, "directory-sync").report(path);
}

/** Opens a temporary file without a name, which not even `kill -9` leaves behind. The default directory is TMPDIR. */
export function openNameless(directory?: string): DiskFile {
  const path = attempt(
    directory ?? "$TMPDIR",
    "cannot create a temporary file",
    () => Deno.makeTempFileSync(directory === undefined ? {} : { dir: directory }),
  );
  try {
    return systemDisk.open(path, "never");
  } finally {
    systemDisk.remove(path);
  }
}

/** The result of statfs(2). The runtime does not pass on `f_frsize`, the unit of the counts. */
type Space = Pick<StatsFs, "type" | "bsize" | "blocks" | "bavail">;

function spaceOf(path: string): Space | undefined {
  try {
    return statfsSync(path);
  } catch {
    return undefined;
  }
}

/**
 * Returns the free bytes of a file system, or Infinity if it reports no size, as ramfs and many FUSE file systems do.
 */
export function freeBytesOf(space: Space | undefined): number {
  return space === undefined || space.blocks === 0 ? Infinity : space.bavail * space.bsize;
}

/** The statfs types of FUSE (with virtiofs) and 9P, which share a host's directories with a virtual machine. */
const PASS_THROUGH_TYPES = [0x65735546, 0x01021997];
const USUAL_BLOCK_BYTES = 4096;

/**
 * Why {@link freeBytesOf} cannot be trusted; undefined if it can. Kernel file systems count in units of `bsize`, even a
 * large one. Pass-through file systems may report the host's transfer size there, 256 times the unit under Docker Desktop.
 */
export function freeSpaceDoubt(space: Space | undefined): string | undefined {
  const effect =
    "kv may notice a full disk only when a write fails, and kv_disk_free_bytes cannot be trusted";
  if (space === undefined || space.blocks === 0) {
    return `the free disk space is unknown, because the file system does not report it: ${effect}`;
  }
  if (!PASS_THROUGH_TYPES.includes(space.type) || space.bsize <= USUAL_BLOCK_BYTES) return undefined;
  return `the free disk space is unknown, and may be up to ${
    space.bsize / USUAL_BLOCK_BYTES
  } times less than ` +
    `this shared or FUSE file system suggests: ${effect}. Prefer a local file system or a volume`;
}

const dropped = new Uint8Array(512 << 10);

async function readAndDrop(path: string, offset: number, bytes: number): Promise<void> {
  using file = Deno.openSync(path);
  file.seekSync(offset, Deno.SeekMode.Start);
  for (let left = bytes; left > 0;) left -= await file.read(dropped.subarray(0, left)) ?? left;
}

/**
 * A large deleted file is truncated by this many bytes at a time. A file system frees that in a few milliseconds, but a
 * gigabyte takes a second.
 */
const FREED_AT_ONCE_BYTES = 4 << 20;
const FREEING_THROTTLE = 2;

/** The queue of large deleted files, which release their disk space one after the other. */
let freeing = Promise.resolve();

/** Unlinks the file at once. A large one is then truncated in steps, off the event loop. */
function removeFile(path: string): void {
  const { size } = Deno.lstatSync(path);
  const file = size > FREED_AT_ONCE_BYTES ? Deno.openSync(path, { write: true }) : undefined;
  Deno.removeSync(path);
  if (file !== undefined) freeing = freeing.then(() => freeSteps(file, size));
}

async function freeSteps(file: Deno.FsFile, sizeBytes: number): Promise<void> {
  try {
    // Other hard links are backups, which must keep their content. Without a name, the file can get no new link.
    for (let left = file.statSync().nlink === 0 ? sizeBytes : 0; left > 0;) {
      const startMs = systemClock.monotonicMs();
      left = Math.max(0, left - FREED_AT_ONCE_BYTES);
      await file.truncate(left);
      if (left > 0) await throttleAfter(systemClock, startMs, FREEING_THROTTLE);
    }
  } catch {
    // Closing it frees what is left.
  } finally {
    file.close();
  }
}

/** The directory, opened and locked; undefined where the file system cannot lock it, as over NFS. */
function lockedDirectory(directory: string): Deno.FsFile | "locked" | undefined {
  const opened = Deno.openSync(directory);
  try {
    return lockedOr(opened);
  } catch {
    opened.close();
    return undefined;
  }
}

function lockedFile(directory: string, warn: (message: string) => void): Deno.FsFile | "locked" {
  const path = `${directory}/lock`;
  warn(
    `this file system cannot lock the directory ${directory}: ${path} is locked instead. Never delete that file`,
  );
  return lockedOr(Deno.openSync(path, { write: true, create: true, mode: PRIVATE_FILE }));
}

function lockedOr(file: Deno.FsFile): Deno.FsFile | "locked" {
  if (file.tryLockSync(true)) return file;
  file.close();
  return "locked";
}

/**
 * An open file that is read and written at any offset. Deno's file has a position of its own, so this seeks, but only
 * if it must.
 */
class SystemFile implements DiskFile {
  #at = 0;

  constructor(readonly path: string, readonly file: Deno.FsFile) {
    descriptors().fileOpened();
  }

  sizeBytes(): number {
    return attempt(this.path, "cannot stat the file", () => this.file.statSync().size);
  }

  read(into: Uint8Array, offset: number, isScan = false): number {
    return attempt(this.path, "cannot read", () => {
      this.#seek(offset);
      const startMs = systemClock.monotonicMs();
      let done = 0;
      while (done < into.length) {
        const count = this.file.readSync(done === 0 ? into : into.subarray(done));
        if (count === null) break;
        done += count;
        this.#at += count;
      }
      if (!isScan) pageCache.wasRead(done, startMs);
      return done;
    });
  }

  write(bytes: Uint8Array, offset: number): void {
    attempt(this.path, "cannot write", () => {
      this.#seek(offset);
      for (let done = 0; done < bytes.length;) {
        const count = this.file.writeSync(bytes.subarray(done));
        done += count;
        this.#at += count;
      }
    });
  }

  truncate(sizeBytes: number): void {
    attempt(this.path, "cannot truncate", () => this.file.truncateSync(sizeBytes));
  }

  async sync(): Promise<void> {
    try {
      await this.file.syncData();
    } catch (error) {
      throw asSyncError(this.path, error);
    }
  }

  syncNow(): void {
    try {
      this.file.syncDataSync();
    } catch (error) {
      throw asSyncError(this.path, error);
    }
  }

  isDeleted(): boolean {
    return attempt(this.path, "cannot stat the file", () => {
      try {
        // The devices are not compared: an overlay file system may name different ones for a path and its open file.
        return Deno.statSync(this.path).ino !== this.file.statSync().ino;
      } catch (error) {
        if (error instanceof Deno.errors.NotFound) return true;
        throw error;
      }
    });
  }

  close(): void {
    this.file.close();
    descriptors().fileClosed();
  }

  #seek(offset: number): void {
    if (this.#at === offset) return;
    this.#at = NaN;
    this.#at = this.file.seekSync(offset, Deno.SeekMode.Start);
  }
}

function attempt<T>(path: string, what: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw asDiskError(path, what, error);
  }
}

async function attemptAsync(path: string, what: string, call: () => Promise<void>): Promise<void> {
  try {
    await call();
  } catch (error) {
    throw asDiskError(path, what, error);
  }
}

/** Returns the error for a failed fsync. Its fault is always `io`, since the state of the data on disk is unknown. */
function asSyncError(path: string, cause: unknown): DiskError {
  return new DiskError("io", path, `fdatasync failed (${(cause as Error).message})`, { cause });
}

/** Turns an error of the runtime into a `DiskError`. */
export function asDiskError(path: string, what: string, cause: unknown): DiskError {
  return new DiskError(faultOf(cause), path, `${what} (${(cause as Error).message})`, { cause });
}

function faultOf(error: unknown): DiskFault {
  if (error instanceof Deno.errors.NotFound) return "not-found";
  if (error instanceof Deno.errors.AlreadyExists) return "exists";
  const code = (error as { code?: string }).code;
  // Without a spare file descriptor, Deno lends the file to a sync exclusively, and other calls find it busy.
  if (error instanceof Deno.errors.Busy || isOutOfDescriptors(error)) return "busy";
  return code === "ENOSPC" || code === "EDQUOT" || /os error (28|122)\b/.test((error as Error).message)
    ? "full"
    : "io";
}
