//! Restores into more shards (BAK-7).

use serde_json::Value;

use super::archive::{LIMITS, import, total};
use super::runbooks::Runbook;
use super::{Store, delete, metric, samples, value, write};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, now_ms, post, wait_until};

const PAGE: &str = include_str!("../../../docs/operate/more-shards.md");
const FAMILIES: usize = 40;

/// Writes metric families with metadata. Their series have no target, so they are placed by all their labels.
fn write_families(nodes: &Nodes) {
    let family =
        |at| format!("# HELP plain_{at} Help {at}.\n# TYPE plain_{at} gauge\nplain_{at}{{a=\"b\"}} {at}\n");
    let text: String = (0..FAMILIES).map(family).collect();
    wait_until("a write", || {
        post(nodes.http(1), "/api/v1/import/prometheus", &[], text.clone()).0 == 204
    });
}

/// Returns the responses to several kinds of request. The requests for one family's metadata and for one target's
/// series go only to the shard that the ring names.
fn answers(nodes: &Nodes, time: &str) -> Vec<Value> {
    let get = |path, parameter| {
        data(
            nodes.http(1),
            path,
            &[parameter, ("time", time), ("read", "linearizable")],
        )
    };
    let mut all = vec![
        get("/api/v1/query", ("query", "{__name__=~'noise|plain_.*'}[1h]")),
        get("/api/v1/metadata", ("limit", "1000")),
    ];
    assert_eq!(all[1].as_object().unwrap().len(), FAMILIES);
    let families = Vec::from_iter((0..FAMILIES).map(|at| format!("plain_{at}")));
    all.extend(
        families
            .iter()
            .map(|family| get("/api/v1/metadata", ("metric", family))),
    );
    let targets = Vec::from_iter((0..8).map(|at| format!("noise{{job='api',instance='{at}'}}[1h]")));
    all.extend(targets.iter().map(|query| get("/api/v1/query", ("query", query))));
    all
}

/// Returns the number of shards, and the total number of series in them.
fn shards_and_series(nodes: &Nodes, replicas: usize) -> (usize, u64) {
    let shards = nodes.equal_checksums(replicas).len();
    let checksums: Value = serde_json::from_str(&nodes.run("cluster checksums --json")).unwrap();
    let groups = checksums["groups"].as_array().unwrap().iter();
    let groups = groups.filter(|group| group["group"].as_u64() <= Some(0xffff));
    let series = groups.map(|group| group["replicas"][0]["series"].as_u64().unwrap());
    (shards, series.sum())
}

/// Runs the commands of the guide as they are written.
#[test]
fn a_cluster_moves_to_twice_as_many_shards() {
    let store = Store::directory();
    let mut runbook = Runbook::of_page(PAGE, "Split the shards", &store);
    let old = store.nodes(&[]).bootstrapped(1, 1);
    old.run("cluster limits set max_series=1000");
    write(&old, 1, "api", 10);
    old.run(&runbook.next());
    write_families(&old);
    write(&old, 1, "deleted", 1);
    assert_eq!(delete(&old, "deleted", true).0, 204);
    let time = (now_ms() / 1_000 + 1).to_string();
    let before = answers(&old, &time);
    let (_, series) = shards_and_series(&old, 1);
    old.run(&runbook.next());

    let server = runbook
        .next()
        .replace("20261228T084500.123Z", &store.newest(&old));
    let with_shards = |count: &str| {
        let server = server.replace("--shards 32", &format!("--shards {count}"));
        Nodes::new(&Vec::from_iter(server.split(' ').skip(1).map(String::from)))
    };
    let mut refused = with_shards("6");
    refused.start_initial_members(1, 1, |_| Vec::new());
    let (status, log) = refused.await_exit(1);
    assert!(!status.success() && log.contains("use a multiple of 4"), "{log}");
    assert!(!refused.data_dir(1).join("IDENTITY").exists());

    let new = with_shards("8").bootstrapped(3, 3);
    assert_contains!(new.run(&runbook.next()), "is quiet");
    assert_eq!(answers(&new, &time), before);
    // Write the same series again. None of them is registered a second time, which shows that each is on the shard that
    // the ring names.
    write(&new, 2, "api", 1);
    write_families(&new);
    assert_eq!(shards_and_series(&new, 3), (8, series));

    write(&old, 1, "node", 5);
    old.run(&runbook.next());
    drop(old);
    runbook.run_rest(&new);
    assert_eq!(
        ["api", "node", "deleted"].map(|job| samples(&new, 3, job)),
        [11.0, 5.0, 0.0]
    );
    wait_until("the compaction", || {
        (1..=3).all(|node| metric(&new, node, "quorate_tombstones") == 0.0)
    });
    assert_eq!(new.logged_errors(), [""; 0]);
}

#[test]
#[ignore = "long: make test-long"]
fn split_shards_share_their_archive_and_are_recovered_from_the_backup_with_fewer() {
    let store = Store::directory();
    let old = store.nodes(&LIMITS).bootstrapped(1, 1);
    import(&old, "archived");
    old.run("backup create");
    write(&old, 1, "api", 10);
    write_families(&old);
    let time = (now_ms() / 1_000 + 1).to_string();
    let before = answers(&old, &time);
    let (_, series) = shards_and_series(&old, 1);
    old.run("backup create");
    drop(old);

    let restore = format!("--restore-from={}", store.url);
    let mut new = store.nodes(&[&restore, "--shards=8"]).bootstrapped(3, 1);
    assert_eq!(total(&new), 120.0);
    new.kill(2);
    new.kill(3);
    wait_until("a plan", || {
        new.try_run("cluster recover --lost 2,3 --dry-run").is_success
    });
    new.run("cluster recover --lost 2,3 --yes");
    assert_eq!(answers(&new, &time), before);
    assert_eq!(shards_and_series(&new, 1), (8, series));

    // The new cluster's own backup can be split again.
    new.run("cluster resume");
    new.run("backup create --take-over");
    drop(new);
    let again = store.nodes(&[&restore, "--shards=16"]).bootstrapped(1, 1);
    assert_eq!((answers(&again, &time), total(&again)), (before, 120.0));
}

#[test]
#[ignore = "long: make test-long"]
fn a_node_stops_while_it_asks_for_other_shards_than_the_restore_has_made() {
    let store = Store::directory();
    let old = store.nodes(&[]).bootstrapped(1, 1);
    write(&old, 1, "api", 10);
    old.run("backup create");
    let mut nodes = store.nodes(&[&format!("--restore-from={}", store.url)]);
    nodes.start_initial_members(3, 3, |id| {
        vec![format!("--shards={}", if id == 3 { 16 } else { 8 })]
    });
    for _ in 0..2 {
        let (status, log) = nodes.await_exit(3);
        assert!(!status.success() && log.contains("was restored with 8"), "{log}");
        nodes.start_again(3);
    }
    wait_until("the other nodes", || {
        nodes.readiness(1).is_some_and(|(is_ready, _)| is_ready)
    });
    assert_eq!(value(&nodes, 1, "count(count_over_time(noise[1h]))"), 32.0);
}
