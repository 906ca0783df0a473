/** Writes a backup to a temporary file, which replaces the target only when it is complete and synced. */

import { type Header } from "./format.ts";
import { userToJson } from "./users.ts";
import { type Content, linesOf } from "../content.ts";
import { keyFields } from "../json.ts";
import { jsonLine } from "../../platform/escapes.ts";
import type { SavedRow } from "../../client/api.ts";
import { Space } from "../../keyspace/rows.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { DiskError, type DiskFile, type World } from "../../platform/ports.ts";
import { newSha256 } from "../../platform/sha256.ts";
import { jsonField } from "../../platform/text.ts";

/** The size of one step. Between steps servers on this machine get the CPU. */
const STEP_LINES = 1024, STEP_CHARS = 2 ** 20;
const OWNER_ONLY = 0o600;
const encoder = new TextEncoder();

/** Disposing of it before {@link BackupWriter.end} has resolved removes the temporary file. */
export class BackupWriter implements AsyncDisposable {
  /** Unique, so that it overwrites no file, and two backups to one path do not mix. */
  readonly #temporary: string;
  readonly #lines: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly #written: Promise<void>;
  readonly #file: DiskFile;
  readonly #directory: string;
  #keys = 0;
  /** The keys, and the rows of function libraries. */
  #rows = 0;

  /** @throws KvError `invalid` if the directory is missing or not writable */
  constructor(
    private readonly world: Pick<World, "clock" | "disk" | "random">,
    private readonly path: string,
  ) {
    this.#directory = path.includes("/") ? path.slice(0, path.lastIndexOf("/")) || "/" : ".";
    this.#temporary = `${path}.${world.random.uuid().slice(0, 8)}.partial`;
    this.#file = this.#create();
    const gzip = new CompressionStream("gzip");
    this.#lines = gzip.writable.getWriter();
    let offset = 0;
    const write = (bytes: Uint8Array) => {
      this.#file.write(bytes, offset);
      offset += bytes.length;
    };
    this.#written = gzip.readable.pipeTo(new WritableStream({ write }));
    this.#written.catch(() => {}); // the next write reports it
  }

  get keys(): number {
    return this.#keys;
  }

  async header(format: number, { clusterId, slots, atMs, isOfOneMoment, users }: Header): Promise<void> {
    const fields = { clusterId, slots, atMs, oneMoment: isOfOneMoment, users: users?.map(userToJson) };
    await this.#write(jsonLine({ kvBackup: format, ...fields }));
  }

  /** Slots must come in `slotOrder`, and their rows sorted by space and key. `read` is for rows with a type. */
  async slot(
    slot: number,
    rows: Iterable<SavedRow>,
    read: (row: SavedRow) => AsyncIterable<Content>,
  ): Promise<void> {
    const hash = newSha256();
    let [keys, lines, text] = [0, 0, ""];
    const add = (line: string) => (text += line).length >= STEP_CHARS || ++lines >= STEP_LINES;
    const step = async () => {
      hash.update(text);
      await this.#write(text);
      [lines, text] = [0, ""];
      await this.world.clock.sleep(0);
    };
    for (const row of rows) {
      keys++;
      if (row.space !== Space.System) this.#keys++;
      if (row.type === undefined) {
        for (const line of linesOfRow(row, row)) if (add(line)) await step();
        continue;
      }
      for await (const content of read(row)) {
        for (const line of linesOfRow(row, content)) if (add(line)) await step();
      }
    }
    hash.update(text);
    this.#rows += keys;
    await this.#write(text + jsonLine({ slot, keys, sha256: hash.digest("hex") }));
  }

  /** Resolves when the backup is at its path, and would survive a power failure. */
  async end(versions: number): Promise<void> {
    await this.#write(jsonLine({ end: true, keys: this.#rows, versions }));
    await Promise.all([this.#lines.close(), this.#written]).catch((cause) => this.#fail(cause));
    await this.#file.sync().catch((cause) => this.#fail(cause));
    await this.world.disk.rename(this.#temporary, this.path);
    // A directory that is writable but not readable cannot be opened, and some file systems cannot sync one.
    await this.world.disk.syncDirectory(this.#directory).catch(() => {});
  }

  /** Never throws. */
  removeTemporary(): void {
    try {
      this.world.disk.remove(this.#temporary);
    } catch {
      // It has been renamed, or the disk has failed.
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.#lines.abort(), this.#written]);
    this.#file.close();
    this.removeTemporary();
  }

  #create(): DiskFile {
    try {
      return this.world.disk.open(this.#temporary, "new", OWNER_ONLY);
    } catch (cause) {
      const isMissing = cause instanceof DiskError && cause.fault === "not-found";
      const why = isMissing ? `there is no directory ${this.#directory}` : messageOf(cause);
      throw new KvError("invalid", `${this.path} cannot be written: ${why}`, {}, { cause });
    }
  }

  async #write(text: string): Promise<void> {
    await this.#lines.write(encoder.encode(text)).catch((cause) => this.#fail(cause));
  }

  #fail(cause: unknown): never {
    throw new Error(`${this.path} was not written, and is unchanged: ${messageOf(cause)}`, { cause });
  }
}

function linesOfRow({ space, key, version, expiresMs }: SavedRow, content: Content): Iterable<string> {
  const name = space === Space.System ? { space, ...jsonField("row", key) } : keyFields(space, key);
  return linesOf(name, content, { version, expiresMs });
}
