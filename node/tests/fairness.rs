//! One tenant's reads don't delay those of another, and a tenant's limits on queries hold.

use std::io::Write as _;
use std::net::TcpStream;

use crate::support::nodes::Nodes;
use crate::support::{JSON, exposed_metric, get_with, now_ms, wait_until};
use crate::traces;

/// A query that sorts the windows of each series so often that only the client or the timeout ends it.
const ENDLESS: &str = "sum(quantile_over_time(0.9,quantile_over_time(0.9,load[20m:10ms])[20m:10ms]))";

fn with_flags(flags: &[&str]) -> Nodes {
    let flags = flags.iter().chain(&["--read-timeout=10m"]);
    Nodes::new(&Vec::from_iter(flags.map(ToString::to_string)))
}

fn post(address: &str, tenant: &str, path: &str, body: &str) {
    wait_until(path, || {
        let (status, _) = crate::support::post(address, path, &[JSON, ("x-scope-orgid", tenant)], body);
        assert!(matches!(status, 200..300 | 503), "{path}: {status}");
        status != 503
    });
}

/// Gives both tenants series on all shards, with a sample every minute for the last 20 minutes.
fn fill(address: &str) {
    let now_ms = now_ms();
    let sample = |at: i64| {
        format!(
            "load{{instance=\"{}\"}} {at} {}\n",
            at % 32,
            now_ms - (20 - at / 32) * 60_000
        )
    };
    let samples: String = (0..21 * 32).map(sample).collect();
    for tenant in ["busy", "calm"] {
        post(address, tenant, "/api/v1/import/prometheus", &samples);
    }
}

fn ask(address: &str, tenant: &str, target: &str) -> (u16, String) {
    get_with(address, target, ("x-scope-orgid", tenant))
}

#[track_caller]
fn assert_response((status, text): (u16, String), expected: u16, part: &str) {
    assert!(status == expected && text.contains(part), "{status} {text}");
}

/// Opens connections of the tenant `busy` that each send the query `ENDLESS`. The queries run or wait until the
/// connections are dropped.
fn flood(address: &str, clients: usize) -> Vec<TcpStream> {
    let client = |_| {
        let mut client = TcpStream::connect(address).unwrap();
        let head = format!("Host: {address}\r\nX-Scope-OrgID: busy\r\n\r\n");
        write!(client, "GET /api/v1/query?query={ENDLESS} HTTP/1.1\r\n{head}").unwrap();
        client
    };
    (0..clients).map(client).collect()
}

fn metric(address: &str, series: &str) -> usize {
    exposed_metric(address, series) as usize
}

fn await_queries(address: &str, running: usize, waiting: usize) {
    let of = |state| metric(address, &format!("quorate_queue_{state}{{queue=\"queries\"}}"));
    wait_until(
        &format!("{running} running and {waiting} waiting queries"),
        || (of("running"), of("waiting")) == (running, waiting),
    );
}

#[test]
fn the_limits_on_queries_hold_for_one_tenant_and_not_for_another() {
    let nodes = with_flags(&["--read-max-waiting-per-tenant=2"]).bootstrapped(1, 1);
    let address = nodes.http(1);
    fill(address);
    nodes.run("cluster limits set max_concurrent_queries=1 --for busy");
    let mut clients = flood(address, 2);
    await_queries(address, 1, 1);
    let late = ask(address, "busy", "/api/v1/query?query=1&timeout=100ms");
    assert_eq!(late.0, 503, "{}", late.1);
    await_queries(address, 1, 1);
    clients.extend(flood(address, 1));
    await_queries(address, 1, 2);
    for target in [
        "/api/v1/query?query=load",
        "/api/v1/labels",
        "/federate?match[]=load",
    ] {
        let limit = "the limit is 2, from read.max_waiting_per_tenant";
        assert_response(ask(address, "busy", target), 503, limit);
        assert_response(ask(address, "calm", target), 200, "instance");
    }
    let refused = "quorate_queue_refused_total{queue=\"queries\",reason=\"full\"}";
    assert_eq!(metric(address, refused), 3);
    nodes.run("cluster limits set max_concurrent_queries=2 --for busy");
    await_queries(address, 2, 1);
    drop(clients);
    await_queries(address, 0, 0);

    post(address, "busy", "/v1/traces", &traces::body(1..3, 10));
    nodes.run("cluster limits set max_query_range=1h --for busy");
    let end = now_ms() / 1_000;
    let ranges = |seconds: i64| {
        [
            format!(
                "/api/v1/query_range?query=load&step=60&start={}&end={end}",
                end - seconds
            ),
            format!(
                "/api/v1/query_range?query=rate(load[5m])&step=60&start={}&end={end}",
                end - seconds + 300
            ),
            format!(
                "/api/v1/query?query=max_over_time(rate(load[5m])[{}s:])",
                seconds - 300
            ),
            format!("/api/v1/query?query=load&lookback_delta={}", seconds + 300),
            format!("/tempo/api/search?start={}&end={}", end - 1 - seconds, end - 1),
            format!("/tempo/api/metrics/query_range?q=%7B%7D%7Crate()&since=1m&step={seconds}s"),
        ]
    };
    for (at_limit, beyond) in ranges(3_600).iter().zip(&ranges(3_602)) {
        assert_response(ask(address, "busy", at_limit), 200, "");
        assert_response(ask(address, "busy", beyond), 422, "max_query_range=1h");
        assert_response(ask(address, "calm", beyond), 200, "");
    }
    nodes.run("cluster limits set max_query_range=none --for busy");
    assert_response(ask(address, "busy", &ranges(3_602)[0]), 200, "");
}

/// No node holds every shard, so queries and rules also need permits for their parts on the other nodes. The queries of
/// the flood never end, and so never free a permit. A request that succeeds during the flood therefore can't have
/// waited for one of their permits.
#[test]
#[ignore = "long: make test-long"]
fn a_flood_of_queries_delays_neither_another_tenant_nor_any_rule() {
    let nodes = with_flags(&["--read-max-concurrent=8", "--read-level=local"]).bootstrapped(3, 1);
    fill(nodes.http(1));
    let clients = [1, 2, 3].map(|node| flood(nodes.http(node), 50));
    let is_flooded = |node| {
        let waiting = |queue| {
            metric(
                nodes.http(node),
                &format!("quorate_queue_waiting{{queue=\"{queue}\"}}"),
            )
        };
        waiting("queries") > 0 && waiting("query_parts") > 0
    };
    wait_until("the flood", || (1..=3).all(is_flooded));
    for node in 1..=3 {
        let count = ask(
            nodes.http(node),
            "calm",
            "/api/v1/query?query=count(last_over_time(load[1h]))",
        );
        assert_response(count, 200, "\"32\"");
        let series = ask(nodes.http(node), "calm", "/api/v1/series?match[]=load");
        assert_response(series, 200, "\"31\"");
    }
    let rules = "groups: [{name: g, interval: 1s, rules: [{alert: Loaded, expr: 'count(last_over_time(load[1h])) == 32'}]}]";
    for tenant in ["busy", "calm"] {
        nodes.apply(&format!("rules apply --tenant {tenant}"), rules);
        wait_until(&format!("the alert of {tenant}"), || {
            let (_, alerts) = ask(nodes.http(1), tenant, "/api/v1/alerts");
            alerts.contains("\"firing\"")
        });
    }
    assert!((1..=3).all(is_flooded));
    drop(clients);
    (1..=3).for_each(|node| await_queries(nodes.http(node), 0, 0));
}
