/** Keeps the files of a data directory small, intact and within the disk, while the engine writes to them. */

import { inMicrotask } from "../platform/microtask.ts";
import { Checkpoints } from "./checkpoint.ts";
import { DiskBudget } from "./disk_budget.ts";
import { DiskReserve, type DiskSpace } from "./disk_reserve.ts";
import { Compaction } from "./entries/compaction.ts";
import { Scrub } from "./entries/scrub.ts";
import type { GroupCommit } from "./log/group_commit.ts";
import { Spool } from "./log/spool.ts";
import type { EngineLimits, EngineOptions } from "./options.ts";
import type { Recovered } from "./recovery.ts";
import { WriteThrottle } from "./write_throttle.ts";
import { FileWatch } from "./file_watch.ts";
import { SPOOL } from "./directory.ts";

const NO_SPACE: DiskSpace = { spareBytes: -1, isFull: true, hasRoom: false };
const MORE_ROOM =
  "free some space, enlarge the volume, or lower reserveBytes, checkpointBytes and segmentBytes";

/** Wires up checkpoints, compaction, the scrub and the watches of the disk, and tells each when it has work. */
export class Upkeep {
  readonly reserve: DiskReserve;
  readonly budget: DiskBudget;
  readonly throttle: WriteThrottle;
  readonly fileWatch: FileWatch;
  readonly checkpoints: Checkpoints;
  readonly spool: Spool;
  readonly #compaction: Compaction;
  readonly #scrub: Scrub;
  /** The bytes that records have applied or freed since a commit last made compaction look for garbage. */
  #changedBytes = 0;

  constructor(
    private readonly options: EngineOptions,
    limits: EngineLimits,
    { slots, files, entries, writer }: Recovered,
    groups: GroupCommit,
    incarnation: number,
  ) {
    const { clock, disk, log, directory } = options;
    this.reserve = new DiskReserve(
      clock,
      disk,
      directory,
      limits.reserveBytes,
      () => this.#reclaim(),
    );
    const freeBytes = () => this.reserve.freeBytes + this.spool.bytes;
    const budget = this.budget = new DiskBudget({ ...limits, files, writer, freeBytes });
    const isReclaiming = () => this.#compaction.isRunning || this.checkpoints.isBusy;
    const throttle = this.throttle = new WriteThrottle(clock, budget, isReclaiming, writer.position);
    const shared = { ...limits, clock, disk, log, directory, slots, files, entries, budget };
    this.fileWatch = new FileWatch({
      ...shared,
      incarnation,
      writer,
      checkpoint: () => this.checkpoints.soon(),
    });
    this.checkpoints = new Checkpoints({
      ...shared,
      incarnation,
      writer,
      groups,
      isShort: () => this.reserve.isShort,
      admit: () => this.fileWatch.admitCheckpoint(),
      done: () => this.#considerCompaction(),
    });
    const checkpoint = () => this.checkpoints.make();
    const failed = (error: unknown) => groups.fail(error);
    const progressed = (bytes: number) => throttle.compacted(bytes);
    this.#compaction = new Compaction({ ...shared, checkpoint, progressed, failed });
    this.#scrub = new Scrub(shared);
    this.spool = new Spool({
      ...shared,
      directory: `${directory}/${SPOOL}`,
      freeBytes: () => this.reserve.freeBytes,
    });
  }

  /** Checks the disk now. Returns why writes are refused, or "" if they are not. */
  get shortage(): string {
    return this.fileWatch.loss ?? this.reserve.shortage;
  }

  /** How full the disk is. One that has lost files counts as full, so that the node steps aside. */
  get space(): DiskSpace {
    return this.fileWatch.loss !== undefined ? NO_SPACE : this.reserve.space;
  }

  /** Starts the work in the background. The first checkpoint has been taken. */
  start(): void {
    this.fileWatch.start();
    this.#scrub.start();
    const { shortage } = this;
    if (shortage !== "") this.options.log("warn", `writes are refused, because ${shortage}; ${MORE_ROOM}`);
  }

  /** Notes that the log is durable up to this position. */
  logged(position: number): void {
    this.budget.logged();
    this.throttle.logged(position);
    this.checkpoints.maybe();
  }

  /**
   * Notes a commit that has applied or freed this many bytes.
   *
   * @param isCollected whether it has deleted the last pages of the slot's deleted collections
   */
  committed(bytes: number, isCollected: boolean): void {
    this.#changedBytes += bytes;
    // The next checkpoint may be far off: deletes log little, and a long tail is applied after its checkpoint.
    if (isCollected || this.#changedBytes >= this.budget.checkpointBytes) {
      this.#changedBytes = 0;
      inMicrotask(() => this.#compaction.consider());
    } else if (this.#changedBytes >= this.budget.compactBytesMin) this.#compaction.considerSoon();
  }

  /** Resolves when no file is being compacted. */
  compacted(): Promise<void> {
    return this.#compaction.idle();
  }

  /** Starts no further work, and resolves when compaction has ended. */
  stop(): Promise<void> {
    this.#scrub.stop();
    this.spool.vacate();
    this.checkpoints.stop();
    return this.#compaction.stop();
  }

  /** Takes the final checkpoint after {@link stop}, unless the storage has failed. */
  async close(hasFailed: boolean): Promise<void> {
    if (!hasFailed) await this.checkpoints.make().catch((error) => this.#logUnsaved(error));
    this.fileWatch.stop();
    await this.checkpoints.released;
  }

  #logUnsaved(error: unknown): void {
    const { log } = this.options;
    if (this.fileWatch.isComplete) {
      log("warn", "the final checkpoint failed; the log still holds all writes", { error });
    } else {
      log("error", "the final checkpoint failed, and files are gone: this replica has lost writes", {
        error,
      });
    }
  }

  #considerCompaction(): void {
    this.budget.measure();
    this.#compaction.consider();
  }

  #reclaim(): void {
    this.spool.vacate();
    this.checkpoints.maybe();
  }
}
