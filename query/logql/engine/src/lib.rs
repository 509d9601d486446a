//! Evaluates the vector operators of LogQL with PromQL's engine. The engine reads the already computed operands as if
//! they were stored series.

use std::sync::Arc;

use quorate_logql::{Engine, OPERANDS, Operation, Times};
use quorate_promql::value::{EvalError, MatrixSeries, SourceError, Value};
use quorate_query::source::Reservation;
use quorate_query::{SampleColumns, SelectRequest, SeriesCursor, Source, eval_instant, eval_range};
use quorate_series::Labels;

/// The engine of one query. It holds the query's memory reservation, which grows as the query needs more memory.
#[derive(Debug, Default)]
pub struct PromQlEngine(pub Option<Arc<dyn Reservation>>);

impl Engine for PromQlEngine {
    fn reserve(&self, bytes: u64) -> Result<(), SourceError> {
        self.0.as_ref().map_or(Ok(()), |all| all.reserve(bytes))
    }

    fn evaluate(&self, operation: Operation<'_>) -> Result<Value, EvalError> {
        let Operation {
            expr,
            operands,
            times,
            options,
            held_bytes,
        } = operation;
        let source = Operands(
            operands.map(|operand| operand.into_iter().map(Arc::new).collect()),
            self.0.clone().map(|all| Arc::new(Beside(all, held_bytes)) as _),
        );
        let evaluated = match times {
            Times::Instant(time_ms) => eval_instant(expr, &source, time_ms, options),
            Times::Range {
                start_ms,
                end_ms,
                step_ms,
            } => eval_range(expr, &source, (start_ms, end_ms, step_ms), options),
        };
        Ok(evaluated?.value)
    }

    fn quantile(&self, phi: f64, values: &mut [f64]) -> f64 {
        quorate_query::eval::quantile(phi, values)
    }
}

struct Operands([Vec<Arc<MatrixSeries>>; 2], Option<Arc<dyn Reservation>>);

/// The query's memory reservation, as one operator sees it. The second field is the number of bytes that the query
/// holds outside of the operator, and is added to every amount that the operator reserves.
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
        let is_right = request
            .matchers
            .iter()
            .any(|matcher| matcher.value() == OPERANDS[1]);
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
