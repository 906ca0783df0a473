/** Keeps the one-bit codes of a field's vectors up to date, as rows change and the data drift. */

import { assert } from "../../../../platform/assert.ts";
import type { Pace } from "../../../pace.ts";
import type { Steps } from "../../../steps.ts";
import type { VectorOptions } from "../../definition.ts";
import { betterCentre, rowFuelOf, type Rows } from "./centre.ts";
import { Chunks } from "./chunks.ts";
import { Quantizer, widthOf } from "./quantizer.ts";
import { CHUNK_ROWS, chunkBytesOf } from "./scanner.ts";
import { workspace } from "./workspace.ts";

/** With fewer elements, the bits rule out too few vectors to save time. */
const DIMENSIONS_MIN = 64;
/** After the centre has moved, one chunk is encoded anew for this many added or deleted vectors. */
const CHANGES_PER_RECODING = 32;
/** The centre is checked after this many changes at the earliest. */
const CHANGES_PER_CHECK_MIN = 1024;

/** Whether such a field has codes, in an index that may search approximately. */
export function takesCodes({ algorithm, dimensions }: VectorOptions): boolean {
  return algorithm === "HNSW" && dimensions >= DIMENSIONS_MIN;
}

/** The memory that the code of one vector takes. */
export function codeBytesOf(options: VectorOptions): number {
  return chunkBytesOf(widthOf(options)) / CHUNK_ROWS;
}

/** The codes of one field. The caller runs one change at a time; queries may run between its steps. */
export class Codes {
  /**
   * The chunks, from row 1 on. There is none until the rows fill one, from which the first centre is taken. From then on,
   * each row of a published document has its code. The codes of other rows are arbitrary.
   */
  readonly chunks: Chunks;
  /** For each chunk, the quantizer that has made all its codes. */
  readonly quantizers: Quantizer[] = [];
  /** The quantizer for new chunks. It is made with the first one. */
  #quantizer: Quantizer | undefined;
  /** The chunks below this index still have the previous quantizer, and all others the present one. */
  #staleChunks = 0;
  /** The vectors that have been added or deleted since the centre was checked. */
  #changes = 0;

  constructor(private readonly rows: Rows) {
    this.chunks = new Chunks(widthOf(rows.options));
  }

  get bytes(): number {
    const centresBytes = (this.#staleChunks > 0 ? 2 : 1) * (this.#quantizer?.centre.byteLength ?? 0);
    return centresBytes + this.chunks.bytes;
  }

  /** Follows a row that has just been filled or freed. */
  *update(pace: Pace, row: number): Steps<void> {
    const { chunks } = this;
    const index = Math.floor((row - 1) / CHUNK_ROWS);
    if (index < chunks.length) {
      if (pace.isDueAfter(this.#encode(this.quantizers[index]!, chunks.view(index), row))) yield;
    } else if (row >= CHUNK_ROWS) {
      assert(index === chunks.length, "rows are added in order");
      if (index === 0) yield* this.#checkCentre(pace);
      yield* this.#encodeChunk(pace, index);
    }
    if (chunks.length === 0 || ++this.#changes % CHANGES_PER_RECODING !== 0) return;
    if (this.#staleChunks > 0) {
      yield* this.#encodeChunk(pace, this.#staleChunks - 1);
      this.#staleChunks--;
    } else if (this.#changes >= Math.max(CHANGES_PER_CHECK_MIN, CHANGES_PER_RECODING * chunks.length)) {
      yield* this.#checkCentre(pace);
    }
  }

  *#checkCentre(pace: Pace): Steps<void> {
    const { options } = this.rows;
    this.#changes = 0;
    this.#quantizer ??= new Quantizer(options, new Float64Array(options.dimensions));
    const centre = yield* betterCentre(pace, this.rows, this.#quantizer.centre);
    if (centre === undefined) return;
    this.#quantizer = new Quantizer(options, centre);
    this.#staleChunks = this.chunks.length;
  }

  /** Encodes a chunk with the present quantizer. Queries see it only when it is whole. */
  *#encodeChunk(pace: Pace, index: number): Steps<void> {
    const bytes = new Uint8Array(this.chunks.chunkBytes);
    const quantizer = this.#quantizer!;
    for (let place = 0; place < CHUNK_ROWS; place++) {
      if (pace.isDueAfter(this.#encode(quantizer, bytes, 1 + index * CHUNK_ROWS + place))) yield;
    }
    if (index === this.chunks.length) this.chunks.add();
    this.chunks.view(index).set(bytes);
    this.quantizers[index] = quantizer;
  }

  /** Writes the code of a row unless that is free, and returns the fuel to be spent. */
  #encode(quantizer: Quantizer, chunk: Uint8Array, row: number): number {
    if (this.rows.ownerOf(row) === 0) return 0;
    this.rows.read(row, workspace().elements);
    quantizer.encode(chunk, (row - 1) % CHUNK_ROWS);
    return rowFuelOf(this.rows.options);
  }
}
