//! Queries that return lines.

use std::fmt;
use std::sync::Arc;

use quorate_line::{Entry, LineBatch, LineFilter};

use crate::error::QueryError;
use crate::push_down;
use crate::stages::Runner;
use crate::syntax::tree::{Selection, Stage};

/// A selector and its stages.
#[derive(Debug, Clone)]
pub struct LineQuery {
    selection: Selection,
    filter: LineFilter,
    /// The stages that the filter doesn't replace.
    stages: Arc<[Stage]>,
}

impl LineQuery {
    pub(crate) fn new(selection: Selection) -> Result<LineQuery, QueryError> {
        let (filter, stages) = push_down::split(&selection)?;
        let stages = stages.into();
        Ok(LineQuery {
            selection,
            filter,
            stages,
        })
    }

    /// What the store has to check. The pipeline relies on it.
    pub fn filter(&self) -> LineFilter {
        self.filter.clone()
    }

    /// The whole query as a filter, for a deletion. It refuses stages that no filter can express.
    pub fn exact_filter(&self) -> Result<LineFilter, QueryError> {
        push_down::exact(&self.selection)
    }

    /// Whether anything follows the selector.
    pub fn has_stages(&self) -> bool {
        !self.selection.stages.is_empty()
    }

    /// Runs its stages.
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

/// Runs stages on lines that match [`LineQuery::filter`] and have all columns.
pub struct Pipeline {
    stages: Arc<[Stage]>,
    runner: Runner,
}

impl Pipeline {
    /// Visits the lines that pass, in their order and with their rows, until `visit` returns false.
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
