//! Tests single lines against a log query.

use quorate_line::{Line, LineBatch, LineFilter, matches};
use quorate_logql::{LineQuery, Pipeline, QueryError, parse_lines};

/// A selector and its stages.
#[derive(Debug)]
pub(super) struct Selection {
    filter: LineFilter,
    /// The whole query, or `None` if the filter alone decides whether a line is selected.
    query: Option<LineQuery>,
}

/// A [`Selection`] with the buffers for one request.
pub(super) struct Selector<'a> {
    filter: &'a LineFilter,
    pipeline: Option<Pipeline>,
    batch: LineBatch,
}

impl Selection {
    pub(super) fn parse(text: &str) -> Result<Selection, QueryError> {
        let query = parse_lines(text, true)?;
        Ok(match query.exact_filter() {
            Ok(filter) => Selection { filter, query: None },
            Err(_) => Selection {
                filter: query.filter(),
                query: Some(query),
            },
        })
    }

    pub(super) fn selector(&self) -> Selector<'_> {
        Selector {
            filter: &self.filter,
            pipeline: self.query.as_ref().map(LineQuery::pipeline),
            batch: LineBatch::default(),
        }
    }
}

impl Selector<'_> {
    /// Whether the query selects `line`. Returns `None` if the query marks the line with an error. That happens, for
    /// example, when a numeric comparison follows a parser that couldn't read the line.
    pub(super) fn selects(&mut self, line: &Line) -> Option<bool> {
        if !matches(self.filter, line) {
            return Some(false);
        }
        let Some(pipeline) = &mut self.pipeline else {
            return Some(true);
        };
        let batch = &mut self.batch;
        batch.times_ns = vec![line.time_ns];
        batch.streams = vec![line.stream.clone()];
        batch.stream_codes = vec![0];
        batch.texts.clone_from(&line.text);
        batch.metadata.clone_from(&line.metadata);
        batch.metadata_codes = (0..).take(line.metadata.len()).collect();
        batch.text_ends = vec![line.text.len()];
        batch.metadata_ends = vec![line.metadata.len()];
        let mut selects = Some(false);
        pipeline.run(batch, &mut |_, entry| {
            let has_error = entry.parsed.iter().any(|(name, _)| &**name == "__error__");
            selects = (!has_error).then_some(true);
            false
        });
        selects
    }
}
