//! Tests that targets are owned by nodes whose discovery has found them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::support::nodes::Nodes;
use crate::support::{own_metric, wait_until};

const TARGETS: usize = 24;

/// Checks SCR-3. Discovery fails on all nodes. The restarted node then knows no targets, while the others keep the
/// targets that they found earlier.
#[test]
#[ignore = "long: make test-long"]
fn a_node_that_restarts_while_discovery_is_down_owns_no_targets() {
    static IS_DOWN: AtomicBool = AtomicBool::new(false);
    static SCRAPES: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());
    let exporter = serve(|path, _| {
        *SCRAPES.lock().entry(path.into()).or_default() += 1;
        (200, "text/plain", "a 1\n".into())
    });
    let discovery = serve(move |_, _| {
        let group = |n| json!({"targets": [exporter], "labels": {"instance": format!("i{n}"), "__metrics_path__": format!("/{n}")}});
        let status = if IS_DOWN.load(Ordering::SeqCst) { 503 } else { 200 };
        (
            status,
            "application/json",
            Value::from_iter((0..TARGETS).map(group)).to_string(),
        )
    });
    let await_scrapes = |count: u32| {
        SCRAPES.lock().clear();
        wait_until(&format!("{count} scrapes of each target"), || {
            SCRAPES
                .lock()
                .values()
                .filter(|scrapes| **scrapes >= count)
                .count()
                == TARGETS
        });
    };
    let mut nodes = Nodes::bootstrap(3);
    let job = format!(
        "{{job_name: j, scrape_interval: 1s, http_sd_configs: [{{url: 'http://{discovery}', refresh_interval: 1s}}]}}"
    );
    nodes.apply("scrape apply", &format!("scrape_configs: [{job}]"));
    await_scrapes(2);

    IS_DOWN.store(true, Ordering::SeqCst);
    nodes.stop(3);
    nodes.restart(3);
    // Wait long enough to see a wrong transfer: twenty scrapes take much longer than leadership would need to return to
    // the restarted node.
    await_scrapes(20);

    IS_DOWN.store(false, Ordering::SeqCst);
    wait_until("targets on the restarted node", || {
        own_metric(nodes.http(3), "quorate_scrape_targets") > 0.0
    });
}

/// Checks SCR-2. The old targets stay for a while, because another node may be able to read the new source and take
/// them over.
#[test]
#[ignore = "long: make test-long"]
fn targets_stay_for_a_while_if_their_new_source_fails() {
    static FAILURES: Mutex<u32> = Mutex::new(0);
    let node = Node::start(&[]);
    let target = serve(|_, _| (200, "text/plain", "a 1\n".into()));
    let server = serve(|_, _| {
        *FAILURES.lock() += 1;
        (503, "text/plain", String::new())
    });
    let apply = |source: String| {
        node.apply(&format!(
            "scrape_configs: [{{job_name: j, scrape_interval: 1s, {source}}}]"
        ))
    };
    apply(format!("static_configs: [{{targets: ['{target}']}}]"));
    node.await_words("scrape targets", "1 up");
    apply(format!(
        "http_sd_configs: [{{url: 'http://{server}', refresh_interval: 100ms}}]"
    ));
    wait_until("failures of the new source", || *FAILURES.lock() >= 5);
    assert_eq!(own_metric(node.http(), "quorate_scrape_targets"), 1.0);
    node.await_words("scrape targets", "HTTP status 503");
    wait_until("the target's removal", || {
        own_metric(node.http(), "quorate_scrape_targets") == 0.0
    });
}
