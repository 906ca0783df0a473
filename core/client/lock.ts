/**
 * Waits for locks, and grants them in the order of arrival.
 *
 * Mutual exclusion rests on the lock's key alone: a put with `ifAbsent` takes it, and its version is the fencing token.
 * The queue (`lock/ticket.ts`) only decides who tries next. So a client that knows no queue is still excluded, and an expired
 * ticket costs fairness, never safety. Each waiter waits for the ticket ahead of its own, and only the first watches the
 * lock's key: a release wakes one waiter. An uncontended lock writes no ticket.
 */

import { abortable, Scope } from "./abort.ts";
import type { Key, Lock, LockOptions } from "./api.ts";
import { checkLevel } from "./level.ts";
import { pause } from "./owners.ts";
import { contentOf } from "./lock/content.ts";
import { giveBack, HeldLock, NO_VERSION } from "./lock/held.ts";
import type { Claim, LockContext } from "./lock/store.ts";
import { isWithdrawn, Ticket } from "./lock/ticket.ts";
import { TICKET_EXTRA_BYTES } from "../ring/tickets.ts";
import { bytesFromText } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { USUAL_KEY_BYTES_MAX } from "../platform/limits.ts";

const DEFAULT_TTL_MS = 10_000;
/** A waiter polls this often if the server has no room for another watch. */
const POLL_MS = 250;
/** For this long after a client has had to queue for a lock, it expects a queue there again. */
const CONTENDED_MS = 1000;

/** Acquires distributed locks for one client, and keeps its callers for the same lock in order. */
export class Locks {
  /** This client's waiters for each lock name, in the order of their calls. No set is empty. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** The last lock that this client got after waiting for others, and when. */
  #contended: { readonly name: string; readonly atMs: number } | undefined;

  constructor(private readonly context: LockContext) {}

  /** Waits for the lock `name`, and resolves once this client holds it. */
  async acquire(name: string, options: LockOptions & { readonly timeoutMs: number }): Promise<Lock> {
    const { ttlMs = DEFAULT_TTL_MS, waitMs = Infinity, timeoutMs, signal, onBackgroundWork, value } = options;
    const claim = { name, holder: this.context.random.uuid(), value, ttlMs, timeoutMs };
    const local = this.#waiters.get(name) ?? new Set();
    const waiter = new Waiter(this.context, claim, waitMs, signal);
    this.#waiters.set(name, local.add(waiter));
    onBackgroundWork?.(waiter.finished);
    const { clock } = this.context;
    const isContended = this.#contended?.name === name &&
      clock.monotonicMs() - this.#contended.atMs < CONTENDED_MS;
    try {
      // A short wait might end before the lock was tried.
      const lock = await waiter.run(local, isContended && waitMs >= timeoutMs);
      if (waiter.hasWaited) this.#contended = { name, atMs: clock.monotonicMs() };
      return lock;
    } finally {
      local.delete(waiter);
      if (local.size === 0) this.#waiters.delete(name);
    }
  }
}

/** One call of `lock`, until it has the lock or gives up. */
class Waiter {
  readonly #ticket: Ticket;
  /** The scope of the whole call. It ends with the caller's abort, or when the client is closed. */
  readonly #call: Scope;
  /**
   * The scope of the wait, which ends with the call or after `waitMs`. An attempt to take the lock is not bound by it,
   * so even `waitMs: 0` gets a free lock.
   */
  readonly #waiting: Scope;
  /**
   * Resolves when this client's later calls for the same lock may join the lock's queue without overtaking this one.
   */
  readonly #placed = Promise.withResolvers<void>();
  readonly #finished = Promise.withResolvers<void>();
  /**
   * Resolves when the waiter has removed its ticket from the lock's queue, and has released the lock if it got it only
   * after giving up.
   */
  readonly finished = this.#finished.promise;
  /** Whether it has waited for another client's ticket or lock. */
  hasWaited = false;
  /** Whether the last attempt to take the lock has an unknown outcome, so that this waiter may hold it. */
  #mayHold = false;
  /**
   * Whether the waiter can join the lock's queue. It cannot if its ticket, a key that begins with the lock's name,
   * would exceed the limit on key length. It then competes with the first in line.
   */
  #canQueue: boolean;

  constructor(
    private readonly context: LockContext,
    private readonly claim: Claim,
    private readonly waitMs: number,
    signal: AbortSignal | undefined,
  ) {
    this.#ticket = new Ticket(context, claim);
    this.#call = new Scope(context.closing, signal);
    this.#waiting = new Scope(this.#call.signal);
    // The waiters for a lock with a longer name have no tickets.
    this.#canQueue = bytesFromText(claim.name).length + TICKET_EXTRA_BYTES <= USUAL_KEY_BYTES_MAX;
  }

