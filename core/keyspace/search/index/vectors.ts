/** The vectors of one field, as rows in WebAssembly memory, and their distances from a query. */

import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import type { VectorOptions } from "../definition.ts";
import { Column } from "./arena.ts";
import { grown } from "./assembler.ts";
import { codeBytesOf, Codes, takesCodes } from "./codes/codes.ts";
import { cosineErrorOf, hasNorms, paddedBytes, readElements, type Vector } from "./elements.ts";
import {
  boundDistances,
  boundedNormOf,
  equalsHalves,
  hasHalves,
  readHalves,
  slackBitsOf,
  writeHalves,
} from "./halves.ts";
import { type Kernel, kernelIn, kernelName, type Precision, QUERY_AT, SUMS_BYTES } from "./kernels.ts";

/** The most vectors that one call of `Vectors.measure` compares. */
export const MEASURED_MAX = 256;
/** The fuel of deleting one vector. */
const DELETE_FUEL = 0.05;
/**
 * The most bytes in one segment, a block of stored vectors. They are split up because one WebAssembly memory holds only
 * 4 GiB.
 */
const SEGMENT_BYTES = 64 << 20;
/**
 * The largest block of vectors that is kept in a plain array, from which they are copied into WebAssembly memory to be
 * compared. Each WebAssembly memory reserves gigabytes of addresses, so a process cannot have one for each of thousands
 * of small indexes.
 */
const PLAIN_BYTES_MAX = 1 << 20;
/**
 * The size, in WebAssembly pages, of the memory that small indexes share to compute distances. It holds a query and
 * four vectors of the greatest size.
 */
const SHARED_PAGES = 21;

/** A WebAssembly memory, and the distance kernels that read it. */
class Machine {
  bytes!: Uint8Array;
  sums!: Float32Array | Float64Array;
  readonly kernels: Readonly<Record<Precision, Kernel>>;
  /** The query that the memory holds. */
  query: Vector | undefined;

  constructor(private readonly memory: WebAssembly.Memory, private readonly options: VectorOptions) {
    const exact = kernelIn(memory, options, "exact");
    this.kernels = { exact, estimate: hasHalves(options) ? kernelIn(memory, options, "estimate") : exact };
    this.growTo(0);
  }

  growTo(bytes: number): void {
    const buffer = grown(this.memory, bytes);
    this.bytes = new Uint8Array(buffer);
    this.sums = this.options.elementType === "FLOAT64"
      ? new Float64Array(buffer, 0, SUMS_BYTES / 8)
      : new Float32Array(buffer, 0, SUMS_BYTES / 4);
  }

  /**
   * Writes the kernel's result, a sum of products or of squared differences, for one of the four vectors that it has
   * compared last.
   */
  writeSum(vector: number, into: Float64Array, index: number): void {
    const { sums } = this;
    const at = vector * sums.length >>> 2;
    into[index] = sums.length === 8
      ? sums[at]! + sums[at + 1]!
      : sums[at]! + sums[at + 1]! + sums[at + 2]! + sums[at + 3]!;
  }
}

const sharedMachines = new Map<string, Machine>();

function sharedMachine(options: VectorOptions): Machine {
  const name = kernelName(options);
  const machine = sharedMachines.get(name) ??
    new Machine(new WebAssembly.Memory({ initial: SHARED_PAGES }), options);
  sharedMachines.set(name, machine);
  return machine;
}

/**
 * A block of stored vectors. They lie in a plain array or, if `machine` is set, in that WebAssembly memory, after the
 * space for the query vector.
 */
interface Segment {
  bytes: Uint8Array;
  start: number;
  /** The number of vectors for which it has room. If they are stored as halves, all high halves come first. */
  capacity: number;
  machine: Machine | undefined;
}

/** Buffers for the vectors that an estimate has not ruled out: their rows, places among all, and distances. */
const close = {
  rows: new Uint32Array(MEASURED_MAX),
  places: new Uint32Array(MEASURED_MAX),
  distances: new Float64Array(MEASURED_MAX),
};
/** Buffers for the addresses and the slacks of the vectors that are being compared. */
const addresses = new Int32Array(MEASURED_MAX);
const slacks = new Float32Array(MEASURED_MAX);
const slackBits = new Uint32Array(slacks.buffer);
/** A cache of the norm of the query that was estimated last. */
const estimated: { query: Vector | undefined; norm: number } = { query: undefined, norm: 0 };

