//! Tempo's and Jaeger's APIs, and the deletion of traces.

mod clients;

use quorate_attribute::Window;
use quorate_ingest::spans::{SpanLimits, decode_json, decode_protobuf};
use quorate_promql::value::{Value as Promql, VectorSample};
use quorate_series::Labels;
use quorate_traceql::{Query, SimpleQuery};
use serde_json::{Value, json};

use super::*;
use crate::reference::{body_schema, violations};
use quorate_fakes::traces::{Asked, FakeTraces, ID, LARGE, START_NS, spans};

const DELETE: &str = "/api/v1/admin/traces/delete";

fn serve_traces(is_incomplete: bool) -> (Server, Arc<FakeTraces>) {
    let server = server_behind(Backend::new(), |config| config.http_route_prefix = "/q".into());
    let traces = Arc::new(FakeTraces {
        is_incomplete,
        ..FakeTraces::default()
    });
    let mut apis = server.fake.apis();
    apis.traces = traces.clone();
    server.backend.open(apis);
    (server, traces)
}

fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

impl Server {
    fn trace_json(&self, path: &str) -> Value {
        let reply = self.get(path);
        assert_eq!(
            (reply.status, reply.header("content-type")),
            (200, "application/json"),
            "{}",
            reply.text()
        );
        serde_json::from_slice(&reply.body).unwrap()
    }

    fn trace_protobuf(&self, path: &str) -> Reply {
        let request = self
            .agent
            .get(self.url(path))
            .header("accept", "application/protobuf");
        Server::read(request.call())
    }
}

/// `tempopb.TraceByIDResponse`.
#[derive(Clone, PartialEq, prost::Message)]
struct TempoResponse {
    #[prost(bytes = "vec", optional, tag = "1")]
    trace: Option<Vec<u8>>,
    #[prost(int32, tag = "3")]
    status: i32,
    #[prost(string, tag = "4")]
    message: String,
}

#[test]
fn tempo_returns_a_trace_as_protobuf_and_says_what_it_lacks() {
    let (server, _) = serve_traces(true);
    let decoded = |bytes: &[u8]| {
        decode_protobuf(bytes, &SpanLimits::DEFAULT, 1 << 20)
            .unwrap()
            .spans
    };
    let v2 = |id| -> TempoResponse {
        prost::Message::decode(&*server.trace_protobuf(&format!("/tempo/api/v2/traces/{id}")).body).unwrap()
    };
    let found = v2("ab");
    let v1 = server.trace_protobuf("/tempo/api/traces/ab?start=1&end=2");
    assert_eq!((decoded(&found.trace.unwrap()), found.status), (spans(), 1));
    assert!(found.message.ends_with("only 2 of its 9 spans are returned"));
    assert_eq!(
        (decoded(&v1.body), v1.header("quorate-warning")),
        (spans(), &*found.message)
    );
    assert_eq!(v2("1").trace, Some(Vec::new()));
    assert_eq!(server.trace_protobuf("/tempo/api/traces/1").status, 404);
    let json = server.trace_json("/tempo/api/v2/traces/ab");
    assert_eq!(
        (&json["status"], &json["message"]),
        (&json!("PARTIAL"), &json!(found.message))
    );
}

#[test]
fn tempo_s_json_has_ids_in_base64_and_enums_as_names() {
    let (server, _) = serve_traces(false);
    let batches = server.trace_json("/tempo/api/traces/ab")["batches"].take();
    let span = &batches[1]["scopeSpans"][0]["spans"][0];
    assert_eq!(span["traceId"], "AAAAAAAAAAAAAAAAAAAAqw==");
    assert_eq!(span["parentSpanId"], "AAAAAAAAAAE=");
    assert_eq!(span["links"][0]["spanId"], "AAAAAAAAAAg=");
    assert_eq!(
        (&span["kind"], &span["status"]["code"]),
        (&json!("SPAN_KIND_CLIENT"), &json!("STATUS_CODE_ERROR"))
    );
    assert_eq!(
        server.trace_json("/tempo/api/v2/traces/ab"),
        json!({"trace": {"resourceSpans": batches}})
    );
}

