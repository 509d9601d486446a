//! Runs the commands of `docs/operate/recover.md` as they are written.

use std::collections::VecDeque;

use quorate_proto::v1::Sample;
use quorate_test_support::runbook;

use super::{Store, delete, samples, write};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, now_ms, remote_write, series, wait_for, wait_until};

/// The `quorate` commands in the code blocks of one section, without the program's name.
pub(super) struct Runbook(VecDeque<String>);

impl Runbook {
    fn read(heading: &str, store: &Store) -> Runbook {
        Runbook::of_page(include_str!("../../../docs/operate/recover.md"), heading, store)
    }

    pub(super) fn of_page(page: &str, heading: &str, store: &Store) -> Runbook {
        let lines = runbook::commands(page, heading).unwrap().into_iter();
        let lines = lines.filter_map(|line| line.strip_prefix("quorate "));
        let local = |line: &str| {
            line.replace("--config /etc/quorate/quorate.yaml", &store.flag())
                .replace("/mnt/backups", &store.url)
                .replace('\'', "")
        };
        Runbook(lines.map(local).collect())
    }

    pub(super) fn next(&mut self) -> String {
        self.0.pop_front().unwrap()
    }

    pub(super) fn run_rest(self, nodes: &Nodes) {
        assert!(!self.0.is_empty());
        self.0.iter().for_each(|line| drop(nodes.run(line)));
    }
}

#[test]
fn a_lost_node_is_replaced() {
    let store = Store::directory();
    let mut runbook = Runbook::read("Replace a disk or a machine", &store);
    let mut nodes = store.nodes(&[]).bootstrapped(3, 3);
    write(&nodes, 1, "api", 10);
    nodes.kill(3);
    let status = runbook.next();
    wait_until("a leader of each group", || {
        let said = nodes.try_run(&status).stdout;
        said.contains("Backups go to") && !said.contains("no leader")
    });
    std::fs::remove_dir_all(nodes.data_dir(3)).unwrap();
    nodes.restart(3);
    runbook.run_rest(&nodes);
    assert_eq!(samples(&nodes, 3, "api"), 10.0);
}

#[test]
#[ignore = "long: make test-long"]
fn the_nodes_of_a_lost_zone_are_removed() {
    let store = Store::directory();
    let runbook = Runbook::read("A zone is lost", &store);
    let mut nodes = store.nodes(&[]);
    nodes.start_initial_members(5, 3, |id| vec![format!("--zone={}", id / 2)]);
    nodes.await_all_ready();
    write(&nodes, 1, "api", 10);
    nodes.kill(4);
    nodes.kill(5);
    write(&nodes, 1, "later", 10);
    runbook.run_rest(&nodes);
    nodes.await_voters(&[1, 2, 3]);
    assert_eq!(
        [samples(&nodes, 3, "api"), samples(&nodes, 3, "later")],
        [10.0; 2]
    );
}

/// Kills nodes, and runs the runbook's dry run as soon as the survivors notice that the nodes are down. Returns the
/// output of the dry run.
fn lose_nodes_2_and_3(nodes: &mut Nodes, runbook: &mut Runbook) -> String {
    let dry_run = runbook.next();
    nodes.assert_refused(&dry_run, "still answers");
    nodes.kill(2);
    nodes.kill(3);
    wait_for("the dry run", || {
        let outcome = nodes.try_run(&dry_run);
        assert!(
            outcome.is_success || outcome.stderr.contains("still answers"),
            "{}",
            outcome.stderr
        );
        outcome.is_success.then_some(outcome.stdout)
    })
}

