# Configuration of `quorate server --config FILE`. It shows every key with its default; node_id and
# peers have none. Each key is also a flag (write.balance: --write-balance) and an environment
# variable (QUORATE_WRITE_BALANCE). A flag overrides the variable, which overrides the file.
#
# Durations: 300ms, 10s, 1h30m, 15d. Sizes: 64MiB, 1GiB, 500MB.
# `quorate config check FILE` reports every error in a file with its line.

# The id of this node, from 1. It must be unique in the cluster, and must not change. It is required,
# except with `join`.
node_id: 1

# The directory for all durable data. The first start binds it to this node and its cluster.
data_dir: /var/lib/quorate

# The address of the HTTP API, the web UI and `/metrics`.
http_listen: 127.0.0.1:7400

# The address of the gRPC API, which clients and the other nodes use.
grpc_listen: 127.0.0.1:7401

# Additional addresses that serve the same as `http_listen`, with the same certificates and
# credentials. The usual port is 4318 for OpenTelemetry and 4242 for OpenTSDB. Give a list, or
# separate the values by commas.
http_also_listen: ""

# Additional addresses that serve the same as `grpc_listen`. The usual port for OpenTelemetry is
# 4317. Give a list, or separate the values by commas.
grpc_also_listen: ""

# The address at which others reach this node's HTTP API, as host:port. If empty, it is taken from
# `peers`, or else from `http_listen`.
http_advertise: ""

# The address at which others reach this node's gRPC API, as host:port. If empty, it is taken from
# `peers`, or else from `grpc_listen`.
grpc_advertise: ""

# The failure domain of this node, such as a rack, a data centre or an availability zone. The
# replicas of a shard are spread over zones where possible.
zone: ""

# This node's share of the cluster's data and load, relative to the other nodes.
weight: 1

# The nodes that form the cluster, including this one. Give all nodes the same list. If empty, this
# node runs alone. As a flag or variable, write each node's id and gRPC address:
# `1=host:port,2=host:port`.
peers:
  - id: 1
    grpc: 127.0.0.1:7401
    http: 127.0.0.1:7400 # optional
    zone: a              # optional
    weight: 1            # optional
  - id: 2
    grpc: 127.0.0.1:7411
  - id: 3
    grpc: 127.0.0.1:7421

# The gRPC addresses of members of a running cluster. With an empty data directory, this node joins
# that cluster and never forms a new one. It needs no `peers` and no `node_id`. Give a list, or
# separate the values by commas.
join: ""

# The token that `quorate cluster invite` printed. It is used only until this node has joined. A node that
# already has its certificate needs no token.
join_token: ""

# A file that holds the value of `join_token`.
join_token_file: ""

# Whether empty nodes may bootstrap a new, empty cluster. Set it to false once the cluster exists: a
# node that starts without its data then waits for the other members. `restore_from` works with
# either value.
allow_bootstrap: true

# A store with backups, in the same form as `store.url`. If all nodes are empty and have this setting, they
# form a new cluster from the store's newest backup. The encryption key and the credentials are taken from the
# section `store`.
restore_from: ""

# The backup that `restore_from` restores. Give its name, or a time in RFC 3339 to take the last backup that
# was finished by then.
restore_at: ""

# The number of shards. It is fixed when the cluster is formed. With `restore_from`, the default is the number
# of shards in the backup. Give a multiple of that number to split the backup's shards.
shards: 8

# The number of replicas of each shard. A write is acknowledged once a majority of them has it on
# disk.
replication_factor: 3

# The number of shards over which the series of one target may spread. Raise it if a single target
# has millions of series. It is fixed when the cluster is formed.
spread: 1

# A directory with this node's certificate and key (`tls.crt`, `tls.key`) and the certificate
# authorities that it trusts (`ca.crt`), as the command `cert init` writes it. Changed files are
# reloaded. If empty, nothing is encrypted.
certificates_dir: ""

# The directory `authority` that the command `cert init` created. With it, this node signs the
# certificates of nodes that join with a token. The node must be able to write to it.
authority_dir: ""

# A web configuration file of Prometheus (`--web.config.file`), which sets TLS, passwords, headers
# and a rate limit for the HTTP port only. It is reloaded when it changes.
web_config_file: ""

# A directory in which each subdirectory declares a token (the files `token` and `roles`) or a user
# (`username`, `password` and `roles`), as mounted Secrets do. Changes are noticed within seconds.
credentials_dir: ""

