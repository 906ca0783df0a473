/**
 * Sessions at the owners of slots: keys that live as long as their program.
 *
 * A session has one row in each slot in which it has keys, under a random ID. Only that row has a TTL and is renewed, so
 * a renewal costs the same for any number of keys, changes none of them, and wakes no watcher. The rows
 * (`keyspace/session_rows.ts`) are all the state, so a new owner goes on from them, after a failover or a move.
 *
 * A session that is closed or due is deleted by a _pass_, in three steps, each after the commit of the one before:
 *
 * 1. The session row is marked as ended. From then on no owner renews it or attaches a key, whatever its clock says.
 * 2. The pass scans the slot's members, and deletes the session's: each with its key, if that is still attached.
 * 3. The session row is deleted. Until then it is due, so the search for expired rows repeats a pass that has failed.
 */

import type { SessionCommand } from "../keyspace/native/command.ts";
import { type Effect, keyOfName, Space, spaceOfName } from "../keyspace/rows.ts";
import { ENDED_AT_MS, type Member, memberOf, sessionRow } from "../keyspace/session_rows.ts";
import { KvError } from "../platform/errors.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { Pacer, SLICE_MS } from "../platform/pacer.ts";
import type { Clock } from "../platform/ports.ts";
import type { Stamp } from "../replication/appender.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { NO_IDENTITY } from "../replication/write.ts";
import type { Engine } from "../storage/engine.ts";
import { Outcome as RecordOutcome } from "../storage/log/record.ts";
import { memoryFull } from "../storage/memory_budget.ts";
import { isFileFree } from "../txn/slot.ts";
import type { Transactions } from "../txn/transactions.ts";
import { inRecords } from "./delete_records.ts";
import { Outcome } from "../../proto/gen/kv/v1/kv.ts";

/** The rows that one step of a pass reads. */
const STEP_ROWS = 1024;
/** The longest that a pass waits for a key that is delegated or pinned. A later pass tries again. */
const WAIT_MS = 250;
/**
 * Members of detached keys stay behind. A pass deletes them when the slot has twice the rows that the last such pass
 * left, and this many more. So they take bounded space, and an idle session costs no work for each key.
 */
const SPARE_ROWS = 64;
/** Marks a record as a native delete. Without it, the keys of a closed session would get no keyspace notification. */
const AS_DELETE: Stamp = { identity: NO_IDENTITY, requestHash: 0, outcome: RecordOutcome.Deleted };

interface SessionParts {
  readonly engine: Engine;
  readonly ownership: Pick<Ownership, "clocks">;
  readonly transactions: Pick<Transactions, "of">;
  readonly clock: Clock;
}

/** Opens, renews, closes and expires the sessions in the slots that this node owns. */
export class Sessions {
  readonly #slots = new WeakMap<SlotOwner, SlotSessions>();

  constructor(private readonly parts: SessionParts) {}

  /** Runs a client's command, and resolves when its effect has committed. Each of them may be repeated. */
  run(owner: SlotOwner, { action }: SessionCommand, id: string, ttlMs: number): Promise<Outcome> {
    const refusal = owner.writeRefusal() ?? owner.sealRefusal([]);
    if (refusal !== undefined) return Promise.reject(refusal);
    const slot = this.#of(owner);
    return action === "close" ? slot.close(id) : slot.renew(id, ttlMs, action === "open");
  }

  /** Has the session deleted with its keys, if its row is due. */
  expire(owner: SlotOwner, id: string): void {
    this.#of(owner).expire(id);
  }

  #of(owner: SlotOwner): SlotSessions {
    const slot = this.#slots.get(owner) ?? new SlotSessions(this.parts, owner);
    this.#slots.set(owner, slot);
    return slot;
  }
}

/** What one pass is to do. It takes further work until it begins. */
interface Pass {
  /** The IDs of the sessions that it deletes, and why. */
  readonly ending: Map<string, "closed" | "expired">;
  /** Whether it deletes the members of detached keys, of any session. */
  prunes: boolean;
  /** Resolves at its end, with the error that has stopped it, if any. */
  readonly end: PromiseWithResolvers<KvError | undefined>;
}

/** The sessions of one slot, under one owner. Its passes run one at a time. */
class SlotSessions {
  #next: Pass | undefined;
  #isRunning = false;
  /** The rows that the last pruning pass has left in `Space.Sessions`, or fewer if the slot has had fewer since. */
  #prunedRows = 0;

