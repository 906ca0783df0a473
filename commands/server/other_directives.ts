/** The directives of Redis and Valkey that kv does not act on. A name may end in `*`. */

/** These guard data or access, so they stop the start. */
export const REFUSED: ReadonlyMap<string, string> = new Map(Object.entries({
  "rename-command": "kv cannot rename commands. To deny one, use a user line with -COMMAND",
  "tls-auth-clients-user": "a Redis client logs in with a password, not with its certificate",
  "sentinel": "every Redis port of kv answers as a Sentinel. See --peers and --sentinel-name",
  "cluster-enabled": "kv does not speak Redis Cluster's protocol. To shard, see --msn",
  "loadmodule": "kv has no modules",
  "import-mode": "keys always expire in kv",
  "unixsocketgroup": "give the socket's directory that group, and the setgid bit",
  "tls-ca-cert-dir": "put its certificates into one file, and name that in tls-ca-cert-file",
  "tls-key-file-pass": "remove the passphrase with openssl pkey",
}));

/** With such a value, a directive asks for nothing. */
export const OFF = /^(|no|off|0|no one)$/i;

/** kv lacks what these ask for, and works without it. */
export const MISSING = names(`
  syslog-enabled enable-debug-command enable-module-command
  enable-protected-configs oom-score-adj bind-source-addr socket-mark-id mptcp rdma-port tls-ciphers tls-ciphersuites
  tls-auto-reload-interval locale-collate supervised
`);

/** They tune Redis' snapshots, log, replication, encodings, allocator and threads. */
export const NEEDLESS = names(`
  save stop-writes-on-bgsave-error rdb* appendfsync no-appendfsync-on-rewrite aof* auto-aof-* sanitize-dump-payload
  repl-* replica-* slave-* min-replicas-max-lag min-slaves-max-lag
  dual-channel-replication-enabled propagation-error-behavior cluster-* slot-migration-* availability-zone
  hash-max-* hash-seed list-max-* list-compress-depth set-max-* zset-max-* stream-* hll-sparse-max-bytes array-* vset-*
  active* lazyfree-* jemalloc-bg-thread disable-thp oom-score-adj-values lfu-* maxmemory-samples maxmemory-clients
  maxmemory-eviction-tenacity key-memory-histograms
  hz dynamic-hz io-threads* events-per-io-thread lookahead prefetch-batch-max-size server-cpulist server_cpulist bio*
  bgsave* tcp-backlog max-new-* client-output-buffer-limit client-query-buffer-limit proto-max-bulk-len rdma-*
  lua-* busy-reply-threshold shutdown-* extended-redis-compatibility
  always-show-logo set-proc-title proc-title-template crash-* ignore-warnings hide-user-data-from-log log-format
  log-timestamp-format syslog-* slowlog-entry-* commandlog-*
  tls-client-* tls-cluster tls-dh-params-file tls-prefer-server-ciphers tls-session-*
`);

function names(list: string): RegExp {
  return new RegExp(`^(${list.trim().replaceAll("*", "[\\w-]*").split(/\s+/).join("|")})$`);
}
