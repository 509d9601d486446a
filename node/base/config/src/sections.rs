//! Declares the keys of the configuration. A key's doc comment is its help text in `quorate server --help`, in the
//! example file and in the reference.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_api::ReadLevel;
use quorate_ingest::push::{Naming, otlp::Translation};
use quorate_promql::Features;
use quorate_sorting::Order as _;

use crate::group_roles::GroupRoles;
use crate::kafka::KafkaConfig;
use crate::limits::LimitsConfig;
use crate::logs::LogsConfig;
use crate::operator::OperatorConfig;
use crate::peers::{Peer, Peers};
use crate::push::{List, Names, OtlpConfig, PushgatewayConfig, SocketsConfig};
use crate::setting::section;
use crate::store::{BackupConfig, StoreConfig, StoreUrl};
use crate::traces::TracesConfig;
use crate::values::{
    Balance, ByteSize, HostPort, LogFilter, LogFormat, OptionalSha256, OriginPattern, QueryFeatures,
    ReadBalance, Secret, TranslationStrategy,
};

const fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)
}

const fn hours(count: u64) -> Duration {
    Duration::from_secs(count * 3_600)
}

section! {
    /// Every key of the configuration file.
    pub struct Config {
        /// The id of this node, from 1. It must be unique in the cluster, and must not change. It is required,
        /// except with `join`.
        pub node_id: u64 = 0,
        /// The directory for all durable data. The first start binds it to this node and its cluster.
        pub data_dir: PathBuf = PathBuf::from("/var/lib/quorate"),
        /// The address of the HTTP API, the web UI and `/metrics`.
        pub http_listen: SocketAddr = loopback(7400),
        /// The address of the gRPC API, which clients and the other nodes use.
        pub grpc_listen: SocketAddr = loopback(7401),
        /// Additional addresses that serve the same as `http_listen`, with the same certificates and
        /// credentials. The usual port is 4318 for OpenTelemetry and 4242 for OpenTSDB. Give a list, or
        /// separate the values by commas.
        pub http_also_listen: List<SocketAddr> = List(Vec::new()),
        /// Additional addresses that serve the same as `grpc_listen`. The usual port for OpenTelemetry is
        /// 4317. Give a list, or separate the values by commas.
        pub grpc_also_listen: List<SocketAddr> = List(Vec::new()),
        /// The address at which others reach this node's HTTP API, as host:port. If empty, it is taken from
        /// `peers`, or else from `http_listen`.
        pub http_advertise: Option<HostPort> = None,
        /// The address at which others reach this node's gRPC API, as host:port. If empty, it is taken from
        /// `peers`, or else from `grpc_listen`.
        pub grpc_advertise: Option<HostPort> = None,
        /// The failure domain of this node, such as a rack, a data centre or an availability zone. The
        /// replicas of a shard are spread over zones where possible.
        pub zone: String = String::new(),
        /// This node's share of the cluster's data and load, relative to the other nodes.
        pub weight: f64 = 1.0,
        /// The nodes that form the cluster, including this one. Give all nodes the same list. If empty, this
        /// node runs alone. As a flag or variable, write each node's id and gRPC address:
        /// `1=host:port,2=host:port`.
        pub peers: Peers = Peers::default(),
        /// The gRPC addresses of members of a running cluster. With an empty data directory, this node joins
        /// that cluster and never forms a new one. It needs no `peers` and no `node_id`. Give a list, or
        /// separate the values by commas.
        pub join: List<HostPort> = List(Vec::new()),
        /// The token that `quorate cluster invite` printed. It is used only until this node has joined. A node that
        /// already has its certificate needs no token.
        pub join_token: Secret = Secret(String::new()),
        /// A file that holds the value of `join_token`.
        pub join_token_file: Option<PathBuf> = None,
        /// Whether empty nodes may bootstrap a new, empty cluster. Set it to false once the cluster exists: a
        /// node that starts without its data then waits for the other members. `restore_from` works with
        /// either value.
        pub allow_bootstrap: bool = true,
        /// A store with backups, in the same form as `store.url`. If all nodes are empty and have this setting, they
        /// form a new cluster from the store's newest backup. The encryption key and the credentials are taken from the
        /// section `store`.
        pub restore_from: Option<StoreUrl> = None,
        /// The backup that `restore_from` restores. Give its name, or a time in RFC 3339 to take the last backup that
        /// was finished by then.
        pub restore_at: String = String::new(),
        /// The number of shards. It is fixed when the cluster is formed. With `restore_from`, the default is the number
        /// of shards in the backup. Give a multiple of that number to split the backup's shards.
        pub shards: u32 = 8,
        /// The number of replicas of each shard. A write is acknowledged once a majority of them has it on
        /// disk.
        pub replication_factor: u32 = 3,
        /// The number of shards over which the series of one target may spread. Raise it if a single target
        /// has millions of series. It is fixed when the cluster is formed.
        pub spread: u32 = 1,
        /// A directory with this node's certificate and key (`tls.crt`, `tls.key`) and the certificate
        /// authorities that it trusts (`ca.crt`), as the command `cert init` writes it. Changed files are
        /// reloaded. If empty, nothing is encrypted.
        pub certificates_dir: Option<PathBuf> = None,
        /// The directory `authority` that the command `cert init` created. With it, this node signs the
        /// certificates of nodes that join with a token. The node must be able to write to it.
        pub authority_dir: Option<PathBuf> = None,
        /// A web configuration file of Prometheus (`--web.config.file`), which sets TLS, passwords, headers
        /// and a rate limit for the HTTP port only. It is reloaded when it changes.
        pub web_config_file: Option<PathBuf> = None,
        /// A directory in which each subdirectory declares a token (the files `token` and `roles`) or a user
        /// (`username`, `password` and `roles`), as mounted Secrets do. Changes are noticed within seconds.
        pub credentials_dir: Option<PathBuf> = None,
        /// Login by OpenID Connect. The tokens of an identity provider are accepted in addition to the
        /// cluster's own.
        pub oidc: OidcConfig = OidcConfig::default(),
        /// The SHA-256 hash of an additional token that has the roles `write@default` and `read@*` on this
        /// node. `quorate dev` sets it, so that it can still store this machine's metrics when tokens are
        /// required.
        pub dev_token_sha256: OptionalSha256 = OptionalSha256(None),
        /// Without certificates, allows listening on addresses other than loopback. With certificates, also accepts
        /// unencrypted connections, so that nodes and clients can switch to TLS one by one. With this setting, no
        /// request needs a credential, unless the node has `oidc.issuer` or `credentials_dir`.
        pub insecure: bool = false,
        /// Allows deleting series, spans and log lines, over HTTP and over gRPC.
        pub enable_admin_api: bool = false,
        /// The log level: off, error, warn, info, debug or trace. Modules can have their own:
        /// `info,quorate_node=debug`.
        pub log_level: LogFilter = LogFilter("info,openraft=error".into()),
        /// The format of log lines: text or json.
        pub log_format: LogFormat = LogFormat::Text,
        /// Maximum number of open HTTP connections. At the limit, a new connection replaces the one that has
        /// been idle longest; if all are busy, further requests get 503. It is lowered if the process may not
        /// open enough files.
        pub http_max_connections: u32 = 4_096,
        /// Maximum number of open gRPC connections, from clients and other nodes. It works like
        /// `http_max_connections`, but other nodes are never refused.
        pub grpc_max_connections: u32 = 1_024,
        /// How long a client may take to send the headers of a request. Idle connections are closed after the
        /// same time.
        pub http_header_timeout: Duration = Duration::from_secs(60),
        /// Maximum size of a request's line and headers, which also bounds the length of a URL.
        pub http_max_header_bytes: ByteSize = ByteSize::mib(1),
        /// A regular expression for the origins of web pages that may read responses (CORS), like Prometheus's
        /// `--web.cors.origin`. It must match the whole origin.
        pub http_cors_origin: OriginPattern = OriginPattern(".*".into()),
        /// A regular expression for the origins of web pages that may send any signal by OTLP, and spans in Zipkin's
        /// format. It must match the whole origin. It gives access to no other route, and the page needs the same
        /// credentials as any sender. If empty, no page of another site may send anything.
        pub http_write_origin: OriginPattern = OriginPattern(String::new()),
        /// A path prefix, such as `/quorate`, under which every route is also served, for a proxy that doesn't strip
        /// the prefix. Unlike with Prometheus's `--web.route-prefix`, the routes remain available without the prefix.
        /// If empty, the path of `alerting.external_url` is the prefix of all routes except the admin API. `/` means no
        /// prefix.
        pub http_route_prefix: String = String::new(),
        /// Timeouts of the Raft consensus protocol.
        pub raft: RaftConfig = RaftConfig::default(),
        /// The write path: how samples are received, batched and forwarded.
        pub write: WriteConfig = WriteConfig::default(),
        /// How OpenTelemetry metrics are translated to series. The keys are those of Prometheus. Give all
        /// nodes the same values.
        pub otlp: OtlpConfig = OtlpConfig::default(),
        /// Protocols on plain TCP and UDP ports. They have no authentication and no encryption. Each is off
        /// unless it has an address.
        pub sockets: SocketsConfig = SocketsConfig::default(),
        /// The Pushgateway API. Give all nodes the same values.
        pub pushgateway: PushgatewayConfig = PushgatewayConfig::default(),
        /// The Kafka topics that the cluster consumes. Give all nodes the same values.
        pub kafka: KafkaConfig = KafkaConfig::default(),
        /// The ServiceMonitors, PodMonitors and PrometheusRules of a Kubernetes cluster. Give all nodes the same
        /// values.
        pub operator: OperatorConfig = OperatorConfig::default(),
        /// The read path: consistency, limits and caching of queries.
        pub read: ReadConfig = ReadConfig::default(),
        /// The limits that a new cluster starts with. They are used once, when the cluster is formed. Change
        /// them later with `quorate cluster limits set`.
        pub limits: LimitsConfig = LimitsConfig::default(),
        /// How samples are moved from the log and from memory to storage, and compacted there.
        pub flush: FlushConfig = FlushConfig::default(),
        /// The directory or bucket that holds the backups. Give all nodes the same values.
        pub store: StoreConfig = StoreConfig::default(),
        /// How often backups are made, and which are kept. Give all nodes the same values.
        pub backup: BackupConfig = BackupConfig::default(),
        /// How spans are stored and read. Give all nodes the same values.
        pub traces: TracesConfig = TracesConfig::default(),
        /// How log lines are stored and read. Give all nodes the same values.
        pub logs: LogsConfig = LogsConfig::default(),
        /// Rules, alerts and notifications.
        pub alerting: AlertingConfig = AlertingConfig::default(),
        /// Limits and permissions of scraping. The jobs themselves are set with `quorate scrape apply`.
        pub scrape: ScrapingConfig = ScrapingConfig::default(),
        /// The memory budget of this node.
        pub memory: MemoryConfig = MemoryConfig::default(),
        /// How often this node stores its own metrics as series of the tenant `default`, with the label
        /// `job="quorate"`. The web UI draws them. Set 0 to turn this off if you scrape `/metrics` already. With 0,
        /// the node also doesn't store which metrics are read, so `quorate advise` lists no unused metrics.
        pub own_metrics_interval: Duration = Duration::from_secs(15),
        /// Whether a node that can't connect to a peer reaches it through a third node, and relays for others. Turn it
        /// off if your network keeps two nodes apart on purpose. Give all nodes the same value.
        pub peer_relay: bool = true,
        /// The free disk space below which this node has no room for writes. Writes to a shard are refused if most of
        /// its replicas have no room. Queries and deletions continue, and compactions may use the reserve.
        pub disk_reserve_bytes: ByteSize = ByteSize::mib(1_024),
        /// How long all nodes must have run a new version before the upgrade is finalized and they write the new
        /// formats. Until then you can downgrade. `quorate cluster finalize` finalizes an upgrade at once. With 0, an
        /// upgrade is finalized only by that command.
        pub finalize_after: Duration = hours(24),
        /// The time limit of a graceful shutdown. Unfinished work is left to the next start; no acknowledged
        /// write is lost.
        pub shutdown_timeout: Duration = Duration::from_secs(20),
    }
}

