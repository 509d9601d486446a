//! Divides the process's limit of open files among the database and the ports. The database has priority: a flush that
//! can't create its file ends the process, while a client that can't connect can ask another node.

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_config::Config;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use quorate_connections::SPARE;

/// The descriptors that a node needs besides connections and tables of the database: its log, the files that flushes
/// and merges write, folders, `/proc`, and the runtime. About 50 have been observed.
const OWN: u64 = 128;
/// The descriptors that are reserved for each peer. There is one connection for each of seven purposes in both
/// directions, plus a few more while connections are being replaced.
const OF_A_PEER: u64 = 20;
/// The desired number of open table files of the database. Further tables are opened when they are read.
const TABLES: u64 = 1_024;
/// If there are descriptors for this many tables, which hold terabytes, the database's number of open files is left
/// unlimited.
const AMPLE_TABLES: u64 = 1 << 16;

/// The number of additional nodes for whose connections descriptors are reserved, as far as the limit allows. The
/// reserve is needed because nodes join at run time.
const GROWTH: u64 = 255;

/// The number of members that the cluster had when this process started. Like the limit of open files, it applies to
/// the whole process.
static MEMBERS: AtomicU64 = AtomicU64::new(0);

/// How the limit of open files is divided among the ports and the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Descriptors {
    /// The process's limit of open files.
    limit: u64,
    /// The limit that the configuration needs.
    needed: u64,
    /// The cluster size, in nodes, for whose connections descriptors are reserved.
    pub nodes: u64,
    /// The maximum number of HTTP connections.
    pub http: u32,
    /// The maximum number of gRPC connections, including those of other nodes.
    pub grpc: u32,
    /// RocksDB's `max_open_files`.
    pub tables: i32,
}

impl Descriptors {
    /// Divides the current limit of the process.
    pub fn of(config: &Config) -> Descriptors {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Descriptors::share(limit, config, MEMBERS.load(Ordering::Relaxed))
    }

    /// Sets the number of the cluster's members, because the setting `peers` may not list all of them. Call it before
    /// the limit is divided.
    pub fn set_members(members: u64) {
        MEMBERS.store(members, Ordering::Relaxed);
    }

    fn share(limit: u64, config: &Config, members: u64) -> Descriptors {
        let nodes = members.max(config.cluster_nodes().len() as u64);
        let peers = nodes.saturating_sub(1) * OF_A_PEER;
        let fixed = OWN + peers + 2 * SPARE as u64 + config.sockets.max_open() + config.kafka.max_open();
        let http = u64::from(config.http_max_connections);
        let grpc = u64::from(config.grpc_max_connections);
        let needed = fixed + http + grpc + TABLES;
        let growth = (limit.saturating_sub(needed) / 2 / OF_A_PEER).min(GROWTH);
        let left = limit.saturating_sub(fixed + growth * OF_A_PEER);
        // If the limit is too low, the connection limits of both ports are scaled down proportionally, so that together
        // they use at most half of the remaining descriptors. Each port gets at least one connection.
        let room = (left / 2).min(http + grpc);
        let part = |wanted: u64| {
            if limit >= needed {
                wanted
            } else {
                (wanted * room / (http + grpc).max(1)).max(1)
            }
        };
        let http = part(http);
        let grpc = part(grpc);
        let tables = left.saturating_sub(http + grpc);
        let narrow = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
        Descriptors {
            limit,
            needed,
            nodes: nodes + growth,
            http: narrow(http),
            grpc: narrow(grpc),
            tables: if tables >= AMPLE_TABLES {
                -1
            } else {
                i32::try_from(tables).unwrap_or(i32::MAX)
            },
        }
    }

    /// The message for the operator when the limit is too low.
    fn shortage(&self, config: &Config) -> Option<String> {
        let Descriptors {
            limit,
            needed,
            http,
            grpc,
            tables,
            ..
        } = self;
        (limit < needed).then(|| {
            format!(
                "the limit of open files is {limit}, and this configuration needs {needed}: there will be at most \
                 {http} HTTP connections instead of {}, {grpc} gRPC connections instead of {}, and {tables} files of \
                 the database open at a time; raise the limit (LimitNOFILE={needed} in a systemd unit, \
                 `ulimit -n {needed}` in a shell), or lower http_max_connections and grpc_max_connections",
                config.http_max_connections, config.grpc_max_connections
            )
        })
    }
}

/// Raises the soft limit of open files to the hard limit, and warns if that is not enough. Shells set a low soft limit
/// for the sake of old programs.
pub fn raise_limit(config: &Config) {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        let raised = Rlimit {
            current: maximum,
            maximum,
        };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            tracing::warn!(%error, ?current, ?maximum, "can't raise the limit of open files");
        }
    }
    if let Some(shortage) = Descriptors::of(config).shortage(config) {
        tracing::warn!("{shortage}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_never_given_out_twice() {
        let config = Config::default();
        for limit in [256, 512, 1_024, 4_096, 6_000, 10_000, 20_000, 65_536] {
            let shares = Descriptors::share(limit, &config, 0);
            let given = u64::from(shares.http) + u64::from(shares.grpc) + shares.tables as u64;
            assert!(given + OWN + 2 * SPARE as u64 <= limit, "{shares:?}");
            assert!(
                shares.http >= 10 && shares.grpc >= 3 && shares.tables >= 20,
                "{shares:?}"
            );
            assert_eq!(shares.shortage(&config).is_some(), limit < shares.needed);
        }
    }

    #[test]
    fn members_that_have_joined_or_may_join_are_counted() {
        let config = Config::default();
        let alone = Descriptors::share(1 << 20, &config, 0);
        let grown = Descriptors::share(alone.needed, &config, 9);
        assert_eq!((grown.needed, grown.nodes), (alone.needed + 8 * OF_A_PEER, 9));
        assert!(grown.shortage(&config).is_some());
        let roomy = Descriptors::share(alone.needed + 20 * OF_A_PEER, &config, 0);
        assert_eq!((alone.nodes, roomy.nodes), (256, 11));
        assert_eq!(roomy.tables as u64, TABLES + 10 * OF_A_PEER);
    }

    #[test]
    fn enough_is_as_configured_and_a_shortage_names_numbers_and_the_cure() {
        let config = Config::default();
        let plenty = Descriptors::share(1 << 20, &config, 0);
        assert_eq!(
            (plenty.http, plenty.grpc, plenty.tables),
            (config.http_max_connections, config.grpc_max_connections, -1)
        );
        assert_eq!(plenty.shortage(&config), None);
        let just = Descriptors::share(plenty.needed, &config, 0);
        assert_eq!(
            (just.http, just.tables),
            (config.http_max_connections, TABLES as i32)
        );
        let text = Descriptors::share(1_024, &config, 0).shortage(&config).unwrap();
        for part in [
            "is 1024,",
            "instead of 4096",
            "LimitNOFILE=",
            "ulimit -n ",
            "http_max_connections",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