/**
 * The vectors of one field of a search index. Each is stored in a numbered place, here called a _row_. Rows are
 * numbered from 1, free ones are reused, and a document may have several.
 */
export class Vectors {
  /** The one-bit codes of the vectors, if the field is searched approximately. */
  readonly codes: Codes | undefined;
  /** The memory of the segments and columns. */
  readonly #stored = { bytes: 0 };
  #freeRows = 0;
  /** An exclusive upper bound on the row numbers in use. */
  end = 1;
  /** Whether a document has ever had more than one row. */
  hasSeveralRows = false;
  readonly rowBytes: number;
  /** The base-2 logarithm of the number of vectors in one block of storage (a segment). */
  readonly #segmentBits: number;
  readonly #segmentRows: number;
  readonly #segments: Segment[] = [];
  /** For each numbered place for a vector, the ID of the document whose vector is stored there, or 0 if it is free. */
  readonly #owners = new Column(this.#stored);
  /** The next row of the same document, or the next free row. */
  readonly #next = new Column(this.#stored);
  readonly #firstRows = new Column(this.#stored);
  /** The squared norms of integer vectors, which are integers too. */
  readonly #squares: Column | undefined;
  /** The slack of each vector, if vectors are stored as halves. */
  readonly #slacks: Column | undefined;
  /** The distance between the addresses of two rows: the size of a vector, or of its half. */
  readonly #stride: number;
  #firstFree = 0;
  #shared: Machine | undefined;

  constructor(readonly options: VectorOptions, isApproximate: boolean) {
    this.codes = isApproximate && takesCodes(options) ? new Codes(this) : undefined;
    this.rowBytes = paddedBytes(options);
    this.#segmentBits = Math.floor(Math.log2(SEGMENT_BYTES / this.rowBytes));
    this.#segmentRows = 1 << this.#segmentBits;
    this.#squares = hasNorms(options) ? new Column(this.#stored) : undefined;
    this.#slacks = hasHalves(options) ? new Column(this.#stored) : undefined;
    this.#stride = hasHalves(options) ? this.rowBytes / 2 : this.rowBytes;
  }

  get bytes(): number {
    return this.#stored.bytes + (this.codes?.bytes ?? 0);
  }

