//! Checks the structure that `docs/internals/architecture.md` describes: which crate may depend on which, and which
//! crates may use consensus, the disk, the runtime and the network.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::crates::{IMPORTS, folder_of, items, members, metadata, text};
use crate::repository::shown;

/// Third-party crates, each with the only crates of ours that may depend on it. A trailing `*` is a wildcard.
const ONLY: &[(&str, &[&str])] = &[
    ("openraft", &["raft-log"]),
    ("openraft-rt*", &["virtual-time"]),
    ("consistent_hash", &["ring"]),
    (
        "rocksdb",
        &[
            "raft-log", "storage", "cluster", "testbed", "ruler", "read", "server", "node", "sim", "bench",
        ],
    ),
    (
        "tokio*",
        &[
            "raft-log",
            "virtual-time",
            "analysis",
            "client",
            "outgoing",
            "notifier",
            "api",
            "replica",
            "cluster",
            "controllers",
            "routing",
            "transport",
            "testbed",
            "access",
            "connections",
            "scrape",
            "scrape-discovery",
            "operator",
            "dashboards",
            "alertmanagers",
            "clean",
            "agent",
            "cli",
            "dev",
            "transfer",
            "http",
            "http-admin",
            "http-alerts",
            "http-logs",
            "http-mcp",
            "http-prometheus",
            "http-push",
            "http-server",
            "http-traces",
            "grpc",
            "intake",
            "sockets",
            "fakes",
            "mocks",
            "pushgateway",
            "backup",
            "backup-store",
            "kafka",
            "record-groups",
            "traces",
            "ruler",
            "write",
            "read",
            "runtime",
            "admin",
            "scrape-service",
            "peer",
            "server",
            "node",
            "jepsen-like-tests",
            "fault-programs",
            "test-support",
            "sim",
        ],
    ),
    (
        "tonic*",
        &[
            "proto",
            "client",
            "api",
            "cluster",
            "transport",
            "testbed",
            "grpc",
            "ruler",
            "write",
            "read",
            "admin",
            "scrape-service",
            "peer",
            "server",
            "node",
            "jepsen-like-tests",
        ],
    ),
    (
        "axum",
        &[
            "http",
            "http-admin",
            "http-alerts",
            "http-logs",
            "http-mcp",
            "http-prometheus",
            "http-push",
            "http-server",
            "http-traces",
            "mocks",
        ],
    ),
    ("hyper*", &["outgoing", "connections", "http-server", "transport"]),
    (
        "clap",
        &["config", "cli", "node", "fault-programs", "sim", "bench"],
    ),
    (
        "anyhow",
        &[
            "cluster",
            "config",
            "access",
            "connections",
            "cli",
            "dev",
            "terminal",
            "transfer",
            "ruler-files",
            "server",
            "test-support",
            "node",
            "jepsen-like-tests",
            "fault-programs",
            "sim",
            "bench",
        ],
    ),
];

/// Crates that must not depend on an async runtime or on the network, even indirectly.
const SYNCHRONOUS: &[&str] = &[
    "yaml",
    "series",
    "packing",
    "statistics",
    "dashboard-format",
    "ring",
    "shard-format",
    "label-index",
    "storage",
    "attribute",
    "span",
    "records",
    "span-store",
    "traceql",
    "ingest",
    "promql",
    "query",
    "aws",
    "http-config",
    "alerting",
];
const RUNTIMES: &[&str] = &["tokio", "mio", "async-std", "smol", "hyper", "tonic"];

/// Names that say nothing about what is inside.
const VAGUE: &[&str] = &["common", "types", "util", "utils", "misc", "helpers"];

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == pattern,
    }
}

/// Our crates that a crate imports, directly or through others.
fn reached_from(name: &str) -> BTreeSet<&'static str> {
    let mut reached = BTreeSet::new();
    let mut todo = Vec::from_iter(&IMPORTS[name]);
    while let Some(import) = todo.pop() {
        if reached.insert(import.as_str()) {
            todo.extend(&IMPORTS[import]);
        }
    }
    reached
}

/// Cargo doesn't refuse every cycle: it allows one through dev-dependencies, and then compiles a crate twice.
#[test]
fn crates_import_each_other_in_no_cycle() {
    assert!(reached_from("node").contains("series"));
    for name in IMPORTS.keys() {
        assert!(
            !reached_from(name).contains(name.as_str()),
            "{name} imports itself"
        );
    }
}

/// The top-level folders, grouped into layers from the lowest to the highest. Folders of the same layer may import each
/// other.
const LAYERS: &[&[&str]] = &[
    &["model", "proto"],
    &["lib", "query"],
    &["ring", "raft-log", "storage", "records", "ingest", "alerting"],
    &["client"],
    &["node", "cli"],
    &["jepsen-like-tests", "bench", "scripts"],
];

/// Returns the layer of a crate. The crates in `test-support` have no layer, because the tests of all layers import
/// them.
fn layer_of(name: &str) -> Option<usize> {
    let folder = shown(&folder_of(name));
    let top = folder.split('/').next().unwrap();
    let layer = LAYERS.iter().position(|layer| layer.contains(&top));
    assert!(layer.is_some() || top == "test-support", "add {top} to LAYERS");
    layer
}

