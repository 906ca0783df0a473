/** Makes the last run of a batch take effect: logs its effects, or proves its reads, and then has it replied to. */

import type { Effect } from "../../keyspace/rows.ts";
import { assert } from "../../platform/assert.ts";
import { KvError } from "../../platform/errors.ts";
import { confirmAll } from "../../replication/confirmations.ts";
import { Outcome } from "../../storage/log/record.ts";
import type { Cell } from "../execution/cell.ts";
import { writeOverflow } from "../execution/overflow.ts";
import type { Batch } from "../batch.ts";
import { messagesRow } from "../messages.ts";
import type { BatchPeeker } from "../peeks/batch_peeker.ts";
import { priorityOf } from "../pins.ts";
import type { Run } from "../execution/run.ts";
import { bytesOf, isFileFree, notDone } from "../slot.ts";
import type { PollOutcome, Waiting } from "../waiters.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";
import type { BatchParts } from "./parts.ts";
import type { Replier } from "./reply.ts";

/** How long the pins and asks of units that are not done stay in place, for their next attempt. */
const RESERVED_MS = 100;
/** The keys that a transaction reads after a conflict stay pinned this long, for its commit. */
const READ_RESERVED_MS = 50;

const NO_EFFECTS: ReadonlyMap<number, Effect[]> = new Map();

/** What a {@link BatchCommit} needs of its batch. */
export interface CommitLink extends Pick<Waiting, "priority" | "fail"> {
  /** Ends the run of a long unit, which watches for writes to its keys. */
  dropSliced(): void;
  /** Makes the batch run again, since a value that it has peeked at has changed. */
  beginAgain(): void;
}

/** The end of one batch. It makes one record at most, unless it is a read that has to run again. */
export class BatchCommit {
  #hasRecord = false;

  constructor(
    private readonly parts: BatchParts,
    private readonly batch: Batch,
    private readonly link: CommitLink,
    private readonly replier: Replier,
    private readonly peeker: BatchPeeker | undefined,
  ) {}

  /** Logs the run, if it has effects, and replies. If it cannot be logged yet, the batch waits, and runs again. */
  finish(run: Run, nowMs: number): PollOutcome {
    const { batch, parts: { owner, access, engine } } = this;
    // The effects of a read only delete what has expired.
    const sealed = run.hasEffects && !run.isReadOnly ? owner.sealRefusal(batch.units) : undefined;
    if (sealed !== undefined) throw sealed;
    this.#assertValid(run);
    const outcome = this.replier.outcomeOf(run.results);
    if (run.hasEffects) {
      const { own, foreign = NO_EFFECTS } = run.rows.overlay.split(batch.slot);
      if (engine.hasLockedFile && own.some(({ key }) => !isFileFree(engine, key, "write"))) return "waiting";
      if (foreign.size > 0) this.#checkGrantorsDisks(run, foreign);
      this.#log(run, own, foreign, outcome);
    } else if (batch.kind === "transaction" && batch.identity.retry && isRepeatable(run.results)) {
      // An earlier attempt may still arrive, and must find this result.
      this.note(outcome, run.results);
    } else {
      const reply = () => {
        // These are only `keymiss` notifications, which have no place in the log.
        run.messages.send(this.parts.subscribers(), { slot: batch.slot, epoch: 0, lsn: 0 });
        this.replier.send(outcome, run.results);
      };
      this.#whenProven(run, reply);
    }
    this.peeker?.close();
    run.usedPlaceholders?.forEach((placeholder) => placeholder.end("used"));
    for (const claim of run.claims) access.holder.find(claim.slot)?.used(claim.rowName, nowMs);
    return "done";
  }

  /** Keeps keys pinned for the next attempt: those that a transaction has read, and those that units have missed. */
  reserve(run: Run, isStuck: boolean, nowMs: number): void {
    const { batch, parts: { waiters, latency } } = this;
    if (batch.kind === "reserve") {
      const writable = run.claims.filter(({ writes }) => writes);
      waiters.reserve(this.link.priority, writable, nowMs + latency.stretch(READ_RESERVED_MS), () => {});
    }
    if (run.misses.all.length === 0 || isStuck) return;
    const oldest = Math.min(
      ...run.results.map(({ result }) => result?.$case === "notDone" ? result.notDone.age : Infinity),
    );
    this.peeker?.giveUp(oldest);
    const renew = () => run.misses.all.forEach((isResolved) => isResolved());
    waiters.reserve(
      priorityOf(oldest, batch.slot),
      run.misses.claims,
      nowMs + latency.stretch(RESERVED_MS),
      renew,
    );
  }

  /**
   * Replies for a run without a record, once the records that it depends on have committed. The owners whose rows it has
   * read are then confirmed, and its other peeks validated, all at the same time.
   */
  #whenProven(run: Run, reply: () => void): void {
    const { owner, ownership } = this.parts;
    const { peeked, rows: { pendingLsn } } = run;
    const failed = (error: KvError) => this.link.fail(notDone(error));
    if (peeked.length === 0) return owner.whenReadable(pendingLsn, { done: reply, failed });
    const unproven = this.#unproven(run);
    const current = unproven.length === peeked.length ? [] : peeked.filter(({ peek }) => peek!.isCurrent);
    const owners = [...new Set([owner, ...current.map(({ slot }) => ownership.owners.get(slot)!)])];
    const done = () => {
      if (unproven.length === 0) return confirmAll(owners, { failed }, reply);
      Promise.all([
        new Promise<boolean>((resolve) => this.peeker!.validate(unproven, resolve)),
        new Promise<void>((resolve, failed) => confirmAll(owners, { failed }, resolve)),
      ]).then(([isValid]) => isValid ? reply() : this.#runAgain(), failed);
    };
    owner.appender.whenCommitted(pendingLsn, { done, failed });
  }

