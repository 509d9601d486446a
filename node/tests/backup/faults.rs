//! A wrong key, damaged objects and a store that doesn't work.

use std::fs;

use super::{KEY, Store, delete, metric, samples, write};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, tsdb_admin, wait_for, wait_until};

/// Asserts that a restore fails with this reason. Returns the node, which can be started again.
fn refused_restore(store: &Store, reason: &str) -> Nodes {
    let mut nodes = store.nodes(&[&format!("--restore-from={}", store.url)]);
    nodes.start_initial_members(1, 1, |_| Vec::new());
    let (status, log) = nodes.await_exit(1);
    assert!(!status.success() && log.contains(reason), "{log}");
    nodes
}

#[test]
fn damage_is_found_and_repaired_and_a_refused_restore_changes_nothing() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    write(&nodes, 1, "api", 1_000);
    nodes.run("backup create");
    let object = store.largest_object();
    let verify = format!("backup verify {}", store.flag());

    fs::write(store.path("key"), KEY.to_uppercase()).unwrap();
    nodes.assert_refused(&verify, "no key in");
    nodes.assert_refused("backup create", "no key in");
    refused_restore(&store, "no key in");
    fs::write(store.path("key"), format!("{:?}", KEY.trim())).unwrap();
    nodes.assert_refused(&verify, "remove the quotes");
    fs::write(store.path("key"), KEY).unwrap();

    let mut bytes = fs::read(&object).unwrap();
    bytes[1_000] ^= 1;
    fs::write(&object, bytes).unwrap();
    nodes.run(&verify);
    nodes.assert_refused(&format!("{verify} --read"), "found 1 problem");
    nodes.run("backup create --repair");
    nodes.run(&format!("{verify} --read"));

    fs::remove_file(&object).unwrap();
    nodes.assert_refused(&verify, "found 1 problem");
    let mut restored = refused_restore(&store, "is missing");
    nodes.run("backup create");
    restored.restart(1);
    assert_eq!(samples(&restored, 1, "api"), 1_000.0);

    let copy = store.path("copy");
    let file = store.path("export.txt");
    fs::create_dir(&copy).unwrap();
    let copy = copy.display();
    let flag = store.flag();
    nodes.run(&format!("backup copy {flag} --to {copy}"));
    assert_contains!(nodes.run(&format!("backup copy {flag} --to {copy}")), "lacked 0");
    nodes.run(&format!(
        "backup export {copy} {flag} --match noise --openmetrics {}",
        file.display()
    ));
    let typo = format!(
        "backup export {flag} --match typo --openmetrics {}",
        file.display()
    );
    nodes.assert_refused(&typo, "no series");
    assert_eq!(
        fs::read_to_string(file).unwrap().matches("noise{").count(),
        32_000
    );
}

#[test]
#[ignore = "long: make test-long"]
fn a_damaged_backup_keeps_no_other_from_being_copied() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    nodes.assert_refused(
        &format!("backup create --to {}", nodes.data_dir(1).display()),
        "outside data_dir",
    );
    nodes.run("backup create");
    nodes.run("backup create");
    let damaged = store.newest(&nodes);
    fs::write(store.path("store/backups").join(&damaged), "").unwrap();
    refused_restore(&store, "--at chooses one");
    let copy = store.path("copy");
    let flag = store.flag();
    fs::create_dir(&copy).unwrap();
    nodes.assert_refused(
        &format!("backup copy {flag} --to {}", store.url),
        "is the store itself",
    );
    nodes.assert_refused(
        &format!("backup copy {flag} --to {}", copy.display()),
        "left out 1 backup",
    );
    assert_contains!(
        nodes.run(&format!("backup verify --read {flag} {}", copy.display())),
        "1 backup"
    );

    nodes.run("backup create");
    nodes.run(&format!("backup delete {damaged} --yes {flag}"));
    nodes.run(&format!("backup verify {flag}"));
}

