/** One session of an archiver: from reading the head until another process moves it. It decides who may write. */

import { Appender } from "./appender.ts";
import { EmptyDirectory, ForeignHistory, MovedHead, type SessionContext, SWAPPED } from "./context.ts";
import { type Head, headNumberOf, readHead } from "./head.ts";
import { type Beginning, type QueuedRound, Recorder, type Wish } from "./recorder.ts";
import { Upkeep } from "./upkeep.ts";
import type { Cut, LogHeader } from "../format/log.ts";
import { duration } from "../../platform/quantities.ts";

/**
 * While the archiver waits for another process to stop appending, it looks up the archive's newest object this often.
 */
const HEAD_POLL_MS = 1000;
/**
 * Before it appends, an archiver may wait for another writer to stop. A cut that appears this many times `stillMs`
 * after that wait began comes from a rival cluster. It cannot be from this cluster's previous archiver, even if that
 * one's clock was off.
 */
const RIVAL_FACTOR = 4;

/**
 * What an archiver's process remembers from its earlier attempts to append, in order to tell whether another cluster
 * writes to the same archive.
 */
export class Experience {
  /** The hashes of the last object that this process has tried to store, and of the one before. */
  own: readonly string[] = [];
  /**
   * The hash of the archive's newest log object when this process first opened the archive. Empty if the archive was
   * empty.
   */
  firstHead: string | undefined;
  /** The monotonic time since which this process has waited in vain for the head to stand still. */
  waitingSinceMs: number | undefined;
  /**
   * Whether this cluster counts as a copy, because another with the same ID has written to the archive while this one
   * ran.
   */
  isCopy = false;
}

/**
 * One session of an archiver. It records the cluster's changes from its start, and appends them to the log once it
 * knows that it may write.
 */
export class Session implements Disposable {
  /** Whether the session has found that it may write to the archive. */
  isAppending = false;
  readonly #appender: Appender;
  readonly #recorder: Recorder;
  readonly #upkeep: Upkeep;

  private constructor(
    private readonly context: SessionContext,
    private readonly experience: Experience,
    private readonly head: Head | undefined,
    private readonly beginning: Beginning,
  ) {
    this.#appender = new Appender(context, head);
    this.#recorder = new Recorder(context, this.#appender, beginning);
    this.#upkeep = new Upkeep(context, this.#appender, this.#recorder);
  }

  /**
   * Opens a session by reading the end of the archive's log, and writes nothing. With `takesOver`, the session does not
   * continue the archive's history, but begins a new one in the same log.
   *
   * @throws ForeignHistory, EmptyDirectory
   */
  static async open(context: SessionContext, experience: Experience, takesOver: boolean): Promise<Session> {
    const { archive, clock, report, ring, storeClock } = context;
    const head = await readHead(archive, ring().clusterId, takesOver);
    const { url, isDirectory } = archive.store;
    const hasHadCut = report.status().cut > 0 || ring().archiving?.directory === url;
    if (head === undefined && isDirectory && hasHadCut && !takesOver) throw new EmptyDirectory(url);
    experience.firstHead ??= head?.header.hash ?? "";
    if (experience.isCopy && !takesOver) throw copyRefusal();
    await storeClock.read();
    await context.demand.begin(head?.header.number ?? 0);
    const moment = head?.header.moment;
    if (head?.loss !== undefined) report.setLoss(`${head.loss.message}. A new copy of all keys follows it`);
    else if ((moment?.cut ?? 0) < report.status().cut) report.setLoss(SWAPPED);
    if (moment !== undefined) {
      report.setLast(moment, clock.monotonicMs() - Math.max(0, clock.wallMs() - moment.atMs));
    }
    // The newest cut that can be read may be older than the newest moment.
    const last = moment && { ...head!.cut ?? UNKNOWN_CUT, atMs: moment.atMs };
    const places = takesOver ? undefined : head?.cut?.places;
    return new Session(context, experience, head, { last, places, isDamaged: head?.loss !== undefined });
  }

  /** Whether the store has an object of this session. */
  get hasAppended(): boolean {
    return this.#appender.head !== this.head?.header;
  }

  /** Runs the session's loops until one fails. The caller must then end the session's lifetime. */
  run(): Promise<never> {
    return Promise.race([
      this.#record(),
      this.#recorder.timekeeper.run(),
      this.#appender.compress(),
      this.#append(),
      this.#upkeep.run(),
    ]);
  }

  /** Requests a cut. Resolves with its round when that is queued, or with undefined at the timeout. */
  cut(wish: Wish, timeoutMs: number): Promise<QueuedRound | undefined> {
    return this.#recorder.cut(wish, timeoutMs);
  }

