# docs/operate/kubernetes.md and the pages that it links to explain how these values work together.

# For `condition: quorate.enabled` in a chart that has this one as a dependency.
enabled: true
# The name of the StatefulSet, and the beginning of all other names. If empty, it comes from the release's name. The claims
# are named after it, so it can't change after the installation.
fullnameOverride: ""
# Labels for all objects of the chart and their pods. Selectors and claims never get them, so they may change.
commonLabels: {}

image:
  # Where you have pushed the image that `make image` builds. The default works only if you have loaded it into every Node.
  repository: localhost/quorate
  # If empty, it is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with credentials for the registry.
  pullSecrets: []

# The number of nodes, at least 3. Change it only with `helm upgrade`, which drains nodes before their pods go.
# For development, 1 makes a cluster with a single copy of the data, which can't be scaled later.
replicas: 3
# Whether a ValidatingAdmissionPolicy refuses `kubectl scale` and autoscalers when they lower the replicas.
# auto: if rbac.create is true, because the policy is a cluster-wide object too.
scaleGuard: auto

# Whether pods bootstrap a new cluster if all of them are empty. null: only until the release has had a working cluster.
allowBootstrap: null

# The volume of each node. Kubernetes doesn't allow changing className and annotations after the installation.
storage:
  # An upgrade with a larger size enlarges the claims, if their class allows that.
  size: 50Gi
  # If empty, the cluster's default class is used. Every write waits for an fsync, so choose a fast one.
  className: ""
  # The annotations of the claims.
  annotations: {}
  # Lets a pod that returns after a scale-down delete the data of its removed node. Otherwise that data stays on the volume.
  eraseRemoved: false

# A node refuses writes above half of the memory limit, and leaves the rest to queries.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

hooks:
  # For each container of the hooks. They run one after the other.
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}

authority:
  # A Secret with the certificate and key of a CA, as tls.crt and tls.key, which must exist before the installation.
  # If empty, a hook creates one unless it exists.
  existingSecret: ""
  # More names for the nodes' certificates, such as that of a load balancer.
  extraHosts: []

# Secrets that declare a token (entries `token` and `roles`) or a user (`username`, `password` and `roles`), with roles
# like read@default,write@team-a. A change of this list restarts the pods, and a change of a Secret doesn't.
credentials: []

# The cluster's DNS domain.
clusterDomain: cluster.local

service:
  type: ClusterIP
  annotations: {}
  # These two apply to the headless Service too. If empty, the Services have the cluster's first IP family.
  ipFamilyPolicy: ""
  ipFamilies: []

# The controller must reach the nodes by HTTPS. The chart tells ingress-nginx so.
ingress:
  # If set, the chart makes an Ingress for this host, and links in notifications begin with it.
  host: ""
  className: ""
  annotations: {}
  # The Secret with the host's certificate. If empty, the controller's default certificate is used.
  tlsSecret: ""
  # Makes a ServersTransport with which Traefik 3.4 or newer verifies the nodes.
  traefik: false

# An HTTPRoute and a BackendTLSPolicy, which need Gateway API 1.4 or newer.
gateway:
  # If set, the chart makes a route for this host. Links in notifications begin with it, unless ingress.host is set.
  host: ""
  # The HTTPS listeners that the route attaches to, such as {name: public, namespace: gateways, sectionName: https}.
  parentRefs: []

networkPolicy:
  # Makes NetworkPolicies for the nodes, the hooks and kube-state-metrics. The release's pods can always reach the nodes.
  enabled: false
  # Who else may reach the HTTPS port, as in a rule's `from`. If empty, everybody may.
  clients: []
  # The address ranges of the Nodes. The agents are on the host network, so `clients` can't select them by labels.
  nodeCidrs: []
  # More ingress rules of the nodes, such as one for the gRPC port.
  extraIngress: []
  # Egress rules, which must cover the DNS, the API server, targets, receivers and backups. If empty, all egress is allowed.
  egress: []

backups:
  # A bucket, such as s3://BUCKET/PREFIX. If empty, there are no backups. The other keys of `store` belong in `config`.
  url: ""
  # A Secret whose entry `key` encrypts the backups. Keep a copy outside of the cluster.
  keySecret: ""
  # A Secret whose entry `credentials` is the file store.credentials_file. If empty, the environment is read.
  credentialsSecret: ""

# What the nodes collect from Kubernetes itself, for the tenant `default`. Turn off what other monitors already scrape.
kubernetes:
  # The kubelets' own metrics, which include the usage of volumes.
  kubelet: true
  # The CPU, memory, disk and network usage of containers.
  cadvisor: true
  # The results of the containers' probes.
  probes: true
  # Whether the kubelets' certificates must come from Kubernetes's CA. In most clusters they are self-signed.
  verifyKubelets: false
  # Nodes with one of these labels get no agent, and their kubelets are not scraped. Virtual Nodes have no real kubelet.
  excludedNodes: [type=virtual-kubelet, eks.amazonaws.com/compute-type=fargate]
  apiServer: true
  # Port 9153 of the pods with the label k8s-app=kube-dns in kube-system.
  coreDns: true
  # Stores the Events of all namespaces as log lines.
  events: true

