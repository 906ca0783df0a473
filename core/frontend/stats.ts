/** What a front end counts, for its metrics and for INFO. */

import { readBinary } from "../platform/bytes.ts";
import { counter, gauge, Histogram, histogram, type Metric } from "../platform/metrics.ts";

/** Scripts can make up error codes. Further ones are counted as `OTHER`. */
const ERROR_CODES_MAX = 64;
const MINUS = 45;

/** The calls of one command. */
export class CommandStats {
  calls = 0;
  totalMs = 0;
  /** Refused before they ran; not part of `calls`. */
  rejected = 0;
  /** Ran, and replied with an error. */
  failed = 0;
}

/** Counters since the start, or since CONFIG RESETSTAT. */
export class Stats {
  /** By the reason in ACL LOG. */
  readonly denied = new Map<string, number>();
  accepted = 0;
  refused = 0;
  /** Connections that were closed for going beyond a limit. */
  evicted = 0;
  inputBytes = 0;
  /** Only for names of the command tables. */
  readonly commands = new Map<string, CommandStats>();
  readonly errors = new Map<string, number>();
  /** Of commands that cannot block. */
  readonly latency = new Histogram();

  of(command: string): CommandStats {
    let stats = this.commands.get(command);
    if (stats === undefined) this.commands.set(command, stats = new CommandStats());
    return stats;
  }

  /** Counts the reply if it is an error, and says whether it is. */
  countError(reply: Uint8Array): boolean {
    if (reply[0] !== MINUS) return false;
    const word = /^-([A-Z]+)\s/.exec(readBinary(reply, 0, Math.min(reply.length, 32)))?.[1] ?? "ERR";
    const code = this.errors.has(word) || this.errors.size < ERROR_CODES_MAX ? word : "OTHER";
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
    return true;
  }

  metrics(now: { connections: number; blocked: number; subscribers: number; unreadBytes: number }): Metric[] {
    return [
      {
        name: "kv_redis_commands_total",
        kind: "counter",
        help: "Redis commands that have completed.",
        values: [...this.commands].map(([command, { calls }]) => [{ command }, calls]),
      },
      {
        name: "kv_redis_errors_total",
        kind: "counter",
        help: "Error replies to Redis clients, by their first word.",
        values: [...this.errors].map(([code, count]) => [{ code }, count]),
      },
      histogram(
        "kv_redis_command_duration_seconds",
        "Latency of the Redis commands that cannot block.",
        this.latency,
      ),
      gauge("kv_redis_connections", "Open connections of Redis clients.", now.connections),
      gauge("kv_redis_blocked_connections", "Redis clients that wait in a blocking command.", now.blocked),
      gauge("kv_redis_subscribed_connections", "Redis clients with a subscription.", now.subscribers),
      gauge("kv_redis_unread_bytes", "Replies that wait for Redis clients to read them.", now.unreadBytes),
      counter("kv_redis_connections_accepted_total", "Connections accepted.", this.accepted),
      counter("kv_redis_connections_refused_total", "Connections refused at the limit.", this.refused),
      counter("kv_redis_connections_evicted_total", "Connections closed for a limit.", this.evicted),
    ];
  }
}
