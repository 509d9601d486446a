//! Loki's API.

mod tail;

use quorate_fakes::lines::{FakeLines, entry, labels};
use quorate_line::Entry;
use quorate_promql::value::{MatrixSeries, Value as Promql, VectorSample};
use quorate_records_api::PendingErasure;
use quorate_series::Labels;
use serde_json::{Value, json};

use super::*;
use crate::reference::{body_schema, violations};

const API: &str = "/loki/api/v1";
const SHOP: (&str, &str) = ("query", r#"{service_name="shop"}"#);
const CATEGORIZE: (&str, &str) = ("x-loki-response-encoding-flags", "other, categorize-labels");
const SECOND_NS: u64 = 1_000_000_000;

type Pairs<'a> = &'a [(&'a str, &'a str)];

struct Logs {
    server: Server,
    lines: Arc<FakeLines>,
}

fn serve_lines(lines: FakeLines, entries: Vec<Entry>, change: impl FnOnce(&mut Config)) -> Logs {
    let (server, lines) = (server_behind(Backend::new(), change), Arc::new(lines));
    *lines.entries.lock() = entries;
    let mut apis = server.fake.apis();
    apis.lines = lines.clone();
    server.backend.open(apis);
    Logs { server, lines }
}

fn logs(entries: Vec<Entry>) -> Logs {
    serve_lines(FakeLines::default(), entries, |_| {})
}

/// Its pages end after two lines.
fn short_pages(entries: Vec<Entry>) -> Logs {
    let lines = FakeLines {
        page_lines: Some(2),
        ..FakeLines::default()
    };
    serve_lines(lines, entries, |_| {})
}

/// A line at each of these seconds, with the second as its text.
fn at_seconds(seconds: impl IntoIterator<Item = u64>) -> Vec<Entry> {
    let line = |second| entry(second * SECOND_NS, "shop", &format!("{second}"));
    seconds.into_iter().map(line).collect()
}

fn form(params: Pairs<'_>) -> String {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(params)
        .finish()
}

/// The texts of the lines of some streams.
fn texts(streams: &Value) -> Vec<String> {
    let rows = streams
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|stream| stream["values"].as_array().unwrap());
    rows.map(|row| row[1].as_str().unwrap().to_owned()).collect()
}

