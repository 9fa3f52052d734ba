# Prometheus alerts. Each job is one cluster. Act on a `critical` alert immediately, and on a `warning` within a day.
groups:
  - name: pushrail
    rules:
      - alert: PushrailNotScraped
        expr: absent(up{job=~"pushrail.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no Pushrail targets, so no other alert can fire."
          runbook: runbook.md#monitor

      - alert: PushrailNodeDown
        expr: >-
          up{job=~"pushrail.*"} == 0
          or (pushrail_lease_remaining_seconds == 0 unless on (job, instance) pushrail_node_withdrawn == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down, cannot reach the leader, or rejects Prometheus's API key."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailMemberMissing
        # PushrailNodeDown ends when a target disappears. This rule has a range instead of `for`, to follow it at once.
        expr: >-
          min by (job, peer) (min_over_time(pushrail_peer_unreachable[2m])) == 1
          and on (job) max by (job) (pushrail_members) > count by (job) (up{job=~"pushrail.*"})
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.job }} responds to no other node, and a target is missing."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailMemberNotScraped
        # No node is its own peer, so a node that is a peer of every scraped node is not one of them.
        expr: >-
          count by (job, peer) (pushrail_peer_round_trip_seconds > 0)
          == on (job) group_left () count by (job) (pushrail_members > 0)
          and on (job) max by (job) (pushrail_members) > count by (job) (up{job=~"pushrail.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.job }} is running, but Prometheus does not scrape it."
          runbook: runbook.md#monitor

      - alert: PushrailMajorityDown
        expr: >-
          avg by (job) (up{job=~"pushrail.*"}) <= 0.5
          or max by (job) (pushrail_members_live / (pushrail_members > 0)) <= 0.5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "At least half of the nodes of {{ $labels.job }} are not responding."
          runbook: runbook.md#lost-majority

      - alert: PushrailNoLeader
        # A leader that has lost its majority still reports itself as the leader, so also require a valid lease.
        expr: max by (job) (pushrail_raft_is_leader * pushrail_lease_remaining_seconds) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader that can reach a majority of the nodes."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailLeaderChangesOften
        expr: max by (job) (increase(pushrail_raft_leader_changes_total[15m])) > 8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} changes its leader frequently. Check the network, disks and CPU."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailNodeWithdrawn
        # The average ignores one short withdrawal, and keeps the alert firing while the node returns on trial.
        expr: avg_over_time(pushrail_node_withdrawn[5m]) > 0.25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has given up its work because of the fault {{ $labels.cause }}."
          runbook: runbook.md#a-node-is-half-broken

      - alert: PushrailNodeFaulty
        expr: >-
          avg_over_time(pushrail_node_fault[5m]) > 0.25
          unless on (job, instance) max_over_time(pushrail_node_withdrawn[5m]) == 1
          unless (
            pushrail_node_fault{cause="outbound_network"}
            and on (job) max_over_time(pushrail_auto_disable_paused[5m]) == 1
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has the fault {{ $labels.cause }}, and the other nodes cannot take over."
          runbook: runbook.md#a-node-is-half-broken

      - alert: PushrailOutboundNetworkDown
        # The range keeps the alert firing while the leader changes.
        expr: max by (job) (max_over_time(pushrail_auto_disable_paused[2m])) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            Automatic disabling is paused in {{ $labels.job }}, because nodes cannot connect to destinations:
            {{- range printf "max_over_time(pushrail_node_fault{job=%q, cause='outbound_network'}[5m]) == 1"
            $labels.job | query | sortByLabel "instance" }} {{ .Labels.instance }}{{ end }}.
          runbook: runbook.md#a-node-is-half-broken

      - alert: PushrailAttemptsFail
        # The minimum rate ignores a few retries on an idle node. The cause is not a label, because a change of the
        # most frequent cause would restart the alert.
        expr: >-
          (sum by (job, instance) (rate(pushrail_attempts_total{outcome="failed"}[3m])) > 0.1)
          / sum by (job, instance) (rate(pushrail_attempts_total[3m])) > 0.9
          unless on (job, instance) max_over_time(pushrail_node_withdrawn[5m]) == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: >-
            Over 90% of the attempts on {{ $labels.instance }} fail.
            {{- range printf "topk(1, sum by (cause) (rate(pushrail_attempts_total{job=%q, instance=%q}[3m])))"
            $labels.job $labels.instance | query }} The most frequent cause is {{ .Labels.cause }}.{{ end }}
          runbook: runbook.md#a-node-is-half-broken

      - alert: PushrailPeerLinkBroken
        # Both ends must have a working link to some node. PushrailNodeDown reports a node that is dead or cut off.
        expr: >-
          pushrail_peer_unreachable == 1
          and on (job, peer) pushrail_peer_unreachable == 0
          and on (job, instance) pushrail_members_live > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach node {{ $labels.peer }}, although another node can."
          runbook: runbook.md#the-network-is-slow-or-broken

      - alert: PushrailPeerLinkSlow
        expr: max by (job, instance) (pushrail_peer_round_trip_seconds) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Round trips from {{ $labels.instance }} to other nodes take up to {{ $value | humanizeDuration }}.
            {{- range printf "topk(1, pushrail_peer_round_trip_seconds{job=%q, instance=%q})"
            $labels.job $labels.instance | query }} The slowest link is to node {{ .Labels.peer }}.{{ end }}
          runbook: runbook.md#the-network-is-slow-or-broken

      - alert: PushrailNodeBehind
        expr: pushrail_raft_applied_lag_entries > 1000 unless on (job, instance) pushrail_node_withdrawn == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than 1,000 entries behind in applying the Raft log."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailClockWrong
        expr: abs(pushrail_clock_offset_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of node {{ $labels.node }} is off by over 5 s. Writes fail unless most clocks agree."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailPublishesFail
        expr: sum by (job) (rate(pushrail_publish_rejected_total{reason=~"NO_QUORUM|NODE_BUSY"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is rejecting events because it is overloaded or has no majority."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailDeliveriesLate
        expr: pushrail_oldest_pending_age_seconds > 900
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Deliveries on {{ $labels.instance }} are more than 15 minutes overdue."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailDeadLettersGrow
        expr: max by (job) (delta(pushrail_dead_letters[1h])) > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has over 100 more dead letters than an hour ago. See `pushrail dlq --help`."
          runbook: runbook.md#check-the-cluster

      - alert: PushrailCredentialsLocked
        expr: pushrail_credentials{state="locked"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot decrypt some credentials, which blocks deliveries. Check its key ring."
          runbook: runbook.md#change-the-configuration

      - alert: PushrailDiskSlow
        expr: histogram_quantile(0.99, rate(pushrail_raft_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the disk syncs on {{ $labels.instance }} take over 250 ms."
          runbook: runbook.md#a-node-is-half-broken

      - alert: PushrailDiskFillsUp
        expr: predict_linear(pushrail_disk_free_bytes[6h], 86400) < pushrail_disk_reserve_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Free disk space on {{ $labels.instance }} is predicted to fall below the reserve within a day."
          runbook: runbook.md#full-disk

      - alert: PushrailDiskFull
        expr: pushrail_disk_free_bytes < pushrail_disk_reserve_bytes
        labels: {severity: critical}
        annotations:
          summary: "Free disk space on {{ $labels.instance }} is below the reserve."
          runbook: runbook.md#full-disk

      - alert: PushrailDiskReserveReached
        expr: max by (job) (pushrail_disk_reserve_reached) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is rejecting events until more disk space is free."
          runbook: runbook.md#full-disk

      - alert: PushrailStatesDiffer
        expr: max by (job) (pushrail_state_mismatch) == 1
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} have different data: their state digests do not match."
          runbook: runbook.md#damaged-data

      - alert: PushrailSnapshotDoesNotFit
        # The range keeps the alert firing between two offers of a snapshot.
        expr: max_over_time(pushrail_snapshot_missing_bytes[5m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanize1024 }}B more disk space to catch up."
          runbook: runbook.md#a-snapshot-does-not-fit

      - alert: PushrailErasureLate
        expr: pushrail_erasure_overdue_seconds > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Erased {{ $labels.kind }} are still on the disk of {{ $labels.instance }} after the deadline."
          runbook: runbook.md#erasure-is-late

      - alert: PushrailComparisonLate
        expr: max by (job) (pushrail_verification_overdue_seconds) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} have not compared their states on time."
          runbook: runbook.md#comparison-is-late

      - alert: PushrailScrubLate
        expr: pushrail_scrub_overdue_seconds > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not checked all of its files for damage on time."
          runbook: runbook.md#scrub-is-late

      - alert: PushrailRetentionLate
        expr: max by (job) (pushrail_retention_overdue_seconds) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has not deleted expired data on time."
          runbook: runbook.md#retention-is-late

      - alert: PushrailSealingLate
        expr: pushrail_state_unsealed_eras > 0
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had a finished era that is not sealed for 12 hours."
          runbook: runbook.md#sealing-is-late

      - alert: PushrailEmailFails
        # A few wrong addresses do not raise this alert, as long as the server accepts other emails.
        expr: >-
          sum by (job) (increase(pushrail_emails_total{outcome=~"retried|failed"}[2h])) > 2.5
          unless sum by (job) (increase(pushrail_emails_total{outcome="sent"}[2h])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot send emails to tenants' contacts."
          runbook: runbook.md#email-fails

      - alert: PushrailBackupOld
        # A restart resets the backup timestamp to 0, so this rule uses the metric's maximum over the last 26 hours.
        expr: time() - max by (job) (max_over_time(pushrail_backup_timestamp_seconds[26h])) > 25 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had no backup for over a day."
          runbook: runbook.md#backup

      - alert: PushrailAwaitsResume
        # Until the cluster is resumed, this is the only metric that it returns to an API key from before the restore.
        expr: max by (job) (pushrail_awaits_resume) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} was restored, and delivers nothing until you resume it."
          runbook: runbook.md#complete-a-restored-cluster

      - alert: PushrailCertificateEnds
        expr: pushrail_certificate_end_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} certificate of {{ $labels.instance }} expires within 14 days."
          runbook: runbook.md#renew-certificates
