/** Follows the cluster with one snapshot after another, and queues a round at each cut. */

import type { Appender } from "./appender.ts";
import { ForeignHistory, retryDelayMs, type SessionContext, SNAPSHOT_TIMEOUT_MS } from "./context.ts";
import { OpenRound } from "./open_round.ts";
import { Timekeeper, type Timing } from "./timekeeper.ts";
import { type Cut, type Flush, type LogHeader, type Place, SKEW_MS_MAX } from "../format/log.ts";
import { Scope } from "../../client/abort.ts";
import type { Cut as ClusterCut, SnapshotSink } from "../../client/api.ts";
import { ForkedHistory } from "../../client/snapshot/mirror.ts";
import { KvError } from "../../platform/errors.ts";
import { savedLoginsOf } from "../../ring/login_history.ts";
import { lsnOfWrite, type Ring } from "../../ring/ring.ts";
import type { SavedLogins, User } from "../../../proto/gen/kv/v1/ring.ts";

/** Before the next cut, a multi-slot cluster runs this many times as long as its writes were held for the last one. */
const HOLD_FACTOR = 40;
/**
 * With a slow store, the time between two cuts of a single-slot cluster grows to this many times the duration of an
 * upload, up to `slowCutEveryMs`. Each cut also costs a read from the store.
 */
const LATENCY_FACTOR = 2.5;
/** An idle cluster stores a cut once this share of `slowCutEveryMs` has passed since the last one. */
const IDLE_SHARE = 0.95;
/** The number of recent cuts that the recorder remembers, so that a base can be matched to one. */
const RECENT_ROUNDS = 64;
/**
 * If recording fails after it has stored objects that got no cut, the retry waits this many times as long as the wasted
 * work took.
 */
const WASTE_FACTOR = 4;
const WASTE_DELAY_MS_MAX = 600_000;
/** A cut counts as overdue once the usual time between two cuts has been exceeded by this much. */
const CUT_SLACK_MS = 2000;

/** A round that has been queued. */
export interface QueuedRound {
  /** A random ID. It tells a front end that the cut before its flush has been taken. */
  readonly id: number;
  /**
   * Each slot's log position at the previous cut, where this round of changes begins. Undefined if an owner has sent
   * all its rows anew in the round, and not only changes.
   */
  readonly from: readonly Place[] | undefined;
  readonly places: readonly Place[];
  readonly users: readonly User[];
  readonly logins: SavedLogins;
  /** The header of the round's last object, once that is stored. */
  header?: LogHeader;
}

/** A request for a cut that has all writes acknowledged before it. */
export interface Wish {
  readonly mark?: string;
  /**
   * The number of the cluster's seal against writes, if the cut is to be the archive's final one. The cut then waits
   * until all owners refuse writes under this seal.
   */
  readonly seal?: number | undefined;
  readonly reopens?: boolean;
  /** Whether the archiver stops after this cut. */
  readonly isLast?: boolean;
}

interface PendingWish extends Wish {
  /** Whether the cluster has been asked for a cut since this request arrived. */
  isAsked: boolean;
  round?: QueuedRound;
}

/** The state of the archive from which a recorder starts to record the cluster's changes. */
export interface Beginning {
  /** The newest cut of the archive, if one can be read. */
  readonly last: Cut | undefined;
  /**
   * The positions in the slots' logs from which recording resumes. Undefined if there is no cut to continue, as after a
   * take-over; the recorder then copies all values.
   */
  readonly places: readonly Place[] | undefined;
  /**
   * Whether the archive's newest objects are lost. The recorder then copies all values, once it knows that the slots'
   * logs contain the positions in `places`.
   */
  readonly isDamaged: boolean;
}

/**
 * The error that restarts the recording with a copy of all rows. It is thrown for a damaged archive, once the slots'
 * logs are known to contain the archive's last cut.
 */
class Relisting extends KvError {
  constructor() {
    super("unavailable", "all values must be listed again");
  }
}

/**
 * Follows the cluster's changes, and queues a round at each cut. After any error but a refusal, it resumes from the
 * last cut that it has queued.
 */
