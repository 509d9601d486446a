//! Parts of a query that are pushed down to the shards that hold their series.
//!
//! There are three kinds of parts:
//!
//! - An expression over a single selector that processes each series independently (`rate(x[5m]) > 0`).
//! - An aggregation of such an expression, if the results of several shards can be merged (`sum by (job) (rate(x[5m]))`).
//!   If each target is on one shard, the aggregation may also be over a join within targets (`sum(x / y)`).
//! - An `absent_over_time` of a selector, or of a subquery of such an expression. A shard answers with the steps at
//!   which it has a sample, so that a shard that is left out of a partial response counts as empty.
//!
//! A [`Source`] with several shards may evaluate a part on each of them with [`eval_part`]. The engine merges the
//! answers, and the result is the same as if it had read all series itself.
//!
//! [`Source`]: crate::Source
//! [`eval_part`]: crate::eval_part

use std::fmt;
use std::sync::Arc;

use quorate_series::{Histogram, Labels};

use crate::ast::Expr;
use crate::value::{Abort, Annotation, EvalStats};

/// A request to evaluate a part of a query at certain times.
#[derive(Clone, Copy)]
pub struct PartRequest<'a> {
    /// The whole query. Positions and `start()` in the part refer to it.
    pub query: &'a Expr,
    /// The expression of the part.
    pub expr: &'a Expr,
    /// Whether the part joins the series of several selectors.
    pub has_join: bool,
    /// Whether the part is a call of `absent_over_time`.
    pub is_absence: bool,
    /// As [`EvalOptions::abort`](crate::EvalOptions::abort).
    pub abort: &'a (dyn Fn() -> Option<Abort> + Sync),
    /// The rest of the request, which is the same in every process that parses the query.
    pub spec: PartSpec,
}

impl fmt::Debug for PartRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartRequest")
            .field("expr", &self.expr)
            .field("spec", &self.spec)
            .finish_non_exhaustive()
    }
}

/// Identifies a part of a query, its steps, and the settings that it inherits from the whole evaluation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PartSpec {
    /// The index of the part's expression in a pre-order traversal of the query, counted from 0. Operands are in the
    /// order of [`Expr::children`].
    pub expression: u32,
    /// Whether the part's result is read only by an enclosing `topk`, `bottomk`, `limitk` or `absent`. Samples that
    /// can't change the result of that enclosing expression may then be left out.
    pub may_prune: bool,
    /// The first and the last step of the whole query, in Unix milliseconds, and the distance between its steps, in
    /// milliseconds.
    pub query_times: (i64, i64, i64),
    /// First step of the part, Unix milliseconds.
    pub start_ms: i64,
    /// Distance of the part's steps, milliseconds.
    pub step_ms: i64,
    /// How many steps.
    pub steps: u32,
    /// As [`EvalOptions::lookback_ms`](crate::EvalOptions::lookback_ms).
    pub lookback_ms: i64,
    /// As [`EvalOptions::default_subquery_step_ms`](crate::EvalOptions::default_subquery_step_ms).
    pub default_subquery_step_ms: i64,
    /// As [`EvalOptions::delayed_name_removal`](crate::EvalOptions::delayed_name_removal).
    pub delayed_name_removal: bool,
    /// As [`EvalOptions::use_start_timestamps`](crate::EvalOptions::use_start_timestamps).
    pub use_start_timestamps: bool,
    /// As [`EvalOptions::max_samples`](crate::EvalOptions::max_samples).
    pub max_samples: u64,
    /// As [`EvalOptions::max_memory_bytes`](crate::EvalOptions::max_memory_bytes).
    pub max_memory_bytes: u64,
    /// As [`EvalOptions::max_steps`](crate::EvalOptions::max_steps).
    pub max_steps: u64,
}

/// A series of a part's result. If the part is an aggregation, this is one shard's partial state of one of its groups.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct PartSeries {
    /// The labels of the series or the group.
    pub labels: Labels,
    /// Whether the series loses the metric's name, type and unit in the final result. Until then they are among the
    /// labels.
    pub loses_metadata: bool,
    /// The steps with a sample, ascending.
    pub steps: Vec<u32>,
    /// Columns with one number for each of `steps`. A series of samples has one column. A group has one for each number
    /// in the state of its aggregation.
    pub columns: Vec<Vec<f64>>,
    /// Samples that are histograms: the index in `steps`, ascending, and the histogram.
    pub histograms: Vec<(u32, Arc<Histogram>)>,
}

/// The information that follows the series in a part's answer.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct PartEnd {
    /// The metric name, type and unit of the series that were read. This is set only if the part has read series and
    /// drops these labels. If shards report different labels here, the querying node discards their answers and
    /// evaluates the part itself.
    pub metadata: Option<Labels>,
    /// As [`Evaluated::warnings`](crate::Evaluated::warnings).
    pub warnings: Vec<Annotation>,
    /// As [`Evaluated::infos`](crate::Evaluated::infos).
    pub infos: Vec<Annotation>,
    /// The cost of the evaluation.
    pub stats: EvalStats,
}

/// A part's result on one shard.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct PartAnswer {
    /// The series, in any order.
    pub series: Vec<PartSeries>,
    /// The metadata, annotations and statistics that follow the series.
    pub end: PartEnd,
}
