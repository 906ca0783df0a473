/** A store in a directory, which several machines may share. */

import { PROBE } from "./probe.ts";
import type { Store, StoredObject } from "./store.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { type Clock, DiskError, type DiskFault, type Random } from "../../platform/ports.ts";
import type { SharedFiles } from "./shared_files.ts";

/** The subdirectory for files that are being written. Listings skip names that begin with a dot. */
const UNFINISHED = ".unfinished";
/** An unfinished file of this age was left by a crash. */
const ABANDONED_MS = 3_600_000;
/** A call fails after this long, though the file system may still carry it out. */
const TIMEOUT_MS = 60_000;
/** The most files that a listing examines at once. */
const STATS_MAX = 64;

export interface DirectoryWorld {
  readonly clock: Clock;
  readonly random: Random;
  readonly files: SharedFiles;
}

/**
 * A store whose objects are files. Each is written and fsynced under another name, and then linked, which fails if the
 * name is taken. The directory itself is never created: it may be a mount that is missing.
 */
export class DirectoryStore implements Store {
  readonly isDirectory = true;
  readonly #files: SharedFiles;
  /** The last directory that this store has made durable, with its parents. */
  #durable: string | undefined;
  #hasSwept = false;

  constructor(private readonly world: DirectoryWorld, readonly url: string) {
    this.#files = world.files;
  }