export class Recorder {
  /**
   * Whether some slot is still in the epoch that it had at the archive's last cut. Undefined until the slots' logs are
   * known to contain that cut.
   */
  isSameEpoch: boolean | undefined;
  /** The most recently queued rounds, oldest first. */
  readonly recent: QueuedRound[] = [];
  readonly timekeeper: Timekeeper;
  readonly #wishes = new Set<PendingWish>();
  #last: Beginning["last"];
  #places: Beginning["places"];
  /** The users and logins in the last cut that had them, as JSON. */
  #users: string | undefined;
  /** The round that collects the changes since the last cut. It is defined while a snapshot runs. */
  #round: OpenRound | undefined;
  #queuedMs = -Infinity;
  #askedMs = -Infinity;
  #failures = 0;
  #isDamaged: boolean;
  /**
   * The Unix time, by the wall clock of slot 0's owner, after which the next cut is overdue. It counts from the newest
   * cut, stored or not.
   */
  #currentUntilMs: number;

  constructor(
    private readonly context: SessionContext,
    private readonly appender: Appender,
    from: Beginning,
  ) {
    this.#last = from.last;
    this.#places = from.places;
    this.#isDamaged = from.isDamaged;
    this.#currentUntilMs = from.last?.atMs ?? 0;
    this.timekeeper = new Timekeeper(context, from.last);
    if (from.places === undefined) this.isSameEpoch = false;
  }

  /** Requests a cut. Resolves with its round when that is queued, or with undefined at the timeout. */
  async cut(wish: Wish, timeoutMs: number): Promise<QueuedRound | undefined> {
    const { life } = this.context;
    const pending: PendingWish = { ...wish, isAsked: false };
    this.#wishes.add(pending);
    life.changed();
    await life.until(() => pending.round !== undefined, timeoutMs).finally(() =>
      this.#wishes.delete(pending)
    );
    return pending.round;
  }

