/**
 * Every parameter of Redis and Valkey, described once. The reader of redis.conf and of flags, CONFIG GET, SET and REWRITE,
 * and the manual's table all come from here. kv's own settings are in `platform/settings.ts`.
 */

import { CLIENT_MEMORY, OUTPUT_LIMITS } from "./buffers.ts";
import {
  anything,
  BOUND_HOSTS,
  choice,
  DIRECTORY,
  EVENT_CLASSES,
  FILE_MODE,
  HOST,
  integer,
  LOCALE,
  OFF,
  ofSetting,
  PERCENTILES,
  port,
  probability,
  RENAMES,
  SAVE_POINTS,
  size,
  SOURCE,
  text,
  TLS_VERSIONS,
  type Value,
  VERSION,
  yesOrNo,
  ZONE,
} from "./values.ts";
import { LIMITS, SLOW_ENTRIES_MAX } from "../limits.ts";
import {
  BLOOM_CAPACITY_MAX,
  BLOOM_EXPANSION_MAX,
  TYPE_DEFAULTS,
} from "../../keyspace/redis/type_defaults.ts";
import { WINDOW_MAX } from "../../keyspace/serial/window.ts";
import { SETTINGS } from "../../platform/settings.ts";
import { DATABASES_MAX, LOW_DATABASES } from "../../platform/spaces.ts";
import { NO_MAXMEMORY, POLICIES } from "../../ring/maxmemory.ts";
import { MODULE_FILES, moduleArgumentsCaveat } from "./module_files.ts";

/** Where a parameter holds, and so what CONFIG SET does with it. */
export type Scope =
  /** The parameter holds for the whole cluster, and the ring stores it. `commands/config_cluster.ts` applies a change. */
  | "cluster"
  /** Each front end has the parameter in memory, and passes a change on to the others. */
  | "front-end"
  /** A change holds for the process that gets it. */
  | "process"
  /** `kv server` reads the parameter when it starts. */
  | "start"
  /**
   * kv always behaves in one way, whatever is set. CONFIG GET shows that behaviour, which is {@link Parameter.fact}.
   */
  | "fixed"
  /** The parameter tunes a part of Redis that kv does not have. Nothing that bounds, protects or decides a result belongs here. */
  | "no-effect"
  /**
   * kv lacks the parameter's feature, and starts with a warning, unless `core/host/server/safeguards.ts` finds a risk.
   */
  | "ignored"
  /** kv lacks the parameter's feature, and does not start, since data, access or a result would be at risk. */
  | "refused";

/** The description of one of Redis' parameters. */
export interface Parameter<T = unknown> {
  readonly value: Value<T>;
  readonly scope: Scope;
  /** The parameter's name in other versions of Redis, or in Valkey. */
  readonly alias?: string;
  /** Whether CONFIG GET leaves the parameter out, since it is a secret, or a directive that has no value to show. */
  readonly isUnlisted?: true;
  readonly fact?: string;
  /** Why kv ignores or refuses the parameter, or what to do instead. */
  readonly advice?: string;
  /** Returns a warning if kv does only a part of what this value asks for. */
  caveat?(value: T): string | undefined;
}

const MIB = 2 ** 20;
const USE_TASKSET = "start kv with taskset";

