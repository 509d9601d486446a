//! The configuration of `quorate server`: one declaration of every key, from which the file's reader,
//! the flags, the environment variables and the commented example follow.
//!
//! A value comes from its flag, else its environment variable, else the file, else the default. Every
//! mistake is reported, with its place, and all at once: see [`load`].

use quorate_api::ReadLevel;

mod args;
mod check;
pub mod duration;
mod example;
mod kafka;
mod load;
mod mistake;
mod peers;
mod push;
mod slot;
#[cfg(test)]
mod tests;
pub mod text_input;
mod values;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_query::Features;

pub use args::ServerArgs;
pub use args::{read_file, report};
pub use example::{effective, example, show_limit};
pub use kafka::{KafkaConfig, KafkaTopic, MessageFormat};
pub use load::{Environment, Loaded, Sources, environment_variable, flag, load};
pub use mistake::{Mistake, Origin};
pub use peers::{Peer, Peers};
pub use push::{List, Names, OtlpConfig, PushgatewayConfig, SocketProtocol, SocketsConfig};
use slot::section;
pub use values::{
    Balance, ByteSize, HostPort, KafkaStart, LogFilter, LogFormat, OptionalSha256, OriginPattern,
    QueryFeatures, ReadBalance, SaslMechanism, TranslationStrategy,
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
        /// This node's number, from 1. Unique in the cluster and the same after every restart.
        pub node_id: u64 = 0,
        /// Where everything durable is kept. Bound to the node and its cluster at the first start.
        pub data_dir: PathBuf = PathBuf::from("/var/lib/quorate"),
        /// Where remote write, the query API and /metrics are served.
        pub http_listen: SocketAddr = loopback(7400),
        /// Where gRPC is served, to clients and to the other nodes.
        pub grpc_listen: SocketAddr = loopback(7401),
        /// Further addresses that serve all that `http_listen` does, with the same certificates and credentials: a list, or
        /// separated by commas. OpenTelemetry's usual port is 4318, OpenTSDB's 4242.
        pub http_also_listen: List<SocketAddr> = List(Vec::new()),
        /// The same for `grpc_listen`. OpenTelemetry's usual port is 4317.
        pub grpc_also_listen: List<SocketAddr> = List(Vec::new()),
        /// Where others reach this node's HTTP, as host:port. Empty: what `peers` says, else `http_listen`.
        pub http_advertise: Option<HostPort> = None,
        /// Where others reach this node's gRPC, as host:port. Empty: what `peers` says, else `grpc_listen`.
        pub grpc_advertise: Option<HostPort> = None,
        /// The failure domain this node is in: a rack, a data centre, an availability zone. Replicas of a
        /// shard are spread over zones where possible. Empty: none.
        pub zone: String = String::new(),
        /// How much of the cluster's data and load this node takes, relative to the others.
        pub weight: f64 = 1.0,
        /// The nodes that form the cluster, this one included, the same list on each of them. Empty: this
        /// node alone. As a flag or variable: `1=host:port,2=host:port` (node id and gRPC address).
        pub peers: Peers = Peers::default(),
        /// Number of shards. Fixed when the cluster is formed.
        pub shards: u32 = 8,
        /// Copies of every sample. A write is acknowledged once a majority of them is on disk.
        pub replication_factor: u32 = 3,
        /// Over how many shards one target's metrics may spread: more for a single target with millions of
        /// series. Fixed when the cluster is formed.
        pub spread: u32 = 1,
        /// A folder with this node's certificate and key (`tls.crt`, `tls.key`) and the authorities that it trusts
        /// (`ca.crt`), as the command `cert init` writes it. Files that change are taken over. Empty: nothing is encrypted.
        pub certificates_dir: Option<PathBuf> = None,
        /// Prometheus's web configuration file (its flag --web.config.file), for the HTTP port alone: TLS, passwords, headers,
        /// rate limit. Changes are taken over. Empty: none.
        pub web_config_file: Option<PathBuf> = None,
        /// Logins by OpenID Connect: tokens of an identity provider count beside the cluster's own.
        pub oidc: OidcConfig = OidcConfig::default(),
        /// The SHA-256 of a token with the roles `write@default` and `read@*` at this node, beside the cluster's tokens. A
        /// development cluster sets it, so that it still stores this machine's metrics when tokens are needed. Empty: none.
        pub dev_token_sha256: OptionalSha256 = OptionalSha256(None),
        /// Allows listening beyond this machine without certificates. With them: connections that aren't encrypted are
        /// taken too, while nodes and clients change over.
        pub insecure: bool = false,
        /// Allows the deletion of series, over HTTP as in Prometheus (`/api/v1/admin/tsdb/`) and over gRPC.
        pub enable_admin_api: bool = false,
        /// What is logged: off, error, warn, info, debug, trace, or by module: info,quorate_node=debug.
        pub log_level: LogFilter = LogFilter("info,openraft=error".into()),
        /// How log lines look: text or json.
        pub log_format: LogFormat = LogFormat::Text,
        /// Most HTTP connections at a time. For a new one, the one that was idle longest is closed; while all are busy,
        /// further requests are answered 503. Fewer if the process may not open so many files.
        pub http_max_connections: u32 = 4_096,
        /// Most gRPC connections at a time, of clients and other nodes, in the same way. Nodes are never turned away.
        pub grpc_max_connections: u32 = 1_024,
        /// How long a client may take to send a request's headers. An idle connection is closed after it.
        pub http_header_timeout: Duration = Duration::from_secs(60),
        /// Most bytes of a request's line and headers: an address may be nearly so long. As in Prometheus.
        pub http_max_header_bytes: ByteSize = ByteSize::mib(1),
        /// A regular expression on the whole origin: pages from there may read answers. As --web.cors.origin of
        /// Prometheus.
        pub http_cors_origin: OriginPattern = OriginPattern(".*".into()),
        /// A path such as /quorate below which every route is served too, for a proxy that keeps it. As --web.route-prefix
        /// of Prometheus, but the routes without it stay. Empty: the path of `alerting.external_url`. `/`: none.
        pub http_route_prefix: String = String::new(),
        /// The consensus protocol.
        pub raft: RaftConfig = RaftConfig::default(),
        /// The way of samples in.
        pub write: WriteConfig = WriteConfig::default(),
        /// How OpenTelemetry's metrics become series, with the keys of Prometheus. Give all nodes the same.
        pub otlp: OtlpConfig = OtlpConfig::default(),
        /// Protocols with ports of their own. They have no credentials and no encryption, and are off unless they have an
        /// address.
        pub sockets: SocketsConfig = SocketsConfig::default(),
        /// Groups that are pushed as to a Pushgateway. Give all nodes the same.
        pub pushgateway: PushgatewayConfig = PushgatewayConfig::default(),
        /// Topics of Kafka that the cluster reads. Give all nodes the same.
        pub kafka: KafkaConfig = KafkaConfig::default(),
        /// Queries.
        pub read: ReadConfig = ReadConfig::default(),
        /// Limits that all replicas of a shard must apply alike, so they are kept in the replicated log.
        /// These values are used once, when the cluster is formed.
        pub limits: LimitsConfig = LimitsConfig::default(),
        /// Moving samples from the log and memory to storage.
        pub flush: FlushConfig = FlushConfig::default(),
        /// Rules, alerts and notifications.
        pub alerting: AlertingConfig = AlertingConfig::default(),
        /// Scraping. `quorate scrape apply` says what is scraped.
        pub scrape: ScrapingConfig = ScrapingConfig::default(),
        /// Memory.
        pub memory: MemoryConfig = MemoryConfig::default(),
        /// How often this node stores its own metrics, those of /metrics, as series of the tenant `default` with the label
        /// job="quorate". Its page draws them. 0: never, for who scrapes /metrics already.
        pub own_metrics_interval: Duration = Duration::from_secs(15),
        /// Free disk space below which this node takes no more writes; it goes on answering queries.
        pub disk_reserve_bytes: ByteSize = ByteSize::mib(1_024),
        /// After a rolling upgrade: how long all nodes must have run the new version before they write its formats. Until
        /// then you can go back to the version before. `quorate cluster finalize` does it at once. 0: nothing else does.
        pub finalize_after: Duration = hours(24),
        /// Longest orderly shutdown. What isn't finished then is left to recovery; nothing acknowledged is lost.
        pub shutdown_timeout: Duration = Duration::from_secs(20),
    }
}