# kube-state-metrics reports the state of objects, such as the replicas that a Deployment lacks.
kubeStateMetrics:
  # An image of version 2, with its tag. If set, the chart runs and scrapes it. It can't read Secrets or ConfigMaps.
  image: ""
  # More arguments, such as --metric-labels-allowlist=pods=[team].
  extraArgs: []
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 512Mi}
  # One that already runs, in place of `image`.
  existing:
    # If set, the chart scrapes its pods in this namespace.
    namespace: ""
    # Their labels. If empty, it is app.kubernetes.io/name: kube-state-metrics.
    selector: {}
    # The number of their container's port for plain HTTP.
    port: 8080

# `quorate agent` on each Node. It runs as root on the host network, so the release's namespace must allow privileged pods.
agent:
  # auto: unless the namespace enforces the baseline or restricted Pod Security level, or rbac.create is false.
  # `helm template` and Argo CD can't see the namespace, so set true or false there.
  enabled: auto
  # Stores the logs of all pods.
  logs: true
  # Collects host metrics as job="node-exporter". A container that isn't root mounts the Node's file system for that.
  hostMetrics: true
  # How later mounts of the Node reach the agent. Choose None where the root isn't a shared mount, as in Docker Desktop.
  mountPropagation: HostToContainer
  # The directory of each Node below which the agent buffers lines and keeps its positions in the logs.
  bufferDir: /var/lib/quorate-agent
  # The size of each of the two buffers, for samples and for lines.
  bufferMib: 256
  # For each of its two containers. They suffice for 100 pods on a Node.
  resources:
    requests: {cpu: 20m, memory: 50Mi}
    limits: {memory: 200Mi}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{operator: Exists}]
  affinity: {}
  priorityClassName: ""
  # Root owns the logs and the buffer's directory, so the agent needs no capability. With SELinux, add seLinuxOptions.
  podSecurityContext:
    runAsUser: 0
    runAsGroup: 0
    seccompProfile:
      type: RuntimeDefault
  # More arguments, volumes and mounts, such as those for other log files. They go to the container for logs, if there is one.
  extraArgs: []
  extraVolumes: []
  extraVolumeMounts: []

# The next five sections are applied to the running cluster at each installation, upgrade and rollback.

receivers:
  # An Alertmanager configuration for the tenant `default`. If empty, the chart leaves the cluster's own alone.
  config: {}
  # Template files by name, such as team.tmpl. A pattern in the configuration's key `templates` must match each of them,
  # such as *.tmpl or /etc/alertmanager/config/*.tmpl.
  templates: {}

# Which standard alerts the tenant `default` has.
rules:
  quorate: true
  watchdog: true
  # auto: if the agent collects host metrics.
  hosts: auto
  forecasts: false
  # The next three count as false while their sources are off. The first needs one of the scrape jobs in `kubernetes`.
  kubernetes: true
  kubernetesEvents: true
  kubeStateMetrics: true

# Which standard dashboards the tenant `default` gets. If false, the chart leaves that dashboard alone.
dashboards:
  quorate: true
  hosts: true
  slos: true
  # The four for cluster, Node, namespace and workload. It counts as false without kubernetes.cadvisor.
  kubernetes: true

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

# ServiceMonitors, PodMonitors, Probes, ScrapeConfigs, PrometheusRules, AlertmanagerConfigs and dashboards in ConfigMaps.
# The other keys of `operator` belong in `config`.
monitors:
  # Entries NAMESPACE=TENANT, where * stands for all others. An empty list turns all of this off. The rules, routes and
  # dashboards that were copied stay until you delete them: see docs/reference/kubernetes-monitors.md.
  namespaces: ["*=default"]
  # The namespaces whose monitors may send the pod's token, and select targets of other tenants. null: the release's.
  trustedNamespaces: null
  # The namespaces in which monitors may name Secrets and ConfigMaps. The pod's token can then read all Secrets there, so
  # the release's namespace, which has the authority, is refused. Each must exist before the chart is installed.
  secretNamespaces: []
  # The names of Secrets and ConfigMaps that monitors may name in any namespace. The release's own Secrets are refused.
  secretNames: []
  # The label of ConfigMaps with dashboards. This lets the nodes list all ConfigMaps of the cluster. If empty, they read none.
  dashboardSelector: grafana_dashboard=1
  # Whether the nodes report what they refuse as an Event on the object, and in its status.
  writeStatus: true

# More keys of the nodes' configuration file. A change restarts the pods one by one.
# Unless they are set here, a new cluster gets `shards: 8`, and 6 for traces.groups and logs.groups. A cluster that exists
# keeps its numbers. A restore keeps the backup's shards, unless `shards` is set here. store.cache_bytes is the part of
# each volume that caches the archive.
config: {}
# More environment variables of the nodes, as in a container's `env`.
env: []
# More volumes of the nodes' pods, and their mounts.
extraVolumes: []
extraVolumeMounts: []

rbac:
  # If false, grant the service accounts yourself what `helm template` shows with true, and set allowBootstrap to false
  # after the installation. No hook then enlarges claims, or publishes the CA unless the agent, Traefik or a route needs it.
  create: true
serviceAccount:
  annotations: {}

upgrade:
  # Lets one change restart pods while others aren't ready, which can take the majority. The hook that refuses a change
  # prints its name.
  allowDown: ""

# nodeSelector, tolerations and priorityClassName apply to the hooks and kube-state-metrics too.
scheduling:
  # Whether each node reads its zone from its Node, so that the replicas of a shard are spread over zones.
  zones: true
  # DoNotSchedule keeps a pod pending rather than spread the pods unevenly over zones or hosts.
  whenUnsatisfiable: ScheduleAnyway
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# These two apply to all pods of the chart.
podAnnotations: {}
podLabels: {}
# It applies to all pods but the agent's. On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
