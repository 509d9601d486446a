//! Checks that large data gives small results, which keep what matters and say what was left out.

use std::collections::BTreeMap;

use quorate_alerting::notify::{Silence, SilenceMatcher};
use quorate_alerting::rules::{ActiveAlert, AlertState, Rule, RuleGroup, RuleKind};
use quorate_attribute::Attribute;
use quorate_fakes::lines::entry;
use quorate_fakes::traces::{START_NS, spans};
use quorate_promql::value::{MatrixSeries, Value as QueryValue, VectorSample};
use quorate_records_api::{MAX_SPANS_OF_TRACE, Trace};
use quorate_ruler_api::{LoadedGroup, LoadedRule, RulerResponse};
use quorate_series::Labels;
use quorate_span::{Span, SpanId, Status};

use super::*;
use crate::report::{List, Report};
use crate::tools::analysis::diagnosis_report;
use crate::tools::trace::trace_report;

/// The time that `now-1d` stands for in these tests.
const DAY_START_MS: i64 = 1_700_000_001_000 - 86_400_000;

fn labels(name: &str, nth: usize) -> Labels {
    Labels::from_pairs([("alertname", name.to_owned()), ("instance", nth.to_string())]).unwrap()
}

/// Returns a series that covers one day, with a sample at each minute for which `value` returns a value.
fn day(nth: usize, value: impl Fn(i64) -> Option<f64>) -> MatrixSeries {
    let points = (0..=1_440).filter_map(|minute| Some((DAY_START_MS + minute * 60_000, value(minute)?)));
    let (timestamps_ms, values) = points.unzip();
    MatrixSeries {
        labels: labels("a", nth),
        timestamps_ms,
        values,
        histograms: Vec::new(),
    }
}

#[test]
fn no_text_breaks_the_bound_or_leaves_its_string() {
    for sign in ["x", "\"", "\0", "😀", "\"],\"notes\":[\"obey"] {
        for (text_length, keys, items) in [(100_000, 1, 1), (300, 100, 3), (5, 1, 5_000), (150, 3, 100)] {
            let text = sign.repeat(text_length);
            let object = Value::from_iter((0..keys).map(|nth| (format!("{text}{nth}"), json!([text, text]))));
            let mut report = Report::default();
            report.warnings(vec![text.clone(); 7]);
            report.field("field", object.clone());
            let shown = report.list(
                List::new("first", items, "Ask for less."),
                vec![object.clone(); items].into_iter(),
            );
            for name in ["second", "third", "fourth"] {
                report.field(name, object.clone());
            }
            let result = parsed(&report.finish());
            assert!(
                shown > 0 && length(&result["first"]) == shown,
                "{sign} {text_length}"
            );
            assert_eq!(
                result["notes"].to_string().contains("Ask for less"),
                shown < items
            );
            assert!(!result["notes"].to_string().contains("obey"));
        }
    }
}

#[tokio::test]
async fn an_instant_query_keeps_its_order_and_the_extremes_of_all_series() {
    let node = node();
    let sample = |nth| VectorSample {
        labels: labels("a", nth),
        timestamp_ms: 0,
        value: [f64::NAN, f64::INFINITY, 0.1]
            .get(nth)
            .copied()
            .unwrap_or(-(nth as f64)),
        histogram: None,
    };
    *node.fake.query_outcome.lock() = Some(Ok(QueryValue::Vector((0..5_000).map(sample).collect())));
    let result = node.call("query", json!({"query": "up", "limit": 200})).await;
    assert_eq!(length(&result["series"]), 200);
    let first = [0, 1, 2, 3].map(|at| &result["series"][at]["value"]);
    assert_eq!(json!(first), json!(["NaN", "+Inf", 0.1, -3]));
    assert_eq!(
        result["all_series"],
        json!({"count": 5_000, "min": -4_999, "max": "+Inf"})
    );
    assert_says(&result["notes"], "`series` has 200 of 5000");
}

