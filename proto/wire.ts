/**
 * Writes and reads the parts of messages, for the generated code: the wire format of Protocol Buffers. Messages are the
 * larger part of what an operation costs. So this makes no object for a field, and no memory for a small message.
 */

/** The default of every `bytes` field. One for all: an array without elements cannot be changed. */
export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/** Small messages share pieces of memory of this size. */
const SHARED_BYTES = 64 << 10;
/** Left for what follows a long field. */
const SLACK_BYTES = 1 << 10;
const VARINT_BYTES_MAX = 10;
const SHORT_TEXT = 64;

let shared = new Uint8Array(SHARED_BYTES);
let used = 0;

const encoder = new TextEncoder();
const decoder = new TextDecoder();
/** A ring names the same few ids hundreds of times. To compare one costs less than to decode it. */
const recentTexts = new Array<string>(256).fill("");

/** Writes one message, in one go: two writers at the same time would write over each other. */
export class Writer {
  #bytes = shared;
  #start = used;
  #at = used;
  /** For each open message within this one: where its length goes, counted from the start, and the bytes left for that. */
  readonly #forks: number[] = [];
  /** Bytes that the last such length took: the next message is often as long. */
  #lengthBytes = 1;

  static create(): Writer {
    return new Writer();
  }

  uint32(value: number): this {
    this.#reserve(VARINT_BYTES_MAX);
    this.#at = putVarint(this.#bytes, this.#at, value >>> 0);
    return this;
  }

  int32(value: number): this {
    return value >= 0 ? this.uint32(value) : this.int64(value);
  }

  uint64(value: number): this {
    this.#reserve(VARINT_BYTES_MAX);
    this.#at = putVarint(this.#bytes, this.#at, value);
    return this;
  }

  int64(value: number): this {
    if (value >= 0) return this.uint64(value);
    this.#reserve(VARINT_BYTES_MAX);
    let rest = BigInt.asUintN(64, BigInt(value));
    for (; rest > 0x7fn; rest >>= 7n) this.#bytes[this.#at++] = Number(rest & 0x7fn) | 0x80;
    this.#bytes[this.#at++] = Number(rest);
    return this;
  }

  bool(value: boolean): this {
    return this.uint32(value ? 1 : 0);
  }

