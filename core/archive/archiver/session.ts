/** One session of an archiver: from reading the head until another process moves it. It decides who may write. */

import { Appender } from "./appender.ts";
import { MovedHead, Refusal, type SessionContext } from "./context.ts";
import { type Beginning, type QueuedRound, Recorder, type Wish } from "./recorder.ts";
import { Upkeep } from "./upkeep.ts";
import { isLoss } from "../format/errors.ts";
import type { LogHeader } from "../format/log.ts";
import { PROBE } from "../format/names.ts";
import { firstOf } from "../reading/archive.ts";
import { KvError } from "../../platform/errors.ts";
import { duration } from "../../platform/quantities.ts";

/** While it waits for the head to stand still, a session looks at it this often. */
const HEAD_POLL_MS = 1000;
/** A cut that is so many times `stillMs` younger than the wait is no predecessor's, even if its clock was off. */
const RIVAL_FACTOR = 4;

/** What a process has learnt in its earlier sessions. */
export class Experience {
  /** The hashes of the last object that it has tried to store, and of the one before. */
  own: readonly string[] = [];
  /** The hash of the first head that it has read; empty if there was none. */
  firstHead: string | undefined;
  /** Since when it has waited in vain for the head to stand still, by the store's clock. */
  waitingSinceMs: number | undefined;
  /** Another cluster with the same ID has written to the archive while this one ran. */
  isCopy = false;
}

/** It records from its start, and appends once it may. */
export class Session implements Disposable {
  /** It has found that it may write. */
  isAppending = false;
  readonly #appender: Appender;
  readonly #recorder: Recorder;

  private constructor(
    private readonly context: SessionContext,
    private readonly experience: Experience,
    private readonly head: LogHeader | undefined,
    private readonly beginning: Beginning,
  ) {
    this.#appender = new Appender(context, head);
    this.#recorder = new Recorder(context, this.#appender, beginning);
  }

  /** Reads the head, and writes nothing. With `takesOver` it will record a break. @throws Refusal */
  static async open(context: SessionContext, experience: Experience, takesOver: boolean): Promise<Session> {
    const { archive, clock, report, ring, storeClock } = context;
    const head = await archive.head();
    experience.firstHead ??= head?.hash ?? "";
    if (head !== undefined && head.clusterId !== ring().clusterId) {
      throw new Refusal(`the archive belongs to another cluster, ${head.clusterId}`, false);
    }
    if (experience.isCopy && !takesOver) throw copyRefusal();
    await storeClock.read();
    if (head?.moment === undefined) return new Session(context, experience, head, NO_CUT);
    const { moment } = head;
    const nowMs = clock.wallMs() - storeClock.errorMs(clock.wallMs());
    report.setLast(moment, clock.monotonicMs() - (nowMs - moment.atMs));
    const last = head.cut ?? await archive.header(moment.cut).then(({ cut }) => cut, (error) => {
      if (!isLoss(error)) throw error;
      if (!takesOver) throw new Refusal(`${error.message}, and it has the last cut`, true);
      return undefined;
    });
    const places = takesOver ? undefined : last?.places;
    return new Session(context, experience, head, {
      last: last ?? { atMs: moment.atMs, nextVersion: 0 },
      places,
    });
  }

  /** Whether the store has an object of this session. */
  get hasAppended(): boolean {
    return this.#appender.head !== this.head;
  }

  /** Its caller ends the lifetime when it rejects. */
  run(): Promise<never> {
    const upkeep = new Upkeep(this.context, this.#appender, this.#recorder);
    return Promise.race([this.#record(), this.#appender.compress(), this.#append(), upkeep.run()]);
  }

  /** See {@link Recorder.cut}. */
  cut(wish: Wish, timeoutMs: number): Promise<QueuedRound | undefined> {
    return this.#recorder.cut(wish, timeoutMs);
  }

  /** Resolves with the cut's object when that is stored, or with undefined at the timeout. */
  async store(wish: Wish, timeoutMs: number): Promise<LogHeader | undefined> {
    const { clock, life } = this.context;
    const untilMs = clock.monotonicMs() + timeoutMs;
    const round = await this.cut(wish, timeoutMs);
    await life.until(() => round === undefined || round.header !== undefined, untilMs - clock.monotonicMs());
    return round?.header;
  }

  /** See {@link Recorder.markEarlier}. */
  markEarlier(id: number, name: string): boolean {
    return this.#recorder.markEarlier(id, name);
  }

  /** Resolves with false if nothing is stored in time. */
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
      if (error instanceof Refusal && this.isAppending) await life.until(() => this.#appender.isEmpty);
      throw error;
    }
    for (;;) await life.sleep(Infinity);
  }

  async #append(): Promise<never> {
    const { life, report } = this.context;
    await life.until(() => this.#recorder.isSameEpoch !== undefined);
    report.clear("refusal");
    if (!this.#isSoleWriter()) await this.#awaitStillHead(this.head!);
    await this.#probe();
    this.experience.waitingSinceMs = undefined;
    this.experience.isCopy = false;
    this.isAppending = true;
    return await this.#appender.run();
  }

  /** Whether no other cluster can be writing. The cluster is known to contain the last cut, or the session takes over. */
  #isSoleWriter(): boolean {
    const { head, experience } = this;
    if (head === undefined || experience.own.includes(head.hash)) return true;
    // A copy starts new epochs, so only the cluster that made the cut can still be in one of its epochs.
    if (this.#recorder.isSameEpoch) return true;
    // A process that has seen an earlier head ran beside the one that has stopped, so it may be a copy that lies in wait.
    return head.cut?.isLast === true && head.hash === experience.firstHead;
  }

  /** Keeps out a copy of an idle cluster, which contains all its cuts. @throws MovedHead, Refusal */
  async #awaitStillHead(head: LogHeader): Promise<void> {
    const { archive, clock, life, limits: { stillMs }, report, storeClock } = this.context;
    const sinceMs = this.experience.waitingSinceMs ??= storeClock.nowMs();
    if (this.beginning.places !== undefined && head.moment!.atMs > sinceMs + RIVAL_FACTOR * stillMs) {
      this.experience.isCopy = true;
      throw copyRefusal();
    }
    const [object] = await firstOf(archive.logFrom(head.number, 1));
    const ageMs = Math.max(0, storeClock.nowMs() - (object?.storedMs ?? Infinity));
    const untilMs = clock.monotonicMs() + stillMs - ageMs;
    while (clock.monotonicMs() < untilMs) {
      report.set("waiting", `it waits until no other process has written for ${duration(stillMs)}`);
      await life.sleep(Math.min(HEAD_POLL_MS, untilMs - clock.monotonicMs()));
      if (await archive.headNumber() !== head.number) throw new MovedHead();
    }
  }

  /** The chain relies on the store to create each name only once. */
  async #probe(): Promise<void> {
    const { store } = this.context.archive;
    const create = () => store.create(PROBE, new Uint8Array(1));
    if (!await create() || !await create()) return;
    const why = "it ignores If-None-Match, so two writers could overwrite each other";
    throw new KvError("refused", `the store of ${store.url} cannot keep an archive: ${why}. Use a newer one`);
  }
}

const NO_CUT: Beginning = { last: undefined, places: undefined };

function copyRefusal(): Refusal {
  return new Refusal("another cluster with the same ID writes to the archive: this one is a copy", true);
}
