//! The endpoints besides queries and writes.

use quorate_promql::Features;

use super::*;

fn json(reply: &Reply) -> serde_json::Value {
    serde_json::from_str(reply.text()).unwrap_or_else(|error| panic!("{error}: {}", reply.text()))
}

#[test]
fn expressions_are_formatted_and_parsed() {
    let server = server();
    let reply = server.get("/api/v1/format_query?query=sum+by(job)(%20rate(a%5B5m%5D))%3E1e6");
    assert_eq!(json(&reply)["data"], "sum by (job) (rate(a[5m])) > 1000000");
    let form = [("content-type", "application/x-www-form-urlencoded")];
    let reply = server.post("/api/v1/parse_query", &form, b"query=-a");
    assert_eq!(json(&reply)["data"]["type"], "unaryExpr");
    for (path, named) in [
        ("format_query", "invalid parameter \"query\": "),
        ("parse_query", "invalid parameter \"query\": "),
        ("query_exemplars", ""),
    ] {
        let reply = server.get(&format!("/api/v1/{path}?query=foo("));
        assert_eq!(reply.status, 400);
        let error = format!("{named}1:5: parse error: unclosed left parenthesis");
        assert_eq!(json(&reply)["error"], error, "{path}");
    }
}

#[test]
fn exemplars_are_answered_as_prometheus_does() {
    let server = server();
    let path = "/api/v1/query_exemplars";
    let query = "query=rate(a%5B5m%5D)%2Bb%7Bc%3D%22d%22%7D&start=1.5&end=2";
    let reply = server.get(&format!("{path}?{query}"));
    let expected = r#"{"status":"success","data":[{"seriesLabels":{"__name__":"up","job":"a"},"exemplars":[{"labels":{"trace_id":"x\"y"},"value":"0.25","timestamp":1700000000.123},{"labels":{"trace_id":"z"},"value":"+Inf","timestamp":1700000001}]}]}"#;
    assert_eq!(reply.text(), expected);
    let asked = server.fake.asked.lock().pop().unwrap();
    for part in [
        "[[__name__=\"a\"], [c=\"d\", __name__=\"b\"]]",
        "start_ms: 1500",
        "end_ms: 2000",
    ] {
        assert!(asked.contains(part), "{part} in {asked}");
    }
    let form = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("x-scope-orgid", "acme"),
    ];
    let reply = server.post(path, &form, b"query=a");
    assert_eq!(reply.text(), expected);
    assert!(server.fake.asked.lock().pop().unwrap().starts_with("acme "));
    // A query without a selector returns no data.
    let reply = server.get(&format!("{path}?query=1"));
    assert_eq!((reply.status, reply.text()), (204, ""));
    let reply = server.get(&format!("{path}?query=a&start=2&end=1"));
    assert_eq!(reply.status, 400);
    assert_eq!(
        json(&reply)["error"],
        "end timestamp must not be before start timestamp"
    );
}

#[test]
fn metadata_is_answered_as_prometheus_does() {
    let server = server();
    let data = |query: &str| json(&server.get(&format!("/api/v1/metadata{query}")))["data"].clone();
    let a = serde_json::json!([{"type": "counter", "unit": "s", "help": "Says \"a\"."}]);
    let b = serde_json::json!([{"type": "gaugehistogram", "unit": "s", "help": ""}]);
    assert_eq!(data(""), serde_json::json!({"a": a, "b": b}));
    assert_eq!(
        data("?limit=-1&limit_per_metric=1"),
        serde_json::json!({"a": a, "b": b})
    );
    assert_eq!(data("?limit=1"), serde_json::json!({"a": a}));
    assert_eq!(data("?limit=0"), serde_json::json!({}));
    data("?metric=up&read=local");
    let asked = server.fake.asked.lock().pop().unwrap();
    assert!(
        asked.contains("family: Some(\"up\")") && asked.contains("Local"),
        "{asked}"
    );
    for name in ["limit", "limit_per_metric"] {
        let reply = server.get(&format!("/api/v1/metadata?{name}=x"));
        assert_eq!(reply.status, 400);
        assert_eq!(json(&reply)["error"], format!("{name} must be a number"));
    }
}