section! {
    /// Logins by OpenID Connect.
    pub struct OidcConfig {
        /// The identity provider, exactly as it calls itself: `https://login.example.com/realms/ops`. Empty: none.
        pub issuer: String = String::new(),
        /// The audience (`aud`) of tokens that are meant for this cluster.
        pub audience: String = String::new(),
        /// The claim that holds roles such as read@team-a, or read alone. Dots lead into objects: realm_access.roles.
        pub roles_claim: String = "roles".into(),
        /// The claim that holds the tenants of roles without one; * is all. Empty: they are for the tenant default.
        pub tenants_claim: String = String::new(),
        /// How to connect to the provider: a file with the keys of Prometheus's http_config. Empty: as browsers do.
        pub http_config_file: Option<PathBuf> = None,
        /// Shortest time between two requests for the provider's keys.
        pub refresh_pause: Duration = Duration::from_secs(30),
    }
}

section! {
    /// The consensus protocol.
    pub struct RaftConfig {
        /// How often a leader tells its followers that it is alive. While all answer, it leaves out up to two
        /// heartbeats of three.
        pub heartbeat_interval: Duration = Duration::from_millis(75),
        /// A follower that hears nothing starts an election after a random time, at least this long…
        pub election_timeout_min: Duration = Duration::from_millis(250),
        /// …and at most this long.
        pub election_timeout_max: Duration = Duration::from_millis(375),
        /// How long a shard may be without a majority before writes and linearizable reads are answered 503
        /// at once instead of waiting. Where this node doesn't lead, two elections more.
        pub quorum_timeout: Duration = Duration::from_secs(1),
        /// A follower that the majority doesn't need gets its entries up to this much later, which saves CPU. It
        /// gets them at once if a reader waits, or a commit takes a sixth of this time. 0s: always at once.
        pub spare_lag: Duration = Duration::from_millis(120),
        /// A write or sync of the log that takes longer than this means that the disk hangs: the node hands
        /// leadership over and takes no writes until the disk has worked well for as long.
        pub disk_stall_timeout: Duration = Duration::from_secs(5),
        /// After so long in one write or sync the process ends, to be started anew.
        pub disk_stall_abort: Duration = Duration::from_secs(120),
    }
}

