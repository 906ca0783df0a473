/** Parses the requests of a Redis client, incrementally: arrays of bulk strings, and inline commands. */

import { type Limits, WORD_BYTES_MAX } from "./limits.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { assert } from "../platform/assert.ts";
import { readBinary } from "../platform/bytes.ts";
import { readName } from "../platform/names.ts";
import { pushLongWord } from "../router/long_words.ts";

/**
 * The longest line of a request. `UNAUTHENTICATED_BULK_BYTES_MAX` is the longest word before a login. Both limits are
 * Redis' own, and a request beyond one is a protocol error.
 */
const LINE_BYTES_MAX = 64 * 1024;
const UNAUTHENTICATED_BULK_BYTES_MAX = 16 * 1024;
const WORDS_MAX = 2 ** 31 - 1;
/**
 * The size from which a partly received word is moved out of the input buffer, so that the buffer need not grow to the
 * word's size.
 */
export const PIECE_BYTES = 1 << 20;
/** The array for a request of up to this many words is allocated at its final size. */
export const PRESIZED_WORDS_MAX = 64;
/** The most digits that the fast path for lengths reads. Such a number is a small integer to V8. */
const SHORT_DIGITS_MAX = 9;

const CR = 13;
const LF = 10;
const STAR = 42;
const DOLLAR = 36;
const MINUS = 45;
const ZERO = 48;
const NINE = 57;
const EMPTY: Uint8Array = new Uint8Array(0);

/** The client does not speak the protocol. The connection ends after this error. */
export class ProtocolError extends Error {
  override name = "ProtocolError";
  constructor(problem: string) {
    super(`ERR Protocol error: ${problem}`);
  }
}

/** A command, and its size on the wire. */
export interface Request {
  /**
   * The command's words, of which there is at least one. It is undefined if the request exceeded the size limit, and
   * was skipped.
   */
  readonly args: Args | undefined;
  readonly bytes: number;
}

/** The parser of one connection. It parses on demand, because a command may change the limits for the next one. */
export class RequestParser {
  /** The input from #at to #end is unparsed. Bytes beyond #end are spare room that the parser has allocated. */
  #input = EMPTY;
  #at = 0;
  #end = 0;
  /** The words of the request that is being read. It is undefined between requests, and while one is being skipped. */
  #words: string[] | undefined = undefined;
  #wordCount = 0;
  /** The end of the line that `#numberInLine` has read last. */
  #lineEnd = 0;
  /** The number of words that the current request still lacks, or 0 between requests. */
  #missing = 0;
  /**
   * The number of bytes that the current word still lacks, with the line end. It is 0 if the word's length comes next.
   */
  #bulkBytes = 0;
  /** The pieces of the current word that have been read, if it is long. */
  readonly #begun: string[] = [];
  /** The size of the current request so far, counting the whole of its current word. */
  #requestBytes = 0;

  /** Creates a parser. Its limits may be replaced at any time. */
  constructor(
    public limits: Pick<Limits, "requestBytes" | "requestWords" | "bulkBytes" | "unauthenticatedWords">,
  ) {}

  /** The bytes that have been fed, and not yet returned or skipped. */
  get heldBytes(): number {
    return this.#end - this.#at + (this.#words === undefined ? 0 : this.#requestBytes - this.#bulkBytes);
  }

