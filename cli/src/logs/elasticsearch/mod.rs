//! `quorate logs export --elasticsearch`.

mod document;
mod following;
mod numbered;
mod writer;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use quorate_client::SearchLinesRequest;
use quorate_terminal::progress::Progress;
use quorate_transfer::export::bulk::BulkReceiver;
use quorate_transfer::state_file::{StateFile, in_state_dir};
use xxhash_rust::xxh3::xxh3_64;

use self::document::IndexPattern;
use self::numbered::NumberedPages;
use self::writer::Writer;
use super::pages::Reader;
use crate::export_args::RecordExportArgs;
use crate::print;

/// The default index. Elasticsearch's built-in template turns this name into a data stream, which Kibana lists among
/// its logs.
const DEFAULT_INDEX: &str = "logs-quorate-default";

/// The flags of an export to Elasticsearch.
#[derive(Debug, Args)]
pub(super) struct ElasticsearchArgs {
    /// Send the lines to Elasticsearch or OpenSearch at this URL, such as https://elasticsearch:9200. Lines that an
    /// earlier export has sent there are not stored again.
    #[arg(
        long,
        alias = "opensearch",
        value_name = "URL",
        conflicts_with = "output_file"
    )]
    pub(super) elasticsearch: Option<String>,
    /// The index or data stream. %Y, %m and %d stand for the date of each line in UTC, as in shop-%Y.%m.%d. Default:
    /// logs-quorate-default.
    #[arg(long, value_name = "NAME", requires = "elasticsearch")]
    index: Option<String>,
    /// A file with the credentials and TLS settings for --elasticsearch, in the format of Prometheus's http_config.
    #[arg(long, value_name = "FILE", requires = "elasticsearch")]
    http_config_file: Option<PathBuf>,
    /// Continue after lines that Elasticsearch refuses. They are reported, and the command still exits with an error.
    #[arg(long, requires = "elasticsearch")]
    skip_refused: bool,
    /// With --elasticsearch, keep exporting new lines as they arrive, whatever their timestamps. If you run the same
    /// command again, it resumes where it stopped.
    #[arg(long, short, requires = "elasticsearch", conflicts_with = "end")]
    follow: bool,
    /// The file in which --follow saves its position. Default: under ~/.local/state.
    #[arg(long, value_name = "FILE", requires = "follow")]
    state_file: Option<PathBuf>,
}

/// Exports the lines of `search`, which must be a forward search, to the server at `url`.
pub(super) async fn export(
    url: &str,
    args: &ElasticsearchArgs,
    shared: &RecordExportArgs,
    search: SearchLinesRequest,
) -> anyhow::Result<()> {
    let index =
        IndexPattern::parse(args.index.as_deref().unwrap_or(DEFAULT_INDEX)).context("invalid --index")?;
    let config = args.http_config_file.as_deref();
    let timeout = shared.connect.timeout();
    let receiver = BulkReceiver::new(url, config, timeout, args.follow)?;
    let (client, cluster, tenant) = shared.connect.identified().await?;
    let reader = Reader {
        client,
        read: shared.read.level(),
    };
    let id = xxh3_64(&serde_json::to_vec(&(
        cluster,
        tenant,
        &search.query,
        url,
        &index.0,
    ))?);
    let mut writer = Writer::new(receiver, index, args.skip_refused);
    let mut progress = Progress::default();
    let outcome = if args.follow {
        let file = state_file(args.state_file.as_deref(), id)?;
        following::follow(&reader, &search, (id, &file), &mut writer, &mut progress).await
    } else {
        once(&reader, search, &mut writer, &mut progress).await
    };
    progress.end();
    outcome.with_context(|| format!("the export has stopped after {}", writer.done()))?;
    print::note(format_args!("Exported {}.", writer.done()));
    writer.check_complete()
}

async fn once(
    reader: &Reader,
    search: SearchLinesRequest,
    writer: &mut Writer,
    progress: &mut Progress,
) -> anyhow::Result<()> {
    let mut pages = NumberedPages::new(reader, search);
    while let Some(lines) = pages.next().await? {
        writer.write(&lines).await?;
        progress.show_text(None, &writer.done());
    }
    Ok(())
}

/// Chooses the state file. Fails if no state file can be written, because a restart would then leave a gap in the
/// export.
fn state_file(given: Option<&Path>, id: u64) -> anyhow::Result<StateFile> {
    let default = in_state_dir(Path::new(&format!("elasticsearch-{id:016x}")), ".quorate-export");
    let file = StateFile::choose(given, [default])?;
    let path = file
        .path()
        .context("can't write a state file under ~/.local/state; give one with --state-file")?;
    print::note(format_args!("The position is saved in {}.", path.display()));
    Ok(file)
}
