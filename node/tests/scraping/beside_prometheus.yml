global: {scrape_interval: 2s}
scrape_configs:
  - job_name: plain
    static_configs: &targets
      - targets: [SERVER]
        labels: {zone: Straße-7, version: 1.10}
  - {job_name: honoured, honor_labels: true, static_configs: *targets}
  - {job_name: openmetrics, metrics_path: /open, static_configs: *targets}
  - {job_name: limited, sample_limit: 2, static_configs: *targets}
  - {job_name: missing, metrics_path: /not here, static_configs: *targets}
  - {job_name: file, file_sd_configs: [{files: ["targets*.yml"]}]}
  - {job_name: http, http_sd_configs: [{url: "http://SERVER/list"}]}
  - job_name: relabelled
    static_configs: *targets
    params: {module: [a, b c]}
    relabel_configs:
      - {source_labels: [zone], target_label: __param_zone}
      - {source_labels: [zone, none, job], separator: /, target_label: instance}
      - {source_labels: [zone], regex: '(?P<word>.*)-(\d)', target_label: 'n_${2}', replacement: '$word$2_x$$'}
      - {source_labels: [zone], regex: Stra, target_label: not_anchored, replacement: x}
      - {source_labels: [__address__], action: hashmod, modulus: 1000003, target_label: hash}
      - {source_labels: [zone], action: uppercase, target_label: upper}
      - {source_labels: [zone], action: Lowercase, target_label: lower}
      - {action: labelmap, regex: __(scheme|metrics_path)__}
      - {target_label: version, replacement: ""}
    metric_relabel_configs:
      - {source_labels: [__name__], regex: took.*, action: drop}
      - {source_labels: [code], regex: "|2..", action: keep}
      - {action: labeldrop, regex: exported_.*}
      - {source_labels: [code], target_label: copy}
  - job_name: compared
    static_configs: *targets
    metric_relabel_configs:
      - {source_labels: [code], target_label: wanted, action: keepequal}
      - {source_labels: [code], target_label: none, action: dropequal}
      - {action: labelkeep, regex: __name__|job|code}
  # Prometheus itself, for pages of a real client library: with gzip, as text and as protobuf.
  - job_name: real
    file_sd_configs: [{files: [real.json]}]
    metric_relabel_configs:
      - source_labels: [__name__]
        regex: prometheus_build_info|process_start_time_seconds|prometheus_(tsdb_compaction_chunk_range|rule_group_duration)_seconds.*
        action: keep
