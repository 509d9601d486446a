//! Splits a query into range aggregations, and evaluates the rest from their results.

use std::fmt;
use std::sync::Arc;

use quorate_promql::value::{EvalError, EvalOptions, LimitKind, MatrixSeries, Value, VectorSample};
use quorate_series::Labels;
use quorate_sorting::Order as _;

use super::engine::Engine;
use super::operators::{Evaluation, Matrix, series_bytes};
use super::partial::Partial;
use super::range::RangePlan;
use super::sampling::Enclosing;
use super::sources::{LineSource, sources};
use super::times::{Steps, Times};
use crate::error::QueryError;
use crate::syntax::tree::{Aggregation, Expr, Range, RangeOp};

/// A query that returns samples.
#[derive(Debug, Clone)]
pub struct MetricQuery(Arc<Expr>);

impl MetricQuery {
    pub(crate) fn new(expr: Expr) -> MetricQuery {
        MetricQuery(Arc::new(expr))
    }

    /// Returns queries for the lines that the sample of `series` at `time_ms` was computed from. For a ratio, these are
    /// the numerator's lines.
    pub fn sources(&self, series: &Labels, time_ms: i64) -> Vec<LineSource> {
        sources(&self.0, series, time_ms)
    }

    /// Plans the query. Every node makes the same plan for the same query.
    pub fn plan(&self, times: Times) -> Result<MetricPlan, QueryError> {
        let mut plan = MetricPlan {
            expr: self.0.clone(),
            steps: Steps::of(times)?,
            ranges: Vec::new(),
            sorts: false,
        };
        plan.add(&self.0)?;
        Ok(plan)
    }
}

impl fmt::Display for MetricQuery {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0.pretty(0))
    }
}

/// The range aggregations of a query, and what is done with their results.
#[derive(Debug)]
pub struct MetricPlan {
    expr: Arc<Expr>,
    steps: Steps,
    ranges: Vec<RangePlan>,
    /// Whether the query orders its result itself.
    sorts: bool,
}

/// Returns the range aggregation directly under a `sum`, if the two can be computed together. Each Raft group then
/// holds only the series of the sum.
fn summed_range(aggregation: &Aggregation) -> Option<&Arc<Range>> {
    match &aggregation.inner {
        Expr::Range(range) if aggregation.name == "sum" && range.op.is_additive() => Some(range),
        _ => None,
    }
}

/// Returns the range aggregation of `max(max_over_time(…))` or `min(min_over_time(…))`. For other functions, a Raft
/// group can't tell which series is the extreme, because the lines of a series may be in several groups.
fn extreme_range(aggregation: &Aggregation) -> Option<&Arc<Range>> {
    let Expr::Range(range) = &aggregation.inner else {
        return None;
    };
    let is_same = matches!(
        (aggregation.name, range.op),
        ("max", RangeOp::Max) | ("min", RangeOp::Min)
    );
    is_same.then_some(range)
}

impl MetricPlan {
    fn add(&mut self, expr: &Expr) -> Result<(), QueryError> {
        match expr {
            Expr::Number(_) | Expr::Vector(_) => {}
            Expr::Range(range) => self.add_range(range, Enclosing::Other)?,
            Expr::Aggregation(it) => {
                if let Some(range) = summed_range(it) {
                    self.add_range(range, Enclosing::Sum(&it.grouping))?;
                } else if let Some(range) = extreme_range(it) {
                    self.add_range(range, Enclosing::Extreme(&it.grouping))?;
                } else {
                    self.sorts |= it.is_sort();
                    self.add(&it.inner)?;
                }
            }
            Expr::Binary(it) => self.add(&it.left).and_then(|()| self.add(&it.right))?,
            Expr::LabelReplace(it) => self.add(&it.inner)?,
        }
        Ok(())
    }

    fn add_range(&mut self, range: &Arc<Range>, enclosing: Enclosing<'_>) -> Result<(), QueryError> {
        self.ranges.push(RangePlan::new(range, enclosing, self.steps)?);
        Ok(())
    }

    /// Returns the range aggregations. Each Raft group computes a [`Partial`] for each of them.
    pub fn ranges(&self) -> &[RangePlan] {
        &self.ranges
    }

