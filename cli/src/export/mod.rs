//! `quorate export`: exports samples as OpenMetrics text or by remote write.

mod families;
pub(crate) mod from_backup;
mod job;
mod openmetrics;
mod pieces;
mod receiver;
mod remote_write;
mod source;
mod to_receiver;
mod to_text;

use std::fs::File;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

use self::job::{Job, State};
use self::openmetrics::Skipped;
use self::receiver::Receiver;
use self::source::{START_TIMESTAMPS, Source};
use super::connect::{ConnectArgs, ReadArgs};
use super::time::{now_ms, parse_time};
use crate::import::progress::Progress;
use crate::print;
use crate::state_file::{StateFile, beside, in_state_dir};
use crate::table::counted;

/// The suffix of a state file.
const STATE_SUFFIX: &str = ".quorate-export";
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
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// A time flag, as it was written and as it evaluates now.
#[derive(Debug, Clone)]
struct GivenTime {
    text: String,
    ms: i64,
}

fn given_time(text: &str) -> Result<GivenTime, String> {
    Ok(GivenTime {
        text: text.to_owned(),
        ms: parse_time(text)?.clamp(-FARTHEST_MS, FARTHEST_MS),
    })
}

/// Runs `quorate export`.
pub async fn run(args: ExportArgs) -> anyhow::Result<()> {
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
        args: &args,
    };
    match (&args.openmetrics, &args.remote_write) {
        (Some(path), _) => export.write(path).await,
        (None, Some(url)) => export.send(url).await,
        (None, None) => bail!("expected --openmetrics or --remote-write"),
    }
}

/// An export that has not begun.
struct Export<'a> {
    args: &'a ExportArgs,
    /// The same for every run of the same command.
    id: u64,
    source: Source,
    start_ms: i64,
    end_ms: i64,
}

impl Export<'_> {
    async fn send(self, url: &str) -> anyhow::Result<()> {
        let args = self.args;
        let receiver = Receiver::new(url, args.http_config_file.as_deref(), args.connect.timeout())?;
        let place = in_state_dir(Path::new(&format!("remote-write-{:016x}", self.id)), STATE_SUFFIX);
        let state_file = StateFile::choose(args.state.as_deref(), [place])?;
        let state = self.saved(&state_file)?;
        let mut job = self.job(state_file, state, Some(Progress::new())).await?;
        let done = to_receiver::export(&mut job, receiver).await;
        job.end(done)?;
        note_start_timestamps(&job, "remote write 1.0").await;
        Ok(())
    }

    async fn write(self, path: &Path) -> anyhow::Result<()> {
        let args = self.args;
        let is_stdout = path.as_os_str() == "-";
        let is_file = !is_stdout && !path.metadata().is_ok_and(|found| !found.is_file());
        ensure!(
            is_file || args.state.is_none(),
            "--state is for files: an export into a pipe can't be resumed"
        );
        let failure = || format!("can't write {}", path.display());
        let (job, done) = if is_file {
            let mut options = File::options();
            let file = options.read(true).write(true).create(true).truncate(false);
            let file = file.open(path).with_context(failure)?;
            let path = std::path::absolute(path)?;
            let places = [
                Some(beside(&path, STATE_SUFFIX)),
                in_state_dir(&path, STATE_SUFFIX),
            ];
            let state_file = StateFile::choose(args.state.as_deref(), places)?;
            let state = self.saved::<to_text::Position>(&state_file)?;
            let state = state.filter(|state| state.position.is_in(&file));
            let mut job = self.job(state_file, state, Some(Progress::new())).await?;
            job.state.position.go_to(&file).with_context(failure)?;
            let done = to_text::export(&mut job, &file, Some(&file)).await;
            (job, done)
        } else {
            let out: Box<dyn std::io::Write> = if is_stdout {
                Box::new(std::io::stdout())
            } else {
                Box::new(File::create(path).with_context(failure)?)
            };
            let progress = (!std::io::stdout().is_terminal() || !is_stdout).then(Progress::new);
            let mut job = self.job(StateFile::none(), None, progress).await?;
            let done = to_text::export(&mut job, out, None).await;
            (job, done)
        };
        let exemplars = match done {
            Ok(exemplars) => job.end(Ok(())).map(|()| exemplars)?,
            Err(error) => {
                return match error.downcast_ref::<std::io::Error>().map(std::io::Error::kind) {
                    // The reader has closed the pipe, as `head` does.
                    Some(std::io::ErrorKind::BrokenPipe) if is_stdout => Ok(()),
                    Some(_) => job.end(Err(error.context(failure()))),
                    None => job.end(Err(error)),
                };
            }
        };
        note_start_timestamps(&job, "OpenMetrics text").await;
        report(
            job.state.position.written.left_out,
            exemplars,
            args.without_native_histograms,
            "--remote-write",
        )
    }

    /// The state that an interrupted run of this export has left, if any.
    fn saved<P: DeserializeOwned>(&self, state_file: &StateFile) -> anyhow::Result<Option<State<P>>> {
        let state: Option<State<P>> = state_file.load("an export")?;
        let is_own = |state: &State<P>| state.export == self.id;
        if let Some(path) = &self.args.state {
            ensure!(
                state.as_ref().is_none_or(is_own),
                "{} belongs to another export; remove it or give another with --state",
                path.display()
            );
        }
        Ok(state.filter(is_own))
    }

    async fn job<P: Serialize + Default>(
        self,
        state_file: StateFile,
        saved: Option<State<P>>,
        progress: Option<Progress>,
    ) -> anyhow::Result<Job<P>> {
        let state = match saved {
            Some(state) => state,
            None => {
                state_file.forget();
                let first = self.source.first_hour(self.start_ms..=self.end_ms).await?;
                State {
                    export: self.id,
                    start_ms: first.map_or(self.end_ms, |(hour_ms, _)| *hour_ms.start()),
                    end_ms: self.end_ms,
                    samples: 0,
                    position: P::default(),
                }
            }
        };
        Ok(Job::new(self.source, state, state_file, progress))
    }
}

