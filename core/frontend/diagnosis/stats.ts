/** What a front end counts, for its metrics and for INFO. */

import { type CommandStats, PortStats, SummedStats } from "./port_stats.ts";
import { counter, gauge, Histogram, histogram, type Metric } from "../../platform/metrics.ts";
import { UserStats } from "./user_stats.ts";
import type { RunningTime } from "../../../proto/gen/kv/v1/databases.ts";

/** A counter that the owners keep, and a front end only reports. */
export type ClusterCounter = "expiredKeys" | "expiredFields" | "evictedKeys";

/** Counters since the start, or since CONFIG RESETSTAT. Most are kept for each port, since cluster clients add them up. */
export class Stats {
  /** The latencies of the commands that cannot block. */
  readonly latency = new Histogram();
  /** Connections that were reset by their clients, and whose waiting commands were dropped under overload. */
  shed = 0;
  readonly users = new UserStats();
  readonly #ofRedisPort = new PortStats();
  /** The counters of the shard ports, by shard. A port gets them at its first use. */
  readonly #ofShardPorts: (PortStats | undefined)[] = [];

  /** Starts counting. The arguments are the cluster's figures at the time of CONFIG RESETSTAT. */
  constructor(
    private readonly before = { expiredKeys: 0, expiredFields: 0, evictedKeys: 0 },
    readonly runningTimesBefore: readonly RunningTime[] = [],
  ) {}

  /**
   * Returns how much a counter of the cluster has grown since the reset. Such a counter falls when an owner restarts.
   */
  since(counter: ClusterCounter, count: number): number {
    return count < this.before[counter] ? count : count - this.before[counter];
  }

  /** Returns the counters of a shard's port, or without a shard those of the Redis port. */
  at(shard: number | undefined): PortStats {
    return shard === undefined ? this.#ofRedisPort : this.#ofShardPorts[shard] ??= new PortStats();
  }

  /** The counters of the whole front end. */
  get total(): SummedStats {
    return new SummedStats([this.#ofRedisPort, ...this.#ofShardPorts.filter((each) => each !== undefined)]);
  }

  metrics(
    now: Record<"connections" | "connectionsMax" | "blocked" | "subscribers" | "unreadBytes", number>,
  ): Metric[] {
    const { total } = this;
    const byName = [...Map.groupBy(total.commands().values(), ({ name }) => name)];
    const sums = (of: (stats: CommandStats) => number): Metric["values"] =>
      byName.map(([command, all]) => [{ command }, all.reduce((sum, stats) => sum + of(stats), 0)]);
    return [
      {
        name: "kv_redis_commands_total",
        kind: "counter",
        help: "Redis commands that have completed.",
        values: sums(({ calls }) => calls),
      },
      {
        name: "kv_redis_command_seconds_total",
        kind: "counter",
        help: "The time that Redis commands have taken, if they cannot block.",
        values: sums(({ totalMs }) => totalMs / 1000),
      },
      ...this.users.metrics(),
      counter("kv_redis_keyspace_hits_total", "Keys that reads have found.", total.count("hits")),
      counter("kv_redis_keyspace_misses_total", "Keys that reads have not found.", total.count("misses")),
      counter(
        "kv_redis_follower_reads_local_total",
        "Reads that this node has answered as a follower.",
        total.count("localReads"),
      ),
      {
        name: "kv_redis_follower_reads_forwarded_total",
        kind: "counter",
        help: "Reads that went to another node under `reads: followers`, by the reason.",
        values: total.forwardedReads().map(({ reason, count }) => [{ reason }, count]),
      },
      counter("kv_redis_received_bytes_total", "Bytes from Redis clients.", total.count("inputBytes")),
      counter("kv_redis_sent_bytes_total", "Bytes to Redis clients.", total.count("outputBytes")),
      {
        name: "kv_redis_errors_total",
        kind: "counter",
        help: "Error replies to Redis clients, by their first word.",
        values: [...total.counts("errors")].map(([code, count]) => [{ code }, count]),
      },
      histogram(
        "kv_redis_command_duration_seconds",
        "Latency of the Redis commands that cannot block.",
        this.latency,
      ),
      gauge("kv_redis_connections", "Open connections of Redis clients.", now.connections),
      gauge("kv_redis_connections_limit", "Further connections are refused.", now.connectionsMax),
      gauge("kv_redis_blocked_connections", "Redis clients that wait in a blocking command.", now.blocked),
      gauge("kv_redis_subscribed_connections", "Redis clients with a subscription.", now.subscribers),
      gauge("kv_redis_unread_bytes", "Replies that wait for Redis clients to read them.", now.unreadBytes),
      counter("kv_redis_connections_accepted_total", "Connections accepted.", total.count("accepted")),
      counter(
        "kv_redis_connections_refused_total",
        "Connections refused at the limit.",
        total.count("refused"),
      ),
      counter(
        "kv_redis_connections_evicted_total",
        "Connections closed for a limit.",
        total.count("evicted"),
      ),
      counter("kv_redis_connections_shed_total", "Reset connections dropped under overload.", this.shed),
      counter(
        "kv_redis_dropped_commands_total",
        "Commands that did not run because their connection had closed.",
        total.count("dropped"),
      ),
      counter(
        "kv_redis_undelivered_replies_total",
        "Writes that ran, but whose connection had closed before their reply.",
        total.count("undelivered"),
      ),
    ];
  }
}
