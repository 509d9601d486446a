sinks:
  quorate:
    type: elasticsearch
    inputs: [shop]
    endpoints: ["http://127.0.0.1:7400/elasticsearch"]
    api_version: v8
    bulk:
      index: shop
    compression: gzip
    acknowledgements:
      enabled: true
