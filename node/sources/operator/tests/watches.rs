//! Watches that fail, or are left out.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{self, custom, pod, pod_monitor};

/// A node that has found the pod `a`, and watches for more.
fn start() -> (ApiServer, Node) {
    let server = ApiServer::start();
    server.put(&pod("shop/a", &json!({}), "192.0.2.1"));
    server.put(&pod_monitor("shop/all", json!({}), json!({})));
    let node = Node::start(&server, &[("*", "default")], |_| {});
    await_eq(|| node.pods("default", ""), ["a"]);
    await_eq(|| server.watches().len(), 7);
    (server, node)
}

fn lists_of_pods(server: &ApiServer) -> usize {
    server
        .lists()
        .iter()
        .filter(|path| path.ends_with("/pods"))
        .count()
}

#[test]
fn a_watch_goes_on_after_a_passing_failure_without_a_list() {
    let (server, node) = start();
    server.answer("pods", 503);
    node.await_problem("default", "can't watch /api/v1/pods");
    server.put(&pod("shop/b", &json!({}), "192.0.2.2"));
    server.answer("pods", 200);
    await_eq(|| node.pods("default", ""), ["a", "b"]);
    await_eq(|| node.metric("quorate_operator_failures"), Some(0));
    assert_eq!(lists_of_pods(&server), 1);
}

#[test]
fn a_busy_server_gets_the_same_watch_again_after_its_retry_after() {
    let run = |status| {
        let (server, _node) = start();
        server.set_retry_after(2);
        server.answer("pods", status);
        await_eq(|| server.watch_requests("pods").len() >= 3, true);
        let requests = server.watch_requests("pods");
        assert!(
            requests[2].0 - requests[1].0 >= Duration::from_secs(2),
            "{status}"
        );
        assert_eq!(
            (requests[2].1, lists_of_pods(&server)),
            (requests[0].1, 1),
            "{status}"
        );
    };
    std::thread::scope(|scope| {
        scope.spawn(|| run(429));
        scope.spawn(|| run(500));
    });
}

/// Starts a server that ends each watch of pods right after sending `body`, and a node that uses this server.
fn start_with_short_watches(body: &str) -> (ApiServer, Node) {
    let server = ApiServer::start();
    server.shorten_watches("pods", body);
    server.put(&pod_monitor("shop/all", json!({}), json!({})));
    let node = Node::start(&server, &[("*", "default")], |_| {});
    await_eq(|| server.watch_requests("pods").len() >= 2, true);
    (server, node)
}

#[test]
fn a_watch_resumes_at_its_last_bookmark() {
    let bookmark = json!({"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "77"}}});
    let (server, _node) = start_with_short_watches(&format!("{bookmark}\n"));
    assert_eq!(
        (server.watch_requests("pods")[1].1, lists_of_pods(&server)),
        (77, 1)
    );
}

#[test]
fn watches_that_end_at_once_are_repeated_ever_more_slowly_and_then_replaced_by_a_list() {
    let (server, node) = start_with_short_watches("");
    server.put(&pod("shop/a", &json!({}), "192.0.2.1"));
    await_eq(|| node.pods("default", ""), ["a"]);
    let requests = server.watch_requests("pods");
    assert!(requests[2].0 - requests[1].0 >= Duration::from_millis(1_600));
    assert_eq!(lists_of_pods(&server), 2);
}

/// Checks SCR-3.
#[test]
fn a_node_that_has_never_listed_the_monitors_counts_as_worse_than_one_that_has() {
    let failing = |node: &Node| node.scraper.discovery_health().failing();
    let (server, running) = start();
    server.answer("servicemonitors", 404);
    await_eq(|| failing(&running).weight(), 0);
    for plural in ["pods", "podmonitors", "prometheusrules"] {
        server.answer(plural, 503);
    }
    let restarted = Node::start(&server, &[("*", "default")], |_| {});
    assert!(failing(&restarted).unread > 0);
    await_eq(|| failing(&running).stale, 3);
    assert!(failing(&restarted).weight() > failing(&running).weight());
    for plural in ["pods", "podmonitors", "prometheusrules"] {
        server.answer(plural, 200);
    }
    await_eq(
        || [&running, &restarted].map(|node| failing(node).weight()),
        [0, 0],
    );
    await_eq(|| restarted.pods("default", ""), ["a"]);
}

#[test]
fn watches_that_keep_ending_in_errors_are_reported_and_listed_ever_more_slowly() {
    let run = |code, words| {
        let (server, node) = start();
        let began = Instant::now();
        server.end_watches("pods", code);
        node.await_problem("default", words);
        await_eq(|| lists_of_pods(&server) >= 4, true);
        // The pauses are at least 0.8, 1.6 and 3.2 seconds.
        assert!(began.elapsed() >= Duration::from_millis(5_600));
        assert_eq!(node.pods("default", ""), ["a"]);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| run(410, "the watch has expired"));
        scope.spawn(|| run(500, "the error code 500"));
    });
}

#[test]
fn a_404_is_a_failure_unless_a_definition_may_be_missing() {
    let (server, node) = start();
    for plural in ["pods", "podmonitors", "servicemonitors"] {
        server.answer(plural, 404);
    }
    node.await_problem("default", "doesn't know the kind ServiceMonitor");
    node.await_problem("default", "can't watch /api/v1/pods");
    node.await_problem(
        "default",
        "can't watch /apis/monitoring.coreos.com/v1/podmonitors",
    );
    assert_eq!(node.metric("quorate_operator_failures"), Some(2));
}

#[test]
fn only_the_kubelets_are_found_in_a_namespace_without_a_watch() {
    let server = ApiServer::start();
    server.put(&objects::node("n1", "192.0.2.1", "True"));
    for app in ["kubelet", "kube-dns"] {
        let spec = json!({
            "selector": {"matchLabels": {"k8s-app": app}}, "namespaceSelector": {"matchNames": ["kube-system"]},
            "endpoints": [{"port": "https-metrics"}],
        });
        server.put(&custom("ServiceMonitor", &format!("monitoring/{app}"), spec));
    }
    let node = Node::start(&server, &[("*", "default")], |config| {
        config.operator.watched_namespaces.0 = vec!["monitoring".into()];
    });
    await_eq(|| node.targets("default", "").len(), 1);
    node.await_problem(
        "default",
        "kube-dns: spec.namespaceSelector.matchNames: nothing is found",
    );
    assert_eq!(node.problems("default").len(), 1);
}

#[test]
fn a_selector_that_matches_nothing_and_a_mapped_namespace_without_a_watch_are_named() {
    let server = ApiServer::start();
    server.answer("servicemonitors", 404);
    let node = Node::start(&server, &[("shop", "a"), ("pay", "b")], |config| {
        config.operator.selector = "release=x".into();
        config.operator.watched_namespaces.0 = vec!["shop".into()];
    });
    node.await_problem(
        "a",
        "in operator.watched_namespaces matches operator.selector=release=x",
    );
    node.await_problem(
        "b",
        "namespace pay are not used: it is in operator.namespaces, but",
    );

    let mut monitor = pod_monitor("shop/m", json!({}), json!({}));
    monitor["metadata"]["labels"] = json!({"release": "x"});
    server.put(&monitor);
    await_eq(
        || node.problems("a").iter().any(|it| it.contains("operator.")),
        false,
    );
}