section! {
    /// Logins by OpenID Connect.
    pub struct OidcConfig {
        /// The issuer URL of the identity provider, exactly as its tokens have it:
        /// `https://login.example.com/realms/ops`. If empty, OpenID Connect is off.
        pub issuer: String = String::new(),
        /// The audience (`aud`) that a bearer token must have. If empty, the provider's tokens aren't accepted as
        /// bearer tokens.
        pub audience: String = String::new(),
        /// The client that people sign in to the web UI with. Its redirect URI is `alerting.external_url`, followed by
        /// `/sign-in/callback`. If empty, nobody can sign in.
        pub client_id: String = String::new(),
        /// A file that holds the client's secret. It is read for each sign-in. A public client needs none.
        pub client_secret_file: Option<PathBuf> = None,
        /// The audiences that an ID token may have besides `oidc.client_id` and `oidc.audience`, separated by spaces. Zitadel adds
        /// the ids of the project and of its other applications.
        pub trusted_audiences: String = String::new(),
        /// The scopes that a sign-in asks for, separated by spaces. Some providers report a person's groups only if the
        /// scope `groups` is requested.
        pub scopes: String = "openid profile email".into(),
        /// How long a person stays signed in.
        pub session_lifetime: Duration = Duration::from_secs(7 * 24 * 3_600),
        /// The claim that holds a person's groups. Dots select nested fields.
        pub groups_claim: String = "groups".into(),
        /// The roles that the members of each group get, such as `operators=admin@*` or `team-a=rules@team-a`. If this
        /// list isn't empty, people who sign in get no roles from `oidc.roles_claim`. Give a list, or separate the
        /// values by commas.
        pub group_roles: GroupRoles = GroupRoles(Vec::new()),
        /// The claim that holds roles, such as `read@team-a` or just `read`. Dots select nested fields:
        /// `realm_access.roles`.
        pub roles_claim: String = "roles".into(),
        /// The claim that lists the tenants to which roles without a tenant apply; `*` means all tenants. If empty,
        /// such roles apply to the tenant `default`.
        pub tenants_claim: String = String::new(),
        /// A file with the keys of Prometheus's `http_config`, for connections to the provider. If empty, the
        /// system's certificate authorities are trusted.
        pub http_config_file: Option<PathBuf> = None,
        /// The minimum time between two requests for the provider's keys.
        pub refresh_pause: Duration = Duration::from_secs(30),
    }
}

