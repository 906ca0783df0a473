/** The RDB files of a Redis port, on the real disk. The code that writes them is loaded at first use. */

import { basename, dirname } from "node:path";
import { ifExists } from "../if_exists.ts";
import { KeyList } from "../../bulk/key_list.ts";
import { isWrittenByKv, OWN_START_BYTES, RDB_SIGNATURE } from "../../bulk/redis_files.ts";
import { ScratchFile } from "../../bulk/scratch_file.ts";
import type { Client } from "../../client/api.ts";
import type { DumpFile, SnapshotRequest } from "../../frontend/snapshots.ts";
import { readBinary } from "../../platform/bytes.ts";
import { loadModule } from "../../platform/descriptors.ts";
import { openNameless, systemDisk } from "../../platform/disk.ts";
import { KvError, quietly } from "../../platform/errors.ts";
import type { DiskFile } from "../../platform/ports.ts";
import { systemClock } from "../../platform/system.ts";
import { TidyPacer } from "../../platform/memory/system.ts";

/** The longest slice of a snapshot's work, and so the longest that commands wait for it. */
const SLICE_MS = 2;
/**
 * The suffix under which an RDB file of Redis is kept when kv replaces it. It does not end in `.rdb`, so that a job
 * that copies `*.rdb` takes no stale data.
 */
const KEPT_SUFFIX = ".before-kv";

/**
 * Writes a snapshot of the cluster into `file`, in RDB format. Temporary files go into `directory`, by default $TMPDIR.
 */
async function writeInto(
  file: DiskFile,
  { client, signal, hasKey, warn }: SnapshotRequest,
  directory?: string,
): Promise<void> {
  const { writeRdb } = await loadModule(() => import("../../bulk/rdb/snapshot.ts"));
  using scratch = new ScratchFile(() => openNameless(directory));
  const refuse = (problem: string) => {
    throw new KvError("refused", `${problem}. kv export --format rdb saves what it can`);
  };
  let size = 0;
  await writeRdb({
    client,
    scratch,
    pacer: new TidyPacer(systemClock, SLICE_MS, signal),
    damaged: new KeyList(refuse, true),
    warn,
    isWanted: ({ key }) => hasKey(key),
    out(bytes) {
      file.write(bytes, size);
      size += bytes.length;
    },
  });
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

/**
 * The RDB file that `dbfilename` names. If a Redis has written the present file, a save keeps that beside the new one,
 * as the way back.
 */
export class OwnDumpFile implements DumpFile {
  /**
   * Describes the dump file at `path`.
   *
   * @param connect loads the client, and opens it with the server's own rights
   * @param saved is called after each save
   */
  constructor(
    private readonly path: string,
    private readonly connect: () => Promise<Client>,
    private readonly saved: () => void,
  ) {}

  get savedMs(): number {
    return quietly(() => isWrittenByKv(this.#start()) && Deno.statSync(this.path).mtime?.getTime()) || 0;
  }

  check(): void {
    if (this.#isAbsent || RDB_SIGNATURE.test(this.#start())) return;
    throw new KvError(
      "refused",
      `${this.path} cannot be read, or is no RDB file, so kv does not replace it: move it away, or set another dbfilename`,
    );
  }

  async save(warn: SnapshotRequest["warn"]): Promise<string | undefined> {
    const directory = dirname(this.path);
    const temporary = this.#temporary;
    using stack = new DisposableStack();
    const client = stack.adopt(await loadModule(this.connect), (client) => client.close());
    const file = stack.adopt(systemDisk.open(temporary, "if-missing", 0o640), (file) => file.close());
    stack.defer(() => quietly(() => systemDisk.remove(temporary)));
    file.truncate(0);
    await writeInto(file, { client, hasKey: () => true, warn }, directory);
    await file.sync();
    this.check();
    const keptAt = this.#isAbsent || isWrittenByKv(this.#start()) ? undefined : await this.#keep();
    await systemDisk.rename(temporary, this.path);
    await systemDisk.syncDirectory(directory);
    // If this fails, the next start at worst warns of the file without need.
    quietly(this.saved);
    return keptAt;
  }

  /** Removes the file of a save that a stop or a crash has cut short. */
  removeUnfinished(): void {
    quietly(() => Deno.removeSync(this.#temporary));
  }

  get #temporary(): string {
    return `${dirname(this.path)}/temp-kv-${basename(this.path)}`;
  }

  /**
   * Keeps the present file under a second name, and returns that name. A hard link ensures that a file exists under the
   * first name throughout.
   */
  async #keep(): Promise<string> {
    let keptAt = this.path + KEPT_SUFFIX;
    for (let number = 2; systemDisk.exists(keptAt); number++) keptAt = `${this.path}${KEPT_SUFFIX}.${number}`;
    // Some file systems have no hard links, and Linux refuses one to another user's file.
    await Deno.link(this.path, keptAt).catch(() => systemDisk.rename(this.path, keptAt));
    await systemDisk.syncDirectory(dirname(this.path));
    return keptAt;
  }

  /** Whether the file is missing or empty, and so has nothing to keep. */
  get #isAbsent(): boolean {
    return !ifExists(this.path, Deno.statSync)?.size;
  }

  /** Returns the first bytes of the file as a binary string, or "" if it cannot be read. */
  #start(): string {
    const bytes = new Uint8Array(OWN_START_BYTES);
    using file = quietly(() => Deno.openSync(this.path));
    return readBinary(bytes, 0, quietly(() => file?.readSync(bytes)) ?? 0);
  }
}
