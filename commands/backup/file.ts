/** The file that the user names as a backup. It may turn out to be a pipe, a link, or something else. */

import { hasSignature, parseBackup, type SavedKey, type Summary } from "../../core/bulk/backup/reader.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";

const READ_BYTES = 2 ** 16;

/** An open backup. It can be read several times, and stays the same if a newer backup replaces the file. */
export class BackupFile implements Disposable {
  private constructor(private readonly path: string, private readonly file: Deno.FsFile) {}

  /** @throws KvError `invalid` */
  static async open(path: string): Promise<BackupFile> {
    try {
      if ((await Deno.stat(path)).isDirectory) throw new Error("it is a directory");
      return new BackupFile(path, await Deno.open(path));
    } catch (cause) {
      const why = cause instanceof Deno.errors.NotFound ? "there is no such file" : messageOf(cause);
      throw new KvError("invalid", `${path} cannot be read: ${why}`, {}, { cause });
    }
  }

  /** False for a pipe, which can be read only once. */
  get isSeekable(): boolean {
    return this.file.statSync().isFile;
  }

  hasSignature(): Promise<boolean> {
    return hasSignature(this.#chunks());
  }

  /** Reads all of the file. See {@link parseBackup}. */
  async verify(afterSlot?: () => Promise<void>): Promise<Summary> {
    const keys = parseBackup(this.#chunks(), this.path, afterSlot);
    for (;;) {
      const next = await keys.next();
      if (next.done) return next.value;
    }
  }

  /** Yields keys before their checksum is known: call {@link verify} first. */
  keys(): AsyncIterable<readonly SavedKey[]> {
    return parseBackup(this.#chunks(), this.path);
  }

  [Symbol.dispose](): void {
    this.file.close();
  }

  async *#chunks(): AsyncGenerator<Uint8Array<ArrayBuffer>> {
    if (this.isSeekable) await this.file.seek(0, Deno.SeekMode.Start);
    for (;;) {
      const chunk = new Uint8Array(READ_BYTES);
      const count = this.file.readSync(chunk);
      if (count === null) return;
      yield chunk.subarray(0, count);
    }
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
  if (!found.isFile) throw refuse("is a device or a pipe: a backup needs a regular file");
  if (found.size > 0 && !force) {
    using file = await BackupFile.open(path);
    if (!await file.hasSignature()) {
      throw refuse("exists and is not a backup. Choose another name, or add --force to replace it");
    }
  }
  return await Deno.realPath(path);
}
