//! `histogram_quantile`, `histogram_quantiles` and `histogram_fraction` of classic and of native histograms.

use std::collections::{BTreeMap, HashMap, HashSet};

use quorate_series::{Histogram, Labels, LabelsBuilder};

use super::buckets::{self, Bucket};
use super::labels::name_of;
use super::{native, scalar};
use crate::ast::{Expr, Span};
use crate::eval::annotate::{self, ForcedMonotonicity};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::format::open_metrics;
use crate::eval::grid::Grid;
use crate::eval::labelset::{BUCKET, metric_name};
use crate::eval::packed::Packed;
use crate::eval::relabel::{Nameless, relabel};
use crate::eval::scalar::Scalar;
use crate::eval::sparse::across;
use crate::eval::vector::{Columns, Vector};
use crate::value::EvalError;

/// The maximum number of distinct values that one φ argument of `histogram_quantiles` may have over all steps. Each
/// value creates one series per histogram.
const MAX_VALUES_OF_PHI: usize = 100;

/// `histogram_quantile(φ, vector)`.
pub(super) fn quantile<'q>(
    ctx: &'q Context<'q>,
    args: &'q [Expr],
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let function = Quantiles {
        ctx,
        grid,
        phis: vec![phi(ctx, &args[0], grid)?],
        outputs: vec![(0, None)],
        forced: BTreeMap::new(),
    };
    over_histograms(ctx, &args[1], grid, function, |labels| vec![labels])
}

/// `histogram_quantiles(vector, "label", φ, …)`: each quantile as a series with φ in the label.
pub(super) fn quantiles<'q>(
    ctx: &'q Context<'q>,
    args: &'q [Expr],
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let [vector, label, phis @ ..] = args else {
        return Err(EvalError::Execution(
            "histogram_quantiles lacks arguments".to_owned(),
        ));
    };
    let label = name_of(label, "quantile", "histogram_quantiles()")?;
    let phis = phis
        .iter()
        .map(|arg| phi(ctx, arg, grid))
        .collect::<Result<Vec<_>, _>>()?;
    let outputs = outputs_of(&phis, grid)?;
    let values: Vec<String> = outputs.iter().map(|(_, phi)| open_metrics(*phi)).collect();
    let function = Quantiles {
        ctx,
        grid,
        phis,
        outputs: outputs.into_iter().map(|(arg, phi)| (arg, Some(phi))).collect(),
        forced: BTreeMap::new(),
    };
    over_histograms(ctx, vector, grid, function, move |labels| {
        let with = |value: &String| LabelsBuilder::from(&labels).set(label, value).build();
        values.iter().map(with).collect()
    })
}

/// Lists each distinct value that a φ argument has at some step, together with the index of that argument.
fn outputs_of(phis: &[Scalar<'_>], grid: Grid) -> Result<Vec<(usize, f64)>, EvalError> {
    let mut outputs = Vec::with_capacity(phis.len());
    for (arg, phi) in phis.iter().enumerate() {
        let Scalar::Steps(_) = phi else {
            outputs.push((arg, phi.get(0)));
            continue;
        };
        let mut seen = HashSet::new();
        for value in (0..grid.count).map(|step| phi.get(step)) {
            if seen.insert(value.to_bits()) {
                outputs.push((arg, value));
            }
            if seen.len() > MAX_VALUES_OF_PHI {
                return Err(EvalError::Execution(format!(
                    "a quantile of histogram_quantiles() has more than {MAX_VALUES_OF_PHI} values"
                )));
            }
        }
    }
    Ok(outputs)
}

/// Evaluates a φ argument and warns if it is outside of [0, 1], even if there is no histogram.
fn phi<'q>(ctx: &'q Context<'q>, arg: &'q Expr, grid: Grid) -> Result<Scalar<'q>, EvalError> {
    let phi = scalar::evaluate(ctx, arg, grid)?;
    let steps = if matches!(phi, Scalar::Constant(_)) {
        1
    } else {
        grid.count
    };
    let span = arg.without_parens().span();
    (0..steps).for_each(|step| annotate::invalid_quantile(ctx, phi.get(step), span));
    Ok(phi)
}

