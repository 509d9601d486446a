//! Checks that an operator's actions never lose the only copy of archived data, or make it unreadable.

use std::collections::BTreeSet;
use std::fs;

use super::archive::{LIMITS, import, total};
use super::{KEY, SERIES, Store};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, wait_until};

/// Returns how many samples of `old` a backup has, per series.
fn exported(store: &Store, backup: &str) -> u64 {
    let file = store.path(&format!("export-{backup}"));
    let line = format!(
        "backup export --match old --at {backup} --openmetrics {}",
        file.display()
    );
    Nodes::new(&[]).run(&format!("{line} {}", store.flag()));
    fs::read_to_string(file).unwrap().matches("old{").count() as u64 / SERIES
}

fn archived_days(nodes: &Nodes) -> u64 {
    let status = data(nodes.http(1), "/api/v1/status/archive", &[]);
    status["signals"][0]["items"].as_u64().unwrap()
}

/// Checks ARC-8.
#[test]
#[ignore = "long: make test-long"]
fn a_survivor_that_missed_the_start_of_archiving_keeps_the_archive() {
    let store = Store::directory();
    let mut nodes = store
        .nodes(&["--backup-interval=1h", "--shards=4"])
        .bootstrapped(4, 3);
    import(&nodes, "first");
    assert_eq!(
        super::value(&nodes, 4, "sum(sum_over_time(old[10d]))"),
        120.0 * SERIES as f64
    );
    nodes.stop(4);
    nodes.run("cluster limits set local_retention=2d");
    // The second backup refers to the data that the first backup has archived.
    nodes.run("backup create");
    nodes.run("backup create");
    (1..=3).for_each(|node| nodes.kill(node));
    nodes.start_again(4);
    wait_until("a recovery", || {
        nodes.try_run("cluster recover --lost 1,2,3 --yes").is_success
    });

    assert_contains!(nodes.try_run("archive status").stdout, "The archive is in");
    let copy = Store::directory();
    nodes.run(&format!("backup create --to {}", copy.url));
    assert_eq!(exported(&copy, &copy.newest(&nodes)), 120);
}

/// Checks ARC-9.
#[test]
fn nothing_is_archived_until_every_replica_has_read_it() {
    let store = Store::directory();
    let unmounted = Store::directory();
    let mut nodes = store.nodes(&LIMITS).bootstrapped(3, 3);
    nodes.run("backup create");
    nodes.stop(3);
    nodes.add_flag(3, format!("--store-url={}", unmounted.url));
    nodes.restart(3);
    import(&nodes, "first");
    let said = nodes.try_run(&format!("backup create --to {}", store.url)).stderr;
    assert_contains!(said, "node 3: its", "waits for the next backup");
    assert_eq!(archived_days(&nodes), 0);

    // A node that is down doesn't keep days from being archived.
    nodes.stop(3);
    wait_until("archived days", || {
        nodes.try_run("backup create");
        archived_days(&nodes) > 0
    });
    assert_eq!(total(&nodes), 120.0);
}

/// Checks ARC-10.
#[test]
fn a_rehearsal_with_a_new_key_changes_nothing_in_the_store() {
    let store = Store::directory();
    let live = store.nodes(&LIMITS).bootstrapped(1, 1);
    import(&live, "first");
    live.run("backup create");
    let keys = store.path("new-keys");
    fs::write(
        &keys,
        format!("only for a rehearsal: 0123456789abcdefghij\n{KEY}"),
    )
    .unwrap();
    let flags = [
        format!("--restore-from={}", store.url),
        format!("--store-key-file={}", keys.display()),
    ];
    let rehearsal = store.nodes(&[&flags[0], &flags[1]]).bootstrapped(1, 1);
    let headers = || ["store/store", "store/store.copy"].map(|name| fs::read(store.path(name)).unwrap());
    let before = headers();

    rehearsal.run("cluster resume");
    rehearsal.assert_refused("backup create", "belongs to cluster");
    rehearsal.assert_refused("backup take-over", "add --yes");
    rehearsal.assert_refused("backup accept-store --yes", "belongs to cluster");
    assert_eq!(headers(), before);
    live.run("backup create");

    rehearsal.run("backup take-over --yes");
    assert_contains!(rehearsal.run("audit"), "take the store over");
    live.assert_refused("backup create", "belongs to cluster");

    // The rehearsal has rewritten both headers of the store with its own key, and that key is lost when the rehearsal
    // ends.
    drop(rehearsal);
    live.run("backup take-over --yes");
    live.run(&format!("backup verify {}", store.flag()));
    assert_eq!(total(&live), 120.0);
}