  /** The part of `bytes` that lies in freed rows. */
  get freeBytes(): number {
    const codesBytes = Math.min(
      this.codes?.bytes ?? 0,
      Math.floor(this.#freeRows * codeBytesOf(this.options)),
    );
    return this.#freeRows * this.rowBytes + codesBytes;
  }

  /** The document that has this row, or 0 if the row is free. */
  ownerOf(row: number): number {
    return this.#owners.get(row);
  }

  /** The document's first row, or 0. */
  firstRowOf(document: number): number {
    return this.#firstRows.get(document);
  }

  /**
   * Returns the number of the next vector that belongs to the same document as vector number `row`, or 0 if there is
   * none.
   */
  rowAfter(row: number): number {
    return this.#next.get(row);
  }

  /** Writes the elements of a row to the start of `into`. For COSINE they have a length of 1. */
  read(row: number, into: Float64Array): void {
    const segment = this.#segmentOf(row);
    const address = this.#addressOf(segment, row);
    if (this.#slacks === undefined) {
      const norm = Math.sqrt(this.#squares?.get(row) ?? 1);
      readElements(this.options, { bytes: segment.bytes.subarray(address), norm }, into);
    } else {
      const lowAt = address + segment.capacity * this.#stride;
      readHalves(segment.bytes, address, lowAt, this.options.dimensions, into);
    }
  }

  *add(pace: Pace, document: number, { bytes, norm }: Vector): Steps<void> {
    if (this.#firstFree !== 0) this.#freeRows--;
    const row = this.#firstFree || this.#addRow();
    this.#firstFree = this.#next.get(row);
    const segment = this.#segmentOf(row);
    const address = this.#addressOf(segment, row);
    if (this.#slacks === undefined) segment.bytes.set(bytes, address);
    else {
      writeHalves(bytes, segment.bytes, address, address + segment.capacity * this.#stride);
      this.#slacks.set(row, slackBitsOf(bytes));
    }
    this.#owners.set(row, document);
    this.hasSeveralRows ||= this.#firstRows.get(document) !== 0;
    this.#next.set(row, this.#firstRows.get(document));
    this.#firstRows.set(document, row);
    this.#squares?.set(row, Math.round(norm * norm));
    if (this.codes !== undefined) yield* this.codes.update(pace, row);
  }

  *delete(pace: Pace, document: number): Steps<void> {
    for (let row = this.firstRowOf(document); row !== 0; row = this.firstRowOf(document)) {
      this.#firstRows.set(document, this.#next.get(row));
      this.#owners.set(row, 0);
      this.#next.set(row, this.#firstFree);
      this.#firstFree = row;
      this.#freeRows++;
      if (this.codes !== undefined) yield* this.codes.update(pace, row);
      if (pace.isDueAfter(DELETE_FUEL)) yield;
    }
  }

  /**
   * Writes the distance of each of the first `count` rows from the query. A distance that is not a number becomes
   * infinite, and one that is greater than `bar` may be replaced by any such number.
   */
  measure(query: Vector, rows: Uint32Array, count: number, distances: Float64Array, bar: number): void {
    const column = this.#slacks;
    if (column === undefined || bar === Infinity) return this.#measureExactly(query, rows, count, distances);
    if (estimated.query !== query) Object.assign(estimated, { query, norm: boundedNormOf(query.bytes) });
    this.#sum("estimate", query, rows, count, distances);
    for (let i = 0; i < count; i++) slackBits[i] = column.get(rows[i]!);
    boundDistances(this.options, distances, slacks, count, estimated.norm);
    let closeCount = 0;
    for (let i = 0; i < count; i++) {
      if (distances[i]! > bar) continue;
      close.rows[closeCount] = rows[i]!;
      close.places[closeCount++] = i;
    }
    this.#measureExactly(query, close.rows, closeCount, close.distances);
    for (let i = 0; i < closeCount; i++) distances[close.places[i]!] = close.distances[i]!;
  }

  #measureExactly(query: Vector, rows: Uint32Array, count: number, distances: Float64Array): void {
    this.#sum("exact", query, rows, count, distances);
    this.#sumsToDistances(query, rows, count, distances);
  }

  /** Writes the kernel's sum for each of the first `count` rows. */
  #sum(precision: Precision, query: Vector, rows: Uint32Array, count: number, sums: Float64Array): void {
    for (let start = 0; start < count;) {
      const end = this.#locate(rows, start, count);
      this.#sumInSegment(precision, query, rows, start, end, sums);
      start = end;
    }
  }

  #sumInSegment(
    precision: Precision,
    query: Vector,
    rows: Uint32Array,
    start: number,
    end: number,
    sums: Float64Array,
  ): void {
    const { rowBytes } = this;
    const segment = this.#segmentOf(rows[start]!);
    const isInPlace = segment.machine !== undefined;
    const machine = isInPlace ? segment.machine! : this.#shared ??= sharedMachine(this.options);
    const kernel = machine.kernels[precision];
    const lowOffset = (isInPlace ? segment.capacity : 1) * this.#stride;
    if (machine.query !== query) machine.bytes.set(query.bytes, QUERY_AT);
    machine.query = query;
    // Each lane takes a quarter of the rows. A scan then reads four straight runs, which the processor prefetches.
    const quarter = end - start + 3 >>> 2;
    const last = end - 1;
    for (let a = start; a < start + quarter; a++) {
      const b = Math.min(last, a + quarter);
      const c = Math.min(last, b + quarter);
      const d = Math.min(last, c + quarter);
      if (!isInPlace) this.#copy(machine, rows, [a, b, c, d]);
      kernel(addresses[a]!, addresses[b]!, addresses[c]!, addresses[d]!, rowBytes, lowOffset);
      machine.writeSum(0, sums, a);
      machine.writeSum(1, sums, b);
      machine.writeSum(2, sums, c);
      machine.writeSum(3, sums, d);
    }
  }

  #sumsToDistances(query: Vector, rows: Uint32Array, count: number, values: Float64Array): void {
    const isL2 = this.options.metric === "L2";
    const isDouble = this.options.elementType === "FLOAT64";
    const squares = this.#squares;
    // Rounding must neither move a vector away from itself, nor bring another one nearer than that.
    const selfDistanceMax = this.options.metric === "COSINE" ? cosineErrorOf(this.options) : -Infinity;
    for (let i = 0; i < count; i++) {
      const sum = squares === undefined
        ? values[i]!
        : values[i]! / (query.norm * Math.sqrt(squares.get(rows[i]!)));
      const distance = isL2 ? sum : 1 - sum;
      if (Number.isNaN(distance)) values[i] = Infinity;
      else if (distance <= selfDistanceMax && (distance < 0 || this.#equals(rows[i]!, query))) values[i] = 0;
      else values[i] = isDouble ? distance : Math.fround(distance);
    }
  }

  /** Whether the row has the same elements as the vector. */
  #equals(row: number, { bytes }: Vector): boolean {
    const segment = this.#segmentOf(row);
    const address = this.#addressOf(segment, row);
    if (this.#slacks !== undefined) {
      return equalsHalves(bytes, segment.bytes, address, address + segment.capacity * this.#stride);
    }
    for (let i = 0; i < bytes.length; i++) if (segment.bytes[address + i] !== bytes[i]) return false;
    return true;
  }

  /**
   * Writes the addresses of the rows from index `first` on to `addresses`, as long as they lie in one segment. Returns the
   * index at which it has stopped.
   */
  #locate(rows: Uint32Array, first: number, count: number): number {
    const { start } = this.#segmentOf(rows[first]!);
    const stride = this.#stride;
    const segmentRows = this.#segmentRows;
    const firstRow = 1 + (rows[first]! - 1 & -segmentRows);
    for (let i = first; i < count; i++) {
      const place = rows[i]! - firstRow;
      if (place < 0 || place >= segmentRows) return i;
      addresses[i] = start + place * stride;
    }
    return count;
  }

  /** Copies the rows at these four indexes into the machine's memory, and writes their addresses to `addresses`. */
  #copy(machine: Machine, rows: Uint32Array, indexes: readonly number[]): void {
    const stride = this.#stride;
    for (let lane = 0; lane < indexes.length; lane++) {
      const index = indexes[lane]!;
      const segment = this.#segmentOf(rows[index]!);
      const high = this.#addressOf(segment, rows[index]!);
      const low = high + segment.capacity * stride;
      const copy = addresses[index] = QUERY_AT + (1 + lane) * this.rowBytes;
      machine.bytes.set(segment.bytes.subarray(high, high + stride), copy);
      if (this.#slacks !== undefined) {
        machine.bytes.set(segment.bytes.subarray(low, low + stride), copy + stride);
      }
    }
  }

  #segmentOf(row: number): Segment {
    return this.#segments[row - 1 >>> this.#segmentBits]!;
  }

