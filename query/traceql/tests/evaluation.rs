//! What queries select from one trace.

use std::sync::Arc;

use quorate_attribute::{Attribute, Value};
use quorate_span::{Event, Field, Kind, Link, Scope, Span, SpanId, Status, TraceId};
use quorate_traceql::{INTRINSICS, Query, Search, SimpleQuery, parse_field, summarize};

use crate::memory::{Memory, answer, found, search, service, span, span_ids};

/// The root 1 has the children 2 and 3. Span 2 has the children 4 and 5.
fn trace() -> Vec<Span> {
    let rows = [
        (0, "web", "GET /", Kind::Server, 100),
        (1, "api", "list", Kind::Server, 60),
        (1, "web", "render", Kind::Internal, 10),
        (2, "db", "query", Kind::Client, 20),
        (2, "db", "query", Kind::Client, 30),
    ];
    let spans = rows
        .into_iter()
        .zip(1..)
        .map(|((parent, stream, name, kind, duration_ms), id)| Span {
            stream: service(stream),
            name: name.into(),
            kind,
            duration_ns: duration_ms * 1_000_000,
            ..span(id, parent)
        });
    let mut spans: Vec<Span> = spans.collect();
    let tags = Value::Array(["a".into(), "b".into()].into());
    spans[0].attributes = vec![Attribute::new("code", 200), Attribute::new("tags", tags)];
    spans[1].attributes = vec![Attribute::new("code", 500), Attribute::new("a \"b\"", true)];
    spans[2].attributes = vec![Attribute::new("code", "200"), Attribute::new("cached", false)];
    spans[3].attributes = vec![Attribute::new("rows", 7), Attribute::new("max", 5)];
    spans[4].attributes = vec![
        Attribute::new("rows", Value::Float(2.5)),
        Attribute::new("max", 5),
    ];
    spans[4].status = Status::Error;
    spans[4].status_message = "timed out".into();
    spans[4].events = [(6, "retry"), (1005, "exception")]
        .map(|(time_ns, name)| Event {
            time_ns,
            name: name.into(),
            attributes: vec![Attribute::new("why", name)],
            ..Event::default()
        })
        .into();
    spans[2].links = vec![Link {
        trace_id: TraceId(0xab),
        span_id: SpanId(0xc),
        attributes: vec![Attribute::new("batch", 3)],
        ..Link::default()
    }];
    let stream = Arc::make_mut(&mut spans[1].stream);
    stream.resource.push(Attribute::new("zone", "eu-1"));
    stream.scope_name = "flask".into();
    stream.scope_version = "3".into();
    stream.scope_attributes = vec![Attribute::new("auto", true)];
    spans
}

fn check(cases: &[(&str, &[u64])]) {
    for (query, expected) in cases {
        assert_eq!(
            span_ids(&answer(&search(query), &Memory(&trace()))),
            *expected,
            "{query}"
        );
    }
}

