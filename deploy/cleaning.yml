# For `quorate cleaning apply`. Each section may be left out; docs/reference/cleaning.md has all keys.

# Two Prometheus servers scrape the same targets, with external_labels like {cluster: eu, __replica__: a}.
pairs:
  failover_timeout: 30s

relabel_configs:
  - action: drop_metrics
    regex: [go_gc_.*, go_memstats_.*]
  - if: '{job="shop"}'
    action: labeldrop
    regex: pod_template_hash

aggregation:
  rules:
    # Stores http_requests_total:1m_without_instance_pod_total instead of a series for each pod.
    - match: http_requests_total
      interval: 1m
      without: [instance, pod]
      outputs: [total]

lines:
  drop:
    - '{service_name="nginx"} |= "GET /healthz"'
  redact:
    - fields: [password, authorization]
