//! Checks that every later version reads a release's data, and keeps its interfaces.
//!
//! Each folder beside this file is named after the commit of a release, and was written by that release's binary. It
//! holds a cluster's data directories, the cluster's answers, and lists of the interfaces that users depend on. The
//! data must open and give the same answers, and every line of the lists must still be true. Additions are always
//! allowed.
//!
//! To add a release, build its program and have it write its folder:
//!
//! ```sh
//! QUORATE_BIN=/path/to/quorate QUORATE_RELEASE=COMMIT make test-node ARGS="--ignored manual_record_a_release"
//! ```

mod alerting;
mod answers;
mod archive;
mod archived;
mod commands;
mod content;
mod descriptors;
mod features;
mod http_api;
mod metrics;
mod samples;
mod store;
mod strings;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::commands::{output, refusal};
use crate::support::{Cluster, assert_contains, quorate, say, verify};
use answers::Answers;

const NODES: usize = 3;

/// The lines of the recorded lists that are exempt from the check, because the released behaviour was wrong. Each line
/// is paired with the reason.
const CORRECTED: &[(&str, &str)] = &[
    (
        "quorate cluster limits get --tenant $QUORATE_TENANT",
        ALWAYS_FAILED,
    ),
    ("quorate cluster limits get --tenant = default", ALWAYS_FAILED),
    (
        "quorate cluster limits set --tenant $QUORATE_TENANT",
        ALWAYS_FAILED,
    ),
    ("quorate cluster limits set --tenant = default", ALWAYS_FAILED),
    ("read.max_memory_bytes_per_query: 1GiB", EXCEEDED_SMALL_NODES),
    (
        "quorate server --read-max-memory-bytes-per-query = 1GiB",
        EXCEEDED_SMALL_NODES,
    ),
];
const EXCEEDED_SMALL_NODES: &str = "the default was more than a small node has; it follows the memory budget, and a value that is set still holds";
const ALWAYS_FAILED: &str =
    "the command had two flags of this name and always failed; without it, limits are those of all";

/// The admin API is enabled, because deletions are part of what a release offers.
const SETTINGS: &[(&str, &str)] = &[("QUORATE_ENABLE_ADMIN_API", "true")];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

/// The folder of each release.
fn releases() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder()).unwrap();
    let mut releases: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    releases.retain(|path| path.is_dir());
    releases.sort();
    assert!(!releases.is_empty(), "no release in {}", folder().display());
    releases
}

/// Returns the lists of the program's interfaces, each with the name of the file that records it.
async fn offers(
    program: &dyn Fn() -> Command,
    promised_commands: &str,
) -> Vec<(&'static str, BTreeSet<String>)> {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_by(program(), dir.path(), NODES, SETTINGS);
    vec![
        ("commands.txt", commands::commands(program, promised_commands)),
        ("configuration.txt", commands::configuration(program)),
        ("grpc.txt", descriptors::services(cluster.grpc(0)).await),
        ("http.txt", http_api::routes(cluster.http(0))),
        ("metrics.txt", metrics::metrics(&cluster).await),
    ]
}

#[tokio::test]
async fn what_a_release_offered_is_still_there() {
    let commands = releases()
        .into_iter()
        .map(|release| std::fs::read_to_string(release.join("commands.txt")).unwrap());
    let mut offers = offers(&quorate, &commands.collect::<Vec<_>>().join("\n")).await;
    let (_, commands) = offers
        .iter_mut()
        .find(|(file, _)| *file == "commands.txt")
        .unwrap();
    *commands = commands::with_old_spellings(commands);
    let mut missing = Vec::new();
    for release in releases() {
        for (file, today) in &offers {
            let path = release.join(file);
            let promised = std::fs::read_to_string(&path).unwrap();
            assert!(promised.lines().count() > 10, "{} is too short", path.display());
            let lost = promised.lines().filter(|line| !today.contains(*line));
            let lost = lost.filter(|line| !CORRECTED.iter().any(|(corrected, _)| corrected == line));
            missing.extend(lost.map(|line| format!("{}: {line}", path.display())));
        }
    }
    assert!(
        missing.is_empty(),
        "released, and now missing or changed:\n{}",
        missing.join("\n")
    );
}

