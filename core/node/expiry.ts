/** Deletes expired rows that no operation touches. */

import { rowName, Space } from "../keyspace/rows.ts";
import { KvError } from "../platform/errors.ts";
import { Pacer, SLICE_MS } from "../platform/pacer.ts";
import type { Cancel, Clock, Services } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { databases } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { RowAddress } from "../storage/scans.ts";
import { isFileFree } from "../txn/slot.ts";
import type { Transactions } from "../txn/transactions.ts";
import { inRecords } from "./delete_records.ts";
import { FieldExpiry } from "./field_expiry.ts";
import { Sessions } from "./sessions.ts";
import { Pause } from "../../proto/gen/kv/v1/databases.ts";

const PASS_PERIOD_MS = 100;
const RESTING_PERIOD_MS = 250;
/** The rows of the index that one step reads. */
const STEP_ROWS = 1024;
/**
 * The expired rows after which a pass waits for its deletes to commit, so that clients' writes do not queue behind a
 * mass expiry. It goes further by twice the TTLs that were set during its last wait, so clients cannot outrun it.
 */
const WINDOW_ROWS = 2048;
/** The longest such wait. A slot that cannot commit must not stop the expiry of the others. */
const WINDOW_MS_MAX = 250;

/**
 * Deletes the expired rows of the slots that this node owns. It works in passes over the key index, each of which takes
 * all that was due at its start, in slices.
 */