  /** Requests a cut. Resolves with its header when that is stored, or with undefined at the timeout. */
  async store(wish: Wish, timeoutMs: number): Promise<LogHeader | undefined> {
    const { clock, life } = this.context;
    const untilMs = clock.monotonicMs() + timeoutMs;
    // A mark promises that its moment can be restored.
    if (wish.mark !== undefined) {
      // The notes are read beside the wait, since a store that is down must not outlast the timeout.
      let hasRead = false;
      void this.#upkeep.readNotes().then(() => {
        hasRead = true;
        life.changed();
      });
      if (!await life.until(() => hasRead && this.#upkeep.isSound, timeoutMs)) return undefined;
    }
    const round = await this.cut(wish, untilMs - clock.monotonicMs());
    await life.until(() => round === undefined || round.header !== undefined, untilMs - clock.monotonicMs());
    return round?.header;
  }

  /** The number of the newest object in the log. */
  get headNumber(): number {
    return this.#appender.head?.number ?? 0;
  }

  /** Wakes the session's loops. Call it when there is a new demand for a base. */
  wake(): void {
    this.context.life.changed();
  }

  /** Waits until the store has an object of this session. Resolves with false at the timeout. */
  untilAppended(timeoutMs: number): Promise<boolean> {
    return this.context.life.until(() => this.hasAppended, timeoutMs);
  }

  [Symbol.dispose](): void {
    const { attempted } = this.#appender;
    if (attempted !== undefined) this.experience.own = [attempted.hash, attempted.previousHash];
    this.#appender[Symbol.dispose]();
  }

  async #record(): Promise<never> {
    const { life } = this.context;
    try {
      await this.#recorder.run();
    } catch (error) {
      // The queued moments are true, and the archive may be the only place left that has their writes.
      if (error instanceof ForeignHistory && this.isAppending) await life.until(() => this.#appender.isEmpty);
      throw error;
    }
    for (;;) await life.sleep(Infinity);
  }

  async #append(): Promise<never> {
    const { life, report } = this.context;
    await life.until(() => this.#recorder.isSameEpoch !== undefined);
    report.clear("refusal");
    if (!this.#isSoleWriter()) await this.#awaitStillHead(this.head!);
    this.experience.waitingSinceMs = undefined;
    this.experience.isCopy = false;
    this.isAppending = true;
    return await this.#appender.run();
  }

  /**
   * Whether no other cluster can be writing to the archive. Call it only if the slots' logs are known to contain the
   * archive's last cut, or an operator has ordered a take-over.
   */
  #isSoleWriter(): boolean {
    const { experience } = this;
    const head = this.head?.header;
    if (head === undefined || experience.own.includes(head.hash)) return true;
    // A copy starts new epochs, so only the cluster that made the cut can still be in one of its epochs.
    if (this.#recorder.isSameEpoch) return true;
    // A process that has seen an earlier head ran beside the one that has stopped, so it may be a copy that lies in wait.
    return head.cut?.isLast === true && head.hash === experience.firstHead;
  }

  /**
   * Waits until nobody has appended to the archive for `stillMs`. That keeps out a second cluster which runs on copied
   * disks, and so has the same ID and history.
   *
   * @throws MovedHead, ForeignHistory
   */
  async #awaitStillHead({ header, object, cut }: Head): Promise<void> {
    const { archive, clock, life, limits: { stillMs }, report, storeClock } = this.context;
    const waitedMs = clock.monotonicMs() - (this.experience.waitingSinceMs ??= clock.monotonicMs());
    if (this.beginning.places !== undefined && header.hash !== this.experience.firstHead) {
      const cutAgeMs = Math.max(0, storeClock.nowMs() - cut!.atMs - (cut!.storeAheadMs ?? 0));
      this.experience.isCopy = waitedMs - cutAgeMs > RIVAL_FACTOR * stillMs;
      if (this.experience.isCopy) throw copyRefusal();
    }
    // A store whose clock is wrong cannot tell how long the head has stood still.
    const storedMs = storeClock.aheadOf(clock.wallMs()) === 0 ? object?.storedMs : undefined;
    const untilMs = clock.monotonicMs() + stillMs - Math.max(0, storeClock.nowMs() - (storedMs ?? Infinity));
    while (clock.monotonicMs() < untilMs) {
      report.set("waiting", `it waits until no other process has written for ${duration(stillMs)}`);
      await life.sleep(Math.min(HEAD_POLL_MS, untilMs - clock.monotonicMs()));
      if (await headNumberOf(archive) !== header.number) throw new MovedHead();
    }
  }
}

/**
 * The placeholder for the archive's last cut, when `kv archive take-over` finds a readable header but no readable cut.
 */
const UNKNOWN_CUT: Omit<Cut, "atMs"> = {
  places: [],
  keys: 0,
  writes: 0,
  deletes: 0,
  nextVersion: 0,
  keepMs: 0,
};

function copyRefusal(): ForeignHistory {
  return new ForeignHistory(
    "another cluster with the same ID writes to the archive: this one is a copy",
    true,
  );
}
