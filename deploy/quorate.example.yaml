# Configuration of `quorate server --config FILE`. Every key with its default, but for node_id and
# peers, which have none. Each is also a flag (write.balance: --write-balance) and an environment
# variable (QUORATE_WRITE_BALANCE). A flag beats the variable, which beats the file.
#
# Durations: 300ms, 10s, 1h30m, 15d. Sizes: 64MiB, 1GiB, 500MB.
# `quorate config check FILE` reports every mistake in a file with its line.

# This node's number, from 1. Unique in the cluster and the same after every restart.
node_id: 1

# Where everything durable is kept. Bound to the node and its cluster at the first start.
data_dir: /var/lib/quorate

# Where remote write, the query API and /metrics are served.
http_listen: 127.0.0.1:7400

# Where gRPC is served, to clients and to the other nodes.
grpc_listen: 127.0.0.1:7401

# Further addresses that serve all that `http_listen` does, with the same certificates and credentials: a list, or
# separated by commas. OpenTelemetry's usual port is 4318, OpenTSDB's 4242.
http_also_listen: ""

# The same for `grpc_listen`. OpenTelemetry's usual port is 4317.
grpc_also_listen: ""

# Where others reach this node's HTTP, as host:port. Empty: what `peers` says, else `http_listen`.
http_advertise: ""

# Where others reach this node's gRPC, as host:port. Empty: what `peers` says, else `grpc_listen`.
grpc_advertise: ""

# The failure domain this node is in: a rack, a data centre, an availability zone. Replicas of a
# shard are spread over zones where possible. Empty: none.
zone: ""

# How much of the cluster's data and load this node takes, relative to the others.
weight: 1

# The nodes that form the cluster, this one included, the same list on each of them. Empty: this
# node alone. As a flag or variable: `1=host:port,2=host:port` (node id and gRPC address).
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

# Number of shards. Fixed when the cluster is formed.
shards: 8

# Copies of every sample. A write is acknowledged once a majority of them is on disk.
replication_factor: 3

# Over how many shards one target's metrics may spread: more for a single target with millions of
# series. Fixed when the cluster is formed.
spread: 1

# A folder with this node's certificate and key (`tls.crt`, `tls.key`) and the authorities that it trusts
# (`ca.crt`), as the command `cert init` writes it. Files that change are taken over. Empty: nothing is encrypted.
certificates_dir: ""

# Prometheus's web configuration file (its flag --web.config.file), for the HTTP port alone: TLS, passwords, headers,
# rate limit. Changes are taken over. Empty: none.
web_config_file: ""

# Logins by OpenID Connect: tokens of an identity provider count beside the cluster's own.
oidc:
  # The identity provider, exactly as it calls itself: `https://login.example.com/realms/ops`. Empty: none.
  issuer: ""
  # The audience (`aud`) of tokens that are meant for this cluster.
  audience: ""
  # The claim that holds roles such as read@team-a, or read alone. Dots lead into objects: realm_access.roles.
  roles_claim: roles
  # The claim that holds the tenants of roles without one; * is all. Empty: they are for the tenant default.
  tenants_claim: ""
  # How to connect to the provider: a file with the keys of Prometheus's http_config. Empty: as browsers do.
  http_config_file: ""
  # Shortest time between two requests for the provider's keys.
  refresh_pause: 30s

# The SHA-256 of a token with the roles `write@default` and `read@*` at this node, beside the cluster's tokens. A
# development cluster sets it, so that it still stores this machine's metrics when tokens are needed. Empty: none.
dev_token_sha256: ""

# Allows listening beyond this machine without certificates. With them: connections that aren't encrypted are
# taken too, while nodes and clients change over.
insecure: false

# Allows the deletion of series, over HTTP as in Prometheus (`/api/v1/admin/tsdb/`) and over gRPC.
enable_admin_api: false

