//! What the engine reads from: a [`Source`] selects series, a [`SeriesCursor`] hands out one series' samples.

use std::fmt::Debug;
use std::sync::Arc;

pub use quorate_series::SampleColumns;
use quorate_series::{Labels, Matcher, Needs};
use quorate_statistics::fit::{Fit, Model};

use crate::ast::Expr;
use crate::part::{PartAnswer, PartRequest};
pub use crate::value::SourceError;
use crate::value::{EvalError, EvalOptions};

/// The approximate memory of a selected series, without its labels and its samples.
pub const CURSOR_BYTES: usize = 256;

/// Which series and which samples a selector of the query needs.
#[derive(Clone, Copy, Debug)]
pub struct SelectRequest<'a> {
    /// The oldest sample the query can use, Unix milliseconds, inclusive.
    pub start_ms: i64,
    /// The newest sample the query can use, Unix milliseconds, inclusive.
    pub end_ms: i64,
    /// A selected series must pass all of these matchers.
    pub matchers: &'a [Matcher],
    /// What the samples are for. A source may ignore the hints.
    pub hints: SelectHints<'a>,
}

/// What the samples of a selector are for.
#[derive(Clone, Copy, Debug, Default)]
pub struct SelectHints<'a> {
    /// The distance between the evaluation steps, in milliseconds, or 0 for an instant query.
    pub step_ms: i64,
    /// Length of a range selector's range, milliseconds; 0 for an instant selector.
    pub range_ms: i64,
    /// The function called on the selector, if it is an argument of one.
    pub function: Option<&'a str>,
    /// Which labels and samples the query uses.
    pub needs: Needs<'a>,
}

/// The bytes that a fit takes in an `Arc`, including the reference counts and the pointer.
pub const FIT_BYTES: usize = size_of::<Fit>() + 3 * size_of::<usize>();

/// A request to fit a model to the history of each series of an expression, for `anomaly_score` or `forecast`.
#[derive(Clone, Copy, Debug)]
pub struct FitRequest<'a> {
    /// An instant vector without `@`, whose values don't depend on the range of the query.
    pub expr: &'a Expr,
    /// The kind of model to fit.
    pub model: Model,
    /// The series, in ascending order, and without the metric's name, type and unit. If several series differ only in
    /// these labels, the largest of their values is used.
    pub series: &'a [Labels],
    /// The exclusive ends of the histories, in ascending order. Each is a point: a number of five-minute intervals
    /// since the epoch. A fit is needed for each end, and there is at least one end.
    pub ends: &'a [i64],
    /// The last step that needs a fit, Unix milliseconds.
    pub last_ms: i64,
    /// The settings of the query.
    pub options: &'a EvalOptions<'a>,
}

impl FitRequest<'_> {
    /// Returns the index in `series` of the series with these labels, ignoring the metric's name, type and unit.
    pub fn number_of(&self, labels: &Labels) -> Option<usize> {
        let labels = labels.filter(|name| !matches!(name, b"__name__" | b"__type__" | b"__unit__"));
        self.series.binary_search(&labels).ok()
    }
}

/// The fits for a [`FitRequest`], indexed first like its `ends` and then like its `series`. A fit is `None` if there is
/// too little history.
pub type Fits = Vec<Vec<Option<Arc<Fit>>>>;

/// Where a query reads its samples.
pub trait Source: Send + Sync {
    /// Returns the series that match, each once. They should be sorted by labels, because their order decides ties
    /// (`topk`), the last bits of sums, and the order of an instant vector. Samples outside the requested times do no
    /// harm.
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError>;

    /// Whether the source evaluates parts of queries, so that calling [`Source::evaluate`] is worthwhile.
    fn evaluates_parts(&self) -> bool {
        false
    }

    /// Whether all series with the same `job` and `instance` are on one shard, unless they have neither label.
    fn keeps_targets_together(&self) -> bool {
        false
    }

    /// Evaluates a part of the query with [`eval_part`](crate::eval_part) on every shard that holds series for it. The
    /// answers are in shard order, which determines the last bits of sums. Returns `None` if the engine should select
    /// the series instead.
    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let _ = request;
        Ok(None)
    }

    /// Fits series to their history, which is evaluated with [`EvalOptions::fixed_order`]. Returns `None` if the engine
    /// should compute the fits itself, for all series at once.
    fn fits(&self, request: &FitRequest<'_>) -> Result<Option<Fits>, EvalError> {
        let _ = request;
        Ok(None)
    }

    /// Returns the reservation in which an evaluation accounts for its memory, or `None` if it doesn't share memory
    /// with other evaluations.
    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        None
    }
}

/// One query's share of the memory that all queries use.
pub trait Reservation: Send + Sync + Debug {
    /// Grows the reservation to at least `bytes`. The call may block until there is room. The engine calls this method
    /// often, so it has to be cheap.
    fn reserve(&self, bytes: u64) -> Result<(), SourceError>;
}

/// What selected series take in memory before they are read.
pub fn cursors_bytes(cursors: &[Box<dyn SeriesCursor>]) -> usize {
    let each = cursors
        .iter()
        .map(|cursor| cursor.labels().as_bytes().len() + cursor.samples_bytes());
    each.sum::<usize>() + cursors.len() * CURSOR_BYTES
}

/// One selected series.
pub trait SeriesCursor: Send {
    /// The series' labels, its name included.
    fn labels(&self) -> &Labels;

    /// Returns how many series the cursor stands for. That is more than one only under [`Needs::count_only`].
    fn stands_for(&self) -> u32 {
        1
    }

    /// Returns the memory of the samples that the cursor has fetched already.
    fn samples_bytes(&self) -> usize {
        0
    }

    /// Appends the samples to `out`, which the caller has cleared, in strictly ascending time. Stale markers stay in
    /// with their exact bits. The engine ignores the reset hints of histograms, except the gauge hint. The method is
    /// called at most once, so it may free what the cursor holds.
    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_sources_own_error() {
        let error = SourceError::new(std::io::Error::other("disk"));
        assert_eq!(error.to_string(), "disk");
        assert!(error.get::<std::io::Error>().is_some());
        assert!(error.get::<std::fmt::Error>().is_none());
    }
}
