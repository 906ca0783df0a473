/** Rebuilds the rows of a cluster from an archive, in a temporary file. */

import type { Pacer } from "../../platform/pacer.ts";
import { damaged } from "../format/errors.ts";
import type { Cut, Moment } from "../format/log.ts";
import { logName } from "../format/names.ts";
import type { RowSink } from "../format/rows.ts";
import { type Piece, type Replay, withAdvice } from "../reading/replay.ts";
import { SnapshotBuffer } from "../../bulk/backup/spool.ts";
import type { ScratchFile } from "../../bulk/scratch_file.ts";
import type { SnapshotSink } from "../../client/api.ts";
import { known } from "../../platform/assert.ts";

/** The bytes of rows that are sorted in one step, which a node in the same thread must wait for. */
const SPOOL_BYTES = 8 << 20;

/**
 * Rebuilds a cluster's rows at a cut in a temporary file, by replaying an archive. After a failure it must not be used
 * again.
 */
export class Rebuilt {
  readonly spool: SnapshotBuffer;
  #cut: Cut | undefined;
  #moment: Moment | undefined;

  constructor(scratch: ScratchFile, private readonly pacer: Pacer) {
    this.spool = new SnapshotBuffer(scratch, undefined, SPOOL_BYTES);
  }

  get cut(): Cut {
    return known(this.#cut, "a cut has been played");
  }

  /**
   * Plays a replay from a base, or one that continues from the last cut.
   *
   * @param progress is told the stored bytes and the keys that have been read
   */
  async play(replay: Replay, progress: (bytes: number, keys: number) => void = () => {}): Promise<void> {
    const { spool, pacer } = this;
    for await (const piece of replay.pieces()) {
      const { header } = piece;
      const { calls, hasKept } = callsOf(piece, spool);
      // Remembering costs a write to the file, so it is left out for the many rounds that cannot need it.
      const mayKeep = hasKept || header?.cut === undefined;
      if (header !== undefined && header.first === header.number && mayKeep) spool.remember();
      for (const call of calls) {
        if (pacer.isDue) await pacer.pause();
        call();
      }
      progress(piece.bytesRead, spool.keysRead);
      if (header?.cut === undefined) continue;
      if (!await pacer.run(spool.resolveKept())) {
        const why = "its round refers to a row that the cut before it does not have";
        throw withAdvice(damaged(logName(header.number), why), this.#moment);
      }
      this.#cut = header.cut;
      this.#moment = header.moment;
    }
    spool.setClocks(this.#aheadMs);
  }

  /** Passes all rows to the sink, as `Client.snapshot` does for a live cluster. */
  async snapshot(sink: SnapshotSink): Promise<void> {
    for (const slot of this.cut.places.keys()) await this.pacer.run(this.spool.copyTo(sink, slot));
    sink.setClocks(this.#aheadMs);
  }

  get #aheadMs(): number[] {
    return this.cut.places.map(({ aheadMs }) => aheadMs);
  }
}

/**
 * Decodes the rows of one archive object into calls of the sink, without making them yet. `hasKept` says whether any
 * row came without its value, as unchanged.
 */
function callsOf(piece: Piece, sink: RowSink): { calls: (() => void)[]; hasKept: boolean } {
  const calls: (() => void)[] = [];
  let hasKept = false;
  piece.play({
    clear: (slot) => calls.push(() => sink.clear(slot)),
    put: (slot, row) => calls.push(() => sink.put(slot, row)),
    delete: (slot, space, key) => calls.push(() => sink.delete(slot, space, key)),
    keep(slot, space, key, version) {
      hasKept = true;
      calls.push(() => sink.keep(slot, space, key, version));
    },
  });
  return { calls, hasKept };
}
