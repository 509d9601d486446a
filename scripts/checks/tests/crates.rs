//! Our crates: their folders, what each may import, and what Cargo says of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::repository::{cargo_metadata, root};

pub(crate) const PREFIX: &str = "quorate-";

/// Which of our crates each of them depends on, in code, tests and build scripts alike: these and no others. Each
/// row names only crates above it.
pub(crate) const IMPORTS: &[(&str, &[&str])] = &[
    ("yaml", &[]),
    ("fault", &[]),
    ("series", &[]),
    ("proto", &[]),
    ("backoff", &[]),
    ("ring", &["backoff"]),
    ("raft-log", &["backoff", "fault"]),
    ("packing", &["series"]),
    ("span", &["series"]),
    ("records", &["fault", "packing", "series", "span"]),
    ("search", &["series", "span"]),
    ("storage", &["fault", "packing", "series"]),
    ("ingest", &["fault", "span"]),
    ("statistics", &[]),
    ("dashboard-format", &[]),
    ("query", &["statistics", "series"]),
    ("relabel", &["yaml", "series", "query"]),
    ("aws", &[]),
    ("http-config", &["yaml"]),
    ("go-template", &["series", "query"]),
    (
        "alerting",
        &["yaml", "series", "query", "go-template", "aws", "http-config"],
    ),
    ("outgoing", &["http-config"]),
    ("notifier", &["series", "alerting", "outgoing"]),
    ("client", &["proto", "ring", "outgoing"]),
    ("tsdb-chunks", &["proto", "series"]),
    ("runtime", &["fault"]),
    ("api", &["series", "proto", "ingest", "query", "runtime"]),
    ("ruler-api", &["alerting", "api", "proto", "series"]),
    ("records-api", &["api", "ingest", "proto", "search", "span"]),
    ("analysis-api", &["api", "proto", "query", "series"]),
    ("dashboards-api", &["api", "dashboard-format", "proto"]),
    (
        "backend",
        &[
            "dashboards-api",
            "analysis-api",
            "search",
            "proto",
            "records-api",
            "api",
            "ruler-api",
        ],
    ),
    ("replica", &["fault", "raft-log", "storage", "runtime"]),
    (
        "cluster",
        &[
            "backoff", "fault", "series", "proto", "ring", "raft-log", "storage", "api", "replica", "runtime",
        ],
    ),
    (
        "dashboards",
        &[
            "api",
            "cluster",
            "dashboard-format",
            "dashboards-api",
            "proto",
            "runtime",
        ],
    ),
    ("config", &["yaml", "series", "ingest", "query", "api"]),
    ("backup-store", &["config", "fault", "outgoing"]),
    ("ruler-files", &["alerting", "config", "query", "ruler-api"]),
    ("metrics", &["api", "config", "runtime"]),
    (
        "intake",
        &[
            "records-api",
            "proto",
            "ingest",
            "api",
            "config",
            "metrics",
            "runtime",
        ],
    ),
    (
        "sockets",
        &["proto", "ingest", "api", "config", "metrics", "runtime", "intake"],
    ),
    (
        "access",
        &[
            "yaml", "fault", "proto", "outgoing", "api", "config", "metrics", "runtime",
        ],
    ),
    (
        "scrape",
        &[
            "backoff", "yaml", "fault", "series", "proto", "ingest", "query", "relabel", "aws", "outgoing",
            "config",
        ],
    ),
    (
        "operator",
        &[
            "yaml",
            "proto",
            "series",
            "alerting",
            "api",
            "config",
            "runtime",
            "ruler-api",
            "scrape",
        ],
    ),
    (
        "clean",
        &[
            "yaml", "fault", "series", "proto", "ingest", "query", "relabel", "api", "runtime",
        ],
    ),
    (
        "alertmanagers",
        &[
            "backoff",
            "fault",
            "series",
            "relabel",
            "alerting",
            "api",
            "scrape",
            "ruler-api",
            "runtime",
        ],
    ),
    ("agent", &["series", "ingest", "client", "outgoing", "scrape"]),
    (
        "cli",
        &[
            "backoff",
            "fault",
            "dashboard-format",
            "dashboards-api",
            "analysis-api",
            "span",
            "series",
            "proto",
            "ingest",
            "query",
            "alerting",
            "client",
            "outgoing",
            "api",
            "config",
            "access",
            "scrape",
            "clean",
            "agent",
            "backup-store",
            "ruler-api",
            "ruler-files",
            "runtime",
            "tsdb-chunks",
        ],
    ),
    (
        "http",
        &[
            "dashboards-api",
            "analysis-api",
            "records-api",
            "search",
            "span",
            "yaml",
            "fault",
            "series",
            "proto",
            "ingest",
            "query",
            "alerting",
            "api",
            "config",
            "metrics",
            "access",
            "intake",
            "backend",
            "ruler-api",
            "runtime",
            "tsdb-chunks",
        ],
    ),
    (
        "grpc",
        &[
            "dashboards-api",
            "analysis-api",
            "records-api",
            "search",
            "span",
            "series",
            "proto",
            "ingest",
            "query",
            "alerting",
            "api",
            "config",
            "metrics",
            "access",
            "intake",
            "backend",
            "ruler-api",
            "runtime",
        ],
    ),
    (
        "transport",
        &["proto", "raft-log", "replica", "cluster", "access", "grpc"],
    ),
    (
        "testbed",
        &[
            "proto",
            "ring",
            "raft-log",
            "api",
            "cluster",
            "transport",
            "runtime",
        ],
    ),
    (
        "ruler",
        &[
            "backoff",
            "dashboards",
            "dashboards-api",
            "fault",
            "series",
            "proto",
            "raft-log",
            "ingest",
            "query",
            "alerting",
            "notifier",
            "api",
            "cluster",
            "testbed",
            "ruler-api",
            "runtime",
        ],
    ),
    (
        "write",
        &[
            "backoff", "fault", "series", "proto", "ring", "raft-log", "storage", "ingest", "api", "replica",
            "cluster", "runtime",
        ],
    ),
    (
        "read",
        &[
            "backoff",
            "statistics",
            "series",
            "proto",
            "ring",
            "storage",
            "query",
            "api",
            "replica",
            "cluster",
            "runtime",
        ],
    ),
    (
        "record-groups",
        &[
            "read",
            "replica",
            "api",
            "cluster",
            "config",
            "fault",
            "ingest",
            "metrics",
            "proto",
            "raft-log",
            "records",
            "records-api",
            "runtime",
            "search",
            "span",
            "write",
        ],
    ),
    (
        "context",
        &["records-api", "api", "cluster", "config", "metrics", "runtime"],
    ),
    (
        "backup",
        &[
            "runtime",
            "api",
            "backoff",
            "backup-store",
            "cluster",
            "config",
            "context",
            "fault",
            "metrics",
            "proto",
            "raft-log",
            "replica",
            "ring",
            "series",
            "storage",
        ],
    ),
    ("clean-service", &["api", "clean", "cluster", "context", "proto"]),
    (
        "scrape-service",
        &[
            "access",
            "alertmanagers",
            "api",
            "cluster",
            "context",
            "ingest",
            "proto",
            "ruler-api",
            "runtime",
            "scrape",
            "series",
            "storage",
        ],
    ),
    (
        "pushgateway",
        &[
            "api", "cluster", "context", "fault", "ingest", "metrics", "proto", "runtime", "series",
        ],
    ),
    (
        "kafka",
        &[
            "backoff",
            "intake",
            "records-api",
            "search",
            "span",
            "api",
            "cluster",
            "config",
            "context",
            "fault",
            "ingest",
            "metrics",
            "outgoing",
            "proto",
            "runtime",
        ],
    ),
    (
        "admin",
        &[
            "access", "api", "cluster", "config", "fault", "proto", "replica", "runtime", "storage", "write",
        ],
    ),
    (
        "analysis",
        &[
            "alerting",
            "analysis-api",
            "api",
            "backend",
            "clean",
            "cluster",
            "context",
            "proto",
            "query",
            "read",
            "ruler-api",
            "runtime",
            "series",
            "statistics",
            "yaml",
        ],
    ),
    (
        "node",
        &[
            "backup-store",
            "backoff",
            "dashboards",
            "dashboards-api",
            "analysis",
            "analysis-api",
            "record-groups",
            "records-api",
            "search",
            "span",
            "transport",
            "fault",
            "series",
            "proto",
            "ring",
            "raft-log",
            "storage",
            "ingest",
            "query",
            "api",
            "replica",
            "cluster",
            "config",
            "metrics",
            "access",
            "scrape",
            "ruler-api",
            "scrape-service",
            "operator",
            "clean-service",
            "context",
            "cli",
            "http",
            "grpc",
            "sockets",
            "ruler",
            "write",
            "read",
            "pushgateway",
            "kafka",
            "clean",
            "admin",
            "backend",
            "backup",
            "ruler-files",
            "runtime",
            "outgoing",
            // For the model of recoveries.
            "backup-store",
            // For the test of its example.
            "client",
        ],
    ),
    ("checks", &[]),
    ("jepsen-like-tests", &["backoff", "proto", "client"]),
    (
        "sim",
        &["fault", "series", "raft-log", "storage", "replica", "cluster"],
    ),
    (
        "bench",
        &[
            "series", "ring", "raft-log", "storage", "ingest", "query", "api", "replica", "write",
        ],
    ),
];

