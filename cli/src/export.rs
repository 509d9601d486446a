//! `quorate export`.

use std::path::PathBuf;

use anyhow::{bail, ensure};
use clap::Args;
use quorate_transfer::export::{Export, Source};
use xxhash_rust::xxh3::xxh3_64;

use crate::connect::{ConnectArgs, ReadArgs};
use crate::time::{now_ms, parse_time};

/// Times are clamped to about 285,000 years, so that sums don't overflow.
const FARTHEST_MS: i64 = 9_000_000_000_000_000;

/// Flags of `quorate export`.
#[derive(Debug, Args)]
#[group(id = "target", required = true, multiple = false, args = ["openmetrics", "remote_write"])]
pub struct ExportArgs {
    /// Write OpenMetrics text with metadata and exemplars to this file, or to stdout if it is `-`. The format can't
    /// represent stale markers, which are skipped, or native histograms, which make the export fail.
    #[arg(long, value_name = "FILE")]
    openmetrics: Option<PathBuf>,
    /// With --openmetrics, skip native histograms instead of failing.
    #[arg(long, conflicts_with = "remote_write")]
    without_native_histograms: bool,
    /// Send samples, metadata and exemplars in time order to a remote-write endpoint, such as
    /// http://host:9090/api/v1/write. Native histograms are sent as float histograms.
    #[arg(long, value_name = "URL")]
    remote_write: Option<String>,
    /// With --remote-write, a file with the endpoint's credentials and TLS settings in the format of Prometheus's
    /// http_config.
    #[arg(long, value_name = "FILE", conflicts_with = "openmetrics")]
    http_config_file: Option<PathBuf>,
    /// Export only series that match this selector. Can be repeated. Default: all series.
    #[arg(long = "match", value_name = "SELECTOR")]
    matches: Vec<String>,
    /// The start time: RFC 3339, Unix seconds, or relative, such as now-1h. Default: the oldest sample.
    #[arg(long, value_parser = given_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<GivenTime>,
    /// The end time. Default: now.
    #[arg(long, value_parser = given_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<GivenTime>,
    /// The file in which progress is saved for resuming. Default: next to the output file, or under ~/.local/state.
    #[arg(long, alias = "state", value_name = "FILE")]
    state_file: Option<PathBuf>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// The value of a time flag: both the text that the user wrote, and the time that it stands for now.
#[derive(Debug, Clone)]
pub(crate) struct GivenTime {
    pub(crate) text: String,
    pub(crate) ms: i64,
}

pub(crate) fn given_time(text: &str) -> Result<GivenTime, String> {
    Ok(GivenTime {
        text: text.to_owned(),
        ms: parse_time(text)?.clamp(-FARTHEST_MS, FARTHEST_MS),
    })
}

pub(crate) async fn run(args: ExportArgs) -> anyhow::Result<()> {
    let start_ms = args.start.as_ref().map_or(0, |start| start.ms);
    let end_ms = args.end.as_ref().map_or_else(now_ms, |end| end.ms);
    ensure!(start_ms <= end_ms, "the end is before the start");
    let (client, cluster, tenant) = args.connect.identified().await?;
    let given = [&args.start, &args.end].map(|time| time.as_ref().map(|time| &time.text));
    let file = args.openmetrics.as_ref().map(std::path::absolute).transpose()?;
    let file = file.as_ref().map(|path| path.to_string_lossy());
    let login = args.http_config_file.as_ref().map(|path| path.to_string_lossy());
    let flags = (
        cluster,
        tenant,
        &args.matches,
        given,
        file,
        &args.remote_write,
        login,
    );
    let export = Export {
        id: xxh3_64(&serde_json::to_vec(&flags)?),
        source: Source::new(client, &args.matches, args.read.level())?,
        start_ms,
        end_ms,
        state_path: args.state_file.as_deref(),
    };
    match (&args.openmetrics, &args.remote_write) {
        (Some(path), _) => export.write(path, args.without_native_histograms).await,
        (None, Some(url)) => {
            export
                .send(url, args.http_config_file.as_deref(), args.connect.timeout())
                .await
        }
        (None, None) => bail!("expected --openmetrics or --remote-write"),
    }
}