section! {
    /// The consensus protocol.
    pub struct RaftConfig {
        /// How often a node sends heartbeats after a heartbeat got no response within this time. As long as all
        /// heartbeats get responses, the node sends them at up to four times this interval: by default, every 250ms. A
        /// response counts if it arrives within `raft.election_timeout_max`.
        pub heartbeat_interval: Duration = Duration::from_millis(75),
        /// The lower bound of the random time after which a follower that hears nothing from its leader
        /// starts an election.
        pub election_timeout_min: Duration = Duration::from_millis(250),
        /// The upper bound of the random time after which a follower that hears nothing from its leader
        /// starts an election.
        pub election_timeout_max: Duration = Duration::from_millis(375),
        /// How long a shard may lack a majority before writes and linearizable reads get 503 at once instead of
        /// waiting. The time of two elections is added unless this node leads the shard and isn't handing it over.
        /// As long as most of the shard's nodes respond, requests wait up to 6 s for a third node to relay a broken link.
        pub quorum_timeout: Duration = Duration::from_secs(1),
        /// How much later a spare may get log entries. A spare is a follower that isn't needed for the majority. The
        /// delay saves CPU. A spare gets the entries at once if a read waits for them, or if a commit takes a sixth of
        /// this time. 0s means no delay.
        pub spare_lag: Duration = Duration::from_millis(120),
        /// If a write or sync of the log takes longer than this, the disk counts as stalled. The node then hands over
        /// leadership and refuses writes until the disk has worked normally for the same time.
        pub disk_stall_timeout: Duration = Duration::from_secs(5),
        /// If a write or sync of the log takes longer than this, the process exits so that it can be restarted.
        pub disk_stall_abort: Duration = Duration::from_secs(120),
    }
}

