/**
 * A slot as the holder of borrowed keys. It has a holding for each grantor, and an outbox, which keeps its changes to
 * those keys until they are written back.
 */

import { type Effect, RowType, Space } from "../../keyspace/rows.ts";
import { assert, known } from "../../platform/assert.ts";
import { KvError } from "../../platform/errors.ts";
import { CLOCK_AGE_MS_MAX } from "./grantor_clock.ts";
import { Holding } from "./holding.ts";
import type { GrantScope } from "./names.ts";
import { compareMarks, fromForeignRow, NO_MARK, type SlotParts, toForeignRow } from "../slot.ts";
import { type Mark, Outbox } from "../../../proto/gen/kv/v1/txn.ts";

/** Delivered outbox rows are deleted by the slot's next record, or after this time by a record of their own. */
const TRIM_MS = 100;
/** The most delivered outbox rows that one record deletes. */
const TRIMMED_MAX = 1024;
/**
 * How long a group counts as hot after a script has touched a key of it that the script did not declare. While a group
 * is hot, its home slot borrows the whole group instead of single keys.
 */
const HOT_MS = 10_000;
/**
 * The rate limit on the exchanges that write a borrowed group's changes back to their grantors. In each `roundMs`,
 * `perRound` of them start, plus any that have waited for `overdueMs`. A busy group writes to all slots, and each
 * write-back costs a record. Under load all start together, and share an fsync.
 */
const WRITE_BACKS = { roundMs: 100, perRound: 20, overdueMs: 400 };
/**
 * If this many borrowed rows get a TTL within the lifetime of one clock reading, the holder renews all its readings of
 * grantors' clocks before they expire.
 */
const MANY_TTLS = 25;

/** Effects by the slot of their rows. */
export type EffectsBySlot = ReadonlyMap<number, readonly Effect[]>;

/**
 * Manages all keys that one slot borrows. Its outbox is stored as rows of the slot, so a new owner writes back what its
 * predecessor has committed.
 */
export class Holder {
  /** The holding for each grantor slot. An idle holding is dropped, since it has nothing that must be remembered. */
  readonly #holdings = new Map<number, Holding>();
  /**
   * The LSNs of outbox rows that all their grantors have applied, and which can be deleted. `#deliveredSinceMs` is when
   * the list became non-empty.
   */
  #delivered: number[] = [];
  #deliveredSinceMs = 0;
  /**
   * The hot groups, each with the time until which it stays hot. This slot is their home, and asks for each as a whole.
   */
  readonly #hotGroups = new Map<GrantScope, number>();
  /**
   * The current round of the write-back rate limit: when it began, and how many more write-backs of groups may start in
   * it.
   */
  #round = { sinceMs: -Infinity, left: 0 };
  /**
   * Counts the borrowed rows that were written with a TTL, in periods of `CLOCK_AGE_MS_MAX`. `count` is for the period
   * that began at `sinceMs`, and `before` for the previous one.
   */
  #ttls = { sinceMs: 0, count: 0, before: 0 };