section! {
    /// The way of samples in.
    pub struct WriteConfig {
        /// How a node chooses whom to ask when it passes a write on and knows no leader: round_robin or weighted.
        pub balance: Balance = Balance::RoundRobin,
        /// Most memory that requests being received and decoded may hold. Beyond it, senders get 503.
        pub max_bytes_in_flight: ByteSize = ByteSize::mib(256),
        /// Largest request body as sent, compressed.
        pub max_request_bytes: ByteSize = ByteSize::mib(32),
        /// Largest request body after decompression.
        pub max_decompressed_bytes: ByteSize = ByteSize::mib(64),
        /// How long a write may take before it is answered 503.
        pub request_timeout: Duration = Duration::from_secs(10),
        /// How long a client may take to send a request's body, and a second more for each KiB that has come. Then it
        /// gets 503.
        pub read_body_timeout: Duration = Duration::from_secs(10),
        /// Size at which a leader closes a batch and proposes it. Beyond 2000KiB it closes it anyway.
        pub batch_bytes: ByteSize = ByteSize(256 << 10),
        /// How often leaders close their batches and propose them, all shards together. A round costs the
        /// same for many samples as for few, so a batch waits up to this long for company. One of 1 KiB or more
        /// waits up to a fifth of it.
        pub linger: Duration = Duration::from_millis(10),
        /// Most series whose ids this node remembers, 34 bytes each. Keep it above twice the series that it receives, or
        /// samples cost more CPU. 0: what fits into a fifteenth of memory.budget_bytes.
        pub max_cached_series: u64 = 0,
        /// Most memory for remembering what the cleaning of tenants makes of each series.
        pub cleaning_cache_bytes: ByteSize = ByteSize::mib(256),
        /// Most memory for aggregating one window of one rule. A window that needs more has no results.
        pub max_aggregation_bytes: ByteSize = ByteSize::mib(256),
        /// Stores since when counters count, where remote write 2.0 or OpenTelemetry says so, and uses it in queries.
        /// Each series that has it counts as two.
        pub start_timestamps: bool = false,
        /// Writes _ for dots and other characters that PromQL takes only in quotes, in names that come by Graphite, Influx,
        /// StatsD and the like. Remote write and OpenTelemetry are not meant.
        pub escape_names: bool = false,
        /// Databases that SHOW DATABASES lists, for clients of InfluxDB that write only if they find theirs: a list, or
        /// separated by commas.
        pub influx_databases: Names = Names::default(),
    }
}

