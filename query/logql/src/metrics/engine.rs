//! The interface through which a metric query uses PromQL's engine. Crates that only parse LogQL, such as `alerting`,
//! don't need an engine.

use quorate_promql::ast::Expr;
use quorate_promql::value::{EvalError, EvalOptions, MatrixSeries, SourceError, Value};

use super::times::Times;

/// The metric names by which an [`Operation`] selects its operands.
pub const OPERANDS: [&str; 2] = ["left", "right"];

/// One vector operator.
pub struct Operation<'a> {
    /// The operator in PromQL.
    pub expr: &'a Expr,
    /// The series of each of the [`OPERANDS`].
    pub operands: [Vec<MatrixSeries>; 2],
    /// The times at which the operator is evaluated.
    pub times: Times,
    /// The limits of the evaluation.
    pub options: &'a EvalOptions<'a>,
    /// The memory that the query holds outside of this operator.
    pub held_bytes: u64,
}

/// Computes what LogQL shares with PromQL, for one query.
pub trait Engine {
    /// Grows the query's memory reservation to at least `bytes`. The call may block until the node has enough free
    /// memory.
    fn reserve(&self, bytes: u64) -> Result<(), SourceError>;

    /// Evaluates an operator.
    fn evaluate(&self, operation: Operation<'_>) -> Result<Value, EvalError>;

    /// Returns the φ-quantile of `values`, and reorders them.
    fn quantile(&self, phi: f64, values: &mut [f64]) -> f64;
}