    /// Evaluates the query. `partials` has, for each range aggregation, the partial results of all groups.
    pub fn evaluate(
        &self,
        mut partials: Vec<Vec<Partial>>,
        options: &EvalOptions<'_>,
        engine: &dyn Engine,
    ) -> Result<Value, QueryError> {
        if self.steps.count > options.max_steps {
            let limit = LimitKind::Steps;
            let max = options.max_steps;
            return Err(QueryError::TooLarge(format!(
                "{}; use a longer step",
                EvalError::Limit { limit, max }
            )));
        }
        if partials.len() != self.ranges.len() {
            return Err(QueryError::Invalid(
                "the responses of the groups don't fit the query".to_owned(),
            ));
        }
        let timestamp_ms = self.steps.start_ms;
        if let Some(value) = self.expr.constant().filter(|_| self.steps.is_instant) {
            return Ok(Value::Scalar { timestamp_ms, value });
        }
        let evaluation = Evaluation {
            steps: self.steps,
            options,
            engine,
        };
        let mut matrix = self.matrix(&self.expr, &mut partials, &evaluation, 0)?;
        if !(self.sorts && self.steps.is_instant) {
            matrix.order_by(|one, other| one.labels.cmp(&other.labels));
        }
        if !self.steps.is_instant {
            return join_equal_series(matrix).map(Value::Matrix);
        }
        let samples = matrix.into_iter().filter_map(|series| {
            let value = *series.values.first()?;
            let labels = series.labels;
            Some(VectorSample {
                labels,
                timestamp_ms,
                value,
                histogram: None,
            })
        });
        Ok(Value::Vector(samples.collect()))
    }

    /// Evaluates a subexpression. `held_bytes` is the memory of the left operands that have already been evaluated, and
    /// are kept until this result is ready.
    fn matrix(
        &self,
        expr: &Expr,
        partials: &mut [Vec<Partial>],
        evaluation: &Evaluation<'_>,
        held_bytes: usize,
    ) -> Result<Matrix, QueryError> {
        let constant = |value| {
            Ok(vec![evaluation.constant(
                Labels::empty(),
                value,
                |_| true,
                held_bytes,
            )?])
        };
        let mut of_range = |range: &Range| {
            let own = std::mem::take(&mut partials[range.number]);
            let waiting_bytes: usize = partials.iter().flatten().map(Partial::memory_bytes).sum();
            self.ranges[range.number].evaluate(own, evaluation, held_bytes + waiting_bytes)
        };
        match expr {
            Expr::Number(value) | Expr::Vector(value) => constant(*value),
            Expr::Range(range) => of_range(range),
            Expr::Aggregation(it) => match summed_range(it) {
                Some(range) => of_range(range),
                // This arm also handles a `max` or `min` that the Raft groups have already computed. The aggregation is
                // applied again here, because nodes up to 0.7.0 respond with ungrouped series.
                None => evaluation.aggregate(
                    it,
                    self.matrix(&it.inner, partials, evaluation, held_bytes)?,
                    held_bytes,
                ),
            },
            Expr::LabelReplace(it) => evaluation.replace_label(
                it,
                self.matrix(&it.inner, partials, evaluation, held_bytes)?,
                held_bytes,
            ),
            Expr::Binary(it) => {
                if let Some(value) = expr.constant() {
                    return constant(value);
                }
                let mut operands = [Vec::new(), Vec::new()];
                for (index, side) in [&it.left, &it.right].into_iter().enumerate() {
                    if side.constant().is_none() {
                        operands[index] = self.matrix(
                            side,
                            partials,
                            evaluation,
                            held_bytes + series_bytes(&operands[0]),
                        )?;
                    }
                }
                evaluation.combine(it, operands, held_bytes)
            }
        }
    }
}

/// Merges the series to which `label_replace` has given the same labels. Fails if two of them have a value at the same
/// step. `matrix` must be sorted by labels.
fn join_equal_series(mut matrix: Matrix) -> Result<Matrix, QueryError> {
    matrix.dedup_by(|later, first| {
        let are_equal = later.labels == first.labels;
        if are_equal {
            first.timestamps_ms.append(&mut later.timestamps_ms);
            first.values.append(&mut later.values);
        }
        are_equal
    });
    let ascends = |series: &MatrixSeries| series.timestamps_ms.is_sorted_by(|one, next| one < next);
    for series in matrix.iter_mut().filter(|series| !ascends(series)) {
        let mut points: Vec<_> = series
            .timestamps_ms
            .drain(..)
            .zip(series.values.drain(..))
            .collect();
        points.order_by_key(|(time_ms, _)| *time_ms);
        (series.timestamps_ms, series.values) = points.into_iter().unzip();
        if !ascends(series) {
            return Err(QueryError::Invalid(format!(
                "label_replace has given several series the labels {}; put an aggregation such as sum by (…) around it",
                series.labels
            )));
        }
    }
    Ok(matrix)
}
