/**
 * What a key holds, in the lines of exports and backups. A string or an element that is too long for a line is cut into
 * pieces. Their lines come first, and the key's line has only its length. commands/manual/formats.md has the fields.
 */

import { type Notation, PartParser, partToJson } from "./collections/json.ts";
import {
  ITEM_WORDS_MAX,
  itemOfRecord,
  largestElement,
  type Part,
  SECTIONS,
} from "../keyspace/transit/parts.ts";
import { type Content, NO_VALUE } from "./entry.ts";
import { bytesField, FieldError, type Fields, integerField } from "./json.ts";
import { bytesFromBinary, ByteWriter, readBinary } from "../platform/bytes.ts";
import { jsonLine } from "../platform/escapes.ts";
import { STRING_BYTES_MAX, VALUE_BYTES_MAX } from "../platform/limits.ts";
import type { Clock, DiskFile } from "../platform/ports.ts";
import { jsonField } from "../platform/text.ts";
import { ValueBuffer } from "./slices/buffer.ts";
import { StreamParser } from "../keyspace/json/stream_parser.ts";
import { JsonError } from "../keyspace/json/text.ts";
import { DOCUMENT, documentParts, isSlice, SLICE_BYTES, sliceIn } from "../keyspace/transit/slices.ts";

export const PIECE_BYTES = 1 << 20;
/**
 * The most pieces, each on a line of its own, into which a file may cut one long value. Tiny pieces would take far more
 * memory than their bytes.
 */
const PIECES_MAX = 1 << 16;
/** The most words of a stream's entry in pieces. Empty ones, too, take memory. */
const PACKED_WORDS_MAX = 20_000_000;

/** Writes the contents of keys as JSON lines, one key after another. */
export class ContentWriter {
  /** The bytes of a string or document in slices that have arrived, and those of them that are not written yet. */
  #length = 0;
  #unwritten = "";

  /**
   * Yields the lines for a string, or for a part. Each line begins with the properties in `name`, which identify the
   * key. Unless it has a piece, it ends with those in `rest`.
   */
  lines(name: Fields, content: Content, rest: Fields, nowMs?: Notation["nowMs"]): Iterable<string> {
    const { part } = content;
    if (part !== undefined && isSlice(part)) return this.#linesOfSlice(name, part, rest);
    if (part !== undefined && part.items[0]!.words.length > ITEM_WORDS_MAX) {
      return packedLines(name, part, rest);
    }
    return linesOf(name, content, rest, nowMs);
  }

