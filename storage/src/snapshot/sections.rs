//! Splits a snapshot into sections of rows, for backups. [`Seed`](super::seed::Seed) turns them back into a snapshot.

use std::ops::ControlFlow;

use quorate_archive::ItemRef;
use quorate_sorting::Order as _;
use xxhash_rust::xxh3::xxh3_64;

use super::{FAMILY_CHUNKS, FAMILY_SERIES, PREFIX_BYTES, ShardSnapshot};
use crate::disk::archived;
use crate::disk::flushed::RowRange;
use crate::disk::rows::{BLOCK_PREFIX_BYTES, CF_CHUNKS, KIND_INDEX, KIND_LABELS, block_of, trailing_u64};
use crate::disk::staged::fingerprint;
use crate::error::StorageError;

/// The number of consecutive series ids whose label rows are kept together in a backup. Each such run begins a new
/// object, so new series change only the last run.
const LABEL_RUN_IDS: u64 = 8_192;

/// A block, an index block, or all rows of one other kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// The column family, followed by the common prefix of the section's keys, without shard and replica.
    pub prefix: Vec<u8>,
    /// A fingerprint of the rows, which is set only if they never change. Sections with the same prefix and fingerprint
    /// have the same rows in every snapshot of this replica.
    pub fingerprint: Option<u64>,
    /// The size of a block's rows; 0 for the other sections, which are small.
    pub bytes: u64,
    range: usize,
}

/// A summary of the flushed and the archived samples of a snapshot. Deleted samples are counted until a compaction
/// removes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleSummary {
    /// The number of samples.
    pub samples: u64,
    /// The time of the oldest sample, or the start of the retention when the snapshot was taken if that is later, in
    /// Unix milliseconds. `None` if there are no samples.
    pub oldest_ms: Option<i64>,
}

fn kind_of(range: &RowRange) -> Option<u8> {
    range.from.get(BLOCK_PREFIX_BYTES).copied()
}

impl ShardSnapshot {
    /// The meta row, which describes the sections.
    pub fn meta_row(&self) -> Vec<u8> {
        self.meta.encode()
    }

    /// Returns the items of the snapshot's archived days. They are not sections, but a backup has to keep them too.
    pub fn archived_items(&self) -> Vec<ItemRef> {
        self.meta.archived.days.values().map(|day| day.item).collect()
    }

    /// Counts the snapshot's samples, without reading them.
    pub fn summary(&self) -> SampleSummary {
        let archived = self.meta.archived.days.values().map(archived::block_of);
        let blocks = archived.chain(self.meta.blocks.iter().copied());
        let oldest_ms = blocks.clone().map(|block| block.min_ms).min();
        SampleSummary {
            samples: blocks.map(|block| block.samples).sum(),
            oldest_ms: oldest_ms.map(|oldest_ms| oldest_ms.max(self.meta.clock.visible_ms())),
        }
    }

    /// Returns all sections, in the order in which they have to be passed to a `Seed`.
    pub fn sections(&self) -> Vec<Section> {
        let mut sections: Vec<Section> = (0..self.ranges.len()).map(|range| self.section(range)).collect();
        sections.order_by_key(|section| section.prefix.first() == Some(&FAMILY_SERIES));
        sections
    }

    fn section(&self, range: usize) -> Section {
        let rows = &self.ranges[range];
        let key = &rows.from[PREFIX_BYTES..];
        let (family, key, fingerprint, bytes) = if rows.cf == CF_CHUNKS {
            let blocks = &self.meta.blocks;
            let at = blocks.binary_search_by_key(&block_of(&rows.from), |g| Some(g.number));
            let block = at.ok().map(|at| &blocks[at]);
            (
                FAMILY_CHUNKS,
                key,
                block.map(fingerprint),
                block.map_or(0, |g| g.bytes),
            )
        } else if kind_of(rows) == Some(KIND_INDEX) {
            let mut index_blocks = self.meta.ended.index_blocks.iter();
            let index_block = index_blocks.find(|index_block| Some(index_block.number) == trailing_u64(key));
            let counts = index_block.map(|b| {
                [
                    b.series.into(),
                    b.label_bytes,
                    b.rows,
                    b.min_ms as u64,
                    b.max_ms as u64,
                ]
            });
            let hash = |counts: [u64; 5]| xxh3_64(counts.map(u64::to_le_bytes).as_flattened());
            (FAMILY_SERIES, key, counts.map(hash), 0)
        } else {
            // The range's first key ends with the number of its first possible row, which is not part of the prefix.
            (FAMILY_SERIES, &key[..key.len() - size_of::<u64>()], None, 0)
        };
        Section {
            prefix: [&[family], key].concat(),
            fingerprint,
            bytes,
            range,
        }
    }

    /// Passes the rows of a section to `take`, starting at the key `from`, which is empty in the first call. Keys don't
    /// include the section's prefix. Returns the key to continue from if `take` breaks, or if a backup should begin a
    /// new object at that key. Returns `None` at the end of the section.
    pub fn read_section(
        &self,
        section: &Section,
        from: &[u8],
        mut take: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let range = &self.ranges[section.range];
        let prefix = &range.from[..PREFIX_BYTES + section.prefix.len() - 1];
        let is_labels = range.cf != CF_CHUNKS && kind_of(range) == Some(KIND_LABELS);
        let mut run = None;
        let next = self.read_rows(section.range, &[prefix, from].concat(), |key, value| {
            let of_row = trailing_u64(key)
                .filter(|_| is_labels)
                .map(|id| id / LABEL_RUN_IDS);
            if *run.get_or_insert(of_row) != of_row {
                return ControlFlow::Break(());
            }
            take(&key[prefix.len()..], value)
        })?;
        Ok(next.map(|key| key[prefix.len()..].to_vec()))
    }
}
