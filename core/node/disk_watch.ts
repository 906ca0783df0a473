/** Measures a node's disk, so that the master can compare it with those of the other replicas. */

import type { OwnTime } from "../platform/own_time.ts";
import { messageOf } from "../platform/errors.ts";
import type { DiskFile, World } from "../platform/ports.ts";
import { RecentDurations } from "../platform/recent_durations.ts";
import { SLOW_SYNC_MS } from "../platform/timing.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { Engine } from "../storage/engine.ts";
import type { DiskReport } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * A disk counts as stuck when an append to the log has waited this long for its fsync. On a disk that is merely slow,
 * the wait can last as long as four fsyncs.
 */
const UNSYNCED_MS_MAX = 3000;
/**
 * The length of the periods in which fsyncs are averaged. The reported latency covers the last one or two periods that
 * had any.
 */
const PERIOD_MS = 500;
/** After this long without an fsync, the earlier ones say nothing about the disk. */
const IDLE_MS = 1000;
/** If the process was paused for more than this share of a slow fsync, the event loop is to blame. */
const PAUSED_SHARE_MAX = 0.25;
const PROBE_NAME = "probe";

interface DiskWatchParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly engine: Engine;
  readonly time: OwnTime;
  readonly ownership: Pick<Ownership, "minInSync">;
}

/** When an fsync began, by the monotonic clock and by {@link OwnTime}. */
interface Start {
  readonly atMs: number;
  readonly ownMs: number;
}

/** The sums of the fsync durations within one interval of `PERIOD_MS`. */
class Period {
  sumMs = 0;
  sumOfSquares = 0;

  constructor(readonly startMs: number) {}
}

/** Times the fsyncs of the log. While the log is idle, it times those of a small file, if the master asks for that. */
export class DiskWatch {
  #current = new Period(-Infinity);
  #previous = new Period(-Infinity);
  readonly #durations = new RecentDurations();
  #logSync: Start | undefined;
  #probe: Start | undefined;
  #endedMs = -Infinity;
  /** All appends before this moment are fsynced. It is by {@link OwnTime}, and never goes back. */
  #syncedMs = -Infinity;

  constructor(private readonly parts: DiskWatchParts) {
    parts.engine.onWritten(() => this.#logSync = this.#start());
    parts.engine.onDurable(() => {
      this.#syncedMs = Math.max(this.#syncedMs, this.#logSync?.ownMs ?? -Infinity);
      this.#ended(this.#logSync);
      this.#logSync = undefined;
    });
  }

  /**
   * Whether the disk has stopped fsyncing. It must be polled. Pauses of the process do not count, since it could not
   * see an fsync end.
   */
  isStuck(): boolean {
    const nowMs = this.parts.time.nowMs();
    // The age includes pauses, so an earlier poll may have shown a later moment.
    this.#syncedMs = Math.max(this.#syncedMs, nowMs - this.parts.engine.oldestUnsyncedMs());
    return nowMs - this.#syncedMs > UNSYNCED_MS_MAX;
  }

  /**
   * The recent fsync latency that writes have seen. It is a mean in which each fsync is weighted by its duration,
   * because a long one holds up more writes.
   */
  get syncMs(): number {
    const sumMs = this.#current.sumMs + this.#previous.sumMs;
    const recentMs = sumMs === 0 ? 0 : (this.#current.sumOfSquares + this.#previous.sumOfSquares) / sumMs;
    return Math.max(recentMs, this.#tookMs(this.#logSync) ?? 0, this.#tookMs(this.#probe) ?? 0);
  }

  /**
   * Returns the disk's space and fsync latency for the master. With `wantsProbe`, an idle disk is measured for the next
   * report.
   */
  report(wantsProbe: boolean): DiskReport {
    const { clock, engine, ownership: { minInSync } } = this.parts;
    const isIdle = (this.#logSync ?? this.#probe) === undefined &&
      clock.monotonicMs() - this.#endedMs >= IDLE_MS;
    const medianSyncMs = this.#durations.medianMs(clock.monotonicMs());
    const report = { ...engine.space, syncMs: this.syncMs, medianSyncMs, minInSync };
    if (wantsProbe && isIdle) void this.#syncProbe();
    return report;
  }

  /** Times the fsync of a small probe file. It is a file of its own, so that no write waits behind it. */
  async #syncProbe(): Promise<void> {
    const { disk, engine, log } = this.parts;
    let file: DiskFile | undefined;
    try {
      file = disk.open(`${engine.options.directory}/${PROBE_NAME}`, "if-missing");
      file.write(new Uint8Array(1), 0);
      this.#probe = this.#start();
      await file.sync();
      this.#ended(this.#probe);
    } catch (error) {
      log("debug", "the disk could not be probed", { error: messageOf(error) });
    }
    this.#probe = undefined;
    file?.close();
  }

  #start(): Start {
    const atMs = this.parts.clock.recentMs();
    return { atMs, ownMs: this.parts.time.at(atMs) };
  }

  #ended(start: Start | undefined): void {
    const tookMs = this.#tookMs(start);
    if (tookMs === undefined) return;
    const nowMs = this.parts.clock.recentMs();
    if (nowMs - this.#current.startMs >= PERIOD_MS) {
      this.#previous = nowMs - this.#endedMs < IDLE_MS ? this.#current : new Period(-Infinity);
      this.#current = new Period(nowMs);
    }
    this.#endedMs = nowMs;
    this.#durations.add(tookMs, nowMs);
    this.#current.sumMs += tookMs;
    this.#current.sumOfSquares += tookMs * tookMs;
  }

  /**
   * Returns the duration of the fsync that began at `start`, less the pauses of this process. Returns undefined if the
   * fsync was slow and the process was paused for much of it, so that the disk may not be to blame.
   */
  #tookMs(start: Start | undefined): number | undefined {
    if (start === undefined) return undefined;
    // The log has read the clock at the end of its fsync.
    const nowMs = this.parts.clock.recentMs();
    const ownMs = Math.max(0, this.parts.time.at(nowMs) - start.ownMs);
    if (ownMs < SLOW_SYNC_MS / 2) return ownMs;
    const elapsedMs = nowMs - start.atMs;
    return elapsedMs - ownMs > PAUSED_SHARE_MAX * elapsedMs ? undefined : ownMs;
  }
}
