//! Configures Tempo to run as one process that listens only on loopback and sends no usage reports.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use quorate_test_support::ports;
use serde_json::json;

const LOOPBACK: &str = "127.0.0.1";
/// The maximum age of spans that Tempo is configured for. Without this setting, Tempo would store old spans in blocks
/// that a query for their time doesn't read.
const MAX_AGE: &str = "6h";
const QUERY_TIMEOUT: &str = "2m";
/// A limit in bytes that no load reaches.
const NO_LIMIT: u64 = 1 << 40;

/// Configures `command` to run Tempo at `address`, with its files in `data`. Returns the address of its OTLP receiver.
pub(crate) fn configure(command: &mut Command, data: &Path, address: &str) -> Result<String> {
    let port: u16 = address.rsplit(':').next().unwrap_or_default().parse()?;
    let otlp = ports::free_address()?;
    let in_memory = json!({"store": "inmemory"});
    let wal = |name| json!({"path": data.join(name), "ingestion_time_range_slack": MAX_AGE});
    let config = json!({
        "usage_report": {"reporting_enabled": false},
        "server": {
            "http_listen_address": LOOPBACK, "http_listen_port": port,
            "grpc_listen_address": LOOPBACK, "grpc_listen_port": ports::free()?,
            "http_server_write_timeout": QUERY_TIMEOUT, "log_level": "warn",
        },
        "memberlist": {"bind_addr": [LOOPBACK], "advertise_addr": LOOPBACK, "bind_port": ports::free()?},
        "distributor": {"receivers": {"otlp": {"protocols": {"http": {"endpoint": otlp}}}}},
        "querier": {"search": {"query_timeout": QUERY_TIMEOUT}},
        "live_store": {
            "ring": {"kvstore": in_memory, "instance_addr": LOOPBACK},
            "partition_ring": {"kvstore": in_memory},
            "wal": wal("live"), "shutdown_marker_dir": data.join("marker"),
        },
        "backend_scheduler": {"local_work_path": data.join("work")},
        "storage": {"trace": {
            "backend": "local", "local": {"path": data.join("blocks")}, "wal": wal("wal"), "blocklist_poll": "5s",
            // This format is needed because the default format has no `span:childCount`.
            "block": {"version": "vParquet5"},
        }},
        "overrides": {"defaults": {"ingestion": {
            "rate_limit_bytes": NO_LIMIT, "burst_size_bytes": NO_LIMIT, "max_traces_per_user": 0,
        }}},
    });
    let file = data.with_extension("yml");
    std::fs::write(&file, config.to_string())?;
    command.arg(format!("-config.file={}", file.display()));
    Ok(otlp)
}
