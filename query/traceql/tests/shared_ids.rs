//! Tests spans that share an id. When a trace is displayed, such spans get the parents that Jaeger gives them, while
//! TraceQL relates them as Tempo does. A test of the web UI reads the same cases.

use quorate_attribute::Attribute;
use quorate_span::{Kind, Span, separate_shared_ids};
use serde_json::{Value, from_value};

use crate::memory::{found, span};

#[test]
fn spans_that_share_an_id_have_the_parents_of_the_cases() {
    let cases: Vec<Value> = serde_json::from_str(include_str!("../../../ui/tests/shared_ids.json")).unwrap();
    for case in cases {
        let rows: Vec<(String, u64, u64)> = from_value(case["spans"].clone()).unwrap();
        let kinds = [Kind::Internal, Kind::Client, Kind::Server];
        let mut spans = Vec::from_iter(rows.into_iter().zip(0i64..).map(|((kind, id, parent), at)| Span {
            kind: kinds.into_iter().find(|known| known.name() == kind).unwrap(),
            attributes: vec![Attribute::new("at", at)],
            ..span(id, parent)
        }));
        let is_child =
            |parent, child| found(&format!("{{ .at = {parent} }} > {{ .at = {child} }}"), &spans).is_some();
        let parent_of = |child| (0..spans.len()).find(|parent| is_child(*parent, child));
        assert_eq!(
            Value::from_iter((0..spans.len()).map(parent_of)),
            case["traceql"],
            "{}",
            case["name"]
        );

        separate_shared_ids(&mut spans);
        let parent_of = |child: &Span| {
            spans
                .iter()
                .position(|parent| Some(parent.span_id) == child.parent_id)
        };
        assert_eq!(
            Value::from_iter(spans.iter().map(parent_of)),
            case["shown"],
            "{}",
            case["name"]
        );
    }
}
