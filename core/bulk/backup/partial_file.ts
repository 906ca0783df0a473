/** The file of a backup while it is written. It replaces the target only when it is complete and synced. */

import type { BackupOutput } from "./writer.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { DiskError, type DiskFile, type World } from "../../platform/ports.ts";

/**
 * A backup's file, under a temporary name until it is complete. Disposing of it before {@link PartialFile.finish} has
 * resolved removes it.
 */
export class PartialFile implements BackupOutput, Disposable {
  readonly directory: string;
  /**
   * The path of the temporary file. It is unique, so that it overwrites no file, and two backups to one path do not
   * mix.
   */
  readonly #temporary: string;
  readonly #file: DiskFile;
  #bytes = 0;

  /** Creates the temporary file beside `path`. @throws KvError `invalid` if the directory is missing or not writable */
  constructor(private readonly world: Pick<World, "disk" | "random">, private readonly path: string) {
    this.directory = path.includes("/") ? path.slice(0, path.lastIndexOf("/")) || "/" : ".";
    this.#temporary = `${path}.${world.random.uuid().slice(0, 8)}.partial`;
    this.#file = this.#create();
  }

  write(bytes: Uint8Array): void {
    try {
      this.#file.write(bytes, this.#bytes);
    } catch (cause) {
      this.#fail(cause);
    }
    this.#bytes += bytes.length;
  }

  /** Fsyncs the file and renames it. Resolves when the backup is at its path, and would survive a power failure. */
  async finish(): Promise<void> {
    await this.#file.sync().catch((cause) => this.#fail(cause));
    await this.world.disk.rename(this.#temporary, this.path);
    // A directory that is writable but not readable cannot be opened, and some file systems cannot sync one.
    await this.world.disk.syncDirectory(this.directory).catch(() => {});
  }

  /** Removes the temporary file if it is still there, and never throws. */
  remove(): void {
    try {
      this.world.disk.remove(this.#temporary);
    } catch {
      // It has been renamed, or the disk has failed.
    }
  }

  [Symbol.dispose](): void {
    this.#file.close();
    this.remove();
  }

  #create(): DiskFile {
    try {
      return this.world.disk.open(this.#temporary, "new");
    } catch (cause) {
      const isMissing = cause instanceof DiskError && cause.fault === "not-found";
      const why = isMissing ? `there is no directory ${this.directory}` : messageOf(cause);
      throw new KvError("invalid", `${this.path} cannot be written: ${why}`, {}, { cause });
    }
  }

  #fail(cause: unknown): never {
    throw new Error(`${this.path} was not written, and is unchanged: ${messageOf(cause)}`, { cause });
  }
}
