/** The archiver of one master. It runs one session after another while that master is the last to have been active. */

import { Pacer } from "../../platform/pacer.ts";
import { BaseDemand } from "./base_demand.ts";
import { EmptyDirectory, ForeignHistory, MovedHead, retryDelayMs, SwappedStore } from "./context.ts";
import { Lifetime } from "./lifetime.ts";
import type { ArchiverParts } from "./parts.ts";
import type { Wish } from "./recorder.ts";
import { Report } from "./report.ts";
import { Experience, Session } from "./session.ts";
import { StoreClock } from "./store_clock.ts";
import { markNameProblem } from "../reading/at.ts";
import type { Client } from "../../client/api.ts";
import { createClient } from "../../client/client.ts";
import type { ArchiverHost, HostedArchiver } from "../../master/archiving.ts";
import { KvError } from "../../platform/errors.ts";
import type { Metric } from "../../platform/metrics.ts";
import { isBlank, type Ring } from "../../ring/ring.ts";
import { asKvError } from "../../rpc/errors.ts";
import type { ArchiveReply } from "../../../proto/gen/kv/v1/admin.ts";
import type { ArchiveStatus } from "../../../proto/gen/kv/v1/kv.ts";

const POLL_MS = 100;
/** An archiver that stops tries for this long to store a last cut. */
const LAST_CUT_MS = 5000;

/** Writes the cluster's changes to the archive while its master is in charge. core/archive/README.md has the design. */
export class Archiver implements HostedArchiver {
  readonly #life: Lifetime;
  readonly #report: Report;
  readonly #demand: BaseDemand;
  readonly #storeClock: StoreClock;
  readonly #experience = new Experience();
  /** The archiver's client of the cluster. It is defined while this master is in charge of the archive. */
  #client: Client | undefined;
  /** The newest ring that the client has seen. A master that is cut off from the coordinator gets none. */
  #seenRing: Ring | undefined;
  #session: Session | undefined;
  /** The error that has ended the last session. A session is one uninterrupted period of appending to the archive. */
  #failure: KvError | undefined;
  /**
   * Whether an operator has run `kv archive take-over`, so that the archiver will append although the cluster does not
   * continue the archive's history.
   */
  #takesOver = false;
  #running: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;

  constructor(private readonly parts: ArchiverParts, private readonly host: ArchiverHost) {
    this.#life = new Lifetime(parts.clock);
    this.#report = new Report(parts);
    this.#demand = new BaseDemand(parts.archive.store, this.#report);
    this.#storeClock = new StoreClock(parts.clock, parts.archive.store);
  }

