# Every value of the chart differs from its default.
image: {repository: localhost/mirror/quorate, tag: "1.10", pullPolicy: Always, pullSecrets: [pull]}
replicas: 5
allowBootstrap: false
storage: {size: 1Ti, className: fast, eraseRemoved: true}
resources: {requests: {cpu: 2, memory: 8Gi}, limits: {memory: 8Gi}}
authority: {existingSecret: our-authority, extraHosts: [metrics.example.com, "*.example.org"]}
clusterDomain: k8s.example
service: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
ingress: {host: quorate.example.com, className: nginx, annotations: {example.com/issuer: a}, tlsSecret: public}
backups: {url: "s3://backups/quorate", keySecret: backup, credentialsSecret: backup}
receivers:
  config:
    templates: ["*.tmpl"]
    route: {receiver: team}
    receivers: [{name: team, webhook_configs: [{url_file: /etc/quorate/secrets/pager.v1/url}]}]
  templates:
    team.tmpl: '{{ define "team" }}Team{{ end }}'
rules: {quorate: false, watchdog: false, hosts: true, forecasts: true}
scrape: {global: {external_labels: {cluster: test}}}
limits: {retention: 30d, max_series: 5000000, local_retention: 7d, span_local_retention: 1d, line_local_retention: 2d}
secrets: [pager.v1, backup]
scrapeSecrets: [etcd]
dashboards: {quorate: false, hosts: false, slos: false}
monitors: {namespaces: [default=shop], trustedNamespaces: [default], secretNamespaces: [default]}
config: {shards: 16, store: {region: eu-central-1, cache_bytes: 20GiB}, read: {max_samples: 100000000}}
env: [{name: HTTPS_PROXY, value: "http://proxy.example.com:3128"}]
serviceAccount: {annotations: {example.com/role: backups}}
upgrade: {allowDown: pods-0123abcd}
scheduling:
  zones: false
  whenUnsatisfiable: DoNotSchedule
  nodeSelector: {disk: ssd}
  tolerations: [{key: monitoring, operator: Exists}]
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: spot, operator: DoesNotExist}]}]}}}
  priorityClassName: monitoring
podAnnotations: {example.com/owner: ops}
podLabels: {team: ops}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
