//! Runs rule tests: rules are evaluated over series in memory, in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use quorate_query::ast::Expr;
use quorate_query::parse::series::{DescribedValue, parse_series};
use quorate_query::parse::{format_duration, format_number};
use quorate_query::promqltest::{Memory, TestStorage as _};
use quorate_query::value::{EvalError, EvalOptions, Value, VectorSample};
use quorate_query::{Features, ParseError, eval_instant, parse_with};
use quorate_series::{LabelError, Labels, SampleColumns};

use super::file::{AlertCase, ExprCase, Test, TestFile};
use super::input::Input;
use quorate_alerting::rules::{
    ActiveAlert, AlertState, Compiled, GroupContext, RuleError, RuleGroup, RuleKind, RuleResult, STALE,
};

/// The relative difference that `fuzzy_compare` allows. The value is promtool's.
const FUZZY: f64 = 1e-15;

/// The maximum number of times that one test may evaluate its rules.
const MAX_TICKS: i64 = 10_000_000;

/// Why a rule or an expression of a test has no result to compare.
#[derive(Debug, thiserror::Error)]
enum TestError {
    #[error(transparent)]
    Parse(#[from] ParseError),
    #[error(transparent)]
    Eval(#[from] EvalError),
    #[error(transparent)]
    Rule(#[from] RuleError),
    #[error("labels {series:?}: {source}")]
    ExpectedSeries { series: String, source: ParseError },
    #[error("labels {series:?}: {source}")]
    ExpectedLabels { series: String, source: LabelError },
    #[error("expected a histogram, found {0:?}")]
    ExpectedHistogram(String),
}

/// A rule, with the results of its last evaluation.
struct Running<'a> {
    name: &'a str,
    expr: Result<Expr, ParseError>,
    kind: RuleKind,
    compiled: Compiled,
    alerts: Vec<ActiveAlert>,
    written: BTreeSet<Labels>,
}

struct Harness<'a> {
    test: &'a Test,
    file: &'a TestFile,
    features: Features,
    memory: Memory,
    input: Input,
}

/// Runs a test over the rules of all files, and returns a message for each failed expectation.
pub(super) fn run(test: &Test, file: &TestFile, groups: &[RuleGroup], features: Features) -> Vec<String> {
    let alert_times = test.alerts.iter().map(|case| case.eval_time_ms);
    let expr_times = test.expressions.iter().map(|case| case.eval_time_ms);
    let last_ms = alert_times.chain(expr_times).max().unwrap_or_default();
    if last_ms / file.evaluation_interval_ms > MAX_TICKS {
        return vec![format!(
            "the test evaluates its rules more than {MAX_TICKS} times; use a longer evaluation_interval"
        )];
    }
    let input = match Input::of(test, last_ms) {
        Ok(input) => input,
        Err(error) => return vec![error.to_string()],
    };
    let mut harness = Harness {
        test,
        file,
        features,
        memory: Memory::default(),
        input,
    };
    let mut groups: Vec<&RuleGroup> = groups.iter().collect();
    // A group that `group_eval_order` doesn't name gets position 0, as in promtool. So it ties with the first group of
    // that list.
    groups.sort_by_key(|group| {
        let order = file.group_eval_order.iter();
        order.clone().position(|name| *name == group.name).unwrap_or(0)
    });
    let mut rules: Vec<Running<'_>> = groups
        .iter()
        .flat_map(|group| {
            group.rules.iter().map(|rule| Running {
                name: &rule.name,
                expr: parse_with(&rule.expr, features),
                kind: rule.kind,
                compiled: Compiled::new(group, rule),
                alerts: Vec::new(),
                written: BTreeSet::new(),
            })
        })
        .collect();
    harness.run(&mut rules, last_ms)
}

impl Harness<'_> {
    fn run(&mut self, rules: &mut [Running<'_>], last_ms: i64) -> Vec<String> {
        let start_ms = self.test.start_ms;
        let interval_ms = self.file.evaluation_interval_ms;
        let mut failures = Vec::new();
        let mut at_ms = 0;
        while at_ms <= last_ms {
            let errors = self.tick(start_ms + at_ms, rules);
            if !errors.is_empty() {
                failures.extend(errors);
                return failures;
            }
            let due = |case: &&AlertCase| (at_ms..at_ms + interval_ms).contains(&case.eval_time_ms);
            for case in self.test.alerts.iter().filter(due) {
                failures.extend(self.check_alerts(case, rules));
            }
            at_ms += interval_ms;
        }
        for case in &self.test.expressions {
            failures.extend(self.check_expr(case));
        }
        failures
    }

    /// Loads the samples that are due, evaluates all rules, and returns their errors.
    fn tick(&mut self, time_ms: i64, rules: &mut [Running<'_>]) -> Vec<String> {
        let due = self.input.take_until(time_ms);
        self.append(&due);
        let mut errors = Vec::new();
        for rule in rules {
            if let Err(error) = self.evaluate(time_ms, rule) {
                let offset = format_duration(time_ms - self.test.start_ms);
                errors.push(format!("    rule: {}, time: {offset}, err: {error}", rule.name));
            }
        }
        errors
    }

    fn append(&mut self, samples: &[(Labels, SampleColumns)]) {
        // The result is ignored, because the in-memory store accepts every sample.
        let _ = self.memory.append(samples);
    }

    fn evaluate(&mut self, time_ms: i64, rule: &mut Running<'_>) -> Result<(), TestError> {
        let result = self.value_of(rule.expr.as_ref().map_err(Clone::clone)?, time_ms)?;
        let query = |expr: &str| Ok(to_vector(self.query(expr, time_ms)?)?);
        let context = GroupContext {
            lines: None,
            external_labels: Some(&self.test.external_labels),
            external_url: &self.test.external_url,
        };
        let evaluated = rule
            .compiled
            .evaluate(time_ms, result, &rule.alerts, &query, context)?;
        let written: BTreeSet<Labels> = evaluated
            .samples
            .iter()
            .map(|sample| sample.labels.clone())
            .collect();
        let ended = rule.written.difference(&written).map(|labels| RuleResult {
            labels: labels.clone(),
            value: STALE,
            histogram: None,
        });
        let samples: Vec<(Labels, SampleColumns)> = ended
            .chain(evaluated.samples.iter().cloned())
            .map(|sample| {
                let mut column = SampleColumns::new();
                match sample.histogram {
                    Some(histogram) => column.push_histogram(time_ms, histogram),
                    None => column.push(time_ms, sample.value),
                }
                (sample.labels, column)
            })
            .collect();
        self.append(&samples);
        rule.written = written;
        rule.alerts = evaluated.alerts;
        Ok(())
    }

    fn query(&self, expr: &str, time_ms: i64) -> Result<Value, TestError> {
        self.value_of(&parse_with(expr, self.features)?, time_ms)
    }

    fn value_of(&self, expr: &Expr, time_ms: i64) -> Result<Value, TestError> {
        let options = EvalOptions {
            default_subquery_step_ms: self.file.evaluation_interval_ms,
            ..EvalOptions::default()
        };
        Ok(eval_instant(expr, &self.memory, time_ms, &options)?.value)
    }

    fn check_alerts(&self, case: &AlertCase, rules: &[Running<'_>]) -> Option<String> {
        type Texts = Vec<(String, String)>;
        let texts = |map: &BTreeMap<String, String>| -> Texts {
            map.iter()
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect()
        };
        let mut expected: Vec<(Texts, Texts)> = case
            .expected
            .iter()
            .map(|(labels, annotations)| {
                let mut labels = labels.clone();
                labels.insert("alertname".to_owned(), case.alertname.clone());
                (texts(&labels), texts(annotations))
            })
            .collect();
        let firing = rules
            .iter()
            .filter(|rule| rule.kind == RuleKind::Alerting && rule.name == case.alertname)
            .flat_map(|rule| &rule.alerts)
            .filter(|alert| alert.state == AlertState::Firing);
        let mut got: Vec<(Texts, Texts)> = firing
            .map(|alert| {
                let labels = alert.labels.iter();
                let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
                (labels.collect(), texts(&alert.annotations))
            })
            .collect();
        expected.sort();
        got.sort();
        if expected == got {
            return None;
        }
        let show = |alerts: &[(Texts, Texts)]| {
            let mut out = String::from("[");
            for (at, (labels, annotations)) in alerts.iter().enumerate() {
                // Writing to a string can't fail.
                let _ = write!(
                    out,
                    "\n            {at}:\n              Labels:{}\n              Annotations:{}",
                    show_texts(labels),
                    show_texts(annotations)
                );
            }
            out.push_str(if alerts.is_empty() { "]" } else { "\n            ]" });
            out
        };
        Some(format!(
            "{}    alertname: {}, time: {},\n        exp:{},\n        got:{}",
            self.title(),
            case.alertname,
            format_duration(case.eval_time_ms),
            show(&expected),
            show(&got)
        ))
    }

    fn title(&self) -> String {
        match self.test.name.as_str() {
            "" => String::new(),
            name => format!("    name: {name},\n"),
        }
    }

    fn check_expr(&self, case: &ExprCase) -> Option<String> {
        let time = format_duration(case.eval_time_ms);
        let head = format!("{}    expr: {:?}, time: {time},", self.title(), case.expr);
        match self.compare_expr(case) {
            Ok(None) => None,
            Ok(Some((expected, got))) => Some(format!("{head}\n        exp: {expected}\n        got: {got}")),
            Err(error) => Some(format!("{head} err: {error}")),
        }
    }

    /// Returns the expected and the actual samples if they differ.
    fn compare_expr(&self, case: &ExprCase) -> Result<Option<(String, String)>, TestError> {
        let mut expected = Vec::new();
        for sample in &case.expected {
            expected.push(expected_sample(&sample.labels, sample.value, &sample.histogram)?);
        }
        let time_ms = self.test.start_ms + case.eval_time_ms;
        let mut got = to_vector(self.query(&case.expr, time_ms)?)?;
        expected.sort_by(|a, b| a.labels.cmp(&b.labels));
        got.sort_by(|a, b| a.labels.cmp(&b.labels));
        let is_same = |(a, b): (&VectorSample, &VectorSample)| {
            let values = match (&a.histogram, &b.histogram) {
                (Some(a), Some(b)) => a.to_string() == b.to_string(),
                (None, None) => self.is_equal(a.value, b.value),
                _ => false,
            };
            values && a.labels == b.labels
        };
        if expected.len() == got.len() && expected.iter().zip(&got).all(is_same) {
            return Ok(None);
        }
        Ok(Some((show_samples(&expected), show_samples(&got))))
    }

    fn is_equal(&self, a: f64, b: f64) -> bool {
        let difference = (a - b).abs();
        a == b
            || (a.is_nan() && b.is_nan())
            || (self.file.fuzzy_compare && difference <= FUZZY * a.abs().max(b.abs()).max(f64::MIN_POSITIVE))
    }
}

fn to_vector(value: Value) -> Result<Vec<VectorSample>, TestError> {
    match value {
        Value::Vector(samples) => Ok(samples),
        Value::Scalar { timestamp_ms, value } => Ok(vec![VectorSample {
            labels: Labels::empty(),
            timestamp_ms,
            value,
            histogram: None,
        }]),
        Value::Matrix(_) | Value::String { .. } => Err(RuleError::NoVector.into()),
    }
}

fn expected_sample(series: &str, value: f64, histogram: &str) -> Result<VectorSample, TestError> {
    let read = |text: &str| {
        parse_series(text).map_err(|source| TestError::ExpectedSeries {
            series: series.to_owned(),
            source,
        })
    };
    let described = match series {
        "" => Vec::new(),
        _ => read(series)?.labels,
    };
    let labels = Labels::from_pairs(described).map_err(|source| TestError::ExpectedLabels {
        series: series.to_owned(),
        source,
    })?;
    let histogram = match histogram {
        "" => None,
        text => match read(&format!("histogram {text}"))?.values.pop() {
            Some(Some(DescribedValue::Histogram { histogram, .. })) => Some(histogram),
            _ => return Err(TestError::ExpectedHistogram(text.to_owned())),
        },
    };
    Ok(VectorSample {
        labels,
        timestamp_ms: 0,
        value,
        histogram,
    })
}

fn show_texts(texts: &[(String, String)]) -> String {
    let texts: Vec<String> = texts
        .iter()
        .map(|(name, value)| format!("{name}={value:?}"))
        .collect();
    format!("{{{}}}", texts.join(", "))
}

fn show_samples(samples: &[VectorSample]) -> String {
    if samples.is_empty() {
        return "nil".to_owned();
    }
    let shown = samples.iter().map(|sample| {
        let labels: Vec<String> = sample
            .labels
            .iter()
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        let value = match &sample.histogram {
            Some(histogram) => histogram.to_string(),
            None => format_number(sample.value),
        };
        format!("{{{}}} {value}", labels.join(", "))
    });
    shown.collect::<Vec<_>>().join(", ")
}
