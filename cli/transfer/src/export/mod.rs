//! Exports samples as OpenMetrics text or by remote write, and sends documents to Elasticsearch.

pub mod bulk;
mod endpoint;
mod families;
pub mod from_backup;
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
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use quorate_proto::with_causes;
use quorate_terminal::print::{self, counted};
use quorate_terminal::progress::Progress;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::endpoint::Endpoint;
use self::job::{Job, State};
use self::openmetrics::Skipped;
use self::receiver::Receiver;
pub use self::source::{START_TIMESTAMPS, Source};
use crate::state_file::{StateFile, beside, in_state_dir};

/// The suffix of a state file.
const STATE_SUFFIX: &str = ".quorate-export";

/// An export that has not begun.
pub struct Export<'a> {
    /// An id that is the same for every run of the same command.
    pub id: u64,
    /// The series to export.
    pub source: Source,
    /// The start of the time range to export, inclusive, in Unix milliseconds.
    pub start_ms: i64,
    /// The end of the time range to export, inclusive, in Unix milliseconds.
    pub end_ms: i64,
    /// Where progress is saved, if not at a default path.
    pub state_path: Option<&'a Path>,
}

impl Export<'_> {
    /// Sends the samples by remote write. `http_config` is a file with the credentials for `url`.
    pub async fn send(self, url: &str, http_config: Option<&Path>, timeout: Duration) -> anyhow::Result<()> {
        let receiver = Receiver::new(url, http_config, timeout)?;
        let candidate = in_state_dir(Path::new(&format!("remote-write-{:016x}", self.id)), STATE_SUFFIX);
        let state_file = StateFile::choose(self.state_path, [candidate])?;
        let state = self.saved(&state_file)?;
        let mut job = self.job(state_file, state, Some(Progress::default())).await?;
        let done = to_receiver::export(&mut job, receiver).await;
        job.end(done)?;
        note_start_timestamps(&job, "remote write 1.0").await;
        Ok(())
    }

    /// Writes OpenMetrics text to a file, or to stdout if `path` is `-`.
    pub async fn write(self, path: &Path, may_lack_histograms: bool) -> anyhow::Result<()> {
        let is_stdout = path.as_os_str() == "-";
        let is_file = !is_stdout && !path.metadata().is_ok_and(|found| !found.is_file());
        ensure!(
            is_file || self.state_path.is_none(),
            "--state-file is for files: an export into a pipe can't be resumed"
        );
        let failure = || format!("can't write {}", path.display());
        let (job, done) = if is_file {
            let mut options = File::options();
            let file = options.read(true).write(true).create(true).truncate(false);
            let file = file.open(path).with_context(failure)?;
            let path = std::path::absolute(path)?;
            let candidates = [
                Some(beside(&path, STATE_SUFFIX)),
                in_state_dir(&path, STATE_SUFFIX),
            ];
            let state_file = StateFile::choose(self.state_path, candidates)?;
            let state = self.saved::<to_text::Position>(&state_file)?;
            let state = state.filter(|state| state.position.is_in(&file));
            let mut job = self.job(state_file, state, Some(Progress::default())).await?;
            job.state.position.go_to(&file).with_context(failure)?;
            let done = to_text::export(&mut job, &file, Some(&file)).await;
            (job, done)
        } else {
            let out: Box<dyn std::io::Write> = if is_stdout {
                Box::new(std::io::stdout())
            } else {
                Box::new(File::create(path).with_context(failure)?)
            };
            let progress = (!std::io::stdout().is_terminal() || !is_stdout).then(Progress::default);
            let mut job = self.job(StateFile::none(), None, progress).await?;
            let done = to_text::export(&mut job, out, None).await;
            (job, done)
        };
        let exemplars = match done {
            Ok(exemplars) => job.end(Ok(())).map(|()| exemplars)?,
            Err(error) => {
                return match error.downcast_ref::<std::io::Error>().map(std::io::Error::kind) {
                    // A reader that has closed the pipe, as `head` does, is not an error.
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
            may_lack_histograms,
            "--remote-write",
        )
    }

    /// The state that an interrupted run of this export has left, if any.
    fn saved<P: DeserializeOwned>(&self, state_file: &StateFile) -> anyhow::Result<Option<State<P>>> {
        let state: Option<State<P>> = state_file.load("an export")?;
        let is_own = |state: &State<P>| state.export == self.id;
        if let Some(path) = self.state_path {
            ensure!(
                state.as_ref().is_none_or(is_own),
                "{} belongs to another export; remove it or give another with --state-file",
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

/// Prints a note if the exported series have start timestamps, which the format `form` can't represent. The export
/// doesn't fail because of them.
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
            "warning: start timestamps are left out, and it is unknown whether there are any: {}",
            with_causes(error.as_ref())
        )),
    }
}

/// Reports what the text format could not represent. `lossless` is the name of a flag with which that data would have
/// been exported. Fails if native histograms were left out, unless `may_lack_histograms` is set.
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
