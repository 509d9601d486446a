//! `quorate logs delete`.

use std::time::Duration;

use clap::Args;
use quorate_client::{Client, DeleteLinesRequest, ErrorCode, ReadLevel};
use quorate_terminal::progress::warn;

use super::deletions;
use super::pages::request;
use crate::connect::{ConnectArgs, after_backup, needs_newer_node, parse_duration};
use crate::time::now_ms;
use crate::time_range::{RangeArgs, show_bounds_ns};
use crate::{archive, deletion, print};

/// Delete lines.
#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// A selector, with filters of the text and of structured metadata, such as '{service_name="cart"} |= "password"'.
    #[arg(value_name = "LOGQL")]
    query: String,
    #[command(flatten)]
    range: RangeArgs,
    /// Say how many lines match, and delete nothing.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Don't make a backup first.
    #[arg(long)]
    no_backup: bool,
    /// Wait this long until all nodes have erased the lines, and fail otherwise.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    wait: Option<Duration>,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: DeleteArgs) -> anyhow::Result<()> {
    let (start_ns, end_ns) = args.range.bounds_ns(now_ms())?;
    let deletion = DeleteLinesRequest {
        query: args.query,
        start_ns,
        end_ns,
    };
    // Don't ask for confirmation of a query that the node would refuse. Syntax errors are left to the node, which may
    // be newer.
    if let Ok(query) = quorate_logql::parse_lines(&deletion.query, false) {
        query.exact_filter()?;
    }
    let mut client = args.connect.client().await?;
    let what = format!(
        "the lines {} that match {}{}",
        show_bounds_ns(start_ns, end_ns),
        print::one_line(&deletion.query),
        count(&client, &deletion).await?
    );
    if args.dry_run {
        return print::line(format_args!("Would delete {what}."));
    }
    if !args.yes {
        deletion::confirm(&client, &what).await?;
    }
    if args.no_backup {
        client = client.without_backup();
    }
    let deleted = client.delete_lines(&deletion).await;
    deleted.map_err(|error| after_backup(error, !args.no_backup))?;
    print::line(format_args!("Deleted {what}."))?;
    print::line("They are hidden now. Backups that were made before still hold them.")?;
    archive::note_deletion(&client).await;
    match args.wait {
        Some(limit) => deletions::report(&client, Some(limit), false).await,
        None => print::line("`quorate logs deletions` says when the nodes have erased them."),
    }
}

/// Returns the number of matching lines in parentheses. Only one page is counted, so that the prompt appears quickly.
async fn count(client: &Client, deletion: &DeleteLinesRequest) -> anyhow::Result<String> {
    let search = request(&deletion.query, (deletion.start_ns, deletion.end_ns));
    match client.search_lines(&search, ReadLevel::Linearizable).await {
        Ok(page) => {
            let bound = if page.next_cursor.is_empty() {
                ""
            } else {
                "at least "
            };
            Ok(format!(
                " ({bound}{})",
                print::counted(page.lines.len() as u64, "line")
            ))
        }
        // The limits of queries don't apply to a deletion, so it can proceed without a count.
        Err(error) if error.is_retryable() || error.code() == Some(ErrorCode::QueryLimit) => {
            warn(format_args!("can't count the lines: {error}"));
            Ok(String::new())
        }
        Err(error) => Err(needs_newer_node(error, "delete lines")),
    }
}
