/** Bytes as strings, numbers as bytes, and cheap copies. */

import { assert } from "./assert.ts";

// Binary strings have one character (0..255) per byte. Keys and client ids are kept in this form: V8 stores such a
// string in one byte per character, and finds it in a Map without further cost.

/**
 * Strings up to this length are converted byte by byte. A Buffer is faster only above it, and loading Buffer takes
 * longer than a short command runs.
 */
const BYTE_BY_BYTE_MAX = 64;
const ASCII_MAX = 0x7f;

const encoder = new TextEncoder();
/**
 * Reusable arrays of character codes, indexed by their length. A new array for each string would take eight times its
 * memory.
 */
const codeArrays = new Array<number[] | undefined>(BYTE_BY_BYTE_MAX + 1);

/** The binary string of the bytes from `from` to `to`. */
export function readBinary(bytes: Uint8Array, from = 0, to: number = bytes.length): string {
  if (from === to) return "";
  if (to - from > BYTE_BY_BYTE_MAX) {
    if (bytes instanceof Buffer) return bytes.toString("latin1", from, to);
    return Buffer.from(bytes.buffer, bytes.byteOffset + from, to - from).toString("latin1");
  }
  const codes = codeArrays[to - from] ??= Array.from({ length: to - from }, () => 0);
  for (let i = 0; i < codes.length; i++) codes[i] = bytes[from + i]!;
  return String.fromCharCode.apply(null, codes);
}

/**
 * Returns one byte of a binary string, faster than `text.charCodeAt` in a loop. V8 has many kinds of string. Where it
 * has seen several, it looks up `charCodeAt` and `length` anew for each character, which takes four times as long. So
 * read the length before the loop, too.
 */
export function byteAt(text: string, at: number): number {
  return String.prototype.charCodeAt.call(text, at);
}

/** Writes a binary string to `into`, beginning at `at`. */
export function writeBinary(text: string, into: Uint8Array, at: number): void {
  const { length } = text;
  if (length < VIEWED_BYTES_MIN || !writeAscii(text, into.subarray(at, at + length))) {
    writeLatin1(text, into, at);
  }
}

/** The bytes of a binary string. Deno's `Buffer.from` is slower at any length. */
export function bytesFromBinary(text: string): Uint8Array {
  const { length } = text;
  const bytes = newBytes(length);
  if (length <= BYTE_BY_BYTE_MAX || !writeAscii(text, bytes)) writeLatin1(text, bytes, 0);
  return bytes;
}

/** From this length on, a string is written with the runtime's encoder, which is worth the cost of creating a view. */
const VIEWED_BYTES_MIN = 80;
const PROBED_BYTES = 6;
/**
 * From this length on, Latin-1 is written by way of Base64, which beats a loop. The runtime has no fast way to write it
 * directly.
 */
const BASE64_BYTES_MIN = 1024;
const BASE64_STEP_BYTES = 24 << 10;

/**
 * Writes the text if it is all ASCII, and returns whether it was. ASCII is the same in UTF-8, which the runtime encodes
 * several times as fast.
 */
function writeAscii(text: string, ofItsLength: Uint8Array): boolean {
  // Most binary data shows in its first bytes, and a failed attempt costs more than the copy.
  for (let i = 0; i < PROBED_BYTES; i++) if (byteAt(text, i) > ASCII_MAX) return false;
  return encoder.encodeInto(text, ofItsLength).read === text.length;
}

function writeLatin1(text: string, into: Uint8Array, at: number): void {
  const { length } = text;
  if (length < BASE64_BYTES_MIN || /[\u0100-\uffff]/.test(text)) {
    for (let i = 0; i < length; i++) into[at + i] = byteAt(text, i);
    return;
  }
  const buffer = Buffer.from(into.buffer, into.byteOffset + at, length);
  for (let from = 0; from < length; from += BASE64_STEP_BYTES) {
    buffer.write(btoa(text.slice(from, from + BASE64_STEP_BYTES)), from, "base64");
  }
}

const SLAB_BYTES = 16 * 1024;
/**
 * The longest array that is cut from a shared slab. Longer ones would leave much of a slab unused, and hold it for
 * long.
 */
const SHARED_BYTES_MAX = 4096;

let slab = new ArrayBuffer(SLAB_BYTES);
let used = 0;

/**
 * Allocates bytes. Short arrays share a slab, because an array of its own costs V8 several times as much. So keeping one
 * keeps up to 16 KiB alive, and none may be handed to an application.
 */