fn vector(samples: &[(Pairs<'_>, f64)]) -> Promql {
    Promql::Vector(Vec::from_iter(samples.iter().map(|(pairs, value)| {
        VectorSample {
            labels: Labels::from_pairs(pairs.iter().copied()).unwrap(),
            timestamp_ms: 20_500,
            value: *value,
            histogram: None,
        }
    })))
}

fn matrix() -> Promql {
    Promql::Matrix(vec![MatrixSeries {
        labels: Labels::from_pairs([("a", "b")]).unwrap(),
        timestamps_ms: vec![60_000, 120_000],
        values: vec![1.0, 2.0],
        histograms: Vec::new(),
    }])
}

impl Logs {
    fn get(&self, route: &str, params: Pairs<'_>, headers: Pairs<'_>) -> Reply {
        let request = self
            .server
            .agent
            .get(self.server.url(&format!("{API}/{route}?{}", form(params))));
        Server::read(
            headers
                .iter()
                .fold(request, |request, (name, value)| request.header(*name, *value))
                .call(),
        )
    }

    /// A successful response, which has the shape that the reference documents.
    fn json_with(&self, route: &str, params: Pairs<'_>, headers: Pairs<'_>) -> Value {
        let reply = self.get(route, params, headers);
        assert_eq!(
            (reply.status, reply.header("content-type")),
            (200, "application/json"),
            "{}",
            reply.text()
        );
        let value = serde_json::from_slice(&reply.body).unwrap();
        let mut segments = Vec::from_iter(route.split('/'));
        if let [_, name, "values"] = &mut segments[..] {
            *name = "{name}";
        }
        let path = format!("{API}/{}", segments.join("/"));
        let mut routes = sections().into_iter().flat_map(|section| section.routes);
        let documented = routes.find(|one| one.paths.contains(&path) && one.description.status == 200);
        let schema = body_schema(documented.unwrap().description.response).unwrap();
        assert_eq!(violations(schema, &value, route), [""; 0]);
        value
    }

    fn json(&self, route: &str, params: Pairs<'_>) -> Value {
        self.json_with(route, params, &[])
    }

    fn asked(&self) -> Vec<String> {
        std::mem::take(&mut self.lines.asked.lock())
    }
}

#[test]
fn lines_are_grouped_by_their_labels_or_by_their_stream() {
    let rich = Entry {
        metadata: labels(&[("trace_id", "ab")]),
        parsed: labels(&[("status", "500")]),
        ..entry(2, "shop", "\"<two>\"\n")
    };
    let logs = logs(vec![entry(1, "shop", "one"), rich, entry(3, "shop", "three")]);
    let params = [SHOP, ("start", "0")];
    let mut plain = logs.json("query_range", &params);
    let summary = plain["data"]["stats"].take()["summary"].take();
    let counts = [
        "totalLinesProcessed",
        "totalBytesProcessed",
        "totalEntriesReturned",
    ]
    .map(|name| &summary[name]);
    assert_eq!(json!(counts), json!([7, 70, 3]));
    let streams = json!([
        {"stream": {"service_name": "shop"}, "values": [["3", "three"], ["1", "one"]]},
        {"stream": {"service_name": "shop", "status": "500", "trace_id": "ab"}, "values": [["2", "\"<two>\"\n"]]},
    ]);
    assert_eq!(
        plain,
        json!({"status": "success", "data": {"resultType": "streams", "result": streams, "stats": null}})
    );

    let categories = json!({"structuredMetadata": {"trace_id": "ab"}, "parsed": {"status": "500"}});
    assert_eq!(
        logs.json_with("query_range", &params, &[CATEGORIZE])["data"]["result"],
        json!([{"stream": {"service_name": "shop"}, "values": [["3", "three", {}], ["2", "\"<two>\"\n", categories], ["1", "one", {}]]}])
    );
    // Grafana reads the fields in their order.
    let start = r#"{"status":"success","data":{"resultType":"streams","encodingFlags":["categorize-labels"],"result":"#;
    assert!(
        logs.get("query_range", &params, &[CATEGORIZE])
            .text()
            .starts_with(start)
    );
}

#[test]
fn a_form_below_the_prefixes_reaches_the_store_with_its_tenant_and_read_level() {
    let logs = serve_lines(FakeLines::default(), Vec::new(), |config| {
        config.http_route_prefix = "/q".into()
    });
    let headers = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("x-scope-orgid", "a"),
    ];
    let body = form(&[SHOP, ("start", "1"), ("end", "2"), ("read", "local")]);
    let reply = logs
        .server
        .post("/q/logs/loki/api/v1/query_range", &headers, body.as_bytes());
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(
        logs.asked(),
        [r#"a search {service_name="shop"} 1000000000..=1999999999 100 Some(Local)"#]
    );
    assert!(
        logs.server
            .metrics
            .render()
            .unwrap()
            .contains(r#"handler="loki_query_range""#)
    );
}

#[test]
fn a_response_is_shorter_than_its_limit_only_at_the_end() {
    let logs = short_pages(at_seconds(1..=7));
    for (direction, expected) in [
        ("FORWARD", ["1 2 3 4 5", "6 7"]),
        ("backward", ["7 6 5 4 3", "2 1"]),
    ] {
        let page = |cursor| {
            let params = [
                SHOP,
                ("start", "0"),
                ("limit", "5"),
                ("direction", direction),
                ("cursor", cursor),
            ];
            logs.json("query_range", &params)["data"].take()
        };
        let first = page("");
        let last = page(first["nextCursor"].as_str().unwrap());
        assert_eq!(
            [&first, &last].map(|page| texts(&page["result"]).join(" ")),
            expected
        );
        assert_eq!(first["stats"]["summary"]["totalLinesProcessed"], 3 * 7);
        assert_eq!(last.get("nextCursor"), None);
    }
}

#[test]
fn a_follower_gets_each_line_once_from_its_position() {
    let (logs, query) = (short_pages(at_seconds([1, 2])), ("query", r#"{a="b"}"#));
    let mut data = logs.json("follow", &[query, ("start", "0"), ("limit", "1")])["data"].take();
    assert_eq!(texts(&data["streams"]), ["2"]);
    logs.lines.entries.lock().extend(at_seconds([3, 4, 0]));
    for (expected, has_more) in [(&["3", "4"][..], true), (&["0"], false), (&[], false)] {
        let position = data["position"].as_str().unwrap().to_owned();
        data = logs.json("follow", &[query, ("position", &position)])["data"].take();
        assert_eq!(texts(&data["streams"]), expected);
        assert_eq!(data["hasMore"], has_more);
    }
    let refused = logs.get("follow", &[query, ("position", "0"), ("limit", "1")], &[]);
    assert_eq!(refused.status, 400);
}

#[test]
fn a_log_query_excludes_its_end() {
    let logs = logs(at_seconds(1..=3));
    for (end, expected) in [("1", ""), ("3", "2 1")] {
        let body = logs.json("query_range", &[SHOP, ("start", "1"), ("end", end)]);
        assert_eq!(texts(&body["data"]["result"]).join(" "), expected);
    }
}

#[test]
fn an_interval_skips_lines_without_reading_them_all() {
    let logs = short_pages(at_seconds(1..=100));
    for (direction, limit, expected) in [
        ("forward", "9", "1 41 81"),
        ("backward", "9", "100 60 20"),
        ("forward", "2", "1 41"),
    ] {
        let params = [
            SHOP,
            ("start", "0"),
            ("end", "101"),
            ("interval", "40s"),
            ("direction", direction),
            ("limit", limit),
        ];
        let data = logs.json("query_range", &params)["data"].take();
        assert_eq!(
            (&*texts(&data["result"]).join(" "), data.get("nextCursor")),
            (expected, None)
        );
        assert!(logs.asked().len() <= 3);
    }
}

#[test]
fn too_many_bytes_of_lines_are_refused_with_their_limit() {
    let large = |time_ns| entry(time_ns, "shop", &"x".repeat(20 << 20));
    let logs = short_pages((1..=4).map(large).collect());
    let refused = logs.get("query_range", &[SHOP, ("start", "0")], &[]);
    assert_eq!(refused.status, 422);
    assert!(
        refused
            .text()
            .contains("at most 64 MiB of lines, which are only 3 of these")
    );
    let _others = [(); 2].map(|()| {
        logs.server
            .app
            .metrics
            .responses()
            .charge("default", 128 << 20)
            .unwrap()
    });
    let busy = logs.get("query_range", &[SHOP, ("start", "0")], &[]);
    assert_eq!((busy.status, busy.header("retry-after")), (503, "1"));
    assert!(busy.text().contains("256 MiB of responses"));
}

#[test]
fn a_metric_query_is_evaluated_at_multiples_of_its_step() {
    let logs = logs(Vec::new());
    logs.lines.values.lock().extend([matrix(), vector(&[(&[], 2.0)])]);
    let params = [
        ("query", "vector(1)"),
        ("start", "61"),
        ("end", "119"),
        ("step", "60000ms"),
        ("limit", "50000"),
    ];
    let data = logs.json("query_range", &params)["data"].take();
    assert_eq!(
        data["result"],
        json!([{"metric": {"a": "b"}, "values": [[60, "1"], [120, "2"]]}])
    );
    assert_eq!(data["stats"]["summary"]["totalBytesProcessed"], 70);
    let instant = logs.json(
        "query",
        &[("query", "vector(1)+vector(1)"), ("time", "20500000000")],
    );
    assert_eq!(
        instant["data"]["result"],
        json!([{"metric": {}, "value": [20.5, "2"]}])
    );
    assert_eq!(
        logs.asked(),
        [
            "default metrics vector(1) Range { start_ms: 60000, end_ms: 120000, step_ms: 60000 }",
            "default metrics vector(1)+vector(1) Instant(20500)"
        ]
    );
}

#[test]
fn errors_are_plain_text_and_name_what_is_wrong() {
    let logs = logs(Vec::new());
    let metric = ("query", "vector(1)");
    #[rustfmt::skip]
    let cases: &[(&str, Pairs<'_>, u16, &str)] = &[
        ("query_range", &[], 400, "\"query\": expected LogQL"),
        ("query_range", &[("query", "{a=")], 400, "line 1"),
        ("query_range", &[SHOP, ("limit", "10001")], 400, "\"limit\": expected 1 to 10000"),
        ("query_range", &[SHOP, ("limit", "0")], 400, "\"limit\""),
        ("query_range", &[SHOP, ("direction", "up")], 400, "\"direction\""),
        ("query_range", &[SHOP, ("start", "yesterday")], 400, "\"start\""),
        ("query_range", &[SHOP, ("cursor", "1")], 400, "needs start and end"),
        ("query_range", &[SHOP, ("cursor", "1"), ("interval", "1")], 400, "combined with interval"),
        ("query_range", &[SHOP, ("shards", "0_of_2")], 400, "\"shards\""),
        ("query_range", &[metric, ("cursor", "1")], 400, "only to log queries"),
        ("query", &[SHOP], 400, "send it to query_range"),
        ("index/stats", &[("query", "{a=\"b\"} |= \"c\"")], 400, "without stages"),
        ("index/volume", &[("query", "{\"a b\"=\"c\"}")], 400, "not the name of a label"),
        ("index/volume", &[SHOP, ("targetLabels", "a) (")], 400, "not the name of a label"),
        ("index/volume", &[SHOP, ("aggregateBy", "x")], 400, "\"aggregateBy\""),
        ("detected_fields", &[SHOP, ("line_limit", "10001")], 400, "\"line_limit\""),
        ("detected_fields", &[SHOP, ("field_limit", "10001")], 400, "\"limit\""),
        ("tail", &[SHOP], 400, "needs a WebSocket"),
        ("patterns", &[SHOP, ("limit", "5001")], 400, "\"limit\""),
    ];
    for (route, params, status, words) in cases {
        let reply = logs.get(route, params, &[]);
        let is_text = reply.header("content-type").starts_with("text/plain");
        assert!(
            reply.status == *status && is_text && reply.text().contains(words),
            "{route} {params:?}: {}",
            reply.text()
        );
    }
    assert_eq!(logs.asked(), [""; 0]);
    logs.lines
        .failures
        .lock()
        .push_back(ApiError::new(ErrorCode::NoQuorum, "no majority"));
    let failed = logs.get("labels", &[], &[]);
    assert_eq!(
        (failed.status, failed.header("retry-after"), failed.text()),
        (503, "1", "no majority\n")
    );
}

#[test]
fn lists_of_labels_say_when_they_are_incomplete() {
    let stream = |pairs| Entry {
        labels: labels(pairs),
        ..Entry::default()
    };
    let uuid = "0b7e3c2a-1d4f-4e6a-9c8b-7a6f5e4d3c2b";
    let entries = vec![
        stream(&[("app", "a"), ("id", "7"), ("pod", "1")]),
        stream(&[("app", "b"), ("id", uuid)]),
    ];
    for is_incomplete in [false, true] {
        let lines = FakeLines {
            is_incomplete,
            ..FakeLines::default()
        };
        let logs = serve_lines(lines, entries.clone(), |_| {});
        let params = [
            ("start", "1"),
            ("end", "2"),
            ("match", "{a=\"1\"}"),
            ("match[]", "{b=\"2\"}"),
        ];
        for (route, field, expected) in [
            ("label", "data", json!(["app", "id", "pod"])),
            ("label/app/values", "data", json!(["a", "b"])),
            (
                "series",
                "data",
                json!([{"app": "a", "id": "7", "pod": "1"}, {"app": "b", "id": uuid}]),
            ),
            (
                "detected_labels",
                "detectedLabels",
                json!([{"label": "app", "cardinality": 2}, {"label": "pod", "cardinality": 1}]),
            ),
        ] {
            let body = logs.json(route, &params);
            assert_eq!(
                (&body[field], body.get("warnings").is_some()),
                (&expected, is_incomplete),
                "{route}"
            );
        }
        let asked = [
            "names {}",
            "values {}",
            "streams {a=\"1\"}",
            "streams {b=\"2\"}",
            "streams {}",
        ];
        assert_eq!(
            logs.asked(),
            asked.map(|call| format!("default {call} 1000000000..=2000000000"))
        );
    }
}

#[test]
fn statistics_and_volumes_are_metric_queries_with_quoted_values() {
    let logs = logs(at_seconds([1]));
    let ask = |route, more: Pairs<'_>, values: Vec<Promql>| {
        logs.lines.values.lock().extend(values);
        let body = logs.json(route, &[more, &[("start", "10"), ("end", "20")]].concat());
        let asked = logs.asked().into_iter();
        (
            body,
            Vec::from_iter(asked.filter_map(|call| Some(call.strip_prefix("default metrics ")?.to_owned()))),
        )
    };
    let totals = vec![vector(&[(&[], 3.0)]), vector(&[(&[], 40.0)])];
    let (stats, asked) = ask("index/stats", &[("query", "{a=`\"}\\`}")], totals);
    assert_eq!(
        stats,
        json!({"streams": 1, "chunks": 0, "entries": 3, "bytes": 40})
    );
    assert_eq!(
        asked[0],
        r#"sum(count_over_time({a="\"}\\"}[10000ms])) Instant(20000)"#
    );

    let sizes = || vec![vector(&[(&[("a", "1")], 5.0), (&[("a", "2"), ("b", "1")], 9.0)])];
    let (largest, asked) = ask(
        "index/volume",
        &[("query", "{b!='x', a=~`.+`}"), ("limit", "1")],
        sizes(),
    );
    assert_eq!(
        largest["data"]["result"],
        json!([{"metric": {"a": "2", "b": "1"}, "value": [20.5, "9"]}])
    );
    assert!(
        largest["warnings"][0]
            .as_str()
            .unwrap()
            .contains("1 largest of 2")
    );
    assert_eq!(
        asked,
        [r#"sum by (a, b) (bytes_over_time({b!="x", a=~".+"}[10000ms])) Instant(20000)"#]
    );

    let (by_name, asked) = ask(
        "index/volume",
        &[("query", "{}"), ("aggregateBy", "labels")],
        sizes(),
    );
    assert_eq!(
        by_name["data"]["result"],
        json!([{"metric": {"a": ""}, "value": [20.5, "14"]}, {"metric": {"b": ""}, "value": [20.5, "9"]}])
    );
    assert_eq!(
        asked,
        [r#"sum by (service_name) (bytes_over_time({service_name!=""}[10000ms])) Instant(20000)"#]
    );

    let (steps, asked) = ask(
        "index/volume_range",
        &[SHOP, ("targetLabels", "a"), ("step", "5")],
        vec![matrix()],
    );
    assert_eq!(
        steps["data"]["result"],
        json!([{"metric": {"a": "b"}, "values": [[60.0, "1"], [120.0, "2"]]}])
    );
    let query = r#"sum by (a) (bytes_over_time({service_name="shop", a!=""}[5000ms]))"#;
    assert_eq!(
        asked,
        [format!(
            "{query} Range {{ start_ms: 15000, end_ms: 20000, step_ms: 5000 }}"
        )]
    );
}

#[test]
fn fields_are_detected_in_metadata_json_and_logfmt() {
    let traced = Entry {
        metadata: labels(&[("trace_id", "ab")]),
        ..entry(3, "shop", "no fields here")
    };
    let logs = logs(vec![
        entry(
            1,
            "shop",
            r#"{"took": "2s", "user": {"id": 7}, "service_name": "x"}"#,
        ),
        entry(2, "shop", "took=15ms"),
        traced,
    ]);
    let params = [SHOP, ("start", "0")];
    let field = |label, kind, cardinality, parsers: Value| json!({"label": label, "type": kind, "cardinality": cardinality, "parsers": parsers});
    let mut fields = [
        field("service_name_extracted", "string", 1, json!(["json"])),
        field("took", "duration", 2, json!(["json", "logfmt"])),
        field("trace_id", "string", 1, Value::Null),
        field("user_id", "int", 1, json!(["json"])),
    ];
    fields[0]["jsonPath"] = json!(["service_name"]);
    fields[1]["jsonPath"] = json!(["took"]);
    fields[3]["jsonPath"] = json!(["user", "id"]);
    assert_eq!(
        logs.json("detected_fields", &params),
        json!({"fields": fields, "limit": 1000})
    );
    assert_eq!(
        logs.json("detected_field/took/values", &params)["values"],
        json!(["15ms", "2s"])
    );
    let one = [SHOP, ("start", "0"), ("limit", "1")];
    assert_eq!(
        logs.json("detected_field/took/values", &one),
        json!({"values": ["15ms"], "limit": 1, "warnings": ["the lines have more than 1 values; raise the limit"]})
    );
    let cut = logs.json("detected_fields", &one);
    assert_eq!(
        (&cut["fields"], cut["warnings"].is_array()),
        (&json!([fields[2]]), true)
    );
}

#[test]
fn the_api_describes_itself() {
    let logs = logs(Vec::new());
    assert_eq!(logs.json("status/buildinfo", &[])["version"], "3.4.6");
    let drilldown = logs.json("drilldown-limits", &[]);
    assert_eq!(drilldown["pattern_ingester_enabled"], true);
    assert_eq!(drilldown["limits"]["retention_period"], "1296000s");
    assert_eq!(
        logs.json("format_query", &[("query", "{a = `b`}|=`c`")])["data"],
        r#"{a="b"} |= "c""#
    );
}

#[test]
fn a_deletion_needs_exact_bounds_and_says_who_still_has_the_bytes() {
    let erasures = [(2, Some(1)), (3, None)].map(|(node, deletions)| PendingErasure { node, deletions });
    let lines = FakeLines {
        erasures: erasures.into(),
        ..FakeLines::default()
    };
    let logs = serve_lines(lines, Vec::new(), |_| {});
    let delete = |params: Pairs<'_>| {
        logs.server
            .post(&format!("{API}/delete?{}", form(params)), &[], &[])
            .status
    };
    let start = ("start", "1");
    let refused: [Pairs<'_>; 8] = [
        &[SHOP],
        &[SHOP, ("start", "")],
        &[SHOP, start, ("end", "")],
        &[SHOP, ("start", "1700000000000")],
        &[SHOP, start, ("since", "1h")],
        &[SHOP, start, ("max_interval", "1h")],
        &[("query", "{}"), start],
        &[("query", "{a=\"b\"} | json | c=\"d\""), start],
    ];
    for params in refused {
        assert_eq!(delete(params), 400, "{params:?}");
    }
    assert_eq!(
        delete(&[
            ("query", "{a=\"b\"} |= \"c\""),
            start,
            ("end", "2"),
            ("no_backup", "true")
        ]),
        204
    );
    let audited = r#"delete lines of tenant default from 1000 to 2000 ms: {a="b"} |= "c""#;
    assert_eq!(
        logs.asked(),
        [format!(
            r#"default delete {{a="b"}} |= "c" 1000000000..=2000000000 ({audited})"#
        )]
    );
    assert_eq!(
        logs.json("delete", &[]),
        json!([{"status": "received", "node": 2, "deletions": 1}, {"status": "received", "node": 3, "deletions": null}])
    );
    let canceled = Server::read(
        logs.server
            .agent
            .delete(logs.server.url(&format!("{API}/delete")))
            .call(),
    );
    assert_eq!(
        (canceled.status, canceled.text().contains("can't be canceled")),
        (400, true)
    );
}

#[test]
fn what_one_tenant_is_sent_leaves_room_for_another() {
    // A tenant has 8 MiB.
    let text = format!("a={}", "x".repeat(3 << 20));
    let entries = vec![entry(SECOND_NS, "shop", &text)];
    let logs = serve_lines(FakeLines::default(), entries, |config| {
        config.memory.budget_bytes.0 = 128 << 20
    });
    let status = |route, tenant| {
        let params = [SHOP, ("start", "0"), ("end", "9")];
        logs.get(route, &params, &[(quorate_proto::TENANT_HEADER, tenant)])
            .status
    };
    let unread = || logs.server.app.metrics.responses().charge("a", 4 << 20).unwrap();
    let first = unread();
    // The value of the field takes as much again as its line.
    assert_eq!(
        [status("detected_fields", "a"), status("detected_fields", "b")],
        [503, 200]
    );
    let second = unread();
    assert_eq!(
        [status("query_range", "a"), status("query_range", "b")],
        [503, 200]
    );
    drop((first, second));
    assert_eq!(status("detected_fields", "a"), 200);
}

#[test]
fn the_labels_at_one_time_are_those_of_its_millisecond() {
    let (logs, time) = (logs(Vec::new()), "1700000000123000000");
    logs.json_with("labels", &[("start", time), ("end", time)], &[]);
    assert_eq!(
        logs.asked(),
        [format!("default names {{}} {time}..=1700000000123999999")]
    );
}

#[test]
fn only_logs_drilldown_gets_no_more_than_the_largest_series() {
    let logs = logs(Vec::new());
    let query = |headers: Pairs<'_>| {
        let series = (0..501).map(|number| MatrixSeries {
            labels: Labels::from_pairs([("id", &*number.to_string())]).unwrap(),
            timestamps_ms: vec![60_000],
            values: vec![f64::from(number)],
            histograms: Vec::new(),
        });
        logs.lines
            .values
            .lock()
            .push_back(Promql::Matrix(series.collect()));
        let mut body = logs.json_with("query_range", &[("query", "vector(1)")], headers);
        let result = body["data"]["result"].take();
        (
            result.as_array().unwrap().len(),
            result[499]["metric"]["id"].clone(),
            body["warnings"][0].is_string(),
        )
    };
    assert_eq!(query(&[]), (501, json!("499"), false));
    assert_eq!(
        query(&[("x-query-tags", "Source=grafana-lokiexplore-app")]),
        (500, json!("1"), true)
    );
}