# Login by OpenID Connect. The tokens of an identity provider are accepted in addition to the
# cluster's own.
oidc:
  # The issuer URL of the identity provider, exactly as its tokens have it:
  # `https://login.example.com/realms/ops`. If empty, OpenID Connect is off.
  issuer: ""
  # The audience (`aud`) that a bearer token must have. If empty, the provider's tokens aren't accepted as
  # bearer tokens.
  audience: ""
  # The client that people sign in to the web UI with. Its redirect URI is `alerting.external_url`, followed by
  # `/sign-in/callback`. If empty, nobody can sign in.
  client_id: ""
  # A file that holds the client's secret. It is read for each sign-in. A public client needs none.
  client_secret_file: ""
  # The audiences that an ID token may have besides `oidc.client_id` and `oidc.audience`, separated by spaces. Zitadel adds
  # the ids of the project and of its other applications.
  trusted_audiences: ""
  # The scopes that a sign-in asks for, separated by spaces. Some providers report a person's groups only if the
  # scope `groups` is requested.
  scopes: openid profile email
  # How long a person stays signed in.
  session_lifetime: 1w
  # The claim that holds a person's groups. Dots select nested fields.
  groups_claim: groups
  # The roles that the members of each group get, such as `operators=admin@*` or `team-a=rules@team-a`. If this
  # list isn't empty, people who sign in get no roles from `oidc.roles_claim`. Give a list, or separate the
  # values by commas.
  group_roles: ""
  # The claim that holds roles, such as `read@team-a` or just `read`. Dots select nested fields:
  # `realm_access.roles`.
  roles_claim: roles
  # The claim that lists the tenants to which roles without a tenant apply; `*` means all tenants. If empty,
  # such roles apply to the tenant `default`.
  tenants_claim: ""
  # A file with the keys of Prometheus's `http_config`, for connections to the provider. If empty, the
  # system's certificate authorities are trusted.
  http_config_file: ""
  # The minimum time between two requests for the provider's keys.
  refresh_pause: 30s

# The SHA-256 hash of an additional token that has the roles `write@default` and `read@*` on this
# node. `quorate dev` sets it, so that it can still store this machine's metrics when tokens are
# required.
dev_token_sha256: ""

# Without certificates, allows listening on addresses other than loopback. With certificates, also accepts
# unencrypted connections, so that nodes and clients can switch to TLS one by one. With this setting, no
# request needs a credential, unless the node has `oidc.issuer` or `credentials_dir`.
insecure: false

# Allows deleting series, spans and log lines, over HTTP and over gRPC.
enable_admin_api: false

# The log level: off, error, warn, info, debug or trace. Modules can have their own:
# `info,quorate_node=debug`.
log_level: info,openraft=error

# The format of log lines: text or json.
log_format: text

# Maximum number of open HTTP connections. At the limit, a new connection replaces the one that has
# been idle longest; if all are busy, further requests get 503. It is lowered if the process may not
# open enough files.
http_max_connections: 4096

# Maximum number of open gRPC connections, from clients and other nodes. It works like
# `http_max_connections`, but other nodes are never refused.
grpc_max_connections: 1024

# How long a client may take to send the headers of a request. Idle connections are closed after the
# same time.
http_header_timeout: 1m

# Maximum size of a request's line and headers, which also bounds the length of a URL.
http_max_header_bytes: 1MiB

# A regular expression for the origins of web pages that may read responses (CORS), like Prometheus's
# `--web.cors.origin`. It must match the whole origin.
http_cors_origin: .*

# A regular expression for the origins of web pages that may send any signal by OTLP, and spans in Zipkin's
# format. It must match the whole origin. It gives access to no other route, and the page needs the same
# credentials as any sender. If empty, no page of another site may send anything.
http_write_origin: ""

# A path prefix, such as `/quorate`, under which every route is also served, for a proxy that doesn't strip
# the prefix. Unlike with Prometheus's `--web.route-prefix`, the routes remain available without the prefix.
# If empty, the path of `alerting.external_url` is the prefix of all routes except the admin API. `/` means no
# prefix.
http_route_prefix: ""

# Timeouts of the Raft consensus protocol.
raft:
  # How often a node sends heartbeats after a heartbeat got no response within this time. As long as all
  # heartbeats get responses, the node sends them at up to four times this interval: by default, every 250ms. A
  # response counts if it arrives within `raft.election_timeout_max`.
  heartbeat_interval: 75ms
  # The lower bound of the random time after which a follower that hears nothing from its leader
  # starts an election.
  election_timeout_min: 250ms
  # The upper bound of the random time after which a follower that hears nothing from its leader
  # starts an election.
  election_timeout_max: 375ms
  # How long a shard may lack a majority before writes and linearizable reads get 503 at once instead of
  # waiting. The time of two elections is added unless this node leads the shard and isn't handing it over.
  # As long as most of the shard's nodes respond, requests wait up to 6 s for a third node to relay a broken link.
  quorum_timeout: 1s
  # How much later a spare may get log entries. A spare is a follower that isn't needed for the majority. The
  # delay saves CPU. A spare gets the entries at once if a read waits for them, or if a commit takes a sixth of
  # this time. 0s means no delay.
  spare_lag: 120ms
  # If a write or sync of the log takes longer than this, the disk counts as stalled. The node then hands over
  # leadership and refuses writes until the disk has worked normally for the same time.
  disk_stall_timeout: 5s
  # If a write or sync of the log takes longer than this, the process exits so that it can be restarted.
  disk_stall_abort: 2m

