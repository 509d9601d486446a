//! Prometheus's text format.

use quorate_series::number::format_number;
use std::fmt::Write as _;

use quorate_http_server::escape::{Escaping, is_plain};

use super::newest::{Newest, classic_buckets, name_of};

/// Writes one metric family: either the metric's float series, or its histograms with custom buckets.
pub(super) fn family(all: &[Newest], escaping: Escaping) -> String {
    let mut out = String::new();
    let name = all.first().map_or("", |first| name_of(&first.labels));
    let name = escaping.escape(name, true);
    let is_histogram = all.iter().any(|one| one.histogram.is_some());
    let kind = if is_histogram { "histogram" } else { "untyped" };
    let _infallible = writeln!(out, "# TYPE {} {kind}", quoted_unless_plain(&name, true));
    for one in all {
        let mut push = |suffix: &str, bound: Option<f64>, value: f64| {
            push_line(&mut out, &format!("{name}{suffix}"), one, bound, value, escaping);
        };
        let Some(histogram) = &one.histogram else {
            push("", None, one.value);
            continue;
        };
        for (bound, count) in classic_buckets(histogram) {
            push("_bucket", Some(bound), count);
        }
        push("_bucket", Some(f64::INFINITY), histogram.count);
        push("_sum", None, histogram.sum);
        push("_count", None, histogram.count);
    }
    out
}

/// Writes `name{label="value",…} value milliseconds`. As in Prometheus, a series without an `instance` label gets an
/// empty one, so that the federating server does not add its own.
fn push_line(out: &mut String, name: &str, one: &Newest, bound: Option<f64>, value: f64, escaping: Escaping) {
    let mut pairs: Vec<String> = Vec::new();
    if is_plain(name, true) {
        out.push_str(name);
    } else {
        pairs.push(quoted_unless_plain(name, true));
    }
    let others = one.labels.iter().filter(|(label, _)| *label != "__name__");
    pairs.extend(others.map(|(label, value)| {
        let label = escaping.escape(label, false);
        format!("{}=\"{}\"", quoted_unless_plain(&label, false), escape(value))
    }));
    if one.labels.get("instance").is_none() {
        pairs.push("instance=\"\"".to_owned());
    }
    pairs.extend(bound.map(|bound| format!("le=\"{}\"", format_number(bound))));
    let value = format_number(value);
    let time_ms = one.time_ms;
    let _infallible = writeln!(out, "{{{}}} {value} {time_ms}", pairs.join(","));
}

fn quoted_unless_plain(name: &str, colons: bool) -> String {
    if is_plain(name, colons) {
        name.to_owned()
    } else {
        format!("\"{}\"", escape(name))
    }
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\")
        .replace('\n', "\\n")
        .replace('"', "\\\"")
}

#[cfg(test)]
mod tests {
    use quorate_series::histogram::Span;
    use quorate_series::{Histogram, Labels};

    use super::*;

    #[test]
    fn custom_buckets_become_a_classic_histogram() {
        let histogram = Histogram {
            schema: -53,
            count: 7.0,
            sum: 4.5,
            custom_values: vec![0.1, 0.5, 1.0],
            positive_spans: vec![Span { offset: 1, length: 1 }, Span { offset: 1, length: 1 }],
            positive_buckets: vec![2.0, 5.0],
            ..Histogram::default()
        };
        let one = Newest {
            labels: Labels::from_pairs([("__name__", "s")]).unwrap(),
            time_ms: 9,
            value: 4.5,
            histogram: Some(histogram.into()),
        };
        let expected = r#"# TYPE s histogram
s_bucket{instance="",le="0.1"} 0 9
s_bucket{instance="",le="0.5"} 2 9
s_bucket{instance="",le="1"} 2 9
s_bucket{instance="",le="+Inf"} 7 9
s_sum{instance=""} 4.5 9
s_count{instance=""} 7 9
"#;
        assert_eq!(family(&[one], Escaping::None), expected);
    }

    #[test]
    fn lines() {
        let lines = |pairs: &[(&str, &str)], value: f64, escaping| {
            let one = Newest {
                labels: Labels::from_pairs(pairs.iter().copied()).unwrap(),
                time_ms: 1_500,
                value,
                histogram: None,
            };
            family(&[one], escaping)
        };
        let up = [("__name__", "up"), ("instance", "a"), ("job", "x\"y\\z\n")];
        assert_eq!(
            lines(&up, 1.0, Escaping::Underscores),
            "# TYPE up untyped\nup{instance=\"a\",job=\"x\\\"y\\\\z\\n\"} 1 1500\n"
        );
        let dotted = [("__name__", "a.b"), ("c d", "e"), ("f:g", "h")];
        assert_eq!(
            lines(&dotted, 1e-7, Escaping::None),
            "# TYPE \"a.b\" untyped\n{\"a.b\",\"c d\"=\"e\",\"f:g\"=\"h\",instance=\"\"} 1e-07 1500\n"
        );
        assert_eq!(
            lines(&dotted, 1e-7, Escaping::Underscores),
            "# TYPE a_b untyped\na_b{c_d=\"e\",f_g=\"h\",instance=\"\"} 1e-07 1500\n"
        );
    }
}