#[test]
fn attributes_of_all_scopes() {
    check(&[
        ("{}", &[1, 2, 3, 4, 5]),
        ("{ .code = 200 } // a comment", &[1]),
        ("{ .code /* another */ != 200 }", &[2]),
        ("{ 300<span.code }", &[2]),
        ("{ .code = `200` }", &[3]),
        (r#"{ .zone =~ "eu-." }"#, &[2]),
        (r#"{ .zone =~ "eu" }"#, &[]),
        (r#"{ span.zone = "eu-1" }"#, &[]),
        (r#"{ .service.name = "db" }"#, &[4, 5]),
        (r#"{ resource.service.name !~ "db|web" }"#, &[2]),
        (r#"{ span."a \"b\"" }"#, &[2]),
        ("{ !.cached }", &[3]),
        (r#"{ .tags = "b" }"#, &[1]),
        (r#"{ .tags != "b" }"#, &[]),
        (r#"{ .tags != nil && !(.tags = "b") }"#, &[]),
        (r#"{ event.why = "exception" }"#, &[5]),
        ("{ link.batch > 2.5 }", &[3]),
        ("{ instrumentation.auto = true }", &[2]),
        ("{ .code = nil }", &[4, 5]),
        ("{ nil != .rows }", &[4, 5]),
        ("{ !(.code = 200) }", &[2, 3, 4, 5]),
    ]);
}

#[test]
fn intrinsics() {
    check(&[
        (r#"{ name = "query" && status != error }"#, &[4]),
        (r#"{ span:statusMessage =~ "timed.*" }"#, &[5]),
        ("{ kind = server }", &[1, 2]),
        ("{ duration >= 0.06s }", &[1, 2]),
        (r#"{ span:id = "2" || span:parentID = "02" }"#, &[2, 4, 5]),
        (r#"{ trace:id = "1" && span:parentID = nil }"#, &[1]),
        (r#"{ link:traceID = "AB" && link:spanID = "c" }"#, &[3]),
        (
            r#"{ instrumentation:name = "flask" && instrumentation:version = "3" }"#,
            &[2],
        ),
        (
            r#"{ event:name = "exception" && event:timeSinceStart = 1us }"#,
            &[5],
        ),
        (
            r#"{ rootName = "GET /" && rootServiceName = "web" && kind = client }"#,
            &[4, 5],
        ),
        (r#"{ trace:rootService = "db" }"#, &[]),
        ("{ traceDuration = duration }", &[1]),
        ("{ span:childCount = 2 }", &[1, 2]),
        ("{nestedSetParent<0 && true}", &[1]),
        ("{ nestedSetLeft = 2 && nestedSetRight = 7 }", &[2]),
        ("{ nestedSetParent = 2 }", &[4, 5]),
    ]);
}

#[test]
fn arithmetic_and_precedence() {
    check(&[
        ("{ .rows > .max }", &[4]),
        ("{ .rows * 2 = .max }", &[5]),
        ("{ .code / 300 = 1 && .code % 300 = 200 }", &[2]),
        (
            "{ .code = 2 + 99 * 2 && 2 ^ 3 ^ 2 = 512 && -2 ^ 2 = -4 && 8 - 2 - 1 = 5 }",
            &[1],
        ),
        ("{ duration / 40ms = 1.5 }", &[2]),
        ("{ -.rows < -3e+0 }", &[4]),
        ("{ .code / 0 != nil }", &[]),
        ("{ .code * maxInt > maxInt && minInt / -1 > 0 }", &[1, 2]),
        ("{ kind = server || kind = client && status = error }", &[5]),
        (
            "{ kind = server || (kind = client && status = error) }",
            &[1, 2, 5],
        ),
    ]);
}

#[test]
fn operators_on_span_sets() {
    check(&[
        ("{ .code = 200 } && { status = error }", &[1, 5]),
        ("{ .code = 404 } && { status = error }", &[]),
        ("{ .code = 404 } || { status = error }", &[5]),
        ("{ .code = 200 } >> { kind = client }", &[4, 5]),
        ("{ .code = 200 } > { kind = client }", &[]),
        ("{ .code = 200 } > {} > { status = error }", &[5]),
        ("{ status = error } << {}", &[1, 2]),
        ("{ status = error } &< {}", &[2, 5]),
        ("{ status = error } ~ {}", &[4]),
        ("{} !< {}", &[3, 4, 5]),
        ("{ .code = 404 } !>> { status = error }", &[5]),
        ("({ kind = client } | count() = 2) << ({} | by(name))", &[1, 2]),
        (
            "({ nestedSetParent < 0 } &>> { status = error }) || { .code = 500 } | select(status)",
            &[1, 2, 5],
        ),
    ]);
}

#[test]
fn pipelines() {
    check(&[
        ("{ kind = client } | count() > 1", &[4, 5]),
        ("{ kind = client } | 1 > count()", &[]),
        (
            "{ kind = client } | avg(duration) = 25ms | { status = error }",
            &[5],
        ),
        (
            "sum(.rows) = 9.5 | min(.rows) = 2.5 | max(.code) = 500 | { .code = 200 }",
            &[1],
        ),
        ("{} | max(.missing) != 1", &[]),
        ("{} | by(resource.service.name)", &[1, 3, 2, 4, 5]),
        (
            "{} | by(resource.service.name) | count() = 2 | coalesce() | count() = 4",
            &[1, 3, 4, 5],
        ),
        ("{} | by(resource.service.name) | {} > {}", &[3]),
        ("{} | by(.code) | count() > 1", &[4, 5]),
        ("{ false } | coalesce() | count() = 0", &[]),
    ]);
}

#[test]
fn a_result_shows_what_the_query_names_and_computes() {
    let query = "{ kind = client } | by(.service.name) | avg(duration) > 1ms | count() > 0 | select(.rows, name, .no)";
    let found = found(query, &trace()).unwrap();
    let set = &found.span_sets[0];
    let computed = [
        Attribute::new("by(.service.name)", "db"),
        Attribute::new("avg(duration)", "25ms"),
        Attribute::new("count()", 2),
    ];
    assert_eq!(
        (found.time_ns, set.matched, &set.attributes[..]),
        (5, 2, &computed[..])
    );
    let named = [
        Attribute::new("kind", "client"),
        Attribute::new("service.name", "db"),
        Attribute::new("rows", 7),
    ];
    assert_eq!(set.spans[0].attributes, named);
}

#[test]
fn a_simple_search_finds_tags_wherever_jaeger_shows_them() {
    let ids = |query| {
        let query = Query::Simple(query);
        span_ids(&answer(&Search { query, ..search("") }, &Memory(&trace())))
    };
    let cases: [(&str, &str, &[u64]); 15] = [
        ("code", "200", &[1, 3]),
        ("rows", "2.5", &[5]),
        ("cached", "false", &[3]),
        ("zone", "eu-1", &[2]),
        ("auto", "true", &[2]),
        ("why", "retry", &[5]),
        ("batch", "3", &[3]),
        ("error", "true", &[5]),
        ("error", "false", &[1, 2, 3, 4]),
        ("span.kind", "client", &[4, 5]),
        ("span.kind", "other", &[]),
        ("otel.status_code", "ERROR", &[5]),
        ("otel.status_description", "timed out", &[5]),
        ("otel.scope.name", "flask", &[2]),
        ("event", "exception", &[5]),
    ];
    for (key, text, expected) in cases {
        let query = SimpleQuery {
            tags: vec![(key.into(), text.into())],
            ..SimpleQuery::default()
        };
        assert_eq!(ids(query), expected, "{key}={text}");
    }
    let query = |service: &str| SimpleQuery {
        service: Some(service.into()),
        operation: Some("query".into()),
        min_duration_ns: Some(20_000_000),
        max_duration_ns: Some(20_000_000),
        ..SimpleQuery::default()
    };
    assert_eq!(ids(query("db")), [4]);
    assert_eq!(ids(query("web")), [0; 0]);
}

#[test]
fn a_summary_counts_services_and_orphans() {
    let summary = summarize(&trace());
    assert_eq!(summary.root, Some(("web".into(), "GET /".into())));
    assert_eq!(
        (summary.start_ns, summary.duration_ns, summary.orphans),
        (1, 100_000_000, 0)
    );
    let services: Vec<_> = summary
        .services
        .iter()
        .map(|one| (&*one.name, one.spans, one.errors))
        .collect();
    assert_eq!(services, [("api", 1, 0), ("db", 2, 1), ("web", 2, 0)]);
    let rootless = summarize(&trace()[1..]);
    assert_eq!((rootless.root, rootless.orphans), (None, 2));
    assert_eq!(summarize(&[]).services, []);
}

#[test]
fn tags_name_their_fields() {
    let attribute = |scope, key: &str| Field::Attribute(scope, key.into());
    assert_eq!(parse_field("resource.service.name"), Ok(vec![Field::Service]));
    assert_eq!(
        parse_field(".x/y"),
        Ok(vec![
            attribute(Scope::Span, "x/y"),
            attribute(Scope::Resource, "x/y")
        ])
    );
    assert_eq!(
        parse_field("event.\"a b\""),
        Ok(vec![attribute(Scope::Event, "a b")])
    );
    assert_eq!(parse_field("span:status"), Ok(vec![Field::Status]));
    assert_eq!(parse_field("rootName"), Ok(vec![]));
    for name in INTRINSICS {
        assert!(parse_field(name).is_ok(), "{name}");
    }
    for name in ["", "span.", "span:x", "x.y", ".a = 1", "1", "name with(a=1)"] {
        assert!(parse_field(name).is_err(), "{name}");
    }
}