  create(name: string, content: Uint8Array): Promise<boolean> {
    return this.#call(() =>
      this.#withFile(content, async (unfinished) => {
        const directory = parentOf(name);
        if (directory !== this.#durable) await this.#makeDirectories(directory);
        this.#durable = undefined;
        const isNew = await this.#files.link(unfinished, this.#path(name)).then(
          () => true,
          on("exists", false),
        );
        // Whoever has created an existing file may have died before this step.
        await this.#files.syncDirectory(this.#path(directory));
        this.#durable = directory;
        return isNew;
      })
    );
  }

  get(name: string, bytesMax = Infinity): Promise<Uint8Array | undefined> {
    return this.#call(async () => {
      const content = await this.#files.read(this.#path(name), bytesMax).catch(on("not-found", undefined));
      if (content === undefined) await this.#checkRoot();
      return content;
    });
  }

  list(prefix: string, after: string, limit: number): Promise<StoredObject[]> {
    return this.#call(async () => {
      const found: StoredObject[] = [];
      await this.#walk(prefix, after, limit, found);
      if (found.length < limit) await this.#checkRoot();
      return found;
    });
  }

  delete(name: string): Promise<void> {
    return this.#call(async () => {
      await this.#files.remove(this.#path(name)).catch(on("not-found", undefined));
      await this.#checkRoot();
      const directory = parentOf(name);
      await this.#files.syncDirectory(this.#path(directory)).catch(on("not-found", undefined));
      if (directory === this.#durable) this.#durable = undefined;
      // This fails unless the directory is empty.
      if (directory.includes("/")) await this.#files.remove(this.#path(directory)).catch(() => {});
    });
  }

  nowMs(): Promise<number> {
    const timeOf = async (path: string) => (await this.#files.stat(path)).modifiedMs;
    return this.#call(() =>
      this.#withFile(new Uint8Array(0), timeOf).catch(async (error) => {
        on("full", undefined)(error);
        // Not even an empty file fits, and retention needs the time to make room. The probe's content does not matter.
        await this.#files.truncate(this.#path(PROBE)).catch(() => Promise.reject(error));
        return await timeOf(this.#path(PROBE));
      })
    );
  }

  #path(name: string): string {
    return `${this.url}/${name}`;
  }

  async #checkRoot(): Promise<void> {
    const facts = await this.#files.stat(this.url).catch(on("not-found", undefined));
    if (facts?.isDirectory) return;
    throw new KvError(
      "unavailable",
      `the archive's directory ${this.url} does not exist: create or mount it`,
    );
  }

  async #makeDirectories(directory: string): Promise<void> {
    if (directory === "") return;
    await this.#makeDirectories(parentOf(directory));
    await this.#files.makeDirectory(this.#path(directory)).catch(on("exists", undefined));
    await this.#files.syncDirectory(this.#path(parentOf(directory)));
  }

  /** Calls `use` with the path of a temporary file that has this content. */
  async #withFile<T>(content: Uint8Array, use: (path: string) => Promise<T>): Promise<T> {
    const path = this.#path(`${UNFINISHED}/${this.world.random.uuid()}`);
    try {
      await this.#files.writeNew(path, content).catch(async (error) => {
        on("not-found", undefined)(error);
        await this.#checkRoot();
        await this.#makeDirectories(UNFINISHED);
        await this.#files.writeNew(path, content);
      });
      if (!this.#hasSwept) await this.#sweep((await this.#files.stat(path)).modifiedMs);
      return await use(path);
    } finally {
      await this.#files.remove(path).catch(() => {});
    }
  }

  async #sweep(nowMs: number): Promise<void> {
    this.#hasSwept = true;
    for (const name of await this.#files.list(this.#path(UNFINISHED))) {
      const path = this.#path(`${UNFINISHED}/${name}`);
      const facts = await this.#files.stat(path).catch(on("not-found", undefined));
      if (facts === undefined || nowMs - facts.modifiedMs < ABANDONED_MS) continue;
      await this.#files.remove(path).catch(() => {});
    }
  }

  /**
   * Adds the objects below `prefix` that sort after `after` to `found`, in order, up to `limit`. The order is right
   * only if no name in a directory is a prefix of another there.
   */
  async #walk(prefix: string, after: string, limit: number, found: StoredObject[]): Promise<void> {
    const entries = await this.#files.list(this.#path(prefix)).catch(on("not-found", []));
    const names = entries.filter((entry) => !entry.startsWith(".")).map((entry) => prefix + entry)
      .filter((name) => name > after || after.startsWith(`${name}/`)).sort();
    while (names.length > 0 && found.length < limit) {
      const batch = names.splice(0, Math.min(STATS_MAX, limit - found.length));
      const examined = await Promise.all(
        batch.map((name) => this.#files.stat(this.#path(name)).catch(on("not-found", undefined))),
      );
      for (const [i, facts] of examined.entries()) {
        if (facts === undefined || found.length === limit) continue;
        if (facts.isDirectory) await this.#walk(`${batch[i]}/`, after, limit, found);
        else found.push({ name: batch[i]!, bytes: facts.bytes, storedMs: facts.modifiedMs });
      }
    }
  }

  /** Bounds the time of a call, and gives its errors the form that {@link Store} promises. */
  async #call<T>(work: () => Promise<T>): Promise<T> {
    const timeout = Promise.withResolvers<never>();
    const cancel = this.world.clock.after(TIMEOUT_MS, () => {
      timeout.reject(new Error(`its file system has not answered for ${TIMEOUT_MS / 1000} s`));
    });
    try {
      return await Promise.race([work(), timeout.promise]);
    } catch (error) {
      if (error instanceof KvError) throw error;
      const message = `the archive ${this.url} cannot be used: ${messageOf(error)}`;
      const isDenied = /os error (1|13|30)\b/.test(message);
      const isFull = error instanceof DiskError && error.fault === "full";
      const code = isDenied ? "forbidden" : isFull ? "disk-full" : "unavailable";
      throw new KvError(code, message, {}, { cause: error });
    } finally {
      cancel();
    }
  }
}

function parentOf(name: string): string {
  return name.slice(0, Math.max(0, name.lastIndexOf("/")));
}

/** A handler that turns one fault into a result, and throws all other errors again. */
function on<T>(fault: DiskFault, result: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof DiskError && error.fault === fault) return result;
    throw error;
  };
}