  /** Records rounds until the cut after which the archiver stops. @throws ForeignHistory */
  async run(): Promise<void> {
    const { clock, life, report } = this.context;
    for (;;) {
      const startMs = clock.monotonicMs();
      let isResumed = this.#places === undefined;
      try {
        return await this.#follow(() => isResumed = true);
      } catch (error) {
        if (!(error instanceof KvError) || life.signal.aborted) throw error;
        const wasFull = this.appender.isFull;
        const hasWasted = this.#round!.objects > 1 && !wasFull;
        this.#round = undefined;
        this.appender.abandonRound();
        if (error instanceof Relisting) continue;
        // A fork after the last cut is harmless. The next attempt tells which it is.
        if (error instanceof ForkedHistory && !isResumed) {
          throw new ForeignHistory(
            "this cluster lacks writes that the archive has: it is a copy, or has lost them",
            true,
          );
        }
        report.set("cluster", error.message);
        const wastedMs = hasWasted ? clock.monotonicMs() - Math.max(startMs, this.#queuedMs) : 0;
        const wasteDelayMs = this.#failures > 0 ? Math.min(WASTE_DELAY_MS_MAX, WASTE_FACTOR * wastedMs) : 0;
        await life.sleep(retryDelayMs(this.#failures++) + wasteDelayMs);
        if (wasFull) await life.until(() => this.appender.isEmpty);
      }
    }
  }

  async #follow(onResumed: () => void): Promise<void> {
    const { client, life, report } = this.context;
    if (this.#places === undefined) report.set("waiting", "it is making its first copy of all keys");
    this.#openRound();
    this.#ask();
    const scope = new Scope(life.signal);
    const sink: SnapshotSink = {
      clear: (slot) => this.#round!.clear(slot),
      put: (slot, row) => this.#round!.put(slot, row),
      delete: (slot, space, key, hasExpired) => this.#round!.delete(slot, space, key, hasExpired),
      setClocks: () => {},
      takesPartialCopy: true,
      hasRoom: () => !this.appender.isFull,
      atCut: (cut) => this.#atCut(cut, scope.signal),
      continuity: {
        from: this.#places,
        keep: (slot, space, key, version) => this.#round!.keep(slot, space, key, version),
        resumed: (isSameEpoch) => {
          onResumed();
          this.isSameEpoch ??= isSameEpoch;
          life.changed();
          if (!this.#isDamaged) return;
          this.#isDamaged = false;
          this.#places = undefined;
          throw new Relisting();
        },
      },
    };
    const stopWatching = this.#endIfStalled(scope);
    try {
      await client.snapshot(sink, { timeoutMs: SNAPSHOT_TIMEOUT_MS, signal: scope.signal });
    } finally {
      stopWatching();
      scope.abort(new KvError("unavailable", "the snapshot has ended"));
      scope.close();
      life.changed();
    }
  }

  /**
   * Aborts the reading of the cluster's changes if the upload queue stays full while the store takes nothing, because
   * the owners keep their records for a stream that waits. Returns a function that stops this monitoring.
   */
  #endIfStalled(scope: Scope): () => void {
    const { clock, limits } = this.context;
    let stalledAt: number | undefined;
    return clock.every(limits.stillMs, () => {
      const { isFull, storedBytes } = this.appender;
      if (isFull && stalledAt === storedBytes) {
        scope.abort(new KvError("unavailable", "its queue is full, so the archive will have a gap"));
      }
      stalledAt = isFull ? storedBytes : undefined;
    });
  }

  #openRound(): void {
    this.#round = new OpenRound(
      this.appender,
      this.context.limits.objectBytes,
      this.#last?.flushRecord,
      this.#places,
    );
  }

  #ask(): void {
    this.#askedMs = this.context.clock.monotonicMs();
    for (const wish of this.#wishes) wish.isAsked = true;
  }

  /**
   * Queues the changes up to this cut for upload, if they are worth storing, and resolves with whether recording goes
   * on. It must queue them before it returns, since later changes follow at once.
   */
  #atCut(cut: ClusterCut, signal: AbortSignal): Promise<boolean> {
    const { report } = this.context;
    const wishes = [...this.#wishes].filter(({ isAsked, seal }) =>
      isAsked && (seal ?? cut.seal) === cut.seal
    );
    const timing = this.timekeeper.timingOf(cut, this.#last, this.#places === undefined);
    const isWanted = wishes.length > 0 || timing.stepMs !== undefined;
    if (isWanted || this.#isWorthStoring(cut)) this.#queueRound(cut, timing, wishes);
    this.#currentUntilMs = cut.atMs + this.#periodAfter(cut) + CUT_SLACK_MS;
    this.#failures = 0;
    report.clear("cluster");
    return wishes.some(({ isLast }) => isLast) ? Promise.resolve(false) : this.#untilNextCut(cut, signal);
  }

  #periodAfter({ heldMs, positions }: ClusterCut): number {
    const { cutEveryMs, slowCutEveryMs } = this.context.limits;
    // With a slow store, more cuts would only lengthen the queue.
    return positions.length === 1
      ? Math.min(slowCutEveryMs, Math.max(cutEveryMs, LATENCY_FACTOR * this.appender.latencyMs))
      : Math.min(2 * slowCutEveryMs, Math.max(slowCutEveryMs, HOLD_FACTOR * heldMs));
  }

  async #untilNextCut(cut: ClusterCut, signal: AbortSignal): Promise<boolean> {
    const { clock, life } = this.context;
    await life.until(
      () => signal.aborted || this.#wishes.size > 0,
      this.#askedMs + this.#periodAfter(cut) - clock.monotonicMs(),
    );
    await life.until(() => signal.aborted || !this.appender.isFull);
    this.#ask();
    return true;
  }

