//! The warnings and infos of results, in Prometheus's words.

use quorate_series::{COUNTER_SUFFIXES, Labels};

use super::context::Context;
use super::labelset::metric_name;
use crate::ast::{AggregateOp, Call, Span};
use crate::parse::{format_number, quote};

/// Warns of a quantile outside of [0, 1].
pub(super) fn invalid_quantile(ctx: &Context<'_>, phi: f64, span: Span) {
    if !(0.0..=1.0).contains(&phi) {
        ctx.warn(
            format!(
                "quantile value should be between 0 and 1, got {}",
                format_number(phi)
            ),
            span,
        );
    }
}

/// Warns of a ratio of `limit_ratio` outside of [-1, 1]. `max` is the value that is used instead.
pub(super) fn invalid_ratio(ctx: &Context<'_>, ratio: f64, max: f64, span: Span) {
    let got = format_number(ratio);
    let max = format_number(max);
    let message = format!("ratio value should be between -1 and 1, got {got}, capping to {max}");
    ctx.warn(message, span);
}

/// Warns that sorting has no effect on a range query.
pub(super) fn sort_over_range(ctx: &Context<'_>, span: Span) {
    let message = "sort is ineffective for range queries since results are always ordered by labels";
    ctx.warn(message.to_owned(), span);
}

/// Adds an info that a rate is taken of a metric that may not be a counter, if the metric name `name` doesn't end like
/// the name of a counter.
pub(super) fn possible_non_counter(ctx: &Context<'_>, name: &str, span: Span) {
    if !name.is_empty() && !COUNTER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
        let name = quote(name.as_bytes());
        let message =
            format!("metric might not be a counter, name does not end in _total/_sum/_count/_bucket: {name}");
        ctx.info(message, span);
    }
}

/// Adds an info that the argument of `call` should be a rate, if the metric name `name` ends like the name of a
/// counter.
pub(super) fn possible_counter(ctx: &Context<'_>, call: &Call, name: &str) {
    if COUNTER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
        let function = call.func.name;
        let name = quote(name.as_bytes());
        ctx.info(
            format!("metric might be a counter, apply rate before {function}: {name}"),
            call.span,
        );
    }
}

/// The text to pass to [`left_out`] as `what` if a function has skipped native histograms.
pub(super) const HISTOGRAMS: &str = "native histograms; apply histogram_quantile or histogram_count first";

/// Adds an info that a function has skipped some of its input, which `what` describes.
pub(super) fn left_out(ctx: &Context<'_>, call: &Call, what: &str) {
    ctx.info(format!("{} has no result for {what}", call.func.name), call.span);
}

/// Warns of windows with samples whose start timestamps overlap earlier samples.
pub(super) fn start_overlaps(ctx: &Context<'_>, name: &str, windows: u32, span: Span) {
    let name = quote(name.as_bytes());
    let message =
        format!("sample has start time that overlaps with previous sample timestamp for metric {name}");
    ctx.warn_counted(&message, windows, span);
}

/// Warns of a series of a classic histogram whose `le` is not a number.
pub(super) fn bad_bucket_label(ctx: &Context<'_>, labels: &Labels, le: &str, span: Span) {
    let message = format!(
        "bucket label \"le\" is missing or has a malformed value of {}{}",
        quote(le.as_bytes()),
        for_metric(metric_name(labels))
    );
    ctx.warn(message, span);
}

/// Warns of windows that hold both histograms and numbers.
pub(super) fn mixed_floats_histograms(ctx: &Context<'_>, name: &str, span: Span) {
    let name = quote(name.as_bytes());
    ctx.warn(
        format!("encountered a mix of histograms and floats for metric name {name}"),
        span,
    );
}

/// Warns of an aggregation over both histograms and numbers.
pub(super) fn mixed_floats_histograms_in_aggregation(ctx: &Context<'_>, span: Span) {
    ctx.warn(
        "encountered a mix of histograms and floats for aggregation".to_owned(),
        span,
    );
}

/// Warns of histograms with exponential and with custom buckets that would have to be combined.
pub(super) fn mixed_schemas(ctx: &Context<'_>, name: &str, span: Span) {
    let message = format!(
        "vector contains a mix of histograms with exponential and custom buckets schemas{}",
        for_metric(name)
    );
    ctx.warn(message, span);
}

/// Warns of a classic and a native histogram of the same name and labels.
pub(super) fn mixed_classic_native(ctx: &Context<'_>, name: &str, span: Span) {
    let message = format!(
        "vector contains a mix of classic and native histograms{}",
        for_metric(name)
    );
    ctx.warn(message, span);
}

/// Warns of a rate over gauge histograms.
pub(super) fn not_a_counter(ctx: &Context<'_>, name: &str, span: Span) {
    let name = quote(name.as_bytes());
    ctx.warn(
        format!("this native histogram metric is not a counter: {name}"),
        span,
    );
}

/// Warns of a delta over counter histograms.
pub(super) fn not_a_gauge(ctx: &Context<'_>, name: &str, span: Span) {
    let name = quote(name.as_bytes());
    ctx.warn(
        format!("this native histogram metric is not a gauge: {name}"),
        span,
    );
}

/// Adds an info that an aggregation left histograms out.
pub(super) fn ignored_in_aggregation(ctx: &Context<'_>, op: AggregateOp, span: Span) {
    ctx.info(format!("ignored histogram in {} aggregation", op.as_str()), span);
}