#[test]
fn tempo_searches_with_traceql_or_tags() {
    let (server, traces) = serve_traces(false);
    let mut found = server.trace_json("/tempo/api/search?q=%7B%7D&start=1&end=2&limit=2000&spss=100");
    let set = json!({"matched": 4, "attributes": [], "spans": [{
        "spanID": "0000000000000002", "name": "charge", "startTimeUnixNano": "5", "durationNanos": "6",
        "attributes": [{"key": "code", "value": {"intValue": "500"}}],
    }]});
    let expected = json!({
        "traceID": ID.to_string(), "rootServiceName": "shop", "rootTraceName": "GET /", "durationMs": 3,
        "startTimeUnixNano": START_NS.to_string(), "spanSet": set, "spanSets": [set],
        "serviceStats": {"pay": {"spanCount": 1, "errorCount": 1}, "shop": {"spanCount": 1, "errorCount": 0}},
    });
    assert_eq!(found["traces"].take(), json!([expected]));
    assert_eq!(found, json!({"traces": null, "metrics": {"inspectedTraces": 7}}));
    let search = traces.last_search();
    assert_eq!(
        (search.window.start_ns, search.window.end_ns),
        (1_000_000_000, 2_000_000_000)
    );
    assert_eq!((search.limit, search.spans_per_set), (2_000, 100));

    server.trace_json("/tempo/api/search?tags=name%3D%22a+b%22&minDuration=1.5us");
    let search = traces.last_search();
    assert_eq!(
        search.query,
        Query::TraceQl("{name = \"a b\" && traceDuration >= 1500ns}".into())
    );
    assert_eq!(
        (search.window, search.limit, search.spans_per_set),
        (Window::ALL, 20, 3)
    );
}

#[test]
fn tempo_lists_tags_and_their_values() {
    let (server, _) = serve_traces(false);
    let get = |path: &str| server.trace_json(&format!("/tempo/api/{path}"));
    assert_eq!(
        get("search/tags"),
        json!({"tagNames": ["a/b", "service.name"], "metrics": {}})
    );
    assert_eq!(
        get("v2/search/tags?scope=span")["scopes"],
        json!([{"name": "span", "tags": ["a/b"]}])
    );
    let intrinsic = get("v2/search/tags")["scopes"][2].take();
    assert_eq!(
        intrinsic,
        json!({"name": "intrinsic", "tags": quorate_traceql::INTRINSICS})
    );
    let typed = |tag: &str| get(&format!("v2/search/tag/{tag}/values"))["tagValues"][0].take();
    assert_eq!(
        typed("resource.service.name"),
        json!({"type": "string", "value": "shop"})
    );
    assert_eq!(typed("kind"), json!({"type": "keyword", "value": "server"}));
    assert_eq!(
        typed(&encoded(&encoded("span.\"a/b\""))),
        json!({"type": "int", "value": i64::MAX.to_string()})
    );
    assert_eq!(
        get("search/tag/service.name/values")["tagValues"],
        json!(["pay", "shop"])
    );
    let limited = get("search/tag/name/values?limit=1&q=%7B");
    assert_eq!(limited["tagValues"], json!(["GET /"]));
    assert_eq!(
        server
            .get("/tempo/api/search/tag/name/values?limit=1&q=%7B")
            .header("quorate-warning"),
        "results truncated due to limit; the parameter q was ignored: 1:2: unfinished"
    );
}