#[test]
fn experimental_parts_follow_the_configuration() {
    let path = "/api/v1/format_query?query=limitk(1,a)";
    assert_eq!(server().get(path).status, 400);
    let on = server_with(|config| config.read.enable_features.0 = Features::ALL);
    assert_eq!(on.get(path).status, 200);
    let features = json(&on.get("/api/v1/features"));
    assert_eq!(features["data"]["promql"]["anchored"], true);
    assert_eq!(features["data"]["promql_functions"]["rate"], true);
    let features = json(&server().get("/api/v1/features"));
    assert_eq!(features["data"]["promql_functions"]["info"], false);
    let operators = &features["data"]["promql_operators"];
    assert_eq!(
        [&operators["limitk"], &operators["topk"], &operators["</"]],
        [false, true, true]
    );
}

#[test]
fn what_is_not_here_is_answered_empty() {
    let server = server();
    for (path, data) in [
        ("alerts", serde_json::json!({"alerts": []})),
        ("rules", serde_json::json!({"groups": []})),
        (
            "alertmanagers",
            serde_json::json!({"activeAlertmanagers": [], "droppedAlertmanagers": []}),
        ),
        ("scrape_pools", serde_json::json!({"scrapePools": []})),
        (
            "status/walreplay",
            serde_json::json!({"min": 0, "max": 0, "current": 0}),
        ),
    ] {
        let reply = server.get(&format!("/api/v1/{path}"));
        assert_eq!((reply.status, &json(&reply)["data"]), (200, &data), "{path}");
    }
    assert_eq!(
        json(&server.get("/api/v1/targets"))["data"]["activeTargets"],
        serde_json::json!([])
    );
}

#[test]
fn the_configuration_is_shown() {
    let server = server();
    let yaml = json(&server.get("/api/v1/status/config"))["data"]["yaml"].clone();
    assert!(
        yaml.as_str()
            .unwrap()
            .contains("read:\n  level: \"linearizable\"\n"),
        "{yaml}"
    );
    let flags = json(&server.get("/api/v1/status/flags"));
    assert_eq!(flags["data"]["read-max-concurrent"], "20");
    let info = json(&server.get("/api/v1/status/runtimeinfo"));
    // The retention in force is the cluster's, not the 15 days of the configuration.
    assert_eq!(info["data"]["storageRetention"], "5ms");
    assert_eq!(info["data"]["startTime"], "2023-11-14T22:13:20.123Z");
}

#[test]
fn federation_gives_the_newest_sample_of_series_that_go_on() {
    let server = server();
    let reply = server.get("/federate?match[]=up&match[]=%7Bjob%3D%22b%22%7D&lookback_delta=1m");
    let expected = format!(
        "# TYPE up untyped\nup{{job=\"b\",instance=\"\"}} 1.5 {}\n",
        NOW_MS - 1_000
    );
    assert_eq!((reply.status, reply.text()), (200, expected.as_str()));
    let asked = server.fake.asked.lock().pop().unwrap();
    assert!(
        asked.ends_with(&format!(" {} {NOW_MS}", NOW_MS - 59_999)),
        "{asked}"
    );
    assert_eq!(
        reply.header("content-type"),
        "text/plain; version=0.0.4; charset=utf-8; escaping=underscores"
    );
    assert_eq!(server.get("/federate?match[]=up%7B").status, 400);
    assert_eq!(server.get("/federate").text(), "");
}

#[test]
fn a_query_tells_what_it_cost_when_it_is_asked() {
    let server = server();
    let reply = server.get("/api/v1/query?query=1&stats=all");
    let stats = &json(&reply)["data"]["stats"];
    assert_eq!(stats["samples"]["totalQueryableSamples"], 12);
    assert_eq!(stats["samples"]["samplesRead"], 12);
    assert!(stats["timings"]["execTotalTime"].is_number());
    assert!(json(&server.get("/api/v1/query?query=1"))["data"]["stats"].is_null());
}

#[test]
fn a_remote_read_that_is_none_is_refused() {
    let server = server();
    let reply = server.post("/api/v1/read", &[], b"junk");
    assert_eq!(reply.status, 400);
    // The error is plain text, because Prometheus quotes the body in its own error when a remote read fails.
    assert!(
        reply.text().contains("not a valid snappy block"),
        "{}",
        reply.text()
    );
    assert!(reply.header("content-type").starts_with("text/plain"));
    let reply = server.get("/api/v1/read");
    assert_eq!(
        (reply.status, reply.text()),
        (405, "Method Not Allowed\nThis path takes POST.\n")
    );
    assert!(reply.header("allow").contains("POST"));
    let bomb = [0xff, 0xff, 0xff, 0xff, 0x0f, 0];
    let reply = server.post("/api/v1/read", &[], &bomb);
    assert!(matches!(reply.status, 400 | 413), "{}", reply.status);
}

