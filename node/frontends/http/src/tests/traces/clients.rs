//! What Grafana's plugins and Jaeger's UI depend on.

use quorate_attribute::Attribute;
use quorate_span::{Field, Scope};
use quorate_traceql::Step;

use super::*;
use quorate_fakes::traces::BARE;

#[test]
fn only_the_web_ui_gets_warnings_in_the_bodies_of_tempo() {
    let (server, _) = serve_traces(true);
    for path in [
        "search",
        "traces/ab",
        "search/tags",
        "v2/search/tags",
        "search/tag/name/values",
        "v2/search/tag/name/values",
    ] {
        let path = format!("/tempo/api/{path}");
        assert_eq!(server.trace_json(&path).get("warnings"), None, "{path}");
        let page = Server::read(
            server
                .agent
                .get(server.url(&path))
                .header("quorate-page", "1")
                .call(),
        );
        let body: Value = serde_json::from_slice(&page.body).unwrap();
        assert_eq!(
            body["warnings"],
            json!([server.get(&path).header("quorate-warning")]),
            "{path}"
        );
    }
    assert_eq!(
        server.trace_json("/tempo/api/search")["metrics"],
        json!({"inspectedTraces": 7, "completedJobs": 0, "totalJobs": 1})
    );
}

#[test]
fn an_incomplete_search_says_what_ended_it_and_fails_if_it_found_nothing() {
    let (server, _) = serve_traces(true);
    let partial = server.get("/tempo/api/search");
    assert!(
        partial
            .header("quorate-warning")
            .contains("its timeout or 16 MiB of results")
    );
    for (query, part) in [
        (
            "limit=1",
            "ran out of time, and spans that start before 1970-01-01T00:00:01Z",
        ),
        (
            "q=late",
            "ran out of time before it covered any of its time range;",
        ),
    ] {
        let reply = server.get(&format!("/tempo/api/search?{query}"));
        assert_eq!(
            (reply.status, reply.text().contains(part)),
            (503, true),
            "{}",
            reply.text()
        );
    }
    let (server, _) = serve_traces(false);
    assert_eq!(
        server.trace_json("/tempo/api/search?limit=1")["traces"],
        json!([])
    );
}

#[test]
fn a_search_that_has_not_covered_the_time_around_its_range_warns_and_does_not_fail() {
    let reply = serve_traces(false).0.get("/tempo/api/search?q=crowded");
    assert_eq!(reply.status, 200);
    assert!(
        reply
            .header("quorate-warning")
            .contains("more than 64 s outside of the time range")
    );
}

#[test]
fn each_key_of_a_search_result_has_one_scalar_type() {
    let (server, _) = serve_traces(false);
    let found = server.trace_json("/tempo/api/search?q=mixed");
    let attributes = |at: usize| found["traces"][at]["spanSets"][0]["spans"][0]["attributes"].clone();
    let text = |key: &str, text: &str| json!({"key": key, "value": {"stringValue": text}});
    assert_eq!(attributes(0), json!([text("code", "500")]));
    let expected = json!([
        text("code", "true"), text("array", "[1]"), text("map", "{\"a\":1}"), text("bytes", "ab"), text("empty", ""),
        {"key": "float", "value": {"doubleValue": 0.5}},
    ]);
    assert_eq!(attributes(1), expected);
}

#[test]
fn tempo_names_the_service_of_a_resource_without_one() {
    let (server, _) = serve_traces(false);
    let v2 = server.trace_protobuf(&format!("/tempo/api/v2/traces/{BARE}"));
    let v2: TempoResponse = prost::Message::decode(&*v2.body).unwrap();
    let v1 = server.trace_protobuf(&format!("/tempo/api/traces/{BARE}"));
    for bytes in [&v1.body[..], &v2.trace.unwrap()[..]] {
        let spans = decode_protobuf(bytes, &SpanLimits::DEFAULT, 1 << 20)
            .unwrap()
            .spans;
        assert_eq!(
            spans[0].stream.resource,
            [Attribute::new("service.name", "unknown_service")]
        );
    }
}

