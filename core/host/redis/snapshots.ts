/** The RDB files of a Redis port, on the real disk. The code that writes them is loaded at first use. */

import { basename, dirname } from "node:path";
import { ifExists } from "../if_exists.ts";
import { isDumpTombstone, leaveDumpTombstone, stalePathOf } from "./dump_tombstone.ts";
import { keptPathOf } from "./kept_files.ts";
import { KeyList } from "../../bulk/key_list.ts";
import { isWrittenByKv, OWN_START_BYTES, RDB_SIGNATURE } from "../../bulk/redis_files.ts";
import { type Extent, ScratchFile } from "../../bulk/scratch_file.ts";
import type { Client } from "../../client/api.ts";
import type { DumpFile, SnapshotRequest } from "../../frontend/snapshots.ts";
import { readBinary } from "../../platform/bytes.ts";
import { loadModule } from "../../platform/descriptors.ts";
import { openNameless, systemDisk } from "../../platform/disk.ts";
import { KvError, quietly } from "../../platform/errors.ts";
import type { DiskFile } from "../../platform/ports.ts";
import { size as sizeText } from "../../platform/quantities.ts";
import { newSha256 } from "../../platform/sha256.ts";
import { systemClock } from "../../platform/system.ts";
import { TidyPacer } from "../../platform/memory/system.ts";

/** The longest slice of a snapshot's work, and so the longest that commands wait for it. */
const SLICE_MS = 2;
/** A save reads the free disk space again after it has written this much. */
const MEASURED_BYTES = 1 << 20;

/** Is told of each write before it happens, and may refuse it by throwing. */
type Admit = (bytes: number) => void;

/** Returns a check that keeps `keptBytes` of the directory's disk free. */
function keepingFree(directory: string, keptBytes: number): Admit {
  let allowedBytes = 0;
  return (bytes) => {
    allowedBytes -= bytes;
    if (allowedBytes >= 0) return;
    allowedBytes = Math.min(MEASURED_BYTES, systemDisk.freeBytes(directory) - keptBytes - bytes);
    if (allowedBytes >= 0) return;
    throw new KvError(
      "disk-full",
      `it would leave less than ${
        sizeText(keptBytes)
      } free in ${directory}, which kv needs for its writes. ` +
        'Free some space, or set save "" and run kv export --format rdb elsewhere',
    );
  };
}

class AdmittedScratch extends ScratchFile {
  constructor(directory: string | undefined, private readonly admit: Admit) {
    super(() => openNameless(directory));
  }

  override append(bytes: Uint8Array): Extent {
    this.admit(bytes.length);
    return super.append(bytes);
  }
}

/**
 * Writes a snapshot of the cluster into `file`, in RDB format. Temporary files go into `directory`, by default $TMPDIR.
 * Resolves with the SHA-256 of the file.
 */
async function writeInto(
  file: DiskFile,
  { client, signal, hasKey }: SnapshotRequest,
  directory?: string,
  admit: Admit = () => {},
): Promise<string> {
  const { writeRdb } = await loadModule(() => import("../../bulk/rdb/snapshot.ts"));
  using scratch = new AdmittedScratch(directory, admit);
  const refuse = (problem: string) => {
    throw new KvError("refused", `${problem}. kv export --format rdb saves what it can`);
  };
  const hash = newSha256();
  let size = 0;
  await writeRdb({
    client,
    scratch,
    pacer: new TidyPacer(systemClock, SLICE_MS, signal),
    damaged: new KeyList(refuse, true),
    isWanted: ({ key }) => hasKey(key),
    out(bytes) {
      admit(bytes.length);
      file.write(bytes, size);
      hash.update(bytes);
      size += bytes.length;
    },
  });
  return hash.digest("hex");
}

/**
 * Writes an RDB snapshot into a temporary file without a name, and returns it open. It implements
 * `ProcessFacts.snapshot`.
 */
export async function temporarySnapshot(request: SnapshotRequest, directory?: string): Promise<DiskFile> {
  const file = openNameless(directory);
  try {
    await writeInto(file, request, directory);
    return file;
  } catch (error) {
    file.close();
    throw error;
  }
}

export interface DumpFileParts {
  /** Loads the client, and opens it with the server's own rights. */
  readonly connect: () => Promise<Client>;
  /** The disk space that a save must leave free. */
  readonly keptBytes: number;
  /** Durably records that a file with this SHA-256 is about to take the place. */
  readonly replacing: (digest: string) => Promise<void>;
  /** Records that it has done so, and forgets the former file. */
  readonly replaced: (digest: string) => Promise<void>;
}

/**
 * The RDB file that `dbfilename` names. If a Redis has written the present file, a save keeps that beside the new one,
 * as the way back.
 */