#[tokio::test]
async fn what_a_release_stored_is_answered_alike() {
    for release in releases() {
        let dir = tempfile::tempdir().unwrap();
        archive::unpack(&release.join("data.tar.gz"), dir.path());
        let expected = Answers::read(&release.join("answers.json"));
        for node in 1..=NODES as u64 {
            verify(dir.path(), node);
            let data = dir.path().join(format!("node-{node}/data"));
            output(quorate().args(["raft-log", "verify"]).arg(data));
        }
        // From the second start on, the nodes also read what this version has written, because stopping them flushes
        // the old log. At the third start, the data is in this version's formats.
        for (when, finalize) in [
            ("as released", false),
            ("after a stop by this version", true),
            ("in this version's formats", false),
        ] {
            let cluster = Cluster::start_with(dir.path(), NODES, SETTINGS);
            for node in 0..NODES {
                let found = Answers::of(&cluster, node, &expected.questions()).await;
                let location = format!("{}, node {}, {when}", release.display(), node + 1);
                expected.compare(&found, &location);
            }
            if finalize {
                if !features::is_recorded(&release) {
                    refuses_what_needs_level_6(&cluster);
                }
                if !archived::is_recorded(&release) {
                    refuses_what_needs_level_7(&cluster);
                }
                let endpoint = cluster.grpc(0).to_string();
                let finalized = quorate()
                    .args(["cluster", "finalize", "--endpoint", &endpoint])
                    .output()
                    .unwrap();
                let said = String::from_utf8_lossy(&finalized.stdout);
                let expected = format!("format level {}", quorate_cluster::level::HIGHEST);
                assert!(said.contains(&expected), "{said}{finalized:?}");
            }
            content::go_on(&cluster).await;
            cluster.stop();
        }
    }
}

#[test]
fn the_rules_and_alerts_of_a_release_go_on() {
    let mut releases = releases();
    releases.retain(|release| alerting::is_recorded(release));
    assert!(!releases.is_empty());
    releases.iter().for_each(|release| alerting::check(release));
}

#[test]
fn the_spans_dashboards_acknowledgements_and_backup_of_a_release_are_whole() {
    let mut releases = releases();
    releases.retain(|release| features::is_recorded(release));
    assert!(!releases.is_empty());
    for release in releases {
        features::check(&release, !archived::is_recorded(&release));
    }
}

#[test]
fn the_lines_and_the_archive_of_a_release_are_whole() {
    let mut releases = releases();
    releases.retain(|release| archived::is_recorded(release));
    assert!(!releases.is_empty());
    releases.iter().for_each(|release| archived::check(release));
}

#[test]
fn lines_get_strings_only_after_the_upgrade_is_finalized() {
    strings::check(&folder().join("312a73d2"));
}

#[tokio::test]
#[ignore = "writes the folder of a new release"]
async fn manual_record_a_release() {
    let wanted = |name: &str| std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"));
    let program = wanted("QUORATE_BIN");
    let release = folder().join(wanted("QUORATE_RELEASE"));
    std::fs::create_dir_all(&release).unwrap();
    let program = || archive::without_host_name(&program);
    for (file, lines) in offers(&program, "").await {
        let lines: Vec<String> = lines.into_iter().collect();
        std::fs::write(release.join(file), lines.join("\n") + "\n").unwrap();
    }

    alerting::record(program(), &release);
    features::record(&program, &release);
    archived::record(&program, &release);
    let dir = tempfile::tempdir().unwrap();
    let answers = content::record(&program, dir.path()).await;
    answers.write(&release.join("answers.json"));
    let bytes = archive::pack(dir.path(), &release.join("data.tar.gz"));
    say(format_args!("{}: {bytes} bytes of data", release.display()));
}

/// Until the upgrade is finalized, dashboards and the commands that change nodes fail, and say what to do.
fn refuses_what_needs_level_6(cluster: &Cluster) {
    let (status, said) = crate::support::get(cluster.http(0), "/api/v1/dashboards", &[]);
    assert!(
        status == 503 && said.contains("quorate cluster finalize"),
        "{said}"
    );
    for line in [
        "invite",
        "drain 1",
        "drain 1 --dry-run",
        "undrain 1",
        "remove 1",
        "resize 2",
        "maintenance 1 --for 1h",
        "set replication_factor=5",
        "set --node 1 weight=2",
        "rebalance",
    ] {
        assert_needs_finalize(cluster, line);
    }
}

/// Until the upgrade is finalized, metrics from TraceQL and the limits of queries fail, and say what to do.
fn refuses_what_needs_level_7(cluster: &Cluster) {
    let rate = [("q", "{} | rate()"), ("since", "1h")];
    let (status, said) = crate::support::get(cluster.http(0), "/tempo/api/metrics/query_range", &rate);
    assert!(
        status == 503 && said.contains("a TraceQL metrics query needs the newest formats"),
        "{status} {said}"
    );
    for limit in ["max_concurrent_queries=100", "max_query_range=100y"] {
        assert_needs_finalize(cluster, &format!("limits set {limit}"));
    }
}

fn assert_needs_finalize(cluster: &Cluster, line: &str) {
    assert_contains!(
        refusal(&mut cluster.command(&format!("cluster {line}"))),
        "quorate cluster finalize"
    );
}