# The write path: how samples are received, batched and forwarded.
write:
  # How a node chooses the peer to forward a write to when it doesn't know the shard's leader.
  balance: round_robin
  # Maximum memory for write requests that are being received and decoded. Beyond it, senders get 503.
  # Requests with spans or log lines share a separate budget of the same size.
  max_bytes_in_flight: 256MiB
  # Maximum size of a request body before decompression.
  max_request_bytes: 32MiB
  # Maximum size of a request body after decompression.
  max_decompressed_bytes: 64MiB
  # How long a write may take before it fails with 503.
  request_timeout: 10s
  # How long a client may take to send a request body before it gets 503. Each KiB received adds a
  # second.
  read_body_timeout: 10s
  # The size at which a leader closes a batch and proposes it. A batch is always closed at 2000KiB.
  batch_bytes: 256KiB
  # The longest time that a write waits at its leader to be batched. All leaders on a node propose their batches
  # together at this interval, because a round of replication costs about the same for many samples as
  # for few. A batch of 1 KiB or more waits at most a fifth of this time.
  linger: 10ms
  # How much longer a write may wait to be batched with other writes, if the wait doesn't slow down its sender.
  # This saves CPU at low rates. A request waits at most a fifth of the time for which its connection was idle
  # before the request. The node's own metrics and pushed groups wait up to five times this value, and scrapes
  # up to 1s. 0s turns all of these waits off. The maximum is 100ms.
  idle_linger: 50ms
  # Maximum number of series whose ids this node caches, at 34 bytes each. Keep it above twice the
  # number of series that the node receives, or samples cost more CPU. 0 means as many as fit into a
  # fifteenth of `memory.budget_bytes`.
  max_cached_series: 0
  # Maximum memory for caching the result of a tenant's cleaning rules for each series.
  cleaning_cache_bytes: 256MiB
  # Maximum memory for aggregating one window of one rule. A window that needs more has no results.
  max_aggregation_bytes: 256MiB
  # Stores the start timestamps of counters that remote write 2.0 or OpenTelemetry sends, and uses
  # them in queries. A series with start timestamps counts as two series.
  start_timestamps: false
  # Replaces dots, and other characters that PromQL accepts only in quotes, with `_` in names that
  # arrive by Graphite, Influx, StatsD and similar protocols. It doesn't affect remote write and
  # OpenTelemetry.
  escape_names: false
  # The databases that `SHOW DATABASES` lists, for InfluxDB clients that write only if their database
  # exists. Give a list, or separate the values by commas.
  influx_databases: ""

# How OpenTelemetry metrics are translated to series. The keys are those of Prometheus. Give all
# nodes the same values.
otlp:
  # How metric and label names are translated: UnderscoreEscapingWithSuffixes,
  # UnderscoreEscapingWithoutSuffixes, NoUTF8EscapingWithSuffixes or NoTranslation.
  translation_strategy: UnderscoreEscapingWithSuffixes
  # The resource attributes that become labels of every series. Give a list, or separate the values by
  # commas.
  promote_resource_attributes: ""
  # Turns all resource attributes into labels of every series, except those in
  # `otlp.ignore_resource_attributes`.
  promote_all_resource_attributes: false
  # The resource attributes that `otlp.promote_all_resource_attributes` leaves out. Give a list, or
  # separate the values by commas.
  ignore_resource_attributes: ""
  # Keeps `service.name`, `service.namespace` and `service.instance.id` as labels of `target_info`, in
  # addition to `job` and `instance`.
  keep_identifying_resource_attributes: false
  # Turns the name, version and attributes of the instrumentation scope into labels that begin with
  # `otel_scope_`.
  promote_scope_metadata: false
  # Stores a histogram with explicit bounds as one native histogram instead of one series for each
  # bucket.
  convert_histograms_to_nhcb: false

