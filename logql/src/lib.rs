//! LogQL: its syntax, the stages that lines pass, and metrics from lines. It is pure, and knows no store.

#![allow(unused_variables, clippy::unused_self)]

use quorate_line::{Entry, LineBatch, LineFilter, Needs};
use quorate_promql::value::{EvalOptions, Value};
use quorate_span::Window;
use serde::{Deserialize, Serialize};

/// Why a query has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The query is wrong, or a metric query has met a line with `__error__`.
    #[error("{0}")]
    Invalid(String),
    /// It exceeds a limit, which the message names.
    #[error("{0}")]
    TooLarge(String),
    /// [`EvalOptions::abort`] has ended it.
    #[error("the query was canceled, or has timed out")]
    Aborted,
}

/// A query. It displays as Loki formats it.
#[derive(Debug, Clone)]
pub enum Query {
    /// It returns lines.
    Lines(LineQuery),
    /// It returns samples.
    Metrics(MetricQuery),
}

impl std::fmt::Display for Query {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        Ok(())
    }
}

/// Parses a query.
pub fn parse(text: &str) -> Result<Query, QueryError> {
    Err(QueryError::Aborted)
}

/// Parses a query that returns lines. Its selector may be empty or match every stream if `may_match_all`.
pub fn parse_lines(text: &str, may_match_all: bool) -> Result<LineQuery, QueryError> {
    Err(QueryError::Aborted)
}

/// A selector and its stages.
#[derive(Debug, Clone)]
pub struct LineQuery;

impl LineQuery {
    /// What the store has to check. The pipeline relies on it.
    pub fn filter(&self) -> LineFilter {
        LineFilter::All(Vec::new())
    }

    /// The whole query as a filter, for a deletion. It refuses stages that no filter can express.
    pub fn exact_filter(&self) -> Result<LineFilter, QueryError> {
        Err(QueryError::Aborted)
    }

    /// Runs its stages.
    pub fn pipeline(&self) -> Pipeline {
        Pipeline
    }
}

/// Runs stages on lines that match [`LineQuery::filter`] and have all columns.
pub struct Pipeline;

impl Pipeline {
    /// Visits the lines that pass, in their order and with their rows, until `visit` returns false.
    pub fn run(&mut self, batch: &LineBatch, visit: &mut dyn FnMut(usize, Entry) -> bool) {}
}

/// The times at which a metric query is evaluated, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Times {
    /// One time.
    Instant(i64),
    /// From the start to the end, both included.
    Range {
        /// The first time.
        start_ms: i64,
        /// No time is later.
        end_ms: i64,
        /// The distance of the times.
        step_ms: i64,
    },
}

/// A query that returns samples.
#[derive(Debug, Clone)]
pub struct MetricQuery;

impl MetricQuery {
    /// Every node makes the same plan of the same query.
    pub fn plan(&self, times: Times) -> Result<MetricPlan, QueryError> {
        Ok(MetricPlan)
    }
}

/// The range aggregations of a query, and what is done with their results.
pub struct MetricPlan;

impl MetricPlan {
    /// Each group computes a [`Partial`] of each of these.
    pub fn ranges(&self) -> &[RangePlan] {
        &[]
    }

    /// `partials` has, for each range, those of all groups.
    pub fn evaluate(
        &self,
        partials: Vec<Vec<Partial>>,
        options: &EvalOptions<'_>,
    ) -> Result<Value, QueryError> {
        Err(QueryError::Aborted)
    }
}

/// A range aggregation.
pub struct RangePlan;

impl RangePlan {
    /// The times of the lines that it needs.
    pub fn window(&self) -> Window {
        Window::ALL
    }

    /// What the store has to check.
    pub fn filter(&self) -> LineFilter {
        LineFilter::All(Vec::new())
    }

    /// The columns that it reads.
    pub fn needs(&self) -> Needs {
        Needs::ALL
    }

    /// Aggregates lines within `max_bytes` of memory.
    pub fn aggregator(&self, max_bytes: usize) -> Aggregator {
        Aggregator
    }
}

/// Aggregates the lines of one group.
pub struct Aggregator;

impl Aggregator {
    /// Adds lines that are in the window and match the filter.
    pub fn add(&mut self, batch: &LineBatch) -> Result<(), QueryError> {
        Ok(())
    }

    /// About how much memory it holds.
    pub fn memory_bytes(&self) -> usize {
        0
    }

    /// What the group responds.
    pub fn finish(self) -> Partial {
        Partial
    }
}

/// What one group knows of a range aggregation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Partial;
