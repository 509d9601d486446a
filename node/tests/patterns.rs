//! Patterns of log lines: in Loki's API, in the command and in a diagnosis.

use serde_json::{Value, json};

use crate::support::{Cluster, assert_contains, data, get, now_ms, post};

const ALL: &str = "{service_name=~\".+\"}";
const CAUSE: &str = "the key <_> of <<_>> is revoked";

/// Writes half an hour of lines about requests, which reach all line groups. In the last two minutes, the calls to the
/// bank fail.
fn write_incident(cluster: &Cluster, onset_s: i64) {
    let line = |second: i64, service: &str, level: &str, text: String| {
        json!({"time": onset_s + second, "service_name": service, "level": level, "text": text}).to_string()
    };
    let served = |second: i64| line(second, "shop", "info", format!("served {} bytes", second.abs()));
    let failed = |second| line(second, "shop", "error", format!("call {second} to bank failed"));
    let cause = line(-1, "bank", "warn", "the key 7 of <main> is revoked".to_owned());
    let lines = Vec::from_iter(
        (-1_680..120)
            .map(served)
            .chain((0..120).map(failed))
            .chain([cause]),
    );
    let path = "/api/v1/import/logs?labels=service_name&message=text";
    assert_eq!(post(cluster.http(0), path, &[], lines.join("\n")).0, 204);
}

#[test]
fn patterns_count_the_lines_of_all_groups_and_lead_a_diagnosis_to_the_cause() {
    let cluster = Cluster::temporary(3, &[]);
    let onset_s = (now_ms() / 60_000 - 3) * 60;
    let onset = onset_s.to_string();
    let diagnose = || data(cluster.http(1), "/api/v1/analysis/diagnose", &[("time", &onset)]);
    assert_eq!(diagnose().get("logs"), None);
    write_incident(&cluster, onset_s);

    let patterns = |node, query| {
        data(
            cluster.http(node),
            "/loki/api/v1/patterns",
            &[("query", query), ("step", "1m")],
        )
    };
    let found = patterns(1, ALL);
    assert_eq!(found, patterns(2, ALL));
    let counts = found
        .as_array()
        .unwrap()
        .iter()
        .map(|one| json!([one["pattern"], one["count"]]));
    assert_eq!(
        Value::from_iter(counts),
        json!([
            ["served <_> bytes", 1_800],
            ["call <_> to bank failed", 120],
            [CAUSE, 1]
        ])
    );
    assert_eq!(
        patterns(0, "{service_name=\"shop\"} != \"served\" | level=\"error\""),
        json!([{
            "pattern": "call <_> to bank failed", "level": "error", "samples": [[onset_s, 60], [onset_s + 60, 60]],
            "count": 120, "services": ["shop"], "example": "call 119 to bank failed",
        }])
    );
    let (_, limited) = get(
        cluster.http(0),
        "/loki/api/v1/patterns",
        &[("query", ALL), ("limit", "1")],
    );
    assert_contains!(limited, "only the 1 most frequent of 3 patterns");
    let metric_query = format!("rate({ALL}[1m])");
    assert_eq!(
        get(
            cluster.http(0),
            "/loki/api/v1/patterns",
            &[("query", &metric_query)]
        )
        .0,
        400
    );

    let rarest = cluster.run(&format!("logs patterns {ALL} --since 1h --rare --limit 1"));
    assert_contains!(rarest, "OVER TIME", "bank", CAUSE);
    assert_eq!(cluster.run(&format!("logs patterns {ALL} --tenant other")), "");

    let first = diagnose()["logs"]["patterns"][0].take();
    assert_eq!(
        (&first["pattern"], &first["before"]),
        (&json!(CAUSE), &json!(0)),
        "{first}"
    );
    let query = [("query", first["query"].as_str().unwrap())];
    let lines = data(cluster.http(2), "/loki/api/v1/query_range", &query);
    assert_eq!(lines["result"][0]["values"][0][1], first["example"]);
    assert_contains!(
        cluster.run(&format!("diagnose --at {onset}")),
        "1. bank: new, 1 line",
        CAUSE
    );
    cluster.stop();
}
