//! Imports Prometheus TSDB blocks and OpenMetrics text.

mod block;
mod blocks;
mod bytes;
mod openmetrics;
pub(crate) mod send;
mod state;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek as _, stdin};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use quorate_client::{Client, Exemplar};
use quorate_proto::with_causes;
use quorate_terminal::print::{self, counted};
use quorate_terminal::progress::Progress;

use self::send::{Sender, Totals};
use self::state::State;
use crate::state_file::StateFile;

/// The number of samples between two saves of the state.
const SAVE_SAMPLES: u64 = 500_000;

/// How many samples and metadata entries are read from a text before they are sent.
const GATHERED: usize = 100_000;

/// What is imported.
pub enum Source {
    /// A directory with blocks.
    Blocks(PathBuf),
    /// A regular file, from which an import can be resumed.
    File(PathBuf),
    /// A pipe, which can be read only once.
    Pipe(Box<dyn Read>),
}

impl Source {
    /// The blocks in a directory.
    pub fn blocks(directory: &Path) -> anyhow::Result<Source> {
        canonical(directory).map(Source::Blocks)
    }

    /// OpenMetrics text in a file or a pipe. `-` is stdin.
    pub fn text(path: &Path) -> anyhow::Result<Source> {
        if path.as_os_str() == "-" {
            return Ok(Source::Pipe(Box::new(stdin())));
        }
        let file = open(path)?;
        let kind = file.metadata()?.file_type();
        ensure!(
            !kind.is_dir(),
            "{} is a directory; use --prometheus-tsdb for a Prometheus data directory",
            path.display()
        );
        // Check the file type: a shell's `<(zcat old.om.gz)` is a path too, but it is a pipe and can't be opened again.
        Ok(if kind.is_file() {
            Source::File(canonical(path)?)
        } else {
            Source::Pipe(Box::new(file))
        })
    }
}

/// Imports the samples within `wanted_ms`, and fails if any is refused.
///
/// Progress is saved at `state_path`, or at a default path. The names `cluster` and `tenant` are saved too, so that an
/// import to another destination doesn't resume from this progress.
pub async fn run(
    source: Source,
    wanted_ms: RangeInclusive<i64>,
    state_path: Option<&Path>,
    client: Client,
    cluster: &str,
    tenant: &str,
) -> anyhow::Result<()> {
    let fresh = |path| State::new(cluster, tenant, path);
    let (state_file, state) = match &source {
        Source::Blocks(path) | Source::File(path) => fresh(path).open(state_path, path)?,
        Source::Pipe(_) => {
            ensure!(
                state_path.is_none(),
                "--state-file is for files: an import from a pipe can't be resumed"
            );
            (StateFile::none(), fresh(Path::new("-")))
        }
    };
    let mut import = Import {
        sender: Sender::new(&client),
        client,
        state: state.within(&wanted_ms),
        state_file,
        wanted_ms,
        skipped: 0,
        saved: 0,
        progress: Progress::default(),
    };
    let done = match source {
        Source::Blocks(path) => import.blocks(&path).await,
        Source::File(path) => import.file(&path).await,
        Source::Pipe(input) => import.text(input, None).await,
    };
    import.progress.end();
    let totals = &import.sender.totals;
    if let Err(error) = done {
        let again = match import.state_file.path() {
            _ if totals.acknowledged() == 0 => return Err(error),
            Some(_) => "resumes from there",
            None => "starts over, which is harmless",
        };
        bail!(
            "{}\n{}; the same command {again}",
            with_causes(error.as_ref()),
            totals.describe()
        );
    }
    print::line(totals.describe())?;
    if import.skipped > 0 {
        let skipped = counted(import.skipped, "sample");
        print::note(format_args!("left out by --start or --end: {skipped}"));
    }
    // The state of a finished import is removed. If the import is run again, it starts over, which is harmless.
    import.state_file.forget();
    check_totals(totals)
}

/// The canonical path of an existing file or directory.
fn canonical(path: &Path) -> anyhow::Result<PathBuf> {
    std::fs::canonicalize(path).with_context(|| format!("can't find {}", path.display()))
}

fn open(path: &Path) -> anyhow::Result<File> {
    File::open(path).with_context(|| format!("can't open {}", path.display()))
}

/// Fails if any samples of a finished import were rejected.
fn check_totals(totals: &Totals) -> anyhow::Result<()> {
    let refused = totals.refused();
    totals.advice().for_each(print::note);
    ensure!(
        refused == 0 || refused < totals.acknowledged(),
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
    state_file: StateFile,
    /// The times of the samples to import.
    wanted_ms: RangeInclusive<i64>,
    /// The number of samples outside `wanted_ms`.
    skipped: u64,
    /// The number of acknowledged samples when the state was last saved.
    saved: u64,
    progress: Progress,
}

/// The samples and exemplars of one series that wait to be sent.
#[derive(Default)]
struct Gathered {
    samples: Vec<(i64, u64)>,
    exemplars: Vec<Exemplar>,
}

impl Import {
    async fn file(&mut self, path: &Path) -> anyhow::Result<()> {
        let mut file = open(path)?;
        if let Some(position) = self.state.text {
            let known = openmetrics::Reader::new(&file).skip_to(position)?;
            if !known {
                print::note(format_args!(
                    "{} has changed since the interrupted import; importing all of it",
                    path.display()
                ));
                self.state.text = None;
            }
            file.rewind()?;
        }
        let done = self.state.text;
        self.text(file, done).await
    }

    /// Imports OpenMetrics text, batching the lines of each series.
    async fn text(&mut self, input: impl Read, done: Option<openmetrics::Position>) -> anyhow::Result<()> {
        let mut reader = openmetrics::Reader::new(input);
        if let Some(position) = done {
            reader.skip_to(position)?;
        }
        let mut gathered: BTreeMap<openmetrics::Labels, Gathered> = BTreeMap::new();
        let mut samples = 0;
        loop {
            let line = reader.next()?;
            let ended = line.is_none();
            let wanted = line.filter(|line| self.wanted_ms.contains(&line.timestamp_ms));
            self.skipped += u64::from(!ended && wanted.is_none());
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
                self.progress.show(self.sender.totals.acknowledged());
            }
            samples = 0;
            self.sender.drain().await?;
            reader.families.store(&self.client, ended).await?;
            if ended {
                return Ok(());
            }
            // Don't save a position beyond rejected samples. So the next run sends these samples again, and either
            // stores them or fails again.
            if self.sender.totals.refused() == 0 {
                self.state.text = Some(reader.position());
                self.save()?;
            }
        }
    }

    fn save(&mut self) -> anyhow::Result<()> {
        self.saved = self.sender.totals.acknowledged();
        self.state_file.save(&self.state)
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
        assert!(check_totals(&totals(0, &[])).is_ok());
        assert!(check_totals(&totals(5, &[])).is_ok());
        assert!(check_totals(&totals(5, &[("too_old", 3)])).is_err());
        let all = check_totals(&totals(0, &[("too_old", 3)]))
            .unwrap_err()
            .to_string();
        assert!(all.contains("all 3 samples were refused"), "{all}");
        let some = check_totals(&totals(5, &[("too_old", 3), ("out_of_order", 2)])).unwrap_err();
        assert!(some.to_string().starts_with("5 samples were refused"), "{some}");
    }
}
