//! The commands of the guides on adding nodes, removing nodes and healing, with real processes under load.

mod advice;
mod continuity;
mod scrub;

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::Stdio;

use quorate_test_support::process::{self, KillOnDrop};
use rustix::process::Signal;
use serde_json::json;

use crate::support::load::Load;
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, wait_for, wait_until};

/// Waits until the healing of a node is blocked with a message that contains `reason`.
fn await_blocked(nodes: &Nodes, id: u64, reason: &str) {
    wait_for(&format!("healing that is blocked by {reason:?}"), || {
        let page = data(nodes.http(3), "/api/v1/status/membership", &[]);
        let mut members = page["members"].as_array().unwrap().iter();
        let healing = &members.find(|member| member["id"] == id)?["healing"];
        let is_blocked = healing["state"] == "blocked" && healing["message"].as_str()?.contains(reason);
        (is_blocked && nodes.run("cluster status").contains(reason)).then_some(())
    });
}

fn refuses_what_cannot_work(nodes: &Nodes) {
    nodes.assert_refused("cluster remove 3", "replicas of node 3 can't be moved");
    nodes.assert_refused("cluster resize 2 --dry-run", "replicas of node 3 can't be moved");
    nodes.assert_refused("cluster resize 4", "only 3 nodes");
    nodes.assert_refused("cluster drain 9", "node 9 is not a member");
    nodes.assert_refused("cluster set replication_factor=1", "--yes");
    nodes.assert_refused("cluster set --node 1 weight=0", "weight");
    nodes.assert_refused("cluster maintenance 1 --for 31d", "at most 30 days");
    assert_eq!(nodes.member(3)["state"], "active");
}

#[test]
fn a_node_joins_one_leaves_and_one_that_dies_is_replaced() {
    let mut nodes = Nodes::bootstrap(3);
    let load = Load::start(nodes.endpoints());
    nodes.await_voters(&[1, 2, 3]);
    refuses_what_cannot_work(&nodes);

    nodes.join(4);
    nodes.run("cluster rebalance");
    wait_until("a replica on node 4", || nodes.member(4)["replicas"] != 0);

    let plan = nodes.run("cluster drain 1 --dry-run");
    assert_contains!(plan, "drain", "nothing was changed");
    assert_eq!(nodes.member(1)["state"], "active");
    assert_eq!(nodes.run("cluster drain 1"), "Drained node 1.\n");
    nodes.await_voters(&[2, 3, 4]);
    // The command is given only the address of the node that it removes.
    nodes.run(&format!("cluster remove 1 --endpoint {}", nodes.grpc(1)));
    let (status, log) = nodes.await_exit(1);
    assert!(
        status.code() == Some(3) && log.contains("was removed"),
        "{status}"
    );
    assert_contains!(log, "stopping, because this node was removed");
    let is_logged_as_error = |line: &str| line.contains("ERROR") && line.contains("was removed");
    assert!(!log.lines().any(is_logged_as_error), "{log}");
    nodes.run("cluster remove 1");

    nodes.run("cluster maintenance 2 --for 1h");
    nodes.run("cluster set replace_after=5s");
    nodes.kill(2);
    await_blocked(&nodes, 2, "maintenance");
    nodes.run("cluster maintenance 2 --end");
    // With three replicas on three nodes, there is no node to move a replica to.
    await_blocked(&nodes, 2, "add or undrain a node");
    nodes.join(5);
    nodes.await_voters(&[3, 4, 5]);
    nodes.run("cluster remove 2");
    wait_until("the removal", || nodes.membership()["removed"] == json!([1, 2]));

    load.finish();
    nodes.equal_checksums(3);
    let audit = nodes.run("audit --json");
    for change in [
        "drain node 1",
        "remove node 2",
        "end the maintenance of node 2",
        "replace_after_ms=5000",
    ] {
        assert!(audit.contains(change), "{change} is not in\n{audit}");
    }
    assert!(
        !audit.contains("remove node 3"),
        "a refused change is in\n{audit}"
    );
}

#[test]
#[ignore = "long: make test-long"]
fn one_node_grows_to_three_and_shrinks_again() {
    let mut nodes = Nodes::bootstrap(1);
    let load = Load::start(nodes.endpoints());
    // The replication factor is only a goal. It can be set now, and is reached once there are enough nodes.
    let wished = nodes.try_run("cluster set replication_factor=3");
    assert!(
        wished.is_success && wished.stderr.contains("Blocked"),
        "{}",
        wished.stderr
    );
    nodes.join(2);
    nodes.join(3);
    nodes.await_voters(&[1, 2, 3]);
    load.finish();
    nodes.equal_checksums(3);

    nodes.run("cluster set --node 2 weight=2 zone=b");
    wait_until("the new zone", || nodes.member(2)["zone"] == "b");
    nodes.run("cluster set replication_factor=1 --yes");
    nodes.run("cluster resize 1");
    nodes.await_exit(2);
    nodes.await_exit(3);
    nodes.await_voters(&[1]);
    nodes.equal_checksums(1);
}

#[test]
#[ignore = "long: make test-long"]
fn an_interrupted_drain_goes_on_until_it_is_cancelled() {
    let mut nodes = Nodes::bootstrap(3);
    nodes.join(4);
    nodes.run("cluster rebalance");
    let mut drain = KillOnDrop(
        nodes
            .command("cluster drain 1")
            .stderr(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut stderr = BufReader::new(drain.0.stderr.take().unwrap());
    let mut said = String::new();
    stderr.read_line(&mut said).unwrap();
    assert_contains!(said, "%, left");
    process::send(drain.0.id(), Signal::INT).unwrap();
    stderr.read_to_string(&mut said).unwrap();
    assert!(!drain.0.wait().unwrap().success());
    assert_contains!(said, "quorate cluster undrain 1");

    wait_until("the drain", || nodes.member(1)["state"] == "drained");
    nodes.run("cluster undrain 1");
    wait_until("a replica on node 1", || nodes.member(1)["replicas"] != 0);
}
