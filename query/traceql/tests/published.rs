//! The test cases that Grafana and Jaeger publish. They are not part of this repository.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, fs};

use quorate_attribute::{Attribute, Stream, Text, Value, Window};
use quorate_span::{Event, Link, Span};
use quorate_traceql::{Query, QueryError, Search, SimpleQuery};
use serde_json::Value as Json;

use crate::memory::{Memory, answer, plan};

fn directory(variable: &str) -> PathBuf {
    env::var_os(variable)
        .unwrap_or_else(|| panic!("{variable} is not set"))
        .into()
}

#[test]
#[ignore = "needs the directory `test` of grafana/lezer-traceql, in QUORATE_TRACEQL_DIR"]
fn manual_traceql_cases_parse_or_are_named_as_unsupported() {
    let text = fs::read_to_string(directory("QUORATE_TRACEQL_DIR").join("expression.txt")).unwrap();
    let mut accepted = 0;
    let mut unsupported = 0;
    let mut errors = 0;
    for case in format!("\n{text}").split("\n#").skip(1) {
        let (query, tree) = case.split_once('\n').unwrap().1.split_once("==>").unwrap();
        match (plan(query), tree.contains('⚠')) {
            (Ok(_), false) => accepted += 1,
            (Err(QueryError::Unsupported { .. }), false) => unsupported += 1,
            (Err(_), true) => errors += 1,
            (other, _) => panic!("{query}: {other:?}"),
        }
    }
    println!("{accepted} accepted, {unsupported} unsupported, {errors} cases of errors");
    assert!(accepted > 0);
}

#[test]
#[ignore = "needs internal/storage/integration/fixtures of jaegertracing/jaeger, in QUORATE_JAEGER_DIR"]
fn manual_jaeger_searches_find_what_they_must() {
    let directory = directory("QUORATE_JAEGER_DIR");
    let cases = read(&directory.join("queries.json"));
    let cases = cases.as_array().unwrap();
    let names = |case| list(case, "ExpectedFixtures").map(|name| name.as_str().unwrap());
    // As in Jaeger's test, the store holds the traces that any of the searches expects.
    let fixture = |name| (name, spans(&read(&directory.join(format!("traces/{name}.json")))));
    let fixtures: BTreeMap<&str, Vec<Span>> = cases.iter().flat_map(names).map(fixture).collect();
    let stored: Vec<Span> = fixtures.values().flatten().cloned().collect();
    for case in cases {
        let result = answer(&search(&case["Query"]), &Memory(&stored));
        let found: BTreeSet<_> = result.traces.iter().map(|found| found.summary.trace_id).collect();
        let expected: BTreeSet<_> = names(case).map(|name| fixtures[name][0].trace_id).collect();
        assert_eq!(found, expected, "{}", case["Caption"]);
        assert!(result.traces.iter().all(|found| !found.span_sets.is_empty()));
    }
    println!("{} searches over {} traces", cases.len(), fixtures.len());
    assert!(!cases.is_empty());
}

fn read(path: &Path) -> Json {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

fn list<'a>(json: &'a Json, key: &str) -> impl Iterator<Item = &'a Json> + use<'a> {
    json[key].as_array().into_iter().flatten()
}

fn text(json: &Json) -> Text {
    json.as_str().unwrap_or_default().into()
}

fn search(query: &Json) -> Search {
    let name = |key: &str| {
        query[key]
            .as_str()
            .filter(|name| !name.is_empty())
            .map(str::to_owned)
    };
    let duration_ns = |key: &str| query[key].as_u64().filter(|&duration_ns| duration_ns > 0);
    let time_ns = |key: &str| {
        let time: jiff::Timestamp = text(&query[key]).parse().unwrap();
        u64::try_from(time.as_nanosecond()).unwrap()
    };
    let tags = query["Tags"].as_object().into_iter().flatten();
    let tags = tags.map(|(key, value)| {
        (
            key.clone(),
            value.as_str().map_or(value.to_string(), str::to_owned),
        )
    });
    Search {
        query: Query::Simple(SimpleQuery {
            service: name("ServiceName"),
            operation: name("OperationName"),
            tags: tags.collect(),
            min_duration_ns: duration_ns("DurationMin"),
            max_duration_ns: duration_ns("DurationMax"),
        }),
        window: Window {
            start_ns: time_ns("StartTimeMin"),
            end_ns: time_ns("StartTimeMax"),
        },
        limit: query["NumTraces"].as_u64().unwrap() as usize,
        spans_per_set: 3,
        wants_only_ids: false,
    }
}

fn attributes(owner: &Json) -> Vec<Attribute> {
    let attribute = |json: &Json| {
        let (kind, value) = json["value"].as_object().unwrap().iter().next().unwrap();
        let value = match kind.as_str() {
            "stringValue" => Value::Text(text(value)),
            "intValue" => Value::Int(text(value).parse().unwrap()),
            "doubleValue" => Value::Float(value.as_f64().unwrap()),
            "boolValue" => Value::Bool(value.as_bool().unwrap()),
            _ => Value::Bytes(text(value).as_bytes().into()),
        };
        Attribute::new(text(&json["key"]), value)
    };
    list(owner, "attributes").map(attribute).collect()
}

/// Reads the parts of OTLP's JSON that the searches look at.
fn spans(request: &Json) -> Vec<Span> {
    let mut spans = Vec::new();
    for resource in list(request, "resourceSpans") {
        for scope in list(resource, "scopeSpans") {
            let stream = Arc::new(Stream {
                resource: attributes(&resource["resource"]),
                scope_attributes: attributes(&scope["scope"]),
                ..Stream::default()
            });
            spans.extend(list(scope, "spans").map(|json| span(json, &stream)));
        }
    }
    spans
}

fn span(json: &Json, stream: &Arc<Stream>) -> Span {
    let time_ns = |key: &str| text(&json[key]).parse::<u64>().unwrap();
    let events = list(json, "events").map(|event| Event {
        attributes: attributes(event),
        ..Event::default()
    });
    let links = list(json, "links").map(|link| Link {
        attributes: attributes(link),
        ..Link::default()
    });
    Span {
        stream: stream.clone(),
        trace_id: text(&json["traceId"]).parse().unwrap(),
        span_id: text(&json["spanId"]).parse().unwrap(),
        name: text(&json["name"]),
        start_ns: time_ns("startTimeUnixNano"),
        duration_ns: time_ns("endTimeUnixNano") - time_ns("startTimeUnixNano"),
        attributes: attributes(json),
        events: events.collect(),
        links: links.collect(),
        ..Span::default()
    }
}