  /**
   * Returns the run's peeks that must be validated once the records that it depends on have committed. The run takes
   * effect at that moment, or in its own turn if there are none, and each peek must be known to be valid then or later.
   * A run with nothing but peeks may also take effect earlier, at its preload.
   */
  #unproven({ peeked, claims, hasEffects, rows }: Run): readonly Cell[] {
    if (peeked.length === 0) return peeked;
    if (claims.length === 0 && this.peeker!.heldAtPreload(peeked)) return [];
    const isDelayed = hasEffects || rows.pendingLsn > this.parts.owner.committedLsn;
    return isDelayed ? peeked : peeked.filter(({ peek }) => !peek!.isCurrent);
  }

  /** Wraps `reply` so that these peeks are validated first. */
  #validating(unproven: readonly Cell[], reply: () => void): () => void {
    if (unproven.length === 0) return reply;
    return () => this.peeker!.validate(unproven, (isValid) => isValid ? reply() : this.#runAgain());
  }

  #runAgain(): void {
    this.#hasRecord = false;
    this.link.beginAgain();
  }

  /** Asserts the invariants that must hold in the turn in which a run takes effect. */
  #assertValid({ results, claims, hasEffects }: Run): void {
    assert(!this.#hasRecord, "a batch makes one record at most");
    assert(results.length === this.batch.units.length, "each unit has one result");
    assert(
      !hasEffects || results.some(({ result }) => result?.$case === "done"),
      "what is not done has no effect",
    );
    const { access, owner: { slot } } = this.parts;
    const { isUncontested } = access;
    const holdsAll = claims.every((claim) => (isUncontested && claim.slot === slot) || access.holds(claim));
    assert(holdsAll, "a slot uses only keys that it holds");
  }

  /**
   * Throws KvError `disk-full` if the run would grow the data of a grantor whose disk is full. A grantor cannot refuse
   * a write-back, so its holder refuses the write.
   */
  #checkGrantorsDisks(run: Run, foreign: ReadonlyMap<number, Effect[]>): void {
    const shortageOf = (slot: number) => this.parts.access.holder.find(slot)?.shortage;
    const full = [...foreign.keys()].filter((slot) => shortageOf(slot) !== undefined);
    const [slot] = full;
    if (slot === undefined || !run.rows.overlay.grows(new Set(full))) return;
    const message = `${shortageOf(slot)}; free some space, and writes resume automatically`;
    throw new KvError("disk-full", message, { slot });
  }

  /** Appends one record: the effects on this slot, an outbox row with those on others, and the reply. */
  #log(run: Run, own: Effect[], foreign: ReadonlyMap<number, Effect[]>, outcome: number): void {
    const { batch, parts: { owner, access: { holder }, subscribers, clock, latency } } = this;
    // The run need not be told of its own writes.
    this.link.dropSliced();
    const reply = batch.kind === "write" && outcome === Outcome.Replied
      ? this.replier.row(run.results)
      : undefined;
    const published = run.messages.published.length > 0
      ? messagesRow(this.parts, run.messages.published)
      : undefined;
    own = writeOverflow(this.parts, run.rows.overlay, own, reply, published ? bytesOf(published) : 0);
    if (published !== undefined) own.push(published);
    const all = (number: number) => {
      // Even without foreign effects it deletes delivered rows, which `logged` then forgets.
      const outbox = holder.outboxEffects({ epoch: owner.epoch, number }, foreign);
      return outbox.length === 0 ? own : own.concat(outbox);
    };
    const isRefused = batch.kind === "transaction" && !isRepeatable(run.results);
    const stamp = batch.identity.clientId === "" || isRefused ? undefined : this.replier.stamp(outcome);
    const lsn = owner.appender.appendEffects(all, !run.rows.overlay.grows(), stamp);
    this.#hasRecord = true;
    this.replier.logged(run.results);
    holder.logged({ epoch: owner.epoch, number: lsn }, foreign);
    const appendedMs = clock.recentMs();
    // The run itself is not kept until the commit.
    const { messages, results, isReadOnly } = run;
    const answer = this.#validating(this.#unproven(run), () => this.replier.send(outcome, results));
    const done = () => {
      latency.committed(clock.recentMs() - appendedMs);
      messages.send(subscribers(), { slot: batch.slot, epoch: owner.epoch, lsn });
      answer();
    };
    owner.appender.whenCommitted(lsn, {
      done,
      failed: (error) => this.link.fail(isReadOnly ? notDone(error) : error),
    });
  }

  /** Logs the outcome of a batch that has no effects under its write ID, and replies once that has committed. */
  note(outcome: number, results: readonly CommandResult[]): "done" {
    const { appender } = this.parts.owner;
    const done = () => this.replier.send(outcome, results);
    appender.whenCommitted(appender.appendNote(this.replier.stamp(outcome)), {
      done,
      failed: (error) => this.link.fail(error),
    });
    this.#hasRecord = true;
    return "done";
  }
}

/**
 * Whether a native transaction has run to its end, so that its outcome can be logged and replayed to a retry. A
 * refusal is reported as an error, and is not logged.
 */
function isRepeatable([first]: readonly CommandResult[]): boolean {
  return first?.result?.$case === "done";
}