# What is logged: off, error, warn, info, debug, trace, or by module: info,quorate_node=debug.
log_level: info,openraft=error

# How log lines look: text or json.
log_format: text

# Most HTTP connections at a time. For a new one, the one that was idle longest is closed; while all are busy,
# further requests are answered 503. Fewer if the process may not open so many files.
http_max_connections: 4096

# Most gRPC connections at a time, of clients and other nodes, in the same way. Nodes are never turned away.
grpc_max_connections: 1024

# How long a client may take to send a request's headers. An idle connection is closed after it.
http_header_timeout: 1m

# Most bytes of a request's line and headers: an address may be nearly so long. As in Prometheus.
http_max_header_bytes: 1MiB

# A regular expression on the whole origin: pages from there may read answers. As --web.cors.origin of
# Prometheus.
http_cors_origin: .*

# A path such as /quorate below which every route is served too, for a proxy that keeps it. As --web.route-prefix
# of Prometheus, but the routes without it stay. Empty: the path of `alerting.external_url`. `/`: none.
http_route_prefix: ""

# The consensus protocol.
raft:
  # How often a leader tells its followers that it is alive. While all answer, it leaves out up to two
  # heartbeats of three.
  heartbeat_interval: 75ms
  # A follower that hears nothing starts an election after a random time, at least this long…
  election_timeout_min: 250ms
  # …and at most this long.
  election_timeout_max: 375ms
  # How long a shard may be without a majority before writes and linearizable reads are answered 503
  # at once instead of waiting. Where this node doesn't lead, two elections more.
  quorum_timeout: 1s
  # A follower that the majority doesn't need gets its entries up to this much later, which saves CPU. It
  # gets them at once if a reader waits, or a commit takes a sixth of this time. 0s: always at once.
  spare_lag: 120ms
  # A write or sync of the log that takes longer than this means that the disk hangs: the node hands
  # leadership over and takes no writes until the disk has worked well for as long.
  disk_stall_timeout: 5s
  # After so long in one write or sync the process ends, to be started anew.
  disk_stall_abort: 2m

# The way of samples in.
write:
  # How a node chooses whom to ask when it passes a write on and knows no leader: round_robin or weighted.
  balance: round_robin
  # Most memory that requests being received and decoded may hold. Beyond it, senders get 503.
  max_bytes_in_flight: 256MiB
  # Largest request body as sent, compressed.
  max_request_bytes: 32MiB
  # Largest request body after decompression.
  max_decompressed_bytes: 64MiB
  # How long a write may take before it is answered 503.
  request_timeout: 10s
  # How long a client may take to send a request's body, and a second more for each KiB that has come. Then it
  # gets 503.
  read_body_timeout: 10s
  # Size at which a leader closes a batch and proposes it. Beyond 2000KiB it closes it anyway.
  batch_bytes: 256KiB
  # How often leaders close their batches and propose them, all shards together. A round costs the
  # same for many samples as for few, so a batch waits up to this long for company. One of 1 KiB or more
  # waits up to a fifth of it.
  linger: 10ms
  # Most series whose ids this node remembers, 34 bytes each. Keep it above twice the series that it receives, or
  # samples cost more CPU. 0: what fits into a fifteenth of memory.budget_bytes.
  max_cached_series: 0
  # Most memory for remembering what the cleaning of tenants makes of each series.
  cleaning_cache_bytes: 256MiB
  # Most memory for aggregating one window of one rule. A window that needs more has no results.
  max_aggregation_bytes: 256MiB
  # Stores since when counters count, where remote write 2.0 or OpenTelemetry says so, and uses it in queries.
  # Each series that has it counts as two.
  start_timestamps: false
  # Writes _ for dots and other characters that PromQL takes only in quotes, in names that come by Graphite, Influx,
  # StatsD and the like. Remote write and OpenTelemetry are not meant.
  escape_names: false
  # Databases that SHOW DATABASES lists, for clients of InfluxDB that write only if they find theirs: a list, or
  # separated by commas.
  influx_databases: ""

