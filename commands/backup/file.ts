/**
 * The file of a backup: gzip, and in it lines of JSON, so that people can read it with `zcat`. The first line tells of which
 * cluster it is. Then come the keys of each slot, and behind them their number and a checksum. The last line tells that
 * nothing is missing.
 */

import { createHash } from "node:crypto";
import { field } from "../export.ts";
import { jsonLine, LINE_BYTES_MAX } from "../framework/io.ts";
import { KEYS_AT_ONCE } from "../import/puts.ts";
import type { Imported } from "../import/source.ts";
import type { Listed } from "../../core/client/api.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { restBehind } from "../../core/platform/own_time.ts";
import { systemClock } from "../../core/platform/system.ts";
import { jsonField } from "../../core/platform/text.ts";

interface Head {
  readonly clusterId: string;
  readonly slots: number;
  /** When the backup was begun, in milliseconds since 1970. */
  readonly atMs: number;
}

/** All versions that the cluster had given until then are below `versions`. */
interface End {
  readonly keys: number;
  readonly versions: number;
}

const FORMAT = 1;
/** Lines with a key begin so. */
const ENTRY_BEGIN = '{"key';
/** A step writes so many. In between, the next slot comes in, and servers get the processor. */
const LINES_AT_ONCE = 64;
const encoder = new TextEncoder();

/** The order of the slots in the file. Those that follow each other belong to different nodes, which so take turns. */
export function slotsInTurn(slots: number): readonly number[] {
  const step = Math.ceil(slots / 4);
  return Array.from({ length: slots }, (_, slot) => slot).sort((a, b) => a % step - b % step || a - b);
}

/** Writes a backup beside the file, which it replaces only when it is complete and on the disk. */
export class BackupWriter {
  readonly #lines: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly #written: Promise<void>;
  #keys = 0;

  private constructor(private readonly path: string, file: Deno.FsFile) {
    const gzip = new CompressionStream("gzip");
    this.#lines = gzip.writable.getWriter();
    this.#written = gzip.readable.pipeTo(file.writable);
    this.#written.catch(() => {});
  }

  static async open(path: string, head: Head): Promise<BackupWriter> {
    const file = await Deno.open(`${path}.new`, { write: true, create: true, truncate: true, mode: 0o600 });
    const writer = new BackupWriter(path, file);
    await writer.#write(jsonLine({ kvBackup: FORMAT, ...head }));
    return writer;
  }

  /** Writes a slot. They come as in {@link slotsInTurn}. */
  async slot(slot: number, entries: readonly Listed[], atMs: number): Promise<void> {
    const hash = createHash("sha256");
    for (let from = 0; from < entries.length; from += LINES_AT_ONCE) {
      await systemClock.sleep(0);
      const text = entries.slice(from, from + LINES_AT_ONCE).map((entry) => lineOf(entry, atMs)).join("");
      hash.update(text);
      await this.#write(text);
    }
    this.#keys += entries.length;
    await this.#write(jsonLine({ slot, keys: entries.length, sha256: hash.digest("hex") }));
  }

  async end(versions: number): Promise<void> {
    await this.#write(jsonLine({ end: true, keys: this.#keys, versions }));
    await this.#lines.close();
    await this.#written;
    using file = await Deno.open(`${this.path}.new`, { write: true });
    await file.syncData();
    await Deno.rename(`${this.path}.new`, this.path);
  }