/// Reports skipped start timestamps. They don't make the export fail.
async fn note_start_timestamps<P: Serialize>(job: &Job<P>, form: &str) {
    if job.source.selects_start_timestamps() {
        return;
    }
    match job.source.metrics(job.times_ms(), START_TIMESTAMPS).await {
        Ok(metrics) if metrics.is_empty() => {}
        Ok(metrics) => print::note(format_args!(
            "the start timestamps of {} were left out: {form} can't represent them; to send them to another Quorate, use \
             --match '{{{START_TIMESTAMPS}}}'",
            counted(metrics.len() as u64, "metric")
        )),
        Err(error) => print::note(format_args!(
            "warning: start timestamps are left out, and it is unknown whether there are any: {error:#}"
        )),
    }
}

/// Reports what the text format could not represent. The flag `lossless` would have sent it.
fn report(
    left_out: Skipped,
    exemplars: u64,
    may_lack_histograms: bool,
    lossless: &str,
) -> anyhow::Result<()> {
    let Skipped {
        stale,
        histograms,
        units,
    } = left_out;
    if stale > 0 {
        print::note(format_args!("{stale} stale markers were left out"));
    }
    if exemplars > 0 {
        print::note(format_args!(
            "{exemplars} exemplars were left out: OpenMetrics has room for one at each later sample of a counter or \
             a bucket; {lossless} sends them all"
        ));
    }
    if units > 0 {
        print::note(format_args!(
            "{units} units were left out: in OpenMetrics, a unit must be a suffix of its metric's name"
        ));
    }
    if histograms > 0 {
        let fact =
            format!("{histograms} native histograms were left out: OpenMetrics text can't represent them");
        ensure!(
            may_lack_histograms,
            "{fact}; --without-native-histograms allows that, {lossless} sends them"
        );
        print::note(fact);
    }
    Ok(())
}
