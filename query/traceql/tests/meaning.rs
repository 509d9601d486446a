//! Tests that queries treat arrays, events, links, scopes and missing values as Tempo does.

use std::sync::Arc;

use quorate_attribute::{Attribute, Value};
use quorate_span::{Event, Kind, Link, Span, SpanId};
use quorate_traceql::tag_filter;

use crate::memory::{Memory, answer, found, search, service, span, span_ids};

fn check(spans: &[Span], cases: &[(&str, &[u64])]) {
    for (query, expected) in cases {
        assert_eq!(
            span_ids(&answer(&search(query), &Memory(spans))),
            *expected,
            "{query}"
        );
    }
}

fn array<const N: usize>(values: [impl Into<Value>; N]) -> Value {
    Value::Array(values.map(Into::into).into())
}

fn with<const N: usize>(id: u64, attributes: [(&str, Value); N]) -> Span {
    Span {
        attributes: attributes.map(|(key, value)| Attribute::new(key, value)).into(),
        ..span(id, 0)
    }
}

#[test]
fn an_array_differs_from_a_value_only_if_it_lacks_it() {
    let spans = [
        with(1, [("roles", array(["admin", "user"])), ("role", "admin".into())]),
        with(2, [("roles", array(["guest", "user"])), ("role", "admin".into())]),
        with(3, [("roles", array([1, 2])), ("role", array([1, 2]))]),
        with(4, [("roles", array([true; 0]))]),
        with(5, [("roles", array([7]))]),
        with(6, [("roles", true.into()), ("role", false.into())]),
    ];
    check(
        &spans,
        &[
            ("{ span.roles != `admin` }", &[2]),
            ("{ `admin` != .roles }", &[2]),
            ("{ span.roles !~ `a.*` }", &[2]),
            ("{ span.roles != 1 }", &[5]),
            ("{ !(span.roles != `admin`) }", &[1, 3, 4, 5, 6]),
            ("{ span.roles > 1 && span.roles < 2 }", &[3]),
            ("{ .roles = .role }", &[1]),
            ("{ .role != .roles }", &[2, 6]),
            ("{ .roles > .role }", &[1, 2]),
            ("{ .roles + 1 = 8 }", &[5]),
            ("{ .roles > 2 } | sum(.roles) = 7", &[5]),
        ],
    );
}

#[test]
fn an_attribute_of_the_span_hides_that_of_the_resource() {
    let mut spans = [
        with(1, [("zone", "us".into())]),
        with(2, [("zone", 1.into())]),
        with(3, []),
    ];
    for span in &mut spans {
        Arc::make_mut(&mut span.stream).resource = vec![Attribute::new("zone", "eu")];
        span.name = "eu".into();
    }
    check(
        &spans,
        &[
            ("{ .zone = `eu` }", &[3]),
            ("{ .zone != `us` }", &[3]),
            ("{ .zone != `eu` }", &[1]),
            ("{ .zone = name }", &[3]),
            ("{ .zone != nil }", &[1, 2, 3]),
            ("{ resource.zone = `eu` }", &[1, 2, 3]),
        ],
    );
}

/// Returns three spans. In span 1, a single event has both `a = 1` and `b = 1`, and so does a single link. In span 2,
/// these two attributes are in different events and links. Span 3 has neither events nor links.
fn items() -> [Span; 3] {
    let with_items = |id, items: [&[(&str, i64)]; 2]| {
        let mut span = span(id, 0);
        for (number, item) in (1..).zip(items) {
            let attributes: Vec<_> = item
                .iter()
                .map(|&(key, value)| Attribute::new(key, value))
                .collect();
            span.events.push(Event {
                name: format!("e{number}").into(),
                time_ns: id + number,
                attributes: attributes.clone(),
                ..Event::default()
            });
            span.links.push(Link {
                span_id: SpanId(number),
                attributes,
                ..Link::default()
            });
        }
        span
    };
    [
        with_items(1, [&[("a", 0)], &[("a", 1), ("b", 1)]]),
        with_items(2, [&[("a", 1), ("b", 0)], &[("b", 1)]]),
        span(3, 0),
    ]
}

