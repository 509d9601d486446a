//! Nodes start with and without their volumes.

use std::fs;

use crate::backup::{samples, write};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, get, wait_for};

/// Restarts nodes, and swaps the data directory of each with a second directory, which is empty at first.
fn swap_disks(nodes: &mut Nodes, ids: &[u64]) {
    for &id in ids {
        if nodes.is_running(id) {
            nodes.kill(id);
        }
    }
    for &id in ids {
        let mounted = nodes.data_dir(id);
        let [other, aside] = ["other", "aside"].map(|name| mounted.with_extension(name));
        fs::create_dir_all(&other).unwrap();
        for (from, to) in [(&mounted, &aside), (&other, &mounted), (&aside, &other)] {
            fs::rename(from, to).unwrap();
        }
        nodes.start_again(id);
    }
}

/// Waits until a node reports this reason for not being ready, and returns its whole message.
fn await_reason(nodes: &Nodes, id: u64, reason: &str) -> String {
    wait_for(reason, || {
        Some(nodes.readiness(id)?.1).filter(|said| said.contains(reason))
    })
}

/// Checks IDS-10.
#[test]
fn an_empty_node_waits_while_it_had_the_only_copy() {
    let mut nodes = Nodes::new(&[]).bootstrapped(3, 1);
    write(&nodes, 1, "api", 10);
    swap_disks(&mut nodes, &[2]);
    await_reason(&nodes, 2, "no quorum without the data that node 2 had");
    swap_disks(&mut nodes, &[2]);
    nodes.await_all_ready();
    assert_eq!(samples(&nodes, 1, "api"), 10.0);

    swap_disks(&mut nodes, &[2]);
    let said = await_reason(&nodes, 2, "no quorum without");
    let advised = said.split('`').nth(1).unwrap().strip_prefix("quorate ").unwrap();
    nodes.assert_refused(advised, "--no-backup");
    let done = nodes.run(&advised.replace("--dry-run", "--no-backup --yes"));
    assert_contains!(done, "node 2 runs without its data");
    assert_eq!(nodes.await_exit(2).0.code(), Some(3));
    write(&nodes, 1, "later", 1);
}

#[test]
#[ignore = "long: make test-long"]
fn a_disk_that_was_replaced_rejoins_by_itself() {
    let mut nodes = Nodes::bootstrap(3);
    write(&nodes, 1, "api", 10);
    swap_disks(&mut nodes, &[2]);
    nodes.await_all_ready();
    write(&nodes, 1, "later", 10);
    swap_disks(&mut nodes, &[2]);
    nodes.await_all_ready();
    nodes.equal_checksums(3);
    nodes.kill(1);
    write(&nodes, 2, "last", 10);
    assert_eq!(
        ["api", "later", "last"].map(|job| samples(&nodes, 2, job)),
        [10.0; 3]
    );
}

/// Checks IDS-8 and IDS-9.
#[test]
#[ignore = "long: make test-long"]
fn emptied_initial_nodes_never_pass_for_the_cluster_with_the_data() {
    let mut nodes = Nodes::bootstrap(3);
    write(&nodes, 1, "api", 10);
    nodes.join(4);
    // Node 3 stays down at first. If all three nodes came back before node 4 noticed their absence, they would
    // bootstrap a new cluster and then yield to the old cluster, as they do below.
    nodes.kill(3);
    swap_disks(&mut nodes, &[1, 2]);
    await_reason(&nodes, 1, "node 4 at");
    swap_disks(&mut nodes, &[3]);
    await_reason(&nodes, 3, "node 4 at");
    assert!(!nodes.data_dir(1).join("IDENTITY").exists());

    nodes.kill(4);
    nodes.await_all_ready();
    write(&nodes, 1, "astray", 1);
    nodes.start_again(4);
    for id in 1..=3 {
        await_reason(&nodes, id, "has bootstrapped a second cluster");
        let query = |read| {
            get(
                nodes.http(id),
                "/api/v1/query",
                &[("query", "noise"), ("read", read)],
            )
            .0
        };
        assert_eq!(["linearizable", "bounded", "local"].map(query), [503, 503, 200]);
    }

    let store = tempfile::tempdir().unwrap();
    let to = format!("--to={} --endpoint={}", store.path().display(), nodes.grpc(1));
    let refused = nodes.try_run(&format!("backup create --take-over {to}"));
    assert_contains!(refused.stderr, "second cluster");
    nodes.kill(4);
    await_reason(&nodes, 1, "YIELDED on each of its nodes");
    nodes.start_again(4);

    // The nodes come back one at a time, so that the second cluster has the majority at first.
    for id in 1..=3 {
        swap_disks(&mut nodes, &[id]);
        wait_for("the start of a node", || nodes.readiness(id));
    }
    nodes.await_all_ready();
    assert_eq!(samples(&nodes, 4, "api"), 10.0);
}

#[test]
fn the_key_forbids_a_bootstrap() {
    let mut nodes = Nodes::new(&[]);
    nodes.start_initial_members(3, 3, |id| vec![format!("--allow-bootstrap={}", id != 3)]);
    for id in 1..=3 {
        await_reason(&nodes, id, "node 3 is empty and its allow_bootstrap is false");
        assert!(!nodes.data_dir(id).join("IDENTITY").exists());
    }
}
