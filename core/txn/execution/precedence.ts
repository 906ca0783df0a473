/** When a long MULTI may begin its run, and whether that run has precedence over units of any age. */

import type { RowName } from "../../keyspace/rows.ts";
import type { RunnableUnit } from "../batch.ts";
import type { Grantor } from "../delegation/grantor.ts";
import { slotOfName } from "../delegation/names.ts";
import type { SlotParts } from "../slot.ts";
import type { Waiters } from "../waiters.ts";

/**
 * The longest that a MULTI waits for older units to release its keys before it runs without precedence. They may wait
 * for a large unit or for another slot, and only a run finds that out. A read does not even need their keys.
 */
const PINNED_MS_MAX = 100;

/**
 * How a long MULTI goes on.
 *
 * - `queued`: it waits for the end of the run that has precedence, or for an older MULTI to begin.
 * - `pinned`: it waits for an older unit that has pinned one of its keys. Younger MULTIs may pass it.
 * - `with-precedence`: its run begins, and stops the writers of its keys whatever their age.
 * - `by-age`: its run begins, and yields to older units like that of a script.
 */
export type Start = "queued" | "pinned" | "with-precedence" | "by-age";

/** Decides when the runs of one long MULTI begin. */
export class MultiStart {
  /** A key of the unit that an older unit has pinned, and since when the unit has waited for such keys. */
  #pinned: { readonly key: RowName; readonly sinceMs: number } | undefined;

  constructor(
    private readonly parts: SlotParts & { readonly waiters: Waiters },
    private readonly grantor: Grantor,
    private readonly unit: RunnableUnit,
    private readonly priority: number,
  ) {}

  /**
   * Returns how the unit goes on now. Whoever a run with precedence has turned away comes before the next such run, so
   * a stream of long MULTIs starves nobody.
   */
  poll(nowMs: number): Start {
    const { parts: { pausedRuns, waiters, latency }, priority } = this;
    if (pausedRuns.hasPrecedent) return "queued";
    const older = waiters.olderThan(priority);
    if (older.some(({ isQueued }) => isQueued)) return "queued";
    const mayBePinned = older.some(({ pinned }) => pinned !== undefined) || pausedRuns.hasOlder(priority) ||
      this.grantor.hasWishes;
    const key = mayBePinned ? this.#pinnedKey(nowMs) : undefined;
    const sinceMs = this.#pinned?.sinceMs ?? nowMs;
    const waits = key !== undefined && nowMs - sinceMs < latency.stretch(PINNED_MS_MAX);
    this.#pinned = waits ? { key, sinceMs } : undefined;
    if (waits) return "pinned";
    return key === undefined ? "with-precedence" : "by-age";
  }

  /** Returns a key of the unit that an older unit has pinned. The refused ask of another slot counts as a pin. */
  #pinnedKey(nowMs: number): RowName | undefined {
    const { parts: { pins, config }, grantor, priority } = this;
    const isPinned = (key: RowName) =>
      pins.defends(key, slotOfName(key, config), priority) || grantor.isWishedFor(key, priority, nowMs);
    const known = this.#pinned?.key;
    return known !== undefined && isPinned(known) ? known : this.unit.keys.find(isPinned);
  }
}
