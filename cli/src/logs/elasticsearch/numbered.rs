//! The pages of a search, with an id for each line.

use quorate_client::{LogLine, SearchLinesRequest};

use super::document::{Id, Ids};
use crate::logs::pages::Source;

/// Pairs each line with its id. `lines` must be in time order.
pub(super) fn numbered(lines: Vec<LogLine>, ids: &mut Ids) -> anyhow::Result<Vec<(Id, LogLine)>> {
    lines
        .into_iter()
        .map(|line| Ok((ids.next(&line)?, line)))
        .collect()
}

pub(super) struct NumberedPages<'a, S> {
    source: &'a S,
    /// The search for the next page, or `None` after the last.
    search: Option<SearchLinesRequest>,
    ids: Ids,
}

impl<'a, S: Source> NumberedPages<'a, S> {
    /// Starts reading the pages of `search`, which must be a forward search.
    pub(super) fn new(source: &'a S, search: SearchLinesRequest) -> Self {
        NumberedPages {
            source,
            search: Some(search),
            ids: Ids::default(),
        }
    }

    pub(super) async fn next(&mut self) -> anyhow::Result<Option<Vec<(Id, LogLine)>>> {
        let Some(search) = self.search.take() else {
            return Ok(None);
        };
        let page = self.source.page(&search).await?;
        let cursor = page.next_cursor;
        self.search = (!cursor.is_empty()).then_some(SearchLinesRequest { cursor, ..search });
        numbered(page.lines, &mut self.ids).map(Some)
    }
}