#[test]
fn joined_conditions_hold_for_one_event_or_link() {
    let cases: [(&str, &[u64]); 11] = [
        ("{ event.a = 1 && event.b = 1 }", &[1]),
        (
            "{ event.a = 1 && (kind != client && (event.b = 1 || name = `x`)) }",
            &[1],
        ),
        ("{ event.a = 1 } | { event.b = 1 }", &[1, 2]),
        ("{ event.a > 0 && event.a < 1 }", &[]),
        ("{ event.a = event.b }", &[1]),
        ("{ event.a + event.b = 2 }", &[1]),
        ("{ event.a != 1 }", &[1]),
        ("{ event.a = nil }", &[2, 3]),
        ("{ event.b = 1 && event.a = nil }", &[2]),
        ("{ event.b = 1 && !(event.a = 0) }", &[2]),
        ("{ !(event.a = 1 && event.b = 1) }", &[2, 3]),
    ];
    for (query, expected) in cases {
        check(
            &items(),
            &[(query, expected), (&query.replace("event", "link"), expected)],
        );
    }
    check(
        &items(),
        &[
            ("{ event:name = `e1` && event.a = 1 }", &[2]),
            ("{ event:timeSinceStart = 2ns && event.a = 1 }", &[1]),
            ("{ link:spanID = `2` && link.a = 1 }", &[1]),
            (
                "{ event.a = 0 && link.a = 1 && event:name = `e1` && link.b = 1 }",
                &[1],
            ),
        ],
    );
}

#[test]
fn a_result_shows_the_event_and_the_link_that_have_matched() {
    let found = found(
        "{ event.a = 1 && link.b = 1 } | select(event:name, link:spanID)",
        &items(),
    )
    .unwrap();
    let shown = |at: usize| {
        let attributes = &found.span_sets[0].spans[at].attributes;
        Vec::from_iter(attributes.iter().map(|one| one.value.to_string())).join(" ")
    };
    assert_eq!(shown(0), "1 1 e2 0000000000000002");
    assert_eq!(shown(1), "1 1 e1 0000000000000002");
}

#[test]
fn a_missing_root_is_empty_and_a_missing_parent_is_zero() {
    check(
        &[span(2, 1)],
        &[
            ("{ rootServiceName != `web` }", &[2]),
            ("{ rootName = `` }", &[2]),
            ("{ rootName = name }", &[2]),
            ("{ rootName = nil }", &[2]),
            ("{ rootName =~ `.+` }", &[]),
        ],
    );
    check(
        &[span(1, 0), span(2, 1), span(3, 2)],
        &[
            ("{ span:parentID != `1` }", &[1, 3]),
            ("{ span:parentID = `0` }", &[1]),
            ("{ span:parentID != span:id }", &[1, 2, 3]),
        ],
    );
    let sets = found("{} | by(.missing)", &[span(1, 0)]).unwrap().span_sets;
    assert_eq!(sets[0].attributes, [Attribute::new("by(.missing)", "nil")]);
}

#[test]
fn a_server_that_shares_the_id_of_its_client_has_the_children() {
    let rows = [
        (1, 0, Kind::Internal),
        (2, 1, Kind::Client),
        (2, 1, Kind::Server),
        (3, 2, Kind::Internal),
        (4, 2, Kind::Server),
    ];
    let spans = rows.map(|(id, parent, kind)| Span {
        kind,
        ..span(id, parent)
    });
    check(
        &spans,
        &[
            ("{ kind = server } > {}", &[3]),
            ("{ kind = client } > {}", &[4]),
            ("{ span:id = `3` } ~ {}", &[]),
        ],
    );
}

#[test]
fn only_the_first_span_set_of_a_pipeline_narrows_tags_down() {
    let spans = [(1, 0, "gateway"), (2, 1, "cart")].map(|(id, parent, name)| Span {
        stream: service(name),
        ..span(id, parent)
    });
    for (query, expected) in [
        ("{ trace:rootService = `gateway` }", &[1, 2][..]),
        ("{ trace:rootService = `gateway` && span:id = `2` }", &[2]),
        ("{ span:id = `1` } | { span:id = `2` } | count() > 5", &[1]),
        ("{ span:id = `1` } >> {}", &[1, 2]),
        ("{ span:id = `1` } && { name = `x` }", &[1, 2]),
    ] {
        let filter = tag_filter(query).unwrap();
        let matching = spans.iter().filter(|span| filter.matches(span));
        assert_eq!(
            Vec::from_iter(matching.map(|span| span.span_id.0)),
            expected,
            "{query}"
        );
    }
}
