//! `quorate traces delete`.

use clap::Args;
use quorate_client::DeleteSpansRequest;
use quorate_span::TraceId;

use crate::connect::{ConnectArgs, after_backup};
use crate::time::now_ms;
use crate::time_range::{RangeArgs, show_bounds_ns};
use crate::{archive, deletion, print};

/// Delete traces or spans.
#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// The ids of the traces to delete.
    #[arg(value_name = "ID", required_unless_present = "query", conflicts_with_all = ["query", "start", "end", "since"])]
    ids: Vec<TraceId>,
    /// Delete the spans that match one span set of TraceQL, such as '{ span.user.id = "17" }'. The other spans of their
    /// traces stay.
    #[arg(long = "match", value_name = "SELECTOR", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    query: Option<String>,
    #[command(flatten)]
    range: RangeArgs,
    /// Don't ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Don't make a backup first.
    #[arg(long)]
    no_backup: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl DeleteArgs {
    fn request(&self, now_ms: i64) -> anyhow::Result<DeleteSpansRequest> {
        let (start_ns, end_ns) = self.range.bounds_ns(now_ms)?;
        Ok(DeleteSpansRequest {
            trace_ids: self.ids.iter().map(ToString::to_string).collect(),
            traceql: self.query.clone().unwrap_or_default(),
            start_ns,
            end_ns,
        })
    }
}

pub(super) async fn run(args: DeleteArgs) -> anyhow::Result<()> {
    let request = args.request(now_ms())?;
    let client = args.connect.client().await?;
    let what = in_words(&request);
    if !args.yes {
        deletion::confirm(&client, &what).await?;
    }
    let client = if args.no_backup {
        client.without_backup()
    } else {
        client
    };
    let deleted = client.delete_spans(&request).await;
    deleted.map_err(|error| after_backup(error, !args.no_backup))?;
    print::line(format_args!("Deleted {what}."))?;
    archive::note_deletion(&client).await;
    Ok(())
}

fn in_words(request: &DeleteSpansRequest) -> String {
    if request.traceql.is_empty() {
        return format!(
            "all spans of {}",
            print::counted(request.trace_ids.len() as u64, "trace")
        );
    }
    let range = show_bounds_ns(request.start_ns, request.end_ns);
    format!(
        "the spans {range} that match {}",
        print::one_line(&request.traceql)
    )
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: DeleteArgs,
    }

    fn words(line: &str) -> anyhow::Result<String> {
        Ok(in_words(&Line::try_parse_from(line.split(' '))?.args.request(0)?))
    }

    #[test]
    fn it_takes_ids_or_a_query_and_says_what_it_deletes() {
        assert_eq!(words("delete a b").unwrap(), "all spans of 2 traces");
        assert_eq!(
            words("delete --match {}").unwrap(),
            "the spans of all times that match {}"
        );
        for wrong in [
            "delete",
            "delete x",
            "delete a --match {}",
            "delete a --since 1h",
            "delete --match=",
        ] {
            assert!(words(wrong).is_err(), "{wrong}");
        }
    }
}
