//! `quorate logs search --follow`.

use std::time::Duration;

use quorate_client::SearchLinesRequest;

use super::format::FormatArgs;
use super::pages::{Reader, Source as _};
use crate::output_file::Output;
use crate::print;

/// The pause after a response that has all lines which have arrived.
const INTERVAL: Duration = Duration::from_millis(250);

/// Prints the newest lines, and then those that arrive. It ends only with an error that a retry can't overcome.
pub(super) async fn follow(
    reader: &Reader,
    search: &SearchLinesRequest,
    format: FormatArgs,
    out: &mut Output,
) -> anyhow::Result<()> {
    // A second page could have lines that arrived after the position of the first.
    let page = reader.page(search).await?;
    let (mut lines, mut position) = (page.lines, page.position);
    lines.reverse();
    let (mut has_more, mut is_failing) = (false, false);
    loop {
        for line in lines.drain(..) {
            out.line(format.show(line)?)?;
        }
        out.flush()?;
        if !std::mem::take(&mut has_more) {
            tokio::time::sleep(INTERVAL).await;
        }
        match reader
            .client
            .follow_lines(&search.query, &position, reader.read)
            .await
        {
            Ok(arrived) => {
                if std::mem::take(&mut is_failing) {
                    print::note("The cluster responds again.");
                }
                (lines, position, has_more) = (arrived.lines, arrived.position, arrived.has_more);
            }
            Err(error) if error.is_retryable() => {
                if !std::mem::replace(&mut is_failing, true) {
                    print::note(format_args!("warning: {error}; trying again"));
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
}
