//! Reads the lines of a search page by page.

use quorate_client::{Client, LogLine, ReadLevel, SearchLinesRequest, SearchLinesResponse};

use crate::connect::needs_newer_node;

/// The maximum number of lines in a page.
pub(super) const MAX_LINES: u32 = 10_000;

/// A source of search results. Tests implement it without a cluster.
pub(super) trait Source {
    async fn page(&self, search: &SearchLinesRequest) -> anyhow::Result<SearchLinesResponse>;

    /// Passes each page to `visit`, until `visit` returns false or there are no more pages.
    async fn each_page(
        &self,
        mut search: SearchLinesRequest,
        mut visit: impl FnMut(Vec<LogLine>) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        loop {
            let page = self.page(&search).await?;
            if !visit(page.lines)? || page.next_cursor.is_empty() {
                return Ok(());
            }
            search.cursor = page.next_cursor;
        }
    }

    /// Returns the first `search.limit` lines. If the lines are long, that may take several pages.
    async fn first_lines(&self, search: SearchLinesRequest) -> anyhow::Result<Vec<LogLine>> {
        let limit = search.limit as usize;
        let mut lines = Vec::new();
        let gather = |page| {
            lines.extend(page);
            Ok(lines.len() < limit)
        };
        self.each_page(search, gather).await?;
        lines.truncate(limit);
        Ok(lines)
    }
}

/// A `Source` that searches the lines of a cluster.
pub(super) struct Reader {
    pub(super) client: Client,
    pub(super) read: ReadLevel,
}

impl Source for Reader {
    async fn page(&self, search: &SearchLinesRequest) -> anyhow::Result<SearchLinesResponse> {
        let page = self.client.search_lines(search, self.read).await;
        page.map_err(|error| needs_newer_node(error, "search logs"))
    }
}

/// Returns a search for the newest lines within the given bounds, with the largest page size.
pub(super) fn request(query: &str, (start_ns, end_ns): (Option<u64>, Option<u64>)) -> SearchLinesRequest {
    SearchLinesRequest {
        query: query.to_owned(),
        start_ns: start_ns.unwrap_or(0),
        end_ns: end_ns.unwrap_or(u64::MAX),
        limit: MAX_LINES,
        ..SearchLinesRequest::default()
    }
}
