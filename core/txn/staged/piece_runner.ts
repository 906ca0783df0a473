/**
 * Runs the pieces of a large unit as ordinary runs on the event loop, under the unit's lock. A thread would spend more on
 * starting, and on compiling its code anew, than a `DEL` of 100,000 keys takes.
 */

import { type Effect, isKeySpace } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { assert } from "../../platform/assert.ts";
import { TextSet } from "../../platform/text_map.ts";
import { KeyAccess } from "../access.ts";
import type { Batch, RunnableUnit } from "../batch.ts";
import { Run } from "../execution/run.ts";
import { ageOf } from "../pins.ts";
import type { SlotParts } from "../slot.ts";
import { inPartOrder } from "../worker/parts.ts";
import type { KeyEvent } from "../worker/port.ts";
import type { ErrorDetail } from "../../../proto/gen/kv/v1/kv.ts";

/**
 * The most bytes of the pieces' results that are kept in memory. A unit with more goes to a worker, whose memory is
 * reserved.
 */
export const RESULT_BYTES_MAX = 16 << 20;
/** The results are copied this many times while they are joined. */
const COPIES_OF_RESULT = 3;

/** What has become of one piece. `needs-worker`: it has reached a limit, or depends on the write of an earlier piece. */
export type PieceOutcome =
  | { readonly kind: "done"; readonly effects: readonly Effect[]; readonly growth: number }
  | { readonly kind: "refused"; readonly error: ErrorDetail }
  | { readonly kind: "needs-worker" };

/**
 * A key access that admits every claim, for the pieces of a large unit. The slot has granted all their keys to that
 * unit, so nobody else can use them.
 */
class LockedAccess extends KeyAccess {
  override get isUncontested(): boolean {
    return true;
  }

  override acquire(): boolean {
    return true;
  }
}

/**
 * Runs the pieces of one large unit, and returns their effects without logging them. It serves a single-slot cluster,
 * whose slot has granted the pieces' prefix.
 */
export class PieceRunner {
  /** The results of the pieces that are done. `events` has their keyspace events. */
  readonly results: Uint8Array[] = [];
  readonly events: KeyEvent[] = [];
  #resultBytes = 0;
  /** The keys that the finished pieces have written. It stays empty if no two pieces share a key. */
  readonly #written = new TextSet();
  readonly #access: LockedAccess;
  readonly #nowMs: number;
  /** The run of the last piece that is done. */
  #last: Run | undefined;

  constructor(
    private readonly parts: SlotParts & { readonly access: KeyAccess },
    private readonly batch: Pick<Batch, "kind" | "caller">,
    private readonly priority: number,
    private readonly areDisjoint: boolean,
  ) {
    this.#access = new LockedAccess(parts, parts.access.grantor, parts.access.holder);
    this.#nowMs = Math.floor(parts.clock.wallMs());
  }

  /**
   * Runs one piece, and yields while that waits for rows, such as cold ones. Throws KvError if the storage cannot be
   * read.
   */
  *run(piece: RunnableUnit): Steps<PieceOutcome> {
    for (;;) {
      const run = this.#newRun(piece).execute();
      const { result } = run.results[0]!;
      if (result?.$case === "refused") return { kind: "refused", error: result.refused };
      if (result?.$case === "done") return this.#keep(run, result.done);
      if (run.misses.all.length === 0) return { kind: "needs-worker" };
      while (run.misses.all.filter((isResolved) => !isResolved()).length > 0) yield;
    }
  }

  #newRun(piece: RunnableUnit): Run {
    const { parts, batch: { kind, caller }, priority } = this;
    const batch = { kind, caller, units: [piece] };
    const run = new Run(parts, this.#access, "batch", batch, [ageOf(priority)], [], priority, this.#nowMs);
    // The unit takes effect at one moment, so keys with the same deadline must expire together.
    if (this.#last !== undefined) run.rows.keepClocksOf(this.#last.rows);
    return run;
  }

  /**
   * Whether the run has used a key that an earlier piece has written. A piece reads committed rows, and so would not
   * see that write.
   */
  #hasStaleRead({ rows }: Run): boolean {
    return this.#written.size > 0 && rows.claims.some(({ key }) => this.#written.has(key));
  }

  #hasRoomFor({ length }: Uint8Array): boolean {
    const bytes = this.#resultBytes + length;
    return bytes <= RESULT_BYTES_MAX && this.parts.memoryGuard?.hasRoom(COPIES_OF_RESULT * bytes) !== false;
  }

  #keep(run: Run, result: Uint8Array): PieceOutcome {
    if (this.#hasStaleRead(run) || !this.#hasRoomFor(result)) return { kind: "needs-worker" };
    const { slot } = this.parts.owner;
    this.#last = run;
    this.results.push(result);
    this.#resultBytes += result.length;
    run.messages.send(
      {
        notify: (kind, event, db, key) => void this.events.push({ kind, event, db, key }),
        publish: () => assert(false, "a piece publishes nothing"),
      },
      { slot, epoch: 0, lsn: 0 },
    );
    const { added, removed } = run.rows.overlay.change;
    const { own } = run.rows.overlay.split(slot);
    if (!this.areDisjoint) {
      for (const { space, key } of own) {
        if (isKeySpace(space)) this.#written.add(key);
      }
    }
    return { kind: "done", effects: inPartOrder(own), growth: added - removed };
  }
}
