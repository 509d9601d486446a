//! Vector operators. PromQL's engine evaluates them, and reads the results of their operands as its data source.

use quorate_promql::ast::BinaryOp;
use quorate_promql::value::{EvalOptions, MatrixSeries, Value};
use quorate_series::number::format_number;
use quorate_series::quote::quote;
use quorate_series::{Labels, LabelsBuilder};

use super::engine::{Engine, OPERANDS, Operation};
use super::times::{Steps, Times};
use crate::error::QueryError;
use crate::syntax::tree::{Aggregation, Binary, LabelReplace, divisor};

pub(super) const POINT_BYTES: usize = size_of::<(i64, f64)>();

pub(super) type Matrix = Vec<MatrixSeries>;

pub(super) fn empty_series(labels: Labels) -> MatrixSeries {
    MatrixSeries {
        labels,
        timestamps_ms: Vec::new(),
        values: Vec::new(),
        histograms: Vec::new(),
    }
}

pub(super) fn series_bytes(matrix: &[MatrixSeries]) -> usize {
    let each = matrix
        .iter()
        .map(|series| series.labels.as_bytes().len() + series.values.len() * POINT_BYTES);
    size_of_val(matrix) + each.sum::<usize>()
}

fn name_list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let quoted: Vec<_> = names.into_iter().map(|name| quote(name.as_bytes())).collect();
    format!("({})", quoted.join(","))
}

/// One evaluation of a query. The argument `held_bytes` of its methods is the memory that the query holds in addition
/// to the method's operands.
pub(super) struct Evaluation<'a> {
    pub(super) steps: Steps,
    pub(super) options: &'a EvalOptions<'a>,
    pub(super) engine: &'a dyn Engine,
}

