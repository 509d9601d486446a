# quorate rules test forecasts_tests.yml

rule_files: [hosts.yml, forecasts.yml]
evaluation_interval: 1h

tests:
  - name: one disk fills up in six days, and another is cleaned up on the third
    interval: 1h
    input_series:
      - series: node_filesystem_avail_bytes{instance="h:9100", mountpoint="/"}
        values: 720-5x144
      - series: node_filesystem_avail_bytes{instance="h:9100", mountpoint="/var"}
        values: 720-5x59 790-5x84
      - series: node_filesystem_size_bytes{instance="h:9100", mountpoint="/"}
        values: 2000x144
      - series: node_filesystem_size_bytes{instance="h:9100", mountpoint="/var"}
        values: 2000x144
      - series: node_filesystem_readonly{instance="h:9100", mountpoint="/"}
        values: 0x144
      - series: node_filesystem_readonly{instance="h:9100", mountpoint="/var"}
        values: 0x144
    alert_rule_test:
      - {eval_time: 71h, alertname: DiskFullInThreeDays}
      - {eval_time: 76h, alertname: DiskFullSoon}
      - eval_time: 76h
        alertname: DiskFullInThreeDays
        exp_alerts:
          - exp_labels: {severity: warning, instance: "h:9100", mountpoint: /}
            exp_annotations:
              summary: / on h:9100 will be full within three days
              runbook_url: /runbooks?page=DiskFullInThreeDays
      - {eval_time: 123h, alertname: DiskFullInThreeDays}
      - eval_time: 123h
        alertname: DiskFullSoon
        exp_alerts:
          - exp_labels: {severity: warning, instance: "h:9100", mountpoint: /}
            exp_annotations:
              summary: / on h:9100 will be full within a day
              runbook_url: /runbooks?page=DiskFullSoon

  - name: a disk that fills only on working days, and is full on a Tuesday, is reported on the Sunday before
    interval: 1h
    input_series:
      - series: node_filesystem_avail_bytes{instance="h:9100", mountpoint="/"}
        values: 280-1x119 160x47 160-1x119 40x47 40-1x5
      - series: node_filesystem_size_bytes{instance="h:9100", mountpoint="/"}
        values: 300x341
      - series: node_filesystem_readonly{instance="h:9100", mountpoint="/"}
        values: 0x341
    alert_rule_test:
      - {eval_time: 295h, alertname: DiskFullInThreeDays}
      - eval_time: 325h
        alertname: DiskFullInThreeDays
        exp_alerts:
          - exp_labels: {severity: warning, instance: "h:9100", mountpoint: /}
            exp_annotations:
              summary: / on h:9100 will be full within three days
              runbook_url: /runbooks?page=DiskFullInThreeDays
