//! Configures Loki to run as one process that listens only on loopback and sends no usage reports.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use quorate_test_support::ports;
use serde_json::json;

const LOOPBACK: &str = "127.0.0.1";
/// The maximum age of the lines that Loki accepts. Lines also stay in the ingester for this long, unless their chunk is
/// full.
const MAX_AGE: &str = "48h";
const QUERY_TIMEOUT: &str = "5m";
/// A limit that no load or query reaches.
const NO_LIMIT: u64 = 1 << 30;

/// With these flags, Loki evaluates each query whole and at the times that were asked for.
pub(crate) const UNSPLIT: [&str; 4] = [
    "-querier.parallelise-shardable-queries=false",
    "-querier.split-queries-by-interval=0",
    "-querier.split-instant-metric-queries-by-interval=0",
    "-querier.split-metadata-queries-by-interval=0",
];

/// Configures `command` to run Loki at `address`, with its files in `data` and its result caches off.
pub(crate) fn configure(command: &mut Command, data: &Path, address: &str) -> Result<()> {
    let port: u16 = address.rsplit(':').next().unwrap_or_default().parse()?;
    let config = json!({
        "auth_enabled": false,
        "analytics": {"reporting_enabled": false},
        "server": {
            "http_listen_address": LOOPBACK, "http_listen_port": port,
            "grpc_listen_address": LOOPBACK, "grpc_listen_port": ports::free()?,
            "grpc_server_max_recv_msg_size": NO_LIMIT, "grpc_server_max_send_msg_size": NO_LIMIT,
            "http_server_write_timeout": QUERY_TIMEOUT, "log_level": "error",
        },
        "memberlist": {"bind_addr": [LOOPBACK], "advertise_addr": LOOPBACK, "bind_port": ports::free()?},
        "common": {
            "instance_addr": LOOPBACK, "path_prefix": data, "replication_factor": 1,
            "ring": {"kvstore": {"store": "inmemory"}},
            "storage": {"filesystem": {"chunks_directory": data.join("chunks"), "rules_directory": data.join("rules")}},
        },
        "schema_config": {"configs": [{
            "from": "2020-01-01", "store": "tsdb", "object_store": "filesystem", "schema": "v13",
            "index": {"prefix": "index_", "period": "24h"},
        }]},
        "ingester": {"lifecycler": {"min_ready_duration": "0s"}, "max_chunk_age": MAX_AGE, "chunk_idle_period": MAX_AGE},
        "querier": {"query_ingesters_within": MAX_AGE},
        "query_range": {
            "max_retries": 0, "cache_results": false, "cache_index_stats_results": false, "cache_volume_results": false,
            "cache_series_results": false, "cache_label_results": false,
        },
        "limits_config": {
            "ingestion_rate_mb": 1 << 20, "ingestion_burst_size_mb": 1 << 20,
            "per_stream_rate_limit": "1GB", "per_stream_rate_limit_burst": "1GB", "shard_streams": {"enabled": false},
            "max_query_series": NO_LIMIT, "query_timeout": QUERY_TIMEOUT,
        },
    });
    let file = data.with_extension("yml");
    std::fs::write(&file, config.to_string())?;
    command.arg(format!("-config.file={}", file.display()));
    Ok(())
}
