/** Writes a backup to a temporary file, which replaces the target only when it is complete and synced. */

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { type Header } from "./format.ts";
import { BackupFile } from "./reader.ts";
import { userToJson } from "./users.ts";
import { partToJson } from "../collections/json.ts";
import type { Part } from "../collections/parts.ts";
import { type Fields, keyFields } from "../json.ts";
import { jsonLine } from "../../platform/escapes.ts";
import { quietly } from "../../../commands/framework/io.ts";
import type { SavedRow } from "../../client/api.ts";
import { Space } from "../../keyspace/rows.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { systemClock, systemRandom } from "../../platform/system.ts";
import { jsonField } from "../../platform/text.ts";

/** The size of one step. Between steps servers on this machine get the CPU. */
const STEP_LINES = 64, STEP_CHARS = 2 ** 20;
/** The signals after which the temporary file is removed, with the usual exit codes. */
const SIGNALS = [["SIGINT", 130], ["SIGTERM", 143]] as const;
const encoder = new TextEncoder();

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

/** Disposing of it before {@link BackupWriter.end} has resolved removes the temporary file. */
export class BackupWriter implements AsyncDisposable {
  /** Unique, so that it overwrites no file, and two backups to one path do not mix. */
  readonly #temporary: string;
  readonly #lines: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly #written: Promise<void>;
  readonly #cleanUp = new DisposableStack();
  #keys = 0;

  /** @throws KvError `invalid` if the directory is missing or not writable */
  constructor(private readonly path: string) {
    this.#temporary = `${path}.${systemRandom.uuid().slice(0, 8)}.partial`;
    const file = create(this.#temporary, path);
    const gzip = new CompressionStream("gzip");
    this.#lines = gzip.writable.getWriter();
    this.#written = gzip.readable.pipeTo(file.writable);
    this.#written.catch(() => {}); // the next write reports it
    this.#cleanUp.defer(() => quietly(() => Deno.removeSync(this.#temporary)));
    for (const [signal, exitCode] of SIGNALS) {
      const stop = () => {
        this.#cleanUp.dispose();
        Deno.exit(exitCode);
      };
      Deno.addSignalListener(signal, stop);
      this.#cleanUp.defer(() => Deno.removeSignalListener(signal, stop));
    }
  }

  get keys(): number {
    return this.#keys;
  }

  async header(format: number, { clusterId, slots, atMs, isOfOneMoment, users }: Header): Promise<void> {
    const fields = { clusterId, slots, atMs, oneMoment: isOfOneMoment, users: users?.map(userToJson) };
    await this.#write(jsonLine({ kvBackup: format, ...fields }));
  }

  /** Slots must come in `slotOrder`, and their rows sorted by space and key. */
  async slot(
    slot: number,
    rows: Iterable<SavedRow>,
    partsOf: (row: SavedRow) => AsyncIterable<Part>,
  ): Promise<void> {
    const hash = createHash("sha256");
    let [keys, lines, text] = [0, 0, ""];
    const add = (line: string) => (text += line).length >= STEP_CHARS || ++lines >= STEP_LINES;
    const step = async () => {
      hash.update(text);
      await this.#write(text);
      [lines, text] = [0, ""];
      await systemClock.sleep(0);
    };
    for (const row of rows) {
      keys++;
      if (row.type === undefined) {
        if (add(lineOf(row, jsonField("value", row.value)))) await step();
      } else for await (const part of partsOf(row)) if (add(lineOf(row, partToJson(part)))) await step();
    }
    hash.update(text);
    this.#keys += keys;
    await this.#write(text + jsonLine({ slot, keys, sha256: hash.digest("hex") }));
  }

  /** Resolves when the backup is at its path, and would survive a power failure. */
  async end(versions: number): Promise<void> {
    await this.#write(jsonLine({ end: true, keys: this.#keys, versions }));
    await Promise.all([this.#lines.close(), this.#written]).catch((cause) => this.#fail(cause));
    await sync(this.#temporary);
    await Deno.rename(this.#temporary, this.path);
    // A directory that is writable but not readable cannot be opened, and some file systems cannot sync one.
    await sync(dirname(this.path)).catch(() => {});
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.#lines.abort(), this.#written]);
    this.#cleanUp.dispose();
  }

  async #write(text: string): Promise<void> {
    await this.#lines.write(encoder.encode(text)).catch((cause) => this.#fail(cause));
  }

  #fail(cause: unknown): never {
    throw new Error(`${this.path} was not written, and is unchanged: ${messageOf(cause)}`, { cause });
  }
}

function create(temporary: string, path: string): Deno.FsFile {
  try {
    return Deno.openSync(temporary, { write: true, createNew: true, mode: 0o600 });
  } catch (cause) {
    const why = cause instanceof Deno.errors.NotFound
      ? `there is no directory ${dirname(path)}`
      : messageOf(cause);
    throw new KvError("invalid", `${path} cannot be written: ${why}`, {}, { cause });
  }
}

async function sync(path: string): Promise<void> {
  using file = await Deno.open(path);
  await file.sync();
}

function lineOf({ space, key, version, expiresMs }: SavedRow, content: Fields): string {
  const name = space === Space.System ? { space, ...jsonField("row", key) } : keyFields(space, key);
  return jsonLine({ ...name, ...content, version, expiresMs });
}