  constructor(private readonly parts: SessionParts, private readonly owner: SlotOwner) {}

  /** Gives the session's row a new TTL, unless it is due. With `mayCreate`, a missing row is created. */
  async renew(id: string, ttlMs: number, mayCreate: boolean): Promise<Outcome> {
    const { owner, parts: { ownership: { clocks } } } = this;
    const isNew = mayCreate && this.#expiryOf(id) === undefined;
    if (!isNew && !owner.appender.isSessionLive(id)) return await this.#confirmed(Outcome.NOT_FOUND);
    if (isNew && owner.memoryShare >= MEMORY_SHARES.full) throw memoryFull();
    await this.#log([sessionRow(id, clocks.expiryAfter(owner.slot, ttlMs))], !isNew);
    this.#pruneIfGrown();
    return isNew ? Outcome.CREATED : Outcome.UPDATED;
  }

  async close(id: string): Promise<Outcome> {
    if (this.#expiryOf(id) === undefined) return await this.#confirmed(Outcome.NOT_FOUND);
    const pass = this.#nextPass();
    pass.ending.set(id, "closed");
    const failure = await pass.end.promise;
    if (failure !== undefined) throw failure;
    return Outcome.DELETED;
  }

  expire(id: string): void {
    const { ending } = this.#nextPass();
    if (!ending.has(id)) ending.set(id, "expired");
  }

  #pruneIfGrown(): void {
    const rows = this.#rows;
    this.#prunedRows = Math.min(this.#prunedRows, rows);
    if (rows < 2 * this.#prunedRows + SPARE_ROWS) return;
    this.#prunedRows = rows;
    this.#nextPass().prunes = true;
  }

  get #rows(): number {
    return this.parts.engine.rowCount(this.owner.slot, Space.Sessions);
  }

  #nextPass(): Pass {
    this.#next ??= { ending: new Map(), prunes: false, end: Promise.withResolvers() };
    if (!this.#isRunning) void this.#runPasses();
    return this.#next;
  }

