//! Decides which traces to suggest tags from, for queries that a filter on single spans can't express.

use quorate_span::{Filter, Span};

use crate::error::QueryError;
use crate::evaluate::Trace;
use crate::overview::summarize;
use crate::program::Stage;
use crate::{necessary, traceql};

/// The first `{ … }` of a query, which selects the traces that tags are suggested from.
#[derive(Debug)]
pub struct TagTraces(Stage);

impl TagTraces {
    /// Parses a query. Returns `None` if [`tag_filter`](crate::tag_filter) already matches exactly the right spans, so
    /// that no traces have to be checked.
    pub fn new(traceql: &str) -> Result<Option<TagTraces>, QueryError> {
        let mut stage = traceql::compile(traceql)?.stage;
        while let Stage::Pipeline(stages) = &mut stage
            && !stages.is_empty()
        {
            stage = stages.swap_remove(0);
        }
        let is_inexact = matches!(&stage, Stage::Spans(condition) if necessary::exact(condition).is_err());
        Ok(is_inexact.then_some(TagTraces(stage)))
    }

    /// Returns a filter that at least one span of every matching trace matches.
    pub fn filter(&self) -> Filter {
        necessary::filter(&self.0)
    }

    /// Whether the `{ … }` selects any span of this trace.
    pub fn matches(&self, spans: &[Span]) -> bool {
        !Trace::new(spans, &summarize(spans)).evaluate(&self.0).is_empty()
    }
}