# Protocols on plain TCP and UDP ports. They have no authentication and no encryption. Each is off
# unless it has an address.
sockets:
  # The TCP and UDP address for Graphite's plaintext protocol. The usual port is 2003.
  graphite_listen: ""
  # The TCP address for Graphite's pickle protocol. The usual port is 2004.
  graphite_pickle_listen: ""
  # The TCP and UDP address for InfluxDB's line protocol. The usual port is 8089.
  influx_listen: ""
  # The TCP and UDP address for OpenTSDB's telnet protocol. The usual port is 4242.
  opentsdb_listen: ""
  # The TCP and UDP address for StatsD and DogStatsD. The usual port is 8125.
  statsd_listen: ""
  # The TCP address for Zabbix senders and active agents. The usual port is 10051.
  zabbix_listen: ""
  # The TCP and UDP address for syslog. The usual port is 514.
  syslog_listen: ""
  # The address for syslog over TLS, with the certificate of the HTTP port. The usual port is 6514.
  syslog_tls_listen: ""
  # Requires each sender of syslog over TLS to present a certificate of the cluster that permits writing to
  # `sockets.tenant`. That port then uses `certificates_dir`, even if `web_config_file` is set.
  syslog_client_certificates: false
  # The time zone for syslog timestamps that don't specify one, such as Europe/Berlin.
  syslog_time_zone: UTC
  # Labels that every line of syslog gets, such as job=syslog. Give a list, or separate the values by commas.
  syslog_labels: ""
  # The networks that may send in addition to loopback, such as 10.0.0.0/8. Give a list, or separate
  # the values by commas.
  allow_from: ""
  # The tenant that gets the samples and log lines.
  tenant: default
  # Maximum number of open connections on all these ports together. Further connections are closed at
  # once.
  max_connections: 1024
  # A connection that sends nothing for this long is closed.
  idle_timeout: 1h
  # How long samples are buffered and retried while the cluster can't store them. Senders of these
  # protocols never resend. Syslog messages are held without a time limit.
  hold_timeout: 10m
  # How often the aggregated StatsD values are stored.
  statsd_flush_interval: 10s
  # A StatsD series ends when it has received no value for this long.
  statsd_forget_after: 1h
  # Maximum memory for aggregating StatsD values. A series needs about 1.5 KiB.
  statsd_max_bytes: 128MiB
  # The item keys that active Zabbix agents are asked to report. Give a list, or separate the values
  # by commas.
  zabbix_items: agent.ping,system.uptime,system.cpu.load[all,avg1],vm.memory.size[pavailable],vfs.fs.size[/,pused]
  # How often active Zabbix agents check their items.
  zabbix_interval: 1m

# The Pushgateway API. Give all nodes the same values.
pushgateway:
  # How often the samples of each pushed group are written again. Keep it below half of
  # `read.lookback`.
  interval: 1m
  # A group expires when nothing was pushed to it for this long. With 0, it stays until it is deleted.
  ttl: 0s

# The Kafka topics that the cluster consumes. Give all nodes the same values.
kafka:
  # The bootstrap brokers, as host:port. Give a list, or separate the values by commas.
  brokers: ""
  # The topics to consume, as `TOPIC=FORMAT` or `TOPIC=FORMAT@TENANT`. The formats are remote_write,
  # otlp, otlp_json, influx, graphite, opentsdb, collectd, text and json_lines for samples,
  # otlp_spans and otlp_spans_json for spans, and otlp_logs, otlp_logs_json, json_logs, text_logs and
  # syslog for log lines. The last five take options, as in `json_logs[message=msg&labels=host,app]`.
  # Give a list, or separate the values by commas.
  topics: ""
  # Where to start in a partition that has no stored offset: earliest or latest.
  start: earliest
  # Raise this number to discard the stored offsets and start again at `kafka.start`.
  generation: 0
  # How often offsets are stored. When another node takes over a partition, it rereads the messages after the
  # last stored offset.
  commit_interval: 5s
  # Maximum number of partitions that this node consumes, each over its own connection. Further
  # partitions wait.
  max_partitions: 256
  # Connects to the brokers with TLS.
  tls: false
  # The certificate authorities that sign the brokers' certificates. If empty, those of the system are
  # used.
  tls_ca_file: ""
  # The client certificate, for brokers that require one.
  tls_cert_file: ""
  # The key of the client certificate.
  tls_key_file: ""
  # The name to expect in the brokers' certificates. If empty, it is each broker's host name.
  tls_server_name: ""
  # The SASL mechanism: none, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
  sasl_mechanism: none
  # The SASL user name.
  sasl_username: ""
  # The file with the SASL password. Like the certificates, it is read again for each connection.
  sasl_password_file: ""