  async #write(text: string): Promise<void> {
    await Promise.race([this.#lines.write(encoder.encode(text)), this.#written]);
  }
}

/** Reads all of a backup, and rests behind each slot for so many times as long. Rejects if anything is missing. */
export async function verifyBackup(path: string, restTimes = 0): Promise<Head & End> {
  const slots = linesOfSlots(path);
  for (;;) {
    const startMs = systemClock.monotonicMs();
    const next = await slots.next();
    if (next.done) return next.value;
    await restBehind(systemClock, startMs, restTimes);
  }
}

/** Gives the keys of each slot when its checksum has proved right. Throws if anything is missing. */
export async function* readBackup(path: string): AsyncGenerator<Imported[]> {
  for await (const lines of linesOfSlots(path)) {
    for (let from = 0; from < lines.length; from += KEYS_AT_ONCE) {
      const entries = lines.slice(from, from + KEYS_AT_ONCE).map(entryOf);
      yield entries.filter(({ ttlMs }) => ttlMs === undefined || ttlMs > 0);
    }
  }
}

function lineOf({ key, value, version, ttlMs }: Listed, atMs: number): string {
  const expiresMs = ttlMs === undefined ? undefined : atMs + ttlMs;
  return jsonLine({ ...jsonField("key", key), ...jsonField("value", value), version, expiresMs });
}

function entryOf(line: string): Imported {
  const document = JSON.parse(line);
  const { expiresMs } = document as { readonly expiresMs?: number };
  const time = expiresMs === undefined ? {} : { ttlMs: expiresMs - systemClock.wallMs() };
  return { key: field(document, "key"), value: field(document, "value"), ...time };
}

async function* linesOfSlots(path: string): AsyncGenerator<string[], Head & End> {
  const damaged = (why: string) => new KvError("invalid", `${path} is no complete backup: ${why}`);
  let head: Head | undefined;
  let end: End | undefined;
  let order: readonly number[] = [];
  let [slots, keys] = [0, 0];
  let lines: string[] = [];
  for await (const some of textLines(path, damaged)) {
    for (const line of some) {
      if (head !== undefined && end === undefined && line.startsWith(ENTRY_BEGIN)) {
        lines.push(line);
        continue;
      }
      const document = parsed(line, damaged);
      if (head === undefined) {
        if (document["kvBackup"] !== FORMAT) throw damaged("it does not begin as one of this version of kv");
        head = document as unknown as Head;
        order = slotsInTurn(head.slots);
      } else if (end !== undefined) {
        throw damaged("something stands behind its end");
      } else if ("end" in document) {
        end = document as unknown as End;
      } else {
        const isRight = document["slot"] === order[slots++] && document["keys"] === lines.length &&
          document["sha256"] === sha256Of(lines);
        if (!isRight) throw damaged(`slot ${document["slot"]} is not as it was written`);
        keys += lines.length;
        yield lines;
        lines = [];
      }
    }
  }
  if (head === undefined || end === undefined) throw damaged("its end is missing");
  if (slots !== head.slots || keys !== end.keys) throw damaged(`it has ${slots} slots with ${keys} keys`);
  return { ...head, ...end };
}

/** In steps: all lines of a slot may be more than a string holds. */
function sha256Of(lines: readonly string[]): string {
  const hash = createHash("sha256");
  for (let from = 0; from < lines.length; from += LINES_AT_ONCE) {
    hash.update(lines.slice(from, from + LINES_AT_ONCE).join("\n") + "\n");
  }
  return hash.digest("hex");
}

/** Gives many at a time: to wait for each line would cost more than to read it. */
async function* textLines(path: string, damaged: (why: string) => KvError): AsyncIterable<string[]> {
  const file = await Deno.open(path);
  const bytes = file.readable.pipeThrough(new DecompressionStream("gzip"));
  let rest = "";
  try {
    for await (const piece of bytes.pipeThrough(new TextDecoderStream())) {
      const lines = piece.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop()!;
      if (rest.length > LINE_BYTES_MAX) throw damaged(`a line has more than ${LINE_BYTES_MAX} bytes`);
      yield lines;
    }
    if (rest !== "") yield [rest];
  } catch (error) {
    throw error instanceof KvError ? error : damaged(messageOf(error));
  }
}

function parsed(line: string, damaged: (why: string) => KvError): Readonly<Record<string, unknown>> {
  try {
    return JSON.parse(line);
  } catch {
    throw damaged("a line is no JSON");
  }
}
