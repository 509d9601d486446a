# Every target is dropped, so none is called.
scrape_configs:
  - job_name: catalogs
    relabel_configs: [{action: drop}]
    consul_sd_configs:
      - {server: SERVER, tags: [prod], token: hush}
    kubernetes_sd_configs:
      - {api_server: "http://SERVER", role: node, selectors: [{role: node, label: a=b}]}
      - {api_server: "http://SERVER", role: pod}
      - {api_server: "http://SERVER", role: service}
      - {api_server: "http://SERVER", role: endpoints}
      - {api_server: "http://SERVER", role: endpointslice}
      - {api_server: "http://SERVER", role: ingress, namespaces: {names: [shop]}}
