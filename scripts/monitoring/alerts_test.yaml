# Run by promtool test rules: each alert fires when it should, and not otherwise.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster
    interval: 15s
    input_series:
      - { series: 'up{job="kv",instance="a"}', values: "1x80" }
      - { series: 'kv_info{instance="a"}', values: "1x80" }
      - { series: 'kv_cluster_slots{instance="a",state="served"}', values: "137x80" }
      - { series: 'kv_cluster_slots{instance="a",state="unserved"}', values: "0x80" }
      - { series: 'kv_cluster_slots{instance="a",state="too-few-copies"}', values: "0x80" }
      - { series: 'kv_follower_catch_up_seconds{instance="a",follower="c"}', values: "0.5x80" }
      - { series: 'kv_disk_free_bytes{instance="a"}', values: "9e9x80" }
      - { series: 'kv_disk_reserve_bytes{instance="a"}', values: "1e8x80" }
      - { series: 'kv_certificate_expires_seconds{instance="a"}', values: "9e9x80" }
    alert_rule_test:
      - { eval_time: 15m, alertname: KvKeysUnavailable, exp_alerts: [] }
      - { eval_time: 15m, alertname: KvNoActiveMaster, exp_alerts: [] }
      - { eval_time: 15m, alertname: KvServerDown, exp_alerts: [] }
      - { eval_time: 15m, alertname: KvTooFewCopies, exp_alerts: [] }
      - { eval_time: 15m, alertname: KvFollowerFarBehind, exp_alerts: [] }
      - { eval_time: 15m, alertname: KvDiskFillsUp, exp_alerts: [] }
      - { eval_time: 15m, alertname: KvCertificateEnds, exp_alerts: [] }
  - name: everything fails
    interval: 15s
    input_series:
      - { series: 'up{job="kv",instance="b"}', values: "0x80" }
      - { series: 'kv_cluster_slots{instance="a",state="unserved"}', values: "51x80" }
      - { series: 'kv_cluster_slots{instance="a",state="too-few-copies"}', values: "7x80" }
      - { series: 'kv_follower_catch_up_seconds{instance="a",follower="c"}', values: "75x80" }
      - { series: 'kv_disk_free_bytes{instance="a"}', values: "2e8x80" }
      - { series: 'kv_disk_reserve_bytes{instance="a"}', values: "1e8x80" }
      - { series: 'kv_event_loop_delay_seconds{instance="a"}', values: "0.5x80" }
      - { series: 'kv_certificate_expires_seconds{instance="a"}', values: "87300x80" }
      - { series: 'kv_log_sync_duration_seconds_bucket{instance="a",le="0.1"}', values: "0x80" }
      - { series: 'kv_log_sync_duration_seconds_bucket{instance="a",le="0.25"}', values: "0+10x80" }
      - { series: 'kv_log_sync_duration_seconds_bucket{instance="a",le="+Inf"}', values: "0+10x80" }
    alert_rule_test:
      - eval_time: 15m
        alertname: KvKeysUnavailable
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations: { summary: "51 slots cannot be read or written" }
      - eval_time: 15m
        alertname: KvServerDown
        exp_alerts:
          - exp_labels: { severity: ticket, job: kv, instance: b }
            exp_annotations: { summary: "b is down or cannot be scraped" }
      - eval_time: 15m
        alertname: KvFollowerFarBehind
        exp_alerts:
          - exp_labels: { severity: ticket, follower: c }
            exp_annotations: {
              summary: "If another replica fails, writes pause for 1m 15s while c catches up",
            }
      - eval_time: 15m
        alertname: KvTooFewCopies
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations: { summary: "7 slots have fewer in-sync replicas than the replication factor" }
      - eval_time: 16m
        alertname: KvDiskFillsUp
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: "a is low on disk space, and may refuse writes within a day"
      - eval_time: 15m
        alertname: KvSlowDisk
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: { summary: "The p99 fsync latency of a is above 100 ms" }
      - eval_time: 15m
        alertname: KvOverloaded
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: {
              summary: "a has waiting clients, stalls or lapsed leases: it needs more CPU or memory",
            }
      - eval_time: 15m
        alertname: KvCertificateEnds
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: { summary: "The certificate or CA of a expires in 1d 0h 0m 0s" }
  - name: memory fills up
    interval: 1m
    input_series:
      - { series: 'kv_memory_used_bytes{instance="a"}', values: "50x9 95x9 100x9" }
      - { series: 'kv_memory_limit_bytes{instance="a"}', values: "100x29" }
    alert_rule_test:
      - { eval_time: 9m, alertname: KvMemoryFillsUp, exp_alerts: [] }
      - { eval_time: 19m, alertname: KvOutOfMemory, exp_alerts: [] }
      - eval_time: 19m
        alertname: KvMemoryFillsUp
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: { summary: "a has used 95% of its memory budget" }
      - eval_time: 25m
        alertname: KvOutOfMemory
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations: { summary: "a is out of memory, and refuses writes that add data" }
  - name: one machine is cut off and has lost its vote, and later the other agrees that writes have stopped
    interval: 1m
    input_series:
      - { series: 'kv_cluster_verdict{instance="a",state="unavailable"}', values: "0x15 1x5" }
      - { series: 'kv_cluster_verdict{instance="b",state="unavailable"}', values: "1x20" }
      - { series: 'kv_cluster_problems{instance="a",kind="links"}', values: "1x20" }
      - { series: 'kv_cluster_problems{instance="a",kind="disks"}', values: "0x9 1x2 0x8" }
      - { series: 'kv_cluster_voters{instance="a",state="missing"}', values: "1x20" }
      - { series: 'kv_cluster_voters{instance="b",state="missing"}', values: "3x20" }
    alert_rule_test:
      - { eval_time: 12m, alertname: KvUnavailable, exp_alerts: [] }
      - eval_time: 12m
        alertname: KvDegraded
        exp_alerts:
          - exp_labels: { severity: ticket, kind: links }
            exp_annotations:
              summary: "The cluster has a problem of the kind links, and may not survive a failure. See kv status"
      - eval_time: 12m
        alertname: KvVoterMissing
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "1 voting machines are missing. Without a majority of them, nothing fails over"
      - eval_time: 18m
        alertname: KvUnavailable
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations: { summary: "Some keys cannot be read or written. kv status says why" }
  - name: no active master
    interval: 15s
    input_series:
      - { series: 'kv_info{instance="a"}', values: "1x80" }
    alert_rule_test:
      - eval_time: 15m
        alertname: KvNoActiveMaster
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "No master is active. Reads and writes continue, but there is no failover"
  - name: no backup was ever made, then one is 25 hours old, then too old
    interval: 1m
    input_series:
      - { series: 'kv_info{instance="a"}', values: "1x80" }
      - { series: 'kv_backup_last_success_seconds{instance="b"}', values: "_x20 -90000x60" }
    alert_rule_test:
      - eval_time: 16m
        alertname: KvBackupMissing
        exp_alerts: &missing
          - exp_labels: { severity: ticket }
            exp_annotations: { summary: "No backup has succeeded in the last 26 hours" }
      - { eval_time: 70m, alertname: KvBackupMissing, exp_alerts: [] }
      - { eval_time: 76m, alertname: KvBackupMissing, exp_alerts: *missing }
  - name: a front end in trouble, and one with a client's errors and a single restart
    interval: 15s
    input_series:
      - { series: 'kv_redis_errors_total{instance="a",code="TRYAGAIN"}', values: "0+5x80" }
      - { series: 'kv_redis_errors_total{instance="b",code="WRONGTYPE"}', values: "0+5x80" }
      - { series: 'kv_redis_command_duration_seconds_bucket{instance="a",le="0.5"}', values: "0+1x80" }
      - { series: 'kv_redis_command_duration_seconds_bucket{instance="a",le="1"}', values: "0+9x80" }
      - { series: 'kv_redis_command_duration_seconds_bucket{instance="a",le="+Inf"}', values: "0+9x80" }
      - { series: 'kv_redis_connections_refused_total{instance="a"}', values: "0x80" }
      - { series: 'kv_redis_connections_evicted_total{instance="a"}', values: "0x40 1x40" }
      - { series: 'process_start_time_seconds{instance="a",job="kv"}', values: "0+15x80" }
      - { series: 'process_start_time_seconds{instance="b",job="kv"}', values: "0x40 600x40" }
    alert_rule_test:
      - eval_time: 15m
        alertname: KvRedisCommandsFail
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations: { summary: "Redis commands at a fail because of the cluster" }
      - eval_time: 15m
        alertname: KvRedisSlow
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: { summary: "The p99 latency of Redis commands at a is above 500 ms" }
      - eval_time: 15m
        alertname: KvRedisDropsClients
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: { summary: "a has refused or closed Redis connections at a limit" }
      - eval_time: 15m
        alertname: KvRestarts
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: kv }
            exp_annotations: { summary: "a restarts again and again: see its log and its memory" }
  - name: a front end at its limits, and one that was there long ago
    interval: 1m
    input_series:
      - { series: 'kv_redis_connections{instance="a"}', values: "95x20" }
      - { series: 'kv_redis_connections{instance="b"}', values: "95x2 50x18" }
      - { series: 'kv_redis_connections_limit{instance="a"}', values: "100x20" }
      - { series: 'kv_redis_connections_limit{instance="b"}', values: "100x20" }
      - { series: 'kv_redis_limit_refusals_total{instance="a",limit="value"}', values: "0x10 1x10" }
      - { series: 'kv_redis_limit_refusals_total{instance="b",limit="value"}', values: "0 1x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: KvRedisManyClients
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations: { summary: "a has 95% of the Redis connections that it takes" }
      - eval_time: 15m
        alertname: KvRedisRefusesCommands
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, limit: value }
            exp_annotations: { summary: "a has refused Redis commands at its value limit" }
  - name: an archive that falls behind, loses an object, and then has no archiver
    interval: 1m
    input_series:
      - { series: 'kv_archive_age_seconds{instance="a"}', values: "1x5 60+60x5 stale" }
      - { series: 'kv_archive_damaged{instance="a"}', values: "0x5 1x5 stale" }
      - { series: 'kv_archive_warnings{instance="a"}', values: "0x5 1x5 stale" }
      - { series: 'kv_archive_running{instance="a"}', values: "1x11 stale" }
      - { series: 'kv_archive_running{instance="b"}', values: "0x20" }
    alert_rule_test:
      - { eval_time: 5m, alertname: KvArchiveBehind, exp_alerts: [] }
      - { eval_time: 5m, alertname: KvArchiveDamaged, exp_alerts: [] }
      - { eval_time: 5m, alertname: KvArchiveNeedsAttention, exp_alerts: [] }
      - { eval_time: 10m, alertname: KvArchiveStopped, exp_alerts: [] }
      - eval_time: 10m
        alertname: KvArchiveNeedsAttention
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The archive has trouble with its store, its bases, its retention or a clock. kv status says which"
      - eval_time: 10m
        alertname: KvArchiveBehind
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations: { summary: "The last moment in the archive is 5m 0s old. kv status says why" }
      - eval_time: 10m
        alertname: KvArchiveDamaged
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "The archive has lost an object. kv archive verify names the moments that are gone"
      - eval_time: 16m
        alertname: KvArchiveStopped
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Nothing is archived: no master with an archive is active, or the archive has another history"
  - name: a short seal, and later one that a killed export has left
    interval: 15s
    input_series:
      - { series: 'kv_cluster_problems{instance="a",kind="seal"}', values: "0 1 0x5 1x20" }
    alert_rule_test:
      - { eval_time: 15s, alertname: KvMoveUnfinished, exp_alerts: [] }
      - { eval_time: 1m, alertname: KvMoveUnfinished, exp_alerts: [] }
      - eval_time: 3m
        alertname: KvMoveUnfinished
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "An export has sealed the cluster against writes, and has not finished. kv admin unseal calls it off"
  - name: the servers die one after the other
    interval: 1m
    input_series:
      - { series: 'up{job="kv",instance="a"}', values: "1x2 0x20" }
      - { series: 'up{job="kv",instance="b"}', values: "1x10 0x12" }
    alert_rule_test:
      - { eval_time: 9m, alertname: KvAllServersDown, exp_alerts: [] }
      - { eval_time: 13m, alertname: KvNoTargets, exp_alerts: [] }
      - eval_time: 13m
        alertname: KvAllServersDown
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "No server can be scraped: all are down, or Prometheus cannot reach or trust them"
  - name: the servers vanish from the service discovery
    interval: 1m
    input_series:
      - { series: 'up{job="kv",instance="a"}', values: "1x5 stale" }
      - { series: 'up{job="other",instance="b"}', values: "1x20" }
    alert_rule_test:
      - { eval_time: 5m, alertname: KvNoTargets, exp_alerts: [] }
      - eval_time: 9m
        alertname: KvNoTargets
        exp_alerts:
          - exp_labels: { severity: page, job: kv }
            exp_annotations:
              summary: "Prometheus knows no server: all are gone from its service discovery, or the job has another name"
  - name: faults that last
    interval: 1m
    input_series:
      - { series: 'kv_troubles{instance="a",trouble="files-gone"}', values: "1x20" }
      - { series: 'kv_troubles{instance="a",trouble="checkpoints"}', values: "0x20" }
      - { series: 'kv_troubles{instance="b",trouble="zookeeper"}', values: "1x20" }
      # It expires in the fifth minute, and is renewed in the thirteenth.
      - { series: 'kv_certificate_expires_seconds{instance="c"}', values: "270x4 stale _x7 9e9x7" }
    alert_rule_test:
      - eval_time: 2m
        alertname: KvWritesAtRisk
        exp_alerts:
          - exp_labels: { severity: page, instance: a, trouble: files-gone }
            exp_annotations:
              summary: "a cannot store its data (files-gone). See kv status before you restart it"
      - eval_time: 6m
        alertname: KvTrouble
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b, trouble: zookeeper }
            exp_annotations: { summary: "b has a lasting fault (zookeeper). kv status and its log say why" }
      - { eval_time: 4m, alertname: KvCertificateExpired, exp_alerts: [] }
      - eval_time: 12m
        alertname: KvCertificateExpired
        exp_alerts:
          - exp_labels: { severity: page, instance: c }
            exp_annotations:
              summary: "A certificate of c has expired, so new connections fail. Renew all servers at once"
      - { eval_time: 15m, alertname: KvCertificateExpired, exp_alerts: [] }
