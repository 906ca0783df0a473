/** The counters of one port of a front end, and their sums over several ports. */

import { calledTitle } from "../../keyspace/redis/call_numbers.ts";
import { Durations } from "./durations.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { type CommandSpec, titleOf } from "../../keyspace/redis/command.ts";
import {
  type FollowerOutcome,
  FORWARD_REASONS,
  type ForwardReason,
} from "../../keyspace/redis/direct_path.ts";
import type { ScriptTrace } from "../../../proto/gen/kv/v1/redis.ts";
import { readBinary } from "../../platform/bytes.ts";

/**
 * The most error codes that are counted separately, since scripts can make up new ones. Further ones are counted as
 * `OTHER`.
 */
const ERROR_CODES_MAX = 64;
const MINUS = 45;
/** The interval between samples of the traffic. Rates cover the last `SAMPLES` of them, which is two seconds. */
const SAMPLE_MS = 100;
const SAMPLES = 20;

type Traffic = Pick<PortStats, "calls" | "inputBytes" | "outputBytes">;

/** The calls of one command or subcommand. */
export class CommandStats {
  /** The number of calls by clients, as opposed to scripts. */
  calls = 0;
  scriptCalls = 0;
  /** The words behind the first key in the calls by clients, and at least 1 for each call. */
  items = 0;
  totalMs = 0;
  /** The number of calls that were refused before they ran. They are not part of `calls`. */
  rejected = 0;
  /** The number of calls that ran, and replied with an error. */
  failed = 0;
  readonly durations = new Durations();

  /** Creates empty counters. `name` is the command's name without the subcommand. */
  constructor(readonly name: string) {}

  merge(other: CommandStats): void {
    this.calls += other.calls;
    this.scriptCalls += other.scriptCalls;
    this.items += other.items;
    this.totalMs += other.totalMs;
    this.rejected += other.rejected;
    this.failed += other.failed;
    this.durations.merge(other.durations);
  }
}

/** What the connections of the Redis port, or of one shard port, have done. */
export class PortStats {
  /** The number of denials, by their reason in ACL LOG. */
  readonly denied = new Map<string, number>();
  accepted = 0;
  refused = 0;
  /** Connections that were closed for going beyond a limit. */
  evicted = 0;
  /** Commands that did not run because their connection had closed. */
  dropped = 0;
  /** Writes that ran, but whose connection had closed before their reply. */
  undelivered = 0;
  calls = 0;
  inputBytes = 0;
  outputBytes = 0;
  hits = 0;
  misses = 0;
  /** The reads that this node has answered as a follower, and those that it has forwarded instead, by the reason. */
  localReads = 0;
  readonly forwardedReads = new Map<ForwardReason, number>();
  /** The counters of each command, by its title, such as `get` or `client|list`. Unknown commands have none. */
  readonly commands = new Map<string, CommandStats>();
  readonly errors = new Map<string, number>();
  /** Recent readings of the traffic counters, oldest first. */
  readonly #samples: (Traffic & { readonly atMs: number })[] = [];
  #sampledMs = -Infinity;

  of(command: CommandSpec, args: Args): CommandStats {
    return this.#titled(titleOf(command, args));
  }

  /**
   * Counts the commands that a script has called. Only INFO commandstats shows them, and their time counts as the
   * script's.
   */
  calledByScript(trace: ScriptTrace): void {
    for (let i = 0; i < trace.counts.length; i++) {
      const title = calledTitle(trace, i);
      if (title !== undefined) this.#titled(title).scriptCalls += trace.counts[i]!;
    }
  }

  #titled(title: string): CommandStats {
    let stats = this.commands.get(title);
    if (stats === undefined) this.commands.set(title, stats = new CommandStats(title.split("|")[0]!));
    return stats;
  }

  called(command: CommandSpec, args: Args, times = 1): CommandStats {
    const stats = this.of(command, args);
    this.calls += times;
    stats.calls += times;
    stats.items += times * Math.max(1, args.length - 2);
    return stats;
  }

  /**
   * Records the traffic counters if a sample is due. It is called before each command, since a timer would wake an idle
   * process.
   */
  sample(atMs: number): void {
    if (atMs - this.#sampledMs < SAMPLE_MS) return;
    const { calls, inputBytes, outputBytes } = this;
    this.#sampledMs = atMs;
    if (this.#samples.push({ atMs, calls, inputBytes, outputBytes }) > SAMPLES) this.#samples.shift();
  }

  /** Returns the recent growth of a counter per second. */
  rate(counter: keyof Traffic, nowMs: number): number {
    const first = this.#samples.find(({ atMs }) => nowMs - atMs <= SAMPLES * SAMPLE_MS);
    const seconds = Math.max((SAMPLES - 1) * SAMPLE_MS, nowMs - (first?.atMs ?? nowMs)) / 1000;
    return (this[counter] - (first ?? this)[counter]) / seconds;
  }

  triedFollower(outcome: FollowerOutcome, commands: number): void {
    if (outcome === "local") this.localReads += commands;
    else this.forwardedReads.set(outcome, (this.forwardedReads.get(outcome) ?? 0) + commands);
  }

  /** Counts the reply if it is an error, and says whether it is. */
  countError(reply: Uint8Array): boolean {
    if (reply.length === 0 || reply[0] !== MINUS) return false;
    const word = /^-([A-Z]+)\s/.exec(readBinary(reply, 0, Math.min(reply.length, 32)))?.[1] ?? "ERR";
    const code = this.errors.has(word) || this.errors.size < ERROR_CODES_MAX ? word : "OTHER";
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
    return true;
  }
}

type Counter = { [K in keyof PortStats]: PortStats[K] extends number ? K : never }[keyof PortStats];

/** The sums of several ports' counters. Each is computed when it is asked for. */
export class SummedStats {
  constructor(private readonly ports: readonly PortStats[]) {}

  count(counter: Counter): number {
    return this.ports.reduce((sum, port) => sum + port[counter], 0);
  }

  /** Returns the recent growth of a counter per second. */
  rate(counter: keyof Traffic, nowMs: number): number {
    return this.ports.reduce((sum, port) => sum + port.rate(counter, nowMs), 0);
  }

  /** Returns the numbers of errors by their code, or of denials by their reason. */
  counts(kind: "errors" | "denied"): Map<string, number> {
    const sums = new Map<string, number>();
    for (const port of this.ports) {
      for (const [name, count] of port[kind]) sums.set(name, (sums.get(name) ?? 0) + count);
    }
    return sums;
  }

  /** Returns how many reads a follower has forwarded, for each reason. */
  forwardedReads(): { readonly reason: ForwardReason; readonly count: number }[] {
    const countOf = (reason: ForwardReason) =>
      this.ports.reduce((sum, port) => sum + (port.forwardedReads.get(reason) ?? 0), 0);
    return FORWARD_REASONS.map((reason) => ({ reason, count: countOf(reason) }));
  }

  /** Returns the counters of each command, by its title. */
  commands(): ReadonlyMap<string, CommandStats> {
    if (this.ports.length === 1) return this.ports[0]!.commands;
    const sums = new Map<string, CommandStats>();
    for (const port of this.ports) {
      for (const [title, stats] of port.commands) {
        if (!sums.has(title)) sums.set(title, new CommandStats(stats.name));
        sums.get(title)!.merge(stats);
      }
    }
    return sums;
  }
}
