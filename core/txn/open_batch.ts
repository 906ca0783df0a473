/** A batch whose first run begins before all its units have come. */

import type { OpenBatch } from "../keyspace/redis/direct_path.ts";
import { assert } from "../platform/assert.ts";
import type { Ring } from "../ring/ring.ts";
import type { RunnableUnit } from "./batch.ts";
import type { PendingBatch } from "./pending_batch.ts";
import type { Run } from "./execution/run.ts";
import type { SlotParts } from "./slot.ts";

/**
 * A write batch that runs each unit as it arrives. Nobody sees its effects before it is closed; it then starts like any
 * batch, which checks the owner and the write ID. Its run counts only if the slot has not changed meanwhile. To make
 * that likely, the transaction layer closes it before any other work.
 */
export class OpenSlotBatch implements OpenBatch<RunnableUnit> {
  /** The run so far, or undefined once the batch is closed or the run has been abandoned. */
  #run: Run | undefined;
  #isClosed = false;
  readonly #lastLsn: number;
  readonly #ring: Ring | undefined;

  constructor(
    private readonly parts: SlotParts,
    private readonly pending: PendingBatch,
    private readonly slot: { start(pending: PendingBatch, run: Run | undefined): void },
  ) {
    this.#lastLsn = parts.owner.lastLsn;
    this.#ring = parts.ownership.ring;
    this.#run = pending.newRun();
    this.#proceed(this.#run);
  }

  hasRoomFor(connection: number): boolean {
    return this.#validRun()?.hasFuelFor(connection) === true;
  }

  add(unit: RunnableUnit): void {
    const run = this.#run;
    assert(run !== undefined, "units are added only to a batch with room");
    this.pending.add(unit);
    run.renew(this.parts.clock.wallMs());
    this.#proceed(run);
  }

  /** Discards the run so far, because the log has lost records that it may have read. */
  abandonRun(): void {
    this.#run = undefined;
  }

  close(): void {
    if (this.#isClosed) return;
    const run = this.#validRun();
    this.#isClosed = true;
    this.#run = undefined;
    this.slot.start(this.pending, run);
  }

  #validRun(): Run | undefined {
    const { owner, ownership } = this.parts;
    const isUnchanged = owner.state === "serving" && owner.lastLsn === this.#lastLsn &&
      ownership.ring === this.#ring;
    return isUnchanged ? this.#run : undefined;
  }

  #proceed(run: Run): void {
    try {
      run.proceed();
    } catch {
      // The storage has failed. The next run reports that.
      this.abandonRun();
    }
  }
}
