/** Reads and validates a backup as a stream. Memory is bounded by the longest element, whatever the file claims. */

import { FORMAT, type Header, SIGNATURE, slotOrder } from "./format.ts";
import { LeftOut } from "./left_out.ts";
import { usersFromJson } from "./users.ts";
import { ContentParser, type LineContent } from "../content.ts";
import { type Content, type Entry, NO_VALUE, sizesOf } from "../entry.ts";
import { bytesField, expiryField, FieldError, type Fields, fromLine, integerField } from "../json.ts";
import { HIGHEST_LIMITS, limitViolation } from "../limits.ts";
import { DATABASES_MAX, spaceNumber, spaceWithNumber } from "../../platform/spaces.ts";
import { redisFileAdvice } from "../redis_files.ts";
import { isKeySpace, rowName, Space } from "../../keyspace/rows.ts";
import { bytesFromBinary, joined, readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { MSN_MAX } from "../../platform/limits.ts";
import { DiskError, type DiskFile } from "../../platform/ports.ts";
import { type Line, lineBatches } from "../../platform/text_input.ts";
import { RAISED_VERSION_MAX } from "../../ring/ring.ts";
import { newSha256 } from "../../platform/sha256.ts";
import { sliceIn } from "../../keyspace/transit/slices.ts";

/** A key of a backup, or a part of one. It may also be a row of `Space.System`, such as a function library. */
export type SavedKey = Entry;

/** Facts about a complete backup. */
export interface Summary extends Header {
  /** The number of keys. Unlike the counts in the file, it leaves out the rows of function libraries. */
  readonly keys: number;
  /** An upper bound on the versions that the cluster had given out when the backup ended. */
  readonly versions: number;
  /**
   * The Unix time at which the upper bound `versions` was measured, if that was later than the backup's moment, `atMs`.
   */
  readonly versionsAtMs?: number;
  /** The highest database that has keys. */
  readonly highestDatabase: number;
  readonly longestKeyBytes: number;
  readonly leftOut: LeftOut;
}

type Bytes = Uint8Array<ArrayBuffer>;
type Chunks = AsyncIterable<Bytes> | Iterable<Bytes>;

/**
 * The compressed bytes that are decompressed in one step. Deflate expands at most 1032 times, so a step gives about 4
 * MiB at most.
 */
const INFLATE_BYTES = 2 ** 12;
/** The last time that a `Date` can hold. */
const DATE_MS_MAX = 8.64e15;
/**
 * The most memory for remembering the keys that a backup file has out of sorted order. They are remembered to detect
 * duplicates.
 */
const UNORDERED_BYTES_MAX = 16 * 2 ** 20;
const SET_ENTRY_BYTES = 64;

/** Whether the file begins as a backup does. It may be corrupt further on. */
export async function hasSignature(chunks: Chunks): Promise<boolean> {
  let start = "";
  try {
    for await (const chunk of decompressed(chunks)) {
      start += readBinary(chunk.subarray(0, SIGNATURE.length));
      if (start.length >= SIGNATURE.length) break;
    }
  } catch {
    // It is not gzip, or is cut off within the signature.
  }
  return start.startsWith(SIGNATURE);
}

/**
 * Yields the keys of a backup in batches, and returns its summary. A restore can write all that this function accepts into
 * a cluster with the highest limits.
 *
 * @throws KvError `invalid` if anything is missing or malformed
 */
export async function* parseBackup(
  chunks: Chunks,
  name: string,
  openScratch: () => DiskFile,
  afterSlot?: () => Promise<void>,
): AsyncGenerator<SavedKey[], Summary> {
  using contents = new ContentParser(openScratch);
  const parser = new Parser(contents);
  try {
    for await (const lines of lineBatches(decompressed(chunks), "the uncompressed text")) {
      const slotsBefore = parser.slots;
      yield* parser.take(lines);
      if (parser.slots > slotsBefore) await afterSlot?.();
    }
    return parser.summary();
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    throw new KvError("invalid", `${name} is no complete backup: ${cause.message}`, {}, { cause });
  }
}

async function* decompressed(chunks: Chunks): AsyncGenerator<Uint8Array> {
  let start = "";
  async function* pieces(): AsyncGenerator<Bytes> {
    for await (const chunk of chunks) {
      start ||= readBinary(chunk.subarray(0, SIGNATURE.length));
      for (let from = 0; from < chunk.length; from += INFLATE_BYTES) {
        yield chunk.subarray(from, from + INFLATE_BYTES);
      }
    }
  }
  try {
    yield* ReadableStream.from(pieces()).pipeThrough(new DecompressionStream("gzip"));
  } catch (cause) {
    // The copy of a pipe could not be written, which says nothing about the backup.
    if (cause instanceof DiskError) throw cause;
    throw new KvError("invalid", whyNotGzip(start, cause), {}, { cause });
  }
}

function whyNotGzip(start: string, cause: unknown): string {
  if (start === "") return "it is empty";
  if (start === SIGNATURE) return "it has been uncompressed. Compress it again with gzip";
  if (start.startsWith('{"key')) return "it looks like the output of kv export, which kv import reads";
  return start.startsWith("\x1f")
    ? `it is cut off or corrupt (${messageOf(cause)})`
    : `it is ${redisFileAdvice(start) ?? "not a gzip file"}`;
}

/** Checks the lines of a backup, in order. */
class Parser {
  /** The number of slots that are complete. */
  slots = 0;
  #header: Header | undefined;
  #order: readonly number[] = [];
  #hasEnded = false;
  #leftOut = new LeftOut();
  #functionRows = 0;
  readonly #totals = {
    keys: 0,
    versions: 0,
    highestDatabase: 0,
    longestKeyBytes: 0,
  };
  #slot = newSlot();
  /** The further slices of the key in the latest line, if it has any. */
  #further: Iterable<Content> | undefined;

  constructor(private readonly contents: ContentParser) {}

  /** Yields the keys among the lines, in batches. */
  *take(lines: readonly Line[]): Generator<SavedKey[]> {
    const keys: SavedKey[] = [];
    for (const line of lines) {
      const key = fromLine(line, (fields) => this.#takeLine(fields, line));
      if (key === undefined) continue;
      keys.push(key);
      if (this.#further === undefined) continue;
      yield keys.splice(0);
      for (const content of this.#further) yield [{ ...key, ...content }];
    }
    this.#hashLines();
    yield keys;
  }

  summary(): Summary {
    if (this.#header === undefined || !this.#hasEnded) throw new KvError("invalid", "its end is missing");
    const keys = this.#totals.keys - this.#functionRows;
    return { ...this.#header, ...this.#totals, keys, leftOut: this.#leftOut };
  }

  #takeLine(fields: Fields, line: Line): SavedKey | undefined {
    if (this.#hasEnded) throw new FieldError("it comes after the end of the backup");
    if (this.#header === undefined) this.#takeHeader(fields);
    else if ("key" in fields || "keyBase64" in fields || "space" in fields) {
      return this.#takeKey(fields, line);
    } else if (this.contents.unfinished !== undefined) {
      throw new FieldError(`the line before it ${this.contents.unfinished}, but the key ends`);
    } else if ("end" in fields) this.#takeEnd(fields);
    else this.#takeSlotEnd(fields);
    return undefined;
  }

  #takeHeader(fields: Fields): void {
    const { kvBackup, clusterId, users } = fields;
    if (typeof kvBackup === "number" && kvBackup > FORMAT) {
      throw new FieldError(`it has format ${kvBackup}, and this kv reads up to ${FORMAT}: use a newer kv`);
    }
    const isFormat = typeof kvBackup === "number" && Number.isInteger(kvBackup) && kvBackup >= 1;
    if (!isFormat || typeof clusterId !== "string") {
      throw new FieldError("not the header of a backup");
    }
    const slots = integerField(fields, "slots", 1, MSN_MAX);
    const atMs = integerField(fields, "atMs", 0, DATE_MS_MAX);
    this.#header = {
      clusterId,
      slots,
      atMs,
      isOfOneMoment: fields["oneMoment"] === true,
      users: users === undefined ? undefined : usersFromJson(users),
    };
    this.#order = slotOrder(slots);
  }

  #takeKey(fields: Fields, line: Line): SavedKey | undefined {
    // Format 1 has the other databases as spaces, too.
    const isRow = "space" in fields;
    const space = isRow
      ? spaceWithNumber(integerField(fields, "space", 1, spaceNumber(Space.System)))
      : "db" in fields
      ? integerField(fields, "db", 0, DATABASES_MAX - 1)
      : 0;
    if (!isKeySpace(space)) throw new FieldError(`there is no database ${space}`);
    const key = bytesField(fields, isRow ? "row" : "key");
    const name = rowName(space, readBinary(key));
    this.#slot.unhashed.push(line.text());
    const content = this.contents.parse(fields, name);
    if (content === undefined) return undefined;
    const { value, part, further } = isRow ? joinedString(content) : content;
    this.#further = further;
    if (part !== undefined && isRow) throw new FieldError('a line with "space" is not a string');
    // The limit of values does not apply to function libraries.
    const sizes = sizesOf({ key, part, value: space === Space.System ? NO_VALUE : value });
    const violation = limitViolation(HIGHEST_LIMITS, sizes);
    if (violation !== undefined) throw new FieldError(violation);
    const totals = this.#totals;
    if ("version" in fields) this.#noteVersion(fields, "version");
    totals.longestKeyBytes = Math.max(totals.longestKeyBytes, key.length, sizes.nameBytes ?? 0);
    if (part?.isFirst ?? true) {
      this.#checkUnique(name);
      if (space === Space.System) this.#functionRows++;
      else totals.highestDatabase = Math.max(totals.highestDatabase, space);
      this.#slot.keys++;
    }
    return { space, key, value, part, expiresMs: expiryField(fields) };
  }

  /**
   * Refuses a repeated key: a small file can expand to endless repetitions. kv writes the keys of a slot in ascending
   * order, which needs no memory to check. Keys that an editor has moved are remembered, up to a limit.
   */
  #checkUnique(name: string): void {
    const slot = this.#slot;
    if (name > slot.highest) {
      slot.highest = name;
      return;
    }
    if (name === slot.highest || slot.unordered.has(name)) throw new FieldError("the key occurs twice");
    slot.unordered.add(name);
    slot.unorderedBytes += name.length + SET_ENTRY_BYTES;
    if (slot.unorderedBytes > UNORDERED_BYTES_MAX) throw new FieldError("the keys of a slot are not sorted");
  }

  #takeSlotEnd({ slot, keys, sha256 }: Fields): void {
    const expected = this.#order[this.slots];
    if (expected === undefined) throw new FieldError("expected the end of the backup");
    if (slot !== expected) throw new FieldError(`expected a key, or the end of slot ${expected}`);
    this.#hashLines();
    if (keys !== this.#slot.keys || sha256 !== this.#slot.hash.digest("hex")) {
      throw new FieldError(`slot ${expected} does not match its checksum`);
    }
    this.#totals.keys += this.#slot.keys;
    this.#slot = newSlot();
    this.slots++;
  }

  #takeEnd(fields: Fields): void {
    if (this.slots < this.#order.length) {
      throw new FieldError(`the backup ends after ${this.slots} of ${this.#order.length} slots`);
    }
    if (this.#slot.keys > 0 || fields["keys"] !== this.#totals.keys) {
      throw new FieldError("the number of keys does not match");
    }
    this.#noteVersion(fields, "versions");
    this.#leftOut = LeftOut.fromJson(fields);
    this.#hasEnded = true;
  }

  #noteVersion(fields: Fields, name: string): void {
    this.#totals.versions = Math.max(
      this.#totals.versions,
      integerField(fields, name, 0, RAISED_VERSION_MAX),
    );
  }

  /** Adds the pending lines to the slot's checksum. One update for many lines costs far less than one for each. */
  #hashLines(): void {
    const { hash, unhashed } = this.#slot;
    if (unhashed.length > 0) hash.update(unhashed.splice(0).join("\n") + "\n");
  }
}

/** Joins the slices of a string, for a row that is needed whole, such as the code of a function library. */
function joinedString(content: LineContent): LineContent {
  if (content.part?.type !== "string") return content;
  const slices = [content, ...content.further ?? []].map(({ part }) => bytesFromBinary(sliceIn(part!)));
  return { value: joined(slices) };
}

function newSlot() {
  return {
    keys: 0,
    hash: newSha256(),
    unhashed: [] as string[],
    highest: "",
    unordered: new Set<string>(),
    unorderedBytes: 0,
  };
}