#[test]
fn imports_run_downwards() {
    for (name, imports) in IMPORTS.iter() {
        let Some(layer) = layer_of(name) else { continue };
        for import in imports {
            assert!(
                layer_of(import) <= Some(layer),
                "{name} imports {import}, which is above it"
            );
        }
    }
}

/// Code that spans and lines share belongs in `attribute`.
#[test]
fn lines_and_the_store_of_records_do_not_depend_on_spans() {
    for name in ["line", "logql", "records", "line-store"] {
        assert!(!reached_from(name).contains("span"), "{name}");
    }
}

/// Only the program imports `cli`, and `cli` uses only those crates of `node` that run no server.
#[test]
fn the_server_and_the_commands_do_not_import_each_other() {
    for (name, imports) in IMPORTS.iter() {
        assert!(!imports.contains("cli") || name == "node", "{name} imports cli");
        for own in ["agent", "dev", "terminal", "transfer"] {
            let is_command = ["cli", "dev", "transfer"].contains(&name.as_str());
            assert!(!imports.contains(own) || is_command, "{name} imports {own}");
        }
    }
    let reached = reached_from("cli");
    for server in [
        "raft-log",
        "storage",
        "cluster",
        "backend",
        "http-server",
        "grpc",
        "transport",
        "sockets",
    ] {
        assert!(!reached.contains(server), "cli depends on {server}");
    }
}

/// If the write path or the read path depended on `alerting`, a change to a receiver would rebuild the crates of that
/// path.
#[test]
fn the_write_path_and_the_read_path_do_not_depend_on_alerting() {
    for name in ["api", "config", "cluster", "write", "read"] {
        assert!(!reached_from(name).contains("alerting"), "{name}");
    }
}

/// If these crates depended on the query engine, a change to it would rebuild nearly every crate. They can use
/// `promql`, which has the syntax and the values.
#[test]
fn libraries_and_the_cluster_do_not_depend_on_the_query_engine() {
    for name in [
        "relabel",
        "go-template",
        "logql",
        "alerting",
        "config",
        "cluster",
        "write",
        "scrape",
    ] {
        assert!(!reached_from(name).contains("query"), "{name}");
    }
}

#[test]
fn consensus_disk_runtime_and_wire_stay_where_they_belong() {
    let metadata = metadata();
    for (folder, package) in members(&metadata) {
        for dependency in items(package, "dependencies") {
            let name = text(dependency, "name");
            // A build script may use any crate, because its dependencies aren't linked into the program. The tests of
            // any crate may report errors with `anyhow`.
            let in_tests = dependency["kind"] == "dev";
            if dependency["kind"] == "build" || (in_tests && name == "anyhow") {
                continue;
            }
            for (pattern, owners) in ONLY {
                let allowed = !matches(pattern, name) || owners.contains(&folder);
                assert!(allowed, "{folder} must not name {name}, only {owners:?} may");
            }
        }
    }
}

#[test]
fn synchronous_crates_link_no_runtime() {
    let metadata = metadata();
    let nodes = items(&metadata["resolve"], "nodes");
    let by_id: BTreeMap<&str, &Value> = nodes.iter().map(|node| (text(node, "id"), node)).collect();
    let packages = items(&metadata, "packages");
    let names: BTreeMap<&str, &str> = packages
        .iter()
        .map(|package| (text(package, "id"), text(package, "name")))
        .collect();
    let members = members(&metadata);
    for folder in SYNCHRONOUS {
        let mut seen = BTreeSet::new();
        let mut todo = vec![text(members[folder], "id")];
        while let Some(id) = todo.pop() {
            if !seen.insert(id) {
                continue;
            }
            assert!(
                !RUNTIMES.contains(&names[id]),
                "{folder} must not link {}",
                names[id]
            );
            let linked = items(by_id[id], "deps").iter().filter(|dependency| {
                items(dependency, "dep_kinds")
                    .iter()
                    .any(|kind| kind["kind"].is_null())
            });
            todo.extend(linked.map(|dependency| text(dependency, "pkg")));
        }
        let has_none = items(members[folder], "dependencies")
            .iter()
            .all(|one| !one["kind"].is_null());
        assert!(seen.len() > 1 || has_none, "nothing was looked at for {folder}");
    }
}

#[test]
fn modules_have_names_that_say_something() {
    let mut files = 0;
    for folder in IMPORTS.keys() {
        assert!(!VAGUE.contains(&folder.as_str()));
        let mut todo = vec![folder_of(folder)];
        while let Some(path) = todo.pop() {
            let stem = path
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            assert!(!VAGUE.contains(&stem.as_str()), "{}", path.display());
            if path.is_dir() {
                todo.extend(
                    std::fs::read_dir(&path)
                        .unwrap()
                        .map(|entry| entry.unwrap().path()),
                );
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files += 1;
            }
        }
    }
    assert!(files > IMPORTS.len());
}
