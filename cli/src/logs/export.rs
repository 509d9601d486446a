//! `quorate logs export`.

use clap::Args;
use quorate_client::{LogLine, SearchLinesRequest};
use quorate_terminal::progress::Progress;

use super::elasticsearch::{self, ElasticsearchArgs};
use super::format::JsonLine;
use super::pages::{Reader, Source as _, request};
use crate::export_args::RecordExportArgs;
use crate::output_file::Output;
use crate::print::counted;
use crate::time::now_ms;

/// Export lines.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// A LogQL query. '{service_name=~".+"}' finds all lines.
    #[arg(value_name = "LOGQL")]
    query: String,
    #[command(flatten)]
    target: ElasticsearchArgs,
    #[command(flatten)]
    shared: RecordExportArgs,
}

pub(super) async fn run(args: ExportArgs) -> anyhow::Result<()> {
    let search = SearchLinesRequest {
        forward: true,
        ..request(&args.query, args.shared.range.bounds_ns(now_ms())?)
    };
    if let Some(url) = &args.target.elasticsearch {
        return elasticsearch::export(url, &args.target, &args.shared, search).await;
    }
    let reader = Reader {
        client: args.shared.connect.client().await?,
        read: args.shared.read.level(),
    };
    let mut out = args.shared.open()?;
    let mut exported = 0;
    let mut progress = Progress::default();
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
