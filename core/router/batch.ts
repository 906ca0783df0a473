/** Units that go to one slot together. */

import type { OpenBatch } from "../keyspace/redis/direct_path.ts";
import { UNITS_MAX } from "../keyspace/redis/unit.ts";
import { assert } from "../platform/assert.ts";
import type { Gathering } from "./gathering.ts";
import type { LaneQueue } from "./lane_queue.ts";
import type { PendingUnit } from "./pending_unit.ts";
import type { Upstream } from "./upstream.ts";
import type { BatchListener, Settled, SlotWriter } from "./writer.ts";
import type { Traffic } from "./writers.ts";
import type { RedisUnit } from "../../proto/gen/kv/v1/redis.ts";

/** The size limit of a batch. A unit that is larger than this goes alone. */
export const BATCH_BYTES = 1 << 20;
/**
 * The most units in an ordinary batch. Only a gathering (a pipeline's writes to many slots, in one batch) has more: it
 * pays once for each slot that it borrows keys from, however many keys those are.
 */
const SHORT_BATCH_UNITS = 256;

/** The callbacks for the progress and the outcome of every batch. */
export interface BatchesListener {
  settled(batch: Batch, settled: Settled): void;
  progressed(batch: Batch): void;
}

/**
 * Units that the router sends to one slot together. A batch lasts for one attempt; units that must be retried join a
 * new one.
 */
export class Batch implements BatchListener {
  readonly entries: { readonly unit: PendingUnit; readonly lane: LaneQueue }[] = [];
  bytes = 0;
  sentMs = 0;
  /**
   * The handle by which further units are added to this batch and run at once, at an owner in this process (the direct
   * path). It is set only during the turn in which the batch was opened.
   */
  open: OpenBatch<RedisUnit> | undefined = undefined;

  /**
   * Creates an empty batch.
   *
   * @param writer sends the batch under a write ID; undefined for a read batch
   */
  constructor(
    readonly upstream: Upstream,
    readonly slot: number,
    readonly traffic: Traffic,
    readonly writer: SlotWriter | undefined,
    private readonly listener: BatchesListener,
  ) {}

  get size(): number {
    return this.entries.length;
  }

  get writes(): boolean {
    return this.writer !== undefined;
  }

  add(lane: LaneQueue, unit: PendingUnit): void {
    assert(
      lane.order !== "strict" || lane.units[0] === unit || this.entries.at(-1)?.lane === lane,
      "in strict order a connection has one batch in flight",
    );
    this.entries.push({ unit, lane });
    this.bytes += unit.bytes;
    unit.sentTo = this.slot;
    unit.send();
  }

  hasSpaceForAll({ units, bytes }: Gathering): boolean {
    return this.entries.length + units.length <= UNITS_MAX && this.bytes + bytes <= BATCH_BYTES;
  }

  hasSpaceFor(unit: PendingUnit): boolean {
    const first = this.entries[0]?.unit;
    if (first === undefined) return true;
    const fits = this.entries.length < SHORT_BATCH_UNITS && this.bytes + unit.bytes <= BATCH_BYTES;
    return fits && !unit.goesAlone && !first.goesAlone;
  }

  settled(settled: Settled): void {
    this.listener.settled(this, settled);
  }

  progressed(): void {
    this.listener.progressed(this);
  }
}
