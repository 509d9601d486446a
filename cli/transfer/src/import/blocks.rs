//! Import of a Prometheus data directory, block by block.

use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use quorate_proto::with_causes;
use quorate_series::show_time_ms;
use quorate_terminal::print;

use super::block::{self, Block, BlockMeta, BlockSeries};
use super::{Import, SAVE_SAMPLES};

impl Import {
    /// Imports the blocks in `directory`. If a block is unreadable, the other blocks are still imported, and the import
    /// fails at the end.
    pub(super) async fn blocks(&mut self, directory: &Path) -> anyhow::Result<()> {
        let block::BlockListing {
            blocks,
            mut damaged,
            left_out,
        } = block::find(directory)?;
        let warning =
            |(path, why): &(PathBuf, &str)| format!("{} is left out, because {why}", path.display());
        print::warnings(&Vec::from_iter(left_out.iter().map(warning)));
        let all = blocks.len() + damaged.len();
        ensure!(
            all > 0,
            "there is no block in {} that can be imported",
            directory.display()
        );
        if directory.join("wal").is_dir()
            && let Some(newest) = blocks.iter().map(|(_, meta)| meta.max_time).max()
        {
            print::note(format_args!(
                "note: what Prometheus has stored after {} is in its WAL and is not imported; a snapshot \
                 (/api/v1/admin/tsdb/snapshot) has it in a block",
                show_time_ms(newest)
            ));
        }
        // A block's `max_time` is exclusive.
        let (blocks, skipped): (Vec<_>, Vec<_>) = blocks.into_iter().partition(|(_, meta)| {
            meta.max_time > *self.wanted_ms.start() && meta.min_time <= *self.wanted_ms.end()
        });
        let skipped = skipped.iter().map(|(_, meta)| meta.stats.num_samples);
        self.skipped = skipped.fold(0, u64::saturating_add);
        let left = blocks
            .iter()
            .filter(|(_, meta)| !self.state.blocks.contains(&meta.ulid));
        self.progress.all = left.map(|(_, meta)| meta.stats.num_samples).sum();
        for (path, meta) in &blocks {
            if self.state.blocks.contains(&meta.ulid) {
                continue;
            }
            if self.state.block.as_ref() != Some(&meta.ulid) {
                self.state.block = Some(meta.ulid.clone());
                self.state.done = 0;
            }
            let refused = self.sender.totals.refused();
            let read = self.block(path, meta).await?;
            self.sender.drain().await?;
            // A block with rejected samples is not marked as done. So the next run sends these samples again, and
            // either stores them or fails again.
            if read.is_ok() && self.sender.totals.refused() == refused {
                self.state.blocks.insert(meta.ulid.clone());
            }
            damaged.extend(read.err().map(|error| (path.clone(), error)));
            self.state.block = None;
            self.state.done = 0;
            self.save()?;
        }
        if damaged.is_empty() {
            return Ok(());
        }
        let mut text = format!("{} of {all} blocks can't be read, or only in part", damaged.len());
        for (path, error) in damaged {
            text.push_str(&format!(
                "\n  {}: {}",
                path.display(),
                with_causes(error.as_ref())
            ));
        }
        bail!(text)
    }

    /// Sends the samples of a block. The inner error means that the block is unreadable.
    async fn block(&mut self, path: &Path, meta: &BlockMeta) -> anyhow::Result<anyhow::Result<()>> {
        let mut block = match Block::open(path) {
            Ok(block) => block,
            Err(error) => return Ok(Err(error)),
        };
        let mut series = BlockSeries::default();
        let mut number = 0;
        let refused = self.sender.totals.refused();
        loop {
            match block.next(&mut series) {
                Ok(true) => number += 1,
                Ok(false) => break,
                Err(error) => return Ok(Err(error)),
            }
            if number <= self.state.done {
                self.progress.left_out += (series.samples.len() + series.histograms.len()) as u64;
                continue;
            }
            // Sort the samples, because the chunks of a block may overlap if it was compacted from overlapping blocks.
            series.samples.sort_by_key(|(timestamp_ms, _)| *timestamp_ms);
            series.samples.dedup_by_key(|(timestamp_ms, _)| *timestamp_ms);
            series.histograms.sort_by_key(|histogram| histogram.timestamp);
            series.histograms.dedup_by_key(|histogram| histogram.timestamp);
            self.retain_wanted(&mut series);
            meta.add_external_labels(&mut series.labels);
            self.add(&series).await?;
            self.progress.show(self.sender.totals.acknowledged());
            if self.sender.totals.acknowledged() >= self.saved + SAVE_SAMPLES {
                self.sender.drain().await?;
                if self.sender.totals.refused() == refused {
                    self.state.done = number;
                }
                self.save()?;
            }
        }
        let expected = meta.stats.num_series;
        Ok(if number >= expected {
            Ok(())
        } else {
            Err(anyhow::anyhow!(
                "it has {number} series, but {expected} by its meta.json; it is damaged"
            ))
        })
    }

    fn retain_wanted(&mut self, series: &mut BlockSeries) {
        let BlockSeries {
            samples, histograms, ..
        } = series;
        let all = samples.len() + histograms.len();
        samples.retain(|(timestamp_ms, _)| self.wanted_ms.contains(timestamp_ms));
        histograms.retain(|histogram| self.wanted_ms.contains(&histogram.timestamp));
        let skipped = (all - samples.len() - histograms.len()) as u64;
        self.skipped = self.skipped.saturating_add(skipped);
        self.progress.left_out += skipped;
    }

    /// Sends a series' floats and histograms interleaved in time order, as the cluster requires.
    async fn add(&mut self, series: &BlockSeries) -> anyhow::Result<()> {
        let mut numbers = series.samples.as_slice();
        let mut histograms = series.histograms.as_slice();
        while !numbers.is_empty() || !histograms.is_empty() {
            let until_ms = histograms.first().map_or(i64::MAX, |first| first.timestamp);
            let (run, rest) = numbers.split_at(numbers.partition_point(|(t, _)| *t <= until_ms));
            self.sender.add(&series.labels, run).await?;
            numbers = rest;
            let until_ms = numbers.first().map_or(i64::MAX, |(t, _)| *t);
            let (run, rest) = histograms.split_at(histograms.partition_point(|h| h.timestamp <= until_ms));
            self.sender.add_histograms(&series.labels, run).await?;
            histograms = rest;
        }
        Ok(())
    }
}
