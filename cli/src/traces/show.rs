//! `quorate traces show`.

use std::io::IsTerminal as _;

use clap::Args;
use quorate_ingest::spans::encode_json;
use quorate_span::{TraceId, separate_shared_ids};

use super::waterfall::{self, Style};
use crate::connect::{ConnectArgs, ReadArgs};
use crate::{print, span_batches, table};

/// Draw a trace.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// The id of the trace, in hexadecimal digits.
    id: TraceId,
    /// Give each span a row, and shorten no text.
    #[arg(long, conflicts_with = "json")]
    all: bool,
    /// Print the spans with their attributes and events, as OTLP's JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: ShowArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let response = client.trace(&args.id.to_string(), args.read.level()).await?;
    let mut spans = span_batches::decode(&response.otlp)?;
    if response.lacks_archive {
        print::warnings(&[format!(
            "the archive was not searched for older spans of this trace; `quorate traces export {}` does so",
            args.id
        )]);
    }
    if response.omitted_spans > 0 {
        let omitted = print::counted(response.omitted_spans, "further span");
        print::warnings(&[format!("the trace is too large, and is shown without {omitted}")]);
    }
    if args.json {
        return print::line(encode_json(&spans));
    }
    separate_shared_ids(&mut spans);
    let style = Style {
        width: table::terminal_width(),
        color: std::io::stdout().is_terminal(),
        all: args.all,
    };
    print::styled(waterfall::draw(&spans, style))
}
