/** Measures how late a node's event loop is and how much CPU time it can get, so that the master can compare nodes. */

import type { OwnTime } from "../platform/own_time.ts";
import type { Cancel, Processor, World } from "../platform/ports.ts";
import { RECENT_MS, RecentDurations } from "../platform/recent_durations.ts";
import type { CpuReport, InspectRequest } from "../../proto/gen/kv/v1/cluster.ts";

/** A process that was paused for this share of the time between two reports samples its event loop unasked. */
const PAUSED_SHARE = 0.05;
/** Samples are this far apart, and at random up to twice that, so that they hit all phases of a CPU quota's period. */
const SAMPLE_EVERY_MS = 100;
/** The quantile of the timers' lateness that is reported. A median would miss a process that runs half of the time. */
const LAG_QUANTILE = 0.75;
/** The length of a probe of the CPU. It spans three periods of a container's quota. */
const PROBE_MS = 300;
/** The pause after a probe. It is long, because probes add to the load of a crowded host. */
const PROBE_PAUSE_MS = 10_000;
/** The pause before a probe that is to confirm a first or a changed result. */
const CONFIRMATION_PAUSE_MS = 500;
/** Two probes disagree if one has got this many times as much CPU time as the other. */
const CHANGE_TIMES = 2;
/** The probes are forgotten when the master has not asked for any for this long. */
const FORGET_MS = 5000;
/** The number of probes that are reported. One alone may have met a stall. */
const PROBES = 2;

interface CpuWatchParts extends Pick<World, "clock" | "random" | "processor" | "isAlone"> {
  readonly time: OwnTime;
}

/** Measures only while some node seems slow, so it costs nothing in a cluster that is well. */
export class CpuWatch {
  readonly #lags = new RecentDurations();
  #samplesUntilMs = -Infinity;
  #cancelSample: Cancel | undefined;
  /** The time of the last report, and the total of the process's pauses until then. */
  #reported = { atMs: -Infinity, pausedMs: 0 };
  /** The results of the latest probes, oldest first. */
  #cores: number[] = [];
  /** When the last probe ended. It is Infinity during a probe. */
  #probedMs = -Infinity;
  #askedMs = -Infinity;
  /** Whether the next probe is to confirm the last one. No confirmation gets another, so noise causes few probes. */
  #isToConfirm = false;

  constructor(private readonly parts: CpuWatchParts) {}

  /** Returns the figures for the master, and starts the measurements that it wants for later reports. */
  report({ probeDisk, probeCpu }: InspectRequest): CpuReport {
    const { clock, isAlone, processor, time: { pausedMs } } = this.parts;
    const nowMs = clock.monotonicMs();
    const wasPaused = pausedMs - this.#reported.pausedMs > PAUSED_SHARE * (nowMs - this.#reported.atMs);
    this.#reported = { atMs: nowMs, pausedMs };
    if (probeDisk || (wasPaused && !isAlone)) this.#samplesUntilMs = nowMs + RECENT_MS;
    if (this.#cancelSample === undefined) this.#sample();
    if (probeCpu) this.#askedMs = nowMs;
    if (nowMs - this.#askedMs > FORGET_MS) {
      this.#cores = [];
      this.#isToConfirm = false;
    }
    if (probeCpu && processor !== undefined && this.#isProbeDue(nowMs)) void this.#probe(processor);
    return {
      lagMs: this.#lags.quantileMs(LAG_QUANTILE, nowMs),
      cores: this.#cores.length === PROBES ? this.#cores : [],
    };
  }

  stop(): void {
    this.#cancelSample?.();
  }

  #sample(): void {
    const { clock, random } = this.parts;
    const startMs = clock.monotonicMs();
    this.#cancelSample = undefined;
    if (startMs >= this.#samplesUntilMs) return;
    const delayMs = SAMPLE_EVERY_MS + random.below(SAMPLE_EVERY_MS);
    this.#cancelSample = clock.after(delayMs, () => {
      const nowMs = clock.monotonicMs();
      this.#lags.add(Math.max(0, nowMs - startMs - delayMs), nowMs);
      this.#sample();
    });
  }

  #isProbeDue(nowMs: number): boolean {
    const pauseMs = this.#isToConfirm ? CONFIRMATION_PAUSE_MS : PROBE_PAUSE_MS;
    return nowMs - this.#probedMs >= (this.#cores.length === 0 ? 0 : pauseMs);
  }

  async #probe(processor: Processor): Promise<void> {
    this.#probedMs = Infinity;
    const cores = await processor.availableCores(PROBE_MS);
    this.#probedMs = this.parts.clock.monotonicMs();
    this.#cores = [...this.#cores, cores].slice(-PROBES);
    const agree = this.#cores.length === PROBES &&
      Math.max(...this.#cores) < CHANGE_TIMES * Math.min(...this.#cores);
    this.#isToConfirm = !agree && !this.#isToConfirm;
  }
}
