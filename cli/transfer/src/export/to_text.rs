//! Export as OpenMetrics text, one family at a time as the format requires.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::{BufWriter, Seek as _, SeekFrom, Write};
use std::os::unix::fs::FileExt as _;

use anyhow::Context as _;
use quorate_sorting::Order as _;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::families::{self, Family};
use super::job::Job;
use super::openmetrics::{Writer, Written};
use super::pieces::{Piece, Plan};

/// How much of a file's end is hashed to check that it is still the same file.
const TAIL_BYTES: u64 = 64 << 10;

/// The progress of an export.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The metrics that are completely written.
    done: BTreeSet<String>,
    /// The last piece that is written.
    last: Option<Piece>,
    /// The length of the file after that piece, and the XXH3 of its tail.
    bytes: u64,
    tail: u64,
    pub(super) written: Written,
}

impl Position {
    /// Whether `file` holds what was written up to this position.
    pub(super) fn is_in(&self, file: &File) -> bool {
        tail_of(file, self.bytes).is_ok_and(|tail| tail == self.tail)
    }

    /// Truncates the file to this position.
    pub(super) fn go_to(&self, mut file: &File) -> std::io::Result<()> {
        file.set_len(self.bytes)?;
        file.seek(SeekFrom::End(0)).map(drop)
    }
}

fn tail_of(file: &File, bytes: u64) -> std::io::Result<u64> {
    let from = bytes.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; (bytes - from) as usize];
    file.read_exact_at(&mut tail, from)?;
    Ok(xxh3_64(&tail))
}

/// Writes everything from the job's position on. `file` is the file that `out` writes to, if it is a regular file. In
/// that case, the position is saved after each piece. Returns the number of skipped exemplars.
pub(super) async fn export(
    job: &mut Job<Position>,
    out: impl Write,
    file: Option<&File>,
) -> anyhow::Result<u64> {
    let times_ms = job.times_ms();
    let metrics = job.source.metrics(times_ms.clone(), "").await?;
    let metadata = job.source.client.metadata(job.source.read).await;
    let families = families::group(&metrics, metadata.context("can't read the metadata")?);
    let ordered = families
        .iter()
        .flat_map(|family| family.metrics.iter().map(move |metric| (metric, family)));
    let ranks: HashMap<&str, (usize, &Family)> = ordered
        .clone()
        .enumerate()
        .map(|(rank, (metric, family))| (metric.as_str(), (rank, family)))
        .collect();
    let mut exemplars = job.source.exemplars(&times_ms).await?;
    let all_exemplars: u64 = exemplars.values().map(|waiting| waiting.len() as u64).sum();

    let mut plan = Plan::default();
    let position = &job.state.position;
    let left = ordered
        .map(|(metric, _)| metric)
        .filter(|metric| !position.done.contains(*metric));
    plan.begin(left.cloned().collect(), &times_ms);
    if let Some(last) = &position.last {
        job.note_resumed(&format!("byte {}", position.bytes));
        plan.resume_after(last);
        for (labels, waiting) in &mut exemplars {
            if labels.metric_name() == last.metrics.first().map(String::as_str) {
                waiting.retain(|exemplar| exemplar.timestamp > last.end_ms);
            }
        }
    }

    let out = BufWriter::with_capacity(1 << 20, out);
    let mut writer = Writer::new(out, exemplars, position.written.clone());
    while let Some((piece, found)) = job.source.next(&mut plan).await? {
        let ranked = found
            .iter()
            .filter_map(|series| Some((ranks.get(series.labels.metric_name()?)?, series)));
        let mut ranked: Vec<_> = ranked.collect();
        ranked.order_by_key(|((rank, _), _)| *rank);
        let mut samples = job.state.samples;
        for ((_, family), series) in ranked {
            samples += writer.series(family, series)?;
            job.note_series(&series.labels);
        }
        writer.flush()?;
        job.state.samples = samples;
        let metric = piece.metrics.last().map_or("", String::as_str);
        job.show(1.0 - plan.left() / metrics.len() as f64, metric);
        if let Some(mut file) = file {
            file.sync_data()?;
            let position = &mut job.state.position;
            position.bytes = file.stream_position()?;
            position.tail = tail_of(file, position.bytes)?;
            position.written = writer.written.clone();
            if piece.end_ms == *times_ms.end() {
                position.done.extend(piece.metrics.iter().cloned());
            }
            position.last = Some(piece);
            job.save()?;
        }
    }
    writer.end()?;
    file.map(File::sync_data).transpose()?;
    job.state.position.written = writer.written;
    Ok(all_exemplars.saturating_sub(job.state.position.written.exemplars))
}