/// Adds an info that a function ignored the histograms in a window that also has numbers.
pub(super) fn ignored_in_mixed_range(ctx: &Context<'_>, name: &str, span: Span) {
    let message = format!(
        "ignored histograms in a range containing both floats and histograms{}",
        for_metric(name)
    );
    ctx.info(message, span);
}

/// The operation on histograms that an annotation names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum HistogramOperation {
    Addition,
    Subtraction,
    Aggregation,
}

impl HistogramOperation {
    fn as_str(self) -> &'static str {
        match self {
            HistogramOperation::Addition => "addition",
            HistogramOperation::Subtraction => "subtraction",
            HistogramOperation::Aggregation => "aggregation",
        }
    }
}

/// Adds an info that histograms with different custom buckets were reduced to the bounds they share.
pub(super) fn custom_bounds_reconciled(ctx: &Context<'_>, operation: HistogramOperation, span: Span) {
    let operation = operation.as_str();
    ctx.info(
        format!("mismatched custom buckets were reconciled during {operation}"),
        span,
    );
}

/// Warns that two histograms have conflicting hints: one says that there was a counter reset, and the other says that
/// there was no reset.
pub(super) fn counter_reset_collision(ctx: &Context<'_>, operation: HistogramOperation, span: Span) {
    let operation = operation.as_str();
    ctx.warn(
        format!("conflicting counter resets during histogram {operation}"),
        span,
    );
}

/// Adds an info that an operator doesn't apply to these kinds of samples, `float` or `histogram`.
pub(super) fn incompatible_types(ctx: &Context<'_>, left: &str, operator: &str, right: &str, span: Span) {
    let message = format!(
        "incompatible sample types encountered for binary operator {}: {left} {operator} {right}",
        quote(operator.as_bytes())
    );
    ctx.info(message, span);
}

/// Warns of an operator between histograms with exponential and with custom buckets.
pub(super) fn incompatible_buckets(ctx: &Context<'_>, operator: &str, span: Span) {
    ctx.warn(
        format!("incompatible bucket layout encountered for binary operator {operator}"),
        span,
    );
}

/// How NaN observations of a histogram affect a result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum NanObservations {
    QuantileIsNan,
    QuantileIsSkewed,
    LeftOutOfFractions,
}

/// Adds an info about NaN among the observations of a histogram.
pub(super) fn nan_observations(ctx: &Context<'_>, effect: NanObservations, name: &str, span: Span) {
    let what = match effect {
        NanObservations::QuantileIsNan => "histogram_quantile has NaN observations, result is NaN",
        NanObservations::QuantileIsSkewed => {
            "histogram_quantile has NaN observations, result is skewed higher"
        }
        NanObservations::LeftOutOfFractions => {
            "histogram_fraction has NaN observations, which are excluded from all fractions"
        }
    };
    ctx.info(format!("input to {what}{}", for_metric(name)), span);
}

/// How classic histograms had to be changed to be monotonic.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct ForcedMonotonicity {
    /// The lowest bucket bound whose count was raised.
    pub(super) min_bucket: f64,
    /// The highest bucket bound whose count was raised.
    pub(super) max_bucket: f64,
    /// The largest change.
    pub(super) max_difference: f64,
    /// How many histograms were changed.
    pub(super) samples: u64,
    /// The first step with a change.
    pub(super) first_ms: i64,
    /// The last step with a change.
    pub(super) last_ms: i64,
}

impl ForcedMonotonicity {
    /// Records another changed histogram.
    pub(super) fn merge(&mut self, other: ForcedMonotonicity) {
        self.min_bucket = self.min_bucket.min(other.min_bucket);
        self.max_bucket = self.max_bucket.max(other.max_bucket);
        self.max_difference = self.max_difference.max(other.max_difference);
        self.samples += other.samples;
        self.first_ms = self.first_ms.min(other.first_ms);
        self.last_ms = self.last_ms.max(other.last_ms);
    }

    /// Adds an info about the changes to histograms of this name.
    pub(super) fn report(&self, ctx: &Context<'_>, name: &str, span: Span) {
        let message = format!(
            "input to histogram_quantile needed to be fixed for monotonicity (see \
             https://prometheus.io/docs/prometheus/latest/querying/functions/#histogram_quantile){}, from buckets \
             {} to {}, with a max diff of {}, over {} samples from {} to {}",
            for_metric(name),
            format_number(self.min_bucket),
            format_number(self.max_bucket),
            format_number(significant_four(self.max_difference)),
            self.samples,
            time(self.first_ms),
            time(self.last_ms),
        );
        ctx.info(message, span);
    }
}

/// ` for metric name "m"`, or nothing if there is no name.
fn for_metric(name: &str) -> String {
    if name.is_empty() {
        String::new()
    } else {
        format!(" for metric name {}", quote(name.as_bytes()))
    }
}

/// Rounds to four significant digits, as Go's `%.4g` does.
fn significant_four(value: f64) -> f64 {
    format!("{value:.3e}").parse().unwrap_or(value)
}

/// RFC 3339 in UTC with whole seconds.
fn time(timestamp_ms: i64) -> String {
    jiff::Timestamp::from_second(timestamp_ms.div_euclid(1000))
        .map_or_else(|_| format!("{timestamp_ms} ms"), |time| time.to_string())
}