/** All parameters, by name. The defaults are those of Redis, unless another value describes kv better. */
export const PARAMETERS = {
  // Connections.
  "port": { value: port(6379), scope: "start" },
  "bind": { value: BOUND_HOSTS, scope: "start" },
  "unixsocket": { value: text(), scope: "start" },
  "unixsocketperm": { value: FILE_MODE, scope: "start" },
  "protected-mode": { value: yesOrNo("yes"), scope: "start" },
  "tcp-keepalive": { value: integer(300, 0, 32_767), scope: "front-end" },
  "timeout": { value: integer(0), scope: "front-end" },
  "maxclients": { value: integer(LIMITS.connections, 1), scope: "front-end" },
  "tracking-table-max-keys": { value: integer(LIMITS.trackedKeys), scope: "front-end" },
  "tcp-backlog": { value: integer(511, 0, 2 ** 31 - 1), scope: "start" },
  "client-output-buffer-limit": { value: OUTPUT_LIMITS, scope: "front-end" },
  "client-query-buffer-limit": { value: size(LIMITS.requestBytes, MIB), scope: "front-end" },
  "proto-max-bulk-len": { value: size(LIMITS.bulkBytes, MIB), scope: "front-end" },
  "maxmemory-clients": { value: CLIENT_MEMORY, scope: "front-end" },
  "bind-source-addr": { value: anything(), scope: "ignored" },
  "socket-mark-id": { value: anything("0"), scope: "ignored" },
  "mptcp": { value: anything("no"), scope: "ignored" },
  "rdma-port": { value: anything("0"), scope: "ignored" },
  "unixsocketgroup": {
    value: anything(),
    scope: "refused",
    advice: "give the socket's directory that group, and the setgid bit",
  },

  // Redis has no such parameter. Libraries choose their commands by the version that a server reports.
  "redis-version": { value: VERSION, scope: "front-end" },

  // Search. Redis has no `search-compatibility`.
  "search-default-dialect": { value: integer(1, 1, 2), scope: "front-end" },
  "search-compatibility": { value: choice("auto", ["auto", "redis", "valkey"]), scope: "front-end" },

  // TLS.
  "tls-port": { value: port(), scope: "start" },
  "tls-cert-file": { value: text(), scope: "process" },
  "tls-key-file": { value: text(), scope: "process" },
  "tls-ca-cert-file": { value: text(), scope: "process" },
  "tls-ca-cert-dir": { value: text(), scope: "process" },
  "tls-auth-clients": { value: choice("yes", ["yes", "no", "optional"]), scope: "process" },
  "tls-protocols": { value: TLS_VERSIONS, scope: "process" },
  "tls-replication": { value: yesOrNo("no"), scope: "process" },
  "tls-client-cert-file": { value: text(), scope: "process" },
  "tls-client-key-file": { value: text(), scope: "process" },
  "tls-ciphers": { value: anything(), scope: "ignored" },
  "tls-ciphersuites": { value: anything(), scope: "ignored" },
  "tls-prefer-server-ciphers": { value: anything("no"), scope: "ignored" },
  "tls-dh-params-file": { value: anything(), scope: "ignored" },
  "tls-session-caching": { value: yesOrNo("yes"), scope: "ignored" },
  "tls-auto-reload-interval": { value: anything("0"), scope: "ignored" },
  "tls-cluster": { value: yesOrNo("no"), scope: "start" },
  "tls-client-key-file-pass": {
    value: anything(),
    scope: "ignored",
    isUnlisted: true,
    advice: "remove the passphrase with openssl pkey",
  },
  "tls-key-file-pass": {
    value: anything(),
    scope: "refused",
    isUnlisted: true,
    advice: "remove the passphrase with openssl pkey",
  },
  "tls-auth-clients-user": { value: choice("off", ["off", "cn", "uri"]), scope: "process" },

  // Users.
  "requirepass": { value: text(), scope: "cluster" },
  "aclfile": { value: text(), scope: "start" },
  "acl-pubsub-default": {
    value: choice("resetchannels", ["allchannels", "resetchannels"]),
    scope: "front-end",
  },
  "acllog-max-len": { value: integer(128, 0, 100_000), scope: "front-end" },
  "enable-debug-command": { value: anything("no"), scope: "ignored" },
  "enable-module-command": { value: anything("no"), scope: "ignored" },
  "enable-protected-configs": { value: anything("no"), scope: "ignored" },
  "rename-command": { value: RENAMES, scope: "start", isUnlisted: true },

  // Data.
  "maxmemory": { value: size(NO_MAXMEMORY.bytes), scope: "cluster" },
  "maxmemory-policy": { value: choice(NO_MAXMEMORY.policy, [...POLICIES.keys()]), scope: "cluster" },
  "notify-keyspace-events": { value: EVENT_CLASSES, scope: "cluster" },
  "databases": {
    value: integer(LOW_DATABASES, 1),
    scope: "start",
    caveat: (count: number) => count > DATABASES_MAX ? `kv has at most ${DATABASES_MAX}` : undefined,
  },
  "locale-collate": {
    value: LOCALE,
    scope: "refused",
    advice: "SORT ALPHA and Lua compare bytes in kv. Remove the directive, and sort in the application",
  },
  "import-mode": { value: anything("no"), scope: "refused", advice: "keys always expire in kv" },
  "loadmodule": { value: MODULE_FILES, scope: "start", isUnlisted: true, caveat: moduleArgumentsCaveat },
  // Redis has no such parameter. It stands for the setting `searchApproximate`.
  "search-approximate": { value: yesOrNo("no"), scope: "start" },
  "bf-error-rate": { value: probability(TYPE_DEFAULTS.bloomErrorRate), scope: "front-end" },
  "bf-initial-size": {
    value: integer(TYPE_DEFAULTS.bloomCapacity, 1, BLOOM_CAPACITY_MAX),
    scope: "front-end",
  },
  "bf-expansion-factor": {
    value: integer(TYPE_DEFAULTS.bloomExpansion, 0, BLOOM_EXPANSION_MAX),
    scope: "front-end",
  },
  "stream-idmp-duration": {
    value: integer(TYPE_DEFAULTS.idmpSeconds, 1, WINDOW_MAX.seconds),
    scope: "front-end",
  },
  "stream-idmp-maxsize": { value: integer(TYPE_DEFAULTS.idmpCount, 1, WINDOW_MAX.count), scope: "front-end" },

  // Files. `appendonly` only says which of Redis' files counts, and whether the log's name finds the store.
  "dir": { value: DIRECTORY, scope: "start" },
  "dbfilename": { value: text("dump.rdb"), scope: "start" },
  "appendfilename": { value: text("appendonly.aof"), scope: "start" },
  "appenddirname": { value: text("appendonlydir"), scope: "start" },
  "aof-load-truncated": { value: yesOrNo("yes"), scope: "start" },
  "aof-load-corrupt-tail-max-size": { value: anything("0"), scope: "ignored" },
  "appendonly": { value: yesOrNo("no"), scope: "fixed", fact: "yes" },
  "appendfsync": { value: anything("everysec"), scope: "fixed", fact: "always" },
  "save": { value: SAVE_POINTS, scope: "front-end" },
  "shutdown-on-sigint": { value: anything("default"), scope: "front-end" },
  "shutdown-on-sigterm": { value: anything("default"), scope: "front-end" },

  // Replicas, and following a Redis.
  "replicaof": { value: SOURCE, scope: "start", alias: "slaveof" },
  "masteruser": { value: text(), scope: "process", alias: "primaryuser", isUnlisted: true },
  "masterauth": { value: text(), scope: "process", alias: "primaryauth", isUnlisted: true },
  "min-replicas-to-write": { value: integer(0, 0, 99), scope: "start", alias: "min-slaves-to-write" },
  "replica-announce-ip": { value: HOST, scope: "start", alias: "slave-announce-ip" },
  "replica-announce-port": { value: port(), scope: "start", alias: "slave-announce-port" },
  "repl-timeout": { value: integer(60, 1), scope: "front-end" },
  "replica-serve-stale-data": { value: yesOrNo("yes"), scope: "front-end", alias: "slave-serve-stale-data" },
  "replica-priority": {
    value: integer(100),
    scope: "no-effect",
    alias: "slave-priority",
    caveat: (priority: number) =>
      priority > 0 ? undefined : "no Sentinel promotes kv, but with --peers any machine may take over",
  },
  "replica-read-only": {
    value: yesOrNo("yes"),
    scope: "ignored",
    alias: "slave-read-only",
    advice: "kv refuses writes while it follows a Redis",
  },
  "replica-ignore-maxmemory": { value: yesOrNo("yes"), scope: "ignored", alias: "slave-ignore-maxmemory" },
  "replica-announced": { value: yesOrNo("yes"), scope: "start" },
  "replica-full-sync-buffer-limit": { value: anything("0"), scope: "ignored" },
  "repl-mptcp": { value: anything("no"), scope: "ignored" },
  // It is only announced to clients. Replicas are placed by the setting `zone`.
  "availability-zone": { value: ZONE, scope: "process" },
  // Redis has no such parameter.
  "reads": { value: ofSetting(SETTINGS.reads), scope: "start" },
  "sentinel": {
    value: anything(),
    scope: "refused",
    isUnlisted: true,
    advice: "kv server is its own Sentinel. See --peers and --sentinel-port",
  },

  // Clients of Redis Cluster.
  "cluster-enabled": { value: yesOrNo("no"), scope: "start" },
  "cluster-config-file": { value: text("nodes.conf"), scope: "start" },
  "cluster-announce-ip": { value: HOST, scope: "start" },
  "cluster-announce-hostname": { value: HOST, scope: "start" },
  "cluster-announce-port": { value: port(), scope: "start" },
  "cluster-announce-tls-port": { value: port(), scope: "start" },
  "cluster-announce-client-ipv4": { value: HOST, scope: "start" },
  "cluster-announce-client-ipv6": { value: HOST, scope: "start" },
  "cluster-announce-client-port": { value: port(), scope: "start" },
  "cluster-announce-client-tls-port": { value: port(), scope: "start" },
  "cluster-preferred-endpoint-type": {
    value: choice("ip", ["ip", "hostname", "unknown-endpoint"]),
    scope: "front-end",
  },

  // The slow log and the latency monitor.
  "slowlog-log-slower-than": {
    value: integer(10_000, -1),
    scope: "front-end",
    alias: "commandlog-execution-slower-than",
  },
  "slowlog-max-len": {
    value: integer(128),
    scope: "front-end",
    alias: "commandlog-slow-execution-max-len",
    caveat: (length: number) =>
      length > SLOW_ENTRIES_MAX ? `kv keeps ${SLOW_ENTRIES_MAX} entries at most` : undefined,
  },
  "slowlog-entry-max-argc": { value: integer(32, 2), scope: "front-end" },
  "slowlog-entry-max-string-len": { value: integer(128, 1), scope: "front-end" },
  "latency-monitor-threshold": { value: integer(0), scope: "front-end" },
  "latency-tracking": { value: yesOrNo("yes"), scope: "front-end" },
  "latency-tracking-info-percentiles": { value: PERCENTILES, scope: "front-end" },
  "commandlog-request-larger-than": { value: integer(MIB, -1), scope: "ignored" },
  "commandlog-reply-larger-than": { value: integer(MIB, -1), scope: "ignored" },

  // The process and its log.
  "daemonize": { value: yesOrNo("no"), scope: "start" },
  "supervised": {
    value: choice("auto", ["auto", "systemd", "upstart", "no"]),
    scope: "start",
    caveat: (supervisor: string) => supervisor === "upstart" ? "kv notifies only systemd" : undefined,
  },
  "pidfile": { value: text(), scope: "start" },
  "logfile": { value: text(), scope: "start" },
  "loglevel": {
    value: choice("notice", ["debug", "verbose", "notice", "warning", "nothing"]),
    scope: "process",
  },
  "io-threads": { value: anything("1"), scope: "fixed", fact: "1" },
  "syslog-enabled": { value: anything("no"), scope: "ignored" },
  "log-format": { value: choice("legacy", ["legacy", "logfmt", "json"]), scope: "process" },
  "log-timestamp-format": { value: anything("legacy"), scope: "ignored" },
  "hide-user-data-from-log": { value: yesOrNo("no"), scope: "start" },
  "oom-score-adj": { value: anything("no"), scope: "ignored" },
  "server-cpulist": { value: anything(), scope: "ignored", alias: "server_cpulist", advice: USE_TASKSET },
  "bio-cpulist": { value: anything(), scope: "ignored", alias: "bio_cpulist", advice: USE_TASKSET },
  "bgsave-cpulist": { value: anything(), scope: "ignored", alias: "bgsave_cpulist", advice: USE_TASKSET },
  "aof-rewrite-cpulist": {
    value: anything(),
    scope: "ignored",
    alias: "aof_rewrite_cpulist",
    advice: USE_TASKSET,
  },

  // Redis' snapshots and its log. kv syncs every write, refuses writes if it cannot, and checks all that it loads.
  "stop-writes-on-bgsave-error": { value: yesOrNo("no"), scope: "no-effect" },
  "rdbchecksum": { value: yesOrNo("yes"), scope: "no-effect" },
  "rdbcompression": { value: yesOrNo("yes"), scope: "no-effect" },
  "rdb-del-sync-files": { value: yesOrNo("no"), scope: "no-effect" },
  "rdb-save-incremental-fsync": { value: yesOrNo("yes"), scope: "no-effect" },
  "rdb-version-check": { value: choice("strict", ["strict", "relaxed"]), scope: "no-effect" },
  "sanitize-dump-payload": { value: choice("no", ["no", "yes", "clients"]), scope: "no-effect" },
  "no-appendfsync-on-rewrite": { value: yesOrNo("no"), scope: "no-effect" },
  "aof-disable-auto-gc": { value: yesOrNo("no"), scope: "no-effect" },
  "aof-rewrite-incremental-fsync": { value: yesOrNo("yes"), scope: "no-effect" },
  "aof-timestamp-enabled": { value: yesOrNo("no"), scope: "no-effect" },
  "aof-use-rdb-preamble": { value: yesOrNo("yes"), scope: "no-effect" },
  "auto-aof-rewrite-min-size": { value: size(64 * MIB), scope: "no-effect" },
  "auto-aof-rewrite-percentage": { value: integer(100), scope: "no-effect" },

  // Redis' replication. A replica that is in sync has every acknowledged write, so there is no lag to bound or await.
  "min-replicas-max-lag": { value: integer(10), scope: "no-effect", alias: "min-slaves-max-lag" },
  "shutdown-timeout": { value: integer(10), scope: "no-effect" },
  "repl-backlog-size": { value: size(MIB), scope: "no-effect" },
  "repl-backlog-ttl": { value: integer(3600), scope: "no-effect" },
  "repl-disable-tcp-nodelay": { value: yesOrNo("no"), scope: "no-effect" },
  "repl-diskless-load": {
    value: choice("disabled", ["disabled", "on-empty-db", "swapdb", "flush-before-load", "flushdb"]),
    scope: "no-effect",
  },
  "repl-diskless-sync": { value: yesOrNo("yes"), scope: "no-effect" },
  "repl-diskless-sync-delay": { value: integer(5), scope: "no-effect" },
  "repl-diskless-sync-max-replicas": { value: integer(0), scope: "no-effect" },
  "repl-ping-replica-period": { value: integer(10, 1), scope: "no-effect", alias: "repl-ping-slave-period" },
  "replica-lazy-flush": { value: yesOrNo("no"), scope: "no-effect", alias: "slave-lazy-flush" },
  "replica-ignore-disk-write-errors": { value: yesOrNo("no"), scope: "no-effect" },
  "dual-channel-replication-enabled": { value: yesOrNo("no"), scope: "no-effect" },
  "propagation-error-behavior": {
    value: choice("ignore", ["ignore", "panic", "panic-on-replicas"]),
    scope: "no-effect",
  },

  // A slow script blocks nobody but the users of its keys, and can be killed at any time.
  "busy-reply-threshold": { value: integer(5000), scope: "no-effect", alias: "lua-time-limit" },

  // Encodings.
  "hash-max-listpack-entries": { value: integer(128), scope: "no-effect", alias: "hash-max-ziplist-entries" },
  "hash-max-listpack-value": { value: size(64), scope: "no-effect", alias: "hash-max-ziplist-value" },
  "hash-seed": { value: anything(), scope: "no-effect" },
  "list-max-listpack-size": {
    value: integer(-2, -(2 ** 31)),
    scope: "no-effect",
    alias: "list-max-ziplist-size",
  },
  "list-compress-depth": { value: integer(0), scope: "no-effect" },
  "set-max-intset-entries": { value: integer(512), scope: "no-effect" },
  "set-max-listpack-entries": { value: integer(128), scope: "no-effect" },
  "set-max-listpack-value": { value: integer(64), scope: "no-effect" },
  "zset-max-listpack-entries": { value: integer(128), scope: "no-effect", alias: "zset-max-ziplist-entries" },
  "zset-max-listpack-value": { value: size(64), scope: "no-effect", alias: "zset-max-ziplist-value" },
  "stream-node-max-bytes": { value: size(4096), scope: "no-effect" },
  "stream-node-max-entries": { value: integer(100), scope: "no-effect" },
  "hll-sparse-max-bytes": { value: size(3000), scope: "no-effect" },

  // The effort that Redis spends on eviction, expiry and its allocator.
  "maxmemory-samples": { value: integer(16, 1), scope: "no-effect" },
  "maxmemory-eviction-tenacity": { value: integer(10, 0, 100), scope: "no-effect" },
  "lfu-decay-time": { value: integer(1), scope: "no-effect" },
  "lfu-log-factor": { value: integer(10), scope: "no-effect" },
  "active-expire-effort": { value: integer(1, 1, 10), scope: "no-effect" },
  "activerehashing": { value: yesOrNo("yes"), scope: "no-effect" },
  "activedefrag": { value: yesOrNo("no"), scope: "no-effect" },
  "active-defrag-cycle-max": { value: integer(25, 1, 99), scope: "no-effect" },
  "active-defrag-cycle-min": { value: integer(1, 1, 99), scope: "no-effect" },
  "active-defrag-cycle-us": { value: integer(500, 0, 100_000), scope: "no-effect" },
  "active-defrag-ignore-bytes": { value: size(100 * MIB), scope: "no-effect" },
  "active-defrag-max-scan-fields": { value: integer(1000, 1), scope: "no-effect" },
  "active-defrag-threshold-lower": { value: integer(10, 0, 1000), scope: "no-effect" },
  "active-defrag-threshold-upper": { value: integer(100, 0, 1000), scope: "no-effect" },
  "lazyfree-lazy-eviction": { value: yesOrNo("no"), scope: "no-effect" },
  "lazyfree-lazy-expire": { value: yesOrNo("no"), scope: "no-effect" },
  "lazyfree-lazy-server-del": { value: yesOrNo("no"), scope: "no-effect" },
  "lazyfree-lazy-user-del": { value: yesOrNo("no"), scope: "no-effect" },
  "lazyfree-lazy-user-flush": { value: yesOrNo("no"), scope: "no-effect" },
  "jemalloc-bg-thread": { value: yesOrNo("yes"), scope: "no-effect" },
  "disable-thp": { value: yesOrNo("yes"), scope: "no-effect" },
  "key-memory-histograms": { value: yesOrNo("no"), scope: "no-effect" },

  // Redis' event loop and its process.
  "hz": { value: integer(10), scope: "no-effect" },
  "dynamic-hz": { value: yesOrNo("yes"), scope: "no-effect" },
  "io-threads-do-reads": { value: yesOrNo("no"), scope: "no-effect" },
  "lookahead": { value: integer(16, 1), scope: "no-effect" },
  "prefetch-batch-max-size": { value: integer(16, 0, 128), scope: "no-effect" },
  "max-new-connections-per-cycle": { value: integer(10, 1, 1000), scope: "no-effect" },
  "max-new-tls-connections-per-cycle": { value: integer(1, 1, 1000), scope: "no-effect" },
  "always-show-logo": { value: yesOrNo("no"), scope: "no-effect" },
  "set-proc-title": { value: yesOrNo("yes"), scope: "no-effect" },
  "proc-title-template": { value: anything("{title} {listen-addr} {server-mode}"), scope: "no-effect" },
  "crash-log-enabled": { value: yesOrNo("yes"), scope: "no-effect" },
  "crash-memcheck-enabled": { value: yesOrNo("yes"), scope: "no-effect" },
  "ignore-warnings": { value: anything(), scope: "no-effect" },
  "extended-redis-compatibility": { value: yesOrNo("no"), scope: "no-effect" },

  // Details of features that kv lacks. The parameter that turns such a feature on is refused, or gets a warning.
  "array-slice-size": { value: integer(4096, 256, 65_536), scope: "no-effect" },
  "array-sparse-kmax": { value: integer(10, 0, 256), scope: "no-effect" },
  "array-sparse-kmin": { value: integer(5, 0, 256), scope: "no-effect" },
  "cluster-allow-pubsubshard-when-down": { value: yesOrNo("yes"), scope: "no-effect" },
  "cluster-allow-reads-when-down": { value: yesOrNo("no"), scope: "no-effect" },
  "cluster-allow-replica-migration": { value: yesOrNo("yes"), scope: "no-effect" },
  "cluster-announce-bus-port": { value: integer(0, 0, 65_535), scope: "no-effect" },
  "cluster-announce-human-nodename": { value: anything(), scope: "no-effect" },
  "cluster-blacklist-ttl": { value: anything("60"), scope: "no-effect" },
  "cluster-compatibility-sample-ratio": { value: integer(0, 0, 100), scope: "no-effect" },
  "cluster-config-save-behavior": { value: choice("sync", ["sync", "best-effort"]), scope: "no-effect" },
  "cluster-databases": { value: anything("1"), scope: "no-effect" },
  "cluster-link-sendbuf-limit": { value: size(0), scope: "no-effect" },
  "cluster-manual-failover-timeout": { value: integer(5000, 1), scope: "no-effect" },
  "cluster-migration-barrier": { value: integer(1), scope: "no-effect" },
  "cluster-node-timeout": { value: integer(15_000), scope: "no-effect" },
  "cluster-port": { value: anything("0"), scope: "no-effect" },
  "cluster-replica-no-failover": {
    value: yesOrNo("no"),
    scope: "no-effect",
    alias: "cluster-slave-no-failover",
  },
  "cluster-replica-validity-factor": {
    value: integer(10),
    scope: "no-effect",
    alias: "cluster-slave-validity-factor",
  },
  "cluster-require-full-coverage": { value: yesOrNo("yes"), scope: "no-effect" },
  "cluster-slot-migration-handoff-max-lag-bytes": { value: size(MIB), scope: "no-effect" },
  "cluster-slot-migration-log-max-len": { value: integer(1000), scope: "no-effect" },
  "cluster-slot-migration-write-pause-timeout": { value: integer(10_000), scope: "no-effect" },
  "cluster-slot-stats-enabled": { value: anything("no"), scope: "no-effect" },
  "commandlog-large-reply-max-len": { value: integer(128), scope: "no-effect" },
  "commandlog-large-request-max-len": { value: integer(128), scope: "no-effect" },
  "oom-score-adj-values": { value: anything("0 200 800"), scope: "no-effect" },
  "rdma-bind": { value: anything(), scope: "no-effect" },
  "rdma-completion-vector": { value: anything("-1"), scope: "no-effect" },
  "rdma-rx-size": { value: anything("1048576"), scope: "no-effect" },
  "slot-migration-max-failover-repl-bytes": { value: size(0), scope: "no-effect" },
  "syslog-facility": { value: anything("local0"), scope: "no-effect" },
  "syslog-ident": { value: anything("redis"), scope: "no-effect" },
  "tls-session-cache-size": { value: integer(20_480), scope: "no-effect" },
  "tls-session-cache-timeout": { value: integer(300), scope: "no-effect" },
  "vset-force-single-threaded-execution": { value: yesOrNo("no"), scope: "no-effect" },
} as const satisfies Record<string, Parameter>;