  /** Adds input. The parser keeps the chunk, and never writes to it. */
  feed(chunk: Uint8Array): void {
    const unparsed = this.#end - this.#at;
    if (unparsed === 0) {
      this.#replaceInput(chunk, chunk.length);
      return;
    }
    if (this.#end + chunk.length > this.#input.length) {
      const grown = new Uint8Array(2 * unparsed + chunk.length);
      grown.set(this.#input.subarray(this.#at, this.#end));
      this.#replaceInput(grown, unparsed);
    }
    this.#input.set(chunk, this.#end);
    this.#end += chunk.length;
  }

  /**
   * The next request; undefined if more input is needed.
   *
   * @throws ProtocolError after which the parser must not be used
   */
  next(isAuthenticated: boolean): Request | undefined {
    const request = this.#parse(isAuthenticated);
    if (this.#at === this.#end) this.#replaceInput(EMPTY, 0);
    return request;
  }

  /** Returns a second parser over the unparsed input, to look ahead without consuming it. Call it between requests. */
  fork(): RequestParser {
    assert(this.isBetweenRequests, "a parser is forked between requests");
    const fork = new RequestParser(this.limits);
    fork.feed(this.#input.subarray(this.#at, this.#end));
    return fork;
  }

  /** Whether no request has been parsed in part. */
  get isBetweenRequests(): boolean {
    return this.#missing === 0;
  }

  #replaceInput(input: Uint8Array, end: number): void {
    this.#input = input;
    this.#at = 0;
    this.#end = end;
  }

  #parse(isAuthenticated: boolean): Request | undefined {
    while (this.#missing === 0) {
      if (this.#at === this.#end) return undefined;
      if (this.#input[this.#at] === STAR) {
        if (!this.#readCount(isAuthenticated)) return undefined;
        continue;
      }
      const from = this.#at;
      const lineEnd = this.#find(LF, "too big inline request");
      if (lineEnd < 0) return undefined;
      this.#at = lineEnd + 1;
      const args = splitInline(readBinary(this.#input, from, lineEnd));
      if (args.length > 0) return { args, bytes: this.#at - from };
    }
    if (this.#words !== undefined && this.#bulkBytes === 0) this.#readShortWords(this.#words);
    for (; this.#missing > 0; this.#missing--) {
      if (this.#bulkBytes === 0 && !this.#readLength(isAuthenticated)) return undefined;
      if (!this.#readBulk()) return undefined;
    }
    const request = { args: this.#words, bytes: this.#requestBytes };
    this.#words = undefined;
    this.#wordCount = this.#requestBytes = 0;
    return request;
  }

  #readCount(isAuthenticated: boolean): boolean {
    const count = this.#numberInLine("too big mbulk count string");
    if (count === undefined) return false;
    const lineEnd = this.#lineEnd;
    if (!(count <= WORDS_MAX)) throw new ProtocolError("invalid multibulk length");
    if (!isAuthenticated && count > this.limits.unauthenticatedWords) {
      throw new ProtocolError("unauthenticated multibulk length");
    }
    if (count > 0) {
      this.#missing = count;
      if (count <= this.limits.requestWords) {
        this.#words = new Array<string>(Math.min(count, PRESIZED_WORDS_MAX));
      }
      this.#requestBytes = lineEnd + 2 - this.#at;
    }
    this.#at = lineEnd + 2;
    return true;
  }

  /** Takes the next words in one pass, as long as they are complete, well-formed, and too short to reach any limit. */
  #readShortWords(words: string[]): void {
    const input = this.#input;
    const end = Math.min(this.#end, this.#at + this.limits.requestBytes - this.#requestBytes);
    const lengthMax = Math.min(this.limits.bulkBytes, UNAUTHENTICATED_BULK_BYTES_MAX);
    const countMax = this.#wordCount + this.#missing;
    let count = this.#wordCount;
    let at = this.#at;
    while (count < countMax && at + 1 < end && input[at] === DOLLAR && input[at + 1] !== ZERO) {
      let length = 0;
      let lineEnd = at + 1;
      for (; lineEnd < end && length <= lengthMax && isDigit(input[lineEnd]!); lineEnd++) {
        length = 10 * length + input[lineEnd]! - ZERO;
      }
      const from = lineEnd + 2;
      const to = from + length;
      if (length === 0 || length > lengthMax || to + 2 > end || input[lineEnd] !== CR) break;
      words[count] = wordAt(count, input, from, to);
      count++;
      at = to + 2;
    }
    this.#requestBytes += at - this.#at;
    this.#at = at;
    this.#wordCount = count;
    this.#missing = countMax - count;
  }

  #readLength(isAuthenticated: boolean): boolean {
    const length = this.#numberInLine("too big bulk count string");
    if (length === undefined) return false;
    const lineEnd = this.#lineEnd;
    const mark = this.#input[this.#at]!;
    if (mark !== DOLLAR) throw new ProtocolError(`expected '$', got '${String.fromCharCode(mark)}'`);
    if (!(length >= 0 && length <= this.limits.bulkBytes)) throw new ProtocolError("invalid bulk length");
    if (!isAuthenticated && length > UNAUTHENTICATED_BULK_BYTES_MAX) {
      throw new ProtocolError("unauthenticated bulk length");
    }
    this.#bulkBytes = length + 2;
    this.#requestBytes += lineEnd + 2 - this.#at + this.#bulkBytes;
    // Skipping keeps the connection. After a close, client libraries would send the same request again and again.
    if (this.#requestBytes > this.limits.requestBytes || length > WORD_BYTES_MAX) this.#words = undefined;
    this.#at = lineEnd + 2;
    return true;
  }

  /**
   * Reads the current word, and returns true once it is complete. Like Redis, it does not check the two bytes that end
   * it.
   */
  #readBulk(): boolean {
    const taken = Math.min(this.#bulkBytes, this.#end - this.#at);
    if (this.#words !== undefined) {
      if (taken === this.#bulkBytes) this.#endWord(this.#words, taken - 2);
      else if (taken < PIECE_BYTES || taken > this.#bulkBytes - 2) return false;
      else this.#begun.push(readBinary(this.#input, this.#at, this.#at + taken));
    }
    this.#at += taken;
    this.#bulkBytes -= taken;
    return this.#bulkBytes === 0;
  }

  #endWord(words: string[], length: number): void {
    const index = this.#wordCount++;
    const last = wordAt(index, this.#input, this.#at, this.#at + length);
    if (this.#begun.length === 0) return void (words[index] = last);
    words.length = index;
    pushLongWord(words, [...this.#begun.splice(0), last]);
  }

  /**
   * Parses the integer after the `*` or `$` that begins the current line. Returns NaN if it is malformed, and undefined
   * if the line is not complete.
   */
  #numberInLine(tooLong: string): number | undefined {
    const input = this.#input;
    const from = this.#at + 1;
    const end = Math.min(this.#end - 2, from + SHORT_DIGITS_MAX);
    let value = 0;
    let at = from;
    for (; at < end && isDigit(input[at]!); at++) value = 10 * value + input[at]! - ZERO;
    const isUsual = at > from && input[at] === CR && input[from] !== ZERO;
    const lineEnd = this.#lineEnd = isUsual ? at : this.#find(CR, tooLong);
    if (lineEnd < 0 || lineEnd + 2 > this.#end) return undefined;
    return isUsual ? value : integerAt(input, from, lineEnd);
  }

  /** The index of the byte that ends the present line; -1 if it has not come yet. */
  #find(terminator: number, tooLong: string): number {
    const input = this.#input;
    const limit = this.#at + LINE_BYTES_MAX + 1;
    const end = Math.min(this.#end, limit);
    for (let i = this.#at; i < end; i++) if (input[i] === terminator) return i;
    if (end === limit) throw new ProtocolError(tooLong);
    return -1;
  }
}

/** Decodes the word at this index of a request. The first word is read as the name of a command. */
function wordAt(index: number, bytes: Uint8Array, from: number, to: number): string {
  return index === 0 ? readName(bytes, from, to) : readBinary(bytes, from, to);
}

function isDigit(byte: number): boolean {
  return byte >= ZERO && byte <= NINE;
}

/** Parses a decimal integer without blanks, plus sign or leading zeros. Returns NaN for anything else. */
function integerAt(bytes: Uint8Array, from: number, to: number): number {
  const first = bytes[from] === MINUS ? from + 1 : from;
  const hasLeadingZero = bytes[first] === ZERO && to - from > 1;
  if (first === to || to - first > 18 || hasLeadingZero) return NaN;
  let value = 0;
  for (let i = first; i < to; i++) {
    const digit = bytes[i]! - ZERO;
    if (digit < 0 || digit > 9) return NaN;
    value = value * 10 + digit;
  }
  return first === from ? value : -value;
}

const BLANKS = " \t\n\v\f\r";
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };

/** The words of an inline command. Quotes may begin anywhere in a word, and must end it. */
export function splitInline(line: string): string[] {
  if (!/["'\v\f\n]/.test(line)) return line.match(/[^ \t\r]+/g) ?? [];
  const words: string[] = [];
  for (let at = 0; at < line.length; at++) {
    if (BLANKS.includes(line[at]!)) continue;
    const from = at;
    while (at < line.length && !" \t\r\"'".includes(line[at]!)) at++;
    let word = line.slice(from, at);
    if (line[at] === '"' || line[at] === "'") {
      const quoted = readQuoted(line, at);
      word += quoted.text;
      at = quoted.end;
    }
    words.push(word);
  }
  return words;
}

/** Reads a quoted word of an inline command, and resolves its escapes. `end` is the index behind the closing quote. */
function readQuoted(line: string, opening: number): { text: string; end: number } {
  const quote = line[opening];
  let text = "";
  let at = opening + 1;
  for (; at < line.length && line[at] !== quote; at++) {
    const next = line[at + 1];
    const isEscapable = quote !== "'" || next === "'";
    if (line[at] !== "\\" || next === undefined || !isEscapable) {
      text += line[at];
    } else if (/^x[0-9a-fA-F]{2}$/.test(line.slice(at + 1, at + 4))) {
      text += String.fromCharCode(parseInt(line.slice(at + 2, at + 4), 16));
      at += 3;
    } else {
      text += ESCAPES[next] ?? next;
      at++;
    }
  }
  const isClosed = at < line.length && BLANKS.includes(line[at + 1] ?? " ");
  if (!isClosed) throw new ProtocolError("unbalanced quotes in request");
  return { text, end: at + 1 };
}
