/** Reads the numbers and strings of RDB. Every length is checked against the input before memory is allocated for it. */

import { damaged, Prefix, RdbError } from "./format.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { TEXT_BYTES_MAX } from "../platform/limits.ts";
import { LzfReader } from "./lzf.ts";

/** Returns `length` bytes from `position` on. They must not change afterwards. */
export type ReadAt = (position: number, length: number) => Uint8Array;

const NO_BYTES: Uint8Array = new Uint8Array();
export const WINDOW_BYTES = 1 << 18;
/** A string up to this length is read at once even if it is needed only later, which saves a read of the file. */
export const SHORT_STRING_BYTES = 4 << 10;
/** The longest string, which is Redis' own limit. */
const STRING_BYTES_MAX = 512 << 20;

/** The bytes of one number. A view of the input for each would cost more than the copy. */
const scratch = new DataView(new ArrayBuffer(8));

/** A string of the input that has been skipped, and can be read later. */
export interface PassedString {
  readonly length: number;
  /** Returns an input that has just the string's content left. It must be read in order. */
  open(): Input;
}

/** A buffered reader of the numbers and strings of RDB. All methods throw {@link RdbError}. */
export class Input {
  /** The offset of the next byte to read. A caller may set it to seek. */
  position = 0;
  /** The bytes from `#windowAt` on. They never reach beyond `size`. */
  #window = NO_BYTES;
  #windowAt = 0;

  /** @param onExpand a callback that is told the length of a compressed string before that is read whole */
  constructor(
    private readonly readAt: ReadAt,
    readonly size: number,
    private readonly onExpand?: (bytes: number) => void,
  ) {}

  static of(bytes: Uint8Array): Input {
    const input = new Input((position, length) => bytes.subarray(position, position + length), bytes.length);
    input.#window = bytes;
    return input;
  }

  get left(): number {
    return this.size - this.position;
  }

  byte(): number {
    const at = this.#advance(1);
    return this.#window[at]!;
  }

  bytes(count: number): Uint8Array {
    const at = this.#advance(count);
    return this.#window.subarray(at, at + count);
  }

  /** Reads `count` bytes as a binary string. */
  text(count: number): string {
    const at = this.#advance(within(count, TEXT_BYTES_MAX));
    return readBinary(this.#window, at, at + count);
  }

  view(count: number): DataView {
    const { buffer, byteOffset } = this.bytes(count);
    return new DataView(buffer, byteOffset, count);
  }

  /** Reads a little-endian float of 64 bits. */
  double(): number {
    return this.#eightBytes().getFloat64(0, true);
  }

  #eightBytes(): DataView {
    const at = this.#advance(8);
    for (let i = 0; i < 8; i++) scratch.setUint8(i, this.#window[at + i]!);
    return scratch;
  }

  /** Reads a little-endian unsigned integer. Beyond 2^53 it is rounded. */
  unsigned(bytes: number): number {
    let value = 0;
    const at = this.#advance(bytes);
    for (let i = bytes - 1; i >= 0; i--) value = 256 * value + this.#window[at + i]!;
    return value;
  }

  /** A little-endian signed integer, in decimal. */
  signed(bytes: number): string {
    if (bytes === 8) return `${this.#eightBytes().getBigInt64(0, true)}`;
    const unused = 32 - 8 * bytes;
    return `${this.unsigned(bytes) << unused >> unused}`;
  }

  /** Reads a length in RDB's encoding, whose `first` byte may have been read already. Beyond 2^53 it is rounded. */
  length(first: number = this.byte()): number {
    if (first < Prefix.Bits14) return first;
    if (first < Prefix.Bits32) return first - Prefix.Bits14 << 8 | this.byte();
    if (first === Prefix.Bits32) return this.view(4).getUint32(0);
    return first === Prefix.Bits64 ? Number(this.view(8).getBigUint64(0)) : damaged("a length is malformed");
  }

  /** A number that is encoded as a length, with all its 64 bits. */
  uint64(): bigint {
    const first = this.byte();
    return first === Prefix.Bits64 ? this.view(8).getBigUint64(0) : BigInt(this.length(first));
  }

  /** A string in any encoding. */
  string(bytesMax: number = STRING_BYTES_MAX): Uint8Array {
    const first = this.byte();
    if (isInteger(first)) return bytesFromBinary(this.#integer(first));
    return first === Prefix.Compressed
      ? this.#expanded(bytesMax)
      : this.bytes(within(this.length(first), bytesMax));
  }

  #integer(first: number): string {
    return this.signed(1 << first - Prefix.Int8);
  }

  #expanded(bytesMax: number): Uint8Array {
    const stored = this.length();
    const plain = within(this.length(), bytesMax);
    this.#require(within(stored, STRING_BYTES_MAX));
    this.onExpand?.(plain);
    return new LzfReader((count) => this.bytes(count), stored, plain).read(0, plain);
  }

  /** Whether the next string has more than `bytes`, which must exceed any integer's digits. It consumes nothing. */
  hasStringOver(bytes: number): boolean {
    const start = this.position;
    const first = this.byte();
    const isOver = !isInteger(first) && this.#sizesOfString(first).length > bytes;
    this.position = start;
    return isOver;
  }

  /** Skips a string in any encoding and of any length, so that it can be read later, and in parts. */
  passString(): PassedString {
    if (!this.hasStringOver(SHORT_STRING_BYTES)) {
      const bytes = this.string();
      return { length: bytes.length, open: () => Input.of(bytes) };
    }
    const first = this.byte();
    const { stored, length } = this.#sizesOfString(first);
    const { position } = this;
    this.#require(stored);
    this.position += stored;
    const open = () => {
      const content = Object.assign(new Input(this.readAt, position + stored), { position });
      if (first !== Prefix.Compressed) return content;
      const lzf = new LzfReader((count) => content.bytes(count), stored, length);
      return new Input((at, count) => lzf.read(at, count), length);
    };
    return { length, open };
  }

  /** Reads a string in any encoding, as a binary string. */
  word(): string {
    const first = this.byte();
    if (isInteger(first)) return this.#integer(first);
    return first === Prefix.Compressed
      ? readBinary(this.#expanded(TEXT_BYTES_MAX))
      : this.text(this.length(first));
  }

  /** Reads the length of a string that is no integer, and the bytes that it takes in the input. */
  #sizesOfString(first: number): { readonly stored: number; readonly length: number } {
    if (first === Prefix.Compressed) return { stored: this.length(), length: this.length() };
    const length = this.length(first);
    return { stored: length, length };
  }

  #require(count: number): void {
    if (count > this.left) throw new RdbError("it is cut off or damaged: a value goes beyond the end");
  }

  /** Consumes `count` bytes, and returns their offset in the window. It may replace the window first. */
  #advance(count: number): number {
    const at = this.position - this.#windowAt;
    if (at < 0 || at + count > this.#window.length) return this.#advanceWindow(count);
    this.position += count;
    return at;
  }

  #advanceWindow(count: number): number {
    this.#require(count);
    this.#window = this.readAt(this.position, Math.min(this.left, Math.max(count, WINDOW_BYTES)));
    this.#windowAt = this.position;
    this.position += count;
    return 0;
  }
}

/** Whether a string with this first byte is stored as an integer. */
function isInteger(first: number): boolean {
  return first >= Prefix.Int8 && first <= Prefix.Int32;
}

export class TooLongError extends RdbError {}

function within(bytes: number, max: number): number {
  if (bytes <= max) return bytes;
  throw new TooLongError(`a string has ${bytes} bytes, over the limit of ${max}`);
}
