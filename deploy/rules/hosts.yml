# Alerts on hosts that run node_exporter.

groups:
  - name: hosts
    interval: 30s
    rules:
      - alert: TargetDown
        # kubernetes.yml has its own alerts for the jobs of the cluster itself, and a Node that is not ready has one alert for all
        # its targets. kube-prometheus has a warning of this name. Outside of Kubernetes, the four exceptions match nothing.
        expr: |
          up == 0
            unless on (job) job:kubernetes_up:max
            unless on (job, namespace, service) ALERTS{alertname="TargetDown", severity="warning"}
            unless on (node) node:kubernetes_not_ready:group
            unless on (namespace, pod) namespace_pod:kubernetes_node_not_ready:group
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is down"
          runbook_url: "{{ $externalURL }}/runbooks?page=TargetDown"

      - alert: DiskSpaceLow
        expr: |
          node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|squashfs|iso9660|overlay"}
            / node_filesystem_size_bytes < 0.05
            and node_filesystem_readonly == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} left"
          runbook_url: "{{ $externalURL }}/runbooks?page=DiskSpaceLow"

      - alert: DiskFullSoon
        expr: |
          predict_linear(node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|squashfs|iso9660|overlay"}[6h], 24 * 3600) < 0
            and node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.4
            and node_filesystem_readonly == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.instance }} will be full within a day"
          runbook_url: "{{ $externalURL }}/runbooks?page=DiskFullSoon"

      - alert: FilesLeftLow
        expr: |
          node_filesystem_files_free{fstype!~"tmpfs|ramfs|squashfs|iso9660|overlay"}
            / node_filesystem_files < 0.05
            and node_filesystem_readonly == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} of its inodes left"
          runbook_url: "{{ $externalURL }}/runbooks?page=FilesLeftLow"

      - alert: MemoryLow
        expr: node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its memory left"
          runbook_url: "{{ $externalURL }}/runbooks?page=MemoryLow"

      - alert: OutOfMemoryKill
        expr: increase(node_vmstat_oom_kill[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} killed a process because it ran out of memory"
          runbook_url: "{{ $externalURL }}/runbooks?page=OutOfMemoryKill"

      - alert: ProcessorBusy
        expr: 1 - avg by (instance) (rate(node_cpu_seconds_total{mode="idle"}[5m])) > 0.95
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The CPUs of {{ $labels.instance }} are {{ $value | humanizePercentage }} busy
          runbook_url: "{{ $externalURL }}/runbooks?page=ProcessorBusy"

      - alert: ClockNotSynchronized
        expr: min_over_time(node_timex_sync_status[5m]) == 0 and node_timex_maxerror_seconds >= 16
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} is not synchronized
          runbook_url: "{{ $externalURL }}/runbooks?page=ClockNotSynchronized"

      - alert: RaidDegraded
        expr: node_md_disks_required - ignoring (state) node_md_disks{state="active"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.device }} on {{ $labels.instance }} is missing {{ $value }} of its disks"
          runbook_url: "{{ $externalURL }}/runbooks?page=RaidDegraded"

      - alert: ServiceFailed
        expr: node_systemd_unit_state{state="failed"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.name }} on {{ $labels.instance }} has failed"
          runbook_url: "{{ $externalURL }}/runbooks?page=ServiceFailed"