section! {
    /// The write path.
    pub struct WriteConfig {
        /// How a node chooses the peer to forward a write to when it doesn't know the shard's leader.
        pub balance: Balance = Balance::RoundRobin,
        /// Maximum memory for write requests that are being received and decoded. Beyond it, senders get 503.
        /// Requests with spans or log lines share a separate budget of the same size.
        pub max_bytes_in_flight: ByteSize = ByteSize::mib(256),
        /// Maximum size of a request body before decompression.
        pub max_request_bytes: ByteSize = ByteSize::mib(32),
        /// Maximum size of a request body after decompression.
        pub max_decompressed_bytes: ByteSize = ByteSize::mib(64),
        /// How long a write may take before it fails with 503.
        pub request_timeout: Duration = Duration::from_secs(10),
        /// How long a client may take to send a request body before it gets 503. Each KiB received adds a
        /// second.
        pub read_body_timeout: Duration = Duration::from_secs(10),
        /// The size at which a leader closes a batch and proposes it. A batch is always closed at 2000KiB.
        pub batch_bytes: ByteSize = ByteSize(256 << 10),
        /// The longest time that a write waits at its leader to be batched. All leaders on a node propose their batches
        /// together at this interval, because a round of replication costs about the same for many samples as
        /// for few. A batch of 1 KiB or more waits at most a fifth of this time.
        pub linger: Duration = Duration::from_millis(10),
        /// How much longer a write may wait to be batched with other writes, if the wait doesn't slow down its sender.
        /// This saves CPU at low rates. A request waits at most a fifth of the time for which its connection was idle
        /// before the request. The node's own metrics and pushed groups wait up to five times this value, and scrapes
        /// up to 1s. 0s turns all of these waits off. The maximum is 100ms.
        pub idle_linger: Duration = Duration::from_millis(50),
        /// Maximum number of series whose ids this node caches, at 34 bytes each. Keep it above twice the
        /// number of series that the node receives, or samples cost more CPU. 0 means as many as fit into a
        /// fifteenth of `memory.budget_bytes`.
        pub max_cached_series: u64 = 0,
        /// Maximum memory for caching the result of a tenant's cleaning rules for each series.
        pub cleaning_cache_bytes: ByteSize = ByteSize::mib(256),
        /// Maximum memory for aggregating one window of one rule. A window that needs more has no results.
        pub max_aggregation_bytes: ByteSize = ByteSize::mib(256),
        /// Stores the start timestamps of counters that remote write 2.0 or OpenTelemetry sends, and uses
        /// them in queries. A series with start timestamps counts as two series.
        pub start_timestamps: bool = false,
        /// Replaces dots, and other characters that PromQL accepts only in quotes, with `_` in names that
        /// arrive by Graphite, Influx, StatsD and similar protocols. It doesn't affect remote write and
        /// OpenTelemetry.
        pub escape_names: bool = false,
        /// The databases that `SHOW DATABASES` lists, for InfluxDB clients that write only if their database
        /// exists. Give a list, or separate the values by commas.
        pub influx_databases: Names = Names::default(),
    }
}