  /**
   * Whether a cut that nobody has requested is stored. An idle cluster stores only enough rounds to show that the
   * archiver is alive, because each costs a request.
   */
  #isWorthStoring({ positions }: ClusterCut): boolean {
    const { clock, limits, ring } = this.context;
    return !this.#round!.isEmpty || positions.length > 1 ||
      positions[0]!.term !== this.#places?.[0]?.term ||
      loginsText(ring()) !== this.#users ||
      clock.monotonicMs() - this.#queuedMs >= IDLE_SHARE * limits.slowCutEveryMs;
  }

  #queueRound(found: ClusterCut, timing: Timing, wishes: readonly PendingWish[]): void {
    const { clock, life, random, report, ring } = this.context;
    const open = this.#round!;
    const cut = this.#cutOf(found, timing, open, wishes.some(({ isLast }) => isLast));
    const round: QueuedRound = {
      id: random.below(2 ** 32),
      from: open.listed.size === 0 ? this.#places : undefined,
      places: cut.places,
      users: ring().users ?? [],
      logins: savedLoginsOf(ring()),
    };
    const marks = wishes.flatMap(({ mark, seal }) =>
      mark === undefined ? [] : [{ name: mark, ...seal !== undefined && { isFinal: true } }]
    );
    const reopens = wishes.some(({ reopens }) => reopens) || undefined;
    const lagMs = Math.max(0, clock.wallMs() + found.skewMs - found.atMs);
    const takenMs = clock.monotonicMs() - lagMs;
    open.queue(() => ({ cut, marks, reopens }), (header) => {
      round.header = header;
      report.setLast(header.moment!, takenMs);
      report.clear("waiting");
    });
    this.#last = cut;
    this.#places = cut.places;
    this.#users = loginsText(ring());
    this.#queuedMs = clock.monotonicMs();
    if (this.recent.push(round) > RECENT_ROUNDS) this.recent.shift();
    this.#openRound();
    for (const wish of wishes) {
      wish.round = round;
      this.#wishes.delete(wish);
    }
    life.changed();
  }

  #cutOf(found: ClusterCut, timing: Timing, open: OpenRound, isLast: boolean): Cut {
    const { keepMs, ring } = this.context;
    const { users = [], versionsAbove = 0 } = ring();
    const last = this.#last;
    const places = found.positions.map(({ lsn, term }, slot) => {
      if (term === undefined) {
        throw new KvError("unavailable", `slot ${slot} has not begun its first term`, { slot });
      }
      return { lsn, term, aheadMs: found.aheadMs[slot]! - found.skewMs };
    });
    const isFull = open.listed.size === places.length && !open.hasKeptRows;
    const hasUsers = isFull || loginsText(ring()) !== this.#users;
    return {
      ...timing,
      places,
      keys: found.keys,
      writes: open.writes,
      deletes: open.deletes,
      hasListings: (last !== undefined && open.listed.size > 0) || undefined,
      flushRecord: open.flushes?.last ?? last?.flushRecord,
      flush: this.#flushIn(open, timing, places.length),
      nextVersion: Math.max(
        last?.nextVersion ?? 0,
        ...places.map(({ lsn }) => lsnOfWrite(lsn, versionsAbove)),
      ),
      keepMs,
      keptUntilMs: Math.max((last?.keptUntilMs ?? -Infinity) + (timing.stepMs ?? 0), timing.atMs + keepMs),
      isFull: isFull || undefined,
      isBreak: (last !== undefined && this.#places === undefined) || undefined,
      isLast: isLast || undefined,
      users: hasUsers ? users : undefined,
      logins: hasUsers ? savedLoginsOf(ring()) : undefined,
    };
  }

  /**
   * Describes the FLUSHALL and FLUSHDB commands since the previous cut, if there were any. The archive's first cut
   * reports none, since earlier flushes predate the archive.
   */
  #flushIn({ flushes }: OpenRound, { stepMs = 0 }: Timing, slots: number): Flush | undefined {
    if (flushes === undefined || this.#last === undefined) return undefined;
    const { first, last } = flushes;
    const isBreak = this.#places === undefined;
    // A cluster that has lost writes may be back at an earlier record.
    if (isBreak && last.atMs < this.#last.atMs - SKEW_MS_MAX) return undefined;
    // After a step back, the time of the flush does not tell how long ago the last cut was.
    const isOverdue = isBreak || stepMs < 0 || first.atMs > this.#currentUntilMs;
    // Slots catch up one after another, so earlier changes may follow the record.
    const mayHaveChanges = first.hasChanges || slots > 1;
    return {
      command: last.command,
      times: Math.max(1, last.count - (this.#last.flushRecord?.count ?? 0)),
      missedWrites: first.writes,
      isLost: (isOverdue && mayHaveChanges) || undefined,
    };
  }
}

function loginsText(ring: Ring): string {
  return JSON.stringify([ring.users ?? [], savedLoginsOf(ring)]);
}
