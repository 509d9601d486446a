//! Checks the bounds of values, and that values don't contradict each other.

mod checker;
mod join;
mod operator;
mod push;
mod records;
mod store;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::limits::{
    LIMITS, MAX_AHEAD, MAX_EXEMPLARS_PER_SHARD, MAX_METADATA_PER_SHARD, MAX_SERIES_PER_SHARD, OOO_WINDOW,
    RETENTION,
};

use self::checker::Checker;
pub(crate) use self::checker::Findings;
use super::diagnostic::Origin;
use super::limits::{LimitsConfig, show_limit};
use super::setting::Setting;
use super::values::{ByteSize, HostPort};
use crate::sections::Config;

/// Checks values and their relations. `bad` lists the keys whose values can't be read, and checks that involve such a
/// key are skipped.
pub(super) fn check(config: &Config, origins: &BTreeMap<String, Origin>, bad: &[String]) -> Findings {
    let mut checker = Checker {
        origins,
        bad,
        findings: Findings::default(),
    };
    checker.identity(config);
    checker.join(config);
    checker.addresses(config);
    checker.proxy(config);
    checker.oidc(config);
    checker.placement(config);
    checker.raft(config);
    checker.write(config);
    checker.push(config);
    checker.read(config);
    checker.scrape(config);
    checker.limits(&config.limits);
    checker.local_retentions(config);
    checker.storage(config);
    checker.store(config);
    checker.traces(&config.traces);
    checker.logs(&config.logs);
    checker.operator(&config.operator);
    checker.findings
}