section! {
    /// Queries.
    pub struct ReadConfig {
        /// The read level of queries that don't ask for one: linearizable, bounded or local.
        pub level: ReadLevel = ReadLevel::Linearizable,
        /// How far a replica may lag for a `bounded` read, unless the query sets its own bound.
        pub max_staleness: Duration = Duration::from_secs(10),
        /// How a node chooses among the replicas that may serve a read. If every node holds every shard, as
        /// with three nodes, `local_first` avoids sending samples over the network.
        pub balance: ReadBalance = ReadBalance::LocalFirst,
        /// Also sends a read to a second replica if the first replica is on another node and takes longer than 95 % of
        /// recent reads. At most 5 % of the reads are sent twice.
        pub hedge: bool = true,
        /// Evaluates rates, aggregations and similar parts of a query on the nodes that hold the series, so that
        /// results are sent instead of samples. It matters only if some node lacks a replica of some shard, and it
        /// doesn't change results.
        pub push_down: bool = true,
        /// Maximum size of the body of a query or of a remote read request, before decompression.
        pub max_request_bytes: ByteSize = ByteSize::mib(10),
        /// Maximum memory for the bodies and long URLs of read requests that are not answered yet. Beyond it,
        /// clients get 503. The last eighth is kept for requests of at most 16 KiB.
        pub max_bytes_in_flight: ByteSize = ByteSize::mib(256),
        /// How long a query may run. A query can ask for a shorter timeout, but not for a longer one.
        pub timeout: Duration = Duration::from_secs(30),
        /// Maximum number of samples that one query may hold in memory.
        pub max_samples: u64 = 50_000_000,
        /// Maximum memory for one query. 0 means a third of `memory.budget_bytes`. All queries except the
        /// largest share a sixth of that budget, and wait for memory within their timeout.
        pub max_memory_bytes_per_query: ByteSize = ByteSize(0),
        /// Maximum number of queries that are evaluated at once. Further queries wait, within their timeout, and a free
        /// slot goes to the tenant with the fewest running queries. An eighth of the slots, rounded down, is reserved
        /// for tenants that have no running query.
        pub max_concurrent: u32 = 20,
        /// Maximum number of queries of a tenant that wait for a slot. The same limit applies to the tenant's reads of
        /// traces. Further requests get 503 at once. 0 means a quarter of the HTTP connections that the node may have,
        /// so that one tenant can't occupy them all.
        pub max_waiting_per_tenant: u32 = 0,
        /// Maximum number of threads that evaluate one query. All running queries together use no more
        /// threads than there are cores.
        pub max_threads_per_query: u32 = 8,
        /// The size of the query cache, which keeps the steps of range queries until their input changes.
        /// Cached results are never stale. 0 turns the cache off.
        pub cache_bytes: ByteSize = ByteSize::mib(64),
        /// The size of the fit cache, which keeps what `forecast` and the anomaly functions have learned about
        /// each series. A rule needs about 1.2 KiB for each series, and fails if there is no room.
        pub fit_cache_bytes: ByteSize = ByteSize::mib(128),
        /// How far back an instant selector looks for a sample.
        pub lookback: Duration = Duration::from_secs(300),
        /// The PromQL features to enable, by the names of Prometheus's `--enable-feature`, separated by
        /// commas: promql-experimental-functions, promql-extended-range-selectors,
        /// promql-binop-fill-modifiers, promql-delayed-name-removal, use-start-timestamps.
        pub enable_features: QueryFeatures = QueryFeatures(quorate_promql::Features::NONE),
    }
}