#[test]
fn jaeger_s_first_format_has_processes_references_tags_and_logs() {
    let (server, _) = serve_traces(false);
    let mut response = server.trace_json("/jaeger/api/traces/AB");
    let mut trace = response["data"][0].take();
    assert_eq!(
        response,
        json!({"data": [null], "total": 1, "limit": 0, "offset": 0, "errors": null})
    );
    let tag = |key, kind, value: Value| json!({"key": key, "type": kind, "value": value});
    let text = |key, value: &str| tag(key, "string", value.into());
    let id = ID.to_string();
    let other = format!("{:032x}", 7);
    let expected = json!({
        "traceID": id, "spanID": "0000000000000002", "operationName": "charge", "processID": "p2", "warnings": null,
        "startTime": START_NS / 1_000 + 1, "duration": 2,
        "references": [
            {"refType": "CHILD_OF", "traceID": id, "spanID": "0000000000000001"},
            {"refType": "FOLLOWS_FROM", "traceID": other, "spanID": "0000000000000008"},
        ],
        "tags": [
            tag("a/b", "int64", i64::MAX.to_string().into()), text("span.kind", "client"),
            text("otel.status_code", "ERROR"), text("otel.status_description", "declined"),
            tag("error", "bool", true.into()),
        ],
        "logs": [{"timestamp": START_NS / 1_000, "fields": [text("event", "retry"), tag("n", "int64", 2.into())]}],
    });
    assert_eq!(trace["spans"][1].take(), expected);
    let process = |name| json!({"serviceName": name, "tags": []});
    assert_eq!(
        trace["processes"],
        json!({"p1": process("shop"), "p2": process("pay")})
    );
    let some = server.trace_json("/jaeger/api/traces?traceID=ab&traceID=7&traceID=ab");
    assert_eq!(
        (&some["total"], &some["errors"]),
        (&json!(2), &json!([{"msg": "trace not found", "traceID": other}]))
    );
}

