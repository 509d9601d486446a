# quorate rules test tests.yml

rule_files: [quorate.yml, hosts.yml]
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
              summary: Quorate's node b:7400 is silent
              description: It has stored no metrics for a minute. Start it, or replace it before another one fails.
      - {eval_time: 7m, alertname: QuorateNodeSilent, exp_alerts: *silent}
      - {eval_time: 8m, alertname: QuorateNodeSilent}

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
              summary: Group 3 has no majority
              description: Samples of its series are refused until another of its nodes is back. Senders keep them.
      - {eval_time: 3m, alertname: QuorateMajorityLost}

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
              summary: Notifications by email don't arrive
              description: "`quorate alerts history` says why."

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
              summary: The disk of a:7400 takes 250ms for a sync
              description: If another node fails, the failover takes seconds, and every write waits for this disk. Get a faster one.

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
      - {eval_time: 4h, alertname: DiskSpaceLow}
      - eval_time: 4h20m
        alertname: DiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: critical, instance: "h:9100", mountpoint: /, fstype: ext4}
            exp_annotations:
              summary: / on h:9100 has 4% left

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
            exp_annotations: {summary: "h:9100 of node doesn't answer"}
      - eval_time: 6m
        alertname: ServiceFailed
        exp_alerts:
          - exp_labels: {severity: warning, instance: "h:9100", name: cron.service, state: failed}
            exp_annotations: {summary: cron.service on h:9100 has failed}
      - eval_time: 6m
        alertname: RaidDegraded
        exp_alerts:
          - exp_labels: {severity: critical, instance: "h:9100", device: md0}
            exp_annotations: {summary: md0 on h:9100 lacks 1 disks}