impl ReadConfig {
    /// Returns `max_memory_bytes_per_query`, or a third of the memory budget if that key is 0.
    pub fn memory_bytes_per_query(&self, memory_budget_bytes: u64) -> u64 {
        match self.max_memory_bytes_per_query.0 {
            0 => memory_budget_bytes / 3,
            given => given,
        }
    }
}

section! {
    /// Moving samples from the log and memory to storage.
    pub struct FlushConfig {
        /// The longest time between two flushes of a shard.
        pub interval: Duration = Duration::from_secs(900),
        /// The size of a shard's log at which the shard is flushed before the interval is over. The size in effect is
        /// at most a sixteenth of the disk space above the reserve.
        pub log_bytes: ByteSize = ByteSize::mib(256),
        /// Maximum number of stored bytes that compaction reads per second.
        pub compaction_rate: ByteSize = ByteSize::mib(8),
    }
}

section! {
    /// Rules, alerts and notifications.
    pub struct AlertingConfig {
        /// The URL at which users reach the cluster, such as `https://quorate.example.org`, like Prometheus's
        /// `--web.external-url`. Links in notifications begin with it, and browser requests from this origin
        /// count as same-origin. If empty, it is this node's HTTP address.
        pub external_url: String = String::new(),
        /// The Prometheus rule files that a cluster starts with if it has never had rules, such as
        /// `/etc/quorate/rules/*.yml`. Later, change rules with `quorate rules apply FILE` or over HTTP.
        pub rule_files: Option<PathBuf> = None,
        /// The Alertmanager configuration that a cluster starts with if it has never had rules.
        pub notify_file: Option<PathBuf> = None,
        /// How often rule groups without their own `interval` are evaluated.
        pub evaluation_interval: Duration = Duration::from_secs(60),
        /// How far in the past PromQL rule groups without their own `query_offset` are evaluated, so that late
        /// samples still count.
        pub query_offset: Duration = Duration::ZERO,
        /// How far in the past LogQL rule groups without their own `query_offset` are evaluated, so that lines which
        /// log shippers are still batching arrive in time to be counted.
        pub logql_query_offset: Duration = Duration::from_secs(10),
        /// Maximum number of rules of a tenant.
        pub max_rules: u32 = 10_000,
        /// Maximum number of alerts of one rule. It also limits the alerts of a tenant that come from
        /// outside, such as from a Prometheus.
        pub max_alerts: u32 = 100_000,
        /// Maximum memory for all alerts of a tenant. An alert counts with its labels, its annotations and
        /// about 600 bytes of overhead.
        pub max_alerts_bytes: ByteSize = ByteSize::mib(256),
        /// Maximum number of routed alerts of a tenant. An alert counts once for each integration that it is
        /// routed to. Further alerts wait.
        pub max_routed: u32 = 500_000,
        /// Maximum number of silences of a tenant.
        pub max_silences: u32 = 10_000,
        /// The number of events, such as fired alerts and sent notifications, that a tenant's alert history
        /// keeps.
        pub max_events: u32 = 10_000,
        /// Maximum number of PromQL rule groups that are evaluated at once, in addition to one for each tenant.
        pub max_concurrent: u32 = 16,
        /// Maximum number of LogQL rule groups that are evaluated at once, in addition to one for each tenant.
        /// Groups whose last evaluation took more than a second get only half of these slots.
        pub max_concurrent_logql: u32 = 4,
        /// If false, no rule is evaluated while this node leads the rules group. Rules can still be changed,
        /// and notifications are still sent.
        pub evaluate_rules: bool = true,
        /// A node that can't reach a majority for this long sends the alert `QuorateNoMajority` on its own.
        /// 0s turns this off.
        pub no_majority_after: Duration = Duration::ZERO,
    }
}

