exporters:
  otlphttp/quorate:
    endpoint: "http://127.0.0.1:7400"
    retry_on_failure:
      # By default, the Collector drops a batch after some minutes. 0 is no limit.
      max_elapsed_time: 0s
service:
  pipelines:
    logs:
      receivers: [otlp]
      exporters: [otlphttp/quorate]
