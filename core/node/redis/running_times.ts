/** Samples how long each Redis command runs at this node, without its waits for the disk, for replicas or for keys. */

import type { Args } from "../../keyspace/protocol/args.ts";
import { commandNamed } from "../../keyspace/redis/table.ts";
import type { Metric } from "../../platform/metrics.ts";
import type { Clock } from "../../platform/ports.ts";
import type { RunningTime } from "../../../proto/gen/kv/v1/databases.ts";
import type { RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * At least one in this many units is timed, of those that begin with the same command. It is a prime, so that a client
 * which repeats a few units in a cycle has each of them timed.
 */
const GAP_MAX = 127;
/** One command is timed for about this much running time, so a command that takes longer is timed at each run. */
const SAMPLE_MS = 0.5;
/** The name under which a large MULTI counts, and that of a request which is too large to be decoded here. */
const LARGE_MULTI = "exec";
const LARGE_REQUEST = "large-request";

/** The figures of one command, and the sampling of the units that begin with it. */
class Tally {
  /** The estimated number of runs, and their estimated time. */
  runs = 0;
  ms = 0;
  /** The number of units that the next timed one stands for. `left` of them, itself included, are still to come. */
  gap = 1;
  left = 1;
}

/**
 * The running times of a node's Redis commands. A command counts when it has run to its end. Its time includes the
 * attempts that were thrown away, since the figures are to show where the node's time goes.
 */
export class RunningTimes {
  /** The tallies by the commands' names. Only the command table's own strings are keys, so their number is bounded. */
  readonly #tallies = new Map<string, Tally>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Returns a stopwatch if the unit is to be timed. A long unit always is, however rare. */
  sample({ calls, isLong }: RedisUnit): Stopwatch | undefined {
    if (isLong) return new Stopwatch(this, this.clock, calls, undefined);
    const tally = this.tallyOf(nameOf(calls[0]));
    if (--tally.left > 0) return undefined;
    const stopwatch = new Stopwatch(this, this.clock, calls, tally);
    tally.left = tally.gap;
    return stopwatch;
  }

  /**
   * Counts the time of a large unit. Its commands run in a worker, and are not told apart.
   *
   * @param isCounted whether an attempt on the event loop has counted the run
   */
  addLarge(unit: RedisUnit | undefined, ms: number, isCounted = false): void {
    const tally = this.tallyOf(
      unit === undefined ? LARGE_REQUEST : unit.multi ? LARGE_MULTI : nameOf(unit.calls[0]),
    );
    if (!isCounted) tally.runs++;
    tally.ms += ms;
  }

  tallyOf(command: string): Tally {
    let tally = this.#tallies.get(command);
    if (tally === undefined) this.#tallies.set(command, tally = new Tally());
    return tally;
  }

  /** Returns the figures of the commands that have run since the node started. */
  all(): RunningTime[] {
    return [...this.#tallies].filter(([, { runs }]) => runs > 0)
      .map(([command, { runs, ms }]) => ({ command, runs, microseconds: Math.round(1000 * ms) }));
  }

  metrics(): Metric[] {
    const all = this.all();
    return [
      {
        name: "kv_command_runs_total",
        kind: "counter",
        help: "Runs of Redis commands at this node, estimated from samples.",
        values: all.map(({ command, runs }) => [{ command }, runs]),
      },
      {
        name: "kv_command_running_seconds_total",
        kind: "counter",
        help: "The time for which Redis commands have run at this node, estimated from samples.",
        values: all.map(({ command, microseconds }) => [{ command }, microseconds / 1e6]),
      },
    ];
  }
}

/** Times the commands of a unit. A command lasts until the next one begins, or the run stops. */
export class Stopwatch {
  /** The number of runs that this one stands for. */
  readonly #weight: number;
  /** The number of the unit's commands that have begun. `#current` is the tally of the last one. */
  #begun = 0;
  #current: Tally | undefined;
  /** Since when the time is not counted yet. It is undefined while the run is stopped. */
  #sinceMs: number | undefined;
  #totalMs = 0;
  /** Whether an attempt has reached the unit's end. */
  hasFinished = false;

  /**
   * Creates a stopwatch that starts with the unit's first command.
   *
   * @param sampled the tally that has chosen this run, and whose next gap follows from it
   */
  constructor(
    private readonly times: RunningTimes,
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly calls: readonly Args[],
    private readonly sampled: Tally | undefined,
  ) {
    this.#weight = sampled?.gap ?? 1;
  }

  /** Notes that a command begins. One that a script calls is not among the unit's own, and counts as the script. */
  called(args: Args): void {
    if (args !== this.calls[this.#begun]) return;
    // A series of one command needs no reading of the clock.
    if (this.#current === undefined || args[0] !== this.calls[this.#begun - 1]![0]) {
      this.#lap();
      this.#current = this.times.tallyOf(nameOf(args));
    }
    this.#begun++;
  }

  /** Notes that the unit starts again with its first command. */
  repeat(): void {
    this.#begun = 0;
    this.#current = undefined;
  }

  /** Counts the commands that have begun, unless an earlier attempt has. */
  finish(): void {
    if (this.hasFinished) return;
    this.hasFinished = true;
    for (const args of this.calls.slice(0, this.#begun)) {
      this.times.tallyOf(nameOf(args)).runs += this.#weight;
    }
  }

  /** Stops the clock, because the run pauses or has ended. */
  stop(): void {
    if (this.#sinceMs === undefined) return;
    this.#lap();
    this.#sinceMs = undefined;
    if (this.sampled === undefined) return;
    // The gap grows gradually, so that the figures of a seldom used command are not far behind.
    const wanted = this.#totalMs > 0 ? Math.floor(SAMPLE_MS * this.#begun / this.#totalMs) : GAP_MAX;
    this.sampled.left = this.sampled.gap = Math.max(1, Math.min(wanted, this.#weight + 1, GAP_MAX));
  }

  resume(): void {
    this.#sinceMs = this.clock.monotonicMs();
  }

  #lap(): void {
    const nowMs = this.clock.monotonicMs();
    const ms = nowMs - (this.#sinceMs ?? nowMs);
    if (this.#current !== undefined) this.#current.ms += this.#weight * ms;
    this.#totalMs += ms;
    this.#sinceMs = nowMs;
  }
}

function nameOf(args: Args | undefined): string {
  return commandNamed(args?.[0])?.name ?? "";
}
