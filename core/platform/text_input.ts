/**
 * The one reader of text that people save: whole small files, and streams of lines.
 *
 * Text is UTF-8, unless a byte order mark says otherwise (the WHATWG Encoding Standard). LF, CRLF and CR end a line.
 * No error quotes the input, which may be a secret. Time is linear in the input, and memory is bounded by the limit.
 */

import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { binaryFromText, bytesFromBinary, joined, readBinary } from "./bytes.ts";
import { KvError } from "./errors.ts";
import { fileChunks, readSmallFile } from "./file_input.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "./limits.ts";
import { utf8 } from "./text.ts";

/** The default limit of a line: the longest key and value with every byte written as `\u00HH`, and some syntax. */
export const LINE_BYTES_MAX = 6 * (KEY_BYTES_MAX + VALUE_BYTES_MAX) + 1024;

const LF = 10;
const LINE_END = /\r\n?|\n/;
const NOT_ASCII = /[\x80-\xff]/;
/** The most bytes that are split into one batch of lines. */
const BATCH_BYTES = 2 ** 16;
/** The length of the longest byte order mark. */
const MARK_BYTES = 3;

/** A line of an input, without its line end. It is bytes until it is read, so a skipped comment may have any bytes. */
export class Line {
  #text: string | undefined;

  constructor(
    /** The name of the input: a path, or "standard input". */
    private readonly source: string,
    /** The line's number, starting at 1. Blank lines count. */
    readonly number: number,
    /** The line's bytes, as a binary string. */
    private readonly binary: string,
  ) {}

  /** The line's place for messages, such as `keys.jsonl, line 7`. */
  get place(): string {
    return `${this.source}, line ${this.number}`;
  }

  /** Whether the line matches a pattern for its start. The rest may be in any encoding, as that of a comment may. */
  startsWith(pattern: RegExp): boolean {
    return pattern.test(new TextDecoder().decode(bytesFromBinary(this.binary)));
  }

  /**
   * The text, without a leading byte order mark: concatenated files have one in the middle.
   *
   * @throws KvError `invalid` if the line is not UTF-8. The caller may go on with the next line.
   */
  text(): string {
    const { binary } = this;
    this.#text ??= NOT_ASCII.test(binary) ? utf8(bytesFromBinary(binary))?.replace(/^\ufeff/, "") : binary;
    // A zero byte is valid UTF-8, but no text has one.
    if (this.#text === undefined || this.#text.includes("\0")) throw notText(this.place);
    return this.#text;
  }
}

function notText(place: string): KvError {
  return new KvError("invalid", `${place} is not UTF-8 text. Save it as UTF-8`);
}

/**
 * The text of a small file, with LF as its only line end.
 *
 * @throws KvError `too-large` or `invalid`
 */
export function readTextFile(path: string, bytesMax?: number): string {
  const lines = linesOf([readSmallFile(path, bytesMax)], path, Infinity);
  return Array.from(lines, (line) => `${line.text()}\n`).join("");
}

/** The content of a text file as a binary string, with its line ends, and with any bytes that are not UTF-8. */
export function readFileForEditing(path: string): string {
  return new Transcoder(path).convert(readSmallFile(path, Infinity), true);
}

/**
 * The lines of a stream, in batches: awaiting every line would cost more than reading it. A line is delivered as soon as
 * its end arrives, and the last one needs no end. `source` names the input in errors.
 *
 * @throws KvError `too-large` for a line of more than `bytesMax` bytes, after all earlier lines; `invalid` if the input
 * is not in the encoding that its byte order mark names
 */
export async function* lineBatches(
  stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  source: string,
  bytesMax: number = LINE_BYTES_MAX,
): AsyncGenerator<Line[]> {
  const reader = new LineReader(source, bytesMax);
  for await (const chunk of stream) yield* reader.read(chunk);
  yield* reader.end();
}

/** Yields the lines of a stream like {@link lineBatches}, but one at a time. */
export async function* readLines(
  stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  source: string,
  bytesMax: number = LINE_BYTES_MAX,
): AsyncGenerator<Line> {
  for await (const lines of lineBatches(stream, source, bytesMax)) yield* lines;
}

/** Yields the lines of a file of any size, like {@link readLines}, but reads synchronously. */
export function fileLines(path: string, bytesMax: number = LINE_BYTES_MAX): Generator<Line> {
  return linesOf(fileChunks(path), path, bytesMax);
}

function* linesOf(chunks: Iterable<Uint8Array>, source: string, bytesMax: number): Generator<Line> {
  const reader = new LineReader(source, bytesMax);
  for (const chunk of chunks) for (const lines of reader.read(chunk)) yield* lines;
  for (const lines of reader.end()) yield* lines;
}

/** Converts chunks to UTF-8, as binary strings. Input that needs no conversion is left for {@link Line} to validate. */
class Transcoder {
  /** Undefined until the place of the byte order mark has arrived. */
  #decoder: InstanceType<typeof TextDecoder> | undefined;
  /** The input so far, while there is no decoder. */
  #start: Uint8Array = new Uint8Array();

  constructor(private readonly source: string) {}

  convert(chunk: Uint8Array, isLast: boolean): string {
    if (this.#decoder === undefined) {
      chunk = this.#start = joined([this.#start, chunk]);
      // A short first line must not wait for more input: a person may be typing.
      if (chunk.length < MARK_BYTES && !chunk.includes(LF) && !isLast) return "";
      this.#decoder = new TextDecoder(getBOMEncoding(chunk) ?? "utf-8", { fatal: true });
    }
    if (this.#decoder.encoding === "utf-8") return readBinary(chunk);
    try {
      return binaryFromText(this.#decoder.decode(chunk, { stream: !isLast }));
    } catch {
      throw notText(this.source);
    }
  }
}

/** Turns chunks of bytes into batches of lines. It keeps no reference to a chunk. */
class LineReader {
  readonly #transcoder: Transcoder;
  /** The line whose end has not arrived yet, as a binary string. */
  #unfinished = "";
  /** Whether the last line ended with CR, so that an LF that comes next belongs to it. */
  #isAfterCr = false;
  #delivered = 0;

  constructor(private readonly source: string, private readonly bytesMax: number) {
    this.#transcoder = new Transcoder(source);
  }

  *read(chunk: Uint8Array): Generator<Line[]> {
    for (let from = 0; from < chunk.length; from += BATCH_BYTES) {
      yield* this.#split(this.#transcoder.convert(chunk.subarray(from, from + BATCH_BYTES), false));
    }
  }

  *end(): Generator<Line[]> {
    yield* this.#split(this.#transcoder.convert(new Uint8Array(), true));
    if (this.#unfinished !== "") yield [this.#line(this.#unfinished)];
  }

  *#split(binary: string): Generator<Line[]> {
    if (binary === "") return;
    const parts = binary.slice(this.#isAfterCr && binary.startsWith("\n") ? 1 : 0).split(LINE_END);
    this.#isAfterCr = binary.endsWith("\r");
    parts[0] = this.#unfinished + parts[0];
    const tooLong = parts.findIndex((part) => part.length > this.bytesMax);
    this.#unfinished = parts.pop()!;
    const finished = tooLong < 0 ? parts : parts.slice(0, tooLong);
    if (finished.length > 0) yield finished.map((part) => this.#line(part));
    if (tooLong < 0) return;
    const { place } = this.#line("");
    throw new KvError("too-large", `${place} has more than ${this.bytesMax} bytes, the limit for a line`);
  }

  #line(binary: string): Line {
    return new Line(this.source, ++this.#delivered, binary);
  }
}