#[test]
fn a_store_that_is_gone_is_begun_anew_only_by_its_own_command() {
    let store = Store::directory();
    let nodes = store.nodes(&LIMITS).bootstrapped(1, 1);
    import(&nodes, "first");
    nodes.run("backup create");
    store.take_away(&nodes);
    fs::create_dir(&store.url).unwrap();

    let refusal = nodes.try_run("backup create").stderr;
    assert_contains!(refusal, "check that it is mounted", "backup accept-store");
    assert!(!refusal.contains("take-over"), "{refusal}");
    nodes.assert_refused("archive status", "the last backup has failed");
    nodes.assert_refused("backup take-over --yes", "check the path");
    nodes.assert_refused("backup accept-store", "The nodes have no copy of the archive's");
    assert_eq!(fs::read_dir(&store.url).unwrap().count(), 0);

    import(&nodes, "second");
    nodes.run("backup accept-store --yes");
    nodes.assert_refused("archive status", "archived data is lost");

    // The former store becomes available again, and no data has moved to the new store meanwhile.
    fs::rename(store.path("away"), store.path("former")).unwrap();
    store.take_away(&nodes);
    fs::rename(store.path("former"), &store.url).unwrap();
    nodes.assert_refused("backup create", "backup accept-store");
    nodes.run("backup accept-store --yes");
    assert_eq!(total(&nodes), 240.0);
    nodes.run("archive status");
}

#[test]
fn an_older_copy_under_the_same_url_is_refused() {
    let store = Store::directory();
    let older = Store::directory();
    let nodes = store.nodes(&LIMITS).bootstrapped(1, 1);
    nodes.run("backup create");
    nodes.run(&format!("backup copy --to {} {}", older.url, store.flag()));
    import(&nodes, "first");
    nodes.run("backup create");
    store.take_away(&nodes);
    fs::rename(&older.url, &store.url).unwrap();

    nodes.assert_refused("backup create", "an older copy");
    assert_contains!(
        nodes.run("archive discard-lost"),
        "No archived item is known to be lost"
    );
}

/// Checks ARC-12.
#[test]
fn a_lost_day_is_written_back_from_the_backup_that_is_named_and_held() {
    let store = Store::directory();
    let nodes = store.nodes(&["--backup-interval=1h"]).bootstrapped(1, 1);
    import(&nodes, "first");
    nodes.run("backup create");
    nodes.run("cluster limits set local_retention=2d");
    nodes.run("backup create");
    let archiving = store.newest(&nodes);
    nodes.run("backup create");
    let verify = format!("backup verify --at {archiving} {}", store.flag());
    // Remove the first object whose loss makes `verify` report that only archived data is missing.
    for object in BTreeSet::from_iter(store.objects()) {
        let bytes = fs::read(&object).unwrap();
        fs::remove_file(&object).unwrap();
        if nodes.try_run(&verify).stdout.contains("but lacks archived data") {
            break;
        }
        fs::write(object, bytes).unwrap();
    }

    nodes.run("backup create");
    let hint = format!("backup {archiving} still has this data");
    assert_contains!(nodes.try_run("archive status").stdout, &hint);
    nodes.assert_refused(
        &format!("backup delete {archiving} --yes {}", store.flag()),
        "is held",
    );
    assert_contains!(nodes.try_run("archive discard-lost --yes").stderr, &hint);
    assert!(total(&nodes) < 120.0);
    nodes.run(&format!(
        "backup export --match old --at {archiving} --to-tenant default {}",
        store.flag()
    ));
    assert_eq!(total(&nodes), 120.0);
}

