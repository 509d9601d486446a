//! Metrics queries. The expected values follow from Tempo's rules, which `docs/reference/traceql.md` lists.

use quorate_attribute::{Attribute, Value};
use quorate_span::{Event, Span, Status, TraceId};
use quorate_traceql::{
    LabelValue, MAX_EXEMPLARS, MAX_METRICS_BYTES, MAX_SAMPLES, MAX_SERIES, MAX_STEPS, MetricsError,
    MetricsPlan, MetricsQuery, MetricsResult, Series, Step, aggregate, finish,
};

use crate::memory::{Memory, service, span};

const SECOND: u64 = 1_000_000_000;

/// Returns a query whose steps end at 100, 110 and 120 seconds.
fn query(text: &str) -> MetricsQuery {
    MetricsQuery {
        text: text.to_owned(),
        start_ns: 103 * SECOND,
        end_ns: 117 * SECOND,
        now_ns: u64::MAX,
        step: Step::Nanoseconds(10 * SECOND),
        exemplars: 0,
    }
}

/// Evaluates the query over two sources and merges the results, as if the traces were in two span groups.
fn try_run(query: &MetricsQuery, spans: &[Span]) -> Result<MetricsResult, MetricsError> {
    let plan = MetricsPlan::new(query)?;
    let (even, odd): (Vec<Span>, Vec<Span>) = spans
        .iter()
        .cloned()
        .partition(|span| span.trace_id.0.is_multiple_of(2));
    let admit = |bytes| {
        if bytes > MAX_METRICS_BYTES {
            Err("memory")
        } else {
            Ok(())
        }
    };
    let partials = [even, odd].map(|spans| aggregate(&plan, &Memory(&spans), admit).unwrap());
    finish(&plan, partials.into())
}

fn labels(series: &Series) -> String {
    let labels = series.labels.iter().map(|(name, value)| match value {
        LabelValue::Nil => format!("{name}=nil"),
        LabelValue::Text(text) => format!("{name}={text:?}"),
        LabelValue::Bool(value) => format!("{name}={value}"),
        LabelValue::Int(number) => format!("{name}={number}"),
        LabelValue::Float(bits) => format!("{name}={:?}", f64::from_bits(*bits)),
    });
    Vec::from_iter(labels).join(",")
}

/// A line for each series, with its labels and each sample as `SECONDS:VALUE`.
fn lines(query: &MetricsQuery, spans: &[Span]) -> Vec<String> {
    let result = try_run(query, spans).unwrap_or_else(|error| panic!("{}: {error}", query.text));
    let line = |series: &Series| {
        let samples = series
            .samples
            .iter()
            .map(|(time_ns, value)| format!(" {}:{}", time_ns / SECOND, *value as f32));
        labels(series) + &String::from_iter(samples)
    };
    result.series.iter().map(line).collect()
}

/// The only span of a trace.
fn root(trace: u64, start_ns: u64, attributes: Vec<Attribute>) -> Span {
    Span {
        trace_id: TraceId(trace.into()),
        start_ns,
        attributes,
        ..span(1, 0)
    }
}

fn shop() -> Vec<Span> {
    let one = |trace, start_ns, name: &str, duration_s, size: Option<Value>| Span {
        stream: service(if name == "pay" { "bank" } else { "shop" }),
        name: name.into(),
        duration_ns: duration_s * SECOND,
        status: if duration_s > 5 {
            Status::Error
        } else {
            Status::Unset
        },
        ..root(
            trace,
            start_ns,
            Vec::from_iter(size.map(|size| Attribute::new("size", size))),
        )
    };
    let child = Span {
        span_id: span(2, 1).span_id,
        parent_id: span(2, 1).parent_id,
        ..one(3, 111 * SECOND, "pay", 8, Some("3".into()))
    };
    vec![
        one(1, 90 * SECOND, "early", 1, None),
        one(2, 100 * SECOND, "cart", 1, Some(3.into())),
        one(3, 110 * SECOND + 1, "cart", 2, Some(3.into())),
        child,
        one(4, 115 * SECOND, "cart", 4, Some(100.into())),
        one(5, 120 * SECOND, "pay", 6, None),
        one(6, 120 * SECOND + 1, "late", 1, None),
    ]
}

#[track_caller]
fn assert_series(text: &str, expected: &[&str]) {
    assert_eq!(lines(&query(text), &shop()), expected, "{text}");
}

