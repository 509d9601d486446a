//! Writes the series that were read from a backup to a file or to a cluster.

use std::fs::File;
use std::io::{BufWriter, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_api::histogram_message;
use quorate_client::{Client, SeriesData};
use quorate_series::{Labels, SampleColumns};
use quorate_terminal::print;
use serde::{Deserialize, Serialize};

use super::families::Family;
use super::openmetrics::{Exemplars, Writer, Written};
use super::report;
use crate::import::send::Sender;

/// How much of a file is durable.
#[derive(Default, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The length of the file.
    pub file_bytes: u64,
    written: Written,
}

/// Where the series go.
pub struct Destination(Sink);

enum Sink {
    /// A text file, with the path that it gets when it is complete.
    Text(Writer<BufWriter<File>>, File, PathBuf),
    Cluster(Box<Sender>),
}

/// Returns the temporary path at which a file is written until it is complete, so that a failed export doesn't destroy
/// the result of an earlier export.
pub fn partial(path: &Path) -> PathBuf {
    path.with_added_extension("partial")
}

impl Destination {
    /// Returns a destination that writes to the cluster and tenant of `client`.
    pub fn cluster(client: &Client) -> Destination {
        Destination(Sink::Cluster(Box::new(Sender::new(client))))
    }

    /// Returns a destination that writes a file of OpenMetrics text, continuing at `checkpoint`.
    pub fn text(path: &Path, checkpoint: &Checkpoint) -> anyhow::Result<Destination> {
        let is_special = path == "-" || path.symlink_metadata().is_ok_and(|found| !found.is_file());
        ensure!(!is_special, "--openmetrics must name a regular file");
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(partial(path))?;
        file.set_len(checkpoint.file_bytes)?;
        file.seek(SeekFrom::End(0))?;
        let writer = Writer::new(
            BufWriter::new(file.try_clone()?),
            Exemplars::new(),
            checkpoint.written.clone(),
        );
        Ok(Destination(Sink::Text(writer, file, path.into())))
    }

    /// Adds a series.
    pub async fn add(&mut self, labels: &Labels, mut samples: SampleColumns) -> anyhow::Result<()> {
        let histograms = samples.take_histograms().into_iter();
        let histograms: Vec<_> = histograms
            .map(|(time_ms, one)| histogram_message::message(time_ms, &one))
            .collect();
        match &mut self.0 {
            Sink::Text(writer, ..) => {
                let family = Family {
                    name: labels.get("__name__").unwrap_or_default().into(),
                    meta: None,
                    metrics: Vec::new(),
                };
                let series = SeriesData {
                    labels: labels.iter().collect(),
                    timestamps_ms: samples.timestamps,
                    values: samples.values,
                    histograms,
                };
                writer.series(&family, &series).context("can't write the file")?;
            }
            Sink::Cluster(sender) => {
                let labels: Vec<(String, String)> = labels
                    .iter()
                    .map(|(name, value)| (name.into(), value.into()))
                    .collect();
                let floats: Vec<(i64, u64)> = samples
                    .iter()
                    .map(|(time_ms, value)| (time_ms, value.to_bits()))
                    .collect();
                sender.add(&labels, &floats).await?;
                sender.add_histograms(&labels, &histograms).await?;
            }
        }
        Ok(())
    }

    /// Makes everything that was added durable, and updates `checkpoint` if the destination is a file. Returns whether
    /// a resumed run may skip this data. That isn't the case if the cluster has refused any samples.
    pub async fn sync(&mut self, checkpoint: &mut Checkpoint) -> anyhow::Result<bool> {
        match &mut self.0 {
            Sink::Text(writer, file, _) => {
                writer
                    .flush()
                    .and_then(|()| file.sync_data())
                    .context("can't write the file")?;
                checkpoint.file_bytes = file.stream_position()?;
                checkpoint.written = writer.written.clone();
                Ok(true)
            }
            Sink::Cluster(sender) => sender.drain().await.map(|()| sender.totals.refused() == 0),
        }
    }

    /// Completes the export, and fails if the cluster has refused samples. Also fails if native histograms had to be
    /// left out of a text file, unless `may_lack_histograms` is set.
    pub fn finish(self, may_lack_histograms: bool) -> anyhow::Result<()> {
        match self.0 {
            Sink::Text(mut writer, file, path) => {
                writer
                    .end()
                    .and_then(|()| file.sync_data())
                    .and_then(|()| std::fs::rename(partial(&path), &path))
                    .context("can't write the file")?;
                report(writer.written.left_out, 0, may_lack_histograms, "--to-tenant")
            }
            Sink::Cluster(sender) => {
                print::line(sender.totals.describe())?;
                if sender.totals.duplicates > 0 {
                    print::note("samples that the tenant's cleaning rules drop count as existing too");
                }
                sender.totals.advice().for_each(print::note);
                ensure!(sender.totals.refused() == 0, "the cluster has refused samples");
                Ok(())
            }
        }
    }
}