# The ServiceMonitors, PodMonitors and PrometheusRules of a Kubernetes cluster. Give all nodes the same
# values.
operator:
  # The namespaces whose objects are used, as `NAMESPACE=TENANT`. `*=TENANT` stands for all others. If
  # empty, no objects are read. Give a list, or separate the values by commas.
  namespaces: ""
  # The namespaces whose monitors are trusted. Such a monitor may select targets in other tenants' namespaces,
  # and may refer to the files of the service account and to the files in `scrape.folders`. A monitor can send
  # these files anywhere.
  trusted_namespaces: ""
  # Watches only these namespaces, so that Roles in them suffice. If empty, the whole Kubernetes cluster
  # is watched.
  watched_namespaces: ""
  # A label selector that the objects have to match, such as `release=prod`.
  selector: ""
  # A label selector for ConfigMaps, such as `grafana_dashboard=1`. Their entries `*.json` become dashboards.
  # If empty, no ConfigMap is listed.
  dashboard_selector: ""
  # The namespaces whose AlertmanagerConfigs match all alerts of their tenant, or `*` for all namespaces. An
  # AlertmanagerConfig in any other namespace matches only the alerts whose label `namespace` names that
  # namespace.
  global_route_namespaces: ""
  # A YAML file with ServiceMonitors, PodMonitors, Probes and ScrapeConfigs, which is read at the start. They
  # need no CustomResourceDefinition, belong to the tenant `default`, and are trusted.
  objects_file: ""
  # Whether the events of Kubernetes are stored as log lines of the tenant `default`.
  store_events: false
  # Whether the reason why an object is refused is written to Kubernetes, as an Event and into its `status`.
  write_status: false
  # The scrape interval of endpoints that have none.
  scrape_interval: 30s
  # The scrape timeout of endpoints that have none. It is reduced to an endpoint's interval if that is shorter.
  scrape_timeout: 10s
  # Whether ServiceMonitors without `serviceDiscoveryRole` use EndpointSlices instead of Endpoints.
  endpoint_slices: false
  # The Service, as `NAMESPACE/NAME`, under which ServiceMonitors find the kubelets. Quorate derives it from the
  # Nodes, in place of the Service that the Prometheus operator would create. If empty, no Service is derived.
  kubelet_service: kube-system/kubelet
  # How often the Secrets and ConfigMaps that monitors refer to are read again.
  secret_refresh_interval: 30s
  # Maximum number of endpoints in all monitors of a tenant. Beyond it, the newest monitors are refused.
  max_jobs_per_tenant: 5000
  # The kubeconfig whose current context names the API server. If empty, the pod's service account is used.
  kubeconfig_file: ""

# The read path: consistency, limits and caching of queries.
read:
  # The read level of queries that don't ask for one: linearizable, bounded or local.
  level: linearizable
  # How far a replica may lag for a `bounded` read, unless the query sets its own bound.
  max_staleness: 10s
  # How a node chooses among the replicas that may serve a read. If every node holds every shard, as
  # with three nodes, `local_first` avoids sending samples over the network.
  balance: local_first
  # Also sends a read to a second replica if the first replica is on another node and takes longer than 95 % of
  # recent reads. At most 5 % of the reads are sent twice.
  hedge: true
  # Evaluates rates, aggregations and similar parts of a query on the nodes that hold the series, so that
  # results are sent instead of samples. It matters only if some node lacks a replica of some shard, and it
  # doesn't change results.
  push_down: true
  # Maximum size of the body of a query or of a remote read request, before decompression.
  max_request_bytes: 10MiB
  # Maximum memory for the bodies and long URLs of read requests that are not answered yet. Beyond it,
  # clients get 503. The last eighth is kept for requests of at most 16 KiB.
  max_bytes_in_flight: 256MiB
  # How long a query may run. A query can ask for a shorter timeout, but not for a longer one.
  timeout: 30s
  # Maximum number of samples that one query may hold in memory.
  max_samples: 50000000
  # Maximum memory for one query. 0 means a third of `memory.budget_bytes`. All queries except the
  # largest share a sixth of that budget, and wait for memory within their timeout.
  max_memory_bytes_per_query: 0
  # Maximum number of queries that are evaluated at once. Further queries wait, within their timeout, and a free
  # slot goes to the tenant with the fewest running queries. An eighth of the slots, rounded down, is reserved
  # for tenants that have no running query.
  max_concurrent: 20
  # Maximum number of queries of a tenant that wait for a slot. The same limit applies to the tenant's reads of
  # traces. Further requests get 503 at once. 0 means a quarter of the HTTP connections that the node may have,
  # so that one tenant can't occupy them all.
  max_waiting_per_tenant: 0
  # Maximum number of threads that evaluate one query. All running queries together use no more
  # threads than there are cores.
  max_threads_per_query: 8
  # The size of the query cache, which keeps the steps of range queries until their input changes.
  # Cached results are never stale. 0 turns the cache off.
  cache_bytes: 64MiB
  # The size of the fit cache, which keeps what `forecast` and the anomaly functions have learned about
  # each series. A rule needs about 1.2 KiB for each series, and fails if there is no room.
  fit_cache_bytes: 128MiB
  # How far back an instant selector looks for a sample.
  lookback: 5m
  # The PromQL features to enable, by the names of Prometheus's `--enable-feature`, separated by
  # commas: promql-experimental-functions, promql-extended-range-selectors,
  # promql-binop-fill-modifiers, promql-delayed-name-removal, use-start-timestamps.
  enable_features: ""