export type ParameterName = keyof typeof PARAMETERS;

/** A value for every parameter. */
export type Conf = { readonly [N in ParameterName]: (typeof PARAMETERS)[N]["value"]["default"] };

export const PARAMETER_NAMES = Object.keys(PARAMETERS) as readonly ParameterName[];

/** The row of a parameter, for code that treats all of them alike. */
export function parameterOf(name: ParameterName): Parameter {
  return PARAMETERS[name];
}

/** Each name and alias, with the name of its parameter. */
export const SPELLINGS: ReadonlyMap<string, ParameterName> = new Map(PARAMETER_NAMES.flatMap((name) => {
  const { alias } = parameterOf(name);
  return alias === undefined ? [[name, name]] : [[name, name], [alias, name]];
}));

export const DEFAULTS = Object.fromEntries(
  PARAMETER_NAMES.map((name) => [name, parameterOf(name).value.default]),
) as Conf;

/**
 * Whether this value turns on a feature that kv lacks: the parameter is one that kv ignores or refuses, and the value
 * is not the default or an equivalent of it.
 */
export function isUnmet(name: ParameterName, given: unknown): boolean {
  const { scope, value } = parameterOf(name);
  if (scope !== "ignored" && scope !== "refused") return false;
  const shown = value.text(given);
  const initial = value.text(value.default);
  return OFF.test(initial) ? !OFF.test(shown) : shown.toLowerCase() !== initial;
}
