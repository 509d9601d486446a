//! How soon a change shows in a large cluster, and how much memory that takes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::api_server::ApiServer;
use crate::node::{Node, await_eq};
use crate::objects::{custom, pod, pod_monitor, service};

const MONITORS: usize = 500;
const NAMESPACES: usize = 20;
/// The memory limit for each pod. It covers the objects, the targets and their scrape loops, and holds for any number
/// of pods.
const MAX_BYTES_PER_POD: usize = 24 << 10;
const MAX_BYTES_PER_MONITOR: usize = 256 << 10;

fn resident_bytes() -> usize {
    quorate_test_support::process::status_bytes(std::process::id(), "VmRSS").unwrap() as usize
}

fn name(app: usize) -> String {
    format!("team-{}/app-{app}", app % NAMESPACES)
}

/// Returns a pod with the usual labels, and with a kilobyte of data that doesn't end up in any label.
fn replica(app: usize, at: usize) -> Value {
    let labels = json!({
        "app": format!("app-{app}"), "app.kubernetes.io/name": "application", "app.kubernetes.io/version": "1.2.3",
        "app.kubernetes.io/managed-by": "Helm", "pod-template-hash": "5d59d67564",
    });
    let mut pod = pod(
        &format!("{}-{at}", name(app)),
        &labels,
        &format!("2001:db8::{app:x}:{at:x}"),
    );
    pod["spec"]["containers"][0]["env"] = json!([{"name": "OPTIONS", "value": "x".repeat(1_000)}]);
    pod
}

fn put_service(server: &ApiServer, app: usize, replicas: usize) {
    let pods: Vec<Value> = (0..replicas).map(|at| replica(app, at)).collect();
    let labels = json!({"app": format!("app-{app}")});
    service(&name(app), &labels, &["web"], &pods.iter().collect::<Vec<_>>())
        .iter()
        .for_each(|it| server.put(it));
}

/// Returns the monitor of an app. Every second monitor is a ServiceMonitor and the others are PodMonitors. One in ten
/// selects all namespaces.
fn monitor(monitor: &str, app: usize) -> Value {
    let mut spec = json!({"selector": {"matchLabels": {"app": format!("app-{app}")}}, "namespaceSelector": {"any": app % 20 < 2}});
    if app.is_multiple_of(2) {
        return pod_monitor(monitor, json!({}), spec);
    }
    spec["endpoints"] = json!([{"port": "web"}]);
    custom("ServiceMonitor", monitor, spec)
}

#[test]
#[ignore = "a measurement; QUORATE_TEST_PODS is the number of pods, 10000 by default"]
fn manual_a_change_shows_within_five_seconds() {
    let pods = quorate_test_support::number_from_env("QUORATE_TEST_PODS", 10_000) as usize;
    let server = ApiServer::start();
    let replicas = pods / MONITORS;
    for app in 0..MONITORS {
        (0..replicas).for_each(|at| server.put(&replica(app, at)));
        put_service(&server, app, replicas);
        server.put(&monitor(&name(app), app));
    }
    // Like the monitor of Istio, this monitor selects every pod and drops nearly all of them by relabelling.
    let keep =
        json!({"action": "keep", "sourceLabels": ["__meta_kubernetes_pod_container_name"], "regex": "proxy"});
    let any = json!({"namespaceSelector": {"any": true}});
    server.put(&pod_monitor("mesh/proxies", json!({"relabelings": [keep]}), any));
    let before = resident_bytes();
    let began = Instant::now();
    let unused: Vec<String> = (0..300).map(|at| format!("unused-{at}")).collect();
    let tenants = unused.iter().map(|namespace| (namespace.as_str(), "other"));
    let node = Node::start(
        &server,
        &tenants.chain([("*", "default")]).collect::<Vec<_>>(),
        |_| {},
    );
    let count = || {
        node.scraper
            .targets("default", false)
            .jobs
            .iter()
            .map(|job| job.targets.len())
            .sum::<usize>()
    };
    let mut expected = replicas * MONITORS;
    await_eq(count, expected);
    println!(
        "{expected} targets of {MONITORS} monitors after {:.2?}",
        began.elapsed()
    );

    let mut measure = |what: &str, more: isize, change: &dyn Fn()| {
        let began = Instant::now();
        change();
        expected = expected.strict_add_signed(more);
        await_eq(count, expected);
        println!("{what}: {:.2?}", began.elapsed());
        assert!(began.elapsed() < Duration::from_secs(5));
    };
    measure("a new pod", 1, &|| server.put(&replica(0, replicas)));
    measure("a deleted pod", -1, &|| server.delete(&replica(2, 0)));
    measure("a new pod for the monitor of all pods", 1, &|| {
        let mut proxy = pod("mesh/proxy", &json!({}), "2001:db8:1::1");
        proxy["spec"]["containers"][0]["name"] = "proxy".into();
        server.put(&proxy);
    });
    measure("a new endpoint", 1, &|| {
        server.put(&replica(1, replicas));
        put_service(&server, 1, replicas + 1);
    });
    measure("a new monitor", replicas.cast_signed(), &|| {
        server.put(&monitor("team-4/second", 4))
    });
    measure("a new pod in each of 250 applications", 251, &|| {
        (0..MONITORS)
            .step_by(2)
            .for_each(|app| server.put(&replica(app, replicas + 1)));
    });

    let bytes = resident_bytes().saturating_sub(before);
    println!(
        "{} MiB, {} bytes for each pod; watches: {:?}",
        bytes >> 20,
        bytes / pods,
        server.watches()
    );
    assert_eq!((server.watches().len(), server.lists().len()), (9, 9));
    assert!(bytes < pods * MAX_BYTES_PER_POD + MONITORS * MAX_BYTES_PER_MONITOR);
}
