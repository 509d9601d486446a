//! Metrics queries: the request, and the checked plan.

use quorate_attribute::Window;
use serde::{Deserialize, Serialize};

use super::error::MetricsError;
use super::steps::{Step, Steps};
use crate::function::{Function, MetricsProgram};
use crate::limits::MAX_EXEMPLARS;
use crate::program::Program;
use crate::traceql;

/// A query for time series. Nodes send it to each other.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MetricsQuery {
    /// TraceQL with a metrics function.
    pub text: String,
    /// The start of the time range.
    pub start_ns: u64,
    /// The end of the time range.
    pub end_ns: u64,
    /// The time at which the query was received. If `end_ns` is later, the range ends at this time instead.
    pub now_ns: u64,
    /// The time that each sample covers.
    pub step: Step,
    /// The maximum number of exemplars to return, unless the query has a hint that sets it. It is capped at
    /// [`MAX_EXEMPLARS`].
    pub exemplars: usize,
}

/// A checked metrics query.
#[derive(Debug)]
pub struct MetricsPlan {
    /// Selects the spans.
    pub(super) spans: Program,
    pub(super) program: MetricsProgram,
    pub(super) steps: Steps,
    pub(super) exemplars: usize,
}

impl MetricsPlan {
    /// Checks the text and the steps of a query.
    pub fn new(query: &MetricsQuery) -> Result<MetricsPlan, MetricsError> {
        let (spans, program) = traceql::compile_metrics(&query.text)?;
        let is_comparison = matches!(program.function, Function::Compare(_));
        // A step that hasn't ended yet is left out, because its count would be too low. `compare()` keeps that step:
        // its counts are read as proportions, and Grafana's app Traces Drilldown asks for a single step over the whole
        // range.
        let complete_ns = if is_comparison { u64::MAX } else { query.now_ns };
        let steps = Steps::new(
            query.start_ns,
            query.end_ns.min(query.now_ns),
            query.step,
            complete_ns,
        )?;
        let exemplars = if query.step == Step::Whole {
            0
        } else {
            program.exemplars.unwrap_or(query.exemplars).min(MAX_EXEMPLARS)
        };
        Ok(MetricsPlan {
            spans,
            program,
            steps,
            exemplars,
        })
    }

    /// Returns the window in which a span must start in order to be counted.
    pub(super) fn window(&self) -> Window {
        self.steps.window()
    }
}