export function newBytes(length: number): Uint8Array {
  // A NaN would stay in `used`, and make every later array empty.
  assert(Number.isInteger(length) && length >= 0, "the length of new bytes is an integer, 0 or more");
  if (length > SHARED_BYTES_MAX) return new Uint8Array(length);
  if (used + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES);
    used = 0;
  }
  used += length;
  return new Uint8Array(slab, used - length, length);
}

/** Allocates 32-bit integers, which are 0, as {@link newBytes} does bytes. */
export function newInts(length: number): Int32Array {
  if (4 * length > SHARED_BYTES_MAX) return new Int32Array(length);
  const at = alignedInSlab(4 * length);
  return new Int32Array(slab, at, length);
}

/** Allocates doubles, which are 0, as {@link newBytes} does bytes. */
export function newFloats(length: number): Float64Array {
  if (8 * length > SHARED_BYTES_MAX) return new Float64Array(length);
  const at = alignedInSlab(8 * length);
  return new Float64Array(slab, at, length);
}

/** Takes bytes from the slab, which may be a new one afterwards. Returns their offset, a multiple of 8. */
function alignedInSlab(bytes: number): number {
  used = used + 7 & ~7;
  return newBytes(bytes).byteOffset;
}

/** A copy of the bytes. The `slice` of a Buffer would be a view. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = newBytes(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Returns the total length of the parts. */
export function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

/** Concatenates the parts. */
export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const whole = newBytes(lengthOf(parts));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** The text in UTF-8. Most text is ASCII, and so takes one byte per character. */
export function bytesFromText(text: string): Uint8Array {
  const { length } = text;
  const bytes = newBytes(length);
  if (length > BYTE_BY_BYTE_MAX) {
    return encoder.encodeInto(text, bytes).read === length ? bytes : encoder.encode(text);
  }
  for (let i = 0; i < length; i++) {
    const code = byteAt(text, i);
    if (code > ASCII_MAX) return encoder.encode(text);
    bytes[i] = code;
  }
  return bytes;
}

/**
 * Reads a float64, little-endian, as a small integer if it is one. Once a field has held a float, V8 keeps each of its
 * values in an object of its own.
 */
export function readNumber(view: DataView, at: number): number {
  const number = view.getFloat64(at, true);
  return (number | 0) === number ? number | 0 : number;
}

/** Appends numbers and strings to memory that grows; little-endian. */
export class ByteWriter {
  #bytes: Uint8Array;
  #view: DataView;
  #length = 0;

  /** Creates a writer with an initial buffer of `capacity` bytes. */
  constructor(capacity = 4 << 10) {
    this.#bytes = new Uint8Array(capacity);
    this.#view = new DataView(this.#bytes.buffer);
  }

  u8(value: number): void {
    this.#reserve(1);
    this.#view.setUint8(this.#length++, value);
  }

  u32(value: number): void {
    this.#reserve(4);
    this.#view.setUint32(this.#length, value, true);
    this.#length += 4;
  }

  f64(value: number): void {
    this.#reserve(8);
    this.#view.setFloat64(this.#length, value, true);
    this.#length += 8;
  }

  get length(): number {
    return this.#length;
  }

  bytes(value: Uint8Array): void {
    this.#reserve(value.length);
    this.#bytes.set(value, this.#length);
    this.#length += value.length;
  }

  /** Appends a binary string, preceded by its length. */
  text(value: string): void {
    this.u32(value.length);
    this.#reserve(value.length);
    writeBinary(value, this.#bytes, this.#length);
    this.#length += value.length;
  }

  take(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return;
    const bytes = new Uint8Array(2 ** Math.ceil(Math.log2(this.#length + more)));
    bytes.set(this.#bytes);
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }
}

/** Reads what a {@link ByteWriter} wrote, in the same order. */
export class ByteReader {
  readonly #view: DataView;
  #at = 0;

  constructor(readonly bytes: Uint8Array) {
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get isAtEnd(): boolean {
    return this.#at === this.bytes.length;
  }

  u8(): number {
    return this.#view.getUint8(this.#at++);
  }

  u32(): number {
    this.#at += 4;
    return this.#view.getUint32(this.#at - 4, true);
  }

  f64(): number {
    this.#at += 8;
    return readNumber(this.#view, this.#at - 8);
  }

  text(): string {
    const length = this.u32();
    this.#at += length;
    return readBinary(this.bytes, this.#at - length, this.#at);
  }

  /** Calls `read` `count` times, and returns the results. */
  times<T>(count: number, read: () => T): T[] {
    const all: T[] = [];
    for (let i = 0; i < count; i++) all.push(read());
    return all;
  }
}

/** The UTF-8 of the text, as a binary string. */
export function binaryFromText(text: string): string {
  return readBinary(bytesFromText(text));
}
