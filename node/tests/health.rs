//! `quorate cluster status --check`, and the metrics of links and leaders, while nodes die.

use serde_json::{Value, json};

use crate::support::nodes::Nodes;
use crate::support::{get, wait_for, wait_until};

/// Waits until the check finds problems of exactly these kinds, and returns the field `health`.
fn await_problems(nodes: &Nodes, kinds: &[&str]) -> Value {
    wait_for(&format!("the problems {kinds:?}"), || {
        let outcome = nodes.try_run("cluster status --check --json");
        let health = serde_json::from_str::<Value>(&outcome.stdout).ok()?["health"].take();
        assert_eq!(health["healthy"], outcome.is_success, "{health}");
        let found = health["problems"]
            .as_array()?
            .iter()
            .map(|problem| &problem["kind"]);
        found.eq(kinds).then_some(health)
    })
}

#[test]
fn the_check_passes_only_while_nothing_is_wrong() {
    let mut nodes = Nodes::bootstrap(3);
    assert_eq!(await_problems(&nodes, &[])["healthy"], true);
    let metrics = |nodes: &Nodes| get(nodes.http(1), "/metrics", &[]).1;
    wait_until("a link that is up", || {
        metrics(&nodes).contains("quorate_link_up{from=\"1\",to=\"3\"} 1")
    });

    nodes.kill(3);
    let health = await_problems(&nodes, &["node_down"]);
    assert_eq!(
        (&health["problems"][0]["nodes"], &health["links"]),
        (&json!([3]), &json!([]))
    );
    let outcome = nodes.try_run("cluster status --check");
    assert!(
        !outcome.is_success && outcome.stdout.contains("Node 3 is unreachable"),
        "{}",
        outcome.stdout
    );
    // Without `--check`, the exit status must be 0 despite the problem, because scripts rely on that.
    nodes.run("cluster status");
    wait_until("a link that is down", || {
        metrics(&nodes).contains("quorate_link_up{from=\"1\",to=\"3\"} 0")
    });

    nodes.kill(2);
    await_problems(&nodes, &["no_leader", "node_down", "node_down", "node_not_ready"]);
    wait_until("metrics without a leader", || {
        !metrics(&nodes).contains("quorate_group_leader_node{")
    });

    nodes.start_again(2);
    nodes.restart(3);
    await_problems(&nodes, &[]);
}
