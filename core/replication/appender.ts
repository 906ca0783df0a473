/** The appended state of a slot at its owner: decides writes on it, turns them into records, and tracks them until they commit. */

import { lockMarkOf } from "../keyspace/lock_marks.ts";
import type { Decision } from "../keyspace/native/command.ts";
import { type Effect, type Row, RowType, Space } from "../keyspace/rows.ts";
import { attachment } from "../keyspace/session_rows.ts";
import { known } from "../platform/assert.ts";
import { KvError, quietly } from "../platform/errors.ts";
import { isDatabase } from "../platform/spaces.ts";
import { fnv1a32Binary } from "../ring/keys.ts";
import { asKvError } from "../rpc/errors.ts";
import type { Engine } from "../storage/engine.ts";
import { effectsOf, encodedMany } from "../storage/log/effects.ts";
import { bareRecord, type LogRecord, noteValue, Outcome, RecordKind } from "../storage/log/record.ts";
import { AppendedView } from "./appended_view.ts";
import { type PendingRecord, PendingRecords, type Uncommitted } from "./pending.ts";
import { replacing, UnsweptRows } from "./replaced_rows.ts";
import { Retries } from "./retries.ts";
import type { SlotClocks } from "./slot_clocks.ts";
import { requestHash, valueFault, type Waiter, type WriteIdentity, type WriteRequest } from "./write.ts";
import { MEMORY_SHARES, slotScaleOf } from "../platform/limits.ts";
import { memoryFull } from "../storage/memory_budget.ts";

/**
 * A row as the log has it, including uncommitted records. Its expiry time goes by the slot's clock, and may have
 * passed.
 */
export interface AppendedRow {
  readonly row: Row | undefined;
  /** The row's version; for an absent row, an LSN at or after its last delete. */
  readonly changedLsn: number;
  /** The LSN of the record that must commit before a client may see the row, or 0 if there is none. */
  readonly pendingLsn: number;
  /** The length of the value, if the row is a string whose value has not been read. `row.value` is then empty. */
  readonly unreadBytes?: number;
}

const NO_BYTES = new Uint8Array(0);

/**
 * The write ID, request hash and outcome that a log record stores, so that a retry of the write is recognized and gets
 * the same result.
 */
export interface Stamp {
  readonly identity: WriteIdentity;
  readonly requestHash: number;
  readonly outcome: number;
}

/**
 * A caller that waits for a record to commit. Exactly one of its methods is called, once. Neither may start an
 * operation before the next microtask.
 */
export interface CommitWaiter {
  done(): void;
  failed(error: KvError): void;
}

export interface AppenderParts {
  readonly engine: Engine;
  readonly clocks: SlotClocks;
  readonly uncommitted: Uncommitted;
  readonly clientsMax: number;
}

/** A log record whose fields can still be set, because it is not appended yet. */
type Draft = { -readonly [Field in keyof LogRecord]: LogRecord[Field] };

/** The slot's owner, as far as appending needs it. */
interface Owner {
  readonly slot: number;
  readonly epoch: number;
  readonly nextWriteLsn: number;
  readonly memoryShare: number;
  readonly followerShortage: string | undefined;
  /** Runs `reply` when a result that was not logged may be returned. */
  confirm(waiter: Pick<Waiter, "failed">, reply: () => void): void;
}

/**
 * Turns a slot's writes into log records, and tracks them until they commit. The caller must have checked that the slot
 * takes writes. Methods that append throw KvError if nothing was appended.
 */
export class Appender {
  readonly pending: PendingRecords;
  readonly unswept: UnsweptRows;
  readonly #engine: Engine;
  readonly #retries: Retries;
  readonly #view: AppendedView;

