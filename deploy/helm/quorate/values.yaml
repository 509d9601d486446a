# docs/operate/kubernetes.md explains how these values work together.

image:
  # Where you have pushed the image that `make image` builds. The default works only if you have loaded it into every Node.
  repository: localhost/quorate
  # If empty, it is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with credentials for the registry.
  pullSecrets: []

# The number of nodes, at least 3. Change it only with `helm upgrade`, which drains nodes before their pods go.
replicas: 3

# Whether pods bootstrap a new cluster if all of them are empty. null: only until the release has had a working cluster.
allowBootstrap: null

# The volume of each node. Kubernetes doesn't allow changing size and className after the installation.
storage:
  size: 50Gi
  # If empty, the cluster's default class is used. Every write waits for an fsync, so choose a fast one.
  className: ""
  # Lets a pod that returns after a scale-down delete the data of its removed node. Otherwise that data stays on the volume.
  eraseRemoved: false

# A node refuses writes above half of the memory limit, and leaves the rest to queries.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

authority:
  # A Secret with the certificate and key of a CA, as tls.crt and tls.key. If empty, a hook creates one unless it exists.
  existingSecret: ""
  # More names for the nodes' certificates, such as that of a load balancer.
  extraHosts: []

# The cluster's DNS domain.
clusterDomain: cluster.local

service:
  type: ClusterIP
  annotations: {}

# The controller must reach the nodes by HTTPS. The chart tells ingress-nginx so.
ingress:
  # If set, the chart makes an Ingress for this host, and links in notifications begin with it.
  host: ""
  className: ""
  annotations: {}
  # The Secret with the host's certificate. If empty, the controller's default certificate is used.
  tlsSecret: ""

backups:
  # A bucket, such as s3://BUCKET/PREFIX. If empty, there are no backups. The other keys of `store` belong in `config`.
  url: ""
  # A Secret whose entry `key` encrypts the backups. Keep a copy outside of the cluster.
  keySecret: ""
  # A Secret whose entry `credentials` is the file store.credentials_file. If empty, the environment is read.
  credentialsSecret: ""

# The next five sections are applied to the running cluster at each installation, upgrade and rollback.

receivers:
  # An Alertmanager configuration for the tenant `default`. If empty, the chart leaves the cluster's own alone.
  config: {}
  # Template files by name, such as team.tmpl, for the configuration's key `templates`.
  templates: {}

# Which standard alerts the tenant `default` has.
rules:
  quorate: true
  watchdog: true
  hosts: false
  forecasts: false

# Which standard dashboards the tenant `default` gets. If false, the chart leaves that dashboard alone.
dashboards:
  quorate: true
  hosts: true
  slos: true

# A Prometheus configuration with more scrape jobs or external labels for the tenant `default`. If empty, the chart leaves
# the cluster's own alone.
scrape: {}

# Limits of `quorate cluster limits set`, such as `retention: 30d`. A shorter retention deletes samples, also in a rollback.
# local_retention, span_local_retention and line_local_retention move older data to backups.url, which then has its only copy.
limits: {}

# Secrets to mount as /etc/quorate/secrets/NAME, for keys such as password_file in receivers and in `config`.
secrets: []
# Secrets to mount as /etc/quorate/scrape/NAME. Scrape jobs, and monitors of trusted namespaces, can send them anywhere.
scrapeSecrets: []

# ServiceMonitors, PodMonitors and PrometheusRules. The other keys of `operator` belong in `config`.
monitors:
  # Entries NAMESPACE=TENANT, where * stands for all others. An empty list turns the feature off.
  namespaces: ["*=default"]
  # The namespaces whose monitors may send the pod's token, and select targets of other tenants. null: the release's.
  trustedNamespaces: null
  # The namespaces in which monitors may name Secrets and ConfigMaps. The pod's token can then read all Secrets there, so
  # the release's namespace, which has the authority, is refused. Each must exist before the chart is installed.
  secretNamespaces: []

# More keys of the nodes' configuration file. A change restarts the pods one by one.
# Unless they are set here, a new cluster gets `shards: 32`, and 6 for traces.groups and logs.groups. A restore keeps the
# backup's shards, unless `shards` is set here. store.cache_bytes is the part of each volume that caches the archive.
config: {}
# More environment variables of the nodes, as in a container's `env`.
env: []

rbac:
  # If false, grant the service accounts the rules of templates/rbac.yaml and of the hook `authority` yourself, and set
  # allowBootstrap to false after the installation.
  create: true
serviceAccount:
  annotations: {}

upgrade:
  # Lets one change restart pods while others aren't ready, which can take the majority. The hook that refuses a change
  # prints its name.
  allowDown: ""

scheduling:
  # Whether each node reads its zone from its Node, so that the replicas of a shard are spread over zones.
  zones: true
  # DoNotSchedule keeps a pod pending rather than spread the pods unevenly over zones or hosts.
  whenUnsatisfiable: ScheduleAnyway
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# These two apply to the pods of the hooks too.
podAnnotations: {}
podLabels: {}
# On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
