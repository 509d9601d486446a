//! Follows the lines that arrive, for `quorate logs search --follow` and for exports.

use std::time::Duration;

use quorate_client::{ClientError, LogLine, SearchLinesRequest, SearchLinesResponse};

use super::format::FormatArgs;
use super::pages::{Reader, Source};
use crate::connect::needs_newer_node;
use crate::output_file::Output;
use crate::print;

/// The pause after a failure, and after a response which says that no more lines are waiting.
const INTERVAL: Duration = Duration::from_millis(250);

/// Prints the newest lines, and then new lines as they arrive. Returns only if an error occurs that can't be retried.
pub(super) async fn follow(
    reader: &Reader,
    search: &SearchLinesRequest,
    format: FormatArgs,
    out: &mut Output,
) -> anyhow::Result<()> {
    // Read only one page. A second page could have lines that arrived after the first page's position, and the follower
    // would print those lines a second time.
    let page = reader.page(search).await?;
    let mut lines = page.lines;
    let mut follower = Follower::new(reader, &search.query, page.position);
    lines.reverse();
    loop {
        for line in lines {
            out.line(format.show(line)?)?;
        }
        out.flush()?;
        lines = follower.next().await?;
    }
}

/// Reads the lines of a query in the order of their arrival.
pub(super) struct Follower<'a> {
    reader: &'a Reader,
    query: &'a str,
    /// The position after the lines that have been returned so far.
    pub(super) position: String,
    has_more: bool,
}

impl<'a> Follower<'a> {
    pub(super) fn new(reader: &'a Reader, query: &'a str, position: String) -> Follower<'a> {
        Follower {
            reader,
            query,
            position,
            has_more: false,
        }
    }

    /// Returns the lines that have arrived since the last call, which may be none.
    pub(super) async fn next(&mut self) -> Result<Vec<LogLine>, ClientError> {
        if !self.has_more {
            tokio::time::sleep(INTERVAL).await;
        }
        let Reader { client, read } = self.reader;
        let arrived = until_answered(|| client.follow_lines(self.query, &self.position, *read)).await?;
        self.position = arrived.position;
        self.has_more = arrived.has_more;
        Ok(arrived.lines)
    }
}

/// A `Source` that keeps retrying its searches while the cluster fails, as a `Follower` does.
pub(super) struct Retrying<'a>(pub(super) &'a Reader);

impl Source for Retrying<'_> {
    async fn page(&self, search: &SearchLinesRequest) -> anyhow::Result<SearchLinesResponse> {
        let page = until_answered(|| self.0.client.search_lines(search, self.0.read)).await;
        page.map_err(|error| needs_newer_node(error, "search logs"))
    }
}

/// Repeats a call until it succeeds or fails with an error that can't be retried. The client backs off within each
/// call.
async fn until_answered<T, F>(call: impl Fn() -> F) -> Result<T, ClientError>
where
    F: Future<Output = Result<T, ClientError>>,
{
    let mut is_failing = false;
    loop {
        match call().await {
            Err(error) if error.is_retryable() => {
                if !std::mem::replace(&mut is_failing, true) {
                    print::note(format_args!("warning: {error}; trying again"));
                }
            }
            outcome => {
                if is_failing && outcome.is_ok() {
                    print::note("The cluster responds again.");
                }
                return outcome;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
