//! `quorate import`: takes over what a Prometheus has stored.

mod bits;
mod block;
mod blocks;
mod bytes;
mod histogram;
mod openmetrics;
pub(crate) mod progress;
pub(crate) mod send;
mod state;
mod xor;

pub use histogram::decode as decode_histogram_chunk;
pub use xor::decode as decode_xor_chunk;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek as _, stdin};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_client::{Client, Exemplar};

use self::progress::Progress;
use self::send::{Sender, Totals};
use self::state::State;
use super::connect::ConnectArgs;
use crate::keeper::Keeper;
use crate::print;
use crate::table::counted;
use crate::time::parse_time;

/// Samples after which the state is saved.
const SAVE_SAMPLES: u64 = 500_000;

/// Samples, and descriptions of metrics, that are gathered from a text before they are sent.
const GATHERED: usize = 100_000;

/// Import samples from a Prometheus data directory or from OpenMetrics text
///
/// Samples keep their times and exact values. They fill in the past of series that are being written, and never
/// change a stored sample. What is older than the retention is refused, and the command fails: raise the retention
/// first, with `quorate cluster limits set retention=90d`, or leave those samples out with --start.
/// An interrupted import goes on where it was when the same command is run again, and importing something
/// twice changes nothing.
#[derive(Debug, Args)]
#[group(id = "source", required = true, multiple = false, args = ["prometheus_tsdb", "openmetrics"])]
pub struct ImportArgs {
    /// A Prometheus data directory, a snapshot of one, or a single block, native histograms included. The newest
    /// hours are in Prometheus's log and not in a block yet: take a snapshot to have them too.
    #[arg(long, value_name = "DIR")]
    prometheus_tsdb: Option<PathBuf>,
    /// A file in the OpenMetrics text format, every sample with its time, or `-` for what is piped in, as in
    /// `zcat old.om.gz | quorate import --openmetrics -`.
    #[arg(long, value_name = "FILE")]
    openmetrics: Option<PathBuf>,
    /// Leave out what is before this time: RFC 3339, Unix seconds, or such as now-14d.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<i64>,
    /// Leave out what is after this time, such as the moment when the cluster began to scrape the same targets.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<i64>,
    /// Where to note how far the import has come. Default: beside what is imported, or under ~/.local/state.
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// What is imported.
enum Source {
    /// A directory with blocks.
    Blocks(PathBuf),
    /// A file, which can be read again from the middle.
    File(PathBuf),
    /// What comes through a pipe, and can be read once.
    Pipe(Box<dyn Read>),
}

/// Runs `quorate import`. Fails when any sample is refused.
pub async fn run(args: ImportArgs) -> anyhow::Result<()> {
    // Before anything is asked of the cluster: what can't be read ends the command here.
    let source = match (&args.prometheus_tsdb, &args.openmetrics) {
        (Some(directory), _) => Source::Blocks(found(directory)?),
        (None, Some(file)) => text_source(file)?,
        (None, None) => bail!("expected --prometheus-tsdb or --openmetrics"),
    };
    let wanted_ms = args.start.unwrap_or(i64::MIN)..=args.end.unwrap_or(i64::MAX);
    ensure!(!wanted_ms.is_empty(), "the end is before the start");
    let (client, cluster, tenant) = args.connect.identified().await?;
    let fresh = |path| State::new(&cluster, &tenant, path);
    let (keeper, state) = match &source {
        Source::Blocks(path) | Source::File(path) => fresh(path).open(args.state.as_deref(), path)?,
        Source::Pipe(_) => {
            ensure!(
                args.state.is_none(),
                "--state is for files: what comes through a pipe can't be read from the middle"
            );
            (Keeper::nowhere(), fresh(Path::new("-")))
        }
    };
    let mut import = Import {
        sender: Sender::new(&client),
        client,
        state: state.within(&wanted_ms),
        keeper,
        wanted_ms,
        unwanted: 0,
        saved: 0,
        progress: Progress::new(),
    };
    let done = match source {
        Source::Blocks(path) => import.blocks(&path).await,
        Source::File(path) => import.file(&path).await,
        Source::Pipe(input) => import.text(input, None).await,
    };
    import.progress.end();
    let totals = &import.sender.totals;
    if let Err(error) = done {
        let again = match import.keeper.path() {
            _ if totals.answered() == 0 => return Err(error),
            Some(_) => "goes on from there",
            None => "begins again, which changes nothing that is stored",
        };
        bail!("{error:#}\n{}; the same command {again}", totals.describe());
    }
    print::line(totals.describe())?;
    if import.unwanted > 0 {
        let unwanted = counted(import.unwanted, "sample");
        print::note(format_args!("left out by --start or --end: {unwanted}"));
    }
    // A finished import may be run again as a whole, which is harmless.
    import.keeper.forget();
    judge(totals)
}

/// The full path of something that is there.
fn found(path: &Path) -> anyhow::Result<PathBuf> {
    std::fs::canonicalize(path).with_context(|| format!("can't find {}", path.display()))
}

fn text_source(path: &Path) -> anyhow::Result<Source> {
    if path.as_os_str() == "-" {
        return Ok(Source::Pipe(Box::new(stdin())));
    }
    let file = open(path)?;
    let kind = file.metadata()?.file_type();
    ensure!(
        !kind.is_dir(),
        "{} is a directory; --prometheus-tsdb imports those of Prometheus",
        path.display()
    );
    // A shell's <(zcat old.om.gz) is a path, too, but none that can be opened again.
    Ok(match kind.is_file() {
        true => Source::File(found(path)?),
        false => Source::Pipe(Box::new(file)),
    })
}

fn open(path: &Path) -> anyhow::Result<File> {
    File::open(path).with_context(|| format!("can't open {}", path.display()))
}

/// Whether an import that came to its end is a success.
fn judge(totals: &Totals) -> anyhow::Result<()> {
    let refused = totals.refused();
    totals.advice().for_each(print::note);
    ensure!(
        refused == 0 || refused < totals.answered(),
        "nothing was stored: all {refused} samples were refused"
    );
    ensure!(
        refused == 0,
        "{refused} samples were refused; the others are stored"
    );
    Ok(())
}

struct Import {
    client: Client,
    sender: Sender,
    state: State,
    keeper: Keeper,
    /// The times of the samples to import.
    wanted_ms: RangeInclusive<i64>,
    /// Samples at other times.
    unwanted: u64,
    /// Samples answered when the state was saved last.
    saved: u64,
    progress: Progress,
}

/// What is sent of one series.
#[derive(Default)]
struct Gathered {
    samples: Vec<(i64, u64)>,
    exemplars: Vec<Exemplar>,
}

impl Import {
    async fn file(&mut self, path: &Path) -> anyhow::Result<()> {
        let mut file = open(path)?;
        if let Some(place) = self.state.text {
            let known = openmetrics::Reader::new(&file).skip_to(place)?;
            if !known {
                print::note(format_args!(
                    "{} is not what an import was interrupted in: all of it is imported",
                    path.display()
                ));
                self.state.text = None;
            }
            file.rewind()?;
        }
        let done = self.state.text;
        self.text(file, done).await
    }