/// Crates that live in the folder of another, by name.
const NESTED: &[(&str, &str)] = &[
    ("yaml", "lib/yaml"),
    ("fault", "lib/fault"),
    ("backoff", "lib/backoff"),
    ("packing", "lib/packing"),
    ("statistics", "lib/statistics"),
    ("analysis", "node/analysis"),
    ("analysis-api", "node/analysis/api"),
    ("dashboard-format", "node/dashboards/format"),
    ("outgoing", "lib/outgoing"),
    ("relabel", "lib/relabel"),
    ("go-template", "lib/go-template"),
    ("aws", "lib/aws"),
    ("http-config", "lib/http-config"),
    ("api", "node/api"),
    ("replica", "node/replica"),
    ("cluster", "node/cluster"),
    ("config", "node/config"),
    ("metrics", "node/metrics"),
    ("access", "node/access"),
    ("scrape", "node/sources/scrape"),
    ("operator", "node/sources/operator"),
    ("alertmanagers", "node/alertmanagers"),
    ("clean", "node/clean"),
    ("agent", "cli/agent"),
    ("dashboards", "node/dashboards"),
    ("dashboards-api", "node/dashboards/api"),
    ("intake", "node/intake"),
    ("http", "node/http"),
    ("grpc", "node/grpc"),
    ("transport", "node/transport"),
    ("testbed", "node/testbed"),
    ("sockets", "node/sources/sockets"),
    ("pushgateway", "node/sources/pushgateway"),
    ("kafka", "node/sources/kafka"),
    ("ruler", "node/ruler"),
    ("notifier", "node/notifier"),
    ("write", "node/write"),
    ("read", "node/read"),
    ("runtime", "node/runtime"),
    ("tsdb-chunks", "lib/tsdb-chunks"),
    ("ruler-api", "node/ruler/api"),
    ("backend", "node/backend"),
    ("ruler-files", "node/ruler/files"),
    ("admin", "node/admin"),
    ("context", "node/context"),
    ("backup", "node/backup"),
    ("backup-store", "node/backup/store"),
    ("clean-service", "node/clean/service"),
    ("scrape-service", "node/sources/scrape/service"),
    ("span", "lib/span"),
    ("record-groups", "node/records"),
    ("records-api", "node/records/api"),
    ("sim", "jepsen-like-tests/sim"),
    ("checks", "scripts/checks"),
];

