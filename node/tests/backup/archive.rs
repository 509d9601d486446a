//! Old samples move to the store, and stay readable through deletions, copies and restores.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use quorate_mocks::Response;

use super::mock_bucket::MockBucket;
use super::{SERIES, Store, delete, value};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, now_ms};

const ALL: &str = "sum(sum_over_time(old[10d]))";
const RECENT: &str = "sum(count_over_time(old[1d]))";
pub(super) const LIMITS: [&str; 2] = ["--limits-local-retention=2d", "--backup-interval=1h"];

/// Gives each series of a job a sample for every hour of the last five days.
pub(super) fn import(nodes: &Nodes, job: &str) {
    let (mut text, now) = (String::new(), now_ms() / 1_000 - 1_800);
    for instance in 0..SERIES {
        for hour in (0..120).rev() {
            writeln!(
                text,
                "old{{job=\"{job}\",instance=\"{instance}\"}} 1 {}",
                now - hour * 3_600
            )
            .unwrap();
        }
    }
    nodes.apply("import --openmetrics", &(text + "# EOF\n"));
}

pub(super) fn total(nodes: &Nodes) -> f64 {
    value(nodes, 1, ALL) / SERIES as f64
}

#[test]
fn archived_samples_are_read_deleted_copied_and_restored() {
    let store = Store::directory();
    let nodes = store.nodes(&LIMITS).bootstrapped(3, 3);
    import(&nodes, "first");
    nodes.run("backup create");

    // Nothing is cached yet.
    std::fs::rename(&store.url, store.path("away")).unwrap();
    nodes.assert_refused(&format!("query {ALL}"), "the archived samples of");
    assert_eq!(value(&nodes, 1, RECENT), 24.0 * SERIES as f64);
    nodes.assert_refused("backup create", "create or mount this directory");
    std::fs::create_dir(&store.url).unwrap();
    nodes.assert_refused("backup create", "had the cluster's archive");
    std::fs::rename(store.path("away"), &store.url).unwrap();
    assert_eq!(total(&nodes), 120.0);

    import(&nodes, "second");
    assert_eq!(total(&nodes), 240.0);
    assert_eq!(delete(&nodes, "first", true).0, 204);
    assert_eq!(total(&nodes), 120.0);
    nodes.run("backup create");
    assert_eq!(total(&nodes), 120.0);
    assert_contains!(
        nodes.run(&format!("backup verify --read-data {}", store.flag())),
        "are intact"
    );

    // Another place gets the archived objects too, and the restored cluster has a third as its store.
    let (copy, own) = (Store::directory(), Store::directory());
    nodes.run(&format!("backup create --to {}", copy.url));
    drop((nodes, store));
    let file = copy.path("export");
    copy.nodes(&[]).run(&format!(
        "backup export --match old --openmetrics {} {}",
        file.display(),
        copy.flag()
    ));
    let exported = std::fs::read_to_string(file).unwrap();
    assert_eq!(exported.matches("old{").count() as u64, 120 * SERIES);
    let restored = own
        .nodes(&[&format!("--restore-from={}", copy.url)])
        .bootstrapped(1, 1);
    assert_eq!(total(&restored), 120.0);
    restored.run("cluster resume");
    restored.assert_refused("backup create", "doesn't have the cluster's archive");
    restored.assert_refused("backup create --take-over", &format!("which is in {}", copy.url));
    restored.run(&format!("backup copy --to {} {}", own.url, copy.flag()));
    restored.run("backup create");
}

#[derive(Default)]
struct Proxy {
    ignores_ranges: bool,
    /// Whether the objects that were read by ranges are in a storage class that needs a restore.
    is_cold: bool,
    ranged: BTreeSet<String>,
}

#[test]
fn a_store_without_ranges_gets_no_archive_and_an_unreadable_object_stops_no_backup() {
    let proxy = Arc::new(Mutex::new(Proxy::default()));
    let shared = proxy.clone();
    let (_, store) = MockBucket::behind(move |request| {
        let (mut proxy, has_range) = (shared.lock().unwrap(), !request.header("range").is_empty());
        if has_range && proxy.ignores_ranges {
            let whole = Response::new(200, "the whole object").header("etag", "1");
            return Some(whole.header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"));
        }
        proxy.ranged.extend(has_range.then(|| request.path().to_owned()));
        let is_refused = proxy.is_cold && proxy.ranged.contains(request.path());
        is_refused.then(|| Response::new(403, "<Error><Code>InvalidObjectState</Code></Error>"))
    });
    proxy.lock().unwrap().ignores_ranges = true;
    let nodes = store.nodes(&LIMITS).bootstrapped(1, 1);
    import(&nodes, "first");
    let warnings = |line| {
        let outcome = nodes.try_run(line);
        assert!(outcome.is_success, "{}", outcome.stderr);
        outcome.stderr
    };
    assert_contains!(warnings("backup create"), "when range requested");
    assert_eq!(total(&nodes), 120.0);

    proxy.lock().unwrap().ignores_ranges = false;
    nodes.run("backup create");
    assert_eq!(total(&nodes), 120.0);
    proxy.lock().unwrap().is_cold = true;
    assert_contains!(
        warnings("backup create --repair"),
        "queries of some archived data may fail"
    );
}