# How OpenTelemetry's metrics become series, with the keys of Prometheus. Give all nodes the same.
otlp:
  # UnderscoreEscapingWithSuffixes, UnderscoreEscapingWithoutSuffixes, NoUTF8EscapingWithSuffixes or NoTranslation.
  translation_strategy: UnderscoreEscapingWithSuffixes
  # Resource attributes that become labels of every series: a list, or separated by commas.
  promote_resource_attributes: ""
  # All resource attributes become labels of every series, as in VictoriaMetrics…
  promote_all_resource_attributes: false
  # …but these.
  ignore_resource_attributes: ""
  # target_info has service.name, service.namespace and service.instance.id beside job and instance.
  keep_identifying_resource_attributes: false
  # Name, version and attributes of the scope become labels that begin with otel_scope_.
  promote_scope_metadata: false
  # A histogram with explicit bounds becomes one native histogram instead of a series for each bucket.
  convert_histograms_to_nhcb: false

# Protocols with ports of their own. They have no credentials and no encryption, and are off unless they have an
# address.
sockets:
  # Where Graphite's lines are taken, by TCP and UDP. Its usual port is 2003. Empty: nowhere.
  graphite_listen: ""
  # The same for Graphite's pickle protocol, by TCP: 2004.
  graphite_pickle_listen: ""
  # The same for InfluxDB's line protocol, by TCP and UDP: 8089.
  influx_listen: ""
  # The same for OpenTSDB's lines, by TCP and UDP: 4242.
  opentsdb_listen: ""
  # The same for StatsD and DogStatsD, by TCP and UDP: 8125.
  statsd_listen: ""
  # The same for Zabbix's senders and active agents, by TCP: 10051.
  zabbix_listen: ""
  # Networks that may send beside this machine's loopback, such as 10.0.0.0/8: a list, or separated by commas.
  allow_from: ""
  # The tenant that gets the samples.
  tenant: default
  # Most connections at a time, on all these ports together. Further ones are closed at once.
  max_connections: 1024
  # A connection that sends nothing for so long is closed.
  idle_timeout: 1h
  # How long samples are kept and tried again while the cluster can't store them. Their senders never resend.
  hold_timeout: 10m
  # How often what StatsD has gathered is stored.
  statsd_flush_interval: 10s
  # A series of StatsD gets samples until nothing was heard of it for so long.
  statsd_forget_after: 1h
  # Most memory for what StatsD gathers. A series needs about 1.5 KiB of it.
  statsd_max_bytes: 128MiB
  # The keys of the items that Zabbix's active agents are asked for: a list, or separated by commas.
  zabbix_items: agent.ping,system.uptime,system.cpu.load[all,avg1],vm.memory.size[pavailable],vfs.fs.size[/,pused]
  # How often the agents check them.
  zabbix_interval: 1m

# Groups that are pushed as to a Pushgateway. Give all nodes the same.
pushgateway:
  # How often each group is written again. Keep it below half of read.lookback.
  interval: 1m
  # A group ends when nothing was pushed to it for so long. 0: only when it is deleted.
  ttl: 0s

# Topics of Kafka that the cluster reads. Give all nodes the same.
kafka:
  # Brokers that are asked for the others, as host:port: a list, or separated by commas.
  brokers: ""
  # What is read, as TOPIC=FORMAT or TOPIC=FORMAT@TENANT: a list, or separated by commas. Formats: remote_write, otlp,
  # otlp_json, influx, graphite, opentsdb, collectd, text, json_lines.
  topics: ""
  # Where a partition without a stored offset begins: earliest or latest.
  start: earliest
  # Raise it to forget the stored offsets.
  generation: 0
  # How often an offset is stored. After a takeover, the messages since then are read again.
  commit_interval: 5s
  # Most partitions that this node reads, each by a connection of its own. Further ones wait.
  max_partitions: 256
  # Connections to brokers are encrypted.
  tls: false
  # The authorities of the brokers' certificates. Empty: those of the system.
  tls_ca_file: ""
  # The certificate that this node shows, if brokers want one…
  tls_cert_file: ""
  # …and its key.
  tls_key_file: ""
  # The name in the brokers' certificates. Empty: each one's host.
  tls_server_name: ""
  # How this node logs in: none, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
  sasl_mechanism: none
  # As whom.
  sasl_username: ""
  # The file with the password. Like the certificates, it is read for each connection.
  sasl_password_file: ""

