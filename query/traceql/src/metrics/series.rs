//! Merges partial results, and makes series of them.

use std::cmp::Reverse;

use quorate_attribute::{Text, ValueRef};
use quorate_sorting::Order as _;
use quorate_span::{Field, TraceId};

use super::compare;
use super::error::MetricsError;
use super::plan::MetricsPlan;
use super::table::{BUCKETS, Candidate, Cell, CellKey, LabelValue, PartialMetrics, Table, Tally};
use crate::function::{Function, SampleFilter};
use crate::limits::{MAX_METRICS_BYTES, MAX_SAMPLES, MAX_SERIES};
use crate::property::Property;

/// Tempo's labels for the name of a function, the upper bound of a bucket, and a quantile.
const NAME_LABEL: &str = "__name__";
const BUCKET_LABEL: &str = "__bucket";
const QUANTILE_LABEL: &str = "p";
/// The approximate memory of a series without its values. Its label texts aren't included, because it shares them with
/// its group.
const SERIES_BYTES: usize = 320;

/// The result of a metrics query.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct MetricsResult {
    /// The series, sorted by the number of their labels, and then by the labels.
    pub series: Vec<Series>,
    /// How many spans the query has selected.
    pub matched_spans: u64,
    /// The reasons why the series may not be exact, if there are any.
    pub warnings: Vec<String>,
}

/// A time series with at least one sample.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    /// The names and values of the series' labels.
    pub labels: Vec<(Text, LabelValue)>,
    /// The end of each step that has a value, in nanoseconds, with that value. The oldest is first.
    pub samples: Vec<(u64, f64)>,
    /// The exemplars, the oldest first.
    pub exemplars: Vec<Exemplar>,
}

/// One of the spans that a sample was computed from.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Exemplar {
    /// The trace of the span.
    pub trace_id: TraceId,
    /// The start of the span, in nanoseconds.
    pub start_ns: u64,
    /// The span's operand, or the sample's value if the series counts spans.
    pub value: f64,
}

/// A series with one value for every step. NaN means that the step has no sample.
struct Row {
    labels: Vec<(Text, LabelValue)>,
    values: Vec<f64>,
    exemplars: Vec<Candidate>,
}

/// Estimates the peak memory of [`finish`].
pub fn finishing_bytes(plan: &MetricsPlan, partials: &[PartialMetrics]) -> usize {
    let rows = partials.iter().map(|partial| match &plan.program.function {
        Function::Histogram => partial.cells.len().min(partial.groups.len() * BUCKETS),
        Function::Quantiles(quantiles) => partial.groups.len() * quantiles.len(),
        _ => partial.groups.len(),
    });
    let row_bytes = (rows.sum::<usize>() * row_bytes(plan)).min(MAX_METRICS_BYTES);
    partials.iter().map(PartialMetrics::memory_bytes).sum::<usize>() + row_bytes
}

fn row_bytes(plan: &MetricsPlan) -> usize {
    SERIES_BYTES + plan.steps.count as usize * size_of::<f64>()
}

/// Computes the result of a query from the partial results of its sources. No trace may be in more than one source.
pub fn finish(plan: &MetricsPlan, partials: Vec<PartialMetrics>) -> Result<MetricsResult, MetricsError> {
    let mut table = Table::new(plan);
    let program = &plan.program;
    // As in Tempo, an ungrouped count or rate returns a series of zeros if no span matches.
    if program.by.is_empty() && matches!(program.function, Function::Rate | Function::Count) {
        table.group(&[]);
    }
    for partial in partials {
        if !partial.fits(plan) {
            return Err(MetricsError::Mismatch);
        }
        table.merge(partial, |_| true);
        if let Function::Compare(compare) = &program.function
            && table.check_memory().is_err()
        {
            compare::prune(&mut table, compare.top);
        }
        table.check_memory()?;
    }
    if let Function::Compare(compare) = &program.function {
        compare::keep_frequent(&mut table, compare.top);
    }
    let merged = table.take();
    let tally = merged.tally;
    let mut rows = rows(plan, merged)?;
    rows.sort_unstable_by(|left, right| {
        (left.labels.len(), &left.labels).cmp(&(right.labels.len(), &right.labels))
    });
    for filter in &program.sample_filters {
        apply(*filter, &mut rows, plan.steps.count as usize);
    }
    let mut all = Vec::new();
    let mut samples = 0;
    for series in rows.into_iter().filter_map(|row| series(plan, row)) {
        samples += series.samples.len();
        all.push(series);
        if all.len() > MAX_SERIES {
            return Err(MetricsError::Series);
        }
        if samples > MAX_SAMPLES {
            return Err(MetricsError::Samples);
        }
    }
    Ok(MetricsResult {
        series: all,
        matched_spans: tally.matched_spans,
        warnings: warnings(tally),
    })
}