#[test]
fn each_spelling_of_jaeger_s_search_asks_the_same() {
    let (server, traces) = serve_traces(false);
    let tags = encoded(r#"{"url":"a:b"}"#);
    let time = "1970-01-01T00:00:01Z";
    for path in [
        "traces?service=s&operation=o&tag=url:a:b&minDuration=1.5s&maxDuration=1m30s&start=1000000&limit=5"
            .to_owned(),
        format!(
            "traces?service=s&operation=o&tags={tags}&minDuration=1500ms&maxDuration=90s&start=1000000&limit=5"
        ),
        format!(
            "v3/traces?query.serviceName=s&query.operationName=o&query.attributes={tags}&query.durationMin=1.5s&\
             query.durationMax=90s&query.startTimeMin={time}&query.searchDepth=5"
        ),
        format!(
            "v3/trace-summaries?query.service_name=s&query.operation_name=o&query.attributes={tags}&\
             query.duration_min=1500000%C2%B5s&query.duration_max=90s&query.start_time_min={time}&query.num_traces=5"
        ),
    ] {
        assert!(
            server
                .trace_json(&format!("/jaeger/api/{path}"))
                .to_string()
                .contains(&ID.to_string())
        );
        let search = traces.last_search();
        let query = SimpleQuery {
            service: Some("s".into()),
            operation: Some("o".into()),
            tags: vec![("url".into(), "a:b".into())],
            min_duration_ns: Some(1_500_000_000),
            max_duration_ns: Some(90_000_000_000),
        };
        assert_eq!(
            (search.query, search.window.start_ns, search.limit),
            (Query::Simple(query), 1_000_000_000, 5)
        );
    }
}

#[test]
fn jaeger_lists_services_operations_and_summaries() {
    let (server, _) = serve_traces(false);
    let get = |path: &str| server.trace_json(&format!("/jaeger/api/{path}"));
    let operation = |kind| json!({"name": "a/b", "spanKind": kind});
    assert_eq!(get("services")["data"], json!(["shop", "pay"]));
    assert_eq!(get("v3/services"), json!({"services": ["shop", "pay"]}));
    assert_eq!(get("services/a%2Fb/operations")["data"], json!(["a/b"]));
    assert_eq!(
        get("operations?service=a/b&spanKind=server")["data"],
        json!([operation("server")])
    );
    assert_eq!(
        get("v3/operations?service=a/b")["operations"],
        json!([operation("internal"), operation("server")])
    );
    let summary = get("v3/trace-summaries")["summaries"][0].take();
    assert_eq!(
        (&summary["spanCount"], &summary["errorSpanCount"]),
        (&json!(2), &json!(1))
    );
    assert_eq!(summary["maxEndTimeUnixNano"], (START_NS + 3_000_000).to_string());
    let otlp = get("v3/traces/ab")["result"].to_string();
    assert_eq!(
        decode_json(otlp.as_bytes(), &SpanLimits::DEFAULT, 1 << 20)
            .unwrap()
            .spans,
        spans()
    );
}

#[test]
fn responses_have_their_documented_shape_and_say_when_they_are_incomplete() {
    let (server, _) = serve_traces(true);
    let sections = sections().into_iter();
    let mut checked = 0;
    for route in sections
        .filter(|one| one.title.starts_with("Traces"))
        .flat_map(|one| one.routes)
    {
        let is_read = route.description.parameters.iter().any(|one| one.name == "read");
        if !is_read || route.label == "jaeger_dependencies" {
            continue;
        }
        let path = route.paths[0]
            .replace("{trace_id}", "ab")
            .replace("{tag}", "name")
            .replace("{service}", "s");
        let path = path
            + if route.label == "tempo_metrics" {
                "?q=x"
            } else {
                "?service=s"
            };
        let response = server.trace_json(&path);
        let wrong =
            body_schema(route.description.response).map(|schema| violations(schema, &response, &path));
        assert_eq!(wrong.unwrap_or_default(), [""; 0]);
        let text = if path.starts_with("/tempo") && !path.contains("v2/traces") {
            server.get(&path).header("quorate-warning").to_owned()
        } else {
            response.to_string()
        };
        let warnings = [
            "only 2 of its 9 spans",
            "may be incomplete",
            "before 1970-01-01T00:00:01Z",
        ];
        assert!(
            warnings.iter().any(|warning| text.contains(warning)),
            "{path}: {text}"
        );
        checked += 1;
    }
    assert_eq!(checked, 19);
}

#[test]
fn a_response_holds_a_bounded_amount_of_spans() {
    let (server, _) = serve_traces(false);
    let large = server.trace_json(&format!("/jaeger/api/v3/traces/{LARGE}"))["result"].to_string();
    assert_eq!(
        decode_json(large.as_bytes(), &SpanLimits::DEFAULT, 1 << 30)
            .unwrap()
            .spans
            .len(),
        1_500
    );
    let some = server.trace_json("/jaeger/api/traces?traceID=ab&traceID=ffff&traceID=ab");
    let warning = "only 1 of 3 traces are returned, because a response holds at most 64 MiB of spans";
    assert_eq!(
        (&some["total"], &some["errors"]),
        (&json!(1), &json!([{"msg": warning}]))
    );

    let (server, _) = serve_traces(false);
    let others = [(); 2].map(|()| {
        server
            .app
            .metrics
            .responses()
            .charge("default", 128 << 20)
            .unwrap()
    });
    let refused = server.get("/tempo/api/traces/ab");
    assert_eq!(
        (refused.status, refused.text().contains("256 MiB of responses")),
        (503, true)
    );
    drop(others);
    assert_eq!(server.get("/tempo/api/traces/ab").status, 200);
}

#[test]
fn errors_have_the_format_of_their_api_and_name_the_parameter() {
    let (server, _) = serve_traces(false);
    for (path, status, part) in [
        ("/tempo/api/traces/xyz", 400, "hexadecimal"),
        ("/tempo/api/v2/traces/ab?q=x", 400, "not supported"),
        ("/tempo/api/search?q=%7B", 400, "\"q\": 1:2: unfinished"),
        (
            "/tempo/api/search?q=x&minDuration=1s",
            400,
            "\"minDuration\": it can't be combined",
        ),
        ("/tempo/api/search?tags=a", 400, "\"tags\": expected KEY=VALUE"),
        ("/tempo/api/search?start=1700000000000", 400, "Unix seconds"),
        ("/tempo/api/search?start=2&end=1", 400, "before start"),
        ("/tempo/api/search?limit=2001", 400, "at most 2000"),
        ("/tempo/api/search?spss=101", 400, "at most 100"),
        ("/tempo/api/search?read=x", 400, "\"read\""),
        (
            "/tempo/api/search?q=slow&timeout=0.01",
            503,
            "timed out after 10 ms",
        ),
        ("/tempo/api/v2/search/tags?scope=x", 400, "\"scope\""),
        ("/tempo/api/v2/search/tag/nonsense/values", 400, "\"tag\""),
        ("/tempo/api/metrics/query", 400, "\"q\": it is required"),
        ("/tempo/api/metrics/query?q=x&start=2&end=2", 400, "after start"),
        ("/tempo/api/metrics/query_range?q=x&step=0", 400, "at least 1ms"),
        ("/tempo/api/metrics/query_range?q=x&step=P", 400, "\"step\""),
        ("/tempo/api/metrics/summary", 400, "not supported"),
        ("/jaeger/api/traces/1", 404, "trace not found"),
        (
            "/jaeger/api/traces?tags=%7B%22a%22:1%7D",
            400,
            "JSON object of strings",
        ),
        ("/jaeger/api/traces?tag=a", 400, "KEY:VALUE"),
        ("/jaeger/api/traces?minDuration=-1s", 400, "\"minDuration\""),
        (
            "/jaeger/api/traces?minDuration=2s&maxDuration=1s",
            400,
            "less than minDuration",
        ),
        ("/jaeger/api/operations", 400, "\"service\": it is required"),
        ("/jaeger/api/operations?service=a&spanKind=x", 400, "\"spanKind\""),
        (
            "/jaeger/api/dependencies?lookback=9223372036854775807",
            400,
            "\"lookback\"",
        ),
        ("/jaeger/api/metrics/calls", 501, "not supported"),
        ("/jaeger/api/v3/traces/1", 404, "trace not found"),
        (
            "/jaeger/api/v3/traces?query.searchDepth=1",
            404,
            "No traces found",
        ),
        (
            "/jaeger/api/v3/traces?query.start_time_min=5",
            400,
            "\"query.start_time_min\"",
        ),
        ("/jaeger/api/v3/traces?query.filter=x", 400, "not supported"),
    ] {
        let reply = server.get(path);
        let json: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
        let (code, message) = match path {
            _ if path.starts_with("/tempo") => (&json!(status), reply.text().into()),
            _ if path.contains("/v3/") => (&json["error"]["httpCode"], json["error"]["message"].clone()),
            _ => (&json["errors"][0]["code"], json["errors"][0]["msg"].clone()),
        };
        assert_eq!((reply.status, code), (status, &json!(status)), "{path}");
        assert!(message.as_str().unwrap().contains(part), "{path}: {message}");
    }
}

#[test]
fn the_tenant_the_read_level_and_the_prefix_apply() {
    let (server, traces) = serve_traces(false);
    let request = server
        .agent
        .get(server.url("/q/jaeger/api/v3/traces/ab?read=local"));
    let reply = Server::read(
        request
            .header("x-scope-orgid", "a")
            .header("accept", "text/html")
            .call(),
    );
    assert_eq!(reply.header("content-type"), "application/json");
    assert_eq!(
        *traces.asked.lock(),
        [Asked::Trace("a".into(), Some(ReadLevel::Local))]
    );
}

#[test]
fn dependencies_come_from_the_service_graph_s_counter() {
    let (server, _) = serve_traces(false);
    let edge = |client, server, value| VectorSample {
        labels: Labels::from_pairs([("client", client), ("server", server)]).unwrap(),
        timestamp_ms: 0,
        value,
        histogram: None,
    };
    let edges = vec![edge("a", "b", 6.7), edge("b", "c", 0.0), edge("c", "d", 1.0)];
    *server.fake.query_outcome.lock() = Some(Ok(Promql::Vector(edges)));
    let links = server.trace_json("/jaeger/api/dependencies?endTs=5000&lookback=60000&service=b");
    assert_eq!(
        links["data"],
        json!([{"parent": "a", "child": "b", "callCount": 7}])
    );
    let asked = server.fake.asked.lock().pop().unwrap();
    assert!(asked.contains("time_ms: 5000") && asked.contains("traces_service_graph_request_total[75000ms]"));
    let query = encoded(asked.split('"').nth(1).unwrap());
    assert_eq!(
        server.get(&format!("/api/v1/parse_query?query={query}")).status,
        200
    );
}

#[test]
fn a_deletion_names_ids_or_a_query_and_is_recorded() {
    let (server, traces) = serve_traces(false);
    let form = [("content-type", "application/x-www-form-urlencoded")];
    let delete = |body: &str| server.post(DELETE, &form, body.as_bytes()).status;
    let ids = |count| "trace_id=ab&".repeat(count);
    for wrong in [
        "",
        "trace_id=",
        "trace_id=a&query={}",
        "trace_id=a&end=1",
        "query={}&end=",
        "query={}&query={true}",
    ] {
        assert_eq!(delete(wrong), 400, "{wrong}");
    }
    assert_eq!([delete("query={}&start=2&end=1"), delete(&ids(1_001))], [400; 2]);
    assert_eq!(
        [
            delete(&ids(1_000)),
            delete("query={}&start=1.5&end=2"),
            delete("query={true}")
        ],
        [204; 3]
    );
    let expected = [
        format!(
            "delete traces of tenant default: {}and 990 more",
            format!("{ID} ").repeat(10)
        ),
        "delete spans of tenant default from 1500 to 2000 ms: {}".to_owned(),
        "delete spans of tenant default: {true}".to_owned(),
    ];
    assert_eq!(*traces.asked.lock(), expected.map(Asked::Delete));
}

#[test]
fn a_deletion_needs_the_admin_api() {
    struct Disabled;
    impl AdminApi for Disabled {
        fn check(&self) -> Result<(), ApiError> {
            Err(ApiError::new(ErrorCode::Disabled, "admin APIs disabled"))
        }
        fn delete_series(&self, _: Caller, _: DeleteParams) -> quorate_records_api::Reply<'_, ()> {
            unreachable!()
        }
        fn clean_tombstones(&self, _: Caller) -> quorate_records_api::Reply<'_, Vec<String>> {
            unreachable!()
        }
    }
    let server = server_behind(Backend::new(), |_| {});
    let traces = Arc::new(FakeTraces::default());
    let mut apis = server.fake.apis();
    apis.admin = Arc::new(Disabled);
    apis.traces = traces.clone();
    server.backend.open(apis);
    assert_eq!(server.post(&format!("{DELETE}?trace_id=a"), &[], b"").status, 503);
    assert_eq!(*traces.asked.lock(), []);
}

#[test]
fn a_server_that_shares_the_id_of_its_client_becomes_its_child() {
    let (server, _) = serve_traces(false);
    let tree = |path| {
        let body: Value = serde_json::from_slice(&server.get(path).body).unwrap();
        let number = |id: &Value| id.as_str().map_or(0_u64, |id| id.parse().unwrap());
        let spans = body["data"][0]["spans"].as_array().unwrap().iter();
        Vec::from_iter(spans.map(|span| [&span["spanID"], &span["references"][0]["spanID"]].map(number)))
    };
    assert_eq!(tree("/jaeger/api/traces/5"), [[2, 0], [1, 2], [3, 1]]);
    assert_eq!(tree("/jaeger/api/traces/5?raw=true"), [[2, 0], [2, 0], [3, 2]]);
    let of_tempo = server.get("/tempo/api/v2/traces/5");
    assert!(of_tempo.text().contains(r#""parentSpanId":"AAAAAAAAAAE=""#));
}