/// `histogram_fraction(lower, upper, vector)`.
pub(super) fn fraction<'q>(
    ctx: &'q Context<'q>,
    args: &'q [Expr],
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let function = Fraction {
        ctx,
        lower: scalar::evaluate(ctx, &args[0], grid)?,
        upper: scalar::evaluate(ctx, &args[1], grid)?,
    };
    over_histograms(ctx, &args[2], grid, function, |labels| vec![labels])
}

/// A function that computes one or more results from each histogram at each step.
trait OfHistogram {
    /// Returns the result number `output` for a classic histogram, if there is one at this step. `name` is the metric
    /// name of its series.
    fn classic(&mut self, step: usize, output: usize, buckets: &mut Vec<Bucket>, name: &str) -> Option<f64>;

    /// Returns the result number `output` for a native histogram, if there is one at this step. `name` is the metric
    /// name of its series.
    fn native(
        &mut self,
        step: usize,
        output: usize,
        histogram: &Histogram,
        name: &str,
        span: Span,
    ) -> Option<f64>;

    /// Called after all histograms have been processed.
    fn finish(&mut self, span: Span) {
        let _ = span;
    }
}

struct Fraction<'q> {
    ctx: &'q Context<'q>,
    lower: Scalar<'q>,
    upper: Scalar<'q>,
}

impl OfHistogram for Fraction<'_> {
    fn classic(&mut self, step: usize, _: usize, buckets: &mut Vec<Bucket>, _: &str) -> Option<f64> {
        Some(buckets::fraction(
            self.lower.get(step),
            self.upper.get(step),
            buckets,
        ))
    }

    fn native(
        &mut self,
        step: usize,
        _: usize,
        histogram: &Histogram,
        name: &str,
        span: Span,
    ) -> Option<f64> {
        let (value, effect) = native::fraction(self.lower.get(step), self.upper.get(step), histogram);
        if let Some(effect) = effect {
            annotate::nan_observations(self.ctx, effect, name, span);
        }
        Some(value)
    }
}

struct Quantiles<'q> {
    ctx: &'q Context<'q>,
    grid: Grid,
    phis: Vec<Scalar<'q>>,
    /// For each result, the index of its φ argument and the value of φ that the result is for. `None` stands for any
    /// value.
    outputs: Vec<(usize, Option<f64>)>,
    /// For each metric name, a summary of the bucket counts that had to be raised to be monotonic.
    forced: BTreeMap<String, ForcedMonotonicity>,
}

impl Quantiles<'_> {
    /// Returns the φ of the result `output` at this step. Returns `None` if the result is for one particular value of
    /// φ, and the φ argument has a different value at this step.
    fn phi(&self, step: usize, output: usize) -> Option<f64> {
        let (arg, only) = self.outputs[output];
        let phi = self.phis[arg].get(step);
        only.is_none_or(|only| only.to_bits() == phi.to_bits())
            .then_some(phi)
    }
}

impl OfHistogram for Quantiles<'_> {
    fn classic(&mut self, step: usize, output: usize, buckets: &mut Vec<Bucket>, name: &str) -> Option<f64> {
        let (value, forced) = buckets::quantile(self.phi(step, output)?, buckets);
        if let Some(forced) = forced {
            let time_ms = self.grid.time_ms(step);
            let forced = ForcedMonotonicity {
                min_bucket: forced.min_bucket,
                max_bucket: forced.max_bucket,
                max_difference: forced.max_difference,
                samples: 1,
                first_ms: time_ms,
                last_ms: time_ms,
            };
            match self.forced.get_mut(name) {
                Some(so_far) => so_far.merge(forced),
                None => drop(self.forced.insert(name.to_owned(), forced)),
            }
        }
        Some(value)
    }

    fn native(
        &mut self,
        step: usize,
        output: usize,
        histogram: &Histogram,
        name: &str,
        span: Span,
    ) -> Option<f64> {
        let (value, effect) = native::quantile(self.phi(step, output)?, histogram);
        if let Some(effect) = effect {
            annotate::nan_observations(self.ctx, effect, name, span);
        }
        Some(value)
    }

    fn finish(&mut self, span: Span) {
        for (name, forced) in std::mem::take(&mut self.forced) {
            forced.report(self.ctx, &name, span);
        }
    }
}

