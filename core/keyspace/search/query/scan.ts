/** Finds the documents of one index that a query matches, or the nearest of them. */

import type { Steps } from "../../steps.ts";
import type { Codes } from "../index/codes/codes.ts";
import { Shortlist } from "../index/codes/shortlist.ts";
import { MEASURED_MAX, type Vectors } from "../index/vectors.ts";
import type { IndexSnapshot } from "../index/versions.ts";
import type { Binding } from "./binding.ts";
import { type Matcher, TEST_FUEL, VECTOR_BYTES_PER_FUEL } from "./matchers.ts";
import { Top } from "../results/top.ts";
import { type Packed, packed, unpackedNumber } from "../values.ts";
import type { Query } from "./tree.ts";

/** Documents are handed on, and vectors compared, in batches of this size. */
const BATCH = MEASURED_MAX;
/**
 * The most candidate documents of a query that are deduplicated with a `Set`. For more, a bitmap of all documents is
 * cheaper.
 */
export const SET_MAX = 2048;
/** If a filter has fewer candidates than this share of the vectors, comparing them all is faster than a scan of the codes. */
const SHORTLIST_SHARE_MIN = 1 / 16;
/** It is faster too if KNN asks for more than this share of the vectors. */
const NEAREST_SHARE_MAX = 1 / 16;

/** Whether a key may appear in the result. */
export type Admits = ((key: string) => boolean) | undefined;

/** The documents that may match, each once, in batches. */
function* candidatesOf({ snapshot }: Binding, matcher: Matcher): Iterable<number[]> {
  let batch: number[] = [];
  const { end } = snapshot;
  if (matcher.estimate > snapshot.size) {
    for (let start = 1; start < end; start += BATCH) {
      yield existing(snapshot, start, Math.min(end, start + BATCH));
    }
    return;
  }
  const seen = matcher.estimate <= SET_MAX ? new Set<number>() : new Bits(end);
  for (const documents of matcher.candidates()) {
    for (let i = 0; i < documents.length; i++) {
      const document = documents[i]!;
      if (!snapshot.has(document) || seen.has(document)) continue;
      seen.add(document);
      if (batch.push(document) < BATCH) continue;
      yield batch;
      batch = [];
    }
  }
  yield batch;
}

function existing(snapshot: IndexSnapshot, start: number, end: number): number[] {
  const ids: number[] = [];
  for (let id = start; id < end; id++) if (snapshot.has(id)) ids.push(id);
  return ids;
}

class Bits {
  readonly #bytes: Uint8Array;

  constructor(end: number) {
    this.#bytes = new Uint8Array((end >>> 3) + 1);
  }

  has(id: number): boolean {
    return (this.#bytes[id >>> 3]! & 1 << (id & 7)) !== 0;
  }

  add(id: number): void {
    this.#bytes[id >>> 3]! |= 1 << (id & 7);
  }
}

/** Calls `visit` for each document that matches and is admitted. */
export function* eachMatch(
  binding: Binding,
  matcher: Matcher,
  admits: Admits,
  visit: (document: number) => Steps<void> | undefined,
): Steps<void> {
  const { pace, tables: { keys } } = binding;
  const fuel = 2 * matcher.fuel + (admits === undefined ? 2 : 8) * TEST_FUEL;
  for (const batch of candidatesOf(binding, matcher)) {
    for (let i = 0; i < batch.length; i++) {
      const document = batch[i]!;
      if (pace.isDueAfter(fuel)) yield;
      if (!matcher.matches(document) || admits?.(keys.texts.get(document)) === false) continue;
      const steps = visit(document);
      if (steps !== undefined) yield* steps;
    }
    if (pace.isDueAfter(1)) yield;
  }
}

/** A document, and the distance of its nearest vector. */
export interface Neighbour {
  readonly document: number;
  readonly distance: Packed;
}

/** Compares two results of a vector search. The nearer one comes first. */
export function compareDistances(a: Pick<Neighbour, "distance">, b: Pick<Neighbour, "distance">): number {
  return unpackedNumber(a.distance) - unpackedNumber(b.distance);
}

/** Returns the field's codes, if it has some and scanning them is likely to save time. */
function usefulCodes(
  { codes, end }: Vectors,
  { tables }: Binding,
  matcher: Matcher,
  count: number,
): Codes | undefined {
  const isFilterBroad = matcher.estimate >= SHORTLIST_SHARE_MIN * Math.min(end, tables.keys.end);
  return isFilterBroad && count <= NEAREST_SHARE_MAX * end && codes?.chunks.length !== 0 ? codes : undefined;
}

/** The snapshot's documents that have a row on the shortlist, each once, in batches. */
function* documentsOn(shortlist: Shortlist, vectors: Vectors, snapshot: IndexSnapshot): Iterable<number[]> {
  const seen = vectors.hasSeveralRows ? new Bits(snapshot.end) : undefined;
  for (const rows of shortlist.batches()) {
    const documents: number[] = [];
    for (const row of rows) {
      const document = vectors.ownerOf(row);
      if (!snapshot.has(document) || seen?.has(document)) continue;
      seen?.add(document);
      documents.push(document);
    }
    yield documents;
  }
}

/** The nearest documents that match and are admitted, nearest first. It compares all that no code has ruled out. */
export function* nearestMatches(
  binding: Binding,
  matcher: Matcher,
  admits: Admits,
  nearest: NonNullable<Query["nearest"]>,
): Steps<Iterable<Neighbour>> {
  if (nearest.count === 0) return [];
  const scan = new NearestScan(binding, admits, nearest);
  const vectors = binding.indexOf(nearest.probe.field).vectors!;
  const codes = usefulCodes(vectors, binding, matcher, nearest.count);
  if (codes === undefined && matcher.matchesAll && !vectors.hasSeveralRows) {
    for (let row = 1, { end } = vectors; row < end; row += BATCH) {
      scan.addRows(row, Math.min(end, row + BATCH));
      if (scan.top.needsSpill) yield* scan.top.spill();
      if (binding.pace.isDueAfter(1)) yield;
    }
    return yield* scan.top.sorted();
  }
  // A costly filter is tested on fewer documents between two chances to pause.
  const stride = Math.ceil(BATCH / (1 + matcher.fuel));
  const shortlist = codes && new Shortlist(binding.fuel, vectors, codes, nearest.probe.vector, scan);
  const batches = shortlist
    ? documentsOn(shortlist, vectors, binding.snapshot)
    : candidatesOf(binding, matcher);
  for (const batch of batches) {
    for (let start = 0; start === 0 || start < batch.length; start += stride) {
      const end = Math.min(batch.length, start + stride);
      scan.add(matcher, batch, start, end);
      if (scan.top.needsSpill) yield* scan.top.spill();
      if (binding.pace.isDueAfter(1 + (end - start) * matcher.fuel)) yield;
    }
    // The shortlist chooses its next batch by the bar.
    if (shortlist !== undefined) scan.flush();
  }
  scan.flush();
  return yield* scan.top.sorted();
}

class NearestScan {
  readonly top: Top<Neighbour>;
  readonly #vectors;
  readonly #rows = new Uint32Array(BATCH);
  readonly #distances = new Float64Array(BATCH);
  #count = 0;
  /**
   * The document whose vectors were compared with the query last. It may have more in the next batch; `#least` is its
   * least distance so far.
   */
  #document = 0;
  #least = Infinity;
  /** The greatest distance at which a document can still be among the nearest ones, which `top` collects. */
  bar = Infinity;