# The limits that a new cluster starts with. They are used once, when the cluster is formed. Change
# them later with `quorate cluster limits set`.
limits:
  # The out-of-order window: how much older than the newest sample of its series a sample may be.
  ooo_window: 30m
  # How long samples are kept. A tenant's own retention can only be shorter than that of the cluster.
  retention: 15d
  # How long samples stay on the nodes' disks. Backups move older days to the archive in `store.url`, which then has
  # their only copy. The minimum is a day. With 0, nothing is moved.
  local_retention: 0s
  # How far in the future the timestamp of a sample may be.
  max_ahead: 10m
  # Maximum number of active series on one shard. Samples of further series are refused.
  max_series_per_shard: 2000000
  # Maximum number of exemplars that a shard keeps for a tenant. New ones replace the oldest. 0 keeps none.
  max_exemplars_per_shard: 10000
  # Maximum number of metric families for which a shard keeps the type, help and unit, for each tenant. The metadata
  # of further families is dropped.
  max_metadata_per_shard: 20000
  # Maximum number of active series of a tenant in the whole cluster. 0 means no limit. A series stays active
  # for 2 h 20 min to 4 h 40 min after its newest sample.
  max_series: 0
  # Maximum number of samples per second that one node accepts from a tenant. Beyond it, senders get 503 with
  # the time to wait. A burst may be ten times as large. 0 means no limit.
  max_samples_per_second: 0
  # Maximum number of labels of a series, including the metric name.
  max_labels: 64
  # Maximum length of a label name or metric name, in bytes.
  max_label_name_bytes: 1024
  # Maximum length of a label value, in bytes.
  max_label_value_bytes: 4096
  # Maximum number of queries of a tenant that one node runs at once. The same limit applies to the tenant's reads
  # of traces. Further requests wait, within their timeout. Rules don't count. 0 means no limit.
  max_concurrent_queries: 0
  # The longest time range that a query, a read of samples or a search of traces may cover, including the ranges of
  # a query's selectors and subqueries. A longer one is refused. Rules are exempt. 0 means no limit.
  max_query_range: 0s
  # How long spans are kept after they have arrived.
  span_retention: 1w
  # How long spans stay on the nodes' disks after they have arrived. Backups move older ones to the archive in
  # `store.url`, which then has their only copy. With 0, nothing is moved.
  span_local_retention: 0s
  # Maximum number of spans per second that one node accepts from a tenant. Beyond it, senders get 503 with the
  # time to wait. A burst may be ten times as large. 0 means no limit.
  max_spans_per_second: 0
  # Maximum number of attributes of a span, a resource, an event or a link. It also limits the number of events and
  # of links in a span. Further ones are dropped, and the span records how many.
  max_span_attributes: 128
  # Maximum length of a name or value in a span, in bytes. A longer one is truncated and marked.
  max_span_attribute_bytes: 2048
  # Maximum number of a tenant's operations and service graph edges for which one span group computes metrics.
  # Further ones are counted as `other`. With 0, no metrics are computed from spans.
  max_span_operations: 2000
  # How long log lines are kept after they have arrived.
  line_retention: 15d
  # How long log lines stay on the nodes' disks after they have arrived. Backups move older ones to the archive in
  # `store.url`, which then has their only copy. With 0, nothing is moved.
  line_local_retention: 0s
  # Maximum number of bytes of log lines per second that one node accepts from a tenant, counting texts and
  # structured metadata. Beyond it, senders get 503 with the time to wait. A burst may be ten times as large. 0
  # means no limit.
  max_line_bytes_per_second: 0
  # Maximum length of the text of a line, in bytes. A longer one is truncated and marked.
  max_line_bytes: 262144
  # Maximum number of fields in the structured metadata of a line. Further ones are joined into one field.
  max_line_fields: 1000

# How samples are moved from the log and from memory to storage, and compacted there.
flush:
  # The longest time between two flushes of a shard.
  interval: 15m
  # The size of a shard's log at which the shard is flushed before the interval is over. The size in effect is
  # at most a sixteenth of the disk space above the reserve.
  log_bytes: 256MiB
  # Maximum number of stored bytes that compaction reads per second.
  compaction_rate: 8MiB