  async #runPasses(): Promise<void> {
    this.#isRunning = true;
    // The work of this turn shares one pass.
    await this.parts.clock.nextSlice();
    for (let pass = this.#next; pass !== undefined; pass = this.#next) {
      this.#next = undefined;
      try {
        await this.#runPass(pass);
        pass.end.resolve(undefined);
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        pass.end.resolve(error);
      }
    }
    this.#isRunning = false;
  }

  async #runPass(pass: Pass): Promise<void> {
    const { owner, parts: { clock, engine } } = this;
    await this.#end(pass.ending);
    if (pass.ending.size === 0 && !pass.prunes) return;
    const pacer = new Pacer(clock, SLICE_MS);
    /** The sessions that have kept a key, because it was in use. */
    const unfinished = new Set<string>();
    let from = 0;
    do {
      this.#checkWritable();
      const { rows, next } = engine.scans.scanRows(owner.slot, Space.Sessions, from, STEP_ROWS);
      await this.#deleteMembers(rows.flatMap(({ key }) => memberOf(key) ?? []), pass, unfinished);
      if (pacer.isDue) await pacer.pause();
      from = next;
    } while (from !== 0);
    const finished = [...pass.ending.keys()].filter((id) => !unfinished.has(id));
    await this.#log(finished.map((id) => deletion(Space.Sessions, id)));
    if (pass.prunes) this.#prunedRows = this.#rows;
    if (unfinished.size === 0) return;
    throw new KvError("unavailable", "a key of the session is in use by a transaction", { slot: owner.slot });
  }

  /**
   * Marks the sessions as ended, and drops those from `ending` that are gone, or have been renewed in time. When it
   * resolves, all members of the others have committed, and so has all that an earlier pass did.
   */
  async #end(ending: Pass["ending"]): Promise<void> {
    const { appender } = this.owner;
    this.#checkWritable();
    for (const [id, why] of ending) {
      const isSpared = why === "expired" && appender.isSessionLive(id);
      if (isSpared || this.#expiryOf(id) === undefined) ending.delete(id);
    }
    const open = [...ending.keys()].filter((id) => this.#expiryOf(id) !== ENDED_AT_MS);
    this.#append(open.map((id) => sessionRow(id, ENDED_AT_MS)));
    await this.#committed();
  }

  /** Deletes those of the members that the pass is about. Keys that are in use wait, as a native delete would. */
  async #deleteMembers(members: readonly Member[], pass: Pass, unfinished: Set<string>): Promise<void> {
    const { clock, engine, transactions } = this.parts;
    const keys = transactions.of(this.owner);
    const free: Member[] = [];
    const waits: Promise<unknown>[] = [];
    for (const member of members) {
      const { id, name } = member;
      if (!pass.ending.has(id)) {
        if (pass.prunes && !this.#isAttached(member)) free.push(member);
      } else if (!this.#isAttached(member)) free.push(member);
      else if (keys === undefined || !isFileFree(engine, keyOfName(name), "write")) unfinished.add(id);
      else if (keys.admits(name, true, Infinity)) free.push(member);
      else {
        // The key's holder may have written it, which shows here only when it is returned.
        const deleted = new Promise<void>((resolve, failed) =>
          keys.wait(name, true, {
            untilMs: clock.monotonicMs() + WAIT_MS,
            resume: () => resolve(this.#delete([member], pass)),
            failed,
          })
        );
        waits.push(deleted.catch((error) => {
          if (!(error instanceof KvError)) throw error;
          unfinished.add(id);
        }));
      }
    }
    await this.#delete(free, pass).finally(() => Promise.all(waits));
  }

  /** Deletes the members, and the keys that are still attached by them. */
  async #delete(members: readonly Member[], { ending }: Pass): Promise<void> {
    const effects: Effect[] = [];
    // A crash may keep only the first records. So a member comes last, and leads the next pass to what is left.
    for (const member of members) {
      const { id, name } = member;
      if (this.#isAttached(member)) {
        effects.push(deletion(spaceOfName(name), keyOfName(name), ending.get(id) === "expired"));
      }
      const isOwnMark = this.#versionOf(Space.Attached, name) === this.#versionOf(Space.Sessions, id + name);
      if (isOwnMark) effects.push(deletion(Space.Attached, name));
      effects.push(deletion(Space.Sessions, id + name));
    }
    await this.#log(effects, true, AS_DELETE);
  }

  #isAttached({ id, name }: Member): boolean {
    return this.#versionOf(spaceOfName(name), keyOfName(name)) === this.#versionOf(Space.Sessions, id + name);
  }

  /** The LSN of the row's last write, committed or not. It is undefined if the row's absence has committed. */
  #versionOf(space: number, key: string): number | undefined {
    const { appender, slot } = this.owner;
    return appender.pending.lastOfRow(space, key)?.lsn ??
      this.parts.engine.rowInfo(slot, space, key)?.version;
  }

  /** The expiry time of the session's row, or undefined if it has none. */
  #expiryOf(id: string): number | undefined {
    return this.owner.appender.head(Space.Sessions, id).row?.expiresAtMs;
  }

  #checkWritable(): void {
    const refusal = this.owner.writeRefusal();
    if (refusal !== undefined) throw refusal;
  }

  /** Appends the effects in this turn, and resolves when they have committed. */
  async #log(effects: readonly Effect[], mayUseReserve = true, stamp?: Stamp): Promise<void> {
    if (effects.length === 0) return;
    this.#checkWritable();
    this.#append(effects, mayUseReserve, stamp);
    await this.#committed();
  }

  #append(effects: readonly Effect[], mayUseReserve = true, stamp?: Stamp): void {
    const { appender } = this.owner;
    for (const group of inRecords(effects)) appender.appendEffects(() => group, mayUseReserve, stamp);
  }

  /** Resolves when all records of the slot so far have committed. */
  #committed(): Promise<void> {
    const { appender } = this.owner;
    return new Promise((done, failed) => appender.whenCommitted(appender.pendingLsn, { done, failed }));
  }

  /** Resolves with an outcome that has no record of its own, once the state that it was decided on is certain. */
  #confirmed(outcome: Outcome): Promise<Outcome> {
    const { owner } = this;
    return new Promise((resolve, failed) =>
      owner.whenReadable(owner.appender.pendingLsn, { done: () => resolve(outcome), failed })
    );
  }
}

function deletion(space: number, key: string, expired = false): Effect {
  return { space, key, row: undefined, expired };
}