  #addressOf(segment: Segment, row: number): number {
    return segment.start + (row - 1 & this.#segmentRows - 1) * this.#stride;
  }

  #addRow(): number {
    const row = this.end;
    const earlier = (row - 1) % this.#segmentRows;
    const index = (row - 1 - earlier) / this.#segmentRows;
    const segment = this.#segments[index] ??= {
      bytes: new Uint8Array(0),
      start: 0,
      capacity: 0,
      machine: undefined,
    };
    if (earlier === segment.capacity) {
      this.#grow(segment, Math.min(this.#segmentRows, earlier + (earlier >>> 3) + 1));
    }
    return this.end++;
  }

  #grow(segment: Segment, capacity: number): void {
    const bytes = capacity * this.rowBytes;
    const former = segment.bytes;
    const formerBytes = former.length;
    if (bytes <= PLAIN_BYTES_MAX) {
      segment.bytes = new Uint8Array(bytes);
      segment.bytes.set(former);
    } else {
      const start = QUERY_AT + this.rowBytes;
      const machine = segment.machine ?? new Machine(new WebAssembly.Memory({ initial: 1 }), this.options);
      machine.growTo(start + bytes);
      if (segment.machine === undefined) machine.bytes.set(former, start);
      Object.assign(segment, { bytes: machine.bytes, start, machine });
    }
    if (this.#slacks !== undefined) {
      const lowAt = segment.start + segment.capacity * this.#stride;
      const lowEnd = segment.start + segment.capacity * this.rowBytes;
      segment.bytes.copyWithin(segment.start + capacity * this.#stride, lowAt, lowEnd);
    }
    segment.capacity = capacity;
    this.#stored.bytes += segment.bytes.length - formerBytes;
  }
}
