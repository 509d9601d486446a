//! Queries in Prometheus's form.

use quorate_promql::value::{Value, VectorSample};
use quorate_series::Labels;

use super::*;

#[test]
fn an_instant_query_in_prometheus_form() {
    let server = server();
    let reply = server.get("/api/v1/query?query=1e-7&time=1.5&lookback_delta=1m");
    assert_eq!(reply.status, 200);
    assert_eq!(
        reply.text(),
        r#"{"status":"success","data":{"resultType":"scalar","result":[1.5,"0.0000001"]}}"#
    );
    assert_eq!(reply.header("content-type"), "application/json");
    assert_eq!(reply.header("quorate-read-level"), "linearizable");
    let report = r#"{"level":"linearizable","shards":[{"shard":1,"node":2,"applied_before":7,"applied_after":9,"staleness_ms":0}]}"#;
    assert_eq!(reply.header("quorate-read-report"), report);
    server.get("/api/v1/query?query=up&read=bounded&max_staleness=5s");
    let params = |query: &str, time_ms, lookback_ms, read| {
        format!(
            "default {:?}",
            InstantParams {
                query: query.into(),
                time_ms,
                lookback_ms,
                read
            }
        )
    };
    let bounded = ReadOptions {
        level: Some(ReadLevel::Bounded),
        max_staleness_ms: Some(5_000),
        ..ReadOptions::default()
    };
    let want = [
        params("1e-7", 1_500, Some(60_000), ReadOptions::default()),
        params("up", NOW_MS, None, bounded),
    ];
    assert_eq!(*server.fake.asked.lock(), want);
}

#[test]
fn forms_are_merged_with_the_url() {
    let server = server();
    let form = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("x-scope-orgid", "t"),
    ];
    let reply = server.post(
        "/api/v1/query_range?step=15&query=no",
        &form,
        b"query=sum(up%7Bjob%3D%22a%22%7D)&start=10&end=20",
    );
    assert_eq!(reply.status, 200, "{}", reply.text());
    let params = RangeParams {
        query: "sum(up{job=\"a\"})".into(),
        start_ms: 10_000,
        end_ms: 20_000,
        step_ms: 15_000,
        lookback_ms: None,
        read: ReadOptions::default(),
    };
    assert_eq!(*server.fake.asked.lock(), [format!("t {params:?}")]);
    let json = [("content-type", "application/json")];
    // A body of another type holds no parameters, so only the parameters of the URL count.
    let reply = server.post(
        "/api/v1/query_range?query=up&start=1&end=2&step=1",
        &json,
        b"query=x",
    );
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert!(server.fake.asked.lock().pop().unwrap().contains("query: \"up\""));
}

#[test]
fn failed_queries_in_prometheus_form() {
    let server = server();
    let fail =
        |code, message: &str| *server.fake.query_outcome.lock() = Some(Err(ApiError::new(code, message)));
    fail(ErrorCode::BadData, "1:5: parse error: unexpected end of input");
    let reply = server.get("/api/v1/query?query=sum(");
    assert_eq!(reply.status, 400);
    assert_eq!(
        reply.text(),
        r#"{"status":"error","errorType":"bad_data","error":"invalid parameter \"query\": 1:5: parse error: unexpected end of input"}"#
    );
    fail(ErrorCode::Execution, "many-to-many");
    let reply = server.get("/api/v1/query?query=a*b");
    assert_eq!(
        (reply.status, reply.text()),
        (
            422,
            r#"{"status":"error","errorType":"execution","error":"many-to-many"}"#
        )
    );
    fail(ErrorCode::NoLeader, "shard 3 has no leader");
    let reply = server.get("/api/v1/query?query=a");
    assert_eq!((reply.status, reply.header("retry-after")), (503, "1"));
    for (path, message) in [
        ("/api/v1/query?query=1&time=x", "invalid time value"),
        (
            "/api/v1/query?query=1&read=strong",
            "expected linearizable, bounded or local",
        ),
        ("/api/v1/query?query=1&limit=-1", "limit must be non-negative"),
        (
            "/api/v1/query_range?query=1&start=0&end=1&step=0",
            "zero or negative",
        ),
        (
            "/api/v1/query_range?query=1&start=0&end=11001&step=1",
            "11,000 points",
        ),
        ("/api/v1/series", "no match[] parameter provided"),
        (
            "/api/v1/series?match[]=%7Ba%3D~%22.*%22%7D",
            "match[] must contain at least one non-empty matcher",
        ),
        (
            "/api/v1/labels?match[]=%7B",
            "\"error\":\"1:2: parse error: unexpected end of input inside braces",
        ),
        (
            "/api/v1/query_range?query=1&start=2&end=1&step=1",
            "invalid parameter \\\"end\\\": end timestamp must not be before start time",
        ),
    ] {
        let reply = server.get(path);
        assert_eq!(reply.status, 400, "{path}");
        assert!(
            reply.text().contains(message) && reply.text().contains("\"bad_data\""),
            "{path} {}",
            reply.text()
        );
    }
    let reply = server.post("/api/v1/query?query=1", &[("x-scope-orgid", "a/b")], b"");
    assert_eq!(reply.status, 400);
    assert!(reply.text().contains("X-Scope-OrgID"));
    let reply = server.get("/api/v1/nothing");
    assert_eq!(reply.status, 404);
    assert!(reply.text().starts_with("404 page not found\nThe page is at /"));
}

