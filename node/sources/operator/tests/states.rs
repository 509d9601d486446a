//! The states of Nodes, pods and claims as metrics.

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{node, object, pod};

fn start(server: &ApiServer) -> Node {
    Node::start(server, &[], |config| config.operator.store_events = true)
}

fn states(node: &Node) -> Vec<String> {
    let metrics = node.metrics();
    let series = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("quorate_kubernetes_"));
    let series = series.filter(|line| !line.starts_with("states_current"));
    series.map(|line| line.replace('"', "")).collect()
}

fn pending(name: &str, reason: &str) -> Value {
    let conditions = json!([{"type": "PodScheduled", "status": "False", "reason": reason}]);
    object(
        "Pod",
        name,
        &json!({}),
        json!({"status": {"phase": "Pending", "conditions": conditions}}),
    )
}

fn claim(name: &str, modes: &[&str]) -> Value {
    object(
        "PersistentVolumeClaim",
        name,
        &json!({}),
        json!({"spec": {"accessModes": modes}}),
    )
}

#[test]
fn only_an_object_in_an_unusual_state_has_a_series() {
    let server = ApiServer::start();
    let mut drained = node("n2", "192.0.2.2", "Unknown");
    drained["spec"] = json!({"unschedulable": true});
    let waiting = pending("shop/waiting", "Unschedulable");
    for object in [
        &node("n1", "192.0.2.1", "Unknown"),
        &drained,
        &node("n3", "192.0.2.3", "True"),
        &pod("shop/cart", &json!({}), "192.0.2.9"),
        &waiting,
        &pending("shop/queued", "SchedulingGated"),
        &claim("shop/models", &["ReadOnlyMany"]),
        &claim("shop/db", &["ReadOnlyMany", "ReadWriteOnce"]),
    ] {
        server.put(object);
    }
    let follower = start(&server);
    let expected = [
        "node_not_ready{node=n1,planned=false} 1",
        "node_not_ready{node=n2,planned=true} 1",
        "pod_on_node_not_ready{namespace=shop,pod=cart,node=n1} 1",
        "pod_not_scheduled{namespace=shop,pod=waiting} 1",
        "claim_read_only{namespace=shop,persistentvolumeclaim=models} 1",
    ];
    await_eq(|| states(&follower), expected);

    // A cordon makes the Node's outage planned only when no application pod is left on the Node.
    let mut cordoned = node("n1", "192.0.2.1", "Unknown");
    cordoned["spec"] = drained["spec"].clone();
    server.put(&cordoned);
    let mut of_daemon_set = pod("shop/cart", &json!({}), "192.0.2.9");
    of_daemon_set["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet"}]);
    server.put(&of_daemon_set);
    await_eq(
        || states(&follower).remove(0),
        "node_not_ready{node=n1,planned=true} 1",
    );
    server.put(&pod("shop/cart", &json!({}), "192.0.2.9"));
    await_eq(|| states(&follower).remove(0), expected[0]);

    server.put(&node("n1", "192.0.2.1", "True"));
    server.delete(&waiting);
    await_eq(|| states(&follower), [expected[1], expected[4]]);
}

#[test]
fn a_preempted_node_is_planned_unless_a_pod_waits_for_it() {
    let server = ApiServer::start();
    let put = |spec: Value, owner: &str| {
        let mut stopped = node("n1", "192.0.2.1", "Unknown");
        stopped["spec"] = spec;
        server.put(&stopped);
        let mut left = pod("shop/cart", &json!({}), "192.0.2.9");
        left["metadata"]["ownerReferences"] = json!([{"kind": owner}]);
        server.put(&left);
    };
    let preempted = json!({"taints": [{"key": "cloud.google.com/impending-node-termination"}]});
    let follower = start(&server);
    for (spec, owner, is_planned) in [
        (preempted.clone(), "ReplicaSet", true),
        (preempted.clone(), "StatefulSet", false),
        (preempted, "Job", true),
        (json!({"unschedulable": true}), "ReplicaSet", false),
    ] {
        put(spec, owner);
        let expected = [
            format!("node_not_ready{{node=n1,planned={is_planned}}} 1"),
            "pod_on_node_not_ready{namespace=shop,pod=cart,node=n1} 1".to_owned(),
        ];
        await_eq(|| states(&follower), expected);
    }
}

#[test]
fn beyond_the_limit_each_namespace_keeps_its_share_and_a_warning_says_so() {
    let server = ApiServer::start();
    for number in 0..4_999 {
        server.put(&pending(&format!("batch/job-{number}"), "Unschedulable"));
    }
    server.put(&pending("shop/cart", "Unschedulable"));
    let node = start(&server);
    await_eq(|| states(&node).len(), 5_000);
    assert_eq!(node.problems("default"), [""; 0]);
    server.put(&pending("batch/one-more", "Unschedulable"));
    node.await_problem("default", "has only 5000 of its series");
    let kept = states(&node);
    assert_eq!(kept.len(), 5_000);
    assert!(kept.iter().any(|series| series.contains("pod=cart")));
}

#[test]
fn a_role_that_was_written_for_events_alone_is_no_failure() {
    let server = ApiServer::start();
    for plural in ["nodes", "pods", "persistentvolumeclaims"] {
        server.answer(plural, 403);
    }
    let node = start(&server);
    await_eq(|| node.problems("default").len(), 3);
    node.await_problem(
        "default",
        "lacks `list` and `watch` for /api/v1/persistentvolumeclaims",
    );
    assert_eq!(node.metric("quorate_operator_failures"), Some(0));
}

#[test]
fn own_metrics_that_are_too_rare_for_the_alerts_give_a_warning() {
    let node = Node::start(&ApiServer::start(), &[], |config| {
        config.operator.store_events = true;
        config.own_metrics_interval = std::time::Duration::from_secs(31);
    });
    node.await_problem("default", "set own_metrics_interval to at most 30s");
}

#[test]
fn states_outlast_an_outage_and_say_that_they_are_old_but_end_with_the_permission() {
    let server = ApiServer::start();
    let mut cordoned = node("n1", "192.0.2.1", "Unknown");
    cordoned["spec"] = json!({"unschedulable": true});
    server.put(&cordoned);
    let node = start(&server);
    let is_current = || node.metric("quorate_kubernetes_states_current");
    await_eq(is_current, Some(1));
    let planned = ["node_not_ready{node=n1,planned=true} 1"];
    await_eq(|| states(&node), planned);
    server.answer("pods", 503);
    await_eq(is_current, Some(0));
    assert_eq!(states(&node), planned);

    // Without the list of pods, it is unknown whether the Node is drained.
    server.answer("pods", 403);
    await_eq(|| states(&node), ["node_not_ready{node=n1,planned=false} 1"]);
    server.answer("nodes", 403);
    await_eq(|| states(&node), [""; 0]);
}
