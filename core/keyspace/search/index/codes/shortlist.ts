/** Scans the codes of a field for the vectors that may be among the nearest to a query. */

import type { Fuel } from "../../words.ts";
import { readElements, type Vector } from "../elements.ts";
import { rowFuelOf, type Rows } from "./centre.ts";
import type { Codes } from "./codes.ts";
import type { Quantizer } from "./quantizer.ts";
import { BLOCK_ROWS, CHUNK_ROWS, type PreparedQuery, type Scanner } from "./scanner.ts";
import { workspace } from "./workspace.ts";

/** The most rows that wait for the bar to fall. It bounds the memory of a query. */
const WAITING_MAX = 8192;
/** The most rows in a batch. Batches are short, since each may lower the bar for the next. */
const BATCH_ROWS = 32;
/** The scan hands out a batch, if only an empty one, after about this many bytes of codes. */
const STEP_BYTES = 256 << 10;
/** Scanning this many bytes of codes costs 1 fuel. */
const BYTES_PER_FUEL = 8192;

/**
 * The rows whose exact distances a query needs. A row whose estimate is within the bar is handed out at once, since it
 * will probably lower the bar. A row of which only the bound is within the bar waits, and most of those drop out.
 */
export class Shortlist {
  /** The first `#count` items describe the rows that wait. A row that has been handed out is replaced by 0. */
  readonly #waiting: Uint32Array;
  readonly #estimates: Float32Array;
  readonly #bounds: Float32Array;
  #count = 0;
  /** The number of chunks when the query began. Later ones have only newer rows. */
  readonly #chunks: number;
  /** The query, as prepared for the chunk that was scanned last. */
  #prepared: { readonly quantizer: Quantizer; readonly query: PreparedQuery } | undefined;

  /** @param search has the greatest distance that can still be among the nearest. That never rises. */
  constructor(
    private readonly fuel: Fuel,
    private readonly rows: Rows,
    private readonly codes: Codes,
    private readonly query: Vector,
    private readonly search: { readonly bar: number },
  ) {
    this.#chunks = codes.chunks.length;
    const capacity = Math.min(WAITING_MAX, (this.#chunks + 1) * CHUNK_ROWS);
    const buffer = new ArrayBuffer(12 * capacity);
    this.#waiting = new Uint32Array(buffer, 0, capacity);
    this.#estimates = new Float32Array(buffer, 4 * capacity, capacity);
    this.#bounds = new Float32Array(buffer, 8 * capacity, capacity);
  }

  /** Yields each row at most once. Some may be free, or newer than the query. The index may change between batches. */
  *batches(): Iterable<number[]> {
    const chunks = this.#chunks;
    for (let next = 0; next < chunks;) {
      const first = this.#count;
      next = this.#scanSome(next, chunks);
      yield* this.#within(this.#estimates, first);
      if (next < chunks && this.#count + 2 * CHUNK_ROWS <= this.#waiting.length) continue;
      yield* this.#within(this.#bounds, 0);
      this.#count = 0;
    }
  }

  /** Scans chunks from `start` on, and returns the next one. It adds fewer than two chunks' rows to those that wait. */
  #scanSome(start: number, end: number): number {
    const { chunks, quantizers } = this.codes;
    const enough = this.#count + CHUNK_ROWS;
    let next = start;
    let scannedBytes = 0;
    for (; next < end && scannedBytes < STEP_BYTES && this.#count < enough; next++) {
      const scanner = chunks.scan(next, this.#preparedFor(quantizers[next]!), this.search.bar);
      this.#collect(scanner, 1 + next * CHUNK_ROWS);
      scannedBytes += chunks.chunkBytes;
    }
    this.fuel.spend(scannedBytes / BYTES_PER_FUEL);
    return next;
  }

  #preparedFor(quantizer: Quantizer): PreparedQuery {
    if (this.#prepared?.quantizer === quantizer) return this.#prepared.query;
    this.fuel.spend(2 * rowFuelOf(this.rows.options));
    readElements(this.rows.options, this.query, workspace().elements);
    this.#prepared = { quantizer, query: quantizer.prepare() };
    return this.#prepared.query;
  }

  /** Lets the rows wait that the scan of a chunk has not ruled out. */
  #collect({ ruledOut, estimates, bounds }: Scanner, firstRow: number): void {
    for (let block = 0; block < ruledOut.length; block++) {
      for (let left = ~ruledOut[block]!; left !== 0; left &= left - 1) {
        const lowestBit = 31 - Math.clz32(left & -left);
        const place = block * BLOCK_ROWS + lowestBit;
        this.#waiting[this.#count] = firstRow + place;
        this.#estimates[this.#count] = estimates[place]!;
        this.#bounds[this.#count++] = bounds[place]!;
      }
    }
  }

  /** Hands out the waiting rows from `start` on whose values are not beyond the bar. */
  *#within(values: Float32Array, start: number): Iterable<number[]> {
    const waiting = this.#waiting;
    let at = start;
    do {
      const { bar } = this.search;
      const batch: number[] = [];
      for (; at < this.#count && batch.length < BATCH_ROWS; at++) {
        if (values[at]! > bar || waiting[at] === 0) continue;
        batch.push(waiting[at]!);
        waiting[at] = 0;
      }
      yield batch;
    } while (at < this.#count);
  }
}
