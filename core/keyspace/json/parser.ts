/** Checks a client's JSON text, and turns it into canonical text. It builds no values: it copies the bytes in one pass. */

import { binaryFromText, bytesFromBinary, readBinary, writeBinary } from "../../platform/bytes.ts";
import { TextMap } from "../../platform/text_map.ts";
import { TEXT_BYTES_MAX } from "../../platform/limits.ts";
import { type Context, Refusal } from "../context.ts";
import type { Steps } from "../steps.ts";
import { numberText } from "./numbers.ts";
import type { Rounding } from "./rounding.ts";
import * as text from "./text.ts";
import { itemsOf, JsonError, nameOf, quoted, SCANNED_BYTES_PER_FUEL, SHORT_ESCAPES } from "./text.ts";

// V8 folds a module's own constants into the loops, but loads imported ones each time.
const { BACKSLASH, CLOSE_ARRAY, CLOSE_OBJECT, COLON, COMMA, OPEN_ARRAY, OPEN_OBJECT, QUOTE } = text;
const BLANK = 0x20;
const PLUS = 0x2b;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;
const LOWER_E = 0x65;
const LOWER_CASE_BIT = 0x20;
const ASCII_END = 0x80;

/** A document nests at most this many arrays and objects, as in Redis. */
export const DEPTH_MAX = 127;
/** The parser pauses after this many bytes. A text up to this length needs no buffers of its own. */
export const STEP_BYTES = 16 << 10;

const REWRITTEN_NUMBER_FUEL = 0.6;
const ESCAPE_FUEL = 0.2;
const COPIED_BYTES_PER_FUEL = 512;
/** A number of up to this many digits comes back from a double unchanged, by either rounding. */
const EXACT_DIGITS = 15;
/** The names of an object up to this size are compared in pairs. Those of a larger one go into a hash table. */
const PAIRED_NAMES_MAX = 8;
/**
 * The most probes for each name when an object is checked for duplicates in a hash table. Only crafted names need more.
 */
const PROBES_PER_NAME_MAX = 4;

/** The parser's states, each named after what it expects next. */
const Expect = {
  Value: 0,
  ValueOrEnd: 1,
  Name: 2,
  NameOrEnd: 3,
  Colon: 4,
  CommaOrEnd: 5,
  RestOfString: 6,
  RestOfName: 7,
} as const;
type Expect = typeof Expect[keyof typeof Expect];

type Fuel = Pick<Context, "spend">;

/** A JSON value that has been checked, as canonical text. */
export interface Parsed {
  readonly text: string;
  /** The number of arrays and objects around the value's most deeply nested part. */
  readonly depth: number;
}

class Parser {
  /** The canonical text. The rest of the input always fits behind it, since only numbers grow, and they make room. */
  output: Uint8Array;
  length = 0;
  deepest = 0;
  readonly #input: Uint8Array;
  readonly #inputWords: DataView;
  #outputWords: DataView;
  #fuel: Fuel = { spend: () => {} };
  #rounding: Rounding = "redis";
  #at = 0;
  #end = 0;
  #expect: Expect = Expect.Value;
  #depth = 0;
  /**
   * The output offset at which each unclosed array or object begins, by depth. `#firstNames` has the index in `#hashes`
   * of its first member's name.
   */
  readonly #starts: number[] = [];
  readonly #firstNames: number[] = [];
  /** The hashes of the member names in all objects that are not closed yet. They serve to detect duplicate names. */
  readonly #hashes: number[] = [];
  #names = 0;
  #nameStart = 0;

  constructor(input: Uint8Array) {
    this.#input = input;
    this.#inputWords = new DataView(input.buffer, input.byteOffset, input.length);
    this.output = new Uint8Array(input.length);
    this.#outputWords = new DataView(this.output.buffer);
  }

  /** Resets the parser for a new JSON text, which is the first `end` bytes of its input buffer. */
  begin(fuel: Fuel, end: number, rounding: Rounding): void {
    this.#rounding = rounding;
    this.#fuel = fuel;
    this.#end = end;
    this.#expect = Expect.Value;
    this.#at = 0;
    this.#depth = 0;
    this.#names = 0;
    this.length = 0;
    this.deepest = 0;
  }

