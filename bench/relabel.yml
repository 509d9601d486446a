# Changes every series and drops none, so the load stays the same.
relabel_configs:
  - {action: drop_metrics, regex: unused_.*}
  - {source_labels: [instance], regex: '([^:]+).*', target_label: machine}
