//! The shape of the workspace, as `docs/internals/architecture.md` promises it: which crate may depend on which, and
//! who may know of consensus, the disk, the runtime and the wire.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::repository::{cargo_metadata, files, read, root};

const PREFIX: &str = "quorate-";

/// Which of our crates each of them depends on, in code, tests and build scripts alike: these and no others. Each
/// row names only crates above it.
pub(crate) const IMPORTS: &[(&str, &[&str])] = &[
    ("yaml", &[]),
    ("fault", &[]),
    ("series", &[]),
    ("proto", &[]),
    ("ring", &[]),
    ("raft-log", &["fault"]),
    ("packing", &["series"]),
    ("storage", &["fault", "packing", "series"]),
    ("ingest", &[]),
    ("query", &["series"]),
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
    ("runtime", &[]),
    ("api", &["series", "proto", "ingest", "query", "runtime"]),
    ("ruler-api", &["alerting", "api", "proto", "series"]),
    ("backend", &["api", "ruler-api"]),
    ("replica", &["fault", "raft-log", "storage"]),
    (
        "cluster",
        &[
            "fault", "series", "proto", "ring", "raft-log", "storage", "api", "replica", "runtime",
        ],
    ),
    ("config", &["yaml", "series", "ingest", "query", "api"]),
    ("ruler-files", &["alerting", "config", "query", "ruler-api"]),
    ("metrics", &["api", "config"]),
    (
        "intake",
        &["proto", "ingest", "api", "config", "metrics", "runtime"],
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
            "yaml", "fault", "series", "proto", "ingest", "query", "relabel", "aws", "outgoing", "config",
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
            "ruler-api",
            "ruler-files",
            "runtime",
            "tsdb-chunks",
        ],
    ),
    (
        "http",
        &[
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
            "fault", "series", "proto", "ring", "raft-log", "storage", "ingest", "query", "api", "replica",
            "cluster", "runtime",
        ],
    ),
    (
        "read",
        &[
            "series", "proto", "ring", "storage", "query", "api", "replica", "cluster", "runtime",
        ],
    ),
    ("context", &["api", "cluster", "config", "metrics", "runtime"]),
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
            "api", "cluster", "config", "context", "fault", "ingest", "metrics", "outgoing", "proto",
            "runtime",
        ],
    ),
    (
        "admin",
        &[
            "access", "api", "cluster", "config", "proto", "replica", "runtime", "storage", "write",
        ],
    ),
    (
        "node",
        &[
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
            "ruler-files",
            "runtime",
            // For the test of its example.
            "client",
        ],
    ),
    ("checks", &[]),
    ("jepsen-like-tests", &["proto", "client"]),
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
    ("packing", "lib/packing"),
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
    ("alertmanagers", "node/alertmanagers"),
    ("clean", "node/clean"),
    ("agent", "cli/agent"),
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
    ("clean-service", "node/clean/service"),
    ("scrape-service", "node/sources/scrape/service"),
    ("sim", "jepsen-like-tests/sim"),
    ("checks", "scripts/checks"),
];

/// Who may name certain crates of others (a trailing `*` stands for any ending).
const ONLY: &[(&str, &[&str])] = &[
    ("openraft*", &["raft-log", "sim"]),
    ("openraft", &["raft-log"]),
    ("openraft-rt", &["raft-log"]),
    ("consistent_hash", &["ring"]),
    (
        "rocksdb",
        &[
            "raft-log", "storage", "cluster", "testbed", "ruler", "read", "node", "sim", "bench",
        ],
    ),
    (
        "tokio*",
        &[
            "raft-log",
            "client",
            "outgoing",
            "notifier",
            "api",
            "replica",
            "cluster",
            "transport",
            "testbed",
            "access",
            "scrape",
            "alertmanagers",
            "clean",
            "agent",
            "cli",
            "http",
            "grpc",
            "intake",
            "sockets",
            "pushgateway",
            "kafka",
            "ruler",
            "write",
            "read",
            "runtime",
            "admin",
            "scrape-service",
            "node",
            "jepsen-like-tests",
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
            "node",
            "jepsen-like-tests",
        ],
    ),
    ("axum", &["http"]),
    ("hyper*", &["outgoing", "access", "http", "transport"]),
    (
        "clap",
        &["config", "cli", "node", "jepsen-like-tests", "sim", "bench"],
    ),
    (
        "anyhow",
        &[
            "cluster",
            "config",
            "access",
            "cli",
            "ruler-files",
            "node",
            "jepsen-like-tests",
            "sim",
            "bench",
        ],
    ),
];

/// Crates that stay free of a runtime and of the network, whatever they depend on.
const SYNCHRONOUS: &[&str] = &[
    "yaml",
    "series",
    "packing",
    "ring",
    "storage",
    "ingest",
    "query",
    "aws",
    "http-config",
    "alerting",
];
const RUNTIMES: &[&str] = &["tokio", "mio", "async-std", "smol", "hyper", "tonic"];

/// Names that say nothing about what is inside.
const VAGUE: &[&str] = &["common", "types", "util", "utils", "misc", "helpers"];

/// The folder of the crate with this name.
fn folder_of(name: &str) -> PathBuf {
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

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == pattern,
    }
}