#[test]
fn a_copy_names_the_backups_that_need_what_was_given_up() {
    let store = Store::directory();
    let nodes = store.nodes(&LIMITS).bootstrapped(1, 1);
    import(&nodes, "first");
    nodes.run("backup create");
    nodes.run("backup create");
    nodes.run(&format!("backup hold {} {}", store.newest(&nodes), store.flag()));
    for object in store.objects() {
        fs::remove_file(object).unwrap();
    }
    nodes.run("backup create");
    nodes.run("archive discard-lost --yes");
    nodes.run("backup create");

    let second = Store::directory();
    let copy = format!("backup copy --to {} {}", second.url, store.flag());
    let refusal = nodes.try_run(&copy).stderr;
    let (_, advice) = refusal.split_once("run `quorate ").expect(&refusal);
    let (advice, _) = advice.split_once('`').unwrap();
    nodes.run(&format!(
        "{} {}",
        advice.replace("delete", "release"),
        store.flag()
    ));
    nodes.run(&format!("{advice} --yes {}", store.flag()));
    nodes.run(&copy);
}

/// Checks ARC-10.
#[test]
fn headers_that_are_written_again_open_with_the_key_that_all_nodes_have() {
    let store = Store::directory();
    let mut nodes = store.nodes(&LIMITS).bootstrapped(2, 2);
    import(&nodes, "first");
    nodes.run("backup create");
    // Each node's key file begins with a key that the other node lacks. So whichever node coordinates the next backup,
    // it must not write the headers with its first key.
    for node in [1, 2] {
        let keys = store.path(&format!("keys-{node}"));
        fs::write(
            &keys,
            format!("only for node {node}: 0123456789abcdefghij\n{KEY}"),
        )
        .unwrap();
        nodes.stop(node);
        nodes.add_flag(node, format!("--store-key-file={}", keys.display()));
    }
    for header in ["store/store", "store/store.copy"] {
        fs::remove_file(store.path(header)).unwrap();
    }
    [1, 2].into_iter().for_each(|node| nodes.start_again(node));
    wait_until("a backup that warns", || {
        let backup = nodes.try_run("backup create");
        backup.is_success && backup.stderr.contains("begins with different keys")
    });
    nodes.run(&format!("backup verify {}", store.flag()));
    assert_eq!(total(&nodes), 120.0);
}

#[test]
fn a_copy_follows_deletions_only_on_request() {
    let store = Store::directory();
    let copy = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    import(&nodes, "first");
    nodes.run("backup create");
    let erased = store.newest(&nodes);
    assert_eq!(super::delete(&nodes, "first", true).0, 204);
    nodes.run("backup create");
    let line = format!("backup copy --to {} {}", copy.url, store.flag());
    nodes.run(&line);
    nodes.run(&format!("backup delete {erased} --yes {}", store.flag()));
    let has_erased = || copy.backups(&nodes).iter().any(|one| one["backup"] == erased);

    nodes.run(&line);
    assert!(has_erased());
    nodes.run(&format!("{line} --delete"));
    assert!(!has_erased());
    nodes.run(&format!("backup verify --read-data {}", copy.flag()));
    let backwards = format!("backup copy --delete --to {} {}", store.url, copy.flag());
    assert!(!nodes.try_run(&backwards).is_success);
}

#[test]
fn a_store_that_can_not_hold_the_archive_is_not_taken_from_its_owner() {
    let store = Store::directory();
    let foreign = Store::directory();
    let owner = foreign.nodes(&[]).bootstrapped(1, 1);
    owner.run("backup create");
    let nodes = store.nodes(&LIMITS).bootstrapped(1, 1);
    import(&nodes, "first");
    nodes.run("backup create");
    nodes.assert_refused(
        &format!("backup take-over --yes --to {}", foreign.url),
        "is not a copy",
    );
    owner.run("backup create");
}
