//! Prometheus's client pushes groups to three nodes.

use serde_json::{Value, json};

use super::script::{SMALL_REQUESTS, Script, pad_series};
use super::value;
use crate::support::{Cluster, agent, get, now_ms, wait_for, wait_until};

fn data(address: &str, path: &str) -> Value {
    wait_for(path, || {
        get(address, path, &[])
            .1
            .parse::<Value>()
            .unwrap()
            .get("data")
            .cloned()
    })
}

fn post(address: &str, path: &str, body: &str) -> u16 {
    crate::support::post(address, &format!("/metrics/job/{path}"), &[], body).0
}

/// Checks PGW-1.
#[test]
fn groups_outlive_a_node_and_end_when_they_should() {
    const METRICS: usize = 24;
    let Some((mut jobs, _)) = Script::start("jobs.py", &[]) else {
        return;
    };
    let settings = [
        ("QUORATE_PUSHGATEWAY_INTERVAL", "2s"),
        ("QUORATE_WRITE_REQUEST_TIMEOUT", "60s"),
    ];
    let cluster = Cluster::temporary(3, &settings);
    let together =
        (0..METRICS).map(|at| json!(["POST", cluster.http(at % 3), "shared", {format!("m{at}"): 1}]));
    jobs.ask(&together.collect());
    jobs.ask(&json!(
        ["replaced", "deleted"].map(|job| json!(["PUT", cluster.http(0), job, {"a": 1, "b": 2}]))
    ));
    // The leader of the meta group is the node that rewrites the pushed groups.
    let leads = |node: &usize| {
        get(cluster.http(*node), "/metrics", &[])
            .1
            .contains(&format!("quorate_group_leader_node{{group=\"0\"}} {}", node + 1))
    };
    let victim = wait_for("a leader", || (0..3).find(leads));
    cluster.kill(victim);
    let [one, other] = [1, 2].map(|step| cluster.http((victim + step) % 3));
    // The client doesn't resend, so the nodes have to hold these requests until the elections are over.
    jobs.ask(&json!([["PUT", one, "replaced", {"a": 4}], ["DELETE", other, "deleted", {}]]));
    assert_eq!(post(one, "brief?ttl=1s", "brief 7\n"), 200);
    assert_eq!(post(one, "wrong", "a 1 1000\n"), 400);
    let changed_s = now_ms() as f64 / 1_000.0;
    let check = || {
        for (query, expected) in [
            (r#"sum({__name__=~"a|b", path="/var/tmp", instance=""})"#, 4.0),
            (r#"absent({job="deleted"})"#, 1.0),
            ("count(push_failure_time_seconds > push_time_seconds)", 1.0),
            ("max_over_time(brief[1h])", 7.0),
        ] {
            assert_eq!(value(other, query, 0.0), expected, "{query}");
        }
    };
    check();
    let groups = wait_for("the end of a group", || {
        Some(data(other, "/api/v1/metrics")).filter(|groups| groups[3].is_null())
    });
    assert_eq!(groups[1]["labels"], json!({"job": "shared", "path": "/var/tmp"}));
    assert_eq!(
        [0, 1, 2].map(|at| groups[at]["last_push_successful"] == true),
        [false, true, true]
    );
    for name in (0..METRICS).map(|at| format!("m{at}")) {
        assert!(groups[1][&name].is_object(), "{name} is lost");
        value(other, &format!("timestamp({name})"), changed_s);
    }
    value(other, r#"absent({job="brief"})"#, 1.0);
    value(other, "timestamp(a)", changed_s);
    check();
    assert_eq!(data(other, "/api/v1/metadata")["a"][0]["help"], "What a job did");
}

#[test]
fn metrics_expire_while_pushes_are_refused() {
    let cluster = Cluster::temporary(1, &[("QUORATE_WRITE_REQUEST_TIMEOUT", "60s")]);
    let address = cluster.http(0);
    assert_eq!(post(address, "brief?ttl=1s", "brief 7\n"), 200);
    wait_until("the end of the metric", || {
        assert_eq!(post(address, "brief", "brief 7 1000\n"), 400);
        data(address, "/api/v1/metrics")[0]["brief"].is_null()
    });
    value(address, "absent(brief)", 1.0);
}

#[test]
fn a_group_beyond_a_lowered_limit_stops_no_other_and_can_end() {
    let dir = tempfile::tempdir().unwrap();
    let mut settings = vec![("QUORATE_WRITE_REQUEST_TIMEOUT", "60s")];
    let cluster = Cluster::start_with(dir.path(), 1, &settings);
    // After the restart below, the large groups exceed the lowered size limit of a request. The padding makes even
    // their stale markers too large for one write.
    pad_series(&cluster, dir.path());
    let large = Vec::from_iter((0..100).map(|at| format!("large{{at=\"{at:01000}\"}} 1\n"))).concat();
    assert_eq!(post(cluster.http(0), "deleted?ttl=1h", &large), 200);
    assert_eq!(post(cluster.http(0), "expires", &large), 200);
    assert_eq!(post(cluster.http(0), "remains?ttl=1h", "small 1\n"), 200);
    cluster.stop();
    settings.extend(SMALL_REQUESTS);
    settings.extend([
        ("QUORATE_PUSHGATEWAY_INTERVAL", "2s"),
        ("QUORATE_PUSHGATEWAY_TTL", "1s"),
    ]);
    let cluster = Cluster::start_with(dir.path(), 1, &settings);
    let address = cluster.http(0);
    value(address, "timestamp(small)", now_ms() as f64 / 1_000.0);
    value(address, r#"absent({job="expires"})"#, 1.0);
    assert_eq!(value(address, "count(large)", 100.0), 100.0);
    let deleted = agent()
        .delete(format!("http://{address}/metrics/job/deleted"))
        .call();
    assert_eq!(deleted.unwrap().status(), 202);
    value(address, "absent(large)", 1.0);
    let metrics = wait_for("the removal of both groups", || {
        Some(get(address, "/metrics", &[]).1).filter(|text| text.contains("quorate_pushgateway_groups 1\n"))
    });
    assert!(!metrics.contains("quorate_pushgateway_failed_rounds_total 0\n"));
}