impl Evaluation<'_> {
    pub(super) fn check_memory(&self, bytes: usize) -> Result<(), QueryError> {
        if bytes as u64 > self.options.max_memory_bytes {
            return Err(QueryError::out_of_memory(self.options.max_memory_bytes));
        }
        let reserved = self.engine.reserve(bytes as u64);
        reserved.map_err(|error| QueryError::Refused(error.to_string()))
    }

    pub(super) fn check_abort(&self) -> Result<(), QueryError> {
        (self.options.abort)().map_or(Ok(()), |_| Err(QueryError::Aborted))
    }

    /// Returns a series that has `value` at each step whose time `is_present` accepts.
    pub(super) fn constant(
        &self,
        labels: Labels,
        value: f64,
        is_present: impl Fn(i64) -> bool,
        held_bytes: usize,
    ) -> Result<MatrixSeries, QueryError> {
        self.check_memory(
            held_bytes.saturating_add((self.steps.count as usize).saturating_mul(POINT_BYTES)),
        )?;
        let mut series = empty_series(labels);
        let times_ms = (0..self.steps.count).map(|step| self.steps.time_ms(step));
        series.timestamps_ms = times_ms.filter(|time_ms| is_present(*time_ms)).collect();
        series.values = vec![value; series.timestamps_ms.len()];
        Ok(series)
    }

    fn promql(&self, query: &str, operands: [Matrix; 2], held_bytes: usize) -> Result<Matrix, QueryError> {
        let held_bytes = held_bytes
            + operands
                .iter()
                .map(|operand| series_bytes(operand))
                .sum::<usize>();
        self.check_memory(held_bytes)?;
        let options = EvalOptions {
            // Use the shortest lookback, so that a value is visible only at its own step.
            lookback_ms: 1,
            max_memory_bytes: self.options.max_memory_bytes - held_bytes as u64,
            delayed_name_removal: false,
            ..*self.options
        };
        let expr =
            quorate_promql::parse(query).map_err(|error| QueryError::Invalid(error.message().to_owned()))?;
        let Steps {
            start_ms,
            step_ms,
            count,
            is_instant,
        } = self.steps;
        let times = if is_instant {
            Times::Instant(start_ms)
        } else {
            Times::Range {
                start_ms,
                end_ms: self.steps.time_ms(count - 1),
                step_ms,
            }
        };
        let evaluated = self.engine.evaluate(Operation {
            expr: &expr,
            operands,
            times,
            options: &options,
            held_bytes: held_bytes as u64,
        });
        match evaluated.map_err(|error| QueryError::of_engine(error, self.options.max_memory_bytes))? {
            Value::Matrix(matrix) => Ok(matrix),
            Value::Vector(samples) => {
                let series = samples.into_iter().map(|sample| MatrixSeries {
                    timestamps_ms: vec![start_ms],
                    values: vec![sample.value],
                    ..empty_series(sample.labels)
                });
                Ok(series.collect())
            }
            Value::Scalar { .. } | Value::String { .. } => {
                Err(QueryError::Invalid("expected a vector".to_owned()))
            }
        }
    }

    pub(super) fn aggregate(
        &self,
        it: &Aggregation,
        inner: Matrix,
        held_bytes: usize,
    ) -> Result<Matrix, QueryError> {
        let keyword = if it.grouping.is_without { "without" } else { "by" };
        let grouping = if it.is_sort() {
            String::new()
        } else {
            format!("{keyword} {}", name_list(&it.grouping.names))
        };
        let count = it.count.map(|count| format!("{count},")).unwrap_or_default();
        self.promql(
            &format!("{} {grouping} ({count}{})", it.name, OPERANDS[0]),
            [inner, Vec::new()],
            held_bytes,
        )
    }

    /// Applies a binary operator. For an operand that is a number, the matrix is empty.
    pub(super) fn combine(
        &self,
        it: &Binary,
        mut operands: [Matrix; 2],
        held_bytes: usize,
    ) -> Result<Matrix, QueryError> {
        let mut numbers = [it.left.constant(), it.right.constant()];
        if it.op == BinaryOp::Div {
            let values = operands[1].iter_mut().flat_map(|series| &mut series.values);
            values
                .chain(&mut numbers[1])
                .for_each(|value| *value = divisor(*value));
        }
        // LogQL ignores modifiers that don't apply to the operator, whereas PromQL refuses them. So leave them out.
        let mut operator = it.op.as_str().to_owned();
        if it.returns_bool && it.op.is_comparison() {
            operator += " bool";
        }
        if let Some(matching) = it.matching.as_ref().filter(|_| numbers == [None, None]) {
            operator += &format!(" {} {}", matching.keyword, name_list(&matching.names));
            if let Some((side, names)) = matching.group.as_ref().filter(|_| !it.op.is_set()) {
                let copied = names
                    .iter()
                    .filter(|name| matching.keyword != "on" || !matching.names.contains(name));
                operator += &format!(" {side} {}", name_list(copied));
            }
        }
        let [left, right] =
            [0, 1].map(|side| numbers[side].map_or_else(|| OPERANDS[side].to_owned(), format_number));
        self.promql(&format!("({left}) {operator} ({right})"), operands, held_bytes)
    }

    /// Applies `label_replace`. Unlike in PromQL, the result may have several series with the same labels. An enclosing
    /// aggregation, or the last step of the query, merges them.
    pub(super) fn replace_label(
        &self,
        it: &LabelReplace,
        mut inner: Matrix,
        held_bytes: usize,
    ) -> Result<Matrix, QueryError> {
        let [destination, template, source, _] = &it.arguments;
        let mut bytes = held_bytes + series_bytes(&inner);
        let references = template.matches('$').count();
        for series in &mut inner {
            self.check_abort()?;
            let old = series.labels.get(source).unwrap_or("");
            self.check_memory(bytes + references * old.len())?;
            if let Some(value) = it.replacement.of(old) {
                bytes += destination.len() + value.len();
                series.labels = LabelsBuilder::from(&series.labels)
                    .set(destination, &value)
                    .build();
            }
        }
        Ok(inner)
    }
}
