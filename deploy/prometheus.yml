# For Prometheus: send what it scrapes to Quorate as well. Merge the parts you need into your prometheus.yml.

global:
  external_labels:
    # Distinguishes the series of two Prometheus servers that scrape the same targets.
    replica: a

scrape_configs:
  # Quorate's own metrics. The nodes also store them on their own, unless own_metrics_interval is 0.
  - job_name: quorate
    static_configs:
      - targets: ["127.0.0.1:7400", "127.0.0.1:7410", "127.0.0.1:7420"]

remote_write:
  # Any node will do. One name for all of them, in DNS or in /etc/hosts, keeps samples flowing when a node is down.
  # Use only one entry, because Prometheus sends all samples to each.
  - url: http://127.0.0.1:7400/api/v1/write
    # Names the tenant; leave it out for the default one.
    headers:
      X-Scope-OrgID: default
    queue_config:
      # Larger requests cost less for each sample.
      max_samples_per_send: 5000
      capacity: 20000
    # Quorate stores exemplars and native histograms.
    send_exemplars: true
    send_native_histograms: true
    # Prometheus 3 can send remote write 2.0, which is smaller:
    # protobuf_message: io.prometheus.write.v2.Request
