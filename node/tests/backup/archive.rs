//! Old samples move to the store, and stay readable through deletions, copies and restores.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use quorate_mocks::Response;

use super::mock_bucket::MockBucket;
use super::{SERIES, Store, delete, metric, value};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, get, now_ms, wait_until};

const ALL: &str = "sum(sum_over_time(old[10d]))";
const RECENT: &str = "sum(count_over_time(old[1d]))";
pub(super) const LIMITS: [&str; 2] = ["--limits-local-retention=2d", "--backup-interval=1h"];

/// Gives each series of a job a sample for every hour of the last five days.
pub(super) fn import(nodes: &Nodes, job: &str) {
    let mut text = String::new();
    let now = now_ms() / 1_000 - 1_800;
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

/// Returns the error with which a read of the archive fails. It doesn't use the command line, which would retry for
/// half a minute.
fn refusal(nodes: &Nodes) -> String {
    let (status, text) = get(nodes.http(1), "/api/v1/query", &[("query", ALL)]);
    assert_eq!(status, 503, "{text}");
    text
}

#[test]
fn archived_samples_are_read_deleted_copied_and_restored() {
    let store = Store::directory();
    let nodes = store.nodes(&LIMITS).bootstrapped(3, 3);
    import(&nodes, "first");
    nodes.run("backup create");

    // Nothing is cached yet, so reads of the archive fail without the store.
    store.take_away(&nodes);
    assert_contains!(refusal(&nodes), "the archived samples of");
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

    // A backup to a second store includes the archived objects. The restored cluster uses a third store as its own.
    let copy = Store::directory();
    let own = Store::directory();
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
    assert_contains!(
        restored.try_run("cluster resume").stderr,
        "hold the restored backup"
    );
    restored.assert_refused("backup create", "doesn't have the cluster's archive");
    restored.assert_refused(
        "backup create --take-over",
        &format!("is in {}. That store still exists", copy.url),
    );
    restored.run(&format!("backup copy --to {} {}", own.url, copy.flag()));
    restored.run("backup create");
}

#[test]
fn copies_repair_the_store_and_an_older_one_is_brought_up_to_date() {
    let [store, older, whole] = [(); 3].map(|()| Store::directory());
    let mut nodes = store.nodes(&LIMITS).bootstrapped(1, 1);
    for (job, copy) in [("first", &older), ("second", &whole)] {
        import(&nodes, job);
        nodes.run("backup create");
        nodes.run(&format!("backup copy --to {} {}", copy.url, store.flag()));
    }
    let backups = store.backups(&nodes);
    let newest = whole.newest(&nodes);
    let oldest = backups[0]["backup"].as_str().unwrap();
    nodes.run(&format!("backup delete {oldest} --yes {}", store.flag()));

    nodes.kill(1);
    store
        .objects()
        .iter()
        .for_each(|object| std::fs::remove_file(object).unwrap());
    nodes.restart(1);
    assert_contains!(refusal(&nodes), "the archived samples of", "is missing");
    nodes.run(&format!(
        "backup copy --to {} --repair --at {newest} {}",
        store.url,
        whole.flag()
    ));
    assert_eq!(total(&nodes), 240.0);
    // Check that the deleted backup has not come back, and that the restart has not repeated the last request.
    nodes.run("backup create");
    assert_eq!(store.backups(&nodes).len(), backups.len());

    nodes.stop(1);
    for header in ["store/store", "store/store.copy"] {
        std::fs::remove_file(store.path(header)).unwrap();
    }
    nodes.restart(1);
    assert_contains!(refusal(&nodes), "which writes them again");
    assert_contains!(nodes.try_run("backup create").stderr, "were written again");
    assert_eq!(total(&nodes), 240.0);
    drop(nodes);

    let mut restored = older
        .nodes(&[&format!("--restore-from={}", store.url)])
        .bootstrapped(1, 1);
    restored.run("cluster resume");
    restored.run("backup create --take-over");
    restored.stop(1);
    std::fs::rename(&store.url, store.path("away")).unwrap();
    restored.restart(1);
    assert_eq!(total(&restored), 240.0);
}

#[test]
fn a_backup_while_only_some_nodes_have_the_new_store_reports_no_loss() {
    let store = Store::directory();
    let new = Store::directory();
    let mut nodes = store.nodes(&LIMITS).bootstrapped(2, 1);
    import(&nodes, "first");
    import(&nodes, "second");
    nodes.run("backup create");
    // This deletion makes the next backup rewrite the archived days, whatever the local retention.
    assert_eq!(delete(&nodes, "first", true).0, 204);
    nodes.run(&format!("backup copy --to {} {}", new.url, store.flag()));
    nodes.stop(2);
    nodes.add_flag(2, format!("--store-url={}", new.url));
    nodes.restart(2);
    let outcome = nodes.try_run("backup create");
    assert!(
        outcome.is_success && !outcome.stderr.contains("missing"),
        "{}",
        outcome.stderr
    );
    nodes.run("archive status");
}

#[test]
fn a_node_that_cannot_read_the_store_asks_other_replicas() {
    let store = Store::directory();
    let mut nodes = store.nodes(&LIMITS).bootstrapped(3, 3);
    import(&nodes, "first");
    nodes.run("backup create");
    nodes.stop(1);
    nodes.add_flag(1, format!("--store-url={}", store.path("unmounted").display()));
    nodes.restart(1);
    assert_eq!(total(&nodes), 120.0);
    let file = store.path("export");
    let endpoint = format!("--endpoint={}", nodes.grpc(1));
    nodes.run(&format!(
        "export --match old --openmetrics {} {endpoint}",
        file.display()
    ));
    let exported = std::fs::read_to_string(file).unwrap();
    assert_eq!(exported.matches("old{").count() as u64, 120 * SERIES);
    assert!(metric(&nodes, 1, "quorate_archive_failed_requests_total") > 0.0);
}

#[test]
fn a_rule_turns_to_the_replica_that_can_read_the_store() {
    let store = Store::directory();
    let mut nodes = store.nodes(&LIMITS).bootstrapped(3, 3);
    import(&nodes, "first");
    nodes.run("backup create");
    let unmounted = format!("--store-url={}", store.path("unmounted").display());
    for node in [1, 2] {
        nodes.stop(node);
        nodes.add_flag(node, unmounted.clone());
        nodes.restart(node);
    }
    // With this number of rule groups, every node evaluates some of them.
    let groups = 12;
    let mut rules = "groups:\n".to_owned();
    for group in 0..groups {
        let rule = format!("{{record: all, labels: {{group: g{group}}}, expr: '{ALL}'}}");
        writeln!(rules, "- {{name: g{group}, interval: 1s, rules: [{rule}]}}").unwrap();
    }
    nodes.apply("rules apply", &rules);
    // Wait for a failed read, because the first evaluations may all ask the node that has the store.
    wait_until("a failed read of the store", || {
        let failed = |node| metric(&nodes, node, "quorate_archive_failed_requests_total");
        failed(1) + failed(2) > 0.0
    });
    let sum = 120 * SERIES;
    let since_s = now_ms() / 1_000 + 1;
    let whole = format!("count(all == {sum} and timestamp(all) > {since_s})");
    wait_until("a later result of each rule", || {
        value(&nodes, 3, &whole) == f64::from(groups)
    });
}

#[derive(Default)]
struct Proxy {
    ignores_ranges: bool,
    /// Whether the objects in `ranged`, which were read with range requests, are now in a cold storage class and can't
    /// be read without a restore.
    is_cold: bool,
    ranged: BTreeSet<String>,
}

#[test]
fn a_store_without_ranges_gets_no_archive_and_an_unreadable_object_stops_no_backup() {
    let proxy = Arc::new(Mutex::new(Proxy::default()));
    let shared = proxy.clone();
    let (_, store) = MockBucket::behind(move |request| {
        let mut proxy = shared.lock().unwrap();
        let has_range = !request.header("range").is_empty();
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
    let said = warnings("backup create --repair");
    assert_contains!(said, "queries of some archived data may fail");
    assert_contains!(
        said,
        ": 403 Forbidden, InvalidObjectState; move the object to a storage class"
    );
}