section! {
    /// Scraping.
    pub struct ScrapingConfig {
        /// The directories from which scrape jobs may read files, such as target lists, passwords and
        /// certificates, separated by commas. Relative paths are resolved in the first. A job can send these
        /// files anywhere, so don't keep the node's own keys there. If empty, jobs can read no files.
        pub folders: String = "/etc/quorate/scrape".into(),
        /// Maximum size of a target's response after decompression, and of a response of service discovery.
        pub max_body_bytes: ByteSize = ByteSize::mib(64),
        /// Maximum number of samples in one scrape, before relabelling. With more, the target counts as down.
        pub max_samples: u32 = 1_000_000,
        /// Maximum number of targets of a job. Further targets aren't scraped.
        pub max_targets_per_job: u32 = 30_000,
        /// The name server for `dns_sd_configs`, as IP address and port. If empty, it is taken from
        /// `/etc/resolv.conf`.
        pub dns_server: String = String::new(),
        /// Lets `ec2_sd_configs` use this node's own AWS credentials: those in its environment and in
        /// `~/.aws`, and the role of its machine. Anyone who can apply a scrape configuration can then list
        /// instances and assume roles with them.
        pub allow_aws_credentials: bool = false,
    }
}

impl ScrapingConfig {
    /// Returns the paths in the comma-separated `folders`.
    pub fn folders(&self) -> Vec<PathBuf> {
        let names = self.folders.split(',').map(str::trim);
        names.filter(|name| !name.is_empty()).map(PathBuf::from).collect()
    }
}

section! {
    /// Memory.
    pub struct MemoryConfig {
        /// The resident memory above which this node has no room for writes. It has room again when it uses a tenth
        /// less. Writes to a shard get 503 if most of its replicas have no room. 0 means half of the machine's memory
        /// or of the cgroup's limit. RocksDB's caches and buffers take up to a quarter of the budget. The budget also
        /// limits the rules, alerts, silences and dashboards of all tenants. The memory of queries is additional: see
        /// `read.max_memory_bytes_per_query`.
        pub budget_bytes: ByteSize = ByteSize(0),
    }
}

impl Config {
    /// The PromQL features that are enabled.
    pub fn query_features(&self) -> Features {
        let mut features = self.read.enable_features.0;
        // Storing start timestamps implies that queries use them, because there is no other reason to store them.
        features.use_start_timestamps |= self.write.start_timestamps;
        features
    }

    /// Returns the address at which others reach this node's HTTP API.
    pub fn advertised_http(&self) -> HostPort {
        let from_peers = || self.own_peer().and_then(|peer| peer.http.clone());
        self.http_advertise
            .clone()
            .or_else(from_peers)
            .unwrap_or_else(|| self.http_listen.into())
    }