#[test]
fn crates_import_what_the_table_says() {
    let metadata = metadata();
    let members = members(&metadata);
    let mut above: BTreeSet<&str> = BTreeSet::new();
    for (folder, imports) in IMPORTS {
        let package = members
            .get(folder)
            .unwrap_or_else(|| panic!("there is no crate {folder}"));
        let names = items(package, "dependencies")
            .iter()
            .map(|dependency| text(dependency, "name"));
        let found: BTreeSet<&str> = names.filter_map(|name| name.strip_prefix(PREFIX)).collect();
        assert_eq!(found, imports.iter().copied().collect(), "{folder}");
        assert!(
            found.is_subset(&above),
            "{folder} imports a crate that stands below it"
        );
        above.insert(folder);
    }
    assert_eq!(above, members.keys().copied().collect());
}

/// Our crates that a crate imports, directly or through others.
fn reached_from(name: &str) -> BTreeSet<&'static str> {
    let (_, imports) = IMPORTS.iter().find(|(row, _)| *row == name).unwrap();
    let below = imports.iter().flat_map(|import| reached_from(import));
    imports.iter().copied().chain(below).collect()
}

/// The program's command line calls `cli`, and `cli` uses only those crates of `node` that run no server.
#[test]
fn the_server_and_the_commands_do_not_import_each_other() {
    for (name, imports) in IMPORTS {
        assert!(!imports.contains(&"cli") || *name == "node", "{name} imports cli");
        assert!(
            !imports.contains(&"agent") || *name == "cli",
            "{name} imports the agent"
        );
    }
    let reached = reached_from("cli");
    for server in [
        "raft-log",
        "storage",
        "cluster",
        "backend",
        "http",
        "grpc",
        "transport",
        "sockets",
    ] {
        assert!(!reached.contains(server), "cli depends on {server}");
    }
    let source = folder_of("node").join("src");
    let mut callers = files(&source, "rs");
    callers.retain(|file| read(file).contains("quorate_cli::"));
    assert!(!callers.is_empty());
    callers.retain(|file| !file.starts_with(source.join("command_line")));
    assert!(
        callers.is_empty(),
        "only the command line may call cli: {callers:?}"
    );
}

/// Otherwise a change to a receiver would rebuild them.
#[test]
fn the_write_path_and_the_read_path_do_not_depend_on_alerting() {
    for name in ["api", "config", "cluster", "write", "read"] {
        assert!(!reached_from(name).contains("alerting"), "{name}");
    }
}

#[test]
fn consensus_disk_runtime_and_wire_stay_where_they_belong() {
    let metadata = metadata();
    for (folder, package) in members(&metadata) {
        for dependency in items(package, "dependencies") {
            let name = text(dependency, "name");
            // A build script may use what it likes: nothing of it is linked. Tests report as the edge does.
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
        assert!(seen.len() > 1, "nothing was looked at for {folder}");
    }
}

#[test]
fn modules_have_names_that_say_something() {
    let mut files = 0;
    for (folder, _) in IMPORTS {
        assert!(!VAGUE.contains(folder));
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

const MAX_CRATE_LINES: usize = 20_000;
const MAX_FUNCTION_LINES: usize = 100;
/// Crates that are no part of the program.
const TOOLS: &[&str] = &["checks", "jepsen-like-tests", "sim", "bench"];

/// The code in a folder by file, without tests.
fn sources(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().unwrap().to_string_lossy().ends_with("tests") {
            continue;
        }
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let code = text.split("mod tests {").next().unwrap().to_owned();
            found.push((path, code));
        }
    }
    found
}

/// The first line and the length of each function. rustfmt ends a function in the column where it begins.
fn functions(code: &str) -> Vec<(&str, usize)> {
    let lines: Vec<&str> = code.lines().collect();
    let column = |line: &str| line.len() - line.trim_start().len();
    let is_qualifier = |word: &str| word.starts_with("pub") || ["const", "async", "unsafe"].contains(&word);
    let mut found = Vec::new();
    for (at, first) in lines.iter().enumerate() {
        if first.split_whitespace().find(|word| !is_qualifier(word)) == Some("fn") {
            let is_last = |line: &&str| column(line) == column(first) && line.ends_with(['}', ';']);
            found.push((first.trim(), lines[at..].iter().position(is_last).unwrap() + 1));
        }
    }
    found
}

#[test]
fn crates_and_functions_of_the_program_stay_small() {
    let example = "fn a();\npub async fn b(\n) {\n    if c {\n    }\n}\n";
    assert_eq!(functions(example), [("fn a();", 1), ("pub async fn b(", 5)]);
    let mut large = Vec::new();
    for (name, _) in IMPORTS.iter().filter(|(name, _)| !TOOLS.contains(name)) {
        let sources = sources(&folder_of(name).join("src"));
        let lines: usize = sources.iter().map(|(_, code)| code.lines().count()).sum();
        if lines > MAX_CRATE_LINES {
            large.push(format!("{name}: {lines} lines"));
        }
        for (path, code) in &sources {
            let long = functions(code)
                .into_iter()
                .filter(|(_, lines)| *lines > MAX_FUNCTION_LINES);
            large.extend(long.map(|(first, lines)| format!("{}: {first}: {lines} lines", path.display())));
        }
    }
    assert!(large.is_empty(), "{large:#?}");
}
