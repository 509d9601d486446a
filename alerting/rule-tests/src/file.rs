//! Files of rule tests, in the format of `promtool test rules`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_query::parse::parse_duration;
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Node};

/// A parsed file of rule tests.
#[derive(Clone, Debug)]
pub struct TestFile {
    /// Patterns of rule files, relative to the test file.
    pub rule_files: Vec<String>,
    /// How often rules are evaluated.
    pub evaluation_interval_ms: i64,
    /// The names of rule groups, in the order in which they are evaluated.
    pub group_eval_order: Vec<String>,
    /// Whether values may differ by rounding.
    pub fuzzy_compare: bool,
    /// The tests.
    pub tests: Vec<Test>,
}

/// One test: the input series, and the results that the rules are expected to produce from them.
#[derive(Clone, Debug)]
pub struct Test {
    pub(super) name: String,
    pub(super) interval_ms: i64,
    pub(super) start_ms: i64,
    pub(super) external_labels: BTreeMap<String, String>,
    pub(super) external_url: String,
    /// Pairs of a series and its values.
    pub(super) input_series: Vec<(String, String)>,
    pub(super) alerts: Vec<AlertCase>,
    pub(super) expressions: Vec<ExprCase>,
}

#[derive(Clone, Debug)]
pub(super) struct AlertCase {
    pub(super) eval_time_ms: i64,
    pub(super) alertname: String,
    /// The labels and the annotations of each expected alert.
    pub(super) expected: Vec<(BTreeMap<String, String>, BTreeMap<String, String>)>,
}

#[derive(Clone, Debug)]
pub(super) struct ExprCase {
    pub(super) eval_time_ms: i64,
    pub(super) expr: String,
    pub(super) expected: Vec<ExpectedSample>,
}

#[derive(Clone, Debug)]
pub(super) struct ExpectedSample {
    pub(super) labels: String,
    pub(super) value: f64,
    pub(super) histogram: String,
}

impl TestFile {
    /// Parses a file, and reports all of its errors.
    pub fn read(text: &str) -> Result<TestFile, Vec<Diagnostic>> {
        Diagnostics::gather(text, |root, diagnostics| {
            let mut fields = Fields::of(root, diagnostics);
            let interval_ms = duration(&mut fields, "evaluation_interval");
            let evaluation_interval_ms = if interval_ms == 0 { 60_000 } else { interval_ms };
            let texts =
                |texts: Vec<(&Node, &str)>| texts.iter().map(|(_, text)| (*text).to_owned()).collect();
            let file = TestFile {
                rule_files: texts(fields.texts("rule_files")),
                evaluation_interval_ms,
                group_eval_order: texts(fields.texts("group_eval_order")),
                fuzzy_compare: fields.flag("fuzzy_compare").unwrap_or_default(),
                tests: {
                    let tests = fields.list("tests").iter();
                    tests
                        .map(|test| read_test(test, diagnostics, evaluation_interval_ms))
                        .collect()
                },
            };
            fields.finish();
            file
        })
    }
}

fn duration(fields: &mut Fields<'_>, name: &str) -> i64 {
    fields.read(name, parse_duration).unwrap_or_default()
}

fn read_test(node: &Node, diagnostics: &Diagnostics, evaluation_interval_ms: i64) -> Test {
    let mut fields = Fields::of(node, diagnostics);
    let interval_ms = duration(&mut fields, "interval");
    let test = Test {
        name: fields.text("name"),
        interval_ms: if interval_ms == 0 {
            evaluation_interval_ms
        } else {
            interval_ms
        },
        start_ms: fields.read("start_timestamp", read_timestamp).unwrap_or_default(),
        external_labels: fields.map("external_labels"),
        external_url: fields.text("external_url"),
        input_series: fields
            .list("input_series")
            .iter()
            .map(|series| {
                let mut fields = Fields::of(series, diagnostics);
                let pair = (fields.text("series"), fields.text("values"));
                fields.finish();
                pair
            })
            .collect(),
        alerts: fields
            .list("alert_rule_test")
            .iter()
            .map(|case| read_alert_case(case, diagnostics))
            .collect(),
        expressions: fields
            .list("promql_expr_test")
            .iter()
            .map(|case| read_expr_case(case, diagnostics))
            .collect(),
    };
    fields.finish();
    test
}

fn read_alert_case(node: &Node, diagnostics: &Diagnostics) -> AlertCase {
    let mut fields = Fields::of(node, diagnostics);
    let case = AlertCase {
        eval_time_ms: duration(&mut fields, "eval_time"),
        alertname: fields.text("alertname"),
        expected: fields
            .list("exp_alerts")
            .iter()
            .map(|alert| {
                let mut fields = Fields::of(alert, diagnostics);
                let pair = (fields.map("exp_labels"), fields.map("exp_annotations"));
                fields.finish();
                pair
            })
            .collect(),
    };
    if case.alertname.is_empty() {
        diagnostics.at(
            node,
            "an item under alert_rule_test misses required attribute alertname",
        );
    }
    fields.finish();
    case
}

fn read_expr_case(node: &Node, diagnostics: &Diagnostics) -> ExprCase {
    let mut fields = Fields::of(node, diagnostics);
    let case = ExprCase {
        eval_time_ms: duration(&mut fields, "eval_time"),
        expr: fields.text("expr"),
        expected: fields
            .list("exp_samples")
            .iter()
            .map(|sample| {
                let mut fields = Fields::of(sample, diagnostics);
                let sample = ExpectedSample {
                    labels: fields.text("labels"),
                    value: fields.read("value", read_number).unwrap_or_default(),
                    histogram: fields.text("histogram"),
                };
                fields.finish();
                sample
            })
            .collect(),
    };
    fields.finish();
    case
}

/// Parses a number in YAML's notation.
fn read_number(text: &str) -> Result<f64, ValueError> {
    let unsigned = text.trim_start_matches(['+', '-']);
    let number = match unsigned.to_ascii_lowercase().as_str() {
        ".inf" | "inf" => Some(f64::INFINITY),
        ".nan" | "nan" => Some(f64::NAN),
        _ => unsigned.replace('_', "").parse().ok(),
    };
    let number: f64 = number.ok_or_else(|| ValueError::Number(text.to_owned()))?;
    Ok(if text.starts_with('-') { -number } else { number })
}

/// Parses a timestamp that is written as seconds since 1970 or as a date.
fn read_timestamp(text: &str) -> Result<i64, ValueError> {
    if let Ok(seconds) = text.parse::<f64>() {
        let moment = Timestamp::from_millisecond((seconds * 1_000.0) as i64)
            .ok()
            .filter(|_| !seconds.is_nan());
        let moment = moment.ok_or(ValueError::Seconds)?;
        return Ok(moment.as_millisecond());
    }
    let moment: Timestamp = text.parse().map_err(ValueError::Date)?;
    Ok(moment.as_millisecond())
}

/// Why a number or a timestamp can't be parsed.
#[derive(Debug, thiserror::Error)]
enum ValueError {
    #[error("expected a number, found {0:?}")]
    Number(String),
    #[error("expected seconds since 1970 that end before the year 10000")]
    Seconds,
    #[error(transparent)]
    Date(jiff::Error),
}