/// Assembles each classic histogram from its bucket series, and computes `function` for classic and native histograms.
/// A native histogram and classic bucket series count as the same histogram if their labels differ only in `le`.
/// `outputs` returns the labels of a histogram's results.
fn over_histograms<'q>(
    ctx: &'q Context<'q>,
    argument: &'q Expr,
    grid: Grid,
    function: impl OfHistogram + 'q,
    outputs: impl Fn(Labels) -> Vec<Labels>,
) -> Result<Vector<'q>, EvalError> {
    let span = argument.without_parens().span();
    let input = ctx.vector(argument, grid)?;
    let mut ids: HashMap<Labels, usize> = HashMap::new();
    let mut labels: Vec<Labels> = Vec::new();
    let mut last_series: Vec<usize> = Vec::new();
    let mut series = Vec::with_capacity(input.labels.len());
    for (index, set) in input.labels.iter().enumerate() {
        let bound = set.get(BUCKET).and_then(parse_bound);
        let key = match bound {
            Some(_) => set.filter(|name| name != BUCKET.as_bytes()),
            None => set.clone(),
        };
        let histogram = *ids.entry(key.clone()).or_insert_with(|| {
            labels.push(key);
            last_series.push(0);
            labels.len() - 1
        });
        last_series[histogram] = index;
        series.push((histogram, bound));
    }
    drop(ids);
    // Return the results in the order of each histogram's last input series, because a histogram is complete once that
    // series has been read.
    let mut order: Vec<usize> = (0..labels.len()).collect();
    order.sort_by_key(|histogram| last_series[*histogram]);
    let out_labels = order
        .iter()
        .flat_map(|histogram| outputs(ctx.drop_metadata(&labels[*histogram])))
        .collect::<Vec<_>>();
    let columns = Histograms {
        ctx,
        span,
        input,
        series,
        outputs: out_labels.len() / order.len().max(1),
        order: order
            .into_iter()
            .map(|histogram| (histogram, last_series[histogram]))
            .collect(),
        pending: labels.iter().map(|_| HistogramInput::default()).collect(),
        labels,
        current: HistogramInput::default(),
        function,
        next_series: 0,
        next_output: 0,
    };
    relabel(ctx, out_labels, Nameless { ctx, columns })
}

/// A bucket's bound as Go's `strconv.ParseFloat` reads it.
fn parse_bound(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    match unsigned.to_ascii_lowercase().as_str() {
        "inf" | "infinity" if text.starts_with('-') => Some(f64::NEG_INFINITY),
        "inf" | "infinity" => Some(f64::INFINITY),
        // Rust and Go accept the same decimals, but differ in the words for infinity and NaN.
        _ if unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.') => text.parse().ok(),
        "nan" if unsigned == text => Some(f64::NAN),
        _ => None,
    }
}

/// The input series of one histogram that have been read so far.
#[derive(Default)]
struct HistogramInput<'q> {
    /// Bounds and counts of a classic histogram's buckets.
    buckets: Vec<(f64, Packed<'q>)>,
    /// The native histograms. Any numbers in this series are ignored.
    native: Option<Box<Packed<'q>>>,
}

