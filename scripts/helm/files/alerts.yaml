# Prometheus alerting rules. Each says what is wrong; kv status and the console say what to do.
groups:
  - name: kv
    rules:
      # All other rules need a server that answers.
      - alert: KvAllServersDown
        expr: max(up{job="kv"}) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No server can be scraped: all are down, or Prometheus cannot reach or trust them"
      - alert: KvNoTargets
        expr: absent(up{job="kv"})
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Prometheus knows no server: all are gone from its service discovery, or the job has another name"
      - alert: KvKeysUnavailable
        expr: max(kv_cluster_slots{state="unserved"}) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} slots cannot be read or written"
      # A server that is cut off finds the cluster unavailable. So this needs all servers that Prometheus reaches to agree.
      - alert: KvUnavailable
        expr: min(kv_cluster_verdict{state="unavailable"}) == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some keys cannot be read or written. kv status says why"
      - alert: KvMoveUnfinished
        expr: max(kv_cluster_problems{kind="seal"}) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "An export has sealed the cluster against writes, and has not finished. kv admin unseal calls it off"
      - alert: KvDegraded
        expr: max by (kind) (kv_cluster_problems) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The cluster has a problem of the kind {{ $labels.kind }}, and may not survive a failure. See kv status"
      - alert: KvWritesAtRisk
        expr: kv_troubles{trouble=~"files-gone|log-gone|checkpoints"} == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot store its data ({{ $labels.trouble }}). See kv status before you restart it"
      - alert: KvTrouble
        expr: kv_troubles{trouble!~"files-gone|log-gone|checkpoints|certificate-expired"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has a lasting fault ({{ $labels.trouble }}). kv status and its log say why"
      - alert: KvVoterMissing
        expr: min(kv_cluster_voters{state="missing"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} voting machines are missing. Without a majority of them, nothing fails over"
      - alert: KvNoActiveMaster
        expr: absent(kv_cluster_slots) and on() count(kv_info) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No master is active. Reads and writes continue, but there is no failover"
      - alert: KvServerDown
        expr: up{job="kv"} == 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped"
      - alert: KvTooFewCopies
        expr: max(kv_cluster_slots{state="too-few-copies"}) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} slots have fewer in-sync replicas than the replication factor"
      - alert: KvFollowerFarBehind
        expr: max by (follower) (kv_follower_catch_up_seconds) > 10
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "If another replica fails, writes pause for {{ $value | humanizeDuration }} while {{ $labels.follower }} catches up"
      - alert: KvDiskFillsUp
        expr: |
          kv_disk_free_bytes < 3 * kv_disk_reserve_bytes
          or predict_linear(kv_disk_free_bytes[6h], 86400) < kv_disk_reserve_bytes
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is low on disk space, and may refuse writes within a day"
      - alert: KvMemoryFillsUp
        expr: kv_memory_used_bytes / kv_memory_limit_bytes > 0.9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its memory budget"
      - alert: KvOutOfMemory
        expr: kv_memory_used_bytes >= kv_memory_limit_bytes
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is out of memory, and refuses writes that add data"
      - alert: KvSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(kv_log_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 fsync latency of {{ $labels.instance }} is above 100 ms"
      - alert: KvOverloaded
        expr: >-
          increase(kv_promises_lapsed_total[15m]) > 100 or kv_event_loop_delay_seconds > 0.3
          or rate(kv_overload_seconds_total[2m]) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has waiting clients, stalls or lapsed leases: it needs more CPU or memory"
      - alert: KvRedisCommandsFail
        expr: sum by (instance) (rate(kv_redis_errors_total{code=~"TRYAGAIN|UNKNOWN"}[2m])) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Redis commands at {{ $labels.instance }} fail because of the cluster"
      - alert: KvRedisSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(kv_redis_command_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 latency of Redis commands at {{ $labels.instance }} is above 500 ms"
      - alert: KvRedisDropsClients
        expr: increase(kv_redis_connections_refused_total[10m]) + increase(kv_redis_connections_evicted_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has refused or closed Redis connections at a limit"
      - alert: KvRedisManyClients
        expr: kv_redis_connections / kv_redis_connections_limit > 0.9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the Redis connections that it takes"
      - alert: KvRedisRefusesCommands
        expr: increase(kv_redis_limit_refusals_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has refused Redis commands at its {{ $labels.limit }} limit"
      - alert: KvRestarts
        expr: changes(process_start_time_seconds{job="kv"}[30m]) > 2
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} restarts again and again: see its log and its memory"
      - alert: KvCertificateEnds
        expr: kv_certificate_expires_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The certificate or CA of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      # Prometheus refuses an expired certificate too, so the last date that it has read counts.
      - alert: KvCertificateExpired
        expr: |
          last_over_time(kv_certificate_expires_seconds[1h]) < time()
          or ignoring (trouble) kv_troubles{trouble="certificate-expired"} == 1
        labels: { severity: page }
        annotations:
          summary: "A certificate of {{ $labels.instance }} has expired, so new connections fail. Renew all servers at once"
      - alert: KvArchiveBehind
        expr: min(kv_archive_age_seconds) > 60
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The last moment in the archive is {{ $value | humanizeDuration }} old. kv status says why"
      - alert: KvArchiveStopped
        expr: max(kv_archive_running) == 0 or max(kv_archive_refused) == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Nothing is archived: no master with an archive is active, or the archive has another history"
      - alert: KvArchiveDamaged
        expr: max(kv_archive_damaged) == 1
        labels: { severity: ticket }
        annotations:
          summary: "The archive has lost an object. kv archive verify names the moments that are gone"
      - alert: KvArchiveNeedsAttention
        expr: max(kv_archive_warnings) > 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The archive has trouble with its store, its bases, its retention or a clock. kv status says which"
      # The backup job of commands/manual/tasks/back-up.md exports this metric. Remove the rule if you monitor backups another way.
      - alert: KvBackupMissing
        expr: count(kv_info) unless on() (time() - max_over_time(kv_backup_last_success_seconds[26h]) < 26 * 3600)
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "No backup has succeeded in the last 26 hours"