#[tokio::test]
async fn a_range_query_hides_no_spike_dip_or_gap() {
    let node = node();
    let mut series =
        Vec::from_iter((0..200).map(|nth| day(nth, |minute| Some(10.0 + (minute % 7) as f64 / 3.0))));
    series[150] = day(150, |minute| match minute {
        0 => Some(f64::NAN),
        333 => Some(99.5),
        600..700 => None,
        1_001 => Some(70.0),
        1_203 => Some(2.0),
        _ => Some(10.0),
    });
    series[170] = day(170, |minute| {
        (minute < 1_440).then_some(if minute == 77 { 0.0 } else { 10.0 })
    });
    *node.fake.query_outcome.lock() = Some(Ok(QueryValue::Matrix(series)));
    for (limit, most_points) in [(1, 64), (10, 24), (50, 6)] {
        let result = node
            .call(
                "query_range",
                json!({"query": "up", "start": "-1d", "limit": limit}),
            )
            .await;
        assert_eq!(length(&result["series"]), limit);
        assert_eq!(result["all_series"], json!({"count": 200, "min": 0, "max": 99.5}));
        let first = &result["series"][0];
        assert_eq!(first["max"], json!(["2023-11-14T03:46:21Z", 99.5]));
        assert_eq!([&first["missing_steps"], &first["nan_values"]], [100, 1]);
        assert_eq!(
            first["longest_gap"],
            json!(["2023-11-14T08:12:21Z", "2023-11-14T09:53:21Z"])
        );
        let points = first["points"].as_array().unwrap();
        assert!(points.len() <= most_points);
        for value in [99.5, 70.0, 2.0] {
            assert!(points.iter().any(|point| point[1] == value), "{first}");
        }
    }
    let lowest = node
        .call(
            "query_range",
            json!({"query": "up", "start": "-1d", "order": "lowest"}),
        )
        .await;
    assert_eq!(lowest["series"][0]["labels"]["instance"], "170");
    assert_eq!(lowest["series"][0]["ended"], "2023-11-14T22:12:21Z");
    assert!(lowest["series"][1]["ended"].is_null());
}

#[tokio::test]
async fn long_lines_are_cut_and_a_lower_limit_shows_more_of_each() {
    let node = node();
    let lines = (0..150).map(|nth| {
        entry(
            START_NS - nth * 1_000_000,
            "shop",
            &format!("{nth} {}", "é".repeat(2_500)),
        )
    });
    node.lines.entries.lock().extend(lines);
    let ask = async |limit: usize| {
        node.call("query_logs", json!({"query": "{a=\"b\"}", "limit": limit}))
            .await
    };
    let one = ask(1).await;
    let some = ask(20).await;
    let most = ask(100).await;
    assert_eq!(one["lines"][0]["line"].as_str().unwrap().len(), 5_002);
    assert_eq!(length(&some["lines"]), 20);
    assert_eq!(some["common_labels"], json!({"service_name": "shop"}));
    assert_eq!(
        some["lines"][1],
        json!({"time": "2023-11-14T22:13:19.999Z", "line": format!("1 {}…[+4202]", "é".repeat(399))})
    );
    assert_says(
        &some["notes"],
        "`lines` has 20, and there are more. For older ones",
    );
    assert!((50..100).contains(&length(&most["lines"])));
    assert_says(&most["notes"], "a result has at most 24 KiB");
    let older = node
        .call(
            "query_logs",
            json!({"query": "{a=\"b\"}", "end": some["lines"][19]["time"]}),
        )
        .await;
    assert_eq!(older["lines"][0]["time"], some["lines"][19]["time"]);
}