struct Histograms<'q, F> {
    ctx: &'q Context<'q>,
    span: Span,
    input: Vector<'q>,
    /// For each series of `input`: the index of its histogram, and the upper bound if the series is a classic bucket.
    series: Vec<(usize, Option<f64>)>,
    /// How many results a histogram has.
    outputs: usize,
    /// Pairs of a histogram and its last input series, sorted by that series.
    order: Vec<(usize, usize)>,
    /// For each histogram, what was read so far.
    pending: Vec<HistogramInput<'q>>,
    /// For each histogram, the labels of its series without `le`.
    labels: Vec<Labels>,
    /// The histogram whose results are currently being returned.
    current: HistogramInput<'q>,
    function: F,
    next_series: usize,
    next_output: usize,
}

impl<'q, F: OfHistogram> Histograms<'q, F> {
    /// Reads the next series of the input, with `column` as a buffer.
    fn read(&mut self, column: &mut Column<'q>) -> Result<(), EvalError> {
        self.input.next(column)?;
        let labels = &self.input.labels[self.next_series];
        match self.series[self.next_series] {
            (histogram, Some(upper_bound)) => {
                column.drop_histograms();
                let counts = Packed::of(&self.ctx.memory, column)?;
                self.pending[histogram].buckets.push((upper_bound, counts));
            }
            (histogram, None) => {
                if column.iter().next().is_some() {
                    annotate::bad_bucket_label(self.ctx, labels, labels.get(BUCKET).unwrap_or(""), self.span);
                }
                if column.may_hold_histograms() {
                    self.pending[histogram].native = Some(Box::new(Packed::of(&self.ctx.memory, column)?));
                }
            }
        }
        self.next_series += 1;
        Ok(())
    }
}

impl<'q, F: OfHistogram> Columns<'q> for Histograms<'q, F> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.clear();
        let Some((histogram, last_series)) = self.order.get(self.next_output / self.outputs).copied() else {
            return Ok(());
        };
        let output = self.next_output % self.outputs;
        self.next_output += 1;
        if output == 0 {
            while self.next_series <= last_series {
                self.read(out)?;
            }
            out.clear();
            self.current = std::mem::take(&mut self.pending[histogram]);
        }
        // Get the metric name for annotations. It is empty unless name removal is delayed, because Prometheus has
        // already dropped the name at this point.
        let name = if self.ctx.options.delayed_name_removal {
            metric_name(&self.labels[histogram])
        } else {
            ""
        };
        let HistogramInput { buckets, native } = &self.current;
        let bucket = |number: usize, count| Bucket {
            upper_bound: buckets[number].0,
            count,
        };
        let counts = || buckets.iter().map(|(_, counts)| counts.numbers());
        across(counts(), bucket, |step, buckets| {
            if native
                .as_ref()
                .is_some_and(|native| native.histogram(step).is_some())
            {
                annotate::mixed_classic_native(self.ctx, name, self.span);
            } else if let Some(value) = self.function.classic(step, output, buckets, name) {
                out.set(step, value);
            }
            self.ctx.work(buckets.len())
        })?;
        for (step, native) in native.iter().flat_map(|native| native.histograms()) {
            self.ctx.work(buckets.len())?;
            if counts().all(|counts| counts.get(step).is_none())
                && let Some(value) = self.function.native(step, output, native, name, self.span)
            {
                out.set(step, value);
            }
        }
        if self.next_output == self.order.len() * self.outputs {
            self.function.finish(self.span);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_read_as_go_reads_them() {
        assert_eq!(parse_bound("+Inf"), Some(f64::INFINITY));
        assert_eq!(parse_bound("-infinity"), Some(f64::NEG_INFINITY));
        assert_eq!(parse_bound("1e-3"), Some(0.001));
        assert_eq!(parse_bound(".5"), Some(0.5));
        assert!(parse_bound("NaN").is_some_and(f64::is_nan));
        for wrong in ["", "Hello", "1x", "+", "++1", " 1"] {
            assert_eq!(parse_bound(wrong), None, "{wrong}");
        }
    }
}
