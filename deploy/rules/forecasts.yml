# Forecasts for hosts that run node_exporter. They use Quorate's own functions, so promtool refuses this file.

groups:
  - name: forecasts
    interval: 5m
    rules:
      # It is silent for a day after a more urgent alert of hosts.yml, which may come and go with the daily cycle.
      - alert: DiskFullInThreeDays
        expr: |
          forecast(node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|squashfs|iso9660|overlay"}, 3 * 24 * 3600) < 0
            and node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.4
            and node_filesystem_readonly == 0
            unless ignoring (alertname, alertstate, severity)
              last_over_time(ALERTS{alertname=~"DiskFullSoon|DiskSpaceLow", alertstate="firing"}[1d])
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.instance }} will be full within three days"
          runbook_url: "{{ $externalURL }}/runbooks?page=DiskFullInThreeDays"
