/**
 * A sliced run that has reached its end, and has proved too large for a record. Its effects are staged as they are,
 * where a worker would start a thread, fetch every row and do all the work again.
 */

import type { Value } from "../../keyspace/drafts.ts";
import type { Effect, RowName } from "../../keyspace/rows.ts";
import type { Caller } from "../../platform/ports.ts";
import type { Message } from "../batch.ts";
import { prefixName } from "../delegation/names.ts";
import type { Run } from "../execution/run.ts";
import type { SlotParts } from "../slot.ts";
import { inPartOrder } from "../worker/parts.ts";
import type { KeyEvent, Query } from "../worker/port.ts";
import { Prefixes } from "../worker/prefixes.ts";
import { encodeQuestion } from "../worker/queries.ts";
import { finishedRowsMax } from "../execution/thresholds.ts";

/** Staging copies the reply once. */
const COPIES_OF_REPLY = 2;

interface Made {
  /** The new pages, to which no stored row refers. `effects` has all other effects. */
  readonly unlinked: readonly Effect<Value>[];
  readonly effects: readonly Effect<Value>[];
  readonly growth: number;
  readonly messages: readonly (Message | KeyEvent)[];
}

/**
 * The result of a finished run, on its way to being staged. The run has used its keys without grants, so the result is
 * valid only if none has changed by the time that the large unit holds them. The caller must close it.
 */
export class FinishedRun {
  /** The position in the slot's log at which all the run's keys were as it has read them. */
  readonly #lsn: number;
  #isClosed = false;

  private constructor(
    private readonly parts: SlotParts,
    private readonly run: Run,
    readonly reply: Uint8Array,
    private readonly reservedBytes: number,
  ) {
    this.#lsn = Math.max(parts.owner.committedLsn, run.rows.pendingLsn);
  }

  /**
   * Keeps a run that has finished in this turn, and reserves its memory. Returns undefined if the unit needs a worker:
   * the run was cut short, depends on more than keys of this slot, or there is no room.
   */
  static of(parts: SlotParts, run: Run): FinishedRun | undefined {
    const { largeReply, rows: { overlay, claims, scanned } } = run;
    if (largeReply === undefined || run.isReadOnly || !run.hasEffects || scanned !== undefined) {
      return undefined;
    }
    if (overlay.size > finishedRowsMax(parts.config)) return undefined;
    if (claims.some(({ slot }) => slot !== parts.owner.slot)) return undefined;
    const bytes = overlay.bytes + run.messages.publishedBytes + COPIES_OF_REPLY * largeReply.length;
    if (parts.memoryGuard?.reserve(bytes, bytes) === 0) return undefined;
    return new FinishedRun(parts, run, largeReply, bytes);
  }

  /**
   * Resolves with whether the records that the run has read are committed. If they are lost instead, later ones take
   * their positions. Call it in the turn in which the run has finished.
   */
  isGrounded(): Promise<boolean> {
    return new Promise((resolve) =>
      this.parts.owner.whenReadable(this.#lsn, { done: () => resolve(true), failed: () => resolve(false) })
    );
  }

  /** Returns the query that takes the grants for the run's keys. Many keys are locked by their prefixes. */
  lock(caller: Caller): Query {
    const names = this.run.rows.claims.map(({ rowName }) => rowName);
    const prefixes = new Prefixes(caller, names);
    const keys: RowName[] = [];
    for (const name of names) {
      const prefix = prefixes.lockFor(name, true);
      const key = prefix === undefined ? name : prefixName(prefix);
      if (key !== keys.at(-1)) keys.push(key);
    }
    return { slot: this.parts.owner.slot, keys, body: encodeQuestion({ rows: [] }) };
  }

  /** Whether no write, expiry or flush has changed one of the run's keys. Its {@link lock} must have been answered. */
  get isCurrent(): boolean {
    const { engine, owner: { slot } } = this.parts;
    return this.run.rows.claims.every(({ space, key }) => engine.changedLsn(slot, space, key) <= this.#lsn);
  }

  /** Returns what is to be staged and sent, and counts the keys as used. Call it once, if the run is current. */
  take(): Made {
    const { rows, messages: sent } = this.run;
    const { engine, owner: { slot } } = this.parts;
    const messages: (Message | KeyEvent)[] = [];
    sent.send(
      {
        notify: (kind, event, db, key) => void messages.push({ kind, event, db, key }),
        publish: (channel, payload, isSharded = false) => void messages.push({ channel, payload, isSharded }),
      },
      { slot, epoch: 0, lsn: 0 },
    );
    engine.victims.tick();
    rows.touch();
    const { added, removed } = rows.overlay.change;
    const { unlinked = [], other = [] } = Object.groupBy(
      rows.overlay.lastingEffects(),
      (effect) => rows.overlay.isUnlinked(effect) ? "unlinked" : "other",
    );
    return { unlinked, effects: inPartOrder(other), growth: added - removed, messages };
  }

  close(): void {
    if (!this.#isClosed) this.parts.memoryGuard?.release(this.reservedBytes);
    this.#isClosed = true;
  }
}