  constructor(
    private readonly binding: Binding,
    private readonly admits: Admits,
    private readonly nearest: NonNullable<Query["nearest"]>,
  ) {
    const { texts } = binding.tables.keys;
    this.#vectors = binding.indexOf(nearest.probe.field).vectors!;
    this.top = new Top(
      binding.fuel,
      nearest.count,
      (a, b) => compareDistances(a, b) || texts.compare(a.document, b.document),
    );
  }

  add(matcher: Matcher, documents: readonly number[], start: number, end: number): void {
    const vectors = this.#vectors;
    for (let i = start; i < end; i++) {
      const document = documents[i]!;
      if (!matcher.matches(document)) continue;
      for (let row = vectors.firstRowOf(document); row !== 0; row = vectors.rowAfter(row)) {
        this.#rows[this.#count++] = row;
        if (this.#count === BATCH) this.#compare();
      }
    }
  }

  /**
   * Compares the query with the stored vectors numbered from `start` to before `end`, for a query without a filter. No
   * document may have several vectors.
   */
  addRows(start: number, end: number): void {
    const vectors = this.#vectors;
    const rows = this.#rows;
    for (let row = start; row < end; row++) rows[row - start] = row;
    this.#measure(end - start);
    const distances = this.#distances;
    for (let i = 0; i < end - start; i++) {
      if (distances[i]! <= this.bar) this.#offer(vectors.ownerOf(start + i), distances[i]!);
    }
  }

  /** Compares and offers all documents that have been added. */
  flush(): void {
    this.#compare();
    if (this.#least <= this.bar) this.#offer(this.#document, this.#least);
    this.#document = 0;
  }

  #measure(count: number): void {
    const vectors = this.#vectors;
    this.binding.fuel.spend(count * (TEST_FUEL + vectors.rowBytes / VECTOR_BYTES_PER_FUEL));
    vectors.measure(this.nearest.probe.vector, this.#rows, count, this.#distances, this.bar);
  }

  #compare(): void {
    const vectors = this.#vectors;
    this.#measure(this.#count);
    for (let i = 0; i < this.#count; i++) {
      const document = vectors.ownerOf(this.#rows[i]!);
      const distance = this.#distances[i]!;
      if (document !== this.#document) {
        if (this.#least <= this.bar) this.#offer(this.#document, this.#least);
        this.#document = document;
        this.#least = distance;
      } else if (distance < this.#least) this.#least = distance;
    }
    this.#count = 0;
  }

  /**
   * Offers a document to the list of the nearest, if it is admitted. Document 0 stands for a free row, and is ignored.
   */
  #offer(document: number, distance: number): void {
    if (!this.binding.snapshot.has(document)) return;
    if (this.admits?.(this.binding.tables.keys.texts.get(document)) === false) return;
    this.top.add({ document, distance: packed(distance) });
    this.bar = unpackedNumber(this.top.bar?.distance ?? Infinity);
  }
}