/// The folder of the crate with this name.
pub(crate) fn folder_of(name: &str) -> PathBuf {
    let nested = NESTED.iter().find(|(crate_name, _)| *crate_name == name);
    root().join(nested.map_or(name, |(_, folder)| folder))
}

/// What `cargo metadata` says of the workspace and everything it depends on, on this platform.
pub(crate) fn metadata() -> Value {
    let rustc = std::env::var("RUSTC").unwrap_or_else(|_| "rustc".into());
    let version = Command::new(rustc).arg("-vV").output().unwrap();
    let version = String::from_utf8(version.stdout).unwrap();
    let host = version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .unwrap();
    cargo_metadata(&["--filter-platform", host])
}

pub(crate) fn items<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key]
        .as_array()
        .unwrap_or_else(|| panic!("cargo metadata has no list `{key}`"))
}

pub(crate) fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key]
        .as_str()
        .unwrap_or_else(|| panic!("cargo metadata has no `{key}`: {value}"))
}

/// Our packages by folder.
pub(crate) fn members(metadata: &Value) -> BTreeMap<&str, &Value> {
    let ids: BTreeSet<&str> = items(metadata, "workspace_members")
        .iter()
        .filter_map(Value::as_str)
        .collect();
    let ours = items(metadata, "packages")
        .iter()
        .filter(|package| ids.contains(text(package, "id")));
    ours.map(|package| {
        let name = text(package, "name");
        let folder = name
            .strip_prefix(PREFIX)
            .unwrap_or_else(|| panic!("{name} doesn't start with {PREFIX}"));
        let manifest = Path::new(text(package, "manifest_path"));
        assert_eq!(
            manifest,
            folder_of(folder).join("Cargo.toml"),
            "{name} isn't in the folder of its name"
        );
        (folder, package)
    })
    .collect()
}