export class Expiry {
  /** When the last record of deletes committed, by the monotonic clock. */
  deletedMs = -Infinity;
  readonly sessions: Sessions;
  readonly #fields: FieldExpiry;
  #cancel: Cancel | undefined;
  #isStopped = false;
  #pass: Promise<void> | undefined;
  /** A promise for each record of deletes that has neither committed nor failed yet. */
  readonly #commits = new Set<Promise<void>>();
  /** When CLIENT PAUSE ends, by the monotonic clock. The search for expired rows rests until then. */
  #pausedUntilMs = -Infinity;
  /** Whether that pause holds back reads too. */
  #holdsReads = false;

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Ownership,
    private readonly transactions: Pick<Transactions, "of" | "run">,
    private readonly clock: Clock,
    /**
     * Whether the node has no other replicas. Every record is then applied as soon as it is durable, so the search for
     * expired rows can rest until one comes.
     */
    private readonly isAlone = false,
  ) {
    this.#fields = new FieldExpiry(engine, ownership, transactions, clock);
    this.sessions = new Sessions({ engine, ownership, transactions, clock });
    this.#resume();
    if (isAlone) engine.onDurable(() => this.#resume());
  }

  /** What the CLIENT PAUSE that has stopped expiry holds back. As in Redis, a second one does not weaken the first. */
  get pause(): Pause {
    if (this.clock.monotonicMs() >= this.#pausedUntilMs) return Pause.NO_PAUSE;
    return this.#holdsReads ? Pause.PAUSE_ALL : Pause.PAUSE_WRITES;
  }

  /** Whether a row of any replica may have expired, or a field of a hash. It is false while expiry is off. */
  get mayHaveDue(): boolean {
    return this.#isOn && this.engine.scans.mayHaveExpired(this.#latestMs());
  }

  /**
   * Deletes the keys and fields that have expired by now, and resolves when that has committed. It leaves out what this
   * node cannot delete now, such as delegated keys and the slots that take no writes.
   */
  async sweep(): Promise<void> {
    // The present pass may have left rows behind that were not due yet.
    await this.#pass;
    const startMs = this.#latestMs();
    await this.#beginPass();
    const work = Promise.all([...this.#commits, this.#fields.drained()]);
    // That work need not end: later passes refill the queues of hashes, and a slot may be unable to commit.
    while (!await this.#endsSoon(work)) {
      if (!this.#hasDue(startMs)) return;
    }
  }

  bind(services: Services): void {
    services.unary(databases.pauseExpiry, ({ durationMs, holdsReads }) => {
      this.#holdsReads = holdsReads === true || this.pause === Pause.PAUSE_ALL;
      this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.clock.monotonicMs() + durationMs);
      this.#fields.clear();
      return {};
    });
    services.unary(databases.resumeExpiry, () => {
      this.#pausedUntilMs = -Infinity;
      return {};
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#rest();
  }

  #resume(): void {
    if (!this.#isStopped) this.#cancel ??= this.clock.every(PASS_PERIOD_MS, () => this.#tick());
  }

  #rest(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Polls less often, or not at all, while no row has a TTL. Waking up is most of what an idle process costs. */
  #awaitExpiry(): void {
    this.#rest();
    if (this.isAlone) return;
    this.#cancel = this.clock.every(RESTING_PERIOD_MS, () => {
      // A follower may continue these clocks after a restart, and the archive goes by them even without TTLs.
      this.ownership.clocks.save();
      if (!this.engine.hasExpiry) return;
      this.#rest();
      this.#resume();
    });
  }

  #tick(): void {
    if (!this.engine.hasExpiry) return this.#awaitExpiry();
    const { clocks } = this.ownership;
    // TTLs depend on the offsets, so followers save them here too.
    clocks.save();
    void this.#beginPass();
  }

  get #isOn(): boolean {
    return !this.#isStopped && !this.ownership.clocks.isExpirySuspended &&
      this.clock.monotonicMs() >= this.#pausedUntilMs;
  }

  /** Returns the latest time of the owned slots' clocks. They may differ, so each owner checks again by its own. */
  #latestMs(): number {
    const { owners, clocks } = this.ownership;
    return Math.max(...owners.keys().map((slot) => clocks.now(slot)));
  }

  /** Begins a pass, unless one is running. Resolves at its end. */
  #beginPass(): Promise<void> {
    return this.#pass ??= this.#runPass().finally(() => this.#pass = undefined);
  }

  async #runPass(): Promise<void> {
    const { engine: { scans }, ownership: { owners } } = this;
    const pacer = new Pacer(this.clock, SLICE_MS);
    const latestMs = this.#latestMs();
    for (let row = 0, window = WINDOW_ROWS; this.#isOn;) {
      const { keys, next } = scans.expiredKeys(row, STEP_ROWS, latestMs, owners);
      for (const [slot, rows] of Map.groupBy(keys, ({ slot }) => slot)) {
        window -= this.#expire(owners.get(slot)!, rows);
      }
      if (next === 0) return;
      row = next;
      if (window <= 0) {
        const { ttlsAssigned } = scans;
        await this.#endsSoon(Promise.all(this.#commits));
        await pacer.pause();
        window = WINDOW_ROWS + 2 * (scans.ttlsAssigned - ttlsAssigned);
      } else if (pacer.isDue) await pacer.pause();
    }
  }

  /** Waits for the work, but at most for {@link WINDOW_MS_MAX}. Returns whether it has ended. */
  async #endsSoon(work: Promise<unknown>): Promise<boolean> {
    const late = Promise.withResolvers<boolean>();
    const cancel = this.clock.after(WINDOW_MS_MAX, () => late.resolve(false));
    const hasEnded = await Promise.race([work.then(() => true), late.promise]);
    cancel();
    return hasEnded;
  }

  /** Whether an owned slot that takes writes has a committed row that was due at this time. */
  #hasDue(atMs: number): boolean {
    const owners = this.ownership.owners.values().filter((owner) => owner.writeRefusal() === undefined);
    const slots = new Set(owners.map(({ slot }) => slot));
    let row = 0;
    do {
      const { keys, next } = this.engine.scans.expiredKeys(row, STEP_ROWS, atMs, slots);
      if (keys.length > 0) return true;
      row = next;
    } while (row > 0);
    return false;
  }

  /**
   * Has these rows of one slot deleted, and returns how many of them go into records now. A later pass finds those again
   * that are in use, or whose record fails.
   */
  #expire(owner: SlotOwner, rows: readonly RowAddress[]): number {
    const served = this.transactions.of(owner);
    if (served === undefined) return 0;
    const free: RowAddress[] = [];
    for (const row of rows) {
      const { slot, space, key } = row;
      if (space === Space.Timers) this.#fields.add(slot, key);
      else if (space === Space.Sessions) this.sessions.expire(owner, key);
      else if (served.mayExpire(rowName(space, key)) && isFileFree(this.engine, key, "write")) free.push(row);
    }
    for (const group of inRecords(free)) {
      const commit = this.#log(owner, group).finally(() => this.#commits.delete(commit));
      this.#commits.add(commit);
    }
    return free.length;
  }

  async #log(owner: SlotOwner, rows: readonly RowAddress[]): Promise<void> {
    try {
      const lsn = owner.expireAll(rows);
      if (lsn === undefined) return;
      await new Promise<void>((done, failed) => owner.appender.whenCommitted(lsn, { done, failed }));
      this.deletedMs = this.clock.monotonicMs();
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }
}
