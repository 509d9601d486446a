//! `quorate tsdb delete`.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use quorate_client::{LabelOptions, ReadLevel};
use quorate_series::Matcher;

use crate::connect::{ConnectArgs, after_backup, parse_duration};
use crate::listing::parse_selectors;
use crate::time::{describe_range, now_ms, parse_time, show_time, start_of};
use crate::{archive, deletion, print};

/// Series are counted only up to this number, so that the prompt appears quickly.
const MAX_COUNTED: usize = 10_000;
const MAX_LISTED: usize = 5;

#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// Delete the series that match this selector, such as 'up{job="old"}'. Can be repeated.
    #[arg(long = "match", required = true, value_name = "SELECTOR")]
    matches: Vec<String>,
    /// Delete only samples at or after this time: RFC 3339, Unix seconds, or relative, such as now-1h.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<i64>,
    /// Delete only samples at or before this time.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<i64>,
    /// Delete only samples within this duration before --end, or before now.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION", conflicts_with = "start")]
    since: Option<Duration>,
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Don't make a backup first.
    #[arg(long)]
    no_backup: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: DeleteArgs) -> anyhow::Result<()> {
    for (text, matchers) in args.matches.iter().zip(parse_selectors(&args.matches)?) {
        // Reject an empty selector, so that an unset shell variable can't select everything.
        ensure!(
            !matchers.iter().all(Matcher::matches_empty),
            "--match {text} would match series that lack its labels; if you mean that, add the matcher __name__=~\".+\""
        );
    }
    let start_ms = start_of(args.start, args.since, args.end.unwrap_or_else(now_ms));
    let end_ms = args.end;
    let options = LabelOptions {
        matches: args.matches.clone(),
        start_ms: start_ms.unwrap_or(i64::MIN),
        end_ms: end_ms.unwrap_or(i64::MAX),
        limit: MAX_COUNTED as u64 + 1,
        read: ReadLevel::Linearizable,
    };
    ensure!(options.start_ms <= options.end_ms, "the start is after the end");
    let mut client = args.connect.client().await?;
    let mut is_empty = false;
    let count = match client.series(&options).await {
        Ok((series, _)) if series.is_empty() => {
            // Only warn, because the deletion also removes samples that are past the retention but still on disk. No
            // query finds those samples.
            print::warnings(&["no series matches within the retention".to_owned()]);
            is_empty = true;
            None
        }
        Ok((series, _)) => {
            series.iter().take(MAX_LISTED).for_each(print::note);
            Some(series.len())
        }
        // Continue without a count, because series must be deletable even if they exceed the limits of a query. If the
        // error has another cause, the deletion itself will fail.
        Err(error) => {
            print::warnings(&[format!("the series can't be counted: {error}")]);
            None
        }
    };
    let what = in_words(count, args.connect.named_tenant(), start_ms, end_ms);
    if !args.yes {
        deletion::confirm(&client, &what).await?;
    }
    if args.no_backup {
        client = client.without_backup();
    }
    let deleted = client.delete_series(&args.matches, start_ms, end_ms).await;
    deleted.map_err(|error| after_backup(error, !args.no_backup))?;
    if is_empty {
        return print::line(
            "No series matched. Only samples that the retention hides may have been deleted.",
        );
    }
    print::line(format_args!("Deleted {what}."))?;
    archive::note_deletion(&client).await;
    Ok(())
}

fn in_words(
    count: Option<usize>,
    tenant: Option<&str>,
    start_ms: Option<i64>,
    end_ms: Option<i64>,
) -> String {
    let count = match count {
        Some(count @ ..=MAX_COUNTED) => count.to_string(),
        Some(_) => format!("more than {MAX_COUNTED}"),
        None => "all matching".to_owned(),
    };
    let tenant = tenant
        .map(|name| format!(" of tenant {name}"))
        .unwrap_or_default();
    let [start, end] = [start_ms, end_ms].map(|ms| ms.map(|ms| show_time(ms, true)));
    match describe_range(start, end) {
        Some(range) => format!("the samples {range} of {count} series{tenant}"),
        None => format!("all samples of {count} series{tenant}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_names_the_loss() {
        let losses = [
            in_words(Some(2), None, None, None),
            in_words(Some(MAX_COUNTED + 1), Some("team-a"), Some(0), None),
            in_words(None, None, Some(0), Some(1_500)),
        ];
        insta::assert_snapshot!("losses", losses.join("\n"));
    }
}
