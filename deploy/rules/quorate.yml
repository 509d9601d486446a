# Alerts on Quorate itself. Nodes store their own metrics, so nothing else is needed.
#
#   quorate rules apply quorate.yml hosts.yml

groups:
  - name: quorate
    interval: 15s
    rules:
      - alert: QuorateNodeSilent
        # Heard of in the last hour, but not in the last minute.
        expr: |
          group by (instance) (last_over_time(quorate_format_level[1h]))
            unless group by (instance) (last_over_time(quorate_format_level[1m]))
        labels:
          severity: critical
        annotations:
          summary: Quorate's node {{ $labels.instance }} is silent
          description: It has stored no metrics for a minute. Start it, or replace it before another one fails.

      - alert: QuorateMajorityLost
        expr: max by (group) (quorate_group_quorum_lost) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has no majority
          description: Samples of its series are refused until another of its nodes is back. Senders keep them.

      - alert: QuorateDiskReserveReached
        expr: quorate_disk_reserve_reached == 1
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: The node takes no samples. Give it more space, or shorten the retention.

      # Disks of equal size reach their reserve together. Then nothing is stored and no alert is sent, so this one comes
      # before that.
      - alert: QuorateDiskReserveNear
        expr: quorate_disk_headroom_bytes < 1024 * 1024 * 1024
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left before its reserve
          description: At the reserve the node takes no samples, and if most nodes reach it, alerts stop too. Give it more space.

      - alert: QuorateDiskStalls
        expr: increase(quorate_disk_stalls_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} stops answering at times

      - alert: QuorateDiskSlow
        expr: rate(quorate_log_sync_seconds_sum[5m]) / rate(quorate_log_sync_seconds_count[5m]) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a sync
          description: If another node fails, the failover takes seconds, and every write waits for this disk. Get a faster one.

      - alert: QuorateMemoryShort
        expr: quorate_memory_shedding == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses samples for want of memory"
          description: See memory.budget_bytes in its configuration, and what has the most series in `quorate tsdb analyze`.

      - alert: QuorateClockWrong
        expr: abs(quorate_clock_skew_seconds) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off
          description: Check its time synchronization.

      - alert: QuorateReplicaBehind
        expr: |
          max by (group) (quorate_group_committed_index)
            - on (group) group_right () quorate_group_applied_index > 100000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind in group {{ $labels.group }}"

      # Each node counts the series of the shards that it leads. For five minutes those of a dead node count twice.
      - alert: QuorateTenantSeriesLimitNear
        expr: sum by (tenant) (quorate_tenant_active_series) / max by (tenant) (quorate_tenant_max_series) >= 0.8
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Tenant {{ $labels.tenant }} has {{ $value | humanizePercentage }} of its max_series
          description: At the limit its new series are refused. See what has the most in `quorate tsdb analyze`, or raise the limit.

      - alert: QuorateTenantSeriesLimitReached
        expr: sum by (tenant) (quorate_tenant_active_series) / max by (tenant) (quorate_tenant_max_series) >= 0.99
        for: 6m
        labels:
          severity: critical
        annotations:
          summary: Tenant {{ $labels.tenant }} has reached its max_series
          description: Its new series are refused, and senders drop them. Delete series, or raise the limit with `quorate cluster limits set`.

      - alert: QuorateShardSeriesLimitNear
        expr: max by (group) (quorate_group_active_series) / on () group_left () max(quorate_max_series_per_shard) >= 0.8
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Shard {{ $labels.group }} has {{ $value | humanizePercentage }} of max_series_per_shard
          description: At the limit its new series are refused. See what has the most in `quorate tsdb analyze`, or raise the limit.

      - alert: QuorateShardSeriesLimitReached
        expr: max by (group) (quorate_group_active_series) / on () group_left () max(quorate_max_series_per_shard) >= 0.99
        labels:
          severity: critical
        annotations:
          summary: Shard {{ $labels.group }} has reached max_series_per_shard
          description: Its new series are refused, and senders drop them. Delete series, or raise the limit with `quorate cluster limits set`.

      # One refused request is no reason to wake anybody.
      - alert: QuorateSamplesRefused
        expr: sum by (reason) (rate(quorate_rejected_samples_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Samples are refused as {{ $labels.reason }}, {{ $value | humanize }} a second
          description: Senders drop them. Their logs have the answer, which names a series and the limit.

      - alert: QuorateSampleRateLimited
        expr: sum(rate(quorate_limited_samples_total{limit="max_samples_per_second"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A tenant keeps sending more than its max_samples_per_second
          description: Its senders retry and fall behind. Raise the limit with `quorate cluster limits set`.

      - alert: QuorateNotificationsFail
        # Up to 10 minutes lie between two attempts.
        expr: |
          sum by (integration) (increase(quorate_notification_attempts_total{outcome="failed"}[15m])) > 0
            unless sum by (integration) (increase(quorate_notification_attempts_total{outcome="delivered"}[15m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Notifications by {{ $labels.integration }} don't arrive
          description: "`quorate alerts history` says why."

      # One receiver can fail while others of its kind work.
      - alert: QuorateSomeNotificationsFail
        expr: |
          sum by (integration) (increase(quorate_notification_attempts_total{outcome="failed"}[15m])) > 0
            and sum by (integration) (increase(quorate_notification_attempts_total{outcome="delivered"}[15m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Some notifications by {{ $labels.integration }} keep failing
          description: "`quorate alerts history` says which ones and why."

      - alert: QuorateRuleGroupSuspended
        expr: max by (tenant) (quorate_rule_groups_suspended) > 0
        labels:
          severity: critical
        annotations:
          summary: Rule groups of tenant {{ $labels.tenant }} are suspended
          description: Nodes died while they evaluated them. `quorate rules list` says which ones.

      - alert: QuorateAlertsNotRouted
        expr: sum(increase(quorate_alerts_not_routed_total[10m])) > 0
        labels:
          severity: critical
        annotations:
          summary: Some alerts wait to be routed
          description: A tenant has reached alerting.max_routed. Raise it, or narrow the rules that fire most.

      - alert: QuorateRuleSamplesNotStored
        expr: sum(increase(quorate_rule_samples_not_stored_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Samples of rules are not stored
          description: Recorded series or ALERTS have gaps. `quorate rules list` says why for recording rules.

      - alert: QuorateRulesFail
        expr: max by (tenant) (quorate_rules_failing) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Rules of tenant {{ $labels.tenant }} fail
          description: "`quorate rules list` says which ones and why."