/// Checks BAK-4.
#[test]
#[ignore = "long: make test-long"]
fn one_survivor_recovers_and_the_lost_majority_cannot_return() {
    let store = Store::directory();
    let mut runbook = Runbook::read("A majority of the disks is lost", &store);
    let mut nodes = store.nodes(&[]).bootstrapped(3, 3);
    nodes.await_voters(&[1, 2, 3]);
    nodes.run("backup create");
    write(&nodes, 1, "api", 10);
    nodes.equal_checksums(3);
    let said = lose_nodes_2_and_3(&mut nodes, &mut runbook);
    assert!(
        said.contains("writes and deletions after") && !said.contains("backup"),
        "{said}"
    );
    nodes.assert_refused("cluster recover --lost 2,3", "add --yes");
    runbook.run_rest(&nodes);
    assert_contains!(nodes.run("cluster recover --lost 2,3"), "An earlier recovery");
    write(&nodes, 1, "later", 10);

    // Run the lost nodes without the survivor. They have a majority among themselves, but must not be able to make a
    // backup.
    nodes.stop(1);
    nodes.start_again(2);
    nodes.restart(3);
    nodes.assert_refused("backup create", "belongs to cluster");
    nodes.restart(1);
    for lost in [2, 3] {
        let (status, log) = nodes.await_exit(lost);
        assert!(status.code() == Some(3) && log.contains("was removed"), "{log}");
    }
    nodes.stop(1);
    nodes.start_again(2);
    assert_eq!(nodes.await_exit(2).0.code(), Some(3));

    nodes.restart(1);
    nodes.join(4);
    nodes.join(5);
    nodes.await_voters(&[1, 4, 5]);
    nodes.equal_checksums(3);
    assert_eq!(
        [samples(&nodes, 4, "api"), samples(&nodes, 5, "later")],
        [10.0; 2]
    );
    assert_contains!(nodes.run("audit"), "recover");
}

#[test]
fn shards_without_a_survivor_are_recovered_from_the_backup() {
    let store = Store::directory();
    let mut runbook = Runbook::read("A majority of the disks is lost", &store);
    let mut nodes = store.nodes(&[]).bootstrapped(5, 1);
    write(&nodes, 1, "api", 10);
    nodes.run("backup create");
    let said = lose_nodes_2_and_3(&mut nodes, &mut runbook);
    assert!(
        said.contains(&format!("backup {}", store.newest(&nodes))),
        "{said}"
    );
    runbook.run_rest(&nodes);
    write(&nodes, 4, "later", 10);
    assert_eq!(
        [samples(&nodes, 5, "api"), samples(&nodes, 1, "later")],
        [10.0; 2]
    );
}

#[test]
#[ignore = "long: make test-long"]
fn a_damaged_backup_is_refused_for_a_recovery_and_an_earlier_one_is_chosen() {
    let store = Store::directory();
    let mut runbook = Runbook::read("A majority of the disks is lost", &store);
    let mut nodes = store.nodes(&[]).bootstrapped(5, 1);
    write(&nodes, 1, "api", 10);
    nodes.run("backup create");
    let earlier = store.newest(&nodes);
    let intact = store.objects();
    write(&nodes, 1, "later", 2_000);
    nodes.run("backup create");
    lose_nodes_2_and_3(&mut nodes, &mut runbook);
    for object in store.objects().iter().filter(|object| !intact.contains(object)) {
        // Index objects are smaller than this offset and stay intact, so the damage is found only by reading the
        // samples.
        let mut bytes = std::fs::read(object).unwrap();
        bytes.iter_mut().skip(10_000).take(1).for_each(|byte| *byte ^= 1);
        std::fs::write(object, bytes).unwrap();
    }
    nodes.assert_refused("cluster recover --lost 2,3 --yes", "is damaged");
    nodes.run(&format!("cluster recover --lost 2,3 --yes --at {earlier}"));
    write(&nodes, 4, "afterwards", 1);
    assert_eq!(samples(&nodes, 5, "api"), 10.0);
}