  /**
   * Waits for the lock, and takes it. `local` has this client's waiters for the same lock, this one included. With
   * `expectsQueue`, it joins the queue without looking whether there is one.
   */
  async run(local: ReadonlySet<Waiter>, expectsQueue: boolean): Promise<Lock> {
    const { claim, context, waitMs } = this;
    const giveUp = () => {
      const what = `gave up on the lock ${JSON.stringify(claim.name)} after ${waitMs} ms`;
      this.#waiting.abort(
        new KvError("unavailable", `${what}: another client holds it, or is ahead in line`),
      );
    };
    const cancelTimer = waitMs > 0 && waitMs < Infinity ? context.clock.after(waitMs, giveUp) : undefined;
    if (waitMs <= 0) giveUp();
    let lock: Lock | undefined;
    try {
      if (claim.value !== undefined) {
        const options = { timeoutMs: claim.timeoutMs, signal: this.#call.signal };
        checkLevel(await context.store.ring(options), "an election");
      }
      const first = local.values().next().value ?? this;
      if (first !== this) await abortable(first.#placed.promise, this.#waiting.signal);
      else if (!expectsQueue) lock = await this.#takeIfNobodyWaits();
      lock ??= await this.#waitInLine(local);
      return lock;
    } catch (error) {
      if (this.#mayHold || !(error instanceof KvError)) throw error;
      // Only the ticket was in doubt, and that is removed below.
      if (error.code !== "outcome-unknown") throw error;
      throw error.cause instanceof KvError ? error.cause : error;
    } finally {
      cancelTimer?.();
      this.#call.close();
      this.#placed.resolve();
      const undone = this.#mayHold ? giveBack(context, claim, NO_VERSION) : undefined;
      const left = lock === undefined ? this.#ticket.withdraw() : this.#ticket.leave();
      void Promise.all([undone, left]).then(() => this.#finished.resolve());
    }
  }

  async #takeIfNobodyWaits(): Promise<Lock | undefined> {
    const ahead = await this.#queueing(() => this.#ticket.predecessor(this.#call.signal));
    return ahead === undefined ? await this.#take() : undefined;
  }

  async #waitInLine(local: ReadonlySet<Waiter>): Promise<Lock> {
    const { signal } = this.#waiting;
    signal.throwIfAborted();
    const entered = this.#queueing(() => this.#ticket.enter(signal, (error) => this.#call.abort(error)));
    this.#placed.resolve();
    await entered;
    // A ticket that has expired may come back, and one that was withdrawn says nothing about those ahead of it.
    let isQueueOrderly = true;
    for (let isNext = false;;) {
      // Behind a waiter of the same client there is nothing to watch: a client needs one stream per lock.
      const neighbour = this.#nearestAhead(local);
      if (neighbour !== undefined) {
        await abortable(neighbour.finished, signal);
        continue;
      }
      const lock = isNext ? await this.#take() : undefined;
      if (lock !== undefined) return lock;
      const ahead = await this.#queueing(() => this.#ticket.predecessor(signal));
      if (ahead === undefined && !isNext) {
        isNext = true;
        continue;
      }
      const end = await this.#untilAbsent(ahead ?? this.claim.name);
      if (ahead !== undefined && end !== "deleted") isQueueOrderly = false;
      // The owner of a ticket deletes it when it has the lock, so nobody is ahead, and the handover needs no listing.
      isNext = isQueueOrderly;
    }
  }

  #nearestAhead(local: ReadonlySet<Waiter>): Waiter | undefined {
    let nearest: Waiter | undefined;
    for (const other of local) {
      const { number } = other.#ticket;
      if (number >= this.#ticket.number) continue;
      if (nearest === undefined || number > nearest.#ticket.number) nearest = other;
    }
    return nearest;
  }

  /**
   * Runs `step`, an operation on the lock's queue of tickets. Returns undefined instead if the lock's name is too long
   * for a ticket to fit the cluster's key limit.
   */
  async #queueing<T>(step: () => Promise<T>): Promise<T | undefined> {
    try {
      return this.#canQueue ? await step() : undefined;
    } catch (error) {
      if (!(error instanceof KvError && error.code === "too-large")) throw error;
      this.#canQueue = false;
      return undefined;
    }
  }

  async #take(): Promise<Lock | undefined> {
    const { claim, context } = this;
    const { name, ttlMs, timeoutMs } = claim;
    const options = { ifAbsent: true, ttlMs, timeoutMs, signal: this.#call.signal };
    const startMs = context.clock.monotonicMs();
    try {
      const { outcome, version } = await context.store.put(name, contentOf(claim, 0), options);
      if (outcome === "condition-failed") return undefined;
      return new HeldLock(context, claim, version, startMs, this.finished);
    } catch (error) {
      this.#mayHold = error instanceof KvError && error.code === "outcome-unknown";
      throw error;
    }
  }

  /**
   * Waits until the key is gone. Resolves with "deleted" if it has seen a plain delete, and with "unknown" after anything
   * else, such as an expiry. It may then even be early.
   */
  async #untilAbsent(key: Key): Promise<"deleted" | "unknown"> {
    const { clock, store } = this.context;
    const { signal } = this.#waiting;
    let isPresent = false;
    this.hasWaited = true;
    try {
      for await (const change of store.watch(key, { signal, timeoutMs: this.claim.timeoutMs })) {
        if (change.type === "delete" && !change.expired && !signal.aborted) return "deleted";
        isPresent = change.type === "ready" ? isPresent : change.type === "put" && !isWithdrawn(change);
        if (!isPresent) break;
      }
    } catch (error) {
      if (!(error instanceof KvError && error.code === "overloaded")) throw error;
      await pause({ clock, signal }, POLL_MS);
    }
    signal.throwIfAborted();
    return "unknown";
  }
}