section! {
    /// Queries.
    pub struct ReadConfig {
        /// What a query is promised unless it says otherwise: linearizable, bounded or local.
        pub level: ReadLevel = ReadLevel::Linearizable,
        /// Oldest data that `bounded` may return, unless the query says otherwise.
        pub max_staleness: Duration = Duration::from_secs(10),
        /// How a node chooses among replicas that may serve a read: local_first, round_robin or weighted.
        /// While every node holds every shard, as on three nodes, local_first spares the hop: samples are
        /// neither encoded nor sent, and clients that use all nodes spread the load already.
        pub balance: ReadBalance = ReadBalance::LocalFirst,
        /// Where not every node holds every shard, have rates, aggregations and the like worked out by the nodes that hold
        /// the series, so that results travel and not samples. Answers are the same.
        pub push_down: bool = true,
        /// Largest body of a request that reads: a form, or a remote read as sent. As in Prometheus.
        pub max_request_bytes: ByteSize = ByteSize::mib(10),
        /// Most memory that such bodies and long addresses may hold, from their first byte to the answer. Beyond it,
        /// clients get 503.
        pub max_bytes_in_flight: ByteSize = ByteSize::mib(256),
        /// Longest query. Queries may ask for less, not for more.
        pub timeout: Duration = Duration::from_secs(30),
        /// Most samples one query may hold in memory.
        pub max_samples: u64 = 50_000_000,
        /// Most memory one query may use. 0: a third of memory.budget_bytes. Beside the largest query, all others share a
        /// sixth of the budget, and wait for it within their timeout.
        pub max_memory_bytes_per_query: ByteSize = ByteSize(0),
        /// Most queries evaluated at a time; more wait, within their timeout.
        pub max_concurrent: u32 = 20,
        /// Most threads that evaluate one query. There are no more than cores, which the queries that run at a time
        /// share.
        pub max_threads_per_query: u32 = 8,
        /// Memory for the answers of range queries, of which steps are used again until something has changed that they
        /// looked at: answers are the same with it, and as fresh. 0: none are kept.
        pub cache_bytes: ByteSize = ByteSize::mib(64),
        /// How far back an instant selector looks for a sample.
        pub lookback: Duration = Duration::from_secs(300),
        /// What of PromQL is on that Prometheus has behind its flag --enable-feature, by the same names, separated by
        /// commas: promql-experimental-functions, promql-extended-range-selectors, promql-binop-fill-modifiers,
        /// promql-delayed-name-removal, use-start-timestamps. Empty: none.
        pub enable_features: QueryFeatures = QueryFeatures(quorate_query::Features::NONE),
    }
}

