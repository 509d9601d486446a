# quorate rules test tests.yml

rule_files: [quorate.yml, hosts.yml, watchdog.yml]
evaluation_interval: 15s

tests:
  - name: a node dies and comes back
    interval: 15s
    input_series:
      - series: quorate_format_level{job="quorate", instance="a:7400"}
        values: 3x60
      - series: quorate_format_level{job="quorate", instance="b:7400"}
        values: 3x8 _x20 3x30
    alert_rule_test:
      - {eval_time: 2m45s, alertname: QuorateNodeSilent}
      - eval_time: 3m15s
        alertname: QuorateNodeSilent
        exp_alerts: &silent
          - exp_labels: {severity: critical, instance: "b:7400"}
            exp_annotations:
              summary: Quorate node b:7400 is not reporting
              description: The node has stored no metrics for a minute. Restart or replace it before another node fails.
              runbook_url: /runbooks?page=QuorateNodeSilent
      - {eval_time: 7m, alertname: QuorateNodeSilent, exp_alerts: *silent}
      - {eval_time: 8m, alertname: QuorateNodeSilent}

  - name: a removed node is silent on purpose, and the next node at its address is not
    interval: 15s
    input_series:
      - series: quorate_format_level{job="quorate", instance="b:7400"}
        values: 6x8 _x80 6x8
      - series: quorate_node_id{job="quorate", instance="b:7400"}
        values: 2x8 _x80 3x8
      - series: quorate_node_removed{job="quorate", instance="a:7400", node="2"}
        values: _x9 1x40
    alert_rule_test:
      - {eval_time: 3m15s, alertname: QuorateNodeSilent}
      - {eval_time: 20m, alertname: QuorateNodeSilent}
      - {eval_time: 27m, alertname: QuorateNodeSilent, exp_alerts: *silent}

  - name: one direction of a link is down and the other is slow, until both recover
    interval: 15s
    input_series:
      - series: quorate_node_id{instance="a:7400"}
        values: 1x50
      - series: quorate_node_id{instance="b:7400"}
        values: 2x50
      - series: quorate_link_up{instance="a:7400", from="1", to="2"}
        values: 1x3 0x31 1x14
      - series: quorate_link_slow{instance="a:7400", from="1", to="2"}
        values: 0x50
      - series: quorate_link_last_change_timestamp_seconds{instance="a:7400", from="1", to="2"}
        values: 0x3 60x31 540x14
      - series: quorate_link_up{instance="b:7400", from="2", to="1"}
        values: 1x50
      - series: quorate_link_slow{instance="b:7400", from="2", to="1"}
        values: 0x3 1x31 0x14
      - series: quorate_link_last_change_timestamp_seconds{instance="b:7400", from="2", to="1"}
        values: 0x3 60x31 540x14
    alert_rule_test:
      - {eval_time: 2m45s, alertname: QuorateLinkDown}
      - eval_time: 3m15s
        alertname: QuorateLinkDown
        exp_alerts:
          - exp_labels: {severity: warning, from: "1", to: "2"}
            exp_annotations:
              summary: The link from node 1 to node 2 has been down since 1970-01-01 00:01:00 +0000 UTC
              description: Both nodes are running. Check the firewall and the route to the gRPC port of the node that the link leads to.
              runbook_url: /runbooks?page=QuorateLinkDown
      - {eval_time: 5m45s, alertname: QuorateLinkSlow}
      - eval_time: 6m15s
        alertname: QuorateLinkSlow
        exp_alerts:
          - exp_labels: {severity: warning, from: "2", to: "1"}
            exp_annotations:
              summary: The link from node 2 to node 1 has been slow since 1970-01-01 00:01:00 +0000 UTC
              description: Leaders move away from slow links. `quorate cluster status` shows the round trip.
              runbook_url: /runbooks?page=QuorateLinkSlow
      - {eval_time: 9m15s, alertname: QuorateLinkDown}
      - {eval_time: 9m15s, alertname: QuorateLinkSlow}

  - name: the links from and to a dead node raise no alert
    interval: 15s
    input_series:
      - series: quorate_node_id{instance="a:7400"}
        values: 1x50
      - series: quorate_node_id{instance="b:7400"}
        values: 2x4
      - series: quorate_node_id{instance="c:7400"}
        values: 3x50
      - series: quorate_link_up{instance="a:7400", from="1", to="2"}
        values: 1x4 0x45
      - series: quorate_link_slow{instance="c:7400", from="3", to="2"}
        values: 1x50
      - series: quorate_link_up{instance="b:7400", from="2", to="1"}
        values: 1x3 0
      - series: quorate_link_slow{instance="b:7400", from="2", to="3"}
        values: 1x4
      - series: quorate_link_last_change_timestamp_seconds{instance="a:7400", from="1", to="2"}
        values: 0x4 63x45
      - series: quorate_link_last_change_timestamp_seconds{instance="c:7400", from="3", to="2"}
        values: 0x50
      - series: quorate_link_last_change_timestamp_seconds{instance="b:7400", from="2", to="1"}
        values: 0x3 60
      - series: quorate_link_last_change_timestamp_seconds{instance="b:7400", from="2", to="3"}
        values: 0x4
    alert_rule_test:
      - {eval_time: 1m45s, alertname: QuorateLinkDown}
      - {eval_time: 3m30s, alertname: QuorateLinkDown}
      - {eval_time: 10m, alertname: QuorateLinkDown}
      - {eval_time: 5m15s, alertname: QuorateLinkSlow}
      - {eval_time: 10m, alertname: QuorateLinkSlow}

  - name: a renewal fails for a quarter of an hour, and later the files of another can't be used
    interval: 1m
    input_series:
      - series: quorate_certificate_renewal_failing{instance="a:7400"}
        values: 1x20 0x50
      - series: quorate_certificates_unusable{instance="a:7400"}
        values: 0x40 1x24 0x5
    alert_rule_test:
      - {eval_time: 14m, alertname: QuorateCertificateNotRenewed}
      - eval_time: 17m
        alertname: QuorateCertificateNotRenewed
        exp_alerts: &not_renewed
          - exp_labels: {severity: warning, instance: "a:7400"}
            exp_annotations:
              summary: The certificate of a:7400 can't be renewed
              description: The node's log gives the reason. It may not start again, and is cut off when the certificate expires.
              runbook_url: /runbooks?page=QuorateCertificateNotRenewed
      - {eval_time: 30m, alertname: QuorateCertificateNotRenewed}
      - {eval_time: 62m, alertname: QuorateCertificateNotRenewed, exp_alerts: *not_renewed}
      - {eval_time: 67m, alertname: QuorateCertificateNotRenewed}

  - name: a declared credential has a mistake for a quarter of an hour
    interval: 1m
    input_series:
      - series: quorate_declared_credential_errors{instance="a:7400"}
        values: 1x14 0x5
    alert_rule_test:
      - {eval_time: 9m, alertname: QuorateDeclaredCredentialsInvalid}
      - eval_time: 12m
        alertname: QuorateDeclaredCredentialsInvalid
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400"}
            exp_annotations:
              summary: The node a:7400 can't use all of credentials_dir
              description: Clients may be refused, or a revoked credential may still work. The node's log gives the reason.
              runbook_url: /runbooks?page=QuorateDeclaredCredentialsInvalid
      - {eval_time: 18m, alertname: QuorateDeclaredCredentialsInvalid}

  - name: an authority has 30 days left after five minutes, and is replaced after ten
    interval: 1m
    input_series:
      - series: quorate_certificate_expiry_timestamp_seconds{instance="a:7400", file="ca.crt"}
        values: 2592300x10 315360000x5
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateCertificateExpiring}
      - eval_time: 6m
        alertname: QuorateCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400", file: ca.crt}
            exp_annotations:
              summary: A certificate in ca.crt of a:7400 expires within 30 days
              description: Replace it. Nobody can connect to the node after it has expired.
              runbook_url: /runbooks?page=QuorateCertificateExpiring
      - {eval_time: 12m, alertname: QuorateCertificateExpiring}

  - name: two nodes report a token that is replaced after five minutes
    interval: 1m
    input_series:
      - series: quorate_expiring_credential_timestamp_seconds{instance="a:7400", kind="token", name="agents"}
        values: 86400x4 stale
      - series: quorate_expiring_credential_timestamp_seconds{instance="b:7400", kind="token", name="agents"}
        values: 86400x4 stale
    alert_rule_test:
      - eval_time: 4m
        alertname: QuorateCredentialExpiring
        exp_alerts:
          - exp_labels: {severity: warning, kind: token, name: agents}
            exp_annotations:
              summary: The token agents is valid only until 1970-01-02 00:00:00 +0000 UTC
              description: Replace it. The clients that use it are refused after it has expired.
              runbook_url: /runbooks?page=QuorateCredentialExpiring
      - {eval_time: 6m, alertname: QuorateCredentialExpiring}

  - name: healing is blocked, also across a change of the leader, until a node is added
    interval: 15s
    input_series:
      - series: quorate_healing_blocked_nodes{instance="a:7400"}
        values: 1x12 0x40
      - series: quorate_healing_blocked_nodes{instance="b:7400"}
        values: 0x12 1x15 0x24
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateHealingBlocked}
      - eval_time: 6m
        alertname: QuorateHealingBlocked
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The replicas of a node that is down can't be rebuilt
              description: Its shards have one copy fewer until you act. `quorate cluster status` gives the reason.
              runbook_url: /runbooks?page=QuorateHealingBlocked
      - {eval_time: 9m, alertname: QuorateHealingBlocked}

  - name: backups stop for four hours, and are turned off later
    interval: 1m
    input_series:
      - series: quorate_backup_interval_seconds{instance="a:7400"}
        values: 3600x300 0x300
      - series: quorate_backup_last_success_timestamp_seconds{instance="a:7400"}
        values: 1x240 14400x360
    alert_rule_test:
      - {eval_time: 179m, alertname: QuorateBackupTooOld}
      - eval_time: 183m
        alertname: QuorateBackupTooOld
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The cluster has no recent backup
              description: A restore would lose all that came after the newest one. `quorate backup status` gives the reason.
              runbook_url: /runbooks?page=QuorateBackupTooOld
      - {eval_time: 243m, alertname: QuorateBackupTooOld}
      - {eval_time: 590m, alertname: QuorateBackupTooOld}

  - name: a node has no store for two hours, until backups are disabled
    interval: 1m
    input_series:
      - series: quorate_backup_stopped{instance="a:7400"}
        values: 1x120 0x20
      - series: quorate_backup_stopped{instance="b:7400"}
        values: 0x140
    alert_rule_test:
      - {eval_time: 59m, alertname: QuorateBackupsStopped}
      - eval_time: 62m
        alertname: QuorateBackupsStopped
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The cluster's backups have stopped
              description: A node lacks the store or the schedule that the cluster has used. `quorate backup status` gives the reason.
              runbook_url: /runbooks?page=QuorateBackupsStopped
      - {eval_time: 130m, alertname: QuorateBackupsStopped}

  - name: no backup archives samples for five hours, and one replica of lines lags
    interval: 1m
    input_series:
      - series: quorate_backup_interval_seconds{instance="a:7400"}
        values: 3600x320
      - series: quorate_archive_overdue_seconds{instance="a:7400",signal="samples",group="1"}
        values: 0+60x300 0x20
      - series: quorate_archive_overdue_seconds{instance="a:7400",signal="lines",group="131136"}
        values: 0+60x320
      - series: quorate_archive_overdue_seconds{instance="b:7400",signal="lines",group="131136"}
        values: 1800x320
    alert_rule_test:
      - {eval_time: 239m, alertname: QuorateArchiveBehind}
      - eval_time: 243m
        alertname: QuorateArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning, signal: samples}
            exp_annotations:
              summary: Archiving of samples is behind
              description: The nodes keep data beyond its local retention, so their disks fill. `quorate backup status` gives the reason.
              runbook_url: /runbooks?page=QuorateArchiveBehind
      - {eval_time: 305m, alertname: QuorateArchiveBehind}

  - name: a query meets a lost object, and later a backup finds one, which is given up
    interval: 1m
    input_series:
      - series: quorate_archive_lost_reads_total{instance="a:7400"}
        values: 0x10 1x200
      - series: quorate_archive_lost_items{instance="a:7400"}
        values: 0x100 1x60 0x40
    alert_rule_test:
      - {eval_time: 9m, alertname: QuorateArchiveObjectLost}
      - eval_time: 13m
        alertname: QuorateArchiveObjectLost
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Archived data is missing or damaged
              description: The store had its only copy, and queries that need it fail. `quorate archive status` lists it.
              runbook_url: /runbooks?page=QuorateArchiveObjectLost
      - {eval_time: 90m, alertname: QuorateArchiveObjectLost}
      - eval_time: 110m
        alertname: QuorateArchiveObjectLost
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Archived data is missing or damaged
              description: The store had its only copy, and queries that need it fail. `quorate archive status` lists it.
              runbook_url: /runbooks?page=QuorateArchiveObjectLost
      - {eval_time: 170m, alertname: QuorateArchiveObjectLost}

  - name: the store refuses one node for half an hour, and fails a few requests of another
    interval: 1m
    input_series:
      - series: quorate_archive_requests_total{instance="a:7400"}
        values: 0+10x60
      - series: quorate_archive_failed_requests_total{instance="a:7400"}
        values: 0+10x30 300x30
      - series: quorate_archive_requests_total{instance="b:7400"}
        values: 0+100x60
      - series: quorate_archive_failed_requests_total{instance="b:7400"}
        values: 0+1x60
    alert_rule_test:
      - {eval_time: 14m, alertname: QuorateArchiveReadsFail}
      - eval_time: 18m
        alertname: QuorateArchiveReadsFail
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400"}
            exp_annotations:
              summary: Node a:7400 can't read the archive
              description: Requests to the store fail, and so do queries of archived data. Recent data is not affected.
              runbook_url: /runbooks?page=QuorateArchiveReadsFail
      - {eval_time: 45m, alertname: QuorateArchiveReadsFail}

  - name: one repair is blocked for a while, and another doesn't end
    interval: 1m
    input_series:
      - series: quorate_damaged_replicas_blocked{instance="a:7400"}
        values: 1x10 0x10
      - series: quorate_damaged_replicas{instance="b:7400"}
        values: 1x370
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateReplicaDamaged}
      - eval_time: 6m
        alertname: QuorateReplicaDamaged
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:7400"}
            exp_annotations:
              summary: Node a:7400 has damaged data that isn't being repaired
              description: Don't wipe any node yet. `quorate cluster status` names the shard, and what the repair waits for.
              runbook_url: /runbooks?page=QuorateReplicaDamaged
      - {eval_time: 20m, alertname: QuorateReplicaDamaged}
      - eval_time: 366m
        alertname: QuorateReplicaDamaged
        exp_alerts:
          - exp_labels: {severity: critical, instance: "b:7400"}
            exp_annotations:
              summary: Node b:7400 has damaged data that isn't being repaired
              description: Don't wipe any node yet. `quorate cluster status` names the shard, and what the repair waits for.
              runbook_url: /runbooks?page=QuorateReplicaDamaged

  - name: a group loses its majority for a while
    interval: 15s
    input_series:
      - series: quorate_group_quorum_lost{instance="a:7400", group="3"}
        values: 0 0 1x8 0x8
    alert_rule_test:
      - {eval_time: 1m, alertname: QuorateMajorityLost}
      - eval_time: 2m
        alertname: QuorateMajorityLost
        exp_alerts:
          - exp_labels: {severity: critical, group: "3"}
            exp_annotations:
              summary: Group 3 has lost its quorum
              description: Writes to this group get 503 until enough of its nodes are back. Senders retry.
              runbook_url: /runbooks?page=QuorateMajorityLost
      - {eval_time: 3m, alertname: QuorateMajorityLost}

  - name: a tenant and a shard grow to their limits, and series are deleted
    interval: 1m
    input_series:
      - series: quorate_tenant_active_series{instance="a:7400", tenant="shop"}
        values: 450x20 600x9 100x9
      - series: quorate_tenant_active_series{instance="b:7400", tenant="shop"}
        values: 400x40
      - series: quorate_tenant_max_series{instance="a:7400", tenant="shop"}
        values: 1000x40
      - series: quorate_tenant_max_series{instance="b:7400", tenant="shop"}
        values: 1000x40
      - series: quorate_group_active_series{instance="a:7400", group="3"}
        values: 1800x20 2000x9 100x9
      - series: quorate_group_active_series{instance="b:7400", group="3"}
        values: 1800x20 2000x9 100x9
      - series: quorate_group_active_series{instance="a:7400", group="4"}
        values: 1500x40
      - series: quorate_max_series_per_shard{instance="a:7400"}
        values: 2000x40
    alert_rule_test:
      - eval_time: 20m
        alertname: QuorateTenantSeriesLimitNear
        exp_alerts:
          - exp_labels: {severity: warning, tenant: shop}
            exp_annotations:
              summary: Tenant shop has 85% of its max_series
              description: &near At the limit, new series are rejected. Find the largest metrics with `quorate tsdb analyze`, or raise the limit.
              runbook_url: /runbooks?page=QuorateTenantSeriesLimitNear
      - eval_time: 20m
        alertname: QuorateShardSeriesLimitNear
        exp_alerts:
          - exp_labels: {severity: warning, group: "3"}
            exp_annotations:
              summary: Shard 3 has 90% of max_series_per_shard
              description: *near
              runbook_url: /runbooks?page=QuorateShardSeriesLimitNear
      - {eval_time: 20m, alertname: QuorateTenantSeriesLimitReached}
      - {eval_time: 20m, alertname: QuorateShardSeriesLimitReached}
      - eval_time: 30m
        alertname: QuorateTenantSeriesLimitReached
        exp_alerts:
          - exp_labels: {severity: critical, tenant: shop}
            exp_annotations:
              summary: Tenant shop has reached its max_series
              description: &reached New series are rejected, and senders drop them. Delete series, or raise the limit with `quorate cluster limits set`.
              runbook_url: /runbooks?page=QuorateTenantSeriesLimitReached
      - eval_time: 30m
        alertname: QuorateShardSeriesLimitReached
        exp_alerts:
          - exp_labels: {severity: critical, group: "3"}
            exp_annotations:
              summary: Shard 3 has reached max_series_per_shard
              description: *reached
              runbook_url: /runbooks?page=QuorateShardSeriesLimitReached
      - {eval_time: 32m, alertname: QuorateTenantSeriesLimitNear}
      - {eval_time: 32m, alertname: QuorateShardSeriesLimitNear}

  - name: samples are refused all the time for one reason and once for another, and a tenant sends too fast
    interval: 1m
    input_series:
      - series: quorate_rejected_samples_total{instance="a:7400", reason="too_old"}
        values: 0+120x20
      - series: quorate_rejected_samples_total{instance="a:7400", reason="out_of_order"}
        values: 0x8 5x12
      - series: quorate_limited_samples_total{instance="a:7400", limit="max_samples_per_second"}
        values: 0+600x20
    alert_rule_test:
      - eval_time: 12m
        alertname: QuorateSamplesRefused
        exp_alerts:
          - exp_labels: {severity: warning, reason: too_old}
            exp_annotations:
              summary: Samples are rejected as too_old, 2 per second
              description: Senders drop them. The error in their logs names a series and the limit.
              runbook_url: /runbooks?page=QuorateSamplesRefused
      - {eval_time: 12m, alertname: QuorateSampleRateLimited}
      - eval_time: 20m
        alertname: QuorateSampleRateLimited
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A tenant keeps sending more than its max_samples_per_second
              description: Its senders retry and fall behind. Raise the limit with `quorate cluster limits set`.
              runbook_url: /runbooks?page=QuorateSampleRateLimited

  - name: one node that stores lines is close to its memory budget, and a tenant has used up its silences
    interval: 1m
    input_series:
      - {series: 'quorate_memory_tight{instance="a:7400"}', values: 1x20}
      - {series: 'quorate_stored_lines{instance="a:7400"}', values: 5x20}
      - {series: 'quorate_memory_tight{instance="b:7400"}', values: 1x20}
      - {series: 'quorate_stored_lines{instance="b:7400"}', values: 0x20}
      - {series: 'quorate_tenant_memory_bytes{tenant="a", pool="silences"}', values: 95x20}
      - {series: 'quorate_tenant_memory_limit_bytes{tenant="a", pool="silences"}', values: 100x20}
      - {series: 'quorate_tenant_memory_bytes{tenant="a", pool="history"}', values: 100x20}
      - {series: 'quorate_tenant_memory_limit_bytes{tenant="a", pool="history"}', values: 100x20}
      - {series: 'quorate_tenant_pool_used_bytes{pool="rules"}', values: 71x20}
      - {series: 'quorate_tenant_pool_bytes{pool="rules"}', values: 100x20}
    alert_rule_test:
      - eval_time: 7m
        alertname: QuorateMemoryTight
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400"}
            exp_annotations:
              summary: a:7400 is close to its memory budget, and has no room for spans and log lines
              description: They are refused if most replicas have no room. Check memory.budget_bytes.
              runbook_url: /runbooks?page=QuorateMemoryTight
      - eval_time: 17m
        alertname: QuorateTenantMemoryFull
        exp_alerts:
          - exp_labels: {severity: warning, tenant: a, pool: silences}
            exp_annotations:
              summary: Tenant a has used up its memory for silences
              description: Little or nothing can be added. Delete some, or raise memory.budget_bytes.
              runbook_url: /runbooks?page=QuorateTenantMemoryFull
          - exp_labels: {severity: warning, pool: rules}
            exp_annotations:
              summary: The tenants have used up their memory for rules
              description: Little or nothing can be added. Delete some, or raise memory.budget_bytes.
              runbook_url: /runbooks?page=QuorateTenantMemoryFull

  - name: lines and then spans reach their disk limit, compactions fail all the time or once, and lines are truncated
    interval: 1m
    input_series:
      - series: quorate_line_disk_limit_deletions_total{instance="a:7400"}
        values: 0x5 1x400
      - series: quorate_span_disk_limit_deletions_total{instance="b:7400"}
        values: 0x100 1x300
      - series: quorate_line_compaction_failures_total{instance="a:7400"}
        values: 0+1x40
      - series: quorate_span_compaction_failures_total{instance="a:7400"}
        values: 0x15 1x25
      - series: quorate_span_compaction_failures_total{instance="b:7400"}
        values: 0+1x40
      - series: quorate_truncated_lines_total{instance="a:7400", protocol="loki"}
        values: 0+5x40
      - series: quorate_truncated_lines_total{instance="a:7400", protocol="otlp"}
        values: 0x32 9x8
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateRecordDiskLimitReached}
      - eval_time: 7m
        alertname: QuorateRecordDiskLimitReached
        exp_alerts:
          - exp_labels: {severity: warning, records: lines}
            exp_annotations:
              summary: The disk space for lines is used up
              description: The largest tenants lose their oldest ones, or are refused. Give them more disk space, or store fewer.
              runbook_url: /runbooks?page=QuorateRecordDiskLimitReached
      - eval_time: 390m
        alertname: QuorateRecordDiskLimitReached
        exp_alerts:
          - exp_labels: {severity: warning, records: spans}
            exp_annotations:
              summary: The disk space for spans is used up
              description: The largest tenants lose their oldest ones, or are refused. Give them more disk space, or store fewer.
              runbook_url: /runbooks?page=QuorateRecordDiskLimitReached
      - eval_time: 18m
        alertname: QuorateRecordCompactionsFail
        exp_alerts:
          - exp_labels: {severity: warning, records: lines, instance: "a:7400"}
            exp_annotations:
              summary: Compactions of lines keep failing on a:7400
              description: Deleted and expired ones may stay on the disk. The node's log gives the reason.
              runbook_url: /runbooks?page=QuorateRecordCompactionsFail
          - exp_labels: {severity: warning, records: spans, instance: "b:7400"}
            exp_annotations:
              summary: Compactions of spans keep failing on b:7400
              description: Deleted and expired ones may stay on the disk. The node's log gives the reason.
              runbook_url: /runbooks?page=QuorateRecordCompactionsFail
      - eval_time: 35m
        alertname: QuorateLinesTruncated
        exp_alerts:
          - exp_labels: {severity: warning, protocol: loki}
            exp_annotations:
              summary: Log lines sent by loki keep being truncated
              description: They exceed max_line_bytes or another limit, so a part of each may be lost.
              runbook_url: /runbooks?page=QuorateLinesTruncated

  - name: datagrams are dropped
    interval: 1m
    input_series:
      - series: quorate_socket_drops_total{instance="a:7400", protocol="syslog", reason="overloaded"}
        values: 0x5 40x20
      - series: quorate_socket_drops_total{instance="a:7400", protocol="syslog", reason="forbidden"}
        values: 0+1x25
    alert_rule_test:
      - {eval_time: 5m, alertname: QuorateSocketDataDropped}
      - eval_time: 7m
        alertname: QuorateSocketDataDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400", protocol: syslog, reason: overloaded}
            exp_annotations:
              summary: a:7400 has dropped data that came by syslog
              description: The reason is overloaded. The senders get no response, so they don't send it again.
              runbook_url: /runbooks?page=QuorateSocketDataDropped
      - {eval_time: 20m, alertname: QuorateSocketDataDropped}

  - name: a receiver can't be reached
    interval: 1m
    input_series:
      - series: quorate_notification_attempts_total{instance="a:7400", integration="email", outcome="failed"}
        values: 0+1x20
      - series: quorate_notification_attempts_total{instance="a:7400", integration="slack", outcome="failed"}
        values: 0+1x20
      - series: quorate_notification_attempts_total{instance="a:7400", integration="slack", outcome="delivered"}
        values: 0+1x20
    alert_rule_test:
      - eval_time: 10m
        alertname: QuorateNotificationsFail
        exp_alerts:
          - exp_labels: {severity: warning, integration: email}
            exp_annotations:
              summary: Notifications via email are failing
              description: "`quorate alerts history` shows the errors."
              runbook_url: /runbooks?page=QuorateNotificationsFail

  - name: one webhook fails every ten minutes while another works, and one message to Slack has failed
    interval: 1m
    input_series:
      - series: quorate_notification_attempts_total{instance="a:7400", integration="webhook", outcome="failed"}
        values: 0 1x9 2x9 3x9 4x9
      - series: quorate_notification_attempts_total{instance="a:7400", integration="webhook", outcome="delivered"}
        values: 0+1x40
      - series: quorate_notification_attempts_total{instance="a:7400", integration="slack", outcome="failed"}
        values: 0 1x39
      - series: quorate_notification_attempts_total{instance="a:7400", integration="slack", outcome="delivered"}
        values: 0+1x40
    alert_rule_test:
      - {eval_time: 35m, alertname: QuorateNotificationsFail}
      - {eval_time: 25m, alertname: QuorateSomeNotificationsFail}
      - eval_time: 35m
        alertname: QuorateSomeNotificationsFail
        exp_alerts:
          - exp_labels: {severity: warning, integration: webhook}
            exp_annotations:
              summary: Some notifications via webhook keep failing
              description: "`quorate alerts history` shows which ones, with their errors."
              runbook_url: /runbooks?page=QuorateSomeNotificationsFail

  - name: the watchdog fires without any data
    interval: 1m
    alert_rule_test:
      - eval_time: 0m
        alertname: Watchdog
        exp_alerts:
          - exp_labels: {severity: none}
            exp_annotations:
              summary: Alerting works
              description: This alert always fires. If it stops arriving, other alerts don't arrive either.
              runbook_url: /runbooks?page=Watchdog

  - name: the rules of one tenant fail and are suspended, while another node takes over
    interval: 1m
    input_series:
      - series: quorate_rules_failing{instance="a:7400", tenant="shop"}
        values: 2x3 stale
      - series: quorate_rules_failing{instance="b:7400", tenant="shop"}
        values: _x4 2x5 0x5
      - series: quorate_rules_failing{instance="b:7400", tenant="lab"}
        values: 0x15
      - series: quorate_rule_groups_suspended{instance="b:7400", tenant="shop"}
        values: 0x3 1x5 0x5
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateRulesFail}
      - eval_time: 6m
        alertname: QuorateRulesFail
        exp_alerts:
          - exp_labels: {severity: warning, tenant: shop}
            exp_annotations:
              summary: Rules of tenant shop are failing
              description: "`quorate rules list` shows which ones, with their errors."
              runbook_url: /runbooks?page=QuorateRulesFail
      - {eval_time: 11m, alertname: QuorateRulesFail}
      - {eval_time: 3m, alertname: QuorateRuleGroupSuspended}
      - eval_time: 4m
        alertname: QuorateRuleGroupSuspended
        exp_alerts:
          - exp_labels: {severity: critical, tenant: shop}
            exp_annotations:
              summary: Rule groups of tenant shop are suspended
              description: Nodes crashed repeatedly while evaluating them. `quorate rules list` shows which groups.
              runbook_url: /runbooks?page=QuorateRuleGroupSuspended
      - {eval_time: 11m, alertname: QuorateRuleGroupSuspended}

  - name: a monitor is refused, and a node loses the API server
    interval: 1m
    input_series:
      - series: quorate_operator_objects{instance="a:7400", kind="PodMonitor", state="refused"}
        values: 1x12 0x5
      - series: quorate_operator_objects{instance="a:7400", kind="ServiceMonitor", state="unmapped"}
        values: 1x18
      - series: quorate_operator_failures{instance="a:7400"}
        values: 3x12 0x5
    alert_rule_test:
      - {eval_time: 9m, alertname: QuorateOperatorObjectsRefused}
      - eval_time: 11m
        alertname: QuorateOperatorObjectsRefused
        exp_alerts:
          - exp_labels: {severity: warning, kind: PodMonitor}
            exp_annotations:
              summary: Objects of the kind PodMonitor are refused
              description: "`quorate scrape targets` shows which ones, with their errors."
              runbook_url: /runbooks?page=QuorateOperatorObjectsRefused
      - {eval_time: 14m, alertname: QuorateOperatorObjectsRefused}
      - {eval_time: 9m, alertname: QuorateKubernetesNotFollowed}
      - eval_time: 11m
        alertname: QuorateKubernetesNotFollowed
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400"}
            exp_annotations:
              summary: a:7400 can't follow the objects in Kubernetes
              description: Its targets and rules may be out of date. `quorate scrape targets` shows the errors.
              runbook_url: /runbooks?page=QuorateKubernetesNotFollowed
      - {eval_time: 14m, alertname: QuorateKubernetesNotFollowed}

  - name: alerts are left out once, and samples of rules for a long time
    interval: 1m
    input_series:
      - series: quorate_alerts_not_routed_total{instance="a:7400"}
        values: 0x2 7x20
      - series: quorate_rule_samples_not_stored_total{instance="a:7400"}
        values: 0+4x20
    alert_rule_test:
      - {eval_time: 2m, alertname: QuorateAlertsNotRouted}
      - eval_time: 3m
        alertname: QuorateAlertsNotRouted
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Some alerts are not being routed
              description: A tenant has reached alerting.max_routed. Raise it, or narrow the rules with the most alerts.
              runbook_url: /runbooks?page=QuorateAlertsNotRouted
      - {eval_time: 14m, alertname: QuorateAlertsNotRouted}
      - {eval_time: 9m, alertname: QuorateRuleSamplesNotStored}
      - eval_time: 12m
        alertname: QuorateRuleSamplesNotStored
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Samples from rules are not being stored
              description: Recorded series or ALERTS have gaps. `quorate rules list` shows the errors of recording rules.
              runbook_url: /runbooks?page=QuorateRuleSamplesNotStored

  - name: a disk comes near its reserve
    interval: 1m
    input_series:
      - series: quorate_disk_headroom_bytes{instance="a:7400"}
        values: NaN 1073741824 536870912
    alert_rule_test:
      - {eval_time: 0m, alertname: QuorateDiskReserveNear}
      - {eval_time: 1m, alertname: QuorateDiskReserveNear}
      - eval_time: 2m
        alertname: QuorateDiskReserveNear
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:7400"}
            exp_annotations:
              summary: The disk of a:7400 has 512MiB left before its reserve
              description: If most nodes reach their reserve, all writes are refused. Add disk space.
              runbook_url: /runbooks?page=QuorateDiskReserveNear

  - name: a replica doesn't follow
    interval: 1m
    input_series:
      - series: quorate_group_committed_index{instance="a:7400", group="1"}
        values: 500000x20
      - series: quorate_group_applied_index{instance="a:7400", group="1"}
        values: 500000x20
      - series: quorate_group_applied_index{instance="b:7400", group="1"}
        values: 100000x20
    alert_rule_test:
      - eval_time: 15m
        alertname: QuorateReplicaBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: "b:7400", group: "1"}
            exp_annotations:
              summary: b:7400 is 400000 entries behind in group 1
              runbook_url: /runbooks?page=QuorateReplicaBehind

  - name: one disk is slow, another is quick, a third is idle
    interval: 1m
    input_series:
      - series: quorate_log_sync_seconds_sum{instance="a:7400"}
        values: 0+30x15
      - series: quorate_log_sync_seconds_count{instance="a:7400"}
        values: 0+120x15
      - series: quorate_log_sync_seconds_sum{instance="b:7400"}
        values: 0+30x15
      - series: quorate_log_sync_seconds_count{instance="b:7400"}
        values: 0+6000x15
      - series: quorate_log_sync_seconds_sum{instance="c:7400"}
        values: 30x15
      - series: quorate_log_sync_seconds_count{instance="c:7400"}
        values: 120x15
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateDiskSlow}
      - eval_time: 10m
        alertname: QuorateDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:7400"}
            exp_annotations:
              summary: The disk of a:7400 takes 250ms per fsync
              description: If another node fails, the failover will take seconds, and every write will wait for this disk.
              runbook_url: /runbooks?page=QuorateDiskSlow

  - name: a disk fills up
    interval: 1m
    input_series:
      - series: node_filesystem_avail_bytes{instance="h:9100", mountpoint="/", fstype="ext4"}
        values: 300-1x900
      - series: node_filesystem_size_bytes{instance="h:9100", mountpoint="/", fstype="ext4"}
        values: 1000x900
      - series: node_filesystem_readonly{instance="h:9100", mountpoint="/", fstype="ext4"}
        values: 0x900
    alert_rule_test:
      - eval_time: 2h
        alertname: DiskFullSoon
        exp_alerts:
          - exp_labels: {severity: warning, instance: "h:9100", mountpoint: /, fstype: ext4}
            exp_annotations:
              summary: / on h:9100 will be full within a day
              runbook_url: /runbooks?page=DiskFullSoon
      - {eval_time: 4h, alertname: DiskSpaceLow}
      - eval_time: 4h20m
        alertname: DiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: critical, instance: "h:9100", mountpoint: /, fstype: ext4}
            exp_annotations:
              summary: / on h:9100 has 4% left
              runbook_url: /runbooks?page=DiskSpaceLow

  - name: a target is gone, a service has failed, a disk of an array is missing
    interval: 1m
    input_series:
      - series: up{instance="h:9100", job="node"}
        values: 1 0x10
      - series: node_systemd_unit_state{instance="h:9100", name="cron.service", state="failed"}
        values: 1x10
      - series: node_md_disks_required{instance="h:9100", device="md0"}
        values: 2x10
      - series: node_md_disks{instance="h:9100", device="md0", state="active"}
        values: 1x10
    alert_rule_test:
      - {eval_time: 3m, alertname: TargetDown}
      - eval_time: 5m
        alertname: TargetDown
        exp_alerts:
          - exp_labels: {severity: critical, instance: "h:9100", job: node}
            exp_annotations:
              summary: "h:9100 of node is down"
              runbook_url: /runbooks?page=TargetDown
      - eval_time: 6m
        alertname: ServiceFailed
        exp_alerts:
          - exp_labels: {severity: warning, instance: "h:9100", name: cron.service, state: failed}
            exp_annotations:
              summary: cron.service on h:9100 has failed
              runbook_url: /runbooks?page=ServiceFailed
      - eval_time: 6m
        alertname: RaidDegraded
        exp_alerts:
          - exp_labels: {severity: critical, instance: "h:9100", device: md0}
            exp_annotations:
              summary: md0 on h:9100 is missing 1 of its disks
              runbook_url: /runbooks?page=RaidDegraded