#[test]
fn a_step_includes_its_end_and_only_counts_are_zero_without_spans() {
    assert_series(
        "{} | count_over_time()",
        &[r#"__name__="count_over_time" 100:1 110:0 120:4"#],
    );
    assert_series("{} | rate()", &[r#"__name__="rate" 100:0.1 110:0 120:0.4"#]);
    assert_series("{ false } | rate()", &[r#"__name__="rate" 100:0 110:0 120:0"#]);
    assert_series("{ false } | rate() by (name)", &[]);
    assert_series(
        "{} | sum_over_time(duration)",
        &[r#"__name__="sum_over_time" 100:1 120:20"#],
    );
    assert_series(
        "{} | min_over_time(span:duration)",
        &[r#"__name__="min_over_time" 100:1 120:2"#],
    );
    assert_series(
        "{} | max_over_time(.size)",
        &[r#"__name__="max_over_time" 100:3 120:100"#],
    );
    assert_series(
        "{} | avg_over_time(.size)",
        &[r#"__name__="avg_over_time" 100:3 120:51.5"#],
    );
    assert_series("{} | avg_over_time(.missing)", &[]);
}

#[test]
fn a_step_that_has_not_ended_is_left_out_and_an_instant_query_is_not_aligned() {
    let at = |now_s, step, text| {
        let now_ns = now_s * SECOND;
        lines(
            &MetricsQuery {
                now_ns,
                step,
                ..query(text)
            },
            &shop(),
        )
    };
    let step = query("").step;
    assert_eq!(at(119, step, "{} | rate()"), [r#"__name__="rate" 100:0.1 110:0"#]);
    assert!(
        at(119, step, "{} | compare({})")
            .iter()
            .all(|line| line.contains(" 120:"))
    );
    assert_eq!(
        at(999, Step::Whole, "{} | count_over_time()"),
        [r#"__name__="count_over_time" 117:3"#]
    );
    assert_eq!(
        at(113, Step::Whole, "{} | rate()"),
        [r#"__name__="rate" 113:0.2"#]
    );
    for step in [step, Step::Default, Step::Whole] {
        assert_eq!(at(50, step, "{} | rate()"), [""; 0]);
    }
}

#[test]
fn labels_keep_their_types_and_missing_values_have_none() {
    assert_series(
        "{} | count_over_time() by (span.size)",
        &[
            r#"span.size="3" 100:0 110:0 120:1"#,
            r#"span.size="nil" 100:0 110:0 120:1"#,
            "span.size=3 100:1 110:0 120:1",
            "span.size=100 100:0 110:0 120:1",
        ],
    );
    assert_series(
        r#"{ name = "pay" } | max_over_time(duration) by (."a b", span:status, trace:rootService)"#,
        &[
            r#"status="error",rootServiceName="bank" 120:6"#,
            r#"status="error",rootServiceName="shop" 120:8"#,
        ],
    );
    assert_series(
        r#"{ .size = 100 } | max_over_time(.size) by (."a b", .c)"#,
        &[r#"."a b"="nil" 120:100"#],
    );
}

#[test]
fn spans_outside_of_the_range_still_select_those_within_it() {
    let query = MetricsQuery {
        start_ns: 110 * SECOND + 5,
        step: Step::Whole,
        ..query(r#"{ name = "cart" } > {} | count_over_time() by (.service.name)"#)
    };
    assert_eq!(lines(&query, &shop()), [r#".service.name="bank" 117:1"#]);
}

#[test]
fn buckets_are_powers_of_two_and_quantiles_interpolate_their_exponents() {
    let sizes = [0, 1, 2, 3, 4, 33, 64]
        .map(Value::Int)
        .into_iter()
        .chain([Value::Float(9.0)]);
    let spans = sizes
        .zip(1..)
        .map(|(size, trace)| root(trace, 105 * SECOND, vec![Attribute::new("size", size)]));
    let spans = Vec::from_iter(spans);
    let histogram = query("{} | histogram_over_time(.size)");
    assert_eq!(
        lines(&histogram, &spans),
        [
            "__bucket=2.0 100:0 110:1 120:0",
            "__bucket=4.0 100:0 110:2 120:0",
            "__bucket=64.0 100:0 110:2 120:0"
        ]
    );
    assert!(try_run(&histogram, &spans).unwrap().warnings[0].starts_with("3 of the values were left out"));
    assert_eq!(
        lines(
            &query("{} | quantile_over_time(.size, 1, 0, .4, 0.8) by (.missing)"),
            &spans
        ),
        [
            "p=0.0 100:0 110:2 120:0",
            "p=0.4 100:0 110:2.828427 120:0",
            "p=0.8 100:0 110:16 120:0",
            "p=1.0 100:0 110:64 120:0"
        ]
    );
    assert_series(
        "{ duration = 1s } | histogram_over_time(duration) by (name) with(sample=true)",
        &[r#"name="cart",__bucket=1.073741824 100:1 110:0 120:0"#],
    );
}

#[test]
fn filters_keep_samples_step_by_step() {
    let by_name = "{} | count_over_time() by (name)";
    assert_series(
        &format!("{by_name} | topk(1)"),
        &[r#"name="cart" 100:1 110:0 120:2"#],
    );
    assert_series(
        &format!("{by_name} | bottomk(1)"),
        &[r#"name="pay" 100:0 110:0 120:2"#],
    );
    assert_series(&format!("{by_name} > 0 < 2"), &[r#"name="cart" 100:1"#]);
    assert_series(
        &format!("{by_name} != 0 | bottomk(1) > -1"),
        &[r#"name="cart" 100:1"#, r#"name="pay" 120:2"#],
    );
    assert_series(
        "({} | max_over_time(duration) by (name)) >= 4500ms",
        &[r#"name="pay" 120:8"#],
    );
}

#[test]
fn compare_counts_the_frequent_values_of_the_selection_and_of_the_rest() {
    let of = |text: &str, label: &str| {
        let mut lines = lines(
            &MetricsQuery {
                step: Step::Whole,
                ..query(text)
            },
            &shop(),
        );
        lines.retain(|line| line.contains(&format!(",{label}=")));
        Vec::from_iter(lines.iter().map(|line| line.replace("__meta_type=", "")))
    };
    assert_eq!(
        of("{} | compare({ status = error })", "span.size"),
        [
            r#""baseline",span.size=3 117:1"#,
            r#""baseline",span.size=100 117:1"#,
            r#""baseline_total",span.size=nil 117:2"#,
            r#""selection",span.size="3" 117:1"#,
            r#""selection_total",span.size=nil 117:1"#,
        ]
    );
    assert_eq!(
        of("{} | compare({ false }, 1)", "resource.service.name"),
        [
            r#""baseline",resource.service.name="shop" 117:2"#,
            r#""baseline_total",resource.service.name=nil 117:3"#
        ]
    );
    assert_eq!(
        of("{} | compare({}, 10, 111000000000, 115000000000)", "rootName")[2],
        r#""selection",rootName="cart" 117:1"#
    );
}

/// The series of an instant query.
fn instant(text: &str, spans: &[Span]) -> Vec<String> {
    lines(
        &MetricsQuery {
            step: Step::Whole,
            ..query(text)
        },
        spans,
    )
}

#[test]
fn of_equal_samples_that_with_the_greater_number_in_its_labels_is_greater() {
    let spans = [1, 2].map(|size| root(size, 110 * SECOND, vec![Attribute::new("size", size as i64)]));
    assert_eq!(
        instant("{} | count_over_time() by (.size) | topk(1)", &spans),
        [".size=2 117:1"]
    );
    assert_eq!(
        instant("{} | count_over_time() by (.size) | bottomk(1)", &spans),
        [".size=1 117:1"]
    );
}

#[test]
fn labels_spell_missing_intrinsics_and_durations_as_tempo_does() {
    let label = |name: &str, span: &Span| {
        instant(
            &format!("{{}} | count_over_time() by ({name})"),
            std::slice::from_ref(span),
        )
        .concat()
    };
    let orphan = span(110 * SECOND, 7);
    assert_eq!(label("rootName", &orphan), r#"rootName="" 117:1"#);
    assert_eq!(label("event:name", &orphan), r#"event:name="" 117:1"#);
    assert_eq!(
        label("span:parentID", &span(110 * SECOND, 0)),
        r#"span:parentID="0000000000000000" 117:1"#
    );
    for (duration_ns, text) in [
        (0, "0s"),
        (1_500, "1.5µs"),
        (74 * SECOND + 1, "1m14.000000001s"),
        (3_600 * SECOND, "1h0m0s"),
    ] {
        assert_eq!(
            label(
                "duration",
                &Span {
                    duration_ns,
                    ..orphan.clone()
                }
            ),
            format!("duration={text:?} 117:1")
        );
    }
}

#[test]
fn a_function_takes_the_value_of_an_event_that_has_passed_the_filter() {
    let event = |name: &str| Event {
        name: name.into(),
        ..Event::default()
    };
    let spans = [Span {
        events: vec![event("log"), event("retry")],
        ..span(110 * SECOND, 0)
    }];
    let by_name = |filter: &str| instant(&format!("{filter} | count_over_time() by (event:name)"), &spans);
    assert_eq!(
        by_name("{ event:name = `retry` }"),
        [r#"event:name="retry" 117:1"#]
    );
    assert_eq!(by_name("{}"), [r#"event:name="log" 117:1"#]);
}

#[test]
fn compare_counts_children_a_missing_root_and_the_only_element_of_an_array() {
    let attributes = vec![Attribute::new("codes", Value::Array([2.into()].into()))];
    let lines = instant(
        "{} | compare({})",
        &[Span {
            attributes,
            ..span(110 * SECOND, 7)
        }],
    );
    for label in ["span:childCount=0", "rootName=\"\"", "span.codes=2"] {
        assert!(
            lines.contains(&format!("__meta_type=\"selection\",{label} 117:1")),
            "{label}: {lines:?}"
        );
    }
}

#[test]
fn the_exemplars_of_compare_belong_to_the_totals() {
    let spans = [
        root(1, 105 * SECOND, Vec::new()),
        root(2, 115 * SECOND, vec![Attribute::new("a", 1)]),
    ];
    let result = try_run(&query("{} | compare({ .a = 1 }) with(exemplars=10)"), &spans).unwrap();
    let exemplars = result.series.iter().flat_map(|series| {
        let exemplars = series.exemplars.iter();
        exemplars.map(|one| format!("{} {}:{}", labels(series), one.trace_id.0, one.value))
    });
    assert_eq!(
        Vec::from_iter(exemplars),
        [
            r#"__meta_type="baseline_total",name=nil 1:1"#,
            r#"__meta_type="selection_total",name=nil 2:1"#
        ]
    );
}

#[test]
fn compare_forgets_rare_values_before_it_runs_out_of_memory_and_says_so() {
    let attributes = |trace: u64| {
        let value = if trace % 100 < 10 {
            "frequent".to_owned()
        } else {
            format!("{trace:>60000}")
        };
        vec![Attribute::new("id", value.as_str())]
    };
    let spans = Vec::from_iter((0..1_500).map(|trace| root(trace, 105 * SECOND + trace, attributes(trace))));
    let result = try_run(&query("{} | compare({}, 1)"), &spans).unwrap();
    let counts = result
        .series
        .iter()
        .filter(|series| &*series.labels[1].0 == "span.id");
    let counts = Vec::from_iter(counts.map(|series| (series.labels[1].1.clone(), series.samples[1].1)));
    assert_eq!(
        counts,
        [
            (LabelValue::Text("frequent".into()), 150.0),
            (LabelValue::Nil, 1_500.0)
        ]
    );
    assert!(result.warnings[0].contains("too many distinct values"));
}

#[test]
fn exemplars_are_spread_over_the_range_and_bounded() {
    let spans = (1..=600).map(|trace| Span {
        duration_ns: trace * SECOND,
        ..root(trace, 90 * SECOND + trace * SECOND / 20, Vec::new())
    });
    let spans = Vec::from_iter(spans);
    let exemplars = |text, exemplars| {
        let result = try_run(
            &MetricsQuery {
                exemplars,
                ..query(text)
            },
            &spans,
        )
        .unwrap();
        Vec::from_iter(result.series.into_iter().map(|series| series.exemplars))
    };
    let counted = exemplars("{} | rate()", 3).concat();
    let steps = counted
        .iter()
        .map(|one| (one.start_ns.div_ceil(10 * SECOND), one.value));
    assert_eq!(Vec::from_iter(steps), [(10, 20.0), (11, 20.0), (12, 20.0)]);
    let [low, high] = &exemplars("{} | quantile_over_time(duration, 0.1, 0.9)", usize::MAX)[..] else {
        panic!("expected two series");
    };
    assert_eq!(low.len() + high.len(), MAX_EXEMPLARS);
    assert!(
        low.iter()
            .chain(high)
            .all(|one| one.value == one.trace_id.0 as f64)
    );
    assert!(low.last().unwrap().value < high[0].value);
    assert_eq!(exemplars("{} | rate() with(exemplars=false)", 3).concat(), []);
    assert_eq!(exemplars("{} | rate() with(exemplars=7)", 3).concat().len(), 7);
    assert_eq!(exemplars("{} | rate() > 20", 3).concat(), []);
}

#[test]
fn a_query_beyond_a_limit_is_refused() {
    let of_steps = |text, steps: usize| MetricsQuery {
        start_ns: SECOND,
        end_ns: SECOND + steps as u64,
        step: Step::Nanoseconds(1),
        ..query(text)
    };
    let spans = |count: usize| {
        let one = |id: u64| Span {
            trace_id: TraceId((id % 2).into()),
            start_ns: SECOND + 1,
            ..span(id, 0)
        };
        Vec::from_iter((1..=count as u64).map(one))
    };
    let refusal = |text, steps, count| try_run(&of_steps(text, steps), &spans(count)).err();
    let by_id = "{} | rate() by (span:id)";
    let top = "{} | rate() by (span:id) | topk(1)";
    assert_eq!(refusal(by_id, MAX_STEPS, 1), None);
    assert!(
        refusal(by_id, MAX_STEPS + 1, 1)
            .unwrap()
            .to_string()
            .ends_with("a step of at least 1ms")
    );
    assert_eq!(refusal(by_id, 999, MAX_SAMPLES / 1_000), None);
    assert_eq!(
        refusal(by_id, 999, MAX_SAMPLES / 1_000 + 1),
        Some(MetricsError::Samples)
    );
    assert_eq!(refusal(top, 999, MAX_SAMPLES / 1_000 + 1), None);
    assert_eq!(refusal(by_id, 1, MAX_SERIES), None);
    assert_eq!(refusal(by_id, 1, MAX_SERIES + 1), Some(MetricsError::Series));
    assert_eq!(
        refusal(top, MAX_STEPS, MAX_METRICS_BYTES / MAX_STEPS / 8),
        Some(MetricsError::Memory)
    );
}

#[test]
fn a_mistake_is_refused_with_its_position() {
    let many_filters = format!("{{}} | rate(){}", " > 1".repeat(17));
    for (text, expected) in [
        ("{}", "1:1: expected span sets and then a metrics function"),
        ("rate()", "1:1: expected span sets and then a metrics function"),
        ("{} | topk(1)", "1:6: expected a metrics function"),
        ("{} && rate()", "1:1: expected span sets and then"),
        ("{} | rate(.a)", "1:6: expected rate() without arguments"),
        ("{} | rate() by ()", "1:13: expected attributes"),
        ("{} | rate() by (.a + 1)", "1:17: expected an intrinsic"),
        (
            "{} | rate() by (.a, .b, .c, .d, .e, .f)",
            "limit of 5 attributes in by()",
        ),
        ("{} | rate() | rate()", "1:15: expected topk(N)"),
        ("{} | rate() | topk(0)", "1:20: expected a whole number from 1"),
        ("{} | rate() > .a", "1:15: expected a constant"),
        (&many_filters, "limit of 16 stages after a metrics function"),
        ("{} | sum_over_time(name)", "1:20: expected a number"),
        (
            "{} | quantile_over_time(duration)",
            "1:6: expected an attribute and quantiles",
        ),
        (
            "{} | quantile_over_time(duration, 99)",
            "1:35: expected a quantile from 0 to 1",
        ),
        (
            "{} | compare({}, 1001)",
            "1:18: expected a whole number from 1 to 1000",
        ),
        (
            "{} | compare({}, 1, 5, 5)",
            "1:24: expected a whole number from 6",
        ),
        ("{} | compare({} > {})", "1:14: expected one span set"),
        ("{} | compare({}) by (name)", "without by()"),
        (
            "{} | compare({}) | topk(1)",
            "1:20: filtering the result of compare()",
        ),
        ("({} | rate()) / ({} | rate())", "1:1: arithmetic on metrics"),
        (
            "{} | rate() with(exemplars=\"x\")",
            "1:28: expected true, false or a whole number",
        ),
        (
            "{} | rate() with(extrapolate=true)",
            "1:18: the hint `extrapolate`",
        ),
    ] {
        let error = MetricsPlan::new(&query(text)).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}