impl ReadConfig {
    /// `max_memory_bytes_per_query` under a memory budget.
    pub fn memory_bytes_per_query(&self, memory_budget_bytes: u64) -> u64 {
        match self.max_memory_bytes_per_query.0 {
            0 => memory_budget_bytes / 3,
            given => given,
        }
    }
}

section! {
    /// The first limits of a new cluster. Change them later with `quorate cluster limits set`.
    pub struct LimitsConfig {
        /// How much older than its series' newest sample a sample may be.
        pub ooo_window: Duration = Duration::from_secs(1_800),
        /// How long samples are kept.
        pub retention: Duration = hours(15 * 24),
        /// How far in the future a sample may be.
        pub max_ahead: Duration = Duration::from_secs(600),
        /// Most labels of a series.
        pub max_labels: u32 = 64,
        /// Longest label name in bytes.
        pub max_label_name_bytes: u32 = 1_024,
        /// Longest label value in bytes.
        pub max_label_value_bytes: u32 = 4_096,
        /// Most active series of one shard. Samples that would need another are refused.
        pub max_series_per_shard: u64 = 2_000_000,
        /// Most exemplars that a shard keeps of a tenant; the oldest make room for new ones. 0: none are kept.
        pub max_exemplars_per_shard: u64 = 10_000,
        /// Most metric families of a tenant of which a shard keeps type, help and unit. Further ones are dropped.
        pub max_metadata_per_shard: u64 = 20_000,
        /// Most active series of one tenant in the whole cluster, 0 for any number. It is never exceeded. A series is
        /// active until 2 h 20 min to 4 h 40 min after its newest sample.
        pub max_series: u64 = 0,
        /// Most samples a second that one node takes of one tenant, 0 for any number. Beyond it, senders get 503 and
        /// are told when to try again.
        pub max_samples_per_second: u64 = 0,
    }
}

section! {
    /// Moving samples from the log and memory to storage.
    pub struct FlushConfig {
        /// Longest time between two flushes of a shard.
        pub interval: Duration = Duration::from_secs(900),
        /// Size of a shard's log at which it is flushed earlier.
        pub log_bytes: ByteSize = ByteSize::mib(256),
        /// Stored bytes that the merging of flushes reads in a second at most.
        pub compaction_rate: ByteSize = ByteSize::mib(8),
    }
}

section! {
    /// Rules, alerts and notifications.
    pub struct AlertingConfig {
        /// Where people reach the cluster, such as `https://quorate.example.org`: links in notifications begin with it, and
        /// a page from there counts as this node's. As --web.external-url of Prometheus. Empty: this node's HTTP address.
        pub external_url: String = String::new(),
        /// Rule files of Prometheus for a cluster that has never had rules, such as /etc/quorate/rules/*.yml. Later they are
        /// changed by commands or over HTTP.
        pub rule_files: Option<PathBuf> = None,
        /// A configuration of Alertmanager for such a cluster.
        pub notify_file: Option<PathBuf> = None,
        /// How often rule groups are evaluated that have no interval of their own.
        pub evaluation_interval: Duration = Duration::from_secs(60),
        /// How far back in time rules look that say nothing else, so that samples that come late still count.
        pub query_offset: Duration = Duration::ZERO,
        /// Most rules of a tenant.
        pub max_rules: u32 = 10_000,
        /// Most alerts of one rule, and most alerts of a tenant that others send, such as a Prometheus.
        pub max_alerts: u32 = 100_000,
        /// What all alerts of a tenant may take. An alert counts with its labels, its annotations and about 600 bytes more.
        pub max_alerts_bytes: ByteSize = ByteSize::mib(256),
        /// Most pairs of an alert and an integration that it is routed to, of a tenant. Further alerts wait.
        pub max_routed: u32 = 500_000,
        /// Most silences of a tenant.
        pub max_silences: u32 = 10_000,
        /// How many events of a tenant are kept: what fired, who was told.
        pub max_events: u32 = 10_000,
        /// Most rule groups that are evaluated at a time, besides one of each tenant.
        pub max_concurrent: u32 = 16,
        /// With false, no rule is evaluated while this node leads. Rules can be changed, and notifications are sent.
        pub evaluate_rules: bool = true,
        /// A node that reaches no majority for this long sends the alert `QuorateNoMajority` by itself. 0s: never.
        pub no_majority_after: Duration = Duration::ZERO,
    }
}