#[test]
#[ignore = "long: make test-long"]
fn a_recovery_warns_of_a_backup_that_is_newer_than_the_survivor() {
    let store = Store::directory();
    let mut nodes = store.nodes(&[]).bootstrapped(3, 3);
    nodes.await_voters(&[1, 2, 3]);
    write(&nodes, 1, "api", 10);
    nodes.equal_checksums(3);
    nodes.stop(1);
    write(&nodes, 2, "later", 10);
    nodes.run("backup create");
    nodes.kill(2);
    nodes.kill(3);
    nodes.start_again(1);
    let said = wait_for("the dry run", || {
        let outcome = nodes.try_run("cluster recover --lost 2,3 --dry-run");
        outcome.is_success.then_some(outcome.stdout)
    });
    assert!(
        said.contains(&format!("WARNING: backup {} is newer", store.newest(&nodes))),
        "{said}"
    );
    let better = store.newest(&nodes);
    nodes.run("cluster recover --lost 2,3 --yes");
    let said = nodes.run("backup create");
    assert!(
        said.contains(&format!("held until `quorate backup release {better}`")),
        "{said}"
    );
}

#[test]
#[ignore = "long: make test-long"]
fn a_quiet_cluster_recovers_from_the_backup_that_it_was_restored_from() {
    let store = Store::directory();
    let mut runbook = Runbook::read("A majority of the disks is lost", &store);
    let original = store.nodes(&[]).bootstrapped(1, 1);
    write(&original, 1, "api", 10);
    original.run("backup create");
    let mut nodes = store
        .nodes(&[&format!("--restore-from={}", store.url)])
        .bootstrapped(3, 1);
    write(&original, 1, "foreign", 10);
    original.run("backup create");
    lose_nodes_2_and_3(&mut nodes, &mut runbook);
    nodes.run(&runbook.next());
    write(&nodes, 1, "afterwards", 1);
    assert_eq!(
        [samples(&nodes, 1, "api"), samples(&nodes, 1, "foreign")],
        [10.0, 0.0]
    );
}

#[test]
fn a_lost_site_is_restored_from_a_scheduled_backup() {
    let store = Store::directory();
    let mut runbook = Runbook::read("Restore a backup", &store);
    let lost = store.nodes(&["--backup-interval=1s"]).bootstrapped(1, 1);
    write(&lost, 1, "api", 10);
    wait_until("a backup with all samples", || {
        let listed = lost.try_run(&format!("backup list --json {}", store.flag()));
        listed.stdout.contains("\"samples\":320")
    });
    drop(lost);

    let nobody = Nodes::new(&[]);
    assert!(nobody.run(&runbook.next()).contains("schedule"));
    nobody.run(&runbook.next());
    let server = runbook.next();
    let flags: Vec<String> = server.split(' ').skip(1).map(String::from).collect();
    let mut nodes = Nodes::new(&flags).bootstrapped(3, 3);
    assert_contains!(nodes.run(&runbook.next()), "is quiet");
    nodes.run(&runbook.next());
    nodes.assert_refused("backup create", "backup take-over");
    runbook.run_rest(&nodes);
    write(&nodes, 1, "later", 10);
    // The flag that restored the backup does no harm at the next start.
    nodes.kill(1);
    nodes.restart(1);
    assert_eq!(
        [samples(&nodes, 1, "api"), samples(&nodes, 1, "later")],
        [10.0; 2]
    );
}

#[test]
fn a_wrong_deletion_is_undone() {
    let store = Store::directory();
    let mut runbook = Runbook::read("Undo a deletion", &store);
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    write(&nodes, 1, "api", 100);
    write(&nodes, 1, "other", 10);
    let labels = [
        ("__name__", "noise"),
        ("__start_timestamp__", "ms"),
        ("job", "api"),
        ("instance", "0"),
    ];
    let start = Sample {
        timestamp: now_ms(),
        value: 1.0,
    };
    assert_eq!(
        remote_write(nodes.http(1), vec![series(&labels, vec![start], Vec::new())]).0,
        204
    );
    let checksums = nodes.equal_checksums(1);
    assert_eq!(delete(&nodes, "api", false).0, 204);
    let before = store.newest(&nodes);
    nodes.run("cluster limits set retention=7d --yes");
    assert_eq!(samples(&nodes, 1, "api"), 0.0);

    let listed = nodes.run(&runbook.next());
    assert_contains!(listed, "{job='api'}", "retention");
    let export = runbook.next().replace("20261228T084500.123Z", &before);
    assert_contains!(nodes.run(&export), "3201 samples");
    assert_eq!(nodes.equal_checksums(1), checksums);
}
