/** What an archiver does beside appending: it checks the archive, takes bases, and applies the retention. */

import type { Appender } from "./appender.ts";
import { BaseWriter } from "./base_writer.ts";
import type { SessionContext } from "./context.ts";
import type { Recorder } from "./recorder.ts";
import { deleteExpired } from "./retention.ts";
import { isLoss, missing } from "../format/errors.ts";
import { logName, manifestName } from "../format/names.ts";
import { Catalog } from "../reading/catalog.ts";
import { ABSENT, logSizes, missingParts } from "../reading/replay.ts";
import { KvError } from "../../platform/errors.ts";

/** A base is due when the log since the last one has this many times its size. */
const LOG_FACTOR = 4;
/** After a failure, the upkeep rests for this share of the time between checks. */
const REST_SHARE = 1 / 12;

/** The newest base, as the last check has found it. */
interface Newest {
  readonly atMs: number;
  readonly bytes: number;
  /** The log since that base has the size of all objects that the session has stored, plus this. */
  readonly logBytesBeyond: number;
}

/** It acts only just after its session has appended, so a copy or a deposed archiver deletes nothing. */
export class Upkeep {
  /** Undefined: the newest moment cannot be restored. */
  #newest: Newest | undefined;
  #checkedMs = -Infinity;
  /** The loss that the last base was taken for stays in the status until then. */
  #lossShownUntilMs = -Infinity;

  constructor(
    private readonly context: SessionContext,
    private readonly appender: Appender,
    private readonly recorder: Recorder,
  ) {}

  async run(): Promise<never> {
    const { life, limits, report } = this.context;
    for (;;) {
      const before = this.appender.head;
      await life.until(() => this.appender.head !== before && this.appender.head?.cut !== undefined);
      try {
        await this.#step();
      } catch (error) {
        if (!(error instanceof KvError) || life.signal.aborted) throw error;
        report.set("upkeep", `it cannot check the archive, or take a base: ${error.message}`);
        await life.sleep(REST_SHARE * limits.checkEveryMs);
      }
    }
  }

  async #step(): Promise<void> {
    const { clock, limits, log, report, storeClock } = this.context;
    const isCheckDue = clock.monotonicMs() - this.#checkedMs >= limits.checkEveryMs;
    if (isCheckDue || storeClock.isDoubtful) await storeClock.read();
    if (isCheckDue) await this.#checkAndExpire();
    if (this.#isBaseDue()) {
      const { cut } = await new BaseWriter(this.context, this.recorder, this.appender.head!.number).write();
      log("info", "the archive has a new base", { cut });
      await this.#checkAndExpire();
      if (this.#newest === undefined) throw new KvError("damaged", "the store has lost the new base too");
    }
    report.clear("upkeep");
  }

  #isBaseDue(): boolean {
    const { baseEveryMs, baseAfterLogBytes } = this.context.limits;
    if (this.#newest === undefined) return true;
    const { atMs, bytes, logBytesBeyond } = this.#newest;
    return this.appender.head!.moment!.atMs - atMs >= baseEveryMs ||
      this.appender.storedBytes + logBytesBeyond > Math.max(baseAfterLogBytes, LOG_FACTOR * bytes);
  }

  async #checkAndExpire(): Promise<void> {
    const { clock, life, report } = this.context;
    const catalog = await this.#check();
    this.#checkedMs = clock.monotonicMs();
    if (catalog === undefined) return;
    try {
      await deleteExpired(this.context, catalog);
      await this.#checkOldBases();
    } catch (error) {
      if (!(error instanceof KvError) || life.signal.aborted) throw error;
      report.set("retention", `old moments are not deleted: ${error.message}`);
    }
  }

  /** Resolves with the catalog if the newest base and all later objects exist. */
  async #check(): Promise<Catalog | undefined> {
    const { archive, clock, limits, report } = this.context;
    const { head, storedBytes } = this.appender;
    try {
      if (await archive.headNumber() === undefined) throw missing(logName(head!.number));
      const catalog = await Catalog.open(archive);
      const base = (await catalog.bases()).at(-1)!;
      const [lostPart] = await missingParts(archive, base);
      if (lostPart !== undefined) throw missing(lostPart);
      const sizes = await logSizes(archive, base.first, Math.max(base.cut, head!.number));
      if (sizes.includes(ABSENT)) throw missing(logName(base.first + sizes.indexOf(ABSENT)));
      const later = sizes.splice(base.cut - base.first + 1);
      const bytes = sum(sizes) + sum(base.parts.map(({ bytes }) => bytes));
      this.#newest = { atMs: base.atMs, bytes, logBytesBeyond: sum(later) - storedBytes };
      report.baseAtMs = base.atMs;
      if (clock.monotonicMs() >= this.#lossShownUntilMs) report.clear("loss");
      return catalog;
    } catch (error) {
      if (!isLoss(error)) throw error;
      this.#newest = undefined;
      this.#lossShownUntilMs = clock.monotonicMs() + limits.checkEveryMs;
      report.set("loss", `${error.message}. A new base makes later moments safe. Run kv archive verify`);
      return undefined;
    }
  }

  /** Retention deletes a manifest first. So one without its round shows that somebody else deletes, as a lifecycle rule does. */
  async #checkOldBases(): Promise<void> {
    const { archive, report } = this.context;
    const catalog = await Catalog.open(archive);
    const cuts = new Set((await catalog.bases()).map(({ cut }) => cut));
    const lost = (await archive.manifests()).find(({ number }) => !cuts.has(number));
    if (lost === undefined) return report.clear("retention");
    const way = "If the bucket has a lifecycle rule, remove it: --archive-keep deletes old moments";
    report.set("retention", `the base ${manifestName(lost.number)} has lost objects before its time. ${way}`);
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