    /// Returns the address at which others reach this node's gRPC API.
    pub fn advertised_grpc(&self) -> HostPort {
        let from_peers = || self.own_peer().map(|peer| peer.grpc.clone());
        self.grpc_advertise
            .clone()
            .or_else(from_peers)
            .unwrap_or_else(|| self.grpc_listen.into())
    }

    /// Returns this node's entry in `peers`.
    pub fn own_peer(&self) -> Option<&Peer> {
        self.peers.0.iter().find(|peer| peer.id == self.node_id)
    }

    /// Returns all nodes that form the cluster, including this one, ordered by id. Each has its zone and weight.
    pub fn cluster_nodes(&self) -> Vec<Peer> {
        let own = Peer {
            id: self.node_id,
            grpc: self.advertised_grpc(),
            http: Some(self.advertised_http()),
            zone: Some(self.zone()),
            weight: Some(self.weight()),
        };
        let others = self
            .peers
            .0
            .iter()
            .filter(|peer| peer.id != self.node_id)
            .cloned();
        let mut nodes: Vec<Peer> = std::iter::once(own).chain(others).collect();
        nodes.order_by_key(|peer| peer.id);
        nodes
    }

    /// Returns this node's zone: the key `zone`, or else the zone of its entry in `peers`.
    pub fn zone(&self) -> String {
        if !self.zone.is_empty() {
            return self.zone.clone();
        }
        self.own_peer()
            .and_then(|peer| peer.zone.clone())
            .unwrap_or_default()
    }

    /// Returns this node's weight: that of its entry in `peers`, or else the key `weight`.
    pub fn weight(&self) -> f64 {
        self.own_peer()
            .and_then(|peer| peer.weight)
            .unwrap_or(self.weight)
    }

    /// Returns the address that accepts both OpenTSDB's telnet protocol and HTTP, like the port of OpenTSDB itself.
    pub fn shared_opentsdb_address(&self) -> Option<SocketAddr> {
        self.sockets
            .opentsdb_listen
            .filter(|address| self.http_also_listen.0.contains(address))
    }

    /// How pushed series are named.
    pub fn naming(&self) -> Naming {
        use TranslationStrategy::*;
        let otlp = &self.otlp;
        Naming {
            otlp: Translation {
                keep_utf8: matches!(otlp.translation_strategy, Suffixes | Nothing),
                without_suffixes: matches!(otlp.translation_strategy, Escaping | Nothing),
                promote: otlp.promote_resource_attributes.0.clone(),
                promote_all: otlp.promote_all_resource_attributes,
                ignore: otlp.ignore_resource_attributes.0.clone(),
                keep_identifying: otlp.keep_identifying_resource_attributes,
                promote_scope: otlp.promote_scope_metadata,
                custom_buckets: otlp.convert_histograms_to_nhcb,
            },
            escape_names: self.write.escape_names,
            zabbix_items: self.sockets.zabbix_items.0.clone(),
            influx_databases: self.write.influx_databases.0.clone(),
        }
    }
}

impl Config {
    /// Whether `insecure` admits every request without a credential. This is false if a source of credentials is
    /// configured, because `insecure` may then be set only to run the node behind a proxy that terminates TLS.
    pub fn admits_everybody(&self) -> bool {
        self.insecure && !self.has_source_of_credentials()
    }

    /// Whether a request needs a credential even before the first token exists.
    pub fn always_needs_credentials(&self) -> bool {
        !self.admits_everybody() && (self.certificates_dir.is_some() || self.has_source_of_credentials())
    }

    fn has_source_of_credentials(&self) -> bool {
        !self.oidc.issuer.is_empty() || self.credentials_dir.is_some()
    }

    /// Returns the stores that archived data is read from, in order of preference. A restored cluster reads the data
    /// from the store that it was restored from, until `store.url` has a copy.
    pub fn archive_urls(&self) -> Vec<&StoreUrl> {
        let configured = [&self.store.url, &self.store.read_only_url, &self.restore_from];
        let mut urls = Vec::from_iter(configured.into_iter().flatten());
        urls.dedup();
        urls
    }
}
