/** Writes the lines of a backup, and compresses them. */

import { FORMAT, type Header } from "./format.ts";
import { LeftOut } from "./left_out.ts";
import { userToJson } from "./users.ts";
import { ContentWriter } from "../content.ts";
import type { Content } from "../entry.ts";
import { keyFields } from "../json.ts";
import { jsonLine } from "../../platform/escapes.ts";
import type { SavedRow } from "../../client/api.ts";
import { isBookkeeping } from "../../keyspace/stamps.ts";
import { Space } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import type { Clock } from "../../platform/ports.ts";
import { newSha256 } from "../../platform/sha256.ts";
import { spaceNumber } from "../../platform/spaces.ts";
import { jsonField } from "../../platform/text.ts";
import { readStored, smallContentOf, type Stored } from "../collections/stored.ts";
import { bytesOfItems, type Part } from "../../keyspace/transit/parts.ts";
import { VALUE_BYTES_MAX } from "../../platform/limits.ts";

/** The most lines that are written in one step. Between steps, servers on this machine get the CPU. */
const STEP_LINES = 1024;
const STEP_CHARS = 2 ** 20;
/** A longer string is not worth trying as ASCII first. */
const PLAIN_BYTES_MAX = 1024;
const encoder = new TextEncoder();

/** Takes the compressed bytes of a backup. Its errors say what has become of the backup. */
export interface BackupOutput {
  write(bytes: Uint8Array): void;
  /** Completes the output. It is called after the last write, and only if the backup is complete. */
  finish(): Promise<void>;
}

export class BackupWriter implements AsyncDisposable {
  readonly #lines: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly #written: Promise<void>;
  readonly #contents = new ContentWriter();
  #keys = 0;
  /** The number of keys and rows of function libraries written so far. */
  #rows = 0;

  constructor(private readonly clock: Clock, private readonly output: BackupOutput) {
    const gzip = new CompressionStream("gzip");
    this.#lines = gzip.writable.getWriter();
    this.#written = gzip.readable.pipeTo(new WritableStream({ write: (bytes) => output.write(bytes) }));
    this.#written.catch(() => {}); // the next write reports it
  }

  get keys(): number {
    return this.#keys;
  }

  async header({ clusterId, slots, atMs, users }: Omit<Header, "isOfOneMoment">): Promise<void> {
    const fields = { clusterId, slots, atMs, oneMoment: true, users: users?.map(userToJson) };
    await this.#write(jsonLine({ kvBackup: FORMAT, ...fields }));
  }

  /**
   * Writes the keys of a slot, and its checksum. Slots must come in `slotOrder`, and their rows sorted by space and
   * key. `storedOf` adds its pages to a row with a type.
   */
  async slot(
    slot: number,
    rows: Iterable<SavedRow>,
    storedOf: (row: SavedRow) => Stored,
  ): Promise<void> {
    const hash = newSha256();
    let keys = 0;
    let lines = 0;
    let text = "";
    const add = (line: string) => (text += line).length >= STEP_CHARS || ++lines >= STEP_LINES;
    const step = async () => {
      const bytes = encoder.encode(text);
      hash.update(bytes);
      await this.#lines.write(bytes);
      lines = 0;
      text = "";
      await this.clock.nextSlice();
    };
    for (const row of rows) {
      if (row.space === Space.System && isBookkeeping(readBinary(row.key))) continue;
      keys++;
      if (row.space !== Space.System) this.#keys++;
      const whole = row.type === undefined ? row : smallContentOf(storedOf(row));
      if (whole !== undefined) {
        for (const line of this.#linesOf(row, whole)) if (add(line)) await step();
        continue;
      }
      for await (const content of readStored(storedOf(row), this.clock.wallMs())) {
        for (const line of this.#linesOf(row, content)) if (add(line)) await step();
      }
    }
    hash.update(text);
    this.#rows += keys;
    await this.#write(text + jsonLine({ slot, keys, sha256: hash.digest("hex") }));
  }

  async end(versions: number, leftOut = new LeftOut()): Promise<void> {
    await this.#write(jsonLine({ end: true, keys: this.#rows, versions, ...leftOut.toJson() }));
    await Promise.all([this.#lines.close(), this.#written]);
    await this.output.finish();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.#lines.abort(), this.#written]);
  }

  #write(text: string): Promise<void> {
    return this.#lines.write(encoder.encode(text));
  }

  #linesOf(row: SavedRow, content: Content): Iterable<string> {
    const plain = plainLine(row, content);
    if (plain !== undefined) return [plain];
    const { space, key, version, expiresMs } = row;
    const name = space === Space.System
      ? { space: spaceNumber(space), ...jsonField("row", key) }
      : keyFields(space, key);
    return this.#contents.lines(name, content, { version, expiresMs });
  }
}

/**
 * Returns the line of a small key that is all ASCII, or undefined for any other. Such bytes need no decoding, so this
 * makes the same line as `ContentWriter` at a fraction of the cost.
 */
function plainLine(
  { space, key, version, expiresMs }: SavedRow,
  { value, part }: Content,
): string | undefined {
  if (space === Space.System || value.length > PLAIN_BYTES_MAX) return undefined;
  const members = part && plainMembers(part);
  if (part !== undefined && members === undefined) return undefined;
  const line = JSON.stringify({
    db: space || undefined,
    key: readBinary(key),
    value: part === undefined ? readBinary(value) : undefined,
    type: part?.type,
    members,
    version,
    expiresMs,
  });
  return /[\x7f-\xff]/.test(line) ? undefined : `${line}\n`;
}

/** Returns the members of a small hash, list or set as its line has them, unless they need more than their words. */
function plainMembers({ type, items, isLast }: Part): unknown[] | undefined {
  if (!isLast || bytesOfItems(items) > VALUE_BYTES_MAX) return undefined;
  if (type === "list" || type === "set") return items.map(({ words }) => words[0]);
  const isPlainHash = type === "hash" && items.every(({ expiresMs }) => expiresMs === undefined);
  return isPlainHash ? items.map(({ words }) => words) : undefined;
}
