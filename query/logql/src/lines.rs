//! Queries that return lines.

use std::fmt;
use std::sync::Arc;

use quorate_line::{Entry, LineBatch, LineFilter};

use crate::error::QueryError;
use crate::push_down;
use crate::stages::{Runner, Stop};
use crate::syntax::tree::{Selection, Stage, compare_first};

/// A selector and its stages.
#[derive(Debug, Clone)]
pub struct LineQuery {
    selection: Selection,
    filter: LineFilter,
    /// The stages that still have to run after the store has applied the filter.
    stages: Arc<[Stage]>,
}

impl LineQuery {
    pub(crate) fn new(selection: Selection) -> Result<LineQuery, QueryError> {
        let (filter, mut stages) = push_down::split(&selection)?;
        compare_first(&mut stages);
        let stages = stages.into();
        Ok(LineQuery {
            selection,
            filter,
            stages,
        })
    }

    /// Returns the filter that the store has to check. The pipeline assumes that its lines have passed it.
    pub fn filter(&self) -> LineFilter {
        self.filter.clone()
    }

    /// Returns the whole query as a filter, for a deletion. Fails if the query has stages that no filter can express.
    pub fn exact_filter(&self) -> Result<LineFilter, QueryError> {
        push_down::exact(&self.selection)
    }

    pub(crate) fn stages(&self) -> Arc<[Stage]> {
        self.stages.clone()
    }

    /// Returns a pipeline that runs the query's stages.
    pub fn pipeline(&self) -> Pipeline {
        Pipeline {
            stages: self.stages.clone(),
            runner: Runner::new(None),
        }
    }
}

impl fmt::Display for LineQuery {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.selection.pretty(0))
    }
}

/// Runs stages on lines that match [`LineQuery::filter`]. The lines must have been read with all their columns.
pub struct Pipeline {
    stages: Arc<[Stage]>,
    runner: Runner,
}

impl Pipeline {
    /// Sets the callback for cancellation. Once `stop` returns true, slow stages skip their lines, so the caller has to
    /// discard the result.
    #[must_use]
    pub fn stopping(mut self, stop: Stop) -> Self {
        self.runner.stop = Some(stop);
        self
    }

    /// Calls `visit` with the row number and the entry of each line that passes the stages, in order, until `visit`
    /// returns false.
    pub fn run(&mut self, batch: &LineBatch, visit: &mut dyn FnMut(usize, Entry) -> bool) {
        for (row, time_ns) in batch.times_ns.iter().enumerate() {
            if let Some(text) = self.runner.run(&self.stages, batch, row)
                && !visit(row, self.runner.row.entry(*time_ns, text.into_owned()))
            {
                return;
            }
        }
    }
}
