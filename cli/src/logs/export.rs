//! `quorate logs export`.

use std::path::PathBuf;

use clap::Args;
use quorate_client::{LogLine, SearchLinesRequest};
use quorate_terminal::progress::Progress;

use super::format::JsonLine;
use super::pages::{Reader, Source as _, request};
use crate::connect::{ConnectArgs, ReadArgs};
use crate::output_file::Output;
use crate::print::counted;
use crate::time::now_ms;
use crate::time_range::RangeArgs;

/// Export lines.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// A LogQL query. '{service_name=~".+"}' finds all lines.
    #[arg(value_name = "LOGQL")]
    query: String,
    #[command(flatten)]
    range: RangeArgs,
    /// Write to this file. Default: stdout.
    #[arg(long, value_name = "FILE")]
    output_file: Option<PathBuf>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: ExportArgs) -> anyhow::Result<()> {
    let search = SearchLinesRequest {
        forward: true,
        ..request(&args.query, args.range.bounds_ns(now_ms())?)
    };
    let reader = Reader {
        client: args.connect.client().await?,
        read: args.read.level(),
    };
    let mut out = Output::open(args.output_file.as_deref())?;
    let (mut exported, mut progress) = (0, Progress::default());
    let write = |page: Vec<LogLine>| {
        for line in page {
            out.line(JsonLine::text_of(line)?)?;
            exported += 1;
        }
        out.flush()?;
        if !matches!(out, Output::Terminal) {
            progress.show_text(None, &counted(exported, "line"));
        }
        Ok(true)
    };
    let outcome = reader.each_page(search, write).await;
    progress.end();
    out.end_export(outcome, &counted(exported, "line"))
}