fn warnings(tally: Tally) -> Vec<String> {
    let Tally {
        truncated_traces: traces,
        without_bucket,
        ..
    } = tally;
    let warnings = [
        (traces > 0).then(|| format!("{traces} of the traces were too large: only their first spans were counted")),
        (without_bucket > 0).then(|| format!("{without_bucket} of the values were left out: only integers and durations from 2 on have buckets")),
        tally.is_pruned.then(|| {
            "compare() met too many distinct values: the counts of rare ones may be too low; narrow the query or the time range"
                .to_owned()
        }),
    ];
    warnings.into_iter().flatten().collect()
}

/// Returns the number by which operands are divided: 1e9 to convert nanoseconds to seconds, or else 1. As in Tempo,
/// functions with buckets convert every duration, and the other functions only the span's own `duration`.
fn unit(plan: &MetricsPlan) -> f64 {
    let is_in_seconds = match &plan.program.operand {
        Some(operand) if plan.program.function.has_buckets() => operand.is_duration(),
        Some(Property::Stored(fields)) => fields[..] == [Field::Duration],
        _ => false,
    };
    if is_in_seconds { 1e9 } else { 1.0 }
}

fn labels(plan: &MetricsPlan, group: &[LabelValue]) -> Vec<(Text, LabelValue)> {
    let program = &plan.program;
    if matches!(program.function, Function::Compare(_)) {
        return compare::labels(group);
    }
    if program.by.is_empty() && !program.function.has_buckets() {
        return vec![(NAME_LABEL.into(), LabelValue::Text(program.name.clone()))];
    }
    let names = program.by.iter().map(|(name, _)| name.clone());
    let labels = names.zip(group.iter().cloned());
    labels.filter(|(_, value)| *value != LabelValue::Nil).collect()
}

fn rows(plan: &MetricsPlan, mut merged: PartialMetrics) -> Result<Vec<Row>, MetricsError> {
    let function = &plan.program.function;
    let steps = plan.steps.count as usize;
    let max_rows = MAX_METRICS_BYTES / row_bytes(plan);
    merged.cells.sort_unstable_by_key(|(cell_key, _)| *cell_key);
    let quantiles = match function {
        Function::Quantiles(quantiles) => &quantiles[..],
        _ => &[],
    };
    let overall = quantiles_of_all(quantiles, &merged.cells);
    let mut rows = Vec::new();
    let mut rest = &merged.cells[..];
    for (number, group) in (0..).zip(&merged.groups) {
        let cells;
        (cells, rest) = rest.split_at(rest.partition_point(|(cell_key, _)| cell_key.group == number));
        let labels = labels(plan, group);
        // Adds a series with an optional extra label. `belongs` selects which of the group's exemplars the series gets.
        let mut push = |label: Option<(&str, f64)>, values, belongs: &dyn Fn(&Candidate) -> bool| {
            let label = label.map(|(name, value)| (name.into(), LabelValue::Float(value.to_bits())));
            let exemplars = merged.exemplars.iter().copied();
            rows.push(Row {
                labels: labels.iter().cloned().chain(label).collect(),
                values,
                exemplars: exemplars
                    .filter(|one| one.cell_key.group == number && belongs(one))
                    .collect(),
            });
            if rows.len() > max_rows {
                Err(MetricsError::Memory)
            } else {
                Ok(())
            }
        };
        match function {
            Function::Histogram => {
                let used = cells
                    .iter()
                    .fold(0u64, |used, (cell_key, _)| used | (1 << cell_key.bucket));
                for bucket in (0..BUCKETS as u8).filter(|bucket| used & (1 << bucket) != 0) {
                    let label = (BUCKET_LABEL, 2f64.powi(bucket.into()) / unit(plan));
                    let values = values(
                        plan,
                        cells.iter().filter(|(cell_key, _)| cell_key.bucket == bucket),
                    );
                    push(Some(label), values, &|one| one.cell_key.bucket == bucket)?;
                }
            }
            Function::Quantiles(_) => {
                for (at, &wanted) in quantiles.iter().enumerate() {
                    let mut values = vec![0.0; steps];
                    for step in cells.chunk_by(|left, right| left.0.step == right.0.step) {
                        let buckets = step.iter().map(|(cell_key, cell)| (cell_key.bucket, cell.spans));
                        values[usize::from(step[0].0.step)] = quantile(wanted, buckets) / unit(plan);
                    }
                    push(Some((QUANTILE_LABEL, wanted)), values, &|one| {
                        nearest(&overall, one.value) == Some(at)
                    })?;
                }
            }
            _ => push(None, values(plan, cells.iter()), &|_| true)?,
        }
    }
    Ok(rows)
}

/// Computes a series' value at each step from its cells. A step without spans has no cell. Its value is NaN for `min`,
/// `max`, `sum` and `avg`, and 0 for the functions that count.
fn values<'a>(plan: &MetricsPlan, cells: impl Iterator<Item = &'a (CellKey, Cell)>) -> Vec<f64> {
    let function = &plan.program.function;
    let is_of_operands = matches!(
        function,
        Function::Min | Function::Max | Function::Sum | Function::Avg
    );
    let mut values = vec![if is_of_operands { f64::NAN } else { 0.0 }; plan.steps.count as usize];
    for (cell_key, cell) in cells {
        let spans = cell.spans as f64;
        values[usize::from(cell_key.step)] = match function {
            Function::Rate => spans / (plan.steps.step_ns as f64 / 1e9),
            Function::Avg => cell.value / spans / unit(plan),
            _ if is_of_operands => cell.value / unit(plan),
            _ => spans,
        };
    }
    values
}

