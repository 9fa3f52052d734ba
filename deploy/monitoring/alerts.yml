# Alerts for Prometheus. Each job is one cluster. `critical` needs somebody now, `warning` within the day.
groups:
  - name: pushrail
    rules:
      - alert: PushrailNotScraped
        expr: absent(up{job=~"pushrail.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus knows no node, so no other alert works."
          runbook: runbook.md#monitor

      - alert: PushrailNodeDown
        expr: up{job=~"pushrail.*"} == 0 or pushrail_lease_remaining_seconds == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down, is cut off from the leader, or refuses the key of Prometheus."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailMajorityDown
        expr: avg by (job) (up{job=~"pushrail.*"}) <= 0.5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Half of the nodes of {{ $labels.job }} or more do not answer."
          runbook: runbook.md#lost-majority

      - alert: PushrailNoLeader
        # A leader that has lost its majority keeps its role, but not its lease.
        expr: max by (job) (pushrail_raft_is_leader * pushrail_lease_remaining_seconds) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} leads a majority."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailLeaderChangesOften
        expr: max by (job) (increase(pushrail_raft_leader_changes_total[15m])) > 8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps electing leaders. Look at network, disks and CPU."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailNodeBehind
        expr: pushrail_raft_applied_lag_entries > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not catch up with the log."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailClockWrong
        expr: abs(pushrail_clock_offset_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of node {{ $labels.node }} is wrong. With most clocks apart, nothing is accepted."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailPublishesFail
        expr: sum by (job) (rate(pushrail_publish_rejected_total{reason=~"NO_QUORUM|NODE_BUSY"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses events, since it is overloaded or has no majority."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailDeliveriesLate
        expr: pushrail_oldest_pending_age_seconds > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Deliveries of {{ $labels.instance }} have been due for a quarter of an hour."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailDeadLettersGrow
        expr: max by (job) (delta(pushrail_dead_letters[1h])) > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} got over 100 dead letters in an hour. See `pushrail dlq --help`."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailCredentialsLocked
        expr: pushrail_credentials{state="locked"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks a key of the key ring, so deliveries wait."
          runbook: runbook.md#change-the-configuration

      - alert: PushrailDiskSlow
        expr: histogram_quantile(0.99, rate(pushrail_raft_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes over 250 ms to sync."
          runbook: runbook.md#replace-a-node

      - alert: PushrailDiskFillsUp
        expr: predict_linear(pushrail_disk_free_bytes[6h], 86400) < pushrail_disk_reserve_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} reaches its reserve within a day."
          runbook: runbook.md#full-disk

      - alert: PushrailDiskFull
        expr: pushrail_disk_free_bytes < pushrail_disk_reserve_bytes
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has less free than its reserve."
          runbook: runbook.md#full-disk

      - alert: PushrailDiskReserveReached
        expr: max by (job) (pushrail_disk_reserve_reached) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses events until its disks have room."
          runbook: runbook.md#full-disk

      - alert: PushrailStatesDiffer
        expr: max by (job) (pushrail_state_mismatch) == 1
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} hold different states."
          runbook: runbook.md#damaged-data

      - alert: PushrailBackupOld
        # A restart sets the metric to 0, so this looks back.
        expr: time() - max by (job) (max_over_time(pushrail_backup_timestamp_seconds[26h])) > 25 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had no backup for over a day."
          runbook: runbook.md#backup

      - alert: PushrailAwaitsResume
        expr: max by (job) (pushrail_awaits_resume) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is restored, and sends nothing until it is resumed."
          runbook: runbook.md#complete-a-restored-cluster

      - alert: PushrailCertificateEnds
        expr: pushrail_certificate_end_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} certificate of {{ $labels.instance }} ends within 14 days."
          runbook: runbook.md#renew-certificates