  start(): void {
    this.#running = this.#run().catch((error) => {
      if (!this.#life.signal.aborted) throw error;
    });
  }

  stop(): Promise<void> {
    return this.#stopping ??= this.#storeLastCut({ isLast: true }).then(() => {
      this.#life.end(new KvError("unavailable", "the master is stopping"));
      return this.#running;
    });
  }

  status(): ArchiveStatus {
    return this.#report.status();
  }

  metrics(): Metric[] {
    return this.#report.metrics();
  }

  checkMark(name: string): void {
    const problem = markNameProblem(name);
    if (problem !== undefined) throw new KvError("invalid", problem);
    this.#checkNotRefused();
  }

  mark(name: string, seal: number | undefined, timeoutMs: number): Promise<ArchiveReply> {
    return this.#store({ mark: name, seal }, timeoutMs);
  }

  async store(timeoutMs: number): Promise<ArchiveReply> {
    return await this.#store({}, timeoutMs);
  }

  async reopen(timeoutMs: number): Promise<ArchiveReply | undefined> {
    // The archive's final marks are then not about this cluster.
    if (this.#report.refusal !== undefined) return undefined;
    return await this.#store({ reopens: true }, timeoutMs);
  }

  async takeOver(timeoutMs: number): Promise<ArchiveReply> {
    const { clock, archive } = this.parts;
    const untilMs = clock.monotonicMs() + timeoutMs;
    const refusal = this.#failure;
    const isForeign = refusal instanceof ForeignHistory && this.#report.refusal !== undefined;
    const isEmpty = refusal instanceof EmptyDirectory && this.#session === undefined;
    if (!isForeign && !isEmpty) {
      throw new KvError(
        "refused",
        "this cluster is not kept out of its archive, so there is nothing to take over",
      );
    }
    if (isForeign && !refusal.mayTakeOver) throw refusal;
    await this.#life.until(() => this.#session === undefined, timeoutMs);
    this.#takesOver = true;
    this.#life.changed();
    const before = this.#failure;
    const hasBegun = () => !this.#takesOver && (this.#session !== undefined || this.#failure !== before);
    await this.#life.until(hasBegun, untilMs - clock.monotonicMs());
    this.#takesOver = false;
    if (await this.#session?.untilAppended(untilMs - clock.monotonicMs())) {
      return { ...archive.named, cut: 0, atMs: 0 };
    }
    throw this.#late();
  }

  async base(through: number, timeoutMs: number): Promise<ArchiveReply> {
    const { clock, archive } = this.parts;
    const untilMs = clock.monotonicMs() + timeoutMs;
    const session = await this.#sessionWith(through, timeoutMs);
    this.#demand.ask(through);
    session.wake();
    const isOver = () => this.#demand.baseAfter(through) !== undefined || this.#isFutile;
    await this.#life.until(isOver, untilMs - clock.monotonicMs());
    const base = this.#demand.baseAfter(through);
    if (base !== undefined) return { ...archive.named, cut: base.cut, atMs: base.atMs };
    this.#checkNotRefused();
    if (!this.#isOnDuty) throw this.#late();
    const trouble = this.#report.baseTrouble;
    if (trouble === undefined) return { ...archive.named, cut: 0, atMs: 0 };
    throw new KvError("refused", `the archiver has not stored the base, and keeps trying: ${trouble}`);
  }

  async reportDamage(through: number, timeoutMs: number): Promise<ArchiveReply> {
    const session = await this.#sessionWith(through, timeoutMs);
    await this.#demand.reportDamage(through);
    session.wake();
    return { ...this.parts.archive.named, cut: 0, atMs: 0 };
  }

  /**
   * Waits until this archiver has opened the archive, and its log has reached the object `number`. A base can only be
   * requested to follow an object that exists.
   */
  async #sessionWith(number: number, timeoutMs: number): Promise<Session> {
    const hasObject = () => this.#session !== undefined && this.#session.headNumber >= number;
    await this.#life.until(() => hasObject() || this.#isFutile, timeoutMs);
    this.#checkNotRefused();
    if (!hasObject()) throw this.#late();
    return this.#session!;
  }

  /**
   * Whether it is pointless to wait for archiving, because this cluster may not write to the archive, or another master
   * is in charge.
   */
  get #isFutile(): boolean {
    return this.#report.refusal !== undefined || !this.#isOnDuty;
  }

  async cutBeforeFlush(timeoutMs: number): Promise<number | undefined> {
    return (await this.#session?.cut({}, timeoutMs))?.id;
  }

  async #store(wish: Wish, timeoutMs: number): Promise<ArchiveReply> {
    const { clock, archive } = this.parts;
    const untilMs = clock.monotonicMs() + timeoutMs;
    // A session that ends drops its queue, so the next one must be asked again.
    let ended: Session | undefined;
    while (clock.monotonicMs() < untilMs) {
      const isNew = () => this.#session !== undefined && this.#session !== ended;
      await this.#life.until(() => isNew() || this.#isFutile, untilMs - clock.monotonicMs());
      this.#checkNotRefused();
      if (!isNew()) break;
      ended = this.#session!;
      const header = await ended.store(wish, untilMs - clock.monotonicMs()).catch(() => undefined);
      if (header !== undefined) return { ...archive.named, cut: header.number, atMs: header.cut!.atMs };
    }
    throw this.#late();
  }

  #checkNotRefused(): void {
    const { refusal } = this.#report;
    if (refusal !== undefined) throw new KvError("refused", refusal);
  }

  #late(): KvError {
    const late = "the archiver has not done it in time";
    if (!this.#isOnDuty) {
      return new KvError("unavailable", `${late}: another master has become active`, {
        isNotActiveMaster: true,
      });
    }
    const isSound = this.#report.isProven && !this.#demand.isDamaged;
    const why = this.#report.trouble ??
      (isSound ? "it has a backlog" : "its last moment cannot be restored yet");
    return new KvError("unavailable", `${late}: ${why}`);
  }

  async #storeLastCut(wish: Wish): Promise<void> {
    if (!this.#session?.isAppending) return;
    const header = await this.#session.store(wish, LAST_CUT_MS).catch(() => undefined);
    if (header === undefined && wish.isLast) {
      this.parts.log("warn", "the archive lacks the last writes until an archiver runs again", {
        cause: this.#report.trouble ?? "no cut was stored in time",
      });
    }
  }

  async #run(): Promise<never> {
    for (;;) {
      while (!this.#isOnDuty) await this.#life.sleep(POLL_MS);
      const client = this.#client = createClient({ ...this.parts, masters: [this.host.address] });
      const stopWatching = this.parts.clock.every(POLL_MS, () => void this.#look(client));
      this.#report.setRunning(true);
      try {
        await this.#serve();
      } finally {
        stopWatching();
        client.close();
        this.#client = undefined;
        this.#report.setRunning(false);
        this.#life.changed();
      }
    }
  }

  async #look(client: Client): Promise<void> {
    const { url, isDirectory } = this.parts.archive.store;
    this.host.announce(isDirectory && this.#report.status().cut > 0 ? url : undefined);
    this.#seenRing = await client.ring({ timeoutMs: POLL_MS }).catch(() => this.#seenRing);
    this.#life.changed();
  }

  /**
   * Whether this master is in charge of the archive, as the last one to have written the ring. That outlasts its
   * coordinator session, so archiving goes on while the coordinator is down.
   */
  get #isOnDuty(): boolean {
    const { ring, address, wasActive } = this.host;
    if (ring === undefined || !wasActive) return false;
    const seen = this.#seenRing;
    return (seen?.clusterId === ring.clusterId && seen.version > ring.version ? seen : ring).writer ===
      address;
  }

  async #serve(): Promise<void> {
    const report = this.#report;
    for (let failures = 0; this.#isOnDuty;) {
      const obstacle = obstacleIn(this.host.ring!);
      if (obstacle !== undefined) {
        report.set("waiting", obstacle);
        await this.#life.sleep(POLL_MS);
        continue;
      }
      const storedBefore = report.storedObjects;
      const failure = this.#failure = await this.#runSession();
      if (!this.#isOnDuty || this.#life.signal.aborted) break;
      failures = report.storedObjects > storedBefore ? 0 : failures + 1;
      const isRefused = failure instanceof ForeignHistory;
      if (failure instanceof SwappedStore) report.setLoss(failure.message);
      else if (isRefused || failure instanceof MovedHead) {
        report.set(isRefused ? "refusal" : "waiting", failure.message);
      } else report.setStoreError(failure);
      this.#life.changed();
      const delayMs = isRefused ? this.parts.limits.stillMs : retryDelayMs(failures);
      await this.#life.until(() => this.#takesOver || !this.#isOnDuty, delayMs);
    }
    this.#life.signal.throwIfAborted();
  }

  /**
   * Runs one session, which reads the end of the archive's log and then keeps appending to it. Resolves with the error
   * that has ended it.
   */
  async #runSession(): Promise<KvError> {
    const life = new Lifetime(this.parts.clock);
    const context = {
      ...this.parts,
      client: this.#client!,
      pacer: new Pacer(this.parts.clock, this.parts.limits.sliceMs, life.signal),
      ring: () => this.host.ring!,
      life,
      report: this.#report,
      demand: this.#demand,
      storeClock: this.#storeClock,
    };
    const takesOver = this.#takesOver;
    const relieved = this.#untilRelieved(life);
    try {
      this.#session = await Promise.race([Session.open(context, this.#experience, takesOver), relieved]);
      this.#report.clear("store");
      if (takesOver) this.#takesOver = false;
      this.#life.changed();
      return await Promise.race([this.#session.run(), relieved]);
    } catch (error) {
      life.end(asKvError(error));
      return life.signal.reason;
    } finally {
      this.#session?.[Symbol.dispose]();
      this.#session = undefined;
      if (takesOver) this.#takesOver = false;
    }
  }

  /** Rejects when this archiver must stop appending, such as when another master has become active. */
  async #untilRelieved(session: Lifetime): Promise<never> {
    const isHindered = () => obstacleIn(this.host.ring!) !== undefined;
    await this.#life.until(() => session.signal.aborted || !this.#isOnDuty || isHindered());
    // A cut in the present epochs spares the successor the wait for a still head.
    if (!session.signal.aborted && !isHindered()) await this.#storeLastCut({});
    throw new KvError("unavailable", "another master has become active");
  }
}

/** Returns why the cluster cannot be archived yet, or undefined if it can. */
function obstacleIn(ring: Ring): string | undefined {
  if (isBlank(ring)) return "it waits for the first data node";
  if (ring.loading !== undefined) return "it waits until the cluster has loaded its data";
  return undefined;
}