  constructor(private readonly parts: SlotParts) {
    const { engine, owner: { slot } } = parts;
    const records = [...engine.scans.rowKeys(slot, Space.Outbox)].map((key) =>
      Outbox.decode(known(engine.readRow(slot, Space.Outbox, key), "a listed outbox row").value)
    );
    for (const { position = NO_MARK, rows } of records.sort((a, b) => compareMarks(a.position, b.position))) {
      const bySlot = Map.groupBy(rows, (row) => row.slot);
      this.#queue(
        position,
        new Map([...bySlot].map(([grantor, rows]) => [grantor, rows.map(fromForeignRow)])),
      );
    }
  }

  get isIdle(): boolean {
    return this.#holdings.size + this.#delivered.length + this.#hotGroups.size === 0;
  }

  get grantors(): number {
    return this.#holdings.size;
  }

  get holdings(): Iterable<Holding> {
    return this.#holdings.values();
  }

  find(grantor: number): Holding | undefined {
    return this.#holdings.get(grantor);
  }

  of(grantor: number): Holding {
    let holding = this.#holdings.get(grantor);
    if (holding === undefined) this.#holdings.set(grantor, holding = new Holding(this.parts, grantor));
    return holding;
  }

  heat(group: GrantScope, nowMs: number): void {
    this.#hotGroups.set(group, nowMs + HOT_MS);
  }

  isHot(group: GrantScope): boolean {
    return this.#hotGroups.has(group);
  }

  /** The effects on the outbox for the record at `position`: a row for its foreign effects, and deletes of delivered rows. */
  outboxEffects(position: Mark, foreign: EffectsBySlot): Effect[] {
    const trimmed = this.#delivered.slice(0, TRIMMED_MAX).map((lsn) => outboxEffect(lsn, undefined));
    if (foreign.size === 0) return trimmed;
    const rows = [...foreign].flatMap(([slot, effects]) =>
      effects.map((effect) => toForeignRow(effect, slot))
    );
    return [...trimmed, outboxEffect(position.number, Outbox.encode({ position, rows }).finish())];
  }

  /** Queues a record's foreign effects for write-back, after it has been appended with its {@link outboxEffects}. */
  logged(position: Mark, foreign: EffectsBySlot): void {
    if (this.#delivered.length > 0) {
      const trimmed = this.#delivered.splice(0, TRIMMED_MAX);
      const failed = () => void this.#delivered.push(...trimmed);
      this.parts.owner.appender.whenCommitted(position.number, { done: () => {}, failed });
    }
    if (foreign.size > 0) this.#queue(position, foreign);
  }

  #queue(position: Mark, foreign: EffectsBySlot): void {
    let grantors = foreign.size;
    const delivered = () => {
      assert(grantors > 0, "a record is delivered once to each of its grantors");
      if (--grantors > 0) return;
      if (this.#delivered.push(position.number) === 1) {
        this.#deliveredSinceMs = this.parts.clock.monotonicMs();
      }
    };
    for (const [grantor, effects] of foreign) {
      this.of(grantor).wrote({ position, effects, delivered });
      for (const { row } of effects) if (row !== undefined && row.expiresAtMs !== 0) this.#ttls.count++;
    }
  }

  tick(nowMs: number): void {
    for (const [grantor, holding] of this.#holdings) {
      if (holding.isIdle) this.#holdings.delete(grantor);
      else holding.tick(nowMs);
    }
    if (this.#holdings.size > 0) {
      this.#keepClocksFresh(nowMs);
      this.#writeGroupsBack(nowMs);
    }
    for (const [group, untilMs] of this.#hotGroups) if (untilMs <= nowMs) this.#hotGroups.delete(group);
    if (this.#delivered.length > 0 && nowMs - this.#deliveredSinceMs >= TRIM_MS) this.#trim();
  }

  /**
   * Renews the readings of the grantors' clocks early while many TTLs are being set. A stale reading would make a whole
   * batch run again.
   */
  #keepClocksFresh(nowMs: number): void {
    if (nowMs - this.#ttls.sinceMs >= CLOCK_AGE_MS_MAX) {
      this.#ttls = { sinceMs: nowMs, count: 0, before: this.#ttls.count };
    }
    if (this.#ttls.before < MANY_TTLS) return;
    for (const holding of this.#holdings.values()) holding.keepClockFresh(nowMs);
  }

  /** Starts write-backs of groups within the rate limit, beginning with the rows that have waited longest. */
  #writeGroupsBack(nowMs: number): void {
    const isNewRound = nowMs - this.#round.sinceMs >= WRITE_BACKS.roundMs;
    if (isNewRound) this.#round = { sinceMs: nowMs, left: WRITE_BACKS.perRound };
    // A backup refuses writes until all rows have been written back.
    const isUrgent = this.parts.owner.writeRefusal() !== undefined;
    if (this.#round.left <= 0 && !isUrgent) return;
    const waiting = [...this.#holdings.values()].filter(({ waitingSinceMs }) => waitingSinceMs < Infinity);
    for (const holding of waiting.sort((a, b) => a.waitingSinceMs - b.waitingSinceMs)) {
      const isOverdue = nowMs - holding.waitingSinceMs >= WRITE_BACKS.overdueMs;
      if (this.#round.left-- > 0 || isOverdue || isUrgent) holding.hurry();
    }
  }

  #trim(): void {
    const { owner } = this.parts;
    if (owner.writeRefusal() !== undefined) return;
    const none: EffectsBySlot = new Map();
    try {
      const lsn = owner.appender.appendEffects(() => this.outboxEffects(NO_MARK, none), true);
      this.logged({ epoch: owner.epoch, number: lsn }, none);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }
}

function outboxEffect(lsn: number, value: Uint8Array | undefined): Effect {
  const row = value && { type: RowType.String, value, expiresAtMs: 0 };
  return { space: Space.Outbox, key: String(lsn), row, expired: false };
}
