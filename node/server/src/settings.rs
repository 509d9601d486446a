//! Converts the configuration to the settings of the node's parts.

use std::sync::Arc;
use std::time::Duration;

use quorate_access::Descriptors;
use quorate_cluster::NodeInfo;
use quorate_cluster::memory::MemoryBudget;
use quorate_config::{Balance, Config, ReadBalance, WriteConfig};
use quorate_ingest::DecodeLimits;
use quorate_proto::with_causes;
use quorate_query::source::CURSOR_BYTES;
use quorate_raft_log::{GroupConfig, LogOptions};
use quorate_read::{QueryLimits, QueryMemory, ReaderOptions};
use quorate_ring::balance::Strategy;
use quorate_routing::ReplicaPolicy;
use quorate_ruler::RulerOptions;
use quorate_ruler_files::seed;
use quorate_runtime::{Bound, tick_time};
use quorate_storage::SelectLimits;
use quorate_write::{BatchLimits, IdleLinger, WriteOptions};

/// The maximum number of Raft entries in flight for each shard. Entries are pipelined: the next entry is proposed while
/// earlier entries are being synced and replicated. At the limit, parts accumulate into a larger entry.
const ENTRIES_IN_FLIGHT: usize = 4;
/// The cache of series ids holds one series per this number of bytes in the memory budget. A series takes about 34
/// bytes in the cache, so the cache uses a fifteenth of the budget.
const BUDGET_BYTES_PER_CACHED_SERIES: u64 = 512;
/// By default, a tenant's limit of waiting reads is the node's limit of HTTP connections divided by this number.
const CONNECTIONS_PER_WAITING_READ: u32 = 4;
/// The maximum number of parts that wait for a shard's batcher.
const QUEUED_PARTS: usize = 4_096;
/// A request may have `write.max_decompressed_bytes / REQUEST_BYTES_PER_SERIES` series, but never fewer than the
/// default limit allows. Its samples are limited likewise by `REQUEST_BYTES_PER_SAMPLE`. With the defaults, a body of
/// the maximum size fits these limits even if it consists of short text lines, or of remote-write samples.
const REQUEST_BYTES_PER_SERIES: usize = 64;
const REQUEST_BYTES_PER_SAMPLE: usize = 32;

/// Returns the nodes that the configuration lists, sorted by id.
pub(crate) fn nodes(config: &Config) -> Vec<NodeInfo> {
    let peers = config.cluster_nodes();
    peers
        .into_iter()
        .map(|peer| {
            let own = peer.id == config.node_id;
            let http = if own {
                config.advertised_http().to_string()
            } else {
                peer.http.as_ref().map(ToString::to_string).unwrap_or_default()
            };
            NodeInfo {
                id: peer.id,
                grpc: if own {
                    config.advertised_grpc().to_string()
                } else {
                    peer.grpc.to_string()
                },
                http,
                zone: peer.zone.unwrap_or_default(),
                weight: peer.weight.unwrap_or(1.0),
            }
        })
        .collect()
}

/// Returns the options for rules, alerts and notifications.
pub(crate) fn ruler_options(config: &Config, http_scheme: &str, memory: Arc<MemoryBudget>) -> RulerOptions {
    let alerting = &config.alerting;
    let external_url = match alerting.external_url.as_str() {
        "" => format!("{http_scheme}://{}", config.advertised_http()),
        given => given.trim_end_matches('/').to_owned(),
    };
    RulerOptions {
        external_url: external_url.into(),
        evaluation_interval_ms: signed_millis(alerting.evaluation_interval),
        query_offset_ms: signed_millis(alerting.query_offset),
        logql_query_offset_ms: signed_millis(alerting.logql_query_offset),
        memory,
        max_rules: alerting.max_rules as usize,
        max_alerts: alerting.max_alerts as usize,
        max_alerts_bytes: alerting.max_alerts_bytes.0.try_into().unwrap_or(usize::MAX),
        max_routed: alerting.max_routed as usize,
        evaluates_rules: alerting.evaluate_rules,
        max_silences: alerting.max_silences as usize,
        max_events: alerting.max_events as usize,
        max_concurrent: alerting.max_concurrent as usize,
        max_concurrent_logql: alerting.max_concurrent_logql as usize,
        no_majority_after: Some(alerting.no_majority_after).filter(|after| !after.is_zero()),
        folder: config.data_dir.clone(),
        seed: seed(config).unwrap_or_else(|error| {
            tracing::error!(
                error = with_causes(error.as_ref()),
                "new clusters begin without rules and receivers"
            );
            Vec::new()
        }),
    }
}

/// Raft's intervals and timeouts.
pub(crate) fn group_config(config: &Config) -> GroupConfig {
    let usual = GroupConfig::default();
    let election_timeout_max_ms = millis(config.raft.election_timeout_max);
    GroupConfig {
        append_ack_timeout_ms: usual.append_ack_timeout_ms.max(election_timeout_max_ms),
        heartbeat_interval_ms: millis(config.raft.heartbeat_interval),
        election_timeout_min_ms: millis(config.raft.election_timeout_min),
        election_timeout_max_ms,
        propose_timeout_ms: millis(config.write.request_timeout),
        quorum_timeout_ms: millis(config.raft.quorum_timeout),
        spare_lag_ms: millis(config.raft.spare_lag),
        ..usual
    }
}