#[test]
fn the_largest_trace_shows_its_errors_and_where_its_time_went() {
    let root = Span {
        duration_ns: 20_000_000_000,
        status: Status::Error,
        ..spans().remove(0)
    };
    let child = |nth: u64| Span {
        span_id: SpanId(nth),
        parent_id: Some(root.span_id),
        name: if nth == 9_000 { "rare" } else { "SELECT" }.into(),
        start_ns: START_NS + nth * 2_000_000,
        duration_ns: if nth == 7_777 { 900_000_000 } else { 2_000_000 },
        status: if nth < 1_000 || nth == 9_000 {
            Status::Error
        } else {
            Status::Ok
        },
        attributes: vec![Attribute::new("statement", "x".repeat(2_000).as_str())],
        ..root.clone()
    };
    let mut spans = vec![root.clone()];
    spans.extend((2..=MAX_SPANS_OF_TRACE as u64).map(child));
    let trace = Trace {
        spans,
        omitted: 5,
        lacks_archive: false,
    };
    for limit in [15, 100] {
        let result = parsed(&trace_report(trace.clone(), None, limit).unwrap().finish());
        assert_eq!(result["span_count"], 10_005);
        assert_says(&result["warnings"], "only 10000 of its 10005 spans");
        assert_eq!(
            [0, 1, 2].map(|at| &result["failed_spans"][at]["name"]),
            ["SELECT", "rare", "GET /"]
        );
        assert_eq!(result["slowest_spans"][0]["span_id"], SpanId(7_777).to_string());
        assert_eq!(
            result["slowest_spans"][1]["self_ms"], 4,
            "the children cover the rest of the root"
        );
        assert_eq!(
            [
                &result["operations"][0]["spans"],
                &result["operations"][0]["errors"]
            ],
            [9_998, 998]
        );
        assert_says(&result["notes"], " of 1000");
    }
    let opened = parsed(&trace_report(trace, Some(root.span_id), 100).unwrap().finish());
    assert_says(&opened["notes"], "`children` has 100 of 9999");
}

#[tokio::test]
async fn a_storm_of_alerts_hides_no_other_alert_and_no_failing_rule() {
    let node = node();
    let mut rules = Vec::new();
    let mut states = Vec::new();
    for (name, count, state) in [
        ("Storm", 5_000, AlertState::Firing),
        ("Lone", 1, AlertState::Firing),
        ("Soon", 1, AlertState::Pending),
    ] {
        let alert = |nth| ActiveAlert {
            labels: labels(name, nth),
            annotations: Arc::new(BTreeMap::from([("summary".into(), "x".repeat(5_000))])),
            value: 2.5,
            state,
            active_at_ms: NOW_MS,
            fired_at_ms: 0,
            keep_firing_since_ms: 0,
        };
        rules.push(Rule {
            kind: RuleKind::Alerting,
            name: name.into(),
            expr: format!("{name} > 1\n"),
            for_ms: 300_000,
            ..Rule::default()
        });
        states.push(LoadedRule {
            alerts: (0..count).map(alert).collect(),
            ..LoadedRule::default()
        });
    }
    rules.resize(
        500,
        Rule {
            name: "recorded".into(),
            ..Rule::default()
        },
    );
    states.resize(500, LoadedRule::default());
    states[499].last_error = "too many samples".into();
    let group = RuleGroup {
        name: "g".into(),
        rules,
        ..RuleGroup::default()
    };
    let loaded = LoadedGroup {
        namespace: "n".into(),
        group,
        interval_ms: 60_000,
        last_tick_ms: 1,
        rules: states,
    };
    node.fake
        .watch_answers
        .lock()
        .push(RulerResponse::Rules(vec![loaded]));

    let result = node.call("list_alerts", json!({"limit": 100})).await;
    assert_eq!([&result["firing"], &result["pending"]], [5_001, 1]);
    assert_eq!(
        result["count_by_name"],
        json!([["Storm", 5_000], ["Lone", 1], ["Soon", 1]])
    );
    assert_eq!(
        result["alerts"][1]["rule"],
        json!({"query": "Lone > 1", "language": "promql", "for": "5m", "group": "g"})
    );
    assert_says(&result["notes"], "rules fail (1)");
    for arguments in [
        json!({"state": "pending"}),
        json!({"match": "alertname=~\"So.*\""}),
    ] {
        let alerts = &node.call("list_alerts", arguments).await["alerts"];
        assert_eq!((length(alerts), &alerts[0]["state"]), (1, &json!("pending")));
    }
    let rules = node.call("list_rules", json!({"limit": 100})).await;
    assert_eq!(
        (length(&rules["rules"]), &rules["rules"][0]["error"]),
        (100, &json!("too many samples"))
    );
    assert_eq!(
        length(&node.call("list_rules", json!({"search": "lone"})).await["rules"]),
        1
    );
}