# Queries.
read:
  # What a query is promised unless it says otherwise: linearizable, bounded or local.
  level: linearizable
  # Oldest data that `bounded` may return, unless the query says otherwise.
  max_staleness: 10s
  # How a node chooses among replicas that may serve a read: local_first, round_robin or weighted.
  # While every node holds every shard, as on three nodes, local_first spares the hop: samples are
  # neither encoded nor sent, and clients that use all nodes spread the load already.
  balance: local_first
  # Where not every node holds every shard, have rates, aggregations and the like worked out by the nodes that hold
  # the series, so that results travel and not samples. Answers are the same.
  push_down: true
  # Largest body of a request that reads: a form, or a remote read as sent. As in Prometheus.
  max_request_bytes: 10MiB
  # Most memory that such bodies and long addresses may hold, from their first byte to the answer. Beyond it,
  # clients get 503.
  max_bytes_in_flight: 256MiB
  # Longest query. Queries may ask for less, not for more.
  timeout: 30s
  # Most samples one query may hold in memory.
  max_samples: 50000000
  # Most memory one query may use. 0: a third of memory.budget_bytes. Beside the largest query, all others share a
  # sixth of the budget, and wait for it within their timeout.
  max_memory_bytes_per_query: 0
  # Most queries evaluated at a time; more wait, within their timeout.
  max_concurrent: 20
  # Most threads that evaluate one query. There are no more than cores, which the queries that run at a time
  # share.
  max_threads_per_query: 8
  # Memory for the answers of range queries, of which steps are used again until something has changed that they
  # looked at: answers are the same with it, and as fresh. 0: none are kept.
  cache_bytes: 64MiB
  # How far back an instant selector looks for a sample.
  lookback: 5m
  # What of PromQL is on that Prometheus has behind its flag --enable-feature, by the same names, separated by
  # commas: promql-experimental-functions, promql-extended-range-selectors, promql-binop-fill-modifiers,
  # promql-delayed-name-removal, use-start-timestamps. Empty: none.
  enable_features: ""

# Limits that all replicas of a shard must apply alike, so they are kept in the replicated log.
# These values are used once, when the cluster is formed.
limits:
  # How much older than its series' newest sample a sample may be.
  ooo_window: 30m
  # How long samples are kept.
  retention: 15d
  # How far in the future a sample may be.
  max_ahead: 10m
  # Most labels of a series.
  max_labels: 64
  # Longest label name in bytes.
  max_label_name_bytes: 1024
  # Longest label value in bytes.
  max_label_value_bytes: 4096
  # Most active series of one shard. Samples that would need another are refused.
  max_series_per_shard: 2000000
  # Most exemplars that a shard keeps of a tenant; the oldest make room for new ones. 0: none are kept.
  max_exemplars_per_shard: 10000
  # Most metric families of a tenant of which a shard keeps type, help and unit. Further ones are dropped.
  max_metadata_per_shard: 20000
  # Most active series of one tenant in the whole cluster, 0 for any number. It is never exceeded. A series is
  # active until 2 h 20 min to 4 h 40 min after its newest sample.
  max_series: 0
  # Most samples a second that one node takes of one tenant, 0 for any number. Beyond it, senders get 503 and
  # are told when to try again.
  max_samples_per_second: 0