    /// Gathers lines of the same series, as files have them one after the other.
    async fn text(&mut self, input: impl Read, done: Option<openmetrics::Place>) -> anyhow::Result<()> {
        let mut reader = openmetrics::Reader::new(input);
        if let Some(place) = done {
            reader.skip_to(place)?;
        }
        let mut gathered: BTreeMap<openmetrics::Labels, Gathered> = BTreeMap::new();
        let mut samples = 0;
        loop {
            let line = reader.next()?;
            let ended = line.is_none();
            let wanted = line.filter(|line| self.wanted_ms.contains(&line.timestamp_ms));
            self.unwanted += u64::from(!ended && wanted.is_none());
            if let Some(line) = wanted {
                let series = gathered.entry(line.labels).or_default();
                series.samples.push((line.timestamp_ms, line.bits));
                series.exemplars.extend(line.exemplar);
                samples += 1;
            }
            if samples + reader.families.len() < GATHERED && !ended {
                continue;
            }
            for (labels, mut series) in std::mem::take(&mut gathered) {
                series.samples.sort_by_key(|(timestamp_ms, _)| *timestamp_ms);
                series.exemplars.sort_by_key(|exemplar| exemplar.timestamp);
                self.sender.add(&labels, &series.samples).await?;
                self.sender.add_exemplars(&labels, &series.exemplars).await?;
                self.progress.show(&self.sender.totals);
            }
            samples = 0;
            self.sender.drain().await?;
            reader.families.store(&self.client, ended).await?;
            if ended {
                return Ok(());
            }
            // The next run has to meet what was refused again: it stores that then, or fails for it.
            if self.sender.totals.refused() == 0 {
                self.state.text = Some(reader.place());
                self.save()?;
            }
        }
    }

    fn save(&mut self) -> anyhow::Result<()> {
        self.saved = self.sender.totals.answered();
        self.keeper.save(&self.state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_with_refused_samples_is_no_success() {
        let totals = |stored, refused: &[(&str, u64)]| Totals {
            stored,
            duplicates: 0,
            refused: refused
                .iter()
                .map(|(reason, samples)| ((*reason).to_owned(), (*samples, "up".to_owned())))
                .collect(),
        };
        assert!(judge(&totals(0, &[])).is_ok());
        assert!(judge(&totals(5, &[])).is_ok());
        assert!(judge(&totals(5, &[("too_old", 3)])).is_err());
        let all = judge(&totals(0, &[("too_old", 3)])).unwrap_err().to_string();
        assert!(all.contains("all 3 samples were refused"), "{all}");
        let some = judge(&totals(5, &[("too_old", 3), ("out_of_order", 2)])).unwrap_err();
        assert!(some.to_string().starts_with("5 samples were refused"), "{some}");
    }
}
