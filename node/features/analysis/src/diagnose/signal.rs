//! A *signal*: a quantity that is compared, such as the rate of a counter. This module also builds the PromQL query
//! that computes a signal.

use quorate_query::ast::{Expr, Span, VectorSelector};
use quorate_query::parse::format_duration;
use quorate_series::{Labels, LabelsBuilder, MatchOp, Matcher};

use super::meaning::NAME;

/// How the values of a signal are computed from samples. The `i64` in a variant is its window in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Measure {
    Level,
    /// The level of a series whose samples are further apart than the lookback.
    LastLevel(i64),
    Rate(i64),
    /// The rate of a counter that began within the range, with 0 for the time before it began.
    RateOrZero(i64),
    /// Whether the series exists.
    Presence,
    /// A quantile of the `_bucket` series of a family.
    Quantile(f64, i64),
    /// The `_sum` of a family divided by its `_count`.
    Mean(i64),
    /// A statistic of a native histogram. A gauge histogram has no window.
    Native(Statistic, Option<i64>),
}

/// The statistic of a native histogram that is compared.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Statistic {
    Quantile(f64),
    Mean,
    Count,
}

/// One measure of one series, evaluated at the points of the grid.
#[derive(Debug, Clone)]
pub(super) struct Signal {
    /// The labels of the series. For a classic histogram or a summary, the name is the family's, and there is no `le`.
    pub(super) labels: Labels,
    pub(super) measure: Measure,
    pub(super) values: Vec<f64>,
    /// For how long one sample or event affects the values.
    pub(super) resolution_ms: i64,
}

impl Measure {
    /// Returns the window of the rates that the measure is computed from, or 0 if it uses none.
    pub(super) fn rate_window_ms(self) -> i64 {
        match self {
            Measure::Level | Measure::LastLevel(_) | Measure::Presence | Measure::Native(_, None) => 0,
            Measure::Rate(window_ms)
            | Measure::RateOrZero(window_ms)
            | Measure::Quantile(_, window_ms)
            | Measure::Mean(window_ms)
            | Measure::Native(_, Some(window_ms)) => window_ms,
        }
    }

    /// Returns a PromQL query that computes this measure of a series.
    pub(super) fn query(self, labels: &Labels) -> String {
        let over = |suffix: &str, window_ms: i64| {
            let name = format!("{}{suffix}", labels.get(NAME).unwrap_or_default());
            let labels = LabelsBuilder::from(labels).set(NAME, &name).build();
            format!("{}[{}]", selector(&labels), format_duration(window_ms))
        };
        let rate = |suffix: &str, window_ms: i64| format!("rate({})", over(suffix, window_ms));
        match self {
            Measure::Level => selector(labels),
            Measure::LastLevel(window_ms) => format!("last_over_time({})", over("", window_ms)),
            Measure::Rate(window_ms) => rate("", window_ms),
            Measure::RateOrZero(window_ms) => format!("sum({}) or vector(0)", rate("", window_ms)),
            Measure::Presence => format!("count({}) or vector(0)", selector(labels)),
            Measure::Quantile(rank, window_ms) => {
                format!("histogram_quantile({rank}, {})", rate("_bucket", window_ms))
            }
            Measure::Mean(window_ms) => {
                format!("{} / {}", rate("_sum", window_ms), rate("_count", window_ms))
            }
            Measure::Native(statistic, window_ms) => {
                let histogram = window_ms.map_or_else(|| selector(labels), |window_ms| rate("", window_ms));
                match statistic {
                    Statistic::Quantile(rank) => format!("histogram_quantile({rank}, {histogram})"),
                    Statistic::Mean => format!("histogram_avg({histogram})"),
                    Statistic::Count => format!("histogram_count({histogram})"),
                }
            }
        }
    }
}

/// Returns a matcher for one value of a label. Panics if `op` takes a regular expression and `value` is invalid.
pub(super) fn matcher(op: MatchOp, name: &str, value: &str) -> Matcher {
    Matcher::new(op, name, value).expect("only a regular expression can be invalid")
}

/// Returns the selector of a series. It is valid whatever characters the labels contain.
pub(super) fn selector(labels: &Labels) -> String {
    // Put the metric name before the braces only if the parser accepts it there. Names such as `sum` or `a.b` may not
    // parse.
    let is_plain = |name: &&str| {
        name.bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_:".contains(&byte))
            && matches!(quorate_query::parse(name), Ok(Expr::VectorSelector(_)))
    };
    let matchers = labels
        .iter()
        .map(|(name, value)| matcher(MatchOp::Eq, name, value));
    selector_of(labels.get(NAME).filter(is_plain), matchers.collect())
}

/// Writes matchers as PromQL. `name` is the metric's name, if it is to stand before the braces.
pub(super) fn selector_of(name: Option<&str>, matchers: Vec<Matcher>) -> String {
    let selector = VectorSelector {
        name: name.map(str::to_owned),
        matchers,
        offset: None,
        at: None,
        boundary: None,
        span: Span::default(),
    };
    selector.to_string()
}