  fixed32(value: number): this {
    this.#reserve(4);
    new DataView(this.#bytes.buffer).setUint32(this.#at, value, true);
    this.#at += 4;
    return this;
  }

  double(value: number): this {
    this.#reserve(8);
    new DataView(this.#bytes.buffer).setFloat64(this.#at, value, true);
    this.#at += 8;
    return this;
  }

  bytes(value: Uint8Array): this {
    this.#reserve(VARINT_BYTES_MAX + value.length);
    const at = putVarint(this.#bytes, this.#at, value.length);
    this.#bytes.set(value, at);
    this.#at = at + value.length;
    return this;
  }

  /** Ids and addresses are short and plain: the encoder would take longer to begin than they take here. */
  string(value: string): this {
    if (value.length > SHORT_TEXT) return this.bytes(encoder.encode(value));
    this.#reserve(VARINT_BYTES_MAX + value.length);
    let at = putVarint(this.#bytes, this.#at, value.length);
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code > 0x7f) return this.bytes(encoder.encode(value));
      this.#bytes[at++] = code;
    }
    this.#at = at;
    return this;
  }

  /** Begins a message within this one. */
  fork(): this {
    this.#reserve(VARINT_BYTES_MAX);
    this.#forks.push(this.#at - this.#start, this.#lengthBytes);
    this.#at += this.#lengthBytes;
    return this;
  }

  /** Ends it: its length goes before it. */
  ldelim(): this {
    this.#reserve(VARINT_BYTES_MAX);
    const left = this.#forks.pop()!;
    const at = this.#start + this.#forks.pop()!;
    const length = this.#at - at - left;
    const lengthBytes = varintBytes(length);
    if (lengthBytes !== left) {
      this.#bytes.copyWithin(at + lengthBytes, at + left, this.#at);
      this.#at += lengthBytes - left;
      this.#lengthBytes = lengthBytes;
    }
    putVarint(this.#bytes, at, length);
    return this;
  }

  /** The message. Its memory is not written again. */
  finish(): Uint8Array {
    if (this.#bytes === shared) used = this.#at;
    return this.#bytes.subarray(this.#start, this.#at);
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes > this.#bytes.length) this.#grow(bytes);
  }

  #grow(bytes: number): void {
    const written = this.#bytes.subarray(this.#start, this.#at);
    const needed = 2 * written.length + bytes + SLACK_BYTES;
    const memory = new Uint8Array(Math.max(SHARED_BYTES, needed));
    memory.set(written);
    if (needed <= SHARED_BYTES) [shared, used] = [memory, 0];
    [this.#bytes, this.#start, this.#at] = [memory, 0, written.length];
  }
}

function putVarint(bytes: Uint8Array, at: number, value: number): number {
  while (value > 0xffff_ffff) {
    bytes[at++] = (value % 0x80) | 0x80;
    value = Math.floor(value / 0x80);
  }
  while (value > 0x7f) {
    bytes[at++] = (value & 0x7f) | 0x80;
    value >>>= 7;
  }
  bytes[at++] = value;
  return at;
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest > 0x7f; rest >>>= 7) bytes++;
  return bytes;
}

/** Reads a message. Throws a RangeError where it ends too early, and for numbers above 2^53 - 1. */
export class Reader {
  pos = 0;
  readonly len: number;

  constructor(private readonly buf: Uint8Array) {
    this.len = buf.length;
  }

  static create(bytes: Uint8Array): Reader {
    return new Reader(bytes);
  }

  /** The low 32 bits of a varint. */
  uint32(): number {
    const { buf } = this;
    let byte = buf[this.pos++]!;
    if (byte < 0x80) return byte;
    let value = byte & 0x7f;
    for (let shift = 7; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      if (this.pos >= this.len) break;
      byte = buf[this.pos++]!;
      if (shift < 32) value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
    throw cutOff();
  }

  int32(): number {
    return this.uint32() | 0;
  }

  uint64(): number {
    let value = 0;
    let scale = 1;
    while (this.pos < this.len) {
      const byte = this.buf[this.pos++]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value <= Number.MAX_SAFE_INTEGER) return value;
        break;
      }
      scale *= 0x80;
    }
    throw new RangeError(`a number in the message is cut off or above ${Number.MAX_SAFE_INTEGER}`);
  }

  int64(): number {
    let value = 0n;
    for (let shift = 0n; shift < 70n && this.pos < this.len; shift += 7n) {
      const byte = this.buf[this.pos++]!;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      const number = Number(BigInt.asIntN(64, value));
      if (Number.isSafeInteger(number)) return number;
      break;
    }
    throw new RangeError(`a number in the message is cut off or beyond ${Number.MAX_SAFE_INTEGER}`);
  }

  bool(): boolean {
    return this.uint32() !== 0;
  }

  fixed32(): number {
    return this.#view(4).getUint32(0, true);
  }

  double(): number {
    return this.#view(8).getFloat64(0, true);
  }

  /** A view of the message's memory. */
  bytes(): Uint8Array {
    const length = this.uint32();
    if (length === 0) return EMPTY_BYTES;
    const from = this.#take(length);
    return this.buf.subarray(from, from + length);
  }

  string(): string {
    const { buf } = this;
    const length = this.uint32();
    const from = this.#take(length);
    if (length === 0 || length > SHORT_TEXT) return decoder.decode(buf.subarray(from, this.pos));
    const place = (31 * buf[from]! + 7 * buf[from + (length >> 1)]! + buf[this.pos - 1]!) %
      recentTexts.length;
    const recent = recentTexts[place]!;
    if (recent.length === length && isAsciiAt(recent, buf, from)) return recent;
    return recentTexts[place] = decoder.decode(buf.subarray(from, this.pos));
  }

  /** Passes over a field that is not known here. */
  skipType(wireType: number): void {
    if (wireType === 0) this.#skipVarint();
    else if (wireType === 1) this.#take(8);
    else if (wireType === 2) this.#take(this.uint32());
    else if (wireType === 5) this.#take(4);
    else throw new RangeError(`a field in the message is of type ${wireType}, which is not known`);
  }

  #skipVarint(): void {
    while (this.buf[this.#take(1)]! >= 0x80);
  }

  #view(bytes: number): DataView {
    const { buffer, byteOffset } = this.buf;
    return new DataView(buffer, byteOffset + this.#take(bytes), bytes);
  }

  /** Goes on behind so many bytes; returns where they begin. */
  #take(bytes: number): number {
    const from = this.pos;
    if (from + bytes > this.len) throw cutOff();
    this.pos = from + bytes;
    return from;
  }
}

function isAsciiAt(text: string, bytes: Uint8Array, from: number): boolean {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f || code !== bytes[from + i]) return false;
  }
  return true;
}

function cutOff(): RangeError {
  return new RangeError("the message is cut off");
}
