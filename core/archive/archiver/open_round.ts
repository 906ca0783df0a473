/** The rows since the last cut, on their way into objects. */

import type { Appender, Queued } from "./appender.ts";
import type { Draft, Place } from "../format/log.ts";
import { type RowSink, RowWriter } from "../format/rows.ts";
import type { SavedRow } from "../../client/api.ts";
import { decodeFlushRecord, type FlushRecord, isFlushRecord } from "../../keyspace/flush_record.ts";
import { Space } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import { isDatabase } from "../../platform/spaces.ts";

/**
 * The time of the first FLUSHALL or FLUSHDB since the last cut, and what had changed between that cut and the flush.
 */
export interface FirstFlush {
  readonly atMs: number;
  readonly writes: number;
  readonly hasChanges: boolean;
}

/** Collects the rows since the last cut, and queues an object whenever it has enough for one. */
export class OpenRound implements RowSink {
  /** The number of deletes since the last cut. It lacks those that an owner has skipped by listing its slot. */
  deletes = 0;
  /** The slots whose owners have sent all their rows anew since the last cut, and not only the changes. */
  readonly listed = new Set<number>();
  hasKeptRows = false;
  /** The number of this round's objects that have been queued. */
  objects = 0;
  /** The first and the last flush of the round, or undefined if the cluster's record of flushes has not changed. */
  flushes: { readonly first: FirstFlush; readonly last: FlushRecord } | undefined;
  readonly #rows = new RowWriter();
  /** By slot: the writes that have come as changes, before any listing. */
  readonly #changes = new Map<number, number>();
  /** By slot: the keys in and after its last listing that are newer than the last cut. */
  readonly #newInListings = new Map<number, number>();

  /**
   * Opens an empty round. `before` is the cluster's record of flushes at the previous cut. `from` is that cut, unless the
   * round does not continue it.
   */
  constructor(
    private readonly appender: Appender,
    private readonly objectBytes: number,
    private readonly before: FlushRecord | undefined,
    private readonly from: readonly Place[] | undefined,
  ) {}

  /** The number of writes since the last cut. A listing shows only the last write of each key that still exists. */
  get writes(): number {
    const slots = new Set([...this.#changes.keys(), ...this.#newInListings.keys()]);
    return sumOf(
      slots.values().map((slot) =>
        Math.max(this.#changes.get(slot) ?? 0, this.#newInListings.get(slot) ?? 0)
      ),
    );
  }

  get isEmpty(): boolean {
    return this.objects === 0 && this.#rows.bytes === 0;
  }

  clear(slot: number): void {
    this.listed.add(slot);
    this.#newInListings.delete(slot);
    this.#rows.clear(slot);
  }

  put(slot: number, row: SavedRow): void {
    if (isDatabase(row.space)) this.#countWrite(slot, row);
    if (row.space === Space.System && isFlushRecord(row.space, readBinary(row.key))) this.#noteFlush(row);
    this.#rows.put(slot, row);
    this.#queueIfFull();
  }

  delete(slot: number, space: number, key: Uint8Array, hasExpired?: boolean): void {
    if (isDatabase(space) && !hasExpired) this.deletes++;
    this.#rows.delete(slot, space, key, hasExpired);
    this.#queueIfFull();
  }

  keep(slot: number, space: number, key: Uint8Array, version: number): void {
    this.hasKeptRows = true;
    this.#rows.keep(slot, space, key, version);
    this.#queueIfFull();
  }

  /**
   * Queues the rows collected so far for upload, as one log object. `fields` gives its header fields, such as the cut
   * that ends the round, and `stored` is called after the upload.
   */
  queue(fields?: () => Omit<Draft, "isFirst">, stored?: Queued["stored"]): void {
    const isFirst = this.objects++ === 0;
    const draft = () => ({ ...fields?.(), isFirst });
    this.appender.push(
      { draft, hasOnlyRows: fields === undefined, ...stored && { stored } },
      this.#rows.take(),
    );
  }

  #countWrite(slot: number, { version }: SavedRow): void {
    const isListed = this.listed.has(slot);
    if (isListed && version <= (this.from?.[slot]?.lsn ?? Infinity)) return;
    const counts = isListed ? this.#newInListings : this.#changes;
    counts.set(slot, (counts.get(slot) ?? 0) + 1);
  }

  #noteFlush({ value }: SavedRow): void {
    const { byShards: _, ...last } = decodeFlushRecord(value);
    if (last.count === 0) return;
    // A listing repeats the record. The count alone would not tell: a cluster that has lost writes counts anew.
    if (last.count === this.before?.count && last.atMs === this.before.atMs) return;
    // The order of a listing does not tell which of its keys have preceded the flush.
    const writes = sumOf(this.#changes.values());
    const hasChanges = writes + this.deletes + this.listed.size > 0;
    this.flushes = {
      first: this.flushes?.first ?? { atMs: last.atMs, writes, hasChanges },
      last,
    };
  }

  #queueIfFull(): void {
    if (this.#rows.bytes >= this.objectBytes) this.queue();
  }
}

function sumOf(counts: IteratorObject<number>): number {
  return counts.reduce((sum, count) => sum + count, 0);
}
