# Alerts on Quorate itself. Nodes store their own metrics, so you don't need to scrape them.
#
#   quorate rules apply quorate.yml hosts.yml
#
# Each runbook_url is a file of the Debian package. docs/operate/runbooks/README.md says how to get clickable links.

groups:
  - name: quorate
    interval: 15s
    rules:
      - alert: QuorateNodeSilent
        # The node reported in the last hour, but not in the last minute, and wasn't removed.
        expr: |
          group by (instance) (last_over_time(quorate_format_level[1h]))
            unless group by (instance) (last_over_time(quorate_format_level[1m]))
            unless on (instance) (
              count_values by (instance) ("node", last_over_time(quorate_node_id[1h]))
                and on (node) max_over_time(quorate_node_removed[1h]) == 1
            )
        labels:
          severity: critical
        annotations:
          summary: Quorate node {{ $labels.instance }} is not reporting
          description: The node has stored no metrics for a minute. Restart or replace it before another node fails.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateNodeSilent"

      - alert: QuorateLinkDown
        # Both ends must have reported in the last minute. `for` is longer, so a dead node raises only QuorateNodeSilent.
        expr: |
          max by (from, to) (
            last_over_time(quorate_link_last_change_timestamp_seconds[1m]) and last_over_time(quorate_link_up[1m]) == 0
          )
            and on (to) count_values("to", last_over_time(quorate_node_id[1m]))
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The link from node {{ $labels.from }} to node {{ $labels.to }} has been down since {{ $value | humanizeTimestamp }}
          description: Both nodes are running. Check the firewall and the route to the gRPC port of the node that the link leads to.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateLinkDown"

      - alert: QuorateLinkSlow
        expr: |
          max by (from, to) (
            last_over_time(quorate_link_last_change_timestamp_seconds[1m]) and last_over_time(quorate_link_slow[1m]) == 1
          )
            and on (to) count_values("to", last_over_time(quorate_node_id[1m]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The link from node {{ $labels.from }} to node {{ $labels.to }} has been slow since {{ $value | humanizeTimestamp }}
          description: Leaders move away from slow links. `quorate cluster status` shows the round trip.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateLinkSlow"

      - alert: QuorateHealingBlocked
        # Only the leader of the meta group reports more than 0. `max` keeps the alert when the leader changes.
        expr: max(last_over_time(quorate_healing_blocked_nodes[1m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The replicas of a node that is down can't be rebuilt
          description: Its shards have one copy fewer until you act. `quorate cluster status` gives the reason.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateHealingBlocked"

      - alert: QuorateBackupTooOld
        # The time of the last success is 0 without a backup. A first one of a large cluster gets an hour.
        expr: |
          time() - max(quorate_backup_last_success_timestamp_seconds) > 2 * max(quorate_backup_interval_seconds > 0)
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: The cluster has no recent backup
          description: A restore would lose all that came after the newest one. `quorate backup status` gives the reason.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateBackupTooOld"

      - alert: QuorateBackupsStopped
        # An hour is enough to restart all nodes with a new store.
        expr: max(quorate_backup_stopped) > 0
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: The cluster's backups have stopped
          description: A node lacks the store or the schedule that the cluster has used. `quorate backup status` gives the reason.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateBackupsStopped"

      - alert: QuorateArchiveBehind
        # Data waits for the next backup. One replica that lags says nothing about its group.
        expr: |
          max by (signal) (min by (signal, group) (quorate_archive_overdue_seconds))
            > 2 * scalar(max(quorate_backup_interval_seconds))
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: Archiving of {{ $labels.signal }} is behind
          description: The nodes keep data beyond its local retention, so their disks fill. `quorate backup status` gives the reason.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateArchiveBehind"

      - alert: QuorateArchiveObjectLost
        # A query may meet a damaged object weeks before a backup reads it back.
        expr: max(quorate_archive_lost_items) > 0 or sum(increase(quorate_archive_lost_reads_total[1h])) > 0
        labels:
          severity: critical
        annotations:
          summary: Archived data is missing or damaged
          description: The store had its only copy, and queries that need it fail. `quorate archive status` lists it.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateArchiveObjectLost"

      - alert: QuorateArchiveReadsFail
        # A store fails a request now and then, which is repeated.
        expr: |
          rate(quorate_archive_failed_requests_total[10m]) > 0.1 * rate(quorate_archive_requests_total[10m])
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.instance }} can't read the archive
          description: Requests to the store fail, and so do queries of archived data. Recent data is not affected.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateArchiveReadsFail"

      - alert: QuorateReplicaDamaged
        # A repair that can proceed needs no operator, unless it doesn't end.
        expr: quorate_damaged_replicas_blocked > 0 or (quorate_damaged_replicas > 0 and quorate_damaged_replicas offset 6h > 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Node {{ $labels.instance }} has damaged data that isn't being repaired
          description: Don't wipe any node yet. `quorate cluster status` names the shard, and what the repair waits for.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateReplicaDamaged"

      - alert: QuorateMajorityLost
        expr: max by (group) (quorate_group_quorum_lost) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has lost its quorum
          description: Writes to this group get 503 until enough of its nodes are back. Senders retry.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateMajorityLost"

      - alert: QuorateDiskReserveReached
        expr: quorate_disk_reserve_reached == 1
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: The node has no room for writes, and they fail if most replicas have none. Add disk space, or delete data.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateDiskReserveReached"

      # Disks of equal size reach their reserve together. Then all writes are refused, so this alert
      # fires earlier.
      - alert: QuorateDiskReserveNear
        expr: quorate_disk_headroom_bytes < 1024 * 1024 * 1024
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left before its reserve
          description: If most nodes reach their reserve, all writes are refused. Add disk space.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateDiskReserveNear"

      - alert: QuorateDiskStalls
        expr: increase(quorate_disk_stalls_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} has stalled
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateDiskStalls"

      - alert: QuorateDiskSlow
        expr: rate(quorate_log_sync_seconds_sum[5m]) / rate(quorate_log_sync_seconds_count[5m]) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} per fsync
          description: If another node fails, the failover will take seconds, and every write will wait for this disk.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateDiskSlow"

      - alert: QuorateMemoryShort
        expr: quorate_memory_shedding == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is over its memory budget, and has no room for writes"
          description: Check memory.budget_bytes, and find the metrics with the most series with `quorate tsdb analyze`.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateMemoryShort"

      - alert: QuorateMemoryTight
        expr: |
          (quorate_memory_tight == 1 unless quorate_memory_shedding == 1)
            and (quorate_stored_spans > 0 or quorate_stored_lines > 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is close to its memory budget, and has no room for spans and log lines"
          description: They are refused if most replicas have no room. Check memory.budget_bytes.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateMemoryTight"

      # The alert history is left out, because its oldest events make way.
      - alert: QuorateTenantMemoryFull
        expr: |
          max by (tenant, pool) (quorate_tenant_memory_bytes{pool!="history"} / quorate_tenant_memory_limit_bytes) > 0.9
          or max by (pool) (quorate_tenant_pool_used_bytes{pool!="history"} / quorate_tenant_pool_bytes) > 0.7
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.tenant }}Tenant {{ . }} has used up its{{ else }}The tenants have used up their{{ end }} memory for {{ $labels.pool }}
          description: Little or nothing can be added. Delete some, or raise memory.budget_bytes.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateTenantMemoryFull"

      - alert: QuorateClockWrong
        expr: abs(quorate_clock_skew_seconds) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off
          description: Check its time synchronization.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateClockWrong"

      - alert: QuorateCertificateNotRenewed
        expr: quorate_certificate_renewal_failing == 1 or quorate_certificates_unusable == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The certificate of {{ $labels.instance }} can't be renewed
          description: The node's log gives the reason. It may not start again, and is cut off when the certificate expires.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateCertificateNotRenewed"

      - alert: QuorateCertificateExpiring
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: A certificate in {{ $labels.file }} of {{ $labels.instance }} expires within 30 days
          description: Replace it. Nobody can connect to the node after it has expired.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateCertificateExpiring"

      - alert: QuorateCredentialExpiring
        expr: min by (kind, name) (quorate_expiring_credential_timestamp_seconds)
        labels:
          severity: warning
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.name }} is valid only until {{ $value | humanizeTimestamp }}
          description: Replace it. The clients that use it are refused after it has expired.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateCredentialExpiring"

      - alert: QuorateDeclaredCredentialsInvalid
        expr: quorate_declared_credential_errors > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The node {{ $labels.instance }} can't use all of credentials_dir
          description: Clients may be refused, or a revoked credential may still work. The node's log gives the reason.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateDeclaredCredentialsInvalid"

      - alert: QuorateReplicaBehind
        expr: |
          max by (group) (quorate_group_committed_index)
            - on (group) group_right () quorate_group_applied_index > 100000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind in group {{ $labels.group }}"
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateReplicaBehind"

      # Each node counts the series of the shards that it leads. After a node dies, its series count twice for five minutes.
      - alert: QuorateTenantSeriesLimitNear
        expr: sum by (tenant) (quorate_tenant_active_series) / max by (tenant) (quorate_tenant_max_series) >= 0.8
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Tenant {{ $labels.tenant }} has {{ $value | humanizePercentage }} of its max_series
          description: At the limit, new series are rejected. Find the largest metrics with `quorate tsdb analyze`, or raise the limit.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateTenantSeriesLimitNear"

      - alert: QuorateTenantSeriesLimitReached
        expr: sum by (tenant) (quorate_tenant_active_series) / max by (tenant) (quorate_tenant_max_series) >= 0.99
        for: 6m
        labels:
          severity: critical
        annotations:
          summary: Tenant {{ $labels.tenant }} has reached its max_series
          description: New series are rejected, and senders drop them. Delete series, or raise the limit with `quorate cluster limits set`.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateTenantSeriesLimitReached"

      - alert: QuorateShardSeriesLimitNear
        expr: max by (group) (quorate_group_active_series) / on () group_left () max(quorate_max_series_per_shard) >= 0.8
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Shard {{ $labels.group }} has {{ $value | humanizePercentage }} of max_series_per_shard
          description: At the limit, new series are rejected. Find the largest metrics with `quorate tsdb analyze`, or raise the limit.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateShardSeriesLimitNear"

      - alert: QuorateShardSeriesLimitReached
        expr: max by (group) (quorate_group_active_series) / on () group_left () max(quorate_max_series_per_shard) >= 0.99
        labels:
          severity: critical
        annotations:
          summary: Shard {{ $labels.group }} has reached max_series_per_shard
          description: New series are rejected, and senders drop them. Delete series, or raise the limit with `quorate cluster limits set`.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateShardSeriesLimitReached"

      # A single rejected request is not worth a notification.
      - alert: QuorateSamplesRefused
        expr: sum by (reason) (rate(quorate_rejected_samples_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Samples are rejected as {{ $labels.reason }}, {{ $value | humanize }} per second
          description: Senders drop them. The error in their logs names a series and the limit.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateSamplesRefused"

      - alert: QuorateSampleRateLimited
        expr: sum(rate(quorate_limited_samples_total{limit="max_samples_per_second"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A tenant keeps sending more than its max_samples_per_second
          description: Its senders retry and fall behind. Raise the limit with `quorate cluster limits set`.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateSampleRateLimited"

      # Each deletion is counted by the leader that made it. `sum` keeps the alert when the leader changes.
      - alert: QuorateRecordDiskLimitReached
        expr: |
          label_replace(sum(increase(quorate_line_disk_limit_deletions_total[6h])), "records", "lines", "", "") > 0
            or label_replace(sum(increase(quorate_span_disk_limit_deletions_total[6h])), "records", "spans", "", "") > 0
            or label_replace(sum(increase(quorate_line_disk_limit_refusals_total[6h])), "records", "lines", "", "") > 0
            or label_replace(sum(increase(quorate_span_disk_limit_refusals_total[6h])), "records", "spans", "", "") > 0
        labels:
          severity: warning
        annotations:
          summary: The disk space for {{ $labels.records }} is used up
          description: The largest tenants lose their oldest ones, or are refused. Give them more disk space, or store fewer.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateRecordDiskLimitReached"

      # A compaction is tried again every minute, so a single failure has left the range before `for` ends.
      - alert: QuorateRecordCompactionsFail
        expr: |
          label_replace(sum by (instance) (increase(quorate_line_compaction_failures_total[5m])), "records", "lines", "", "") > 0
            or label_replace(sum by (instance) (increase(quorate_span_compaction_failures_total[5m])), "records", "spans", "", "") > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Compactions of {{ $labels.records }} keep failing on {{ $labels.instance }}
          description: Deleted and expired ones may stay on the disk. The node's log gives the reason.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateRecordCompactionsFail"

      - alert: QuorateLinesTruncated
        expr: sum by (protocol) (rate(quorate_truncated_lines_total[5m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Log lines sent by {{ $labels.protocol }} keep being truncated
          description: They exceed max_line_bytes or another limit, so a part of each may be lost.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateLinesTruncated"

      - alert: QuorateSocketDataDropped
        # Port scans cause the reasons that are left out.
        expr: |
          sum by (instance, protocol, reason) (
            increase(quorate_socket_drops_total{reason!~"forbidden|handshake|broken_connection|bad_data"}[10m])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has dropped data that came by {{ $labels.protocol }}"
          description: The reason is {{ $labels.reason }}. The senders get no response, so they don't send it again.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateSocketDataDropped"

      - alert: QuorateNotificationsFail
        # Attempts can be up to 10 minutes apart.
        expr: |
          sum by (integration) (increase(quorate_notification_attempts_total{outcome="failed"}[15m])) > 0
            unless sum by (integration) (increase(quorate_notification_attempts_total{outcome="delivered"}[15m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Notifications via {{ $labels.integration }} are failing
          description: "`quorate alerts history` shows the errors."
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateNotificationsFail"

      # One receiver can fail while others of its kind work.
      - alert: QuorateSomeNotificationsFail
        expr: |
          sum by (integration) (increase(quorate_notification_attempts_total{outcome="failed"}[15m])) > 0
            and sum by (integration) (increase(quorate_notification_attempts_total{outcome="delivered"}[15m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Some notifications via {{ $labels.integration }} keep failing
          description: "`quorate alerts history` shows which ones, with their errors."
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateSomeNotificationsFail"

      - alert: QuorateRuleGroupSuspended
        expr: max by (tenant) (quorate_rule_groups_suspended) > 0
        labels:
          severity: critical
        annotations:
          summary: Rule groups of tenant {{ $labels.tenant }} are suspended
          description: Nodes crashed repeatedly while evaluating them. `quorate rules list` shows which groups.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateRuleGroupSuspended"

      - alert: QuorateAlertsNotRouted
        expr: sum(increase(quorate_alerts_not_routed_total[10m])) > 0
        labels:
          severity: critical
        annotations:
          summary: Some alerts are not being routed
          description: A tenant has reached alerting.max_routed. Raise it, or narrow the rules with the most alerts.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateAlertsNotRouted"

      - alert: QuorateRuleSamplesNotStored
        expr: sum(increase(quorate_rule_samples_not_stored_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Samples from rules are not being stored
          description: Recorded series or ALERTS have gaps. `quorate rules list` shows the errors of recording rules.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateRuleSamplesNotStored"

      - alert: QuorateRulesFail
        expr: max by (tenant) (quorate_rules_failing) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Rules of tenant {{ $labels.tenant }} are failing
          description: "`quorate rules list` shows which ones, with their errors."
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateRulesFail"

      - alert: QuorateOperatorObjectsRefused
        expr: max by (kind) (quorate_operator_objects{state="refused"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Objects of the kind {{ $labels.kind }} are refused
          description: "`quorate scrape targets` shows which ones, with their errors."
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateOperatorObjectsRefused"

      - alert: QuorateKubernetesNotFollowed
        expr: max by (instance) (quorate_operator_failures) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} can't follow the objects in Kubernetes"
          description: Its targets and rules may be out of date. `quorate scrape targets` shows the errors.
          runbook_url: "{{ $externalURL }}/runbooks?page=QuorateKubernetesNotFollowed"