  constructor(private readonly parts: AppenderParts, private readonly owner: Owner) {
    this.#engine = parts.engine;
    this.pending = new PendingRecords(parts.uncommitted);
    this.unswept = new UnsweptRows(parts.engine, this.pending, owner.slot);
    const clientsMax = parts.clientsMax * slotScaleOf(parts.engine.options.settings);
    this.#retries = new Retries(parts.engine, this.pending, owner.slot, clientsMax);
    this.#view = new AppendedView(
      parts.engine,
      parts.clocks,
      owner.slot,
      (name) => this.row(Space.Pages, name).row?.value,
    );
  }

  /**
   * The LSN of the slot's last uncommitted record, or else its committed LSN. All that a new write can read is
   * committed once this LSN is.
   */
  get pendingLsn(): number {
    return this.pending.newest?.lsn ?? this.#engine.slot(this.owner.slot).committedLsn;
  }

  /** Decides and appends a command on a single key. */
  write(request: WriteRequest, waiter: Waiter): void {
    const hash = requestHash(request);
    if (request.clientId !== "" && this.#retries.answer(request, hash, waiter)) return;
    const { db = 0, key } = request;
    if (this.#hasFloors()) this.#sweepCollection(db, key);
    const before = this.#lastOf(db, key);
    const view = this.#view;
    const { version } = view;
    let decision: Decision;
    try {
      if (request.session !== undefined && !this.isSessionLive(request.session)) throw sessionEnded();
      decision = request.command.run(view, request);
      const fault = valueFault(decision.value, request.valueBytesMax);
      if (fault !== undefined) throw fault;
      // An overwrite takes no memory, and the holder of a lock must be able to renew it.
      if (decision.effect === "store" && version === 0 && this.owner.memoryShare >= MEMORY_SHARES.full) {
        throw memoryFull();
      }
    } catch (error) {
      return this.#afterwards(before, waiter, () => waiter.failed(asKvError(error)));
    }
    // A retry is logged even without an effect: an earlier attempt may still arrive, and must find this result.
    if (decision.effect !== "none" || (request.retry && request.clientId !== "")) {
      this.#append(request, hash, decision, version, waiter);
    } else {
      const { outcome, reply } = decision;
      this.#afterwards(before, waiter, () => waiter.done(outcome, version, this.owner.epoch, reply));
    }
  }

  /**
   * Gives the waiter the logged result of an earlier attempt, or an error. Returns false, without replying, if the
   * write is new.
   */
  replyToRetry(identity: WriteIdentity, hash: number, waiter: Waiter): boolean {
    return this.#retries.answer(identity, hash, waiter);
  }

  /** Appends the effects as one record, and returns its LSN. The effects may depend on that LSN. */
  appendEffects(
    effectsAt: (lsn: number) => readonly Effect[],
    mayUseReserve: boolean,
    stamp?: Stamp,
  ): number {
    const record = this.#head(RecordKind.Many, stamp);
    const effects = effectsAt(record.lsn);
    if (this.#hasFloors()) {
      for (const { space, key } of effects) this.#sweepCollection(space, key);
      if (this.owner.nextWriteLsn !== record.lsn) return this.appendEffects(effectsAt, mayUseReserve, stamp);
    }
    return this.#appendMany(record, effects, mayUseReserve);
  }

  /** Appends one record that deletes keys which a flush has hidden, and returns its LSN. */
  sweep(effects: readonly Effect[]): number {
    return this.#appendMany({ ...this.#head(RecordKind.Many), outcome: Outcome.Swept }, effects, true);
  }

  #hasFloors(): boolean {
    return this.#engine.slot(this.owner.slot).hasFloors;
  }

  /**
   * Deletes the key's row if it is a flushed collection. A writer sees the key as absent, and would leave its pages and
   * its timer behind.
   */
  #sweepCollection(space: number, key: string): void {
    const type = this.unswept.typeOf(space, key) ?? RowType.String;
    if (type !== RowType.String) this.sweep(this.unswept.deletesOf(space, key));
  }

  #appendMany(head: Draft, effects: readonly Effect[], mayUseReserve: boolean): number {
    if (!mayUseReserve) this.#checkFollowersDisks();
    const record = encodedMany(head, effects, mayUseReserve);
    this.#engine.append(record);
    this.pending.add(record, record.lsn, undefined, undefined);
    return record.lsn;
  }

  #checkFollowersDisks(): void {
    const shortage = this.owner.followerShortage;
    if (shortage === undefined) return;
    throw new KvError("disk-full", `${shortage}; free some space, and writes resume automatically`);
  }

  /** Appends a record that changes no row, and only stores a write's outcome for its retries. Returns its LSN. */
  appendNote(stamp: Stamp): number {
    const record = { ...this.#head(RecordKind.Note, stamp), value: noteValue(0) };
    this.#engine.append(record);
    this.pending.add(record, 0, undefined, undefined);
    return record.lsn;
  }

  /**
   * Calls back when the record at `lsn` has committed and is applied. The waiter may also have to wait for later
   * records.
   */
  whenCommitted(lsn: number, waiter: CommitWaiter): void {
    if (lsn <= this.#engine.slot(this.owner.slot).committedLsn) waiter.done();
    else this.pending.join(known(this.pending.newest, "an uncommitted record"), waiter);
  }

  row(space: number, key: string): AppendedRow {
    const { slot } = this.owner;
    const last = this.pending.lastOfRow(space, key);
    if (last !== undefined && !(last.outcome === Outcome.Swept && isDatabase(space))) {
      const { lsn } = last;
      const effect = this.pending.effectOf(last, space, key) ??
        effectsOf(known(this.#engine.slot(slot).recordFrom(lsn), "an uncommitted record"))[0]!;
      return { row: effect.row, changedLsn: lsn, pendingLsn: lsn };
    }
    const entry = this.#engine.readRow(slot, space, key);
    const row = entry && { type: entry.type, value: entry.value, expiresAtMs: entry.expiresAtMs };
    return {
      row,
      changedLsn: entry?.version ?? this.#engine.changedLsn(slot, space, key),
      pendingLsn: 0,
    };
  }

  /** Returns an LSN at or after the row's last change in the appended state. It reads no file. */
  changedLsn(space: number, key: string): number {
    return this.pending.lastOfRow(space, key)?.lsn ?? this.#engine.changedLsn(this.owner.slot, space, key);
  }

  /** Returns a row's appended state like {@link row}, but does not read the value of a committed string. */
  head(space: number, key: string): AppendedRow {
    const isCommitted = this.pending.lastOfRow(space, key) === undefined;
    const info = isCommitted ? this.#engine.rowInfo(this.owner.slot, space, key) : undefined;
    if (info?.type !== RowType.String) return this.row(space, key);
    const row = { type: info.type, value: NO_BYTES, expiresAtMs: info.expiresAtMs };
    return { row, changedLsn: info.version, pendingLsn: 0, unreadBytes: info.valueBytes };
  }

  /** Whether the session has a row in this slot that is not due, and so may be renewed and take keys. */
  isSessionLive(id: string): boolean {
    const { row } = this.head(Space.Sessions, id);
    return row !== undefined && !this.#hasExpired(row.expiresAtMs);
  }

  /**
   * Deletes the row if it has expired, and notifies the waiter when its state has committed. Until then no client may learn
   * that it is gone: the next owner could still return it.
   */
  expire(space: number, key: string, waiter: CommitWaiter): void {
    // A single-key record uses the empty key to mean "no key", so the empty key takes the general path.
    if (space === 0 && key !== "") this.#lastOf(0, key);
    else if (this.#hasExpired(this.row(space, key).row?.expiresAtMs ?? 0)) this.#expireRow(space, key);
    const last = this.pending.lastOfRow(space, key);
    if (last === undefined) waiter.done();
    else this.pending.join(last, waiter);
  }

  /**
   * Deletes those of the rows that have expired, by one record, and returns its LSN. Returns undefined if there are
   * none. It leaves out a row that cannot be read.
   */
  expireAll(rows: readonly Pick<Effect, "space" | "key">[]): number | undefined {
    const effects = rows.flatMap(({ space, key }) => {
      const row = quietly(() => this.head(space, key).row);
      const effect = { space, key, row: undefined, expired: true };
      return this.#hasExpired(row?.expiresAtMs ?? 0) ? replacing(effect, row) : [];
    });
    return effects.length === 0 ? undefined : this.appendEffects(() => effects, true);
  }

  /** Deletes the keys by one record, and returns its LSN. */
  evict(keys: readonly Pick<Effect, "space" | "key">[]): number {
    const effects = keys.flatMap(({ space, key }) =>
      this.#replacing({ space, key, row: undefined, expired: true })
    );
    return this.#appendMany({ ...this.#head(RecordKind.Many), outcome: Outcome.Evicted }, effects, true);
  }

  /**
   * Fails the writes from `fromLsn` on, because the log has lost their records, or their outcome can no longer be known
   * here.
   */
  fail(fromLsn: number, error: KvError): void {
    this.#retries.rejected(fromLsn);
    for (const { waiter, others } of this.pending.takeFrom(fromLsn)) {
      waiter?.failed(error);
      others?.forEach((other) => other.failed(error));
    }
  }

  /**
   * Returns the key's last uncommitted record, and makes `#view` show the key's appended state. An expired value is
   * deleted first.
   */
  #lastOf(db: number, key: string): PendingRecord | undefined {
    const last = this.#pointView(db, key);
    const view = this.#view;
    if (!this.#hasExpired(view.expiresAtMs)) return last;
    if (db !== 0 || view.type !== RowType.String) this.#expireRow(db, key);
    else {
      const record = {
        ...this.#head(RecordKind.Delete),
        key,
        hash: fnv1a32Binary(key),
        outcome: Outcome.Expired,
      };
      this.#engine.append(record);
      this.pending.add(record, record.lsn, undefined, undefined);
    }
    return this.#pointView(db, key);
  }

  #pointView(db: number, key: string): PendingRecord | undefined {
    const last = this.pending.lastOfRow(db, key);
    this.#view.of(db, key, last, this.pending.effectOf(last, db, key)?.row);
    return last;
  }

  #hasExpired(expiresAtMs: number): boolean {
    return expiresAtMs !== 0 && this.parts.clocks.isDue(this.owner.slot, expiresAtMs);
  }

  #expireRow(space: number, key: string): void {
    this.appendEffects(() => this.#replacing({ space, key, row: undefined, expired: true }), true);
  }

  #replacing(effect: Effect): Effect[] {
    return replacing(effect, this.head(effect.space, effect.key).row);
  }

  /**
   * Sends a reply that has no record of its own, once `before`, the uncommitted record that it depends on, has
   * committed, and the ownership is confirmed.
   */
  #afterwards(before: PendingRecord | undefined, waiter: Waiter, reply: () => void): void {
    const done = () => this.owner.confirm(waiter, reply);
    if (before === undefined) done();
    else this.pending.join(before, { done, failed: (error) => waiter.failed(error) });
  }

  /**
   * Appends the record of a decided write, and replies when it commits. `version` is the key's version before the
   * write.
   */
  #append(request: WriteRequest, hash: number, decision: Decision, version: number, waiter: Waiter): void {
    const { effect, outcome, reply } = decision;
    try {
      const { db = 0, session } = request;
      const mark = this.#lockMark(request, decision);
      const hasOtherRows = mark !== undefined || session !== undefined;
      // A plain record can only change one string of database 0.
      if (effect !== "none" && (db !== 0 || this.#view.type !== RowType.String || hasOtherRows)) {
        const effects = this.#effectsOf(db, request.key, decision);
        if (mark !== undefined) effects.push(mark);
        if (session !== undefined) effects.push(...attachment(session, db, request.key));
        const lsn = this.appendEffects(() => effects, effect === "delete", {
          identity: request,
          requestHash: hash,
          outcome,
        });
        return this.whenCommitted(lsn, {
          done: () => waiter.done(outcome, lsn, this.owner.epoch, reply),
          failed: (error) => waiter.failed(error),
        });
      }
      if (effect === "store") this.#checkFollowersDisks();
      if (request.clientId !== "") this.#retries.forgetIdle(request.clientId, this.owner.epoch);
      const record = this.#recordOf(request, hash, decision, version);
      this.#engine.append(record);
      this.pending.add(record, effect === "none" ? version : record.lsn, reply, waiter);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      waiter.failed(error);
    }
  }

  /** Returns what a decision does to the key that `#view` shows, and to the rows that depend on it. */
  #effectsOf(space: number, key: string, { effect, value, expiresAtMs }: Decision): Effect[] {
    if (effect === "retime") {
      const row = { type: this.#view.type, value: known(this.#view.value(), "a retimed row"), expiresAtMs };
      return [{ space, key, row, expired: false }];
    }
    const row = effect === "store" ? { type: RowType.String, value, expiresAtMs } : undefined;
    return this.#replacing({ space, key, row, expired: false });
  }

  /**
   * Returns the effect that stores or deletes the row which marks a key as a lock, if the write needs one. If the lock
   * is never released, that row expires at the same time as the lock.
   */
  #lockMark(request: WriteRequest, { effect, expiresAtMs }: Decision): Effect | undefined {
    if (effect !== "delete" && !request.isLock) return undefined;
    const key = lockMarkOf(request.db ?? 0, request.key);
    if (effect === "store") {
      return {
        space: Space.Locks,
        key,
        row: { type: RowType.String, value: NO_BYTES, expiresAtMs },
        expired: false,
      };
    }
    if (effect !== "delete" || this.#engine.rowInfo(this.owner.slot, Space.Locks, key) === undefined) {
      return undefined;
    }
    return { space: Space.Locks, key, row: undefined, expired: false };
  }

  /**
   * Builds the record of a plain write. It uses one object literal, because spreads would be a good part of a put's
   * cost.
   */
  #recordOf(request: WriteRequest, hash: number, decision: Decision, version: number): LogRecord {
    const { effect, value, expiresAtMs, outcome } = decision;
    const hasEffect = effect !== "none";
    return {
      kind: !hasEffect ? RecordKind.Note : effect === "store" ? RecordKind.Put : RecordKind.Delete,
      slot: this.owner.slot,
      epoch: this.owner.epoch,
      lsn: this.owner.nextWriteLsn,
      key: hasEffect ? request.key : "",
      hash: hasEffect ? request.hash : 0,
      value: hasEffect ? value : noteValue(version),
      clientId: request.clientId,
      sequence: request.sequence,
      lowestUnfinished: this.#retries.lowestKept(request),
      outcome,
      requestHash: hash,
      expiresAtMs,
    };
  }

  /**
   * Returns the slot's next log record with only its header filled in. This may first append a record that deletes the
   * stored write results of idle clients.
   */
  #head(kind: number, stamp?: Stamp): Draft {
    const { slot, epoch } = this.owner;
    if (stamp !== undefined && stamp.identity.clientId !== "") {
      this.#retries.forgetIdle(stamp.identity.clientId, epoch);
    }
    const record: Draft = bareRecord(kind, slot, epoch, this.owner.nextWriteLsn);
    if (stamp === undefined) return record;
    record.clientId = stamp.identity.clientId;
    record.sequence = stamp.identity.sequence;
    record.lowestUnfinished = this.#retries.lowestKept(stamp.identity);
    record.outcome = stamp.outcome;
    record.requestHash = stamp.requestHash;
    return record;
  }
}

function sessionEnded(): KvError {
  return new KvError("refused", "the session has expired or was closed: open another one. Nothing was done");
}