export class OwnDumpFile implements DumpFile {
  /** Whether {@link setAside} has been called. A save that replaced the file later would lack the last writes too. */
  #isFinal = false;
  /** Resolves when the latest save that has begun to replace the file has ended. */
  #replacement: Promise<unknown> = Promise.resolve();

  constructor(private readonly path: string, private readonly parts: DumpFileParts) {}

  get savedMs(): number {
    return quietly(() => isWrittenByKv(this.#start()) && Deno.statSync(this.path).mtime?.getTime()) || 0;
  }

  get isSetAside(): boolean {
    return isDumpTombstone(this.path);
  }

  /**
   * Moves the file aside, so that Redis cannot start on it, and lets no save replace it any more. Resolves with its new
   * path, or with undefined if Redis would not load it anyway.
   */
  async setAside(): Promise<string | undefined> {
    this.#isFinal = true;
    await this.#replacement;
    const start = this.#start();
    if (!RDB_SIGNATURE.test(start)) return undefined;
    this.#removeStale();
    const keptAt = await this.#keep(isWrittenByKv(start) ? stalePathOf(this.path) : undefined);
    leaveDumpTombstone(this.path);
    return keptAt;
  }

  check(): void {
    if (this.#isAbsent || RDB_SIGNATURE.test(this.#start())) return;
    throw new KvError(
      "refused",
      `${this.path} cannot be read, or is no RDB file, so kv does not replace it: move it away, or set another dbfilename`,
    );
  }

  async save(signal: AbortSignal): Promise<string | undefined> {
    try {
      const digest = await this.#writeTemporary(signal);
      await this.parts.replacing(digest);
      signal.throwIfAborted();
      if (this.#isFinal) throw new KvError("refused", "the server has stopped");
      const replacement = this.#replace();
      this.#replacement = replacement.catch(() => {});
      const keptAt = await replacement;
      // If this fails, the next start forgets the former file.
      await this.parts.replaced(digest).catch(() => {});
      return keptAt;
    } catch (error) {
      await Deno.remove(this.#temporary).catch(() => {});
      throw error;
    }
  }

  /** Puts the new file in place. Resolves with the path at which the former is kept, if a Redis has written that. */
  async #replace(): Promise<string | undefined> {
    this.check();
    const keptAt = this.#isAbsent || isWrittenByKv(this.#start()) ? undefined : await this.#keep();
    await systemDisk.rename(this.#temporary, this.path);
    await systemDisk.syncDirectory(dirname(this.path));
    this.#removeStale();
    return keptAt;
  }

  /** Writes the new file durably, under its temporary name. Resolves with its SHA-256. */
  async #writeTemporary(signal: AbortSignal): Promise<string> {
    const { connect, keptBytes } = this.parts;
    const directory = dirname(this.path);
    using stack = new DisposableStack();
    const client = stack.adopt(await loadModule(connect), (client) => client.close());
    const file = stack.adopt(systemDisk.open(this.#temporary, "if-missing", 0o640), (file) => file.close());
    file.truncate(0);
    const request = { client, hasKey: () => true, signal };
    const digest = await writeInto(file, request, directory, keepingFree(directory, keptBytes));
    await file.sync();
    return digest;
  }

  /** Removes the file of a save that a stop or a crash has cut short. */
  removeUnfinished(): void {
    quietly(() => Deno.removeSync(this.#temporary));
  }

  #removeStale(): void {
    quietly(() => Deno.removeSync(stalePathOf(this.path)));
  }

  get #temporary(): string {
    return `${dirname(this.path)}/temp-kv-${basename(this.path)}`;
  }

  /**
   * Keeps the present file under a second name, and returns that name. A hard link ensures that a file exists under the
   * first name throughout.
   */
  async #keep(keptAt = keptPathOf(this.path)): Promise<string> {
    // Some file systems have no hard links, and Linux refuses one to another user's file.
    await Deno.link(this.path, keptAt).catch(() => systemDisk.rename(this.path, keptAt));
    await systemDisk.syncDirectory(dirname(this.path));
    return keptAt;
  }

  /** Whether the file is missing, empty or a tombstone, and so has nothing to keep. */
  get #isAbsent(): boolean {
    return !ifExists(this.path, Deno.statSync)?.size || this.isSetAside;
  }

  /** Returns the first bytes of the file as a binary string, or "" if it cannot be read. */
  #start(): string {
    const bytes = new Uint8Array(OWN_START_BYTES);
    using file = quietly(() => Deno.openSync(this.path));
    return readBinary(bytes, 0, quietly(() => file?.readSync(bytes)) ?? 0);
  }
}