/// The log writer's settings.
pub(crate) fn log_options(config: &Config) -> LogOptions {
    LogOptions {
        stall_timeout_ms: millis(config.raft.disk_stall_timeout),
        stall_abort_ms: millis(config.raft.disk_stall_abort),
        tick_time: tick_time(tokio::time::Instant::now()),
        ..LogOptions::default()
    }
}

/// How replicas are chosen for reads.
pub(crate) fn replica_policy(config: &Config) -> ReplicaPolicy {
    match config.read.balance {
        ReadBalance::LocalFirst => ReplicaPolicy::LocalFirst,
        ReadBalance::RoundRobin => ReplicaPolicy::Balanced(Strategy::RoundRobin),
        ReadBalance::Weighted => ReplicaPolicy::Balanced(Strategy::Weighted),
        ReadBalance::Random => ReplicaPolicy::Balanced(Strategy::Random),
        ReadBalance::LeastLoaded => ReplicaPolicy::Balanced(Strategy::LeastLoaded),
    }
}

/// How a write is forwarded if the leader of its shard is unknown.
pub(crate) fn forward_policy(config: &Config) -> Strategy {
    match config.write.balance {
        Balance::RoundRobin => Strategy::RoundRobin,
        Balance::Weighted => Strategy::Weighted,
        Balance::Random => Strategy::Random,
        Balance::LeastLoaded => Strategy::LeastLoaded,
    }
}

/// Returns the limits at which a batch is closed and proposed as an entry.
pub(crate) fn batch_limits(config: &WriteConfig) -> BatchLimits {
    BatchLimits {
        bytes: usize::try_from(config.batch_bytes.0).unwrap_or(usize::MAX),
        linger: config.linger,
        in_flight: ENTRIES_IN_FLIGHT,
        queue: QUEUED_PARTS,
    }
}

/// Bounds of queries.
pub(crate) fn query_limits(config: &Config, memory_budget_bytes: u64) -> QueryLimits {
    let features = config.query_features();
    let config = &config.read;
    QueryLimits {
        level: config.level,
        max_staleness: config.max_staleness,
        timeout: config.timeout,
        max_samples: config.max_samples,
        max_memory_bytes: config.memory_bytes_per_query(memory_budget_bytes),
        max_threads: config.max_threads_per_query,
        lookback_ms: signed_millis(config.lookback),
        features,
        cache_bytes: config.cache_bytes.0,
    }
}

/// Returns the options of the write path.
pub(crate) fn write_options(config: &Config, memory_budget_bytes: u64) -> WriteOptions {
    let cached_series = match config.write.max_cached_series {
        0 => memory_budget_bytes / BUDGET_BYTES_PER_CACHED_SERIES,
        given => given,
    };
    let bytes = config.write.max_decompressed_bytes.bytes();
    let least = DecodeLimits::DEFAULT;
    WriteOptions {
        linger: IdleLinger::new(config.write.idle_linger, &batch_limits(&config.write)),
        cached_series: usize::try_from(cached_series).unwrap_or(usize::MAX),
        request_limits: DecodeLimits {
            max_decompressed_bytes: bytes,
            max_series_per_request: least.max_series_per_request.max(bytes / REQUEST_BYTES_PER_SERIES),
            max_samples_per_request: least
                .max_samples_per_request
                .max(bytes / REQUEST_BYTES_PER_SAMPLE),
            ..least
        },
        starts: config.write.start_timestamps,
    }
}

/// Returns how many reads of one tenant may wait for a permit. Each holds a connection while it waits.
pub(crate) fn max_waiting_per_tenant(config: &Config) -> Bound {
    let max = match config.read.max_waiting_per_tenant {
        0 => Descriptors::of(config)
            .http
            .div_ceil(CONNECTIONS_PER_WAITING_READ),
        given => given,
    };
    Bound::set_by("read.max_waiting_per_tenant", max as usize)
}

/// Returns the options for reading replicas.
pub(crate) fn reader_options(config: &Config, budget: &Arc<MemoryBudget>) -> ReaderOptions {
    let per_query_bytes = config.read.memory_bytes_per_query(budget.bytes());
    ReaderOptions {
        policy: replica_policy(config),
        hedge: config.read.hedge,
        select: SelectLimits {
            max_series: per_query_bytes / CURSOR_BYTES as u64,
            max_head_bytes: per_query_bytes,
            fills_block_cache: true,
        },
        memory: QueryMemory::new(budget.clone(), per_query_bytes),
        max_samples: config.read.max_samples,
        max_concurrent: config.read.max_concurrent,
        max_waiting_per_tenant: max_waiting_per_tenant(config),
        push_down: config.read.push_down,
        fit_cache_bytes: config.read.fit_cache_bytes.0,
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn signed_millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_election_timeout_that_the_configuration_allows_suits_raft() {
        let mut config = Config::default();
        config.raft.election_timeout_max = Duration::from_secs(60);
        config.raft.quorum_timeout = Duration::from_secs(120);
        config.write.request_timeout = Duration::from_secs(3_600);
        group_config(&config).validate().unwrap();
    }
}
