/** Stores the chunks of a field's codes where they can be scanned. */

import { ARRAY_BYTES } from "../arena.ts";
import { chunkBytesOf, firstChunkAt, type PreparedQuery, Scanner } from "./scanner.ts";

/**
 * The first chunks, up to this size, lie in plain arrays, and are copied to be scanned. That takes twice the time, but a
 * process cannot have a WebAssembly memory for each of thousands of small indexes.
 */
const PLAIN_BYTES_MAX = 256 << 10;
/** The most bytes of chunks in one scanner, whose memory cannot exceed 4 GiB. */
const SCANNER_BYTES = 16 << 20;

/** The scanner into which plain chunks are copied. */
let shared: Scanner | undefined;

/** A list of chunks of one width. */
export class Chunks {
  length = 0;
  /** The memory of all chunks, with the room for further ones. */
  bytes = 0;
  readonly chunkBytes: number;
  readonly #firstAt: number;
  readonly #perScanner: number;
  /** The plain chunks come first. Their number is final once there is a scanner. */
  readonly #plain: Uint8Array[] = [];
  readonly #scanners: Scanner[] = [];

  constructor(width: number) {
    this.chunkBytes = chunkBytesOf(width);
    this.#firstAt = firstChunkAt(width);
    this.#perScanner = Math.floor(SCANNER_BYTES / this.chunkBytes);
  }

  /** Returns a view of a chunk, which is valid until the next chunk is added. */
  view(index: number): Uint8Array {
    if (index < this.#plain.length) return this.#plain[index]!;
    const at = this.#addressOf(index);
    return this.#scannerOf(index).bytes.subarray(at, at + this.chunkBytes);
  }

  /** Scans a chunk, and returns the scanner that has the results. */
  scan(index: number, query: PreparedQuery, bar: number): Scanner {
    if (index >= this.#plain.length) {
      const scanner = this.#scannerOf(index);
      scanner.scan(this.#addressOf(index), query, bar);
      return scanner;
    }
    shared ??= new Scanner();
    const end = this.#firstAt + this.chunkBytes;
    if (shared.bytes.length < end) shared.growTo(end);
    shared.bytes.set(this.#plain[index]!, this.#firstAt);
    shared.scan(this.#firstAt, query, bar);
    return shared;
  }

  /** Appends a chunk of zeros. */
  add(): void {
    const index = this.length++;
    if (this.length * this.chunkBytes <= PLAIN_BYTES_MAX) {
      this.#plain.push(new Uint8Array(this.chunkBytes));
      this.bytes += this.chunkBytes + ARRAY_BYTES;
      return;
    }
    const at = this.#addressOf(index);
    const isFirst = at === this.#firstAt;
    if (isFirst) this.#scanners.push(new Scanner());
    const scanner = this.#scannerOf(index);
    const formerBytes = isFirst ? 0 : scanner.bytes.length;
    const end = at + this.chunkBytes;
    if (end > formerBytes) scanner.growTo(Math.min(this.#firstAt + SCANNER_BYTES, end + (end >>> 4)));
    this.bytes += scanner.bytes.length - formerBytes;
  }

  #scannerOf(index: number): Scanner {
    return this.#scanners[Math.floor((index - this.#plain.length) / this.#perScanner)]!;
  }

  #addressOf(index: number): number {
    return this.#firstAt + (index - this.#plain.length) % this.#perScanner * this.chunkBytes;
  }
}