impl Checker<'_> {
    fn identity(&mut self, config: &Config) {
        let is_allotted = !config.join.0.is_empty() && config.peers.0.is_empty();
        self.require(&["node_id"], config.node_id != 0 || is_allotted, || {
            if given(self.origins, "node_id") {
                "expected a whole number from 1, found 0".into()
            } else {
                "missing, expected this node's number, from 1".into()
            }
        });
        let positive = config.weight.is_finite() && config.weight > 0.0;
        self.require(&["weight"], positive, || {
            format!("expected a number above 0, found {}", config.weight)
        });
        let Some(own) = config.own_peer() else {
            let listed: Vec<String> = config.peers.0.iter().map(|peer| peer.id.to_string()).collect();
            let holds = config.peers.0.is_empty() || config.node_id == 0;
            let message = || {
                format!(
                    "expected this node, node_id {}, among the peers, found {}",
                    config.node_id,
                    listed.join(", ")
                )
            };
            return self.require(&["peers", "node_id"], holds, message);
        };
        let agrees = |given: &Option<HostPort>, peer: Option<&HostPort>| match (given, peer) {
            (Some(given), Some(peer)) => given == peer,
            _ => true,
        };
        let other = |peer: Option<&HostPort>| peer.map(ToString::to_string).unwrap_or_default();
        let grpc_agrees = agrees(&config.grpc_advertise, Some(&own.grpc));
        self.require(&["grpc_advertise", "peers"], grpc_agrees, || {
            format!("expected {}, as peers says for this node, or nothing", own.grpc)
        });
        let http_agrees = agrees(&config.http_advertise, own.http.as_ref());
        self.require(&["http_advertise", "peers"], http_agrees, || {
            format!(
                "expected {}, as peers says for this node, or nothing",
                other(own.http.as_ref())
            )
        });
        let zone = own.zone.clone().unwrap_or_default();
        let zone_agrees = config.zone.is_empty() || zone.is_empty() || config.zone == zone;
        self.require(&["zone", "peers"], zone_agrees, || {
            format!(
                "expected `{zone}`, as peers says for this node, or nothing, found `{}`",
                config.zone
            )
        });
        let share = own.weight.unwrap_or(config.weight);
        let weight_agrees = !given(self.origins, "weight") || share == config.weight;
        self.require(&["weight", "peers"], weight_agrees, || {
            format!(
                "expected {share}, as peers says for this node, or nothing, found {}",
                config.weight
            )
        });
    }

    fn addresses(&mut self, config: &Config) {
        let own = config.own_peer();
        let advertised = [
            (
                "http_listen",
                "http_advertise",
                config.http_listen,
                own.and_then(|peer| peer.http.clone()).is_some() || config.http_advertise.is_some(),
            ),
            (
                "grpc_listen",
                "grpc_advertise",
                config.grpc_listen,
                own.is_some() || config.grpc_advertise.is_some(),
            ),
        ];
        for (listen, advertise, address, advertised) in advertised {
            self.require(&[listen, advertise, "peers"], advertised || !address.ip().is_unspecified(), || {
                format!("expected {advertise}, or this node in peers, to say where others reach it, since {address} is every address")
            });
        }
        let first = [
            ("http_listen", &config.http_listen),
            ("grpc_listen", &config.grpc_listen),
        ];
        let http = config
            .http_also_listen
            .0
            .iter()
            .map(|address| ("http_also_listen", address));
        let grpc = config
            .grpc_also_listen
            .0
            .iter()
            .map(|address| ("grpc_also_listen", address));
        for (listen, address) in first.into_iter().chain(http).chain(grpc) {
            let by_file = listen.starts_with("http") && config.web_config_file.is_some();
            let secured = config.certificates_dir.is_some() || by_file;
            self.require(&[listen, "insecure"], secured || config.insecure || address.ip().is_loopback(), || {
                format!(
                    "expected certificates_dir, or a loopback address, or insecure: true in a network that you trust, since \
                     others can read along and write; found {address}"
                )
            });
        }
        self.advise(&["insecure"], !config.admits_everybody(), || {
            let remedy = match config.certificates_dir {
                Some(_) => "remove insecure once all clients use TLS and have credentials",
                None => "to require one, set oidc.issuer or credentials_dir, or replace insecure by certificates_dir",
            };
            format!("no request needs a credential, so everybody who reaches this node can read, write and administer; {remedy}")
        });
        let http = config.http_listen;
        let grpc = config.grpc_listen;
        let overlap = http.ip() == grpc.ip() || http.ip().is_unspecified() || grpc.ip().is_unspecified();
        let clash = http.port() != 0 && http.port() == grpc.port() && overlap;
        self.require(&["grpc_listen", "http_listen"], !clash, || {
            format!("expected another port than that of http_listen, {http}, found {grpc}")
        });
        let others = config.peers.0.iter().any(|peer| peer.id != config.node_id);
        let reachable = !others || own.is_none() || !grpc.ip().is_loopback() || {
            config.peers.0.iter().all(|peer| is_loopback(&peer.grpc.host))
        };
        self.require(&["grpc_listen", "peers"], reachable, || {
            format!("expected an address that the other peers can reach, found {grpc}")
        });
        self.at_least("http_max_connections", &config.http_max_connections, 1);
        self.at_least("grpc_max_connections", &config.grpc_max_connections, 1);
        self.at_least(
            "http_header_timeout",
            &config.http_header_timeout,
            Duration::from_secs(1),
        );
        let interval = config.own_metrics_interval;
        let is_apart = interval.is_zero() || interval >= Duration::from_secs(1);
        self.require(&["own_metrics_interval"], is_apart, || {
            format!("expected 0 or at least 1s, found {}", interval.show())
        });
        self.at_least(
            "http_max_header_bytes",
            &config.http_max_header_bytes,
            ByteSize(8 << 10),
        );
        self.at_most(
            "http_max_header_bytes",
            &config.http_max_header_bytes,
            ByteSize::mib(64),
        );
        self.at_least(
            "shutdown_timeout",
            &config.shutdown_timeout,
            Duration::from_secs(1),
        );
    }

    fn proxy(&mut self, config: &Config) {
        let prefix = &config.http_route_prefix;
        let is_path = !prefix
            .contains(|sign: char| sign.is_whitespace() || sign.is_control() || "?#".contains(sign))
            && !prefix.contains("://")
            && prefix.split('/').all(|segment| segment != "." && segment != "..");
        self.require(&["http_route_prefix"], is_path, || {
            "expected a path such as /quorate, without blanks, `?`, `#` or `..`; a whole URL belongs into alerting.external_url".into()
        });
        let url = config.alerting.external_url.to_ascii_lowercase();
        let is_url =
            (url.starts_with("http://") || url.starts_with("https://")) && !url.contains(['?', '#', ' ']);
        self.advise(&["alerting.external_url"], url.is_empty() || is_url, || {
            "links won't work: expected a URL such as https://example.org/quorate, without blanks, `?` or `#`"
                .into()
        });
    }

    fn oidc(&mut self, config: &Config) {
        let oidc = &config.oidc;
        let host = |rest: &str| rest.split(['/', ':']).next().unwrap_or_default().to_owned();
        let is_safe = oidc.issuer.starts_with("https://")
            || oidc
                .issuer
                .strip_prefix("http://")
                .is_some_and(|rest| is_loopback(&host(rest)));
        self.require(&["oidc.issuer"], oidc.issuer.is_empty() || is_safe, || {
            format!(
                "expected a URL with https://, or with http:// on this machine, found `{}`",
                oidc.issuer
            )
        });
        self.require(
            &["oidc.audience", "oidc.issuer"],
            oidc.issuer.is_empty() || !oidc.audience.is_empty() || !oidc.client_id.is_empty(),
            || "expected the audience of the tokens, since others of the provider's tokens are for other services; to let people sign in, set oidc.client_id".into(),
        );
        let signs_in = !oidc.client_id.is_empty();
        self.require(
            &["oidc.client_id", "oidc.issuer"],
            !signs_in || !oidc.issuer.is_empty(),
            || "expected oidc.issuer too, which names the provider that knows this client".into(),
        );
        let url = &config.alerting.external_url;
        let is_base = (url.starts_with("https://") || url.starts_with("http://"))
            && !url.contains(['?', '#', '@', ';']);
        self.require(&["oidc.client_id", "alerting.external_url"], !signs_in || is_base, || {
            "expected alerting.external_url too, such as https://quorate.example.com: the provider sends people back there".into()
        });
        let has_client = signs_in || oidc.client_secret_file.is_none();
        self.require(&["oidc.client_secret_file", "oidc.client_id"], has_client, || {
            "expected oidc.client_id too".into()
        });
        let asks_for_id = oidc.scopes.split_whitespace().any(|scope| scope == "openid");
        self.require(&["oidc.scopes"], asks_for_id, || {
            format!(
                "expected `openid` among scopes that spaces separate, found `{}`",
                oidc.scopes
            )
        });
        self.at_least(
            "oidc.session_lifetime",
            &oidc.session_lifetime,
            Duration::from_secs(1),
        );
        self.at_least("oidc.refresh_pause", &oidc.refresh_pause, Duration::from_secs(1));
    }

    fn placement(&mut self, config: &Config) {
        for (key, value, max) in [
            ("shards", config.shards, 1_024),
            ("spread", config.spread, 1_024),
            ("replication_factor", config.replication_factor, 7),
        ] {
            self.require(&[key], (1..=max).contains(&value), || {
                format!("expected a whole number from 1 to {max}, found {value}")
            });
        }
        // The remaining checks don't apply to a node that joins, because it gets these values from its cluster.
        if !config.join.0.is_empty() {
            return;
        }
        let nodes = config.peers.0.len().max(1);
        let factor = config.replication_factor;
        // The factor is compared with the number of nodes only if both are valid. The number of nodes is unknown if
        // `peers` can't be read, and a factor that is out of range has its own error.
        let is_comparable = !self.bad.iter().any(|key| key == "peers") && (1..=7).contains(&factor);
        let found = if given(self.origins, "replication_factor") {
            factor.to_string()
        } else {
            format!("{factor}, the default")
        };
        self.require(&["replication_factor"], !is_comparable || factor as usize <= nodes, || {
            format!(
                "expected at most the number of nodes, {nodes}, found {found}: each copy needs a node of its own; \
                 lower it, or list more nodes in peers"
            )
        });
        self.advise(&["replication_factor"], factor % 2 == 1, || {
            format!(
                "{factor} copies survive the loss of no more nodes than {} do",
                factor.saturating_sub(1)
            )
        });
        self.advise(&["replication_factor"], factor != 1, || {
            "one copy survives the loss of no node".into()
        });
    }

    fn raft(&mut self, config: &Config) {
        let raft = &config.raft;
        self.at_least(
            "raft.heartbeat_interval",
            &raft.heartbeat_interval,
            Duration::from_millis(10),
        );
        let twice = raft.heartbeat_interval.saturating_mul(2);
        let keys = ["raft.election_timeout_min", "raft.heartbeat_interval"];
        let location = self.location("raft.heartbeat_interval");
        self.require(&keys, raft.election_timeout_min >= twice, || {
            format!(
                "expected at least twice raft.heartbeat_interval, {}{location}, so that one lost heartbeat starts no election; found {}",
                raft.heartbeat_interval.show(),
                raft.election_timeout_min.show(),
            )
        });
        self.ordered(
            ("raft.election_timeout_min", &raft.election_timeout_min),
            ("raft.election_timeout_max", &raft.election_timeout_max),
            true,
        );
        self.at_most(
            "raft.election_timeout_max",
            &raft.election_timeout_max,
            Duration::from_secs(60),
        );
        self.at_most("raft.spare_lag", &raft.spare_lag, Duration::from_millis(500));
        // A leader's lease lasts for the longest election timeout. With a shorter quorum timeout, the leader would give
        // up while its lease still allows it to serve.
        self.ordered(
            ("raft.election_timeout_max", &raft.election_timeout_max),
            ("raft.quorum_timeout", &raft.quorum_timeout),
            false,
        );
        self.at_least(
            "raft.disk_stall_timeout",
            &raft.disk_stall_timeout,
            Duration::from_millis(100),
        );
        self.ordered(
            ("raft.disk_stall_timeout", &raft.disk_stall_timeout),
            ("raft.disk_stall_abort", &raft.disk_stall_abort),
            true,
        );
    }

    fn write(&mut self, config: &Config) {
        let write = &config.write;
        self.ordered(
            ("write.linger", &write.linger),
            ("write.request_timeout", &write.request_timeout),
            true,
        );
        self.at_most(
            "write.idle_linger",
            &write.idle_linger,
            Duration::from_millis(100),
        );
        self.ordered(
            ("raft.election_timeout_max", &config.raft.election_timeout_max),
            ("write.request_timeout", &write.request_timeout),
            true,
        );
        self.at_least(
            "write.read_body_timeout",
            &write.read_body_timeout,
            Duration::from_millis(100),
        );
        self.ordered(
            ("write.max_request_bytes", &write.max_request_bytes),
            ("write.max_decompressed_bytes", &write.max_decompressed_bytes),
            false,
        );
        // The limit is needed because Snappy's block format stores lengths in 32 bits.
        self.at_most(
            "write.max_decompressed_bytes",
            &write.max_decompressed_bytes,
            ByteSize::mib(2_048),
        );
        let request = ByteSize(
            write
                .max_request_bytes
                .0
                .saturating_add(write.max_decompressed_bytes.0),
        );
        let keys = [
            "write.max_bytes_in_flight",
            "write.max_decompressed_bytes",
            "write.max_request_bytes",
        ];
        self.require(&keys, request <= write.max_bytes_in_flight, || {
            format!(
                "expected room for one largest request, compressed and decompressed, {request}, found {}",
                write.max_bytes_in_flight,
            )
        });
        self.at_least(
            "write.max_request_bytes",
            &write.max_request_bytes,
            ByteSize(64 << 10),
        );
        self.at_least("write.batch_bytes", &write.batch_bytes, ByteSize(4 << 10));
        self.at_most("write.batch_bytes", &write.batch_bytes, ByteSize::mib(16));
    }

    fn scrape(&mut self, config: &Config) {
        let scrape = &config.scrape;
        let are_absolute = scrape.folders().iter().all(|folder| folder.is_absolute());
        self.require(&["scrape.folders"], are_absolute, || {
            "expected paths that begin with /".into()
        });
        let is_server =
            scrape.dns_server.is_empty() || scrape.dns_server.parse::<std::net::SocketAddr>().is_ok();
        self.require(&["scrape.dns_server"], is_server, || {
            "expected an IP address and port like 10.0.0.2:53".into()
        });
        self.at_least("scrape.max_body_bytes", &scrape.max_body_bytes, ByteSize(1 << 10));
        self.at_least("scrape.max_samples", &scrape.max_samples, 1);
        self.at_least("scrape.max_targets_per_job", &scrape.max_targets_per_job, 1);
    }

    fn read(&mut self, config: &Config) {
        let read = &config.read;
        self.at_least(
            "read.max_staleness",
            &read.max_staleness,
            Duration::from_millis(500),
        );
        self.at_least("read.timeout", &read.timeout, Duration::from_millis(100));
        self.at_least(
            "read.max_request_bytes",
            &read.max_request_bytes,
            ByteSize(1 << 10),
        );
        self.ordered(
            ("read.max_request_bytes", &read.max_request_bytes),
            ("read.max_bytes_in_flight", &read.max_bytes_in_flight),
            false,
        );
        self.at_least("read.max_samples", &read.max_samples, 1);
        let memory = read.max_memory_bytes_per_query;
        self.require(
            &["read.max_memory_bytes_per_query"],
            memory.0 == 0 || memory >= ByteSize::mib(1),
            || format!("expected at least 1MiB, or 0 for a third of memory.budget_bytes, found {memory}"),
        );
        self.at_least("read.max_concurrent", &read.max_concurrent, 1);
        self.at_least("read.max_threads_per_query", &read.max_threads_per_query, 1);
        self.at_least("read.lookback", &read.lookback, Duration::from_millis(1));
    }

    fn limits(&mut self, limits: &LimitsConfig) {
        // The upper bound of these limits isn't enforced, because released versions accept any large value for them,
        // and a file that worked must keep working.
        let unbounded = [
            OOO_WINDOW,
            RETENTION,
            MAX_AHEAD,
            MAX_SERIES_PER_SHARD,
            MAX_EXEMPLARS_PER_SHARD,
            MAX_METADATA_PER_SHARD,
        ];
        for limit in LIMITS {
            let key = format!("limits.{}", limit.name);
            let value = limits.get(limit);
            let show = |value| show_limit(limit, value);
            self.require(&[&key], value >= limit.min, || {
                format!("expected at least {}, found {}", show(limit.min), show(value))
            });
            self.require(&[&key], value <= limit.max || unbounded.contains(limit), || {
                format!("expected at most {}, found {}", show(limit.max), show(value))
            });
        }
    }

    fn storage(&mut self, config: &Config) {
        let flush = &config.flush;
        let [ooo_window, retention] =
            [OOO_WINDOW, RETENTION].map(|limit| Duration::from_millis(config.limits.get(&limit)));
        self.ordered(
            ("limits.ooo_window", &ooo_window),
            ("limits.retention", &retention),
            true,
        );
        self.at_least("flush.interval", &flush.interval, Duration::from_secs(1));
        self.at_least(
            "flush.compaction_rate",
            &flush.compaction_rate,
            ByteSize(64 << 10),
        );
        self.ordered(
            ("flush.interval", &flush.interval),
            ("limits.retention", &retention),
            true,
        );
        let memory = config.memory.budget_bytes;
        self.require(
            &["memory.budget_bytes"],
            memory.0 == 0 || memory >= ByteSize::mib(16),
            || format!("expected at least 16MiB, or 0 for half of what there is, found {memory}"),
        );
        self.ordered(
            ("write.batch_bytes", &config.write.batch_bytes),
            ("flush.log_bytes", &flush.log_bytes),
            false,
        );
    }
}

fn given(origins: &BTreeMap<String, Origin>, key: &str) -> bool {
    origins.contains_key(key)
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