# The directory or bucket that holds the backups. Give all nodes the same values.
store:
  # A directory that all nodes share, or a bucket: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or
  # `azure://CONTAINER/PREFIX`. It must exist. If empty, the cluster makes no backups on its own.
  url: ""
  # A store from which archived data is read, and to which nothing is written. It is for a node without
  # `url`, such as one that reads a copy of a data directory.
  read_only_url: ""
  # A file with the key that encrypts the backups: a line of at least 32 random characters, as `openssl rand
  # -base64 32` prints it. Without this key, no backup can be restored. To change the key, put the new key in a
  # line above the old one.
  key_file: ""
  # With false, a store needs no `key_file`. Whoever can read the store can then read all samples,
  # and the passwords of receivers and scrape jobs.
  encrypt: true
  # The URL of the bucket's server, such as `https://minio.example.com:9000`. If empty, the standard endpoint of
  # Amazon, Google or Microsoft is used.
  endpoint: ""
  # The region of an S3 bucket. If empty, it is `AWS_REGION`, or else `us-east-1`.
  region: ""
  # A file with the bucket's credentials. For S3 and Azure it has lines like
  # `AWS_ACCESS_KEY_ID=...`, and for GCS the JSON key of a service account. If empty, the provider's
  # usual environment variables are read.
  credentials_file: ""
  # Allows asking the cloud for the credentials of this machine or pod.
  instance_credentials: false
  # A file with the keys of Prometheus's `http_config`, for the certificate authority of the bucket's
  # server or a proxy.
  http_config_file: ""
  # The rate at which this node reads its data for a backup. With 0, there is no limit.
  bytes_per_second: 128MiB
  # The disk space in `data_dir` for caching data that queries have read from the archive. With 0, it is a
  # twentieth of the disk, and at most 16 GiB. The cache is empty after a start, and shrinks when the disk
  # fills.
  cache_bytes: 0

# How often backups are made, and which are kept. Give all nodes the same values.
backup:
  # The time between two backups. With 0, backups are made only on request and before deletions.
  interval: 1h
  # The number of hours for which the last backup of the hour is kept. Hours without a backup don't count.
  keep_hourly: 48
  # The number of days for which the last backup of the day is kept. Days without a backup don't count. Backups
  # that were made on request or before a deletion are kept for this many days too.
  keep_daily: 14
  # The number of weeks for which the last backup of the week is kept. Weeks without a backup don't count.
  keep_weekly: 8

# How spans are stored and read. Give all nodes the same values.
traces:
  # The number of Raft groups that store spans, from 1 to 64. It is used once, by the node that
  # receives the first span of the cluster. Later, `quorate cluster set span_groups=N` adds groups.
  groups: 3
  # The disk space that spans may take on a node. Beyond it, the oldest spans of the largest tenants are deleted before their
  # retention ends. With 0, spans and lines share a quarter of the disk; set it if the nodes have disks of
  # different sizes.
  max_disk_bytes: 0
  # Maximum number of reads of spans that this node runs at once. One tenant may use half of them. A search
  # needs one read for each span group.
  max_concurrent_reads: 6
  # The time between two samples of the metrics that are computed from spans.
  metrics_interval: 15s
  # This node stores its own writes and queries as traces if they take at least this long, or if they
  # have a sampled `traceparent`. The traces belong to the tenant of the request. With 0, it stores none.
  own_min_duration: 0s

# How log lines are stored and read. Give all nodes the same values.
logs:
  # The number of Raft groups that store lines, from 1 to 64. It is used once, by the node that
  # receives the first line of the cluster. Later, `quorate cluster set line_groups=N` adds groups.
  groups: 3
  # The disk space that lines may take on a node. Beyond it, the oldest lines of the largest tenants are deleted before their
  # retention ends. With 0, lines and spans share a quarter of the disk.
  max_disk_bytes: 0
  # Maximum number of reads of lines that this node runs at once. One tenant may use half of them. A query needs
  # one read for each line group.
  max_concurrent_reads: 6
  # Whether this node also stores its own log output, as the stream `{service_name="quorate"}` of the tenant
  # `default`. `quorate dev` turns this on.
  store_own: false

