//! Loki's API.

mod deletion;
mod labels;
mod lines;
mod metrics;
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
    let server = server_behind(Backend::new(), change);
    let lines = Arc::new(lines);
    *lines.entries.lock() = entries;
    let mut apis = server.fake.apis();
    apis.lines = lines.clone();
    server.backend.open(apis);
    Logs { server, lines }
}

fn logs(entries: Vec<Entry>) -> Logs {
    serve_lines(FakeLines::default(), entries, |_| {})
}

/// Returns a server whose pages end after two lines.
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

    /// Sends a GET request, and returns the JSON of the response. Asserts that it succeeds, and has the shape that the
    /// API reference documents.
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