  /** Parses about {@link STEP_BYTES} of the input, and says whether it has reached the end. */
  step(): "done" | "paused" {
    const input = this.#input;
    const stop = Math.min(this.#end, this.#at + STEP_BYTES);
    this.#fuel.spend((stop - this.#at) / SCANNED_BYTES_PER_FUEL);
    if (this.#expect >= Expect.RestOfString) this.#restOfString(stop);
    while (this.#at < stop) {
      const byte = input[this.#at]!;
      const expect = this.#expect;
      if (byte <= BLANK && isBlank(byte)) this.#at++;
      else if (expect <= Expect.ValueOrEnd) this.#value(byte, stop);
      else if (expect === Expect.CommaOrEnd) this.#commaOrEnd(byte);
      else if (expect !== Expect.Colon) this.#name(byte, stop);
      else if (byte === COLON) this.#take(byte, Expect.Value);
      else throw this.#error("expected `:`");
    }
    if (this.#at < this.#end) return "paused";
    if (this.#depth > 0 || this.#expect !== Expect.CommaOrEnd) throw this.#error("EOF while parsing a value");
    return "done";
  }

  #take(byte: number, next: Expect): void {
    this.output[this.length++] = byte;
    this.#at++;
    this.#expect = next;
  }

  #value(byte: number, stop: number): void {
    if (byte === QUOTE) {
      this.#take(byte, Expect.RestOfString);
      this.#restOfString(stop);
    } else if (byte === MINUS || isDigit(byte)) this.#number();
    else if (byte === OPEN_OBJECT) this.#open(byte, Expect.NameOrEnd);
    else if (byte === OPEN_ARRAY) this.#open(byte, Expect.ValueOrEnd);
    else if (byte === CLOSE_ARRAY && this.#expect === Expect.ValueOrEnd) this.#close(byte);
    else this.#word(byte === 0x74 ? "true" : byte === 0x66 ? "false" : "null");
  }

  #name(byte: number, stop: number): void {
    if (byte === CLOSE_OBJECT && this.#expect === Expect.NameOrEnd) return this.#close(byte);
    if (byte !== QUOTE) throw this.#error("key must be a string");
    this.#take(byte, Expect.RestOfName);
    this.#nameStart = this.length;
    this.#restOfString(stop);
  }

  #commaOrEnd(byte: number): void {
    if (this.#depth === 0) throw this.#error("trailing characters");
    const isObject = this.output[this.#starts[this.#depth - 1]!] === OPEN_OBJECT;
    if (byte === COMMA) this.#take(byte, isObject ? Expect.Name : Expect.Value);
    else if (byte === (isObject ? CLOSE_OBJECT : CLOSE_ARRAY)) this.#close(byte);
    else throw this.#error(isObject ? "expected `,` or `}`" : "expected `,` or `]`");
  }

  #word(word: string): void {
    for (let i = 0; i < word.length; i++) {
      const byte = word.charCodeAt(i);
      if (this.#byteAt(this.#at) !== byte) throw this.#error("expected value");
      this.#take(byte, Expect.CommaOrEnd);
    }
  }

  #open(byte: number, next: Expect): void {
    if (this.#depth === DEPTH_MAX) throw this.#error("recursion limit exceeded");
    this.#starts[this.#depth] = this.length;
    this.#firstNames[this.#depth] = this.#names;
    this.deepest = Math.max(this.deepest, ++this.#depth);
    this.#take(byte, next);
  }

  #close(byte: number): void {
    this.#take(byte, Expect.CommaOrEnd);
    const first = this.#firstNames[--this.#depth]!;
    if (this.#mayRepeatName(first)) this.#dropDuplicates(this.#starts[this.#depth]!);
    this.#names = first;
  }

  #mayRepeatName(first: number): boolean {
    const hashes = this.#hashes;
    const end = this.#names;
    if (end - first > PAIRED_NAMES_MAX) {
      this.#fuel.spend((end - first) >> 6);
      return mayHaveEqual(hashes, first, end);
    }
    for (let i = first + 1; i < end; i++) {
      const hash = hashes[i];
      for (let j = first; j < i; j++) if (hashes[j] === hash) return true;
    }
    return false;
  }

  /**
   * Removes duplicate members from the JSON object that has just been parsed. A repeated name keeps its first position
   * and its last value.
   */
  #dropDuplicates(start: number): void {
    this.#fuel.spend((this.length - start) >> 4);
    const members = itemsOf(readBinary(this.output, start, this.length));
    const byName = new TextMap<string>();
    for (const member of members) byName.set(nameOf(member), member);
    if (byName.size === members.length) return;
    this.length = start;
    this.#write(`{${[...byName.values()].join(",")}}`);
  }

  /** Copies the current string up to its closing quote, or else up to `stop`. */
  #restOfString(stop: number): void {
    for (this.#copyPlainWords(stop); this.#at < stop; this.#copyPlainWords(stop)) {
      const byte = this.#input[this.#at]!;
      if (byte === QUOTE) return this.#closeString();
      if (byte === BACKSLASH) this.#escape();
      else if (byte >= ASCII_END) this.#character(byte);
      else if (byte >= BLANK) this.#take(byte, this.#expect);
      else throw this.#error("control character (\\u0000-\\u001F) found while parsing a string");
    }
  }

  /** Copies the bytes of a string that need no care, four at a time. It leaves up to three of them before `stop`. */
  #copyPlainWords(stop: number): void {
    const input = this.#inputWords;
    const output = this.#outputWords;
    const last = stop - 4 | 0;
    const shift = this.length - this.#at | 0;
    let at = this.#at | 0;
    for (; at <= last; at = at + 4 | 0) {
      const word = input.getInt32(at, true);
      output.setInt32(at + shift | 0, word, true);
      // A subtraction sets the top bit of the first byte that is a control character, a quote or a backslash.
      const marks =
        (word | word - 0x20202020 | (word ^ 0x22222222) - 0x01010101 | (word ^ 0x5c5c5c5c) - 0x01010101) &
        0x80808080;
      if (marks === 0) continue;
      at = at + (31 - Math.clz32(marks & -marks) >> 3) | 0;
      break;
    }
    this.#at = at;
    this.length = at + shift | 0;
  }

  #closeString(): void {
    if (this.#expect === Expect.RestOfString) return this.#take(QUOTE, Expect.CommaOrEnd);
    const { output, length } = this;
    let hash = 0;
    for (let at = this.#nameStart; at < length; at++) hash = Math.imul(hash ^ output[at]!, 0x01000193);
    // Without its lowest bit the hash is a small integer of V8.
    this.#hashes[this.#names++] = hash >> 1;
    this.#take(QUOTE, Expect.Colon);
    if (this.#byteAt(this.#at) === COLON) this.#take(COLON, Expect.Value);
  }

  /** Copies a character beyond ASCII. UTF-8 has no surrogates, no overlong forms, and nothing above U+10FFFF. */
  #character(first: number): void {
    const at = this.#at;
    const size = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    const secondMin = first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80;
    const secondMax = first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf;
    const second = this.#byteAt(at + 1);
    let isValid = first >= 0xc2 && first <= 0xf4 && second >= secondMin && second <= secondMax;
    for (let i = 2; i < size; i++) isValid &&= this.#byteAt(at + i) >> 6 === 2;
    if (!isValid) throw this.#error("invalid UTF-8");
    for (let i = 0; i < size; i++) this.output[this.length++] = this.#input[this.#at++]!;
  }

  #escape(): void {
    const byte = this.#byteAt(this.#at + 1);
    const letter = String.fromCharCode(byte);
    if (letter === "u") return this.#unicodeEscape();
    if (SHORT_ESCAPES.has(letter)) this.output[this.length++] = BACKSLASH;
    else if (letter !== "/") throw this.#error("invalid escape");
    this.output[this.length++] = byte;
    this.#at += 2;
  }

  #unicodeEscape(): void {
    this.#fuel.spend(ESCAPE_FUEL);
    let character = this.#codeUnit();
    if (!character.isWellFormed() && this.#byteAt(this.#at) === BACKSLASH) character += this.#codeUnit();
    if (!character.isWellFormed()) throw this.#error("lone surrogate in hex escape");
    this.#write(character < "\x80" ? quoted(character).slice(1, -1) : binaryFromText(character));
  }

  #codeUnit(): string {
    const escape = readBinary(this.#input, this.#at, Math.min(this.#end, this.#at + "\\u0000".length));
    if (!/^\\u[\da-fA-F]{4}$/.test(escape)) throw this.#error("invalid escape");
    this.#at += escape.length;
    return String.fromCharCode(parseInt(escape.slice(2), 16));
  }

  #number(): void {
    const input = this.#input;
    const start = this.#at;
    const first = input[start] === MINUS ? start + 1 : start;
    const point = this.#endOfDigits(first);
    const isBelowOne = input[first] === ZERO;
    if (isBelowOne && point > first + 1) throw this.#error("invalid number");
    const hasFraction = this.#byteAt(point) === POINT;
    const exponent = hasFraction ? this.#endOfDigits(point + 1) : point;
    let end = exponent;
    if ((this.#byteAt(exponent) | LOWER_CASE_BIT) === LOWER_E) {
      const sign = this.#byteAt(exponent + 1);
      end = this.#endOfDigits(exponent + (sign === PLUS || sign === MINUS ? 2 : 1));
    }
    const isShort = end === exponent && end - first <= EXACT_DIGITS;
    const isMinusZero = isBelowOne && first > start;
    const isCanonical = isShort &&
      (hasFraction ? this.#isPlainFraction(point, end, isBelowOne) : !isMinusZero);
    this.#expect = Expect.CommaOrEnd;
    if (!isCanonical) return this.#rewriteNumber(start, end);
    const { output } = this;
    let { length } = this;
    for (let at = start; at < end; at++) output[length++] = input[at]!;
    this.length = length;
    this.#at = end;
  }

  /**
   * Whether a short JSON number with a decimal point at `point` can be copied unchanged: it has no needless trailing
   * zero, and is surely not so small that its canonical form has an exponent.
   */
  #isPlainFraction(point: number, end: number, isBelowOne: boolean): boolean {
    const input = this.#input;
    if (end === point + 2) return true;
    const mayBeTiny = isBelowOne && input[point + 1] === ZERO && input[point + 2] === ZERO;
    return input[end - 1] !== ZERO && !mayBeTiny;
  }

  #rewriteNumber(start: number, end: number): void {
    this.#fuel.spend(REWRITTEN_NUMBER_FUEL + (end - start) / SCANNED_BYTES_PER_FUEL);
    const number = numberText(readBinary(this.#input, start, end), this.#rounding);
    if (number === undefined) throw this.#error("number out of range");
    this.#at = end;
    const needed = this.length + number.length + this.#end - end;
    if (needed > TEXT_BYTES_MAX) {
      throw new Refusal("too-large", `the JSON text exceeds the limit of ${TEXT_BYTES_MAX} bytes`);
    }
    if (needed > this.output.length) {
      const size = Math.ceil(1.5 * needed);
      this.#fuel.spend(size / COPIED_BYTES_PER_FUEL, size);
      const grown = new Uint8Array(size);
      grown.set(this.output);
      this.output = grown;
      this.#outputWords = new DataView(grown.buffer);
    }
    this.#write(number);
  }

  /** Returns the offset after the digits that begin at `from`. Throws if there is none. */
  #endOfDigits(from: number): number {
    let at = from;
    while (isDigit(this.#byteAt(at))) at++;
    if (at === from) throw this.#error("invalid number");
    return at;
  }

  /** Returns the input's byte at this offset, or 0 beyond the end. */
  #byteAt(at: number): number {
    return at < this.#end ? this.#input[at]! : 0;
  }

  #write(text: string): void {
    writeBinary(text, this.output, this.length);
    this.length += text.length;
  }

  #error(what: string): JsonError {
    const at = Math.min(this.#at, this.#end - 1);
    this.#fuel.spend(this.#at / COPIED_BYTES_PER_FUEL);
    let line = 1;
    let lineStart = 0;
    for (let i = 0; i < at; i++) {
      if (this.#input[i] !== 0x0a) continue;
      line++;
      lineStart = i + 1;
    }
    return new JsonError(`${what} at line ${line} column ${at + 1 - lineStart}`);
  }
}

const sharedTable = new Int32Array(1024);

/** Whether two of the hashes from `first` to before `end` may be equal. It is false only if they all differ. */
function mayHaveEqual(hashes: readonly number[], first: number, end: number): boolean {
  const bits = 33 - Math.clz32(end - first);
  const size = 1 << bits;
  const table = size <= sharedTable.length ? sharedTable.fill(0, 0, size) : new Int32Array(size);
  let probesLeft = PROBES_PER_NAME_MAX * (end - first);
  for (let i = first; i < end; i++) {
    // 0 marks a free place.
    const hash = hashes[i]! << 1 | 1;
    let place = Math.imul(hash, 0x9e3779b1) >>> 32 - bits;
    for (; table[place] !== 0; place = place + 1 & size - 1) {
      if (table[place] === hash || --probesLeft < 0) return true;
    }
    table[place] = hash;
  }
  return false;
}

function isBlank(byte: number): boolean {
  return byte === BLANK || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

function isDigit(byte: number): boolean {
  return byte >= ZERO && byte <= NINE;
}

/**
 * The input buffer of the one parser that all short JSON texts share. They are parsed without a pause, so no two use it
 * at once.
 */
const sharedInput = new Uint8Array(STEP_BYTES);
const shared = new Parser(sharedInput);

function runShared(fuel: Fuel, source: string, rounding: Rounding): Parser {
  writeBinary(source, sharedInput, 0);
  shared.begin(fuel, source.length, rounding);
  shared.step();
  return shared;
}

/** The canonical text of a source of at most {@link STEP_BYTES}. The next parse overwrites these bytes. */
export function parseShort(fuel: Fuel, source: string, rounding: Rounding): Uint8Array {
  const { output, length } = runShared(fuel, source, rounding);
  return output.subarray(0, length);
}

/**
 * Checks JSON text, and makes it canonical. Throws a {@link JsonError} that says what is wrong, and where.
 *
 * @param source a binary string, or bytes
 */
export function* parse(fuel: Fuel, source: string | Uint8Array, rounding: Rounding): Steps<Parsed> {
  let parser: Parser;
  if (typeof source === "string" && source.length <= STEP_BYTES) parser = runShared(fuel, source, rounding);
  else {
    fuel.spend(source.length / COPIED_BYTES_PER_FUEL, 3 * source.length);
    parser = new Parser(typeof source === "string" ? bytesFromBinary(source) : source);
    parser.begin(fuel, source.length, rounding);
    while (parser.step() === "paused") yield;
  }
  return { text: readBinary(parser.output, 0, parser.length), depth: parser.deepest };
}