#[test]
fn a_deletion_that_lacks_nodes_says_what_has_changed_and_what_to_do() {
    let store = Store::directory();
    let mut nodes = store.nodes(&[]).bootstrapped(3, 1);
    // The meta group keeps its majority, and a shard loses its only replica.
    nodes.kill(3);
    let request = [("match[]", "noise"), ("no_backup", "true"), ("timeout", "1s")];
    wait_until("a deletion to reach the shards", || {
        let (status, text) = tsdb_admin(nodes.http(1), "delete_series", &request);
        assert!(status >= 500, "{status} {text}");
        text.contains("some of the samples may be deleted already, so repeat the deletion")
    });

    nodes.kill(2);
    let text = wait_for("the node to miss the majority", || {
        Some(delete(&nodes, "api", false).1).filter(|text| text.contains("no majority"))
    });
    assert_contains!(
        text,
        "nothing was changed",
        "Retry when `quorate cluster status` shows a leader"
    );
    // The request would fail without a backup too, so the error must not advise `no_backup`.
    assert!(!text.contains("no_backup"), "{text}");
}

#[test]
#[ignore = "long: make test-long"]
fn a_store_that_is_gone_stops_deletions_and_no_writes() {
    let store = Store::directory();
    let nodes = store.nodes(&["--backup-interval=1s"]).bootstrapped(1, 1);
    let await_failing = |failing: f64| {
        wait_until("the metric", || {
            metric(&nodes, 1, "quorate_backup_failing") == failing
        });
    };
    wait_until("a backup", || {
        metric(&nodes, 1, "quorate_backup_last_success_timestamp_seconds") > 0.0
    });
    fs::rename(&store.url, store.path("unmounted")).unwrap();
    await_failing(1.0);
    let absent = format!("backup create --to {}", store.path("absent").display());
    nodes.assert_refused(&absent, "create or mount this directory");
    // The directory may exist already, because an upload that was still running may have created it again.
    fs::create_dir_all(&store.url).unwrap();
    nodes.assert_refused("backup create", "check that it is mounted");
    nodes.assert_refused("backup status", "the last backup has failed");

    write(&nodes, 1, "api", 10);
    let (status, text) = delete(&nodes, "api", false);
    assert!(
        status >= 400 && text.contains("nothing was changed"),
        "{status} {text}"
    );
    nodes.assert_refused("cluster limits set retention=1d --yes", "--no-backup");
    assert_eq!(samples(&nodes, 1, "api"), 10.0);
    nodes.run("cluster limits set retention=1d --yes --no-backup");
    assert_eq!(delete(&nodes, "api", true).0, 204);

    fs::remove_dir_all(&store.url).unwrap();
    fs::rename(store.path("unmounted"), &store.url).unwrap();
    await_failing(0.0);
    nodes.run(&format!("backup verify --read {}", store.flag()));
}

#[test]
#[ignore = "long: make test-long"]
fn a_change_that_is_repeated_after_a_timeout_uses_the_backup_of_its_first_attempt() {
    let store = Store::directory();
    let nodes = store.nodes(&["--store-bytes-per-second=1MiB"]).bootstrapped(1, 1);
    // Only the first attempt of each change has a short timeout. If the second attempt could time out too, it might do
    // so just before it makes the change, and a third attempt would then cause another backup.
    let time_out = |job: &str, change: &str| {
        write(&nodes, 1, job, 20_000);
        nodes.assert_refused(&format!("{change} --timeout 1s"), "repeat the command");
    };

    let repeated_afterwards = "cluster limits set retention=2d --yes";
    time_out("api", repeated_afterwards);
    wait_until("the backup's end", || {
        metric(&nodes, 1, "quorate_backup_last_success_timestamp_seconds") > 0.0
    });
    nodes.run(repeated_afterwards);
    assert_eq!(store.backups(&nodes).len(), 1);

    let repeated_at_once = "cluster limits set retention=1d --yes";
    time_out("web", repeated_at_once);
    nodes.run(repeated_at_once);
    assert_eq!(store.backups(&nodes).len(), 2);
}