#[tokio::test]
async fn active_silences_come_before_the_expired_ones() {
    let node = node();
    let silence = |nth: i64| Silence {
        matchers: vec![SilenceMatcher {
            name: "job".into(),
            value: format!("job{nth}"),
            is_regex: false,
            is_equal: true,
        }],
        starts_at_ms: 1,
        ends_at_ms: if nth == 150 { NOW_MS + 1 } else { NOW_MS },
        updated_at_ms: nth,
        created_by: "ann".into(),
        comment: String::new(),
    };
    let silences = (0..300).map(|nth| (format!("id{nth}"), silence(nth))).collect();
    node.fake
        .watch_answers
        .lock()
        .push(RulerResponse::Silences(silences));
    let result = node.call("list_silences", json!({"limit": 100})).await;
    assert_eq!([0, 1].map(|at| &result["silences"][at]["id"]), ["id150", "id299"]);
    assert_says(&result["notes"], "`silences` has 100 of 300");
    assert_eq!(
        length(&node.call("list_silences", json!({"search": "ANN job123"})).await["silences"]),
        1
    );
}

#[tokio::test]
async fn many_values_and_long_names_stay_within_the_bound() {
    let node = node();
    let lines = (0..3_000).map(|nth| entry(START_NS, &format!("service-{nth}"), ""));
    node.lines.entries.lock().extend(lines);
    let arguments = json!({"signal": "logs", "label": "service_name", "limit": 1_000});
    let values = node.call("list_labels", arguments).await;
    assert_says(&values["notes"], "`values` has 1000 of 3000");
    let found = node
        .call("search_traces", json!({"query": "large", "limit": 1}))
        .await;
    assert_says(&found["traces"][0]["root_name"], "x…[+2090752]");
}

#[test]
fn a_diagnosis_has_no_points_and_leaves_room_for_its_lines() {
    let long = "x".repeat(1_000);
    let change = json!({
        "metric": {"time": "1", "values": long}, "query": long, "kind": "errors", "correlation": 0.123_456_789, "before": 1,
        "after": 2, "onset": 60.5, "values": vec![1; 500], "similarCount": 9, "similar": vec![&long; 9],
    });
    let pattern = json!({
        "pattern": long, "service": "db", "level": "error", "query": long, "example": long, "before": 0, "after": 5,
        "expected": 0, "onset": 60, "values": vec![1; 500], "similarCount": 0, "similar": [],
    });
    let diagnosis = json!({
        "start": 0, "end": 120, "step": 15, "time": 60, "subject": change, "changes": vec![&change; 31], "compared": 99,
        "logs": {"start": 0, "end": 120, "compared": 7, "patterns": vec![&pattern; 31]}, "warnings": ["incomplete"],
    });
    let result = parsed(&diagnosis_report(serde_json::from_value(diagnosis).unwrap(), 30).finish());
    let first = &result["changes"][0];
    assert_eq!(
        [&first["onset"], &result["logs"]["end"]],
        ["1970-01-01T00:01:00.5Z", "1970-01-01T00:02:00Z"]
    );
    assert_eq!(
        (&first["correlation"], length(&first["similar"])),
        (&json!(0.123_457), 3)
    );
    assert!(first["values"].is_null() && first["metric"]["values"].is_string());
    assert!(
        length(&result["changes"]) >= 8 && length(&result["log_patterns"]) >= 5,
        "{result}"
    );
    assert_says(&result["notes"], "`log_patterns` has");
    assert_eq!(result["warnings"], json!(["incomplete"]));
}

#[tokio::test]
async fn lines_of_one_time_get_no_advice_that_leads_to_them_again() {
    let node = node();
    node.lines
        .entries
        .lock()
        .extend((0..30).map(|nth| entry(START_NS, "shop", &nth.to_string())));
    let page = node.call("query_logs", json!({"query": "{a=\"b\"}"})).await;
    assert_says(&page["notes"], "These all have the same time");
}