#[test]
fn the_complete_conditions_of_an_unfinished_query_apply() {
    let (server, traces) = serve_traces(false);
    for (typed, used) in [
        (
            r#"{resource.service.name="shop" && name=}"#,
            Some(r#"{resource.service.name="shop" && true }"#),
        ),
        ("{nonsense && name=}", None),
    ] {
        server.trace_json(&format!(
            "/tempo/api/v2/search/tag/name/values?q={}",
            encoded(typed)
        ));
        assert_eq!(
            traces.asked.lock().pop(),
            Some(Asked::Values(vec![Field::Name], used.map(str::to_owned)))
        );
    }
}

#[test]
fn names_in_paths_need_no_escapes_or_quotes() {
    let (server, traces) = serve_traces(false);
    let number = i64::MAX.to_string();
    assert_eq!(
        server.trace_json("/tempo/api/v2/search/tag/span.a/b/values")["tagValues"][0]["value"],
        number
    );
    assert_eq!(
        server.trace_json("/q/tempo/api/search/tag/a/b/values?limit=1")["tagValues"],
        json!([number])
    );
    assert_eq!(
        server.trace_json("/jaeger/api/services/team/cart/operations")["data"],
        json!(["team/cart"])
    );
    for (scope, scopes) in [
        ("span", &[Scope::Span][..]),
        ("", &[Scope::Span, Scope::Resource]),
    ] {
        server.trace_json(&format!("/tempo/api/v2/search/tag/{scope}.my%20key/values"));
        let fields = scopes
            .iter()
            .map(|scope| Field::Attribute(*scope, "my key".into()));
        assert_eq!(
            traces.asked.lock().pop(),
            Some(Asked::Values(fields.collect(), None))
        );
    }
    for wrong in ["span.", "other.my%20key"] {
        assert_eq!(
            server
                .get(&format!("/tempo/api/v2/search/tag/{wrong}/values"))
                .status,
            400
        );
    }
    // With its slashes escaped, this path would be too long for a URI.
    let long = server.get(&format!("/jaeger/api/services/{}operations", "a/".repeat(20_000)));
    assert_eq!(long.status, 404);
}

#[test]
fn a_link_can_be_a_parent_in_jaeger_s_model() {
    let (server, _) = serve_traces(false);
    let trace = server.trace_json(&format!("/jaeger/api/traces/{BARE}"));
    assert_eq!(
        trace["data"][0]["spans"][0]["references"][0]["refType"],
        "CHILD_OF"
    );
}

#[test]
fn jaeger_s_conversion_of_files_is_refused() {
    let (server, _) = serve_traces(false);
    let reply = server.post("/jaeger/api/transform", &[], b"{}");
    assert_eq!((reply.status, reply.text().contains("/v1/traces")), (501, true));
}

#[test]
fn a_metrics_query_has_the_parameters_and_the_json_of_tempo() {
    let (server, traces) = serve_traces(false);
    let asked = |path: &str| {
        let body = server.trace_json(&format!("/tempo/api/metrics/{path}"));
        let Some(Asked::Metrics(query)) = traces.asked.lock().pop() else {
            panic!("{path} has asked for no metrics");
        };
        (body, (query.start_ns, query.end_ns, query.step, query.exemplars))
    };
    let labels = json!([
        {"key": "name", "value": {"stringValue": "get"}},
        {"key": ".a", "value": {"stringValue": "nil"}},
        {"key": ".b", "value": {"boolValue": true}},
        {"key": ".c", "value": {"intValue": "9223372036854775807"}},
        {"key": "p", "value": {"doubleValue": 0.5}},
    ]);
    let body = |series| json!({"series": [series], "metrics": {"inspectedSpans": "7"}});
    let range = json!({
        "labels": labels,
        "samples": [{"timestampMs": "1700000000000", "value": 0.0}, {"timestampMs": "1700000000001", "value": "Infinity"}],
        "exemplars": [{
            "labels": [{"key": "trace:id", "value": {"stringValue": ID.to_string()}}],
            "value": 1.5,
            "timestampMs": "1700000000000",
        }],
    });
    assert_eq!(
        asked("query_range?q=x&start=1700000000&end=1700000000000000007&step=1.5s&exemplars=3"),
        (
            body(range),
            (START_NS, START_NS + 7, Step::Nanoseconds(1_500_000_000), 3)
        )
    );
    assert_eq!(
        asked("query?query=x&end=2023-11-14T22:13:20Z&since=1s"),
        (
            body(json!({"labels": labels, "value": 0.0})),
            (START_NS - 1_000_000_000, START_NS, Step::Whole, 100)
        )
    );
    assert_eq!(
        asked("query_range?q=x&end=3600.5&exemplars=0").1,
        (500_000_000, 3_600_500_000_000, Step::Default, 100)
    );
    let partial = serve_traces(true).0.trace_json("/tempo/api/metrics/query?q=x");
    assert_eq!(partial["status"], "PARTIAL");
}