section! {
    /// Scraping.
    pub struct ScrapingConfig {
        /// The folders whose files jobs may name, separated by commas: lists of targets, passwords, certificates. Relative
        /// paths begin in the first. A job can send these files anywhere, so keep the node's own keys out. Empty: none.
        pub folders: String = "/etc/quorate/scrape".into(),
        /// Largest page of a target, unpacked, and largest answer of discovery.
        pub max_body_bytes: ByteSize = ByteSize::mib(64),
        /// Most samples of a page, before relabelling. With more, the target counts as down.
        pub max_samples: u32 = 1_000_000,
        /// Most targets of a job. Further ones aren't scraped.
        pub max_targets_per_job: u32 = 30_000,
        /// The name server for dns_sd_configs, as IP address and port. Empty: as /etc/resolv.conf says.
        pub dns_server: String = String::new(),
        /// Whether ec2_sd_configs may use this node's own credentials for AWS: those in its environment and in ~/.aws, and
        /// the role of its machine. Whoever applies a configuration can then list instances and assume roles with them.
        pub allow_aws_credentials: bool = false,
    }
}

impl ScrapingConfig {
    /// Each of `folders`.
    pub fn folders(&self) -> Vec<PathBuf> {
        let names = self.folders.split(',').map(str::trim);
        names.filter(|name| !name.is_empty()).map(PathBuf::from).collect()
    }
}

section! {
    /// Memory.
    pub struct MemoryConfig {
        /// Resident memory above which this node refuses writes (503) until it uses a tenth less. 0: half of what
        /// the machine has, or of the control group's limit. A quarter of it bounds RocksDB's caches and buffers.
        /// The memory of queries comes on top: see read.max_memory_bytes_per_query.
        pub budget_bytes: ByteSize = ByteSize(0),
    }
}

impl Config {
    /// What of PromQL is on.
    pub fn query_features(&self) -> Features {
        let mut features = self.read.enable_features.0;
        // Who stores starts wants them to be used.
        features.use_start_timestamps |= self.write.start_timestamps;
        features
    }

    /// Where others reach this node's HTTP.
    pub fn advertised_http(&self) -> HostPort {
        let from_peers = || self.own_peer().and_then(|peer| peer.http.clone());
        self.http_advertise
            .clone()
            .or_else(from_peers)
            .unwrap_or_else(|| self.http_listen.into())
    }

    /// Where others reach this node's gRPC.
    pub fn advertised_grpc(&self) -> HostPort {
        let from_peers = || self.own_peer().map(|peer| peer.grpc.clone());
        self.grpc_advertise
            .clone()
            .or_else(from_peers)
            .unwrap_or_else(|| self.grpc_listen.into())
    }

    /// This node's entry in `peers`.
    pub fn own_peer(&self) -> Option<&Peer> {
        self.peers.0.iter().find(|peer| peer.id == self.node_id)
    }

    /// All nodes that form the cluster, this one included, by id. Each has its zone and weight.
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
        nodes.sort_by_key(|peer| peer.id);
        nodes
    }

    /// This node's zone: of its own, else of its entry in `peers`.
    pub fn zone(&self) -> String {
        match self.zone.is_empty() {
            true => self
                .own_peer()
                .and_then(|peer| peer.zone.clone())
                .unwrap_or_default(),
            false => self.zone.clone(),
        }
    }

    /// This node's weight: of its entry in `peers`, else of its own.
    pub fn weight(&self) -> f64 {
        self.own_peer()
            .and_then(|peer| peer.weight)
            .unwrap_or(self.weight)
    }
}