# Rules, alerts and notifications.
alerting:
  # The URL at which users reach the cluster, such as `https://quorate.example.org`, like Prometheus's
  # `--web.external-url`. Links in notifications begin with it, and browser requests from this origin
  # count as same-origin. If empty, it is this node's HTTP address.
  external_url: ""
  # The Prometheus rule files that a cluster starts with if it has never had rules, such as
  # `/etc/quorate/rules/*.yml`. Later, change rules with `quorate rules apply FILE` or over HTTP.
  rule_files: ""
  # The Alertmanager configuration that a cluster starts with if it has never had rules.
  notify_file: ""
  # How often rule groups without their own `interval` are evaluated.
  evaluation_interval: 1m
  # How far in the past PromQL rule groups without their own `query_offset` are evaluated, so that late
  # samples still count.
  query_offset: 0s
  # How far in the past LogQL rule groups without their own `query_offset` are evaluated, so that lines which
  # log shippers are still batching arrive in time to be counted.
  logql_query_offset: 10s
  # Maximum number of rules of a tenant.
  max_rules: 10000
  # Maximum number of alerts of one rule. It also limits the alerts of a tenant that come from
  # outside, such as from a Prometheus.
  max_alerts: 100000
  # Maximum memory for all alerts of a tenant. An alert counts with its labels, its annotations and
  # about 600 bytes of overhead.
  max_alerts_bytes: 256MiB
  # Maximum number of routed alerts of a tenant. An alert counts once for each integration that it is
  # routed to. Further alerts wait.
  max_routed: 500000
  # Maximum number of silences of a tenant.
  max_silences: 10000
  # The number of events, such as fired alerts and sent notifications, that a tenant's alert history
  # keeps.
  max_events: 10000
  # Maximum number of PromQL rule groups that are evaluated at once, in addition to one for each tenant.
  max_concurrent: 16
  # Maximum number of LogQL rule groups that are evaluated at once, in addition to one for each tenant.
  # Groups whose last evaluation took more than a second get only half of these slots.
  max_concurrent_logql: 4
  # If false, no rule is evaluated while this node leads the rules group. Rules can still be changed,
  # and notifications are still sent.
  evaluate_rules: true
  # A node that can't reach a majority for this long sends the alert `QuorateNoMajority` on its own.
  # 0s turns this off.
  no_majority_after: 0s

# Limits and permissions of scraping. The jobs themselves are set with `quorate scrape apply`.
scrape:
  # The directories from which scrape jobs may read files, such as target lists, passwords and
  # certificates, separated by commas. Relative paths are resolved in the first. A job can send these
  # files anywhere, so don't keep the node's own keys there. If empty, jobs can read no files.
  folders: /etc/quorate/scrape
  # Maximum size of a target's response after decompression, and of a response of service discovery.
  max_body_bytes: 64MiB
  # Maximum number of samples in one scrape, before relabelling. With more, the target counts as down.
  max_samples: 1000000
  # Maximum number of targets of a job. Further targets aren't scraped.
  max_targets_per_job: 30000
  # The name server for `dns_sd_configs`, as IP address and port. If empty, it is taken from
  # `/etc/resolv.conf`.
  dns_server: ""
  # Lets `ec2_sd_configs` use this node's own AWS credentials: those in its environment and in
  # `~/.aws`, and the role of its machine. Anyone who can apply a scrape configuration can then list
  # instances and assume roles with them.
  allow_aws_credentials: false

# The memory budget of this node.
memory:
  # The resident memory above which this node has no room for writes. It has room again when it uses a tenth
  # less. Writes to a shard get 503 if most of its replicas have no room. 0 means half of the machine's memory
  # or of the cgroup's limit. RocksDB's caches and buffers take up to a quarter of the budget. The budget also
  # limits the rules, alerts, silences and dashboards of all tenants. The memory of queries is additional: see
  # `read.max_memory_bytes_per_query`.
  budget_bytes: 0

# How often this node stores its own metrics as series of the tenant `default`, with the label
# `job="quorate"`. The web UI draws them. Set 0 to turn this off if you scrape `/metrics` already. With 0,
# the node also doesn't store which metrics are read, so `quorate advise` lists no unused metrics.
own_metrics_interval: 15s

# Whether a node that can't connect to a peer reaches it through a third node, and relays for others. Turn it
# off if your network keeps two nodes apart on purpose. Give all nodes the same value.
peer_relay: true

# The free disk space below which this node has no room for writes. Writes to a shard are refused if most of
# its replicas have no room. Queries and deletions continue, and compactions may use the reserve.
disk_reserve_bytes: 1GiB

# How long all nodes must have run a new version before the upgrade is finalized and they write the new
# formats. Until then you can downgrade. `quorate cluster finalize` finalizes an upgrade at once. With 0, an
# upgrade is finalized only by that command.
finalize_after: 1d

# The time limit of a graceful shutdown. Unfinished work is left to the next start; no acknowledged
# write is lost.
shutdown_timeout: 20s