/// Estimates a quantile from the non-empty buckets, in ascending order. As in Tempo, the exponent is interpolated
/// between the quantile's bucket and the previous non-empty bucket, however far apart they are.
fn quantile(quantile: f64, buckets: impl Iterator<Item = (u8, u64)> + Clone) -> f64 {
    let all: u64 = buckets.clone().map(|(_, spans)| spans).sum();
    let mut rank = ((quantile * all as f64).ceil() as u64).max(1);
    let mut previous = None;
    for (bucket, spans) in buckets {
        let upper = f64::from(bucket);
        if rank <= spans {
            let lower = previous.unwrap_or(upper - 1.0);
            return (lower + (upper - lower) * (rank as f64 / spans as f64)).exp2();
        }
        rank -= spans;
        previous = Some(upper);
    }
    0.0
}

/// Returns the quantiles over all groups and steps. An exemplar is attached to the series of the quantile that is
/// nearest to its value.
fn quantiles_of_all(quantiles: &[f64], cells: &[(CellKey, Cell)]) -> Vec<f64> {
    let mut spans = [0; BUCKETS];
    for (cell_key, cell) in cells {
        spans[usize::from(cell_key.bucket)] += cell.spans;
    }
    let buckets = (0..BUCKETS as u8).zip(spans).filter(|(_, spans)| *spans > 0);
    quantiles
        .iter()
        .map(|wanted| quantile(*wanted, buckets.clone()))
        .collect()
}

fn nearest(values: &[f64], value: f64) -> Option<usize> {
    let distance = |at: &usize| (values[*at] - value).abs();
    (0..values.len()).min_by(|left, right| distance(left).total_cmp(&distance(right)))
}

/// Returns the key that breaks ties between series with the same value. As in Tempo, the series with the smallest key
/// counts as the greatest. Non-empty strings have the largest keys, in alphabetical order. The keys of the other values
/// are in descending order of their type and then of their bits.
fn tie_key((name, value): &(Text, LabelValue)) -> (&str, &str, Reverse<(u8, u64)>) {
    let (text, kind, bits) = match value {
        LabelValue::Nil => ("", 0, 0),
        LabelValue::Int(number) => ("", 1, number.cast_unsigned()),
        LabelValue::Float(bits) => ("", 2, *bits),
        LabelValue::Text(text) => (&**text, 3, 0),
        LabelValue::Bool(value) => ("", 4, u64::from(*value)),
    };
    (text, name, Reverse((kind, bits)))
}

fn apply(filter: SampleFilter, rows: &mut [Row], steps: usize) {
    let (count, is_top) = match filter {
        SampleFilter::Top(count) => (count, true),
        SampleFilter::Bottom(count) => (count, false),
        SampleFilter::Compare(comparison, bound) => {
            for value in rows.iter_mut().flat_map(|row| &mut row.values) {
                if !comparison.holds(ValueRef::Float(*value), ValueRef::Float(bound)) {
                    *value = f64::NAN;
                }
            }
            return;
        }
    };
    let mut order = Vec::from_iter(0..rows.len());
    let keys = |row: &usize| rows[*row].labels.iter().map(tie_key);
    order.order_by(|left, right| keys(left).cmp(keys(right)));
    let mut ranks = vec![0; rows.len()];
    order
        .into_iter()
        .enumerate()
        .for_each(|(rank, row)| ranks[row] = rank);
    for step in 0..steps {
        let samples = rows.iter().map(|row| row.values[step]).enumerate();
        let mut samples = Vec::from_iter(samples.filter(|(_, value)| !value.is_nan()));
        if samples.len() > count {
            samples.select_nth_unstable_by(count, |left, right| {
                let descending = right
                    .1
                    .total_cmp(&left.1)
                    .then(ranks[left.0].cmp(&ranks[right.0]));
                if is_top { descending } else { descending.reverse() }
            });
            samples[count..]
                .iter()
                .for_each(|(row, _)| rows[*row].values[step] = f64::NAN);
        }
    }
}

fn series(plan: &MetricsPlan, row: Row) -> Option<Series> {
    let samples = row.values.iter().enumerate().filter(|(_, value)| !value.is_nan());
    let samples = Vec::from_iter(samples.map(|(step, value)| (plan.steps.end_ns(step), *value)));
    let is_count = matches!(
        plan.program.function,
        Function::Rate | Function::Count | Function::Histogram | Function::Compare(_)
    );
    let exemplars = row.exemplars.iter().filter_map(|span| {
        let sample = row.values[usize::from(span.cell_key.step)];
        (!sample.is_nan()).then_some(Exemplar {
            trace_id: span.trace_id,
            start_ns: span.start_ns,
            value: if is_count { sample } else { span.value / unit(plan) },
        })
    });
    let exemplars = exemplars.collect();
    (!samples.is_empty()).then_some(Series {
        labels: row.labels,
        samples,
        exemplars,
    })
}