  /** The lines of all slices together are those that the whole value would have. */
  *#linesOfSlice(name: Fields, part: Part, rest: Fields): Generator<string> {
    const { type, isFirst, isLast } = part;
    this.#length = (isFirst ? 0 : this.#length) + sliceIn(part).length;
    this.#unwritten = (isFirst ? "" : this.#unwritten) + sliceIn(part);
    if (type === DOCUMENT && this.#length <= VALUE_BYTES_MAX) {
      const whole = { ...part, items: [itemOfRecord([this.#unwritten])] };
      if (isLast) yield* linesOf(name, { value: NO_VALUE, part: whole }, rest);
      return;
    }
    while (this.#unwritten.length >= (isLast ? 1 : PIECE_BYTES)) {
      yield* pieceLines(name, bytesFromBinary(this.#unwritten.slice(0, PIECE_BYTES)));
      this.#unwritten = this.#unwritten.slice(PIECE_BYTES);
    }
    const long = { long: this.#length };
    if (isLast) yield jsonLine({ ...name, ...type === DOCUMENT ? { type, members: [long] } : long, ...rest });
  }
}

function* pieceLines(name: Fields, bytes: Uint8Array): Generator<string> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    yield jsonLine({ ...name, ...jsonField("piece", bytes.subarray(at, at + PIECE_BYTES)) });
  }
}

/**
 * Yields the lines for a stream's entry with more fields than a line can list. Such an entry is alone in its part, and
 * the stream's state follows it.
 */
function* packedLines(name: Fields, { type, items }: Part, rest: Fields): Generator<string> {
  const packed = new ByteWriter();
  for (const word of items[0]!.words) packed.text(word);
  yield* pieceLines(name, packed.take());
  yield jsonLine({ ...name, type, entries: [{ long: packed.length }], more: true, ...rest });
}

/** Reads the entry that {@link packedLines} has written: its ID, and the bytes of its fields and values. */
function unpackedEntry(bytes: Uint8Array): unknown[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const words: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const start = at + Uint32Array.BYTES_PER_ELEMENT;
    at = start > bytes.length ? Infinity : start + view.getUint32(at, true);
    if (at > bytes.length) throw new FieldError("the entry in its pieces is cut off");
    if (words.push(bytes.subarray(start, at)) > PACKED_WORDS_MAX) {
      throw new FieldError(`an entry has over ${PACKED_WORDS_MAX / 2} fields`);
    }
  }
  return words.map((word, i) => i === 0 ? readBinary(word) : word);
}

function* linesOf(
  name: Fields,
  { value, part }: Content,
  rest: Fields,
  nowMs?: Notation["nowMs"],
): Generator<string> {
  if ((part === undefined ? value.length : largestElement(part)) <= VALUE_BYTES_MAX) {
    return yield jsonLine({
      ...name,
      ...part === undefined ? jsonField("value", value) : partToJson(part, { nowMs }),
      ...rest,
    });
  }
  const words: string[] = [];
  const asLong = (word: string) => {
    words.push(word);
    return { long: word.length };
  };
  const content = part === undefined ? { long: value.length } : partToJson(part, { nowMs, element: asLong });
  const bytes = part === undefined ? value : bytesFromBinary(words.join(""));
  yield* pieceLines(name, bytes);
  yield jsonLine({ ...name, ...content, ...rest });
}

/** The content of one line, with the pieces before it. */
export interface LineContent extends Content {
  /** The further slices of a long string or document. They can be read until the next line is parsed. */
  readonly further?: Iterable<Content>;
}

/** Parses the JSON lines of one export or backup into the contents of keys: strings, and parts. */
export class ContentParser implements Disposable {
  readonly #parts: PartParser;
  /** The key whose pieces are being read, and their number. Only the line after them tells what they are. */
  #long: { readonly name: string; pieces: number } | undefined;
  /** The pieces of the latest long value. */
  #buffer: ValueBuffer;

  /** Makes a parser. Give `clock` for an export, whose TTLs count from now. */
  constructor(private readonly openScratch: () => DiskFile, clock?: Clock) {
    this.#buffer = new ValueBuffer(openScratch);
    this.#parts = new PartParser(clock);
  }

  /**
   * The reason why the line parsed last needs a continuation line, as words for an error message. Undefined if its key
   * is complete.
   */
  get unfinished(): string | undefined {
    return this.#long !== undefined ? 'has a "piece"' : this.#parts.isOpen ? 'has "more"' : undefined;
  }

  /**
   * Parses a line into a key's content, or returns undefined if the line has only a piece of a long value. Call it for
   * every line of a key.
   *
   * @param name tells keys apart, with their databases
   * @throws FieldError
   */
  parse(fields: Fields, name: string): LineContent | undefined {
    if (this.#long !== undefined && this.#long.name !== name) {
      throw new FieldError('the line before it has a "piece", but this one does not continue that key');
    }
    const hasContent = "value" in fields || "valueBase64" in fields || "type" in fields;
    if (!hasContent && ("piece" in fields || "pieceBase64" in fields)) {
      return void this.#addPiece(name, bytesField(fields, "piece"));
    }
    if (this.#long !== undefined) return this.#parseLong(fields, name);
    const part = this.#parts.parse(fields, name);
    if (part === undefined) return { part, value: bytesField(fields, "value") };
    if (part.type !== DOCUMENT || sliceIn(part).length <= SLICE_BYTES) return { part, value: NO_VALUE };
    return firstOf(documentParts([sliceIn(part)]).map((slice) => ({ part: slice, value: NO_VALUE })));
  }

  [Symbol.dispose](): void {
    this.#buffer[Symbol.dispose]();
  }

  #addPiece(name: string, piece: Uint8Array): void {
    if (this.#long === undefined) {
      this.#long = { name, pieces: 0 };
      this.#buffer[Symbol.dispose]();
      this.#buffer = new ValueBuffer(this.openScratch);
    }
    if (++this.#long.pieces > PIECES_MAX) throw new FieldError(`the key has over ${PIECES_MAX} pieces`);
    this.#buffer.append(piece);
  }

  #parseLong(fields: Fields, name: string): LineContent {
    this.#long = undefined;
    const buffer = this.#buffer;
    if (!this.#parts.isOpen && isLongDocument(fields, buffer.length)) {
      checkDocument(buffer.fragments());
      return firstOf(buffer.contents(DOCUMENT));
    }
    if (buffer.length > STRING_BYTES_MAX) {
      throw new FieldError(`its pieces have over ${STRING_BYTES_MAX} bytes`);
    }
    let bytes: Uint8Array | undefined;
    let used = 0;
    const lengthIn = (json: Fields) => integerField(json, "long", 0, STRING_BYTES_MAX);
    const resolve = (json: unknown, depth: number): unknown => {
      if (Array.isArray(json)) return depth === 0 ? json : json.map((each) => resolve(each, depth - 1));
      if (typeof json !== "object" || json === null || !("long" in json)) return json;
      bytes ??= buffer.whole();
      return bytes.subarray(used, used += lengthIn(json));
    };
    const members = resolve(fields["members"], 2);
    const resolved = resolve(fields["entries"], 2);
    const entries = Array.isArray(resolved)
      ? resolved.map((entry) => entry instanceof Uint8Array ? unpackedEntry(entry) : entry)
      : resolved;
    const part = this.#parts.parse({ ...fields, members, entries }, name);
    if (part === undefined) used = lengthIn(fields);
    if (used !== buffer.length) {
      throw new FieldError(`it needs ${used} bytes, but the pieces before it have ${buffer.length}`);
    }
    return part === undefined ? firstOf(buffer.contents("string")) : { part, value: NO_VALUE };
  }
}

function firstOf(contents: IteratorObject<Content, undefined>): LineContent {
  return { ...contents.next().value!, further: contents };
}

/** Whether the line has nothing but a document whose text is in pieces of this total length. */
function isLongDocument(fields: Fields, length: number): boolean {
  const { type, members, more = false } = fields;
  if (type !== DOCUMENT || more !== false || !Array.isArray(members) || members.length !== 1) return false;
  return members[0]?.long === length && SECTIONS.every((name) => name === "members" || !(name in fields));
}

function checkDocument(fragments: Iterable<string>): void {
  const ignore = () => {};
  const parser = new StreamParser({ value: ignore, open: ignore, characters: ignore, close: ignore });
  try {
    for (const fragment of fragments) parser.add(fragment);
    parser.end();
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
    throw new FieldError(`it is no JSON document: its text is not JSON (${error.message})`);
  }
}
