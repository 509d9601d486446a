//! What the commands and the nodes say when nodes are down, unreachable or about to be stopped.

use serde_json::{Value, json};

use crate::support::load::Load;
use crate::support::nodes::Nodes;
use crate::support::{agent, assert_contains, free_address, get, wait_until};

/// Runs `cluster can-stop` for these nodes, asserts that it fails, and returns its JSON.
fn refused_stop(nodes: &Nodes, ids: &str) -> Value {
    let outcome = nodes.try_run(&format!("cluster can-stop {ids} --json"));
    assert!(!outcome.is_success, "{}", outcome.stdout);
    serde_json::from_str(&outcome.stdout).unwrap()
}

#[test]
fn a_node_can_be_stopped_only_while_the_others_have_a_quorum() {
    let mut nodes = Nodes::bootstrap(3);
    nodes.await_voters(&[1, 2, 3]);
    let load = Load::start(nodes.endpoints());
    assert_eq!(
        nodes.run("cluster can-stop 1 --wait 1m"),
        "You can stop node 1 now.\n"
    );
    nodes.assert_refused("cluster can-stop 9", "node 9 is not a member");
    let two = refused_stop(&nodes, "1 2");
    assert_eq!(two["groups"].as_array().unwrap().len(), 6, "{two}");

    nodes.stop(3);
    // Entries that still arrive for the node's stopped groups must not be logged as errors.
    assert!(!nodes.log(3).contains("failed to send RaftMsg"));
    nodes.run("cluster can-stop 3 --wait 1m");
    let text = nodes.try_run("cluster can-stop 1").stdout;
    let line = "shard 1 would lose its quorum: 1 of 3 voters would remain; node 3 doesn't respond";
    assert!(text.contains(line), "{text}");
    nodes.start_again(3);
    nodes.run("cluster can-stop 1 --wait 1m");
    load.finish();

    // Node 4 is drained, so it has no voter and would be safe to stop. But once the majority is lost, the node that is
    // asked can't know whether node 4 has got a voter since. So `cluster can-stop` must fail.
    nodes.run("cluster set rebalance=false");
    nodes.join(4);
    nodes.run("cluster drain 4");
    nodes.await_voters(&[1, 2, 3]);
    nodes.kill(2);
    nodes.kill(3);
    let stale = refused_stop(&nodes, "4");
    assert!(
        stale["unknown"].is_string() && stale["groups"] == json!([]),
        "{stale}"
    );
}

#[test]
#[ignore = "long: make test-long"]
fn a_node_that_the_members_cannot_reach_says_so() {
    let mut nodes = Nodes::bootstrap(1);
    let wrong = free_address();
    nodes.start_joining(2, &[format!("--grpc-advertise={wrong}")]);
    // Until it is admitted, a node serves no HTTP.
    wait_until("the admission", || nodes.member(2).is_object());
    let reason = format!("can't reach this node at {wrong}; check grpc_advertise");
    wait_until("the reason", || {
        get(nodes.http(2), "/-/ready", &[]).1.contains(&reason)
    });
    let status = nodes.run("cluster status");
    assert_contains!(status, "The replication factor is 1");
}

#[test]
#[ignore = "long: make test-long"]
fn single_copies_cannot_be_stopped_and_a_blocked_removal_can_be_repeated() {
    let mut nodes = Nodes::new(&[]).bootstrapped(3, 1);
    let needs_node_3 = || {
        let verdict = refused_stop(&nodes, "3");
        let mut groups = verdict["groups"].as_array().unwrap().iter();
        groups.any(|group| group["risk"] == "last_copy" && group["voters"] == json!([3]))
    };
    wait_until("the only copy", needs_node_3);
    nodes.run("cluster set replication_factor=3");
    nodes.await_voters(&[1, 2, 3]);
    nodes.run("cluster can-stop 3 --wait 1m");

    // Write enough data for the moves below to last longer than the test.
    let sample = |_| format!("m{{instance=\"{:x}\"}} 1\n", rand::random::<u128>());
    let url = format!("http://{}/api/v1/import/prometheus", nodes.http(1));
    let written = agent()
        .post(&url)
        .send((0..20_000).map(sample).collect::<String>());
    assert!(written.unwrap().status().is_success());
    nodes.run("cluster set rebalance=false transfer_bytes_per_second=10KB");
    nodes.join(4);
    nodes.run("cluster remove 3 --no-wait");
    nodes.kill(4);
    wait_until("the obstacle", || nodes.membership()["blocked"] != json!([]));
    nodes.run("cluster remove 3 --no-wait");
}