# Moving samples from the log and memory to storage.
flush:
  # Longest time between two flushes of a shard.
  interval: 15m
  # Size of a shard's log at which it is flushed earlier.
  log_bytes: 256MiB
  # Stored bytes that the merging of flushes reads in a second at most.
  compaction_rate: 8MiB

# Rules, alerts and notifications.
alerting:
  # Where people reach the cluster, such as `https://quorate.example.org`: links in notifications begin with it, and
  # a page from there counts as this node's. As --web.external-url of Prometheus. Empty: this node's HTTP address.
  external_url: ""
  # Rule files of Prometheus for a cluster that has never had rules, such as /etc/quorate/rules/*.yml. Later they are
  # changed by commands or over HTTP.
  rule_files: ""
  # A configuration of Alertmanager for such a cluster.
  notify_file: ""
  # How often rule groups are evaluated that have no interval of their own.
  evaluation_interval: 1m
  # How far back in time rules look that say nothing else, so that samples that come late still count.
  query_offset: 0s
  # Most rules of a tenant.
  max_rules: 10000
  # Most alerts of one rule, and most alerts of a tenant that others send, such as a Prometheus.
  max_alerts: 100000
  # What all alerts of a tenant may take. An alert counts with its labels, its annotations and about 600 bytes more.
  max_alerts_bytes: 256MiB
  # Most pairs of an alert and an integration that it is routed to, of a tenant. Further alerts wait.
  max_routed: 500000
  # Most silences of a tenant.
  max_silences: 10000
  # How many events of a tenant are kept: what fired, who was told.
  max_events: 10000
  # Most rule groups that are evaluated at a time, besides one of each tenant.
  max_concurrent: 16
  # With false, no rule is evaluated while this node leads. Rules can be changed, and notifications are sent.
  evaluate_rules: true
  # A node that reaches no majority for this long sends the alert `QuorateNoMajority` by itself. 0s: never.
  no_majority_after: 0s

# Scraping. `quorate scrape apply` says what is scraped.
scrape:
  # The folders whose files jobs may name, separated by commas: lists of targets, passwords, certificates. Relative
  # paths begin in the first. A job can send these files anywhere, so keep the node's own keys out. Empty: none.
  folders: /etc/quorate/scrape
  # Largest page of a target, unpacked, and largest answer of discovery.
  max_body_bytes: 64MiB
  # Most samples of a page, before relabelling. With more, the target counts as down.
  max_samples: 1000000
  # Most targets of a job. Further ones aren't scraped.
  max_targets_per_job: 30000
  # The name server for dns_sd_configs, as IP address and port. Empty: as /etc/resolv.conf says.
  dns_server: ""
  # Whether ec2_sd_configs may use this node's own credentials for AWS: those in its environment and in ~/.aws, and
  # the role of its machine. Whoever applies a configuration can then list instances and assume roles with them.
  allow_aws_credentials: false

# Memory.
memory:
  # Resident memory above which this node refuses writes (503) until it uses a tenth less. 0: half of what
  # the machine has, or of the control group's limit. A quarter of it bounds RocksDB's caches and buffers.
  # The memory of queries comes on top: see read.max_memory_bytes_per_query.
  budget_bytes: 0

# How often this node stores its own metrics, those of /metrics, as series of the tenant `default` with the label
# job="quorate". Its page draws them. 0: never, for who scrapes /metrics already.
own_metrics_interval: 15s

# Free disk space below which this node takes no more writes; it goes on answering queries.
disk_reserve_bytes: 1GiB

# After a rolling upgrade: how long all nodes must have run the new version before they write its formats. Until
# then you can go back to the version before. `quorate cluster finalize` does it at once. 0: nothing else does.
finalize_after: 1d

# Longest orderly shutdown. What isn't finished then is left to recovery; nothing acknowledged is lost.
shutdown_timeout: 20s