#[test]
fn only_pages_of_allowed_origins_may_read() {
    let server = server_with(|config| config.http_cors_origin.0 = "https://ok".to_owned());
    let ask = |origin: &str| {
        let head = "GET /api/v1/status/buildinfo HTTP/1.1\r\nhost: x\r\nconnection: close\r\n";
        read_all(server.raw(&format!("{head}origin: {origin}\r\n\r\n")))
    };
    assert!(ask("https://ok").contains("access-control-allow-origin: https://ok\r\n"));
    assert!(!ask("https://evil").contains("access-control-allow-origin"));
}

#[test]
fn series_are_deleted_with_a_form_a_query_or_both() {
    let server = server();
    let path = "/api/v1/admin/tsdb/delete_series";
    let form = [("content-type", "application/x-www-form-urlencoded")];
    let reply = server.post(&format!("{path}?match[]=b&end=5"), &form, b"match[]=a&start=1.5");
    assert_eq!((reply.status, reply.text()), (204, ""));
    let asked = server.fake.asked.lock().pop().unwrap();
    let expected = DeleteParams {
        matches: vec!["a".into(), "b".into()],
        start_ms: 1_500,
        end_ms: 5_000,
    };
    assert_eq!(asked, format!("default {expected:?}"));
    assert_eq!(server.post(path, &form, b"match[]=a&start=x").status, 400);
    assert_eq!(server.get(path).status, 405);
    assert_eq!(
        server
            .post("/api/v1/admin/tsdb/clean_tombstones", &[], b"")
            .status,
        204
    );
}

#[test]
fn cardinality_has_the_shape_of_prometheus() {
    let server = server();
    let reply = server.get("/api/v1/status/tsdb?limit=5");
    let stats: serde_json::Value = serde_json::from_str(reply.text()).unwrap();
    assert_eq!(
        stats,
        serde_json::json!({"status": "success", "data": {
            "headStats": {
                "numSeries": 0, "numLabelPairs": 0, "chunkCount": 0,
                "minTime": i64::MAX, "maxTime": i64::MIN,
            },
            "seriesCountByMetricName": [],
            "labelValueCountByLabelName": [],
            "memoryInBytesByLabelName": [],
            "seriesCountByLabelValuePair": [],
        }})
    );
    for limit in ["0", "-1", "x", "10001"] {
        let reply = server.get(&format!("/api/v1/status/tsdb?limit={limit}"));
        assert_eq!(reply.status, 400, "{limit}");
    }
}

#[test]
fn what_grafana_and_browsers_ask_first() {
    let server = server();
    let reply = server.get("/api/v1/status/buildinfo");
    let info: serde_json::Value = serde_json::from_str(reply.text()).unwrap();
    assert_eq!(info["status"], "success");
    assert!(info["data"]["version"].as_str().unwrap().starts_with("3."));
    for path in [
        "/api/v1/query",
        "//api/v1/write",
        "/api/v1/status/tsdb",
        "/api/v1/nothing",
        "/federate",
    ] {
        let head = format!("OPTIONS {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        let text = read_all(server.raw(&head));
        assert!(text.starts_with("HTTP/1.1 204"), "{path}: {text}");
        assert!(text.contains("access-control-allow-origin: *"), "{path}: {text}");
    }
}

#[test]
fn metrics_come_as_they_are_asked_for() {
    let server = server();
    let metrics = |accept: &str| {
        let request = server.agent.get(server.url("/metrics")).header("accept", accept);
        let reply = Server::read(request.call());
        (reply.header("content-type").to_owned(), reply.text().to_owned())
    };
    server.get("/-/healthy");
    let (media, text) = metrics("*/*");
    assert_eq!(
        media,
        "text/plain; version=0.0.4; charset=utf-8; escaping=underscores"
    );
    assert!(
        text.contains("\n# TYPE quorate_http_requests_total counter\nquorate_http_requests_total{"),
        "{text}"
    );
    assert!(!text.contains("# EOF"), "{text}");
    let (media, text) =
        metrics("application/openmetrics-text;version=1.0.0;escaping=allow-utf-8,text/plain;q=0.5");
    assert_eq!(
        media,
        "application/openmetrics-text; version=1.0.0; charset=utf-8; escaping=allow-utf-8"
    );
    assert!(
        text.contains("\n# TYPE quorate_http_requests counter\nquorate_http_requests_total{"),
        "{text}"
    );
    assert!(text.ends_with("# EOF\n"), "{text}");
}
