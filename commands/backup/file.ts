/** The file that the user names as a backup. It may turn out to be a pipe, a link, or something else. */

import type { Io } from "../framework/io.ts";
import { hasSignature, parseBackup, type SavedKey, type Summary } from "../../core/bulk/backup/reader.ts";
import { beginsKey, type SavedData } from "../../core/bulk/backup/saved_data.ts";
import { isIn } from "../../core/bulk/listing.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";

/** The file name that means standard input or standard output. */
export const STANDARD_STREAM = "-";

const READ_BYTES = 2 ** 16;

type Chunks = AsyncIterable<Uint8Array<ArrayBuffer>>;

/** An open backup. A regular file can be read several times, and stays the same if a newer backup replaces it. */
export class BackupFile implements Disposable {
  readonly #cleanup = new DisposableStack();

  private constructor(
    private readonly name: string,
    private chunks: () => Chunks,
    private readonly isPipe: boolean,
  ) {}

  /**
   * Opens what the user has typed: a path, or {@link STANDARD_STREAM}.
   *
   * @throws KvError `invalid`
   */
  static async named(word: string, io: Io): Promise<BackupFile> {
    if (word !== STANDARD_STREAM) return await BackupFile.open(word);
    if (io.stdinIsTerminal || io.isLineByLine) {
      throw new KvError("invalid", "- reads a backup from standard input: pipe one in, or name a file");
    }
    return new BackupFile("standard input", () => io.stdin() as Chunks, true);
  }

  /** Opens the backup at `path`, which may be a pipe. Throws KvError `invalid` if it cannot be read. */
  static async open(path: string): Promise<BackupFile> {
    try {
      const { isDirectory, isFile } = await Deno.stat(path);
      if (isDirectory) throw new Error("it is a directory");
      const file = await Deno.open(path);
      const backup = new BackupFile(path, () => chunksOf(file, isFile), !isFile);
      backup.#cleanup.use(file);
      return backup;
    } catch (cause) {
      const why = cause instanceof Deno.errors.NotFound ? "there is no such file" : messageOf(cause);
      throw new KvError("invalid", `${path} cannot be read: ${why}`, {}, { cause });
    }
  }

  /** Makes a pipe readable several times. The first pass, which must reach the end, leaves a copy in $TMPDIR. */
  keepCopy(): void {
    if (!this.isPipe) return;
    const pipe = this.chunks();
    const copy = this.#cleanup.use(new ScratchFile(openNameless));
    let size = 0;
    this.chunks = async function* () {
      for (let position = 0; position < size; position += READ_BYTES) {
        yield copy.read({ position, length: Math.min(READ_BYTES, size - position) });
      }
      if (size > 0) return;
      for await (const chunk of pipe) {
        size += copy.append(chunk).length;
        yield chunk;
      }
    };
  }

  hasSignature(): Promise<boolean> {
    return hasSignature(this.chunks());
  }

  /**
   * Reads and checks the whole backup with {@link parseBackup}, and returns its summary. `take` gets each group of
   * keys.
   */
  async verify(
    afterSlot?: () => Promise<void>,
    take?: (keys: readonly SavedKey[]) => void,
  ): Promise<Summary> {
    const keys = parseBackup(this.chunks(), this.name, openNameless, afterSlot);
    for (;;) {
      const next = await keys.next();
      if (next.done) return next.value;
      take?.(next.value);
    }
  }

  /** Yields the backup's keys before their checksum is known, so call {@link verify} first. */
  keys(): AsyncIterable<readonly SavedKey[]> {
    return parseBackup(this.chunks(), this.name, openNameless);
  }

  /** Returns the backup as the source of a restore, which reads it several times. */
  asSavedData(): SavedData {
    this.keepCopy();
    return {
      noun: "backup",
      keys: () => this.keys(),
      check: async (scope, progress) => {
        let keys = 0;
        const summary = await this.verify(undefined, (group) => {
          for (const saved of group) if (beginsKey(saved) && isIn(scope, saved)) keys++;
          progress(keys);
        });
        return { ...summary, keys, leftOut: summary.leftOut.within(scope) };
      },
    };
  }

  [Symbol.dispose](): void {
    this.#cleanup.dispose();
  }
}

async function* chunksOf(file: Deno.FsFile, rewinds: boolean): Chunks {
  if (rewinds) await file.seek(0, Deno.SeekMode.Start);
  for (;;) {
    const chunk = new Uint8Array(READ_BYTES);
    const count = file.readSync(chunk);
    if (count === null) return;
    yield chunk.subarray(0, count);
  }
}

/**
 * Returns the path that a backup to `path` replaces, with symbolic links resolved.
 *
 * @throws KvError `invalid` if that would destroy anything but a backup or an empty file; `force` allows any regular file
 */
export async function targetOf(path: string, force: boolean): Promise<string> {
  const refuse = (why: string) => new KvError("invalid", `${path} ${why}`);
  const found = await Deno.stat(path).catch(() => undefined);
  if (found?.isDirectory || path.endsWith("/")) throw refuse("is a directory: name a file in it");
  if (path === "") throw new KvError("invalid", "the name of the file is empty");
  if (found === undefined) return path;
  if (!found.isFile) throw refuse("is a device or a pipe: name a regular file, or - for standard output");
  if (found.size > 0 && !force) {
    using file = await BackupFile.open(path);
    if (!await file.hasSignature()) {
      throw refuse("exists and is not a backup. Choose another name, or add --force to replace it");
    }
  }
  return await Deno.realPath(path);
}
