sinks:
  quorate:
    type: loki
    inputs: [shop]
    endpoint: "http://127.0.0.1:7400"
    labels:
      service_name: shop
    encoding:
      codec: text
    # Quorate takes lines in any order.
    out_of_order_action: accept
    acknowledgements:
      enabled: true
