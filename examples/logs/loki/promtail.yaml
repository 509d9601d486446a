clients:
  - url: "http://127.0.0.1:7400/loki/api/v1/push"
    backoff_config:
      # By default, Promtail drops a batch after 10 attempts. 0 is no limit.
      max_retries: 0
      max_period: 30s
