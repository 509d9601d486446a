//! Vector operators. PromQL's engine evaluates each, with the results of its operands as the source.

use std::sync::Arc;

use quorate_promql::ast::BinaryOp;
use quorate_promql::value::{EvalOptions, MatrixSeries, SourceError, Value};
use quorate_query::source::Reservation;
use quorate_query::{SampleColumns, SelectRequest, SeriesCursor, Source, eval_instant, eval_range};
use quorate_series::number::format_number;
use quorate_series::quote::quote;
use quorate_series::{Labels, LabelsBuilder};

use super::times::Steps;
use crate::error::QueryError;
use crate::syntax::tree::{Aggregation, Binary, LabelReplace, divisor};

pub(super) const POINT_BYTES: usize = size_of::<(i64, f64)>();
/// The metric names under which the engine asks for the operands.
const NAMES: [&str; 2] = ["left", "right"];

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

struct Operands([Vec<Arc<MatrixSeries>>; 2], Option<Arc<dyn Reservation>>);

/// The reservation of a query for one of its operators, with the bytes that the query holds besides.
#[derive(Debug)]
struct Beside(Arc<dyn Reservation>, u64);

impl Reservation for Beside {
    fn reserve(&self, bytes: u64) -> Result<(), SourceError> {
        self.0.reserve(self.1 + bytes)
    }
}

struct Cursor(Arc<MatrixSeries>);

impl Source for Operands {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let is_right = request.matchers.iter().any(|matcher| matcher.value() == NAMES[1]);
        let series = self.0[usize::from(is_right)].iter();
        Ok(series
            .map(|series| Box::new(Cursor(series.clone())) as _)
            .collect())
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        self.1.clone()
    }
}

impl SeriesCursor for Cursor {
    fn labels(&self) -> &Labels {
        &self.0.labels
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        out.timestamps.extend(&self.0.timestamps_ms);
        out.values.extend(&self.0.values);
        Ok(())
    }
}

fn name_list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let quoted: Vec<_> = names.into_iter().map(|name| quote(name.as_bytes())).collect();
    format!("({})", quoted.join(","))
}

/// One evaluation of a query. Its methods take the bytes that are held besides their operands.
pub(super) struct Evaluation<'a> {
    pub(super) steps: Steps,
    pub(super) options: &'a EvalOptions<'a>,
    pub(super) reservation: Option<Arc<dyn Reservation>>,
}

impl Evaluation<'_> {
    pub(super) fn check_memory(&self, bytes: usize) -> Result<(), QueryError> {
        if bytes as u64 > self.options.max_memory_bytes {
            return Err(QueryError::out_of_memory(self.options.max_memory_bytes));
        }
        let reserved = self
            .reservation
            .as_ref()
            .map_or(Ok(()), |it| it.reserve(bytes as u64));
        reserved.map_err(|error| QueryError::Refused(error.to_string()))
    }

    pub(super) fn check_abort(&self) -> Result<(), QueryError> {
        (self.options.abort)().map_or(Ok(()), |_| Err(QueryError::Aborted))
    }

    /// A series that has one value at the steps whose times `is_present` accepts.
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
            // A value counts only at its own step.
            lookback_ms: 1,
            max_memory_bytes: self.options.max_memory_bytes - held_bytes as u64,
            delayed_name_removal: false,
            ..*self.options
        };
        let expr =
            quorate_promql::parse(query).map_err(|error| QueryError::Invalid(error.message().to_owned()))?;
        let beside = |all| Arc::new(Beside(all, held_bytes as u64)) as _;
        let source = Operands(
            operands.map(|operand| operand.into_iter().map(Arc::new).collect()),
            self.reservation.clone().map(beside),
        );
        let Steps {
            start_ms,
            step_ms,
            count,
            is_instant,
        } = self.steps;
        let evaluated = if is_instant {
            eval_instant(&expr, &source, start_ms, &options)
        } else {
            eval_range(
                &expr,
                &source,
                (start_ms, self.steps.time_ms(count - 1), step_ms),
                &options,
            )
        };
        match evaluated
            .map_err(|error| QueryError::of_engine(error, self.options.max_memory_bytes))?
            .value
        {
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
            &format!("{} {grouping} ({count}{})", it.name, NAMES[0]),
            [inner, Vec::new()],
            held_bytes,
        )
    }

    /// An operand that is a number has no series.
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
        // LogQL ignores the modifiers that PromQL would refuse.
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
            [0, 1].map(|side| numbers[side].map_or_else(|| NAMES[side].to_owned(), format_number));
        self.promql(&format!("({left}) {operator} ({right})"), operands, held_bytes)
    }

    /// Unlike PromQL's, it may leave several series with the same labels, which an aggregation then joins.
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