#[test]
fn labels_and_series_may_be_asked_for_with_an_end_before_the_start() {
    let server = server();
    for path in ["labels", "label/job/values", "series"] {
        let reply = server.get(&format!("/api/v1/{path}?match[]=up&start=2&end=1"));
        assert_eq!(reply.status, 200, "{path}: {}", reply.text());
        let asked = server.fake.asked.lock().pop().unwrap();
        assert!(asked.contains("start_ms: 2000, end_ms: 1000"), "{asked}");
    }
}

#[test]
fn a_query_past_its_deadline_is_503_timeout() {
    let server = server();
    *server.fake.hold.lock() = Some(CancellationToken::new());
    let reply = server.get("/api/v1/query?query=1&timeout=100ms");
    assert_eq!(reply.status, 503);
    assert!(
        reply
            .text()
            .contains(r#""errorType":"timeout","error":"query timed out"#),
        "{}",
        reply.text()
    );
}

#[test]
fn limits_truncate_with_a_warning() {
    let server = server();
    let reply = server.get("/api/v1/series?match[]=up&limit=2");
    assert_eq!(
        reply.text(),
        r#"{"status":"success","data":[{"__name__":"up","job":"a"},{"__name__":"up","job":"b"}],"warnings":["results truncated due to limit"]}"#
    );
    assert!(
        server
            .fake
            .asked
            .lock()
            .first()
            .unwrap()
            .contains("max_results: Some(3)")
    );
    let reply = server.get("/api/v1/labels?limit=2");
    assert_eq!(reply.text(), r#"{"status":"success","data":["__name__","job"]}"#);
    let sample = |value| VectorSample {
        labels: Labels::empty(),
        timestamp_ms: 0,
        value,
        histogram: None,
    };
    *server.fake.query_outcome.lock() = Some(Ok(Value::Vector(vec![sample(1.0), sample(2.0)])));
    let reply = server.get("/api/v1/query?query=up&limit=1");
    assert_eq!(
        reply.text(),
        r#"{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[0,"1"]}]},"warnings":["results truncated due to limit"]}"#
    );
    assert_eq!(reply.header("quorate-truncated"), "true");
    let whole = server.get("/api/v1/query?query=up&limit=2");
    assert_eq!((whole.status, whole.header("quorate-truncated")), (200, ""));
}

#[test]
fn label_values_take_escaped_names() {
    let server = server();
    let reply = server.get("/api/v1/label/U__http_2e_status/values?match[]=up&match[]=down&start=1&end=2");
    assert_eq!(reply.text(), r#"{"status":"success","data":["http.status"]}"#);
    let meta = MetaParams {
        matches: vec!["up".into(), "down".into()],
        start_ms: 1_000,
        end_ms: 2_000,
        max_results: None,
        read: ReadOptions::default(),
    };
    assert_eq!(*server.fake.asked.lock(), [format!("http.status {meta:?}")]);
    assert_eq!(
        server.get("/api/v1/label/a%20b/values").text(),
        r#"{"status":"success","data":["a b"]}"#
    );
}
